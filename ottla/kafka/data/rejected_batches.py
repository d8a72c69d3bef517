"""Reports a gap in a producer's sequence as the transient error that caused it.

A producer has up to five batches in flight. If a broker rejects one because it is not the leader
yet, and then becomes the leader, the next one is out of order. librdkafka responds to
``OUT_OF_ORDER_SEQUENCE_NUMBER`` by raising its epoch and renumbering all unacknowledged batches, so
those that the previous leader had appended would be appended again. It retries a transient error
with the same numbers. A full topic has the same effect, so it is masked too.

The rejected batch itself is never masked, so a real gap is reported when that batch is retried.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from ottla.kafka.handling import RejectedBatches
from ottla.model.errors import (
    CorruptMessageError,
    OttlaError,
    OutOfOrderSequenceError,
    TopicFullError,
)
from ottla.model.ids import TopicPartition
from ottla.model.limits import SEQUENCE_MAX, TOPIC_NAME_CHARACTERS_MAX
from ottla.record.batch import BatchHeader
from ottla.runtime.memory import memory_budget

REJECTED_PARTITIONS_MAX: Final = 1_000
"""The most partitions whose rejections a connection remembers. The oldest is forgotten first."""

_NOTED: Final[deque[tuple[RejectedBatches, TopicPartition, BatchHeader]]] = deque()
"""The latest rejections of all connections, which bounds their sum."""


def note_accepted(rejected: RejectedBatches, partition: TopicPartition, batch: BatchHeader) -> None:
    """Forget the rejected batch, unless ``batch`` precedes it."""
    if partition in rejected and not _follows(rejected[partition][0], batch):
        del rejected[partition]


def code_to_report(
    rejected: RejectedBatches,
    partition: TopicPartition,
    batch: BatchHeader,
    error: OttlaError,
    code: int,
) -> int:
    """Note a failure that has the error code ``code``, and return the code for the response."""
    if partition in rejected and _follows(batch, rejected[partition][0]):
        is_masked = isinstance(error, OutOfOrderSequenceError | TopicFullError)
        return rejected[partition][1] if is_masked else code
    rejected.pop(partition, None)
    is_transient = error.retriable and not isinstance(error, CorruptMessageError)
    may_exist = len(partition.topic) <= TOPIC_NAME_CHARACTERS_MAX
    if is_transient and may_exist and batch.producer_id >= 0:
        if len(rejected) == REJECTED_PARTITIONS_MAX:
            del rejected[next(iter(rejected))]
        rejected[partition] = batch, code
        _NOTED.append((rejected, partition, batch))
        while len(_NOTED) > memory_budget().rejected_batches:
            _forget(*_NOTED.popleft())
    return code


def _forget(rejected: RejectedBatches, partition: TopicPartition, batch: BatchHeader) -> None:
    if partition in rejected and rejected[partition][0] is batch:
        del rejected[partition]


def _follows(later: BatchHeader, earlier: BatchHeader) -> bool:
    distance = (later.base_sequence - earlier.base_sequence) & SEQUENCE_MAX
    return (
        later.producer_id == earlier.producer_id
        and later.producer_epoch == earlier.producer_epoch
        and 0 < distance <= SEQUENCE_MAX // 2
    )
