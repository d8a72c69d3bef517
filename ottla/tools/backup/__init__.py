"""Backups of a running cluster in a directory, and restores from them; see ``docs/backup.md``.

Read in this order:

* ``manifest.py`` and ``store.py``: what a backup consists of, and where it is kept.
* ``capture.py`` creates one. ``cut.py`` chooses its contents, ``copying.py`` and ``chunks.py`` copy
  them, and ``attempt.py`` orders the writes.
* ``selection.py`` begins every restore. ``metadata.py`` and ``batches.py`` decide what is restored.
* ``restore_cluster.py`` and ``restore_topic.py``: the two restores. ``restore_deleted.py`` builds
  on the second.
* ``archive_selection.py`` presents an archive as a backup, and ``maintenance.py`` verifies and
  prunes.
* ``erasures.py`` stores later erasures beside the backups, and ``location.py`` confirms that to the
  cluster. ``erased_copies.py`` does both for ``ottla erase``. ``erasure_scope.py`` decides what an
  erasure means in a backup, and ``restore_erasures.py`` applies that.
"""
