"""Each feature through each interface, in turns with its peers.

``catalogue`` lists the workloads and the goals. ``records`` measures writing and reading, and
``features`` the rest, on the clusters of ``site`` and with the records of ``inputs``.
"""
