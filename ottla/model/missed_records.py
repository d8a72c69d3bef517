"""Records that were deleted before a group read them: the count, for brokers and clients.

Deleted records cannot be counted, but their offsets can. So each count is an upper bound.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from ottla.model.ids import TopicPartition
from ottla.model.wording import counted, named

MISSED_RECORDS_KEPT_MS: Final = 86_400_000
"""How long a loss is reported, if the group has moved past it."""


class Loss(NamedTuple):
    """What a coordinator remembers of a group in one partition."""

    records: int = 0
    accounted: range = range(0)
    """The latest offsets that are included in ``records``, or that never had any."""

    def first_unaccounted(self, committed: int) -> int:
        """Return the first offset from ``committed`` on whose deletion would add to the loss."""
        return self.accounted.stop if committed in self.accounted else committed

    def unaccounted(self, committed: int, log_start_offset: int) -> int:
        """Return the number of deleted offsets from ``committed`` on that are not known yet."""
        return max(0, log_start_offset - self.first_unaccounted(committed))

    def missed(self, committed: int | None, log_start_offset: int) -> int:
        """Return how many records a group has missed, at most. Without a commit, none are due."""
        if committed is None or committed < 0:
            return 0
        return self.records + self.unaccounted(committed, log_start_offset)


def missed_text(missed: Mapping[TopicPartition, int]) -> str:
    """Return what follows "has missed" in a sentence."""
    records = counted(sum(missed.values()), "record")
    return f"up to {records} of {named(list(missed))}, deleted before they were read"
