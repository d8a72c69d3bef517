"""The records that one stream holds, and the acknowledgements that it has yet to send.

A state machine without clock or network. Every acquired offset ends in exactly one way: as a
delivery that the application settles, as a gap if no record is there, or as a failed attempt if its
batch cannot be read. Neighbouring offsets with the same outcome are sent as one range.

A lock can expire while its job still runs, for example because the process was paused. If the same
stream then acquires the record again, the running job takes over the new lock.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from ottla.client.consumer.record import ConsumerRecord
from ottla.client.worker.delivery import GAP, RENEWED, Delivery, Outcome, released
from ottla.model.errors import CorruptMessageError, InvalidRecordError
from ottla.model.ids import TopicPartition
from ottla.record.batch import RecordBatch, crc_matches
from ottla.record.records import iterate_records
from ottla.v1 import share_groups_pb2


class Locks:
    """See above. Every method is immediate."""

    def __init__(self) -> None:
        self.count = 0
        """Deliveries that are locked and not yet settled."""
        self._held: dict[TopicPartition, dict[int, Delivery]] = {}
        self._unsent: dict[TopicPartition, dict[int, Outcome]] = {}
        self._next_request = 1

    @property
    def has_unsent(self) -> bool:
        """Whether there are acknowledgements to send."""
        return bool(self._unsent)

    def acquire(
        self, acquired: share_groups_pb2.PartitionAcquired, attempts_max: int, now_ms: float
    ) -> list[Delivery]:
        """Return the new deliveries in a broker's response."""
        partition = TopicPartition(acquired.topic, acquired.partition)
        attempts = {
            offset: each.delivery_count
            for each in acquired.acquired
            for offset in range(each.first_offset, each.end_offset)
        }
        held = self._held.setdefault(partition, {})
        deliveries = []
        missing = GAP
        try:
            for record in _records(partition, acquired.batches, attempts):
                attempt = attempts.pop(record.offset)
                delivery = held.get(record.offset)
                if delivery is None:
                    delivery = Delivery(record, partition, attempt, attempts_max, now_ms)
                    held[record.offset] = delivery
                    deliveries.append(delivery)
                delivery.first_request = self._next_request
        except (CorruptMessageError, InvalidRecordError) as error:
            missing = released(f"the record cannot be read from {partition}: {error}")
        if attempts:
            self._unsent.setdefault(partition, {}).update(dict.fromkeys(attempts, missing))
        self.count += len(deliveries)
        return deliveries

    def settle(self, delivery: Delivery, outcome: Outcome) -> None:
        """Acknowledge a delivery that is still locked."""
        self._forget(delivery)
        self._unsent.setdefault(delivery.partition, {})[delivery.record.offset] = outcome

    def renew(self) -> None:
        """Renew every lock."""
        for partition, held in self._held.items():
            for offset in held:
                self._unsent.setdefault(partition, {}).setdefault(offset, RENEWED)

    def write_into(self, request: share_groups_pb2.ShareConsumeRequest) -> None:
        """Move the unsent acknowledgements into a request."""
        request.correlation_id = self._next_request
        self._next_request += 1
        for (topic, number), outcomes in self._unsent.items():
            ranges = request.acknowledgements.add(topic=topic, partition=number).ranges
            for first_offset, end_offset, outcome in _ranges(outcomes):
                ranges.add(
                    first_offset=first_offset,
                    end_offset=end_offset,
                    type=outcome.type,
                    reason=outcome.reason,
                    traceback=outcome.traceback,
                    retry_after_ms=outcome.retry_after_ms,
                )
        self._unsent.clear()

    def expired(
        self,
        partition: TopicPartition,
        ranges: Iterable[share_groups_pb2.AcquiredRange],
        request: int,
    ) -> None:
        """Forget locks that the broker did not have when it received ``request``."""
        held = self._held.get(partition, {})
        for each in ranges:
            for offset in range(each.first_offset, each.end_offset):
                delivery = held.get(offset)
                if delivery is not None and delivery.first_request <= request:
                    self._forget(delivery)

    def lose(self, partition: TopicPartition) -> bool:
        """Forget all locks of a partition; return whether it had unsent acknowledgements."""
        for delivery in list(self._held.get(partition, {}).values()):
            self._forget(delivery)
        return self._unsent.pop(partition, None) is not None

    def lose_all(self) -> None:
        """Forget all locks."""
        for partition in self._held:
            self.lose(partition)

    def holds(self, delivery: Delivery) -> bool:
        """Whether this is one of the locked deliveries."""
        held = self._held.get(delivery.partition)
        return held is not None and held.get(delivery.record.offset) is delivery

    def _forget(self, delivery: Delivery) -> None:
        del self._held[delivery.partition][delivery.record.offset]
        delivery.is_locked = False
        self.count -= 1


def _records(
    partition: TopicPartition, batches: bytes, wanted: Mapping[int, int]
) -> Iterator[ConsumerRecord]:
    """Yield the records at the wanted offsets. The caller removes each offset that it gets."""
    topic, number = partition
    position = 0
    while wanted and position < len(batches):
        batch = RecordBatch.at(batches, position)
        position += len(batch.view)
        if not crc_matches(batch):
            raise CorruptMessageError(
                f"the batch at offset {batch.header.base_offset} does not match its checksum"
            )
        if batch.header.is_control:
            continue
        kind = batch.header.timestamp_type
        for offset, timestamp_ms, key, value, headers in iterate_records(batch):
            if offset in wanted:
                yield ConsumerRecord(topic, number, offset, timestamp_ms, kind, key, value, headers)
                if not wanted:
                    return


def _ranges(outcomes: Mapping[int, Outcome]) -> Iterator[tuple[int, int, Outcome]]:
    """Yield the first offset, the end offset and the outcome of each run, in ascending order."""
    offsets = sorted(outcomes)
    first_offset = end_offset = offsets[0]
    outcome = outcomes[first_offset]
    for offset in offsets:
        if offset != end_offset or outcomes[offset] != outcome:
            yield first_offset, end_offset, outcome
            first_offset, outcome = offset, outcomes[offset]
        end_offset = offset + 1
    yield first_offset, end_offset, outcome
