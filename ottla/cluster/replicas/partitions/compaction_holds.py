"""What compaction must leave for the readers of a partition.

Only a leader knows how far those have read (:mod:`ottla.cluster.coordination.delivery.retention`).
It lowers the offset below which every replica may remove tombstones
(:mod:`ottla.replication.removals`). In the topic of a queue, nothing is compacted beyond it.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple, Protocol

from ottla.model.ids import Offset, TopicPartition
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.storage.log_config import INT64_MAX


class Hosted(Protocol):
    """A partition of this broker. A topic that is created again has other ones."""

    @property
    def topic_partition(self) -> TopicPartition:
        """Its name."""


class Hold(NamedTuple):
    """What readers need of one compacted partition."""

    needed_from: Offset
    """Tombstones stay from here on; 0 on a follower, which may lead at any moment."""
    is_queue: bool
    """Whether all other records stay too."""


NO_HOLD: Final = Hold(Offset(INT64_MAX), is_queue=False)
_UNKNOWN: Final = Hold(Offset(0), is_queue=True)


class CompactionHolds:
    """The holds of a broker's partitions."""

    def __init__(self) -> None:
        self.known: Mapping[Hosted, Hold] | None = None
        """``None`` on a broker that knows nothing of readers."""

    def of(self, partition: Hosted) -> Hold:
        """Return the hold of a compacted partition."""
        if self.known is None or partition.topic_partition.topic in INTERNAL_TOPICS:
            return NO_HOLD
        return self.known.get(partition, _UNKNOWN)
