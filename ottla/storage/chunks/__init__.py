"""Chunks: the batches of a range of offsets, as backups and the archive store them."""
