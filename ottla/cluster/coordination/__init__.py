"""The floor of the coordinators, which store their state in partitions.

Read in this order:

* ``coordinator``: consumer groups and share groups.
* ``transactions``: transactions and their markers.
* ``delivery`` and ``scheduling``: the delivery of jobs, and records that are due later.
"""
