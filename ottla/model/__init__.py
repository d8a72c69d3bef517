"""Shared values: identifiers, errors, limits and the cluster image. No behaviour beyond arithmetic."""
