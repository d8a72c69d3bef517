"""Decides how many jobs a worker may hold beyond its slots.

A job that waits for a slot is locked, so an idle worker cannot take it. But without waiting jobs,
every job costs a round trip to a broker. So a worker holds as many as its slots finish in
``WINDOW_MS``: none if jobs are long, hundreds if they are short. The number starts at zero and
grows by one with each finished job, so a single quick job does not cause a large prefetch.

A state machine without clock or network.
"""

from typing import Final

from ottla.model.limits import MIB

WINDOW_MS: Final = 50
"""Several round trips, including the replication of acknowledgements."""

WAIT_MAX_MS: Final = 4 * WINDOW_MS
"""Each time that jobs have waited this long, the number shrinks and the surplus is returned."""

JOBS_MAX: Final = 500
"""Enough for tens of thousands of jobs per second, and a quarter of a partition's locks."""

BYTES_MAX: Final = 32 * MIB
"""Of waiting values, as for a consumer's ``prefetch_bytes``."""

_AVERAGED_JOBS: Final = 200
"""So that one pause of the process does not make short jobs look long."""


class Prefetch:
    """See above."""

    def __init__(self, slots: int) -> None:
        self._slots = slots
        self._finished = 0
        self._duration_ms = 0.0
        self._size_bytes = 0.0

    @property
    def jobs(self) -> int:
        """How many jobs may wait for a slot."""
        by_time = self._slots * WINDOW_MS / max(self._duration_ms, 0.001)
        by_size = BYTES_MAX / max(self._size_bytes, 1)
        return int(min(self._finished, JOBS_MAX, by_time, by_size))

    def finished(self, duration_ms: float, size_bytes: int) -> None:
        """Count a job that has run."""
        # Longer ones would reduce the prefetch for hundreds of jobs; `stalled` deals with them.
        duration_ms = min(duration_ms, 2 * self._slots * WINDOW_MS)
        self._finished += 1
        weight = 1 / min(self._finished, _AVERAGED_JOBS)
        self._duration_ms += weight * (duration_ms - self._duration_ms)
        self._size_bytes += weight * (size_bytes - self._size_bytes)

    def stalled(self, *, is_moving: bool) -> None:
        """A job has waited for ``WAIT_MAX_MS``: halve the number, or reset it if no job ends."""
        self._finished = self.jobs // 2 if is_moving else 0
