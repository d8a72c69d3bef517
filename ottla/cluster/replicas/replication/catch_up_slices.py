"""The size of the messages to a replica that catches up.

A follower appends a message in one step, at a cost per byte and per batch, and the rounds of its
other partitions wait for that. So a message has a fixed amount of work. It also has twice what the
leader's broker has written since the previous one, so that a replica gains on any producer.
"""

from typing import Final

from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.cluster.replicas.replication.send_progress import SendProgress
from ottla.model.limits import FOLLOW_MESSAGE_BYTES_MAX, KIB, MIB

SLICE_BYTES: Final = 1 * MIB
"""A message of large batches: about two milliseconds of the follower's event loop."""

BATCH_COST_BYTES: Final = 8 * KIB
"""A follower spends as much time on one batch as on this many bytes."""

_FIRST_GUESS_BYTES: Final = 256


class CatchUpSlices:
    """Sizes the catch-up queue's part of each message to one follower."""

    def __init__(self) -> None:
        self._batch_bytes = _FIRST_GUESS_BYTES
        self._directory: DataDirectory | None = None
        """The leader's, while the partition that was sent last has more to send."""
        self._written_bytes = 0

    def bytes_max(self) -> int:
        """Return the limit for the next message."""
        size_bytes = SLICE_BYTES * self._batch_bytes // (self._batch_bytes + BATCH_COST_BYTES)
        if self._directory is not None:
            size_bytes += 2 * (self._directory.written_bytes - self._written_bytes)
        return min(size_bytes, FOLLOW_MESSAGE_BYTES_MAX)

    def sent(self, progress: SendProgress) -> None:
        """Adapt to a partition whose batches were just added to a message."""
        directory = progress.partition.directory
        self._directory = directory if progress.has_more else None
        self._written_bytes = directory.written_bytes
        if progress.batch_bytes is not None:
            # It grows gradually, because the next partition may have small batches again.
            self._batch_bytes = min(progress.batch_bytes, 2 * self._batch_bytes)
