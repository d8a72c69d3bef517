"""Subscriptions: the broker that a client is connected to reads, and joins groups, on its behalf.

``service`` opens them. There are three kinds: ``plain`` without a group, ``ordered`` in a consumer
group (with ``membership``), and ``queued`` in a share group. Their decisions are in ``options``,
``ledger``, ``progress``, ``demand`` and ``classic_assignment``, which do no I/O.

A subscription reaches leaders and coordinators with the ``calls`` that ``peers`` routes and
``relay`` serves, on this broker or another. Reads are shared between subscriptions (``feeds``).
``leaves`` uses the same calls for any member that leaves at its former coordinator.
"""
