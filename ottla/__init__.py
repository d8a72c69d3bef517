"""Ottla: a replicated commit log for streams of events.

Read in this order:

* ``model`` and ``common``: the values, and what all other packages share.
* ``storage`` and ``replication``: one partition's log, and how its replicas agree.
* ``controller`` and ``coordinator``: the state machines of the metadata, and of groups and
  transactions.
* ``cluster`` runs all of these, and ``broker`` assembles and serves them.
* ``client``, ``cli`` and ``tools``: what users call. ARCHITECTURE.md has the whole tree.
"""

from ottla.common import compiled

__version__ = "0.9.0"

compiled.install()
