"""A steady supply of short-lived producers, which pipeline their first batches as Kafka's do.

Each sends two to five batches to one partition, without waiting for a response. Half of them do not
start at sequence 0, which is how a producer looks to a partition that has forgotten it. There are
two kinds:

* :class:`LibrdkafkaProducer` sends all batches on one connection. It takes the success of a batch
  as proof that the earlier ones are stored. After a failure, it sends all that are left again.
* :class:`JavaProducer` sends each batch to the broker that leads at that moment, so a later batch
  can arrive first. It retries one batch at a time, the oldest first.

Their records go into the history of all producers, so :mod:`simulation.checks.checker` finds
those that are lost, duplicated or reordered.
"""

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

from ottla.cluster.api.gate import Gate
from ottla.cluster.api.services import PartitionAppended, PartitionToAppend, Services
from ottla.common.record.batch import split_batches
from ottla.common.record.builder import BatchBuilder
from ottla.controller.requests import NewTopic, Request
from ottla.model.errors import OutOfOrderSequenceError, Result, RetriableError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.limits import BATCHES_REMEMBERED_PER_PRODUCER
from ottla.replication.leader import ACKS_ALL
from simulation.workloads.clients.conversation import AskInTurn, Produce
from simulation.workloads.clients.producers_consumers import (
    APPEND_TIMEOUT_MS,
    CALL_TIMEOUT_MS,
    RETRY_MAX_MS,
    RETRY_MIN_MS,
    Client,
)
from simulation.workloads.clients.values import values_of
from simulation.workloads.service_workload import Plan, partitions_of
from simulation.workloads.workload import ACCOUNTS, PROCESSED, TRANSFERS, Site
from simulation.world import Action, Violation

FIRST_PRODUCER_ID: Final = 1 << 41
"""Above the ids of all other simulated producers."""
START_INTERVAL_MS: Final = (50, 500)
PRODUCERS_MAX: Final = 4
"""The most that are unfinished at one time."""
GAP_MAX_MS: Final = 150
"""The longest time between two batches of a producer."""


class NewProducersWorkload:
    """A :class:`.ServiceWorkload`."""

    topics: Sequence[NewTopic] = ()
    requests: Sequence[Request] = ()

    def __init__(self, plan: Plan, *, java_share: float = 1 / 3) -> None:
        self._java_share = java_share
        self._plan = plan
        self._world = plan.world
        self._partitions = partitions_of(
            [topic for topic in plan.topics if topic.name not in (TRANSFERS, PROCESSED, ACCOUNTS)]
        )
        self._producers: list[_Producer] = []
        self._has_ended = False

    def start(self, site: Site) -> None:
        self._site = site
        self._client = Client(site.world, site.network, next(site.numbers), site.brokers)
        self._add_producer()

    def end(self) -> None:
        self._has_ended = True

    def missing(self) -> str | None:
        waiting = next((each.name for each in self._producers if each.unacknowledged), None)
        return waiting and f"{waiting} waits for an acknowledgement"

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """The scenario checks these records with all others."""

    def close(self) -> None:
        self._has_ended = True

    def _add_producer(self) -> None:
        if self._has_ended:
            return
        world = self._world
        self._producers = [each for each in self._producers if each.unacknowledged]
        if len(self._producers) < PRODUCERS_MAX:
            kind = JavaProducer if world.chance(self._java_share) else LibrdkafkaProducer
            partition = world.random.choice(self._partitions)
            self._producers.append(kind(self._plan, self._site, self._client, partition))
            self._producers[-1].send()
            world.counts["new producers"] += 1
        self._client.after(world.between(*START_INTERVAL_MS), "new producer", self._add_producer)


class _Producer:
    """One producer, with one record in each batch."""

    def __init__(self, plan: Plan, site: Site, client: Client, partition: TopicPartition) -> None:
        self._site = site
        self._world = world = site.world
        self._client = client
        self._partition = partition
        self._ledger = plan.invariants.ledger(partition)
        self._number = next(site.numbers)
        self.name = f"new producer {self._number}"
        count = world.between(2, BATCHES_REMEMBERED_PER_PRODUCER)
        self.unacknowledged = [b"%d:%d" % (self._number, index) for index in range(count)]
        self._epoch = 0
        self._batches = self._numbered(world.random.choice((0, 1_000)))

    def send(self) -> None:
        """Send the batches that are not acknowledged."""
        raise NotImplementedError

    def _numbered(self, first_sequence: int) -> dict[bytes, bytes]:
        """Return the batch of each unacknowledged value."""
        batches = {}
        for sequence, value in enumerate(self.unacknowledged, start=first_sequence):
            builder = BatchBuilder(
                producer_id=FIRST_PRODUCER_ID + self._number,
                producer_epoch=self._epoch,
                base_sequence=sequence,
            )
            builder.append(key=None, value=value, timestamp_ms=self._client.clock.wall_ms())
            batches[value] = builder.build()
        return batches

    def _acknowledge(self, value: bytes, offset: Offset) -> None:
        self.unacknowledged.remove(value)
        self._site.history.acknowledge(self._partition, value, offset, by_all=True)

    def _retry(self, send: Action) -> None:
        self._client.ask_metadata()
        self._client.after(self._world.between(RETRY_MIN_MS, RETRY_MAX_MS), "retry", send)

    def _check_retriable(self, error: object, *, is_oldest: bool) -> None:
        """Only a batch that follows an unacknowledged one may be out of order."""
        if not isinstance(error, OutOfOrderSequenceError):
            assert error is None or isinstance(error, RetriableError), error
        elif is_oldest:
            raise Violation("NoReorder", f"the oldest batch of {self.name} is rejected: {error}")


class LibrdkafkaProducer(_Producer):
    """Infers acknowledgements, and numbers its batches anew if one is out of order."""

    def send(self) -> None:
        leader = self._client.leader_of(self._partition)
        if leader is None:
            self._retry(self.send)
            return
        values = list(self.unacknowledged)
        gaps_ms = [0, *(self._world.between(0, GAP_MAX_MS) for _ in values[1:])]
        batches = [self._batches[value] for value in values]
        self._site.network.call(
            self._client,
            leader,
            AskInTurn(partial(_serve_connection, self._partition, batches, gaps_ms)),
            replied=partial(self._replied, values),
            timeout_ms=CALL_TIMEOUT_MS + sum(gaps_ms),
        )

    def _replied(self, values: Sequence[bytes], answer: object | None) -> None:
        results = answer if isinstance(answer, list) else [answer] * len(values)
        for value, result in zip(values, results, strict=True):
            if isinstance(result, PartitionAppended):
                while self.unacknowledged[0] != value:
                    self._infer_acknowledgement(self.unacknowledged[0])
                self._acknowledge(value, result.base_offset)
        # Afterwards, so that a lost record is reported as such, and not as the disorder behind it.
        errors = [each for each in results if not isinstance(each, PartitionAppended)]
        for index, error in enumerate(errors):
            self._check_retriable(error, is_oldest=index == 0)
        if any(isinstance(result, OutOfOrderSequenceError) for result in results):
            self._epoch += 1
            self._batches = self._numbered(0)
        if self.unacknowledged:
            self._retry(self.send)

    def _infer_acknowledgement(self, value: bytes) -> None:
        self._world.counts["inferred acknowledgements"] += 1
        for batch in reversed(self._ledger.committed_batches):
            for offset, stored in values_of(batch):
                if stored == value:
                    self._acknowledge(value, offset)
                    return
        raise Violation(
            "NoLostWrite",
            f"{self.name} reports {value!r} as delivered, because its next batch was appended; "
            f"{self._partition} does not have it",
        )


class JavaProducer(_Producer):
    """Sends new batches while earlier ones are in flight, even to another broker."""

    def send(self) -> None:
        self._unsent = list(self.unacknowledged)
        self._failed: set[bytes] = set()
        self._send_next()

    def _send_next(self) -> None:
        if not self._failed:
            self._send(self._unsent.pop(0))
        if self._unsent:
            self._client.after(self._world.between(0, GAP_MAX_MS), "produce", self._send_next)

    def _send(self, value: bytes) -> None:
        replied = partial(self._replied, value, was_oldest=value == self.unacknowledged[0])
        leader = self._client.leader_of(self._partition)
        if leader is None:
            replied(None)
            return
        self._site.network.call(
            self._client,
            leader,
            Produce(self._partition, self._batches[value], ACKS_ALL, APPEND_TIMEOUT_MS),
            replied=replied,
            timeout_ms=CALL_TIMEOUT_MS,
        )

    def _replied(self, value: bytes, answer: object | None, *, was_oldest: bool) -> None:
        if isinstance(answer, int):
            self._acknowledge(value, Offset(answer))
        else:
            self._check_retriable(answer, is_oldest=was_oldest)
            self._failed.add(value)
        if self._failed:
            self._retry(self._resend_oldest)

    def _resend_oldest(self) -> None:
        if self.unacknowledged and (oldest := self.unacknowledged[0]) in self._failed:
            self._failed.remove(oldest)
            self._send(oldest)


async def _serve_connection(
    partition: TopicPartition,
    batches: Sequence[bytes],
    gaps_ms: Sequence[int],
    services: Services,
    gate: Gate,
) -> list[Result[PartitionAppended]]:
    """Append each batch when it arrives, as a server does, even if the client has left."""
    begun = []
    for batch, gap_ms in zip(batches, gaps_ms, strict=True):
        await asyncio.sleep(gap_ms / 1000)
        gate.check()
        parts = [PartitionToAppend(partition, split_batches(batch))]
        begun.append(
            await services.produce.prepare_and_begin(
                parts, acks=ACKS_ALL, timeout_ms=APPEND_TIMEOUT_MS
            )
        )
    return [(await pending.wait())[0] for pending in begun]
