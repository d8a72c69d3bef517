"""Relates a shard's own time, which never jumps, to the timestamps in its records.

A shard's ``now_ms`` begins at the wall clock's time and then runs on the monotonic clock, so no
jump shortens or stretches a timeout. *Timestamps* outlive the process, and follow the wall clock.
Nobody can tell whether a jump of that clock makes it right or wrong, so each rule errs on the side
of keeping:

* Only a time that the broker's clock confirms makes a timestamp old.
* After a jump forward, the timestamps that this shard has written move with the clock. They keep
  their age, although the clock may have been years behind.
* A timestamp in the future counts from when the shard was loaded, or the clock was last set back.
  It is overwritten only after :data:`FUTURE_TIMESTAMPS_KEPT_MS`, because it may be the correct one.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from typing import Final

from msgspec import Struct

CLOCK_JUMP_MIN_MS: Final = 1_000
"""Timestamps ignore a smaller difference between the two clocks."""

FUTURE_TIMESTAMPS_KEPT_MS: Final = 6 * 3_600_000
"""A clock that has not been set back for this long is trusted more than a later timestamp."""

_END_OF_TIME_MS: Final = 2**63 - 1


class ClockReading(Struct, frozen=True, kw_only=True):
    """The times of a :class:`~ottla.common.runtime.clock.BrokerClock` at one moment."""

    wall_ms: int
    confirmed_ms: int
    expiry_ms: int


class Correction(Struct, frozen=True, kw_only=True):
    """Moves the timestamps of one period, but not beyond ``latest_ms``."""

    first_ms: int
    last_ms: int
    step_ms: int
    latest_ms: int

    def of(self, timestamp_ms: int) -> int:
        """Return a timestamp as it should be."""
        if self.first_ms <= timestamp_ms <= self.last_ms:
            return min(timestamp_ms + self.step_ms, self.latest_ms)
        return timestamp_ms


class StoredTime:
    """See the module. Until the first reading, timestamps are in the shard's time."""

    def __init__(self) -> None:
        self._ahead_ms = 0
        """How far the wall clock is ahead of the shard's time."""
        self._confirmed_lag_ms = 0
        self._expiry_lag_ms = 0
        self._loaded_ms = 0
        self._steady_since_ms = 0
        self._has_corrected_future = False
        self._uncorrected: deque[tuple[str, Correction]] = deque()

    def loaded(self, now_ms: int) -> None:
        """Begin: the timestamps so far were written by other shards."""
        self._loaded_ms = self._steady_since_ms = now_ms

    def follow(self, reading: ClockReading, now_ms: int, keys: Callable[[], Iterable[str]]) -> None:
        """Take a reading of the clock. A jump waits until the previous correction is complete.

        ``keys`` returns the ids of all groups or transactions, which have the timestamps.
        """
        if not self._uncorrected and (correction := self._follow_jump(reading, now_ms)):
            self._uncorrected.extend((key, correction) for key in keys())
        timestamp_ms = self.timestamp_ms(now_ms)
        self._confirmed_lag_ms = max(0, timestamp_ms - reading.confirmed_ms)
        self._expiry_lag_ms = max(0, timestamp_ms - reading.expiry_ms)

    def _follow_jump(self, reading: ClockReading, now_ms: int) -> Correction | None:
        before_ms = self.timestamp_ms(now_ms)
        step_ms = reading.wall_ms - before_ms
        if step_ms >= CLOCK_JUMP_MIN_MS:
            # Earlier timestamps were written by other shards, whose clocks may have been right.
            first_ms = self.timestamp_ms(self._loaded_ms)
            self._ahead_ms += step_ms
            return Correction(
                first_ms=first_ms, last_ms=before_ms, step_ms=step_ms, latest_ms=reading.wall_ms
            )
        if step_ms <= -CLOCK_JUMP_MIN_MS:
            self._ahead_ms += step_ms
            # Nothing is rewritten yet: timestamps that are now in the future may be the right ones.
            self._steady_since_ms, self._has_corrected_future = now_ms, False
        elif (
            not self._has_corrected_future
            and now_ms - self._steady_since_ms >= FUTURE_TIMESTAMPS_KEPT_MS
            and reading.wall_ms - reading.confirmed_ms < CLOCK_JUMP_MIN_MS
        ):
            self._has_corrected_future = True
            latest_ms = self.timestamp_ms(self._steady_since_ms)
            # A step of 0 only caps them, at the time from which they have counted so far.
            return Correction(
                first_ms=before_ms + 1, last_ms=_END_OF_TIME_MS, step_ms=0, latest_ms=latest_ms
            )
        return None

    @property
    def is_correcting(self) -> bool:
        """Whether timestamps wait for their correction. Nothing may expire meanwhile."""
        return bool(self._uncorrected)

    def corrections(self) -> Iterator[tuple[str, Correction]]:
        """Yield each id once with its correction; the caller may stop, and continue later."""
        while self._uncorrected:
            yield self._uncorrected.popleft()

    def timestamp_ms(self, now_ms: int) -> int:
        """Return the timestamp for a time of the shard."""
        return now_ms + self._ahead_ms

    def confirmed_ms(self, now_ms: int) -> int:
        """Return a timestamp that has surely passed."""
        return self.timestamp_ms(now_ms) - self._confirmed_lag_ms

    def expiry_ms(self, now_ms: int) -> int:
        """Return the timestamp by which things expire."""
        return self.timestamp_ms(now_ms) - self._expiry_lag_ms

    def plausible_ms(self, timestamp_ms: int, now_ms: int) -> int:
        """Return a timestamp; for one in the future, the latest time of its writing."""
        if timestamp_ms > self.timestamp_ms(now_ms):
            return self.timestamp_ms(self._steady_since_ms)
        return timestamp_ms
