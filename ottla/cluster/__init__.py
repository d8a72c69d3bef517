"""The asyncio shell of a broker: turns requests and effects into I/O.

It has six floors, and each imports only from those below it. Read in this order, from the bottom:

* ``api``: what clients can ask, and the broker's current image of the cluster.
* ``quorum``: where the metadata comes from.
* ``replicas``: partitions and the write path.
* ``coordination``: groups, transactions and queues.
* ``serving``: authorizes and performs the requests of clients.
* ``rpc``: the calls between brokers.
"""
