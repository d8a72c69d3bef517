"""Applies the erasures of the metadata (:mod:`ottla.model.erasures`) to this broker's replicas.

``progress.py`` decides what is left to do in a replica, and ``passes.py`` does it in the compaction
process. ``delivered.py`` compacts the scheduled records. ``replica_eraser.py`` goes through all
replicas, and then removes the other copies.
"""
