"""Reads one partition for a consumer or a share group; begin with ``reading.py``."""
