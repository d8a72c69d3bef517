"""The leader epochs of the batches that the application has received from one partition.

A commit carries the epoch of the record before its offset, so that the next reader can detect that
the log was truncated below it (KIP-320). Prefetched batches do not count: after a truncation, they
may have the offsets of other records that the application is still processing.
"""

from typing import Final

EPOCHS_MAX: Final = 16
"""A commit is for recent records. One that is more elections back has no epoch."""


class ReadEpochs:
    """Covers one range of offsets without gaps."""

    __slots__ = ("_end_offset", "_starts")

    def __init__(self, starts: tuple[tuple[int, int], ...] = (), end_offset: int = 0) -> None:
        self._starts = starts
        """The first offset of each epoch, and that epoch."""
        self._end_offset = end_offset

    def note(self, start_offset: int, end_offset: int, epoch: int) -> None:
        """Record that these offsets have ``epoch``, and forget any later ones."""
        starts = self._starts if start_offset <= self._end_offset else ()
        if not starts or starts[-1][1] != epoch or start_offset < self._end_offset:
            earlier = [each for each in starts if each[0] < start_offset]
            self._starts = (*earlier, (start_offset, epoch))[-EPOCHS_MAX:]
        self._end_offset = end_offset

    def before(self, offset: int) -> int | None:
        """Return the epoch of the record before ``offset``; ``None`` if it is unknown."""
        if offset <= self._end_offset:
            for start_offset, epoch in reversed(self._starts):
                if start_offset < offset:
                    return epoch if epoch >= 0 else None
        return None

    def copy(self) -> ReadEpochs:
        """Return a copy that later batches do not change."""
        return ReadEpochs(self._starts, self._end_offset)
