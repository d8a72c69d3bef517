"""The time that a client uses for its own purposes: its clock, unless the brokers' disagrees.

Retention and expiry go by the brokers' clocks. So a timestamp or an age that the library chooses
must not come from a wrong local clock. Each metadata response has the broker's time, which is
continued on the monotonic clock. While that differs from the local clock, either may have been set
since, so the time is requested again before it is used.
"""

from collections.abc import Callable
from typing import Final

CLOCK_TOLERANCE_MS: Final = 5_000
"""A local clock within this distance of the brokers' is used as it is."""

READING_LIFETIME_MS: Final = 1_000
"""How long a broker's time is used without a new request, if it differs from the local clock."""


class BrokersTime:
    """See the module."""

    def __init__(self, *, now_ms: Callable[[], float], wall_ms: Callable[[], int]) -> None:
        self._now_ms = now_ms
        self._wall_ms = wall_ms
        self._ahead_ms: float | None = None
        """Of the monotonic clock."""
        self._requested_ms = 0.0

    def requested(self) -> None:
        """Take note of a request for the time, so that failures are not repeated at once."""
        self._requested_ms = self._now_ms()

    def received(self, broker_ms: int) -> None:
        """Take the time in a response; 0 if it has none."""
        self.requested()
        if broker_ms:
            self._ahead_ms = broker_ms - self._requested_ms

    @property
    def error_ms(self) -> int:
        """How far the local clock is ahead of the brokers'; 0 within the tolerance."""
        if self._ahead_ms is None:
            return 0
        error_ms = round(self._wall_ms() - self._now_ms() - self._ahead_ms)
        return error_ms if abs(error_ms) > CLOCK_TOLERANCE_MS else 0

    @property
    def is_outdated(self) -> bool:
        """Whether the time should be requested before it is used."""
        return bool(self.error_ms) and self._now_ms() - self._requested_ms > READING_LIFETIME_MS
