"""The condition of a broker's replica after its log has been opened.

The values are ordered by trust: of two replicas with the same end offset, the one with the lower
value is more likely to have all acknowledged records.
"""

from enum import IntEnum
from typing import NamedTuple

from ottla.model.ids import LeaderEpoch, Offset


class StoppedLog(NamedTuple):
    """What a log held when its broker stopped cleanly."""

    start_offset: Offset
    end_offset: Offset
    last_epoch: LeaderEpoch
    """The leader epoch of its last record."""


class LogCondition(IntEnum):
    """Whether a log may lack what it once had."""

    COMPLETE = 1
    """Closed in good order, and as it was then: nothing can be missing."""
    RECOVERED = 2
    """Recovered after an unclean stop; nothing wrong was found. What was synced is there."""
    SUSPECT = 3
    """Records that were durable may be gone: recovery cut a tail behind which sound batches
    followed, or what the broker had written down about the log is missing. It stays so over
    restarts, until the log has been filled up again from where it was cut."""
    DAMAGED = 4
    """Cannot be opened: it lacks what was durable."""
