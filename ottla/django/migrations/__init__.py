"""The migrations of the table in ``models``."""
