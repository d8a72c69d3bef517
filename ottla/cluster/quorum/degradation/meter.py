"""Turns the durations of repeated probes into the delay that a write would have met."""

from typing import Final

_PROBES_MAX: Final = 100
"""Kept while nobody takes them, as without a controller."""


class DelayMeter:
    """Measures one probe at a time.

    Probes are weighted by their duration, because more writes meet a long one. One that has not
    ended counts with its age.
    """

    def __init__(self) -> None:
        self._began_ms: int | None = None
        self._durations_ms: list[int] = []
        self._last_ms = 0

    @property
    def is_waiting(self) -> bool:
        """Whether a probe has begun and not ended."""
        return self._began_ms is not None

    def begin(self, now_ms: int) -> None:
        """Begin a probe, unless one is still waiting; ``now_ms`` may lie ahead."""
        if self._began_ms is None:
            self._began_ms = now_ms

    def end(self, now_ms: int) -> int:
        """End the probe, and return its duration."""
        assert self._began_ms is not None, "no probe has begun"
        duration_ms, self._began_ms = max(0, now_ms - self._began_ms), None
        self._durations_ms = [*self._durations_ms[-_PROBES_MAX:], duration_ms]
        self._last_ms = duration_ms
        return duration_ms

    def take(self, now_ms: int) -> int:
        """Return the delay since the previous call. If no probe has ended, the last one counts."""
        age_ms = 0 if self._began_ms is None else max(0, now_ms - self._began_ms)
        if not self._durations_ms:
            return max(self._last_ms, age_ms)
        durations_ms, self._durations_ms = [*self._durations_ms, age_ms], []
        return sum(each * each for each in durations_ms) // max(1, sum(durations_ms))
