"""Clients that change a cluster in the ways that a backup can mistake.

:class:`Mover` writes to topics and partitions that it has just created, and moves records between
logs as a resend of dead letters does: it commits their replacements, and then deletes them.
:class:`Relay` commits an offset after it has written or scheduled a result. :class:`Eraser` removes
keys from a topic that it compacts only for a while.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import count
from typing import Final, NamedTuple

from ottla.common.record import schedule_headers
from ottla.common.record.builder import BatchBuilder
from ottla.controller.requests import (
    AlterTopicConfigs,
    ConfigChanges,
    CreatePartitions,
    CreateTopics,
    DeleteTopics,
    NewPartitions,
    NewTopic,
    Request,
)
from ottla.coordinator.requests import CommitOffsets, OffsetToCommit
from ottla.model.administration import ConfigChange
from ottla.model.errors import OffsetOutOfRangeError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace
from ottla.model.topic_names import SCHEDULED_RECORDS
from ottla.replication.leader import ACKS_ALL
from simulation.checks.history import History
from simulation.checks.invariants import CLEANUP_POLICY_KEY
from simulation.checks.transactions import Transaction
from simulation.workloads.clients.applications import Coordinator, CoroutineClient
from simulation.workloads.clients.conversation import Ask, Produce
from simulation.workloads.clients.producers_consumers import APPEND_TIMEOUT_MS
from simulation.workloads.clients.transactional_producer import (
    FencedError,
    TransactionalProducer,
)
from simulation.workloads.clients.values import Updates
from simulation.workloads.service_workload import Plan
from simulation.workloads.workload import Site

LEDGER: Final = TopicPartition("ledger", 0)
LETTERS: Final = TopicPartition("letters", 0)
RESULTS: Final = TopicPartition("results", 0)
CUSTOMERS: Final = TopicPartition("customers", 0)
RELAY_GROUP: Final = "relay"

HURRIED_MS: Final = 60
_DELAYED_SUBMISSIONS: Final = "delayed /ottla.v1.Controller/Submit"
ADMIN_RETRY_MS: Final = 300

PARTITIONS_ADDED_MAX: Final = 4
"""By one :class:`Mover`, in new and in existing topics; each makes a seed slower."""

ERASING: Final = {
    CLEANUP_POLICY_KEY: "compact",
    "delete.retention.ms": "0",
    "min.cleanable.dirty.ratio": "0.01",
    "max.compaction.lag.ms": "200",
}
"""The first settings of :data:`CUSTOMERS`."""


class Move(NamedTuple):
    """Values that were deleted after their replacement was committed."""

    deleted: Sequence[bytes]
    replacement: bytes


@dataclass(slots=True)
class Changes:
    """What the clients of this module have done."""

    history: History = field(default_factory=History)
    moves: list[Move] = field(default_factory=list)
    results: list[bytes] = field(default_factory=list)
    """The relay commits offset ``n`` after the first ``n`` of these were acknowledged."""
    is_backing_up: bool = False
    """While a backup runs, the clients hurry, so that their steps fall between its requests."""
    is_erasing: bool = False
    """Whether :data:`CUSTOMERS` is compacted at the moment."""


class Changer(CoroutineClient):
    """Takes one :meth:`step` after another."""

    def __init__(self, site: Site, plan: Plan, changes: Changes) -> None:
        super().__init__(site.world, site.network, next(site.numbers), site.brokers)
        self._plan = plan
        self._changes = changes
        self._serials = count()
        self._is_second = self.world.chance(1 / 2)
        self._producer: TransactionalProducer | None = None

    async def live(self) -> None:
        pause_max_ms = self.world.between(200, 600)
        while not self.ending:
            await self.step()
            await self.wait(1, HURRIED_MS if self._changes.is_backing_up else pause_max_ms)

    async def step(self) -> None:
        """Make one change."""
        raise NotImplementedError

    def _new_value(self) -> bytes:
        return b"%d:%d" % (self.number, next(self._serials))

    async def _commit(self, *partitions: TopicPartition) -> list[bytes]:
        """Write a value to each partition in one transaction, and repeat that until it commits."""
        while True:
            self._producer = self._producer or TransactionalProducer(
                self, self.name, self._changes.history, second=self._is_second
            )
            values = {each: [self._new_value()] for each in partitions}
            try:
                if await self._producer.write(Transaction(values)):
                    return [value for (value,) in values.values()]
            except FencedError:  # by its timeout
                self._producer = None

    async def _append(self, partition: TopicPartition, builder: BatchBuilder) -> None:
        request = Produce(partition, builder.build(), ACKS_ALL, APPEND_TIMEOUT_MS)
        await self._insist_at_leader(partition, request)

    async def _insist_at_leader(self, partition: TopicPartition, request: object) -> None:
        async def ask() -> object | None:
            self.ask_metadata()
            leader = self.leader_of(partition)
            answer = None if leader is None else await self.ask(leader, request)
            return answer[0] if isinstance(answer, list) else answer

        await self.insist(ask)

    async def _administer(self, request: Request, is_done: Callable[[ClusterImage], bool]) -> int:
        """Send a request until it has taken effect; return how often it was sent."""
        attempts, retry_ms = 0, 0
        while not is_done(self._plan.invariants.image):
            process = self._plan.machines[self.any_broker()].process
            if process is not None and process.is_serving and self.world.now_ms >= retry_ms:
                process.submit(request)
                attempts, retry_ms = attempts + 1, self.world.now_ms + ADMIN_RETRY_MS
            await self.wait(5, 20)
        return attempts


class Mover(Changer):
    """See the module."""

    def __init__(self, site: Site, plan: Plan, changes: Changes) -> None:
        super().__init__(site, plan, changes)
        self._added = 0
        self._written: dict[TopicPartition, list[bytes]] = {}
        """The committed values that are not moved yet."""

    async def step(self) -> None:
        steps = [self._write_letter, self._move, self._move]
        if self._added < PARTITIONS_ADDED_MAX and self._changes.is_backing_up:
            steps += [self._add_topic, self._add_partition]
        await self.world.random.choice(steps if self._written else steps[:1])()

    async def _write_letter(self) -> None:
        await self._write(LETTERS)

    async def _write(self, partition: TopicPartition) -> None:
        _, value = await self._commit(LEDGER, partition)
        self._written.setdefault(partition, []).append(value)

    async def _add_topic(self) -> None:
        self._added += 1
        topic = self._plan.new_topic(f"temporary{self._added}", {})
        request, partition = CreateTopics(topics=(topic,)), TopicPartition(topic.name, 0)
        delayed = self.world.counts[_DELAYED_SUBMISSIONS]
        attempts = await self._administer(request, lambda image: topic.name in image.topics)
        attempts += self.world.counts[_DELAYED_SUBMISSIONS] - delayed
        await self._write(partition)
        if attempts > 1:  # a late attempt could create it again after its deletion
            del self._written[partition]

    async def _add_partition(self) -> None:
        self._added += 1
        number = len(self._plan.invariants.image.topics[LEDGER.topic].partitions)
        added = TopicPartition(LEDGER.topic, number)
        request = CreatePartitions(topics=(NewPartitions(LEDGER.topic, number + 1),))
        await self._administer(request, lambda image: image.partition(added) is not None)
        await self._commit(LEDGER, added)

    async def _move(self) -> None:
        source = self.world.random.choice(list(self._written))
        (replacement,) = await self._commit(LEDGER)
        self._changes.moves.append(Move(self._written.pop(source), replacement))
        if source == LETTERS:
            ledger = self._plan.invariants.ledger(source)
            ledger.deleted(end_offset := ledger.committed_end)
            request = Ask(lambda served: served.offsets.delete_records([(source, end_offset)]))
            with suppress(OffsetOutOfRangeError):  # of a deposed leader
                await self._insist_at_leader(source, request)
        else:
            deletion = DeleteTopics(names=(source.topic,))
            await self._administer(deletion, lambda image: source.topic not in image.topics)


class Relay(Changer):
    """See the module."""

    async def step(self) -> None:
        results = self._changes.results
        is_scheduling = SCHEDULED_RECORDS in self._plan.invariants.image.topics
        if is_scheduling and self.world.chance(1 / 2):
            results.append(await self._schedule())
        else:
            results.append((await self._commit(RESULTS, LEDGER))[0])
        request = CommitOffsets(
            group_id=RELAY_GROUP,
            offsets=[OffsetToCommit(topic_partition=LEDGER, offset=Offset(len(results)))],
        )
        coordinator = Coordinator(self, lambda served: served.groups.coordinator_of(RELAY_GROUP))
        await coordinator.ask(lambda served: served.groups.submit(request))

    async def _schedule(self) -> bytes:
        value, builder, wall_ms = self._new_value(), BatchBuilder(), self.clock.wall_ms()
        headers = [
            (schedule_headers.TOPIC, RESULTS.topic.encode()),
            (schedule_headers.NOT_BEFORE, b"%d" % (wall_ms + self.world.between(0, 100))),
        ]
        builder.append(key=value, value=value, headers=headers, timestamp_ms=wall_ms)
        await self._append(TopicPartition(SCHEDULED_RECORDS, 0), builder)
        return value


class Eraser(Changer):
    """See the module."""

    async def step(self) -> None:
        await self._set_policy("delete")
        await self._update(tombstones=0.0)
        # A backup reuses chunks only if the log still has its last batch.
        value, builder = self._new_value(), BatchBuilder()
        builder.append(key=value, value=value, timestamp_ms=self.clock.wall_ms())
        await self._append(CUSTOMERS, builder)
        await self.wait(300, 1_500)
        self._changes.is_erasing = True
        await self._set_policy("compact")
        for _ in range(3):
            await self._update(tombstones=1 / 2)
            await self.wait(200, 500)
        await self._set_policy("delete")
        self._changes.is_erasing = False

    async def _update(self, *, tombstones: float) -> None:
        updates, builder = Updates(tombstones, producers_expire=False), BatchBuilder()
        for _ in range(self.world.between(1, 20)):
            updates.append(builder, self._new_value(), self)
        await self._append(CUSTOMERS, builder)

    async def _set_policy(self, policy: str) -> None:
        change = ConfigChange(key=CLEANUP_POLICY_KEY, value=policy)
        await self._administer(
            AlterTopicConfigs(topics=(ConfigChanges(name=CUSTOMERS.topic, changes=(change,)),)),
            lambda image: image.topics[CUSTOMERS.topic].configs[CLEANUP_POLICY_KEY] == policy,
        )


def changed_topics(plan: Plan) -> list[NewTopic]:
    """Draw the topics that these clients begin with."""
    settings: Mapping[TopicPartition, Mapping[str, str]] = {
        LEDGER: {},
        LETTERS: {},
        RESULTS: {},
        CUSTOMERS: ERASING,
    }
    return [
        replace(plan.new_topic(partition.topic, configs), partitions=1)
        for partition, configs in settings.items()
    ]
