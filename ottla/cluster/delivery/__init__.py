"""The shell that delivers the partitions which this broker leads to share groups."""
