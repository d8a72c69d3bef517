"""The interface by which a broker appends to any partition, whichever broker leads it.

It is implemented in :mod:`ottla.cluster.serving.forwarding`. Appends have the broker's own rights,
so a caller that acts for a client checks that client's rights first.
"""

import asyncio
from typing import Protocol

from ottla.cluster.api.services import PartitionAppended
from ottla.model.ids import TopicId, TopicPartition


class Forwarder(Protocol):
    """Appends batches with ``acks=all``, and follows changes of leader."""

    def append(
        self,
        topic_partition: TopicPartition,
        batch: bytes,
        *,
        timeout_ms: int,
        topic_id: TopicId | None = None,
        uses_reserve: bool = False,
        erasure_count: int = 0,
    ) -> asyncio.Future[PartitionAppended]:
        """Queue one batch, as ``BatchBuilder.build`` returns it; the future is its commit.

        A partition's batches are appended in the order of the calls. The batch is not changed, so
        one with a producer id and a sequence number is appended once; any other may be appended
        again by a retry. With ``topic_id``, a new topic of the same name does not get the batch.
        With ``uses_reserve``, a full disk accepts it, and it overtakes batches without that flag.
        Such a batch has copies of stored records, and ``erasure_count`` is how many erasures of the
        metadata were applied to them.

        This method never raises. Cancelling the future withdraws a batch that was not sent yet.
        The future fails with:

        * :exc:`ThrottlingQuotaExceededError`: too much is queued; nothing was appended.
        * :exc:`UnknownTopicOrPartitionError`: there is no such partition.
        * :exc:`RequestTimedOutError`: not committed within ``timeout_ms``; it may still be.
        * :exc:`LeaderNotAvailableError`: there is a newer erasure; build the batch again.
        * any error with which the leader rejects the batch, such as :exc:`MessageTooLargeError`.
        """
