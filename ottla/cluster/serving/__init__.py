"""The floor that serves the requests of clients, whichever protocol they arrive by.

Read in this order:

* ``services``: the implementations of the interfaces in ``cluster/api``.
* ``access``: the authorization in front of them.
* ``forwarding`` and ``publish``: appending to partitions that another broker leads.
* ``subscribe``, ``keys`` and ``schemas``: subscriptions, requests by key, and the schema registry.
"""
