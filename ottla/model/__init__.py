"""Shared values: ids, errors, limits and the cluster image. No behaviour beyond arithmetic."""
