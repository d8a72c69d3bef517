"""Estimates how fast a disk fills up, from samples of its free space over the last day.

The window is a whole day because a log grows for hours and then drops a whole segment at once.
"""

from collections import deque
from typing import Final

from ottla.model.limits import DISK_GROWTH_INTERVAL_MS, DISK_GROWTH_MEASURED_MIN_MS

_HOUR_MS: Final = 3_600_000
_WINDOW_MS: Final = 24 * _HOUR_MS


class DiskGrowth:
    """Estimates how fast one disk fills up."""

    def __init__(self) -> None:
        self._free: deque[tuple[int, int]] = deque(maxlen=_WINDOW_MS // DISK_GROWTH_INTERVAL_MS)
        """Samples of the time and the free bytes."""

    def note(self, now_ms: int, free_bytes: int) -> None:
        """Record the current number of free bytes."""
        while self._free and self._free[0][0] < now_ms - _WINDOW_MS:
            self._free.popleft()
        self._free.append((now_ms, free_bytes))

    def bytes_per_hour(self) -> int | None:
        """Return the growth in bytes per hour; ``None`` if there are too few samples."""
        if not self._free:
            return None
        (first_ms, first_free), (last_ms, last_free) = self._free[0], self._free[-1]
        if last_ms - first_ms < DISK_GROWTH_MEASURED_MIN_MS:
            return None
        return (first_free - last_free) * _HOUR_MS // (last_ms - first_ms)
