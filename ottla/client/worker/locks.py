"""The records that one stream holds, and the acknowledgements that it has yet to send.

A state machine without clock or network. Every acquired offset ends in exactly one way: as a
delivery that the application settles, as a gap if no record is there, or as a failed attempt if its
batch cannot be read. Neighbouring offsets with the same outcome are sent as one range.

A lock can expire while its job still runs, for example because the process was paused. If the same
stream then acquires the record again, the running job takes over the new lock.

A settled delivery is kept until the broker confirms its outcome. When a partition gets another
leader, its deliveries move to that leader's stream, which *reclaims* them: it renews the locks, and
repeats the unconfirmed outcomes, stating which record and attempt each refers to.
"""

from collections.abc import Iterable, Iterator, Mapping
from itertools import chain

from ottla.client.consumer.record import ConsumerRecord
from ottla.client.worker.delivery import (
    ACCEPTED,
    GAP,
    RENEWED,
    RETURNED,
    STARTED,
    Delivery,
    Origin,
    Outcome,
    released,
)
from ottla.common.record.batch import RecordBatch, crc_matches
from ottla.common.record.reader import iterate_records
from ottla.model.errors import CorruptMessageError, InvalidRecordError
from ottla.model.ids import TopicPartition
from ottla.v1 import share_groups_pb2


class Locks:
    """See above. Every method is immediate."""

    def __init__(self) -> None:
        self.count = 0
        """Deliveries that are locked, or being reclaimed, and not yet settled."""
        self._held: dict[TopicPartition, dict[int, Delivery]] = {}
        self._unsent: dict[TopicPartition, dict[int, Outcome]] = {}
        self._unconfirmed: dict[TopicPartition, dict[int, list[Delivery]]] = {}
        """Settled deliveries, by the request that has their outcomes."""
        self._reclaiming: set[TopicPartition] = set()
        self._next_request = 1

    @property
    def has_unsent(self) -> bool:
        """Whether there are acknowledgements to send."""
        return bool(self._unsent)

    @property
    def has_unconfirmed(self) -> bool:
        """Whether any outcome may not be stored yet."""
        return any(self._unconfirmed.values())

    def acquire(
        self,
        acquired: share_groups_pb2.PartitionAcquired,
        attempts_max: int,
        now_ms: float,
        origin: Origin,
    ) -> list[Delivery]:
        """Return the new deliveries in a broker's response; their batches complete ``origin``."""
        partition = TopicPartition(acquired.topic, acquired.partition)
        attempts = _attempts(acquired)
        held = self._held.setdefault(partition, {})
        deliveries = []
        missing = GAP
        try:
            for record, epoch in _records(partition, acquired.batches, attempts):
                if epoch != origin.leader_epoch:
                    origin = origin._replace(leader_epoch=epoch)
                attempt = attempts.pop(record.offset)
                delivery = held.get(record.offset)
                if delivery is not None and delivery.origin[:2] == origin[:2]:
                    delivery.attempt, delivery.is_confirmed = attempt, True
                else:
                    if delivery is not None:  # another record has its offset now
                        self._lose(delivery)
                    delivery = Delivery(record, partition, attempt, attempts_max, now_ms, origin)
                    held[record.offset] = delivery
                    deliveries.append(delivery)
                delivery.first_request = self._next_request
        except (CorruptMessageError, InvalidRecordError) as error:
            missing = released(f"the record cannot be read from {partition}: {error}")
        if attempts:
            self._unsent.setdefault(partition, {}).update(dict.fromkeys(attempts, missing))
        self.count += len(deliveries)
        return deliveries

    def give_back(self, acquired: share_groups_pb2.PartitionAcquired) -> None:
        """Return the records in a broker's response without delivering them."""
        unsent = self._unsent.setdefault(TopicPartition(acquired.topic, acquired.partition), {})
        unsent.update(dict.fromkeys(_attempts(acquired), RETURNED))

    def settle(self, delivery: Delivery, outcome: Outcome) -> None:
        """Acknowledge a delivery that is held."""
        delivery.outcome, delivery.is_locked = outcome, False
        self._acknowledge(delivery, outcome)
        self._forget(delivery)

    def renew(self) -> None:
        """Renew every lock."""
        for held in self._held.values():
            for delivery in held.values():
                self._acknowledge(delivery, RENEWED)

    def renew_one(self, delivery: Delivery) -> None:
        """Renew the lock of a delivery that is held."""
        self._acknowledge(delivery, RENEWED)

    def _acknowledge(self, delivery: Delivery, outcome: Outcome) -> None:
        partition = delivery.partition
        if outcome is RENEWED and delivery.no_retry:
            outcome = STARTED
        if outcome.type < RENEWED.type:
            by_request = self._unconfirmed.setdefault(partition, {})
            by_request.setdefault(self._next_request, []).append(delivery)
        if not delivery.is_confirmed:
            outcome = outcome._replace(reclaims=(delivery.attempt, delivery.origin))
        self._unsent.setdefault(partition, {})[delivery.record.offset] = outcome

    def write_into(self, request: share_groups_pb2.ShareConsumeRequest) -> None:
        """Move the unsent acknowledgements into a request."""
        request.correlation_id = self._next_request
        self._next_request += 1
        request.may_linger = True
        for (topic, number), outcomes in self._unsent.items():
            ranges = request.acknowledgements.add(topic=topic, partition=number).ranges
            for first_offset, end_offset, outcome in _ranges(outcomes):
                added = ranges.add(
                    first_offset=first_offset,
                    end_offset=end_offset,
                    type=outcome.type,
                    reason=outcome.reason,
                    traceback=outcome.traceback,
                    retry_after_ms=outcome.retry_after_ms,
                    no_retry=outcome.no_retry,
                )
                if outcome not in (ACCEPTED, STARTED):
                    request.may_linger = False
                if outcome.reclaims is not None:
                    reclaim = added.reclaim
                    reclaim.delivery_count, origin = outcome.reclaims
                    reclaim.topic_id, reclaim.leader_epoch = origin[:2]
        self._unsent.clear()

    def confirmed(
        self,
        partition: TopicPartition,
        rejected: Iterable[share_groups_pb2.AcquiredRange],
        request: int,
    ) -> None:
        """Take the result of ``request``: all of it counted, except for the ``rejected`` locks."""
        held = self._held.get(partition, {})
        for each in rejected:
            for offset in range(each.first_offset, each.end_offset):
                delivery = held.get(offset)
                if delivery is not None and delivery.first_request <= request:
                    self._lose(delivery)
        if partition in self._reclaiming:
            for delivery in held.values():
                delivery.is_confirmed |= delivery.first_request <= request
            if all(delivery.is_confirmed for delivery in held.values()):
                self._reclaiming.remove(partition)
        by_request = self._unconfirmed.get(partition, {})
        if request in by_request:  # The broker has also stored what it failed to store before.
            for number in [number for number in by_request if number <= request]:
                del by_request[number]

    def take(self, partition: TopicPartition) -> list[Delivery]:
        """Remove and return the unconfirmed deliveries of a partition, then the held ones."""
        held = list(self._held.get(partition, {}).values())
        for delivery in held:
            self._forget(delivery)
        self._reclaiming.discard(partition)
        return [*chain.from_iterable(self._unconfirmed.pop(partition, {}).values()), *held]

    def take_all(self) -> list[Delivery]:
        """Remove and return the deliveries of all partitions, as :meth:`take` does."""
        return [each for partition in self._held for each in self.take(partition)]

    def reclaim(self, deliveries: Iterable[Delivery]) -> None:
        """Continue with deliveries of a partition that this stream is about to read."""
        for delivery in deliveries:
            held = self._held.setdefault(delivery.partition, {})
            if delivery.outcome is None:
                held[delivery.record.offset], delivery.first_request = delivery, self._next_request
                self._reclaiming.add(delivery.partition)
                self.count += 1
            self._acknowledge(delivery, delivery.outcome or RENEWED)

    def holds(self, delivery: Delivery) -> bool:
        """Whether this is one of the held deliveries."""
        held = self._held.get(delivery.partition)
        return held is not None and held.get(delivery.record.offset) is delivery

    def _forget(self, delivery: Delivery) -> None:
        del self._held[delivery.partition][delivery.record.offset]
        delivery.is_confirmed = False
        self.count -= 1

    def _lose(self, delivery: Delivery) -> None:
        self._forget(delivery)
        delivery.is_locked = False


def _attempts(acquired: share_groups_pb2.PartitionAcquired) -> dict[int, int]:
    return {
        offset: each.delivery_count
        for each in acquired.acquired
        for offset in range(each.first_offset, each.end_offset)
    }


def _records(
    partition: TopicPartition, batches: bytes, wanted: Mapping[int, int]
) -> Iterator[tuple[ConsumerRecord, int]]:
    """Yield the wanted records with their leader epochs. The caller removes each offset it gets."""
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
        kind, epoch = batch.header.timestamp_type, batch.header.partition_leader_epoch
        for offset, timestamp_ms, key, value, headers in iterate_records(batch):
            if offset in wanted:
                record = ConsumerRecord(
                    topic, number, offset, timestamp_ms, kind, key, value, headers
                )
                yield record, epoch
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
