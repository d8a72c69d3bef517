"""Decides which records an erasure (:mod:`ottla.model.erasures`) selects, and removes them.

Read in this order:

``fields.py`` finds the fields of a key or value, which ``decoding.py`` has decoded. ``digests.py``
hides keys and fields for the metadata. ``origins.py`` describes a record of a named topic, also in
the header of a record that is derived from it. ``selectors.py`` decides whether an erasure selects
an origin, and ``filter.py`` removes the selected records from batches.
"""
