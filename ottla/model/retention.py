"""The rule for a record's age, which is the same on a broker's disk and in the archive."""

from typing import Final

PLAUSIBLE_LEAD_MS: Final = 3_600_000
"""A timestamp that is further in the future says nothing about a record's age."""


def aged_from_ms(arrived_ms: int, timestamp_ms: int, *, now_ms: int) -> int:
    """Return the time from which retention counts: the later of the arrival and the timestamp.

    The timestamp protects records that arrived while the brokers' clocks were behind. It does not
    count while it is in the future, so it at most doubles the time for which a record is kept.
    """
    is_plausible = timestamp_ms <= now_ms + PLAUSIBLE_LEAD_MS
    return max(arrived_ms, timestamp_ms) if is_plausible else arrived_ms
