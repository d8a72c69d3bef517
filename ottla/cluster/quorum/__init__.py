"""The floor that the cluster's metadata comes from.

Read in this order:

* ``raft``: the replicated metadata log.
* ``controller``: the controller's shell, and each broker's session with it.
* ``agreement`` and ``degradation``: the brokers' clocks, settings and delays, compared.
"""
