"""The archive: uploads, expiry, removal of garbage, and reading; see :mod:`ottla.model.archive`."""
