"""Ottla: a replicated commit log for streams of events.

Read in this order:

* ``model`` and ``record``: the values, and the bytes of a batch.
* ``storage`` and ``replication``: one partition's log, and how its replicas agree.
* ``controller`` and ``coordinator``: the state machines of the metadata, and of groups and
  transactions.
* ``cluster`` runs all of these, ``kafka`` and ``grpc_api`` serve it, and ``broker`` connects the
  parts.
* ``client`` and ``cli``: what users call. ARCHITECTURE.md describes the other packages.
"""

__version__ = "0.8.0"
