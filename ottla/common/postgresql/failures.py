"""Decides when a reader stops instead of setting more records aside as dead letters."""

from typing import Final

EXCESS_MAX: Final = 20
"""It stops if, in a run of records, this many more have failed than have succeeded."""


def excess_after(excess: int, *, failed: int = 0, succeeded: int = 0) -> int:
    """Return by how many the failures of the latest run exceed its successes; those come first."""
    return max(0, excess - succeeded) + failed
