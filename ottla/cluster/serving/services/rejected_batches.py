"""Keeps a producer's later batches from overtaking one that was rejected.

A producer has up to five batches in flight, and librdkafka takes the success of one as proof that
the earlier ones are stored. If a partition knows the producer, the sequence numbers keep the order
(:mod:`ottla.storage.log.producer_state`). If it does not, a batch that does not start at sequence 0
may continue the work of an expired or evicted producer, or follow a batch that some broker has
rejected. Only the producer can tell which, and it does so by retrying its oldest batch first.

So a broker remembers the oldest batch of each producer and partition that it has rejected with a
transient error. That batch is *awaited*.

==================================  ================================================================
a batch of an unknown producer      is
==================================  ================================================================
the awaited one                     appended
later than the awaited one          rejected with a transient error
any other with sequence 0           appended
any other                           rejected with a transient error, and awaited from then on
==================================  ================================================================

Nothing is stored or replicated, and the memory is bounded. A broker that has forgotten a rejection,
or never saw it, rejects one more attempt.

A gap behind an awaited batch is reported as the transient error that caused it. librdkafka responds
to ``OUT_OF_ORDER_SEQUENCE_NUMBER`` by raising its epoch and renumbering all unacknowledged batches,
so those that a previous leader had appended would be appended again. A full topic has the same
effect. The awaited batch itself always gets its own error, so a real gap is reported.

A batch is no longer awaited when it is appended or permanently rejected, or when its producer has
gone on to retry a later one (:data:`AWAITED_MS`).
"""

from collections import OrderedDict
from typing import Final

from msgspec import Struct

from ottla.common.record.batch import BatchHeader
from ottla.model.errors import (
    CorruptMessageError,
    NotEnoughReplicasError,
    OttlaError,
    OutOfOrderSequenceError,
    TopicAuthorizationError,
    TopicFullError,
    TransactionalIdAuthorizationError,
    error_for,
)
from ottla.model.ids import TopicPartition
from ottla.model.limits import SEQUENCE_MAX
from ottla.model.publishers import PUBLISHER_ID_MIN

AWAITED_MS: Final = 5_000
"""How long a batch is awaited while its producer retries only later ones. By then it has expired,
or another leader has appended it. Clients wait for at most a second between two attempts.
"""


class _Awaited(Struct, gc=False):
    epoch: int
    sequence: int
    error_code: int
    rejected_ms: int
    latest_sequence: int
    """The sequence of the batch that was rejected last: the awaited one, or a later one."""

    def precedes(self, batch: BatchHeader) -> bool:
        return batch.producer_epoch == self.epoch and _follows(batch.base_sequence, self.sequence)


class RejectedBatches:
    """The awaited batches of one broker."""

    def __init__(self, count_max: int) -> None:
        self._count_max = count_max
        self.awaited: Final[OrderedDict[tuple[int, int], _Awaited]] = OrderedDict()
        """By the partition's hash and the producer id, so that an entry's size does not depend on a
        client's names. The least recently rejected is first.
        """

    def check_first(self, partition: TopicPartition, batch: BatchHeader) -> None:
        """Raise a transient error unless a producer that ``partition`` does not know may append."""
        awaited = self.awaited.get((hash(partition), batch.producer_id))
        if awaited is not None and awaited.epoch == batch.producer_epoch:
            if batch.base_sequence == awaited.sequence:
                return
            if awaited.precedes(batch):
                raise _behind(awaited, partition, batch)
        if batch.base_sequence != 0 and _is_numbered(batch):
            # Every client retries this error, and knows that nothing was appended.
            raise NotEnoughReplicasError(
                f"nothing was appended, because {partition} has no state of producer "
                f"{batch.producer_id}, so batches before sequence {batch.base_sequence} may be "
                "missing; retry, starting with the oldest unacknowledged batch"
            )

    def appended(self, partition: TopicPartition, batch: BatchHeader) -> None:
        """Note that the log has ``batch``, from this attempt or an earlier one."""
        key = hash(partition), batch.producer_id
        awaited = self.awaited.get(key)
        if awaited is None or batch.producer_epoch < awaited.epoch:
            return
        if batch.producer_epoch == awaited.epoch:
            if _follows(awaited.sequence, batch.last_sequence):
                return
            if _follows(awaited.latest_sequence, batch.last_sequence):
                # A later batch was rejected too, perhaps on another connection.
                awaited.sequence = (batch.last_sequence + 1) & SEQUENCE_MAX
                return
        del self.awaited[key]

    def rejected(
        self, partition: TopicPartition, batch: BatchHeader, error: OttlaError, now_ms: int
    ) -> OttlaError:
        """Note that ``batch`` has failed with ``error``, and return the error for its producer."""
        if not _is_numbered(batch):
            return error
        if isinstance(error, TopicAuthorizationError | TransactionalIdAuthorizationError):
            return error  # The batch may have the id of someone else's producer.
        key, sequence = (hash(partition), batch.producer_id), batch.base_sequence
        awaited = self.awaited.get(key)
        if awaited is not None and batch.producer_epoch < awaited.epoch:
            return error
        if awaited is not None and awaited.precedes(batch):
            is_retry = not _follows(sequence, awaited.latest_sequence)
            if not is_retry or now_ms - awaited.rejected_ms < AWAITED_MS:
                awaited.latest_sequence = sequence
                is_gap = isinstance(error, OutOfOrderSequenceError | TopicFullError)
                return _behind(awaited, partition, batch) if is_gap else error
        self.awaited.pop(key, None)
        # librdkafka does not retry a corrupt batch.
        if error.retriable and not isinstance(error, CorruptMessageError):
            self.awaited[key] = _Awaited(
                batch.producer_epoch, sequence, error.code, now_ms, sequence
            )
            if len(self.awaited) > self._count_max:
                self.awaited.popitem(last=False)
        return error


def _behind(awaited: _Awaited, partition: TopicPartition, batch: BatchHeader) -> OttlaError:
    return error_for(
        awaited.error_code,
        f"nothing was appended to {partition}, because the earlier batch of producer "
        f"{batch.producer_id} with sequence {awaited.sequence} was rejected; retry that one first",
    )


def _is_numbered(batch: BatchHeader) -> bool:
    """A publisher's numbers may have gaps, so its partition cannot miss a batch."""
    return 0 <= batch.producer_id < PUBLISHER_ID_MIN and batch.base_sequence >= 0


def _follows(later: int, earlier: int) -> bool:
    """Compare two sequence numbers, which wrap around."""
    return 0 < (later - earlier) & SEQUENCE_MAX <= SEQUENCE_MAX // 2
