"""What applications, the tools and the broker share. None of these packages knows its users.

Read in this order:

* ``runtime``: clocks, files, tasks and the scheduler. ``config``: the settings.
* ``record``: the bytes of a batch. ``wire`` and ``grpc``: the messages of the two protocols.
* ``schemas``, ``erasing`` and ``postgresql``: typed values, erasures, and rows of a database.
* ``security``, ``metrics`` and ``tracing``.
"""
