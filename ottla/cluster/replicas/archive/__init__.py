"""The archive: uploads, expiry, removal of garbage, and reading; see :mod:`ottla.model.archive`.

Read in this order:

* ``archiver.py`` decides when a leader uploads. ``cutting.py`` makes the chunks, in the process of
  ``process.py`` and ``worker.py``, and ``building.py`` adds them to the manifest.
* ``reader.py`` serves old offsets, through ``cache.py`` and ``objects.py``.
* ``collector.py`` deletes objects. ``claims.py`` and ``later_uploads.py`` keep it from deleting
  those of another cluster, or of this one's future.
* ``describer.py`` and ``describing.py``: what a restore needs besides the chunks.
* ``inspection.py`` finds lost objects, ``repair.py`` replaces them, and ``repairer.py`` runs both.
* ``erasing.py`` removes erased records, and ``holdings.py`` reports what may still have them.
"""
