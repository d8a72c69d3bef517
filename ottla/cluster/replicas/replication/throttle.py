"""A token bucket that limits bytes per second.

Batches are not split, so a sender may spend more than the bucket holds. It then waits until the
debt is repaid, which keeps the long-term rate. The bucket holds at most ``FILL_S`` seconds of the
rate, so an idle stream cannot save up for a burst.

    rate ──► [ bucket ] ──► a portion, as soon as there are PORTION_BYTES (or the bucket is full)
"""

from typing import Final

from ottla.model.limits import KIB

FILL_S: Final = 0.1

PORTION_BYTES: Final = 256 * KIB
"""The smallest amount that is worth reading and sending."""


class ByteRate:
    """A token bucket of bytes. Times are seconds of any monotonic clock."""

    def __init__(self) -> None:
        """Begin without a limit."""
        self._bytes_per_second: int | None = None
        self._bytes = 0.0
        self._filled_at_s = 0.0

    def __repr__(self) -> str:
        rate = self._bytes_per_second
        return f"<ByteRate: {'no limit' if rate is None else f'{rate} bytes per second'}>"

    def limit(self, bytes_per_second: int | None, now_s: float) -> None:
        """Set the rate; ``None`` removes the limit."""
        self._fill(now_s)
        self._bytes_per_second = bytes_per_second
        if bytes_per_second is not None:
            self._bytes = min(self._bytes, self._size)

    def available(self, now_s: float) -> int | None:
        """Return the bytes that may be spent now: 0 or at least a portion; ``None``: no limit."""
        if self._bytes_per_second is None:
            return None
        self._fill(now_s)
        return int(self._bytes) if self._bytes >= self._portion else 0

    def spend(self, size_bytes: int) -> None:
        """Take bytes out of the bucket."""
        if self._bytes_per_second is not None:
            self._bytes -= size_bytes

    def wait_s(self) -> float:
        """Return the time from the last check until a portion is available; 0 without a limit."""
        if self._bytes_per_second is None:
            return 0.0
        return max(0.0, (self._portion - self._bytes) / self._bytes_per_second)

    @property
    def burst_bytes(self) -> int | None:
        """The size for a read whose size is chosen in advance; ``None`` without a limit."""
        return None if self._bytes_per_second is None else max(1, int(self._size / 2))

    @property
    def _size(self) -> float:
        assert self._bytes_per_second is not None
        return max(1.0, self._bytes_per_second * FILL_S)

    @property
    def _portion(self) -> float:
        # Less than the bucket, because a check never finds it completely full.
        return min(PORTION_BYTES, self._size / 2)

    def _fill(self, now_s: float) -> None:
        passed_s, self._filled_at_s = now_s - self._filled_at_s, now_s
        if self._bytes_per_second is not None:
            flowed = passed_s * self._bytes_per_second
            self._bytes = min(self._size, self._bytes + flowed)
