"""Limits the bytes in transit to what a link has recently carried in a second or two.

Sockets, tunnels and proxies buffer megabytes. On a slow link, a ping or a small call would wait
behind those for longer than client and broker tolerate. On a fast link, the allowance triples with
every round trip, which is faster than TCP's own start.
"""

from typing import Final

from ottla.model.limits import KIB, MIB

TICK_MS: Final = 500

ALLOWANCE_BYTES_MIN: Final = 64 * KIB
"""At 64 kbit/s, this still passes before a broker's ping times out."""

ALLOWANCE_BYTES_MAX: Final = 64 * MIB
"""Fills 5 Gbit/s at a round trip of 100 ms."""


class Pace:
    """One direction of a connection."""

    def __init__(self) -> None:
        self.allowance_bytes = ALLOWANCE_BYTES_MIN
        self._current_bytes = 0
        self._previous_bytes = 0

    def arrived(self, size_bytes: int) -> None:
        """Count bytes that have reached the other end."""
        self._current_bytes += size_bytes
        self._update()

    def tick(self) -> None:
        """Call this every ``TICK_MS``."""
        self._previous_bytes, self._current_bytes = self._current_bytes, 0
        self._update()

    def _update(self) -> None:
        recent_bytes = self._previous_bytes + self._current_bytes
        self.allowance_bytes = min(ALLOWANCE_BYTES_MIN + 2 * recent_bytes, ALLOWANCE_BYTES_MAX)
