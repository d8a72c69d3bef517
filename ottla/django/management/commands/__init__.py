"""The management commands, each named after its module."""
