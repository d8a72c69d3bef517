"""Backups of a running cluster in a directory, and restores from them; see ``docs/backup.md``."""
