"""The clients that write and read the records of people, and the operator who erases them."""

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from ottla.cluster.api.erasures import ErasuresService
from ottla.cluster.api.services import Services
from ottla.common.record import schedule_headers
from ottla.common.record.batch import split_batches
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.key_hash import partition_for_key
from ottla.model.erasure_requests import ErasurePage, ErasureRequest, OffsetRange
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.replacing import replace
from ottla.model.topic_names import SCHEDULED_RECORDS
from ottla.replication.leader import ACKS_ALL
from simulation.checks.erasures import Erasures, records_in, value_of
from simulation.checks.transactions import Transaction
from simulation.checks.watcher import REUSED_NAME
from simulation.machines.process import Process
from simulation.workloads.clients.applications import CoroutineClient
from simulation.workloads.clients.conversation import Ask, Deleted, Fetch, Fetched, Produce
from simulation.workloads.clients.key_clients import SimulatedKeys
from simulation.workloads.clients.producers_consumers import APPEND_TIMEOUT_MS
from simulation.workloads.clients.transactional_producer import (
    FencedError,
    TransactionalProducer,
)
from simulation.workloads.clients.values import Updates
from simulation.workloads.service_workload import Plan, partitions_of
from simulation.workloads.workload import Site

EVENTS: Final = "events"
"""Archived, and read as a queue. Records are also scheduled for it."""
PROFILES: Final = "profiles"
"""With a key index, and usually compacted."""

ACTIVE_PEOPLE: Final = 5
NEW_PERSON_MS: Final = 500
"""So often one person stops to write, and another begins."""
FIRST_PRODUCER_ID: Final = 1 << 42
ERASURES_MAX: Final = 6

_SCHEDULE: Final = TopicPartition(SCHEDULED_RECORDS, 0)


class PeopleClient(CoroutineClient):
    """Takes one :meth:`step` after another."""

    pause_max_ms = 400

    def __init__(self, site: Site, plan: Plan, judge: Erasures) -> None:
        """The topics of ``plan`` are those with people's records."""
        super().__init__(site.world, site.network, next(site.numbers), site.brokers)
        self._plan = plan
        self._judge = judge
        self._partitions = partitions_of(plan.topics)

    async def live(self) -> None:
        while not self.ending:
            self.ask_metadata()
            await self.wait(1, self.pause_max_ms)
            await self.step()

    async def step(self) -> None:
        """Make one request."""
        raise NotImplementedError

    def _active_key(self) -> bytes:
        first = self.world.now_ms // NEW_PERSON_MS
        return b"<k%d>" % self.world.between(first, first + ACTIVE_PEOPLE - 1)

    def _any_key(self) -> bytes:
        keys = [each.key for each in self._judge.sent.values()]
        return self.world.random.choice(keys) if keys else self._active_key()

    def _draw_values(self, *topics: str) -> dict[TopicPartition, list[bytes]]:
        values: dict[TopicPartition, list[bytes]] = {}
        for topic in topics:
            count = sum(each.topic == topic for each in self._partitions)
            for _ in range(self.world.between(1, 4)):
                key = self._active_key()
                partition = TopicPartition(topic, partition_for_key(key, count))
                values.setdefault(partition, []).append(self._judge.new_value(topic, key))
        return values

    def append(self, builder: BatchBuilder, value: bytes) -> None:
        """Append the record that ``value`` identifies."""
        sent, now_ms = self._judge.sent[value], self.clock.wall_ms()
        if sent.topic == PROFILES and self.world.chance(1 / 8):
            builder.append(key=sent.key, value=None, headers=[("id", value)], timestamp_ms=now_ms)
        else:
            builder.append(key=sent.key, value=value, timestamp_ms=now_ms)


class Writer(PeopleClient):
    """An idempotent producer, which also schedules records."""

    pause_max_ms = 250

    def __init__(self, site: Site, plan: Plan, judge: Erasures) -> None:
        super().__init__(site, plan, judge)
        self._sequences: Counter[TopicPartition] = Counter()
        self.history = site.history.separate()
        self.scheduled: list[bytes] = []

    async def step(self) -> None:
        if self.world.chance(1 / 4):
            await self._schedule()
            return
        topic = self.world.random.choice((EVENTS, PROFILES))
        for partition, values in self._draw_values(topic).items():
            builder = self._builder(partition)
            for value in values:
                self.append(builder, value)
            offset = await self._send(partition, builder)
            for at, value in enumerate(values, offset):
                self.history.acknowledge(partition, value, Offset(at), by_all=True)

    async def _schedule(self) -> None:
        if self._image.partition(_SCHEDULE) is None:
            request = Ask(
                lambda it: it.cluster.metadata([SCHEDULED_RECORDS], allow_auto_creation=False)
            )
            await self.ask(self.any_broker(), request)
            return
        key, builder, now_ms = self._active_key(), self._builder(_SCHEDULE), self.clock.wall_ms()
        value = self._judge.new_value(EVENTS, key, is_scheduled=True)
        headers = [
            (schedule_headers.TOPIC, EVENTS.encode()),
            (schedule_headers.KEY, key),
            (schedule_headers.NOT_BEFORE, b"%d" % (now_ms + self.world.between(0, 4_000))),
        ]
        builder.append(key=value[1:-1], value=value, headers=headers, timestamp_ms=now_ms)
        await self._send(_SCHEDULE, builder)
        self.scheduled.append(value)

    def _builder(self, partition: TopicPartition) -> BatchBuilder:
        return BatchBuilder(
            producer_id=FIRST_PRODUCER_ID + self.number,
            producer_epoch=0,
            base_sequence=self._sequences[partition],
        )

    async def _send(self, partition: TopicPartition, builder: BatchBuilder) -> int:
        self._sequences[partition] += builder.record_count
        request = Produce(partition, builder.build(), ACKS_ALL, APPEND_TIMEOUT_MS)

        async def ask() -> object | None:
            self.ask_metadata()
            leader = self.leader_of(partition)
            return None if leader is None else await self.ask(leader, request)

        offset = await self.insist(ask)
        assert isinstance(offset, int), offset
        return offset


class _OfPeople(Updates):
    def append(self, builder: BatchBuilder, value: bytes, producer: Process) -> None:
        assert isinstance(producer, PeopleClient)
        producer.append(builder, value)


class TransactionWriter(PeopleClient):
    """Writes to both topics in transactions, which stay open for a while, and are often aborted."""

    pause_max_ms = 600

    def __init__(self, site: Site, plan: Plan, judge: Erasures) -> None:
        super().__init__(site, plan, judge)
        self.history = site.history.separate()
        self._is_second = self.world.chance(1 / 2)
        self._producer: TransactionalProducer | None = None

    async def step(self) -> None:
        self._producer = self._producer or TransactionalProducer(
            self,
            self.name,
            self.history,
            second=self._is_second,
            updates=_OfPeople(0.0, producers_expire=False),
            open_max_ms=self.world.random.choice((100, 1_500)),
        )
        transaction = Transaction(self._draw_values(EVENTS, PROFILES))
        try:
            await self._producer.write(transaction, commit=self.world.chance(2 / 3))
        except FencedError:  # by its timeout
            self._producer = None


class Reader(PeopleClient):
    """Fetches from any offset, and reads by key."""

    def __init__(
        self, site: Site, plan: Plan, judge: Erasures, more: Sequence[TopicPartition]
    ) -> None:
        """It also reads the partitions in ``more``."""
        super().__init__(site, plan, judge)
        self._partitions += more

    async def step(self) -> None:
        if self.world.chance(1 / 4):
            await self._get()
            return
        partition = self.world.random.choice(self._partitions)
        end_offset = self._plan.invariants.ledger(partition).committed_end
        await self.fetch(partition, Offset(self.world.between(0, max(0, end_offset - 1))))

    async def fetch(self, partition: TopicPartition, offset: Offset) -> Offset | None:
        """Fetch once and check the response; return the next offset, if there was one."""
        leader, asked_ms = self.leader_of(partition), self.world.now_ms
        request = Fetch(partition, offset, read_committed=self.world.chance(1 / 2))
        answer = None if leader is None else await self.ask(leader, request)
        if not isinstance(answer, Fetched):
            self.ask_metadata()
            return answer.log_start_offset if isinstance(answer, Deleted) else None
        batches = split_batches(answer.records)
        for record in records_in(batches):
            self._judge.served(partition, record.offset, value_of(record), asked_ms=asked_ms)
        self._judge.check_batches(partition, batches, range(offset, answer.next_offset), self.name)
        return answer.next_offset

    async def _get(self) -> None:
        asked_ms = self.world.now_ms
        with suppress(OttlaError):
            async with SimulatedKeys(PROFILES, self, self._network, timeout_ms=1_000) as keys:
                found = await keys.get_many([self._any_key() for _ in range(5)])
            for record in filter(None, found):
                partition = TopicPartition(PROFILES, record.partition)
                self._judge.served(partition, record.offset, record.value, asked_ms=asked_ms)


class Requester(PeopleClient):
    """Erases keys, offsets and times. It repeats each request until it is confirmed."""

    pause_max_ms = 2_500

    async def live(self) -> None:
        await super().live()
        if not self._judge.requested:
            await self.step()

    async def step(self) -> None:
        judge = self._judge
        if len(judge.requested) >= ERASURES_MAX:
            return
        request = self._draw(f"erasure{len(judge.requested)}")
        self.note(f"requests {request}, with keys {request.keys}")
        erasure = judge.begin(request)

        async def erase(served: Services) -> bool:
            await _erasures_of(served).erase(request)
            return True

        await self.insist(lambda: self.ask(self.any_broker(), Ask(erase)))
        erasure.confirmed_ms = self.world.now_ms
        self.world.counts["erased records"] += len(erasure.places)
        self.note(f"has requested {request.erasure_id}")

    def _draw(self, erasure_id: str) -> ErasureRequest:
        world, both = self.world, (EVENTS, PROFILES)
        topics = world.random.choice((both, both, (EVENTS,), (PROFILES,)))
        request = ErasureRequest(erasure_id=erasure_id, topics=topics)
        keys = tuple(self._any_key() for _ in range(world.between(1, 3)))
        kind = world.random.choice(("keys", "keys", "offsets", "times"))
        if kind == "keys" or world.chance(1 / 6):
            request = replace(request, keys=keys)
        if kind == "times":
            from_ms = self.clock.wall_ms() - world.between(0, world.now_ms)
            return replace(request, from_ms=from_ms, until_ms=from_ms + world.between(1, 2_000))
        if kind == "offsets":
            partition = world.random.choice(self._partitions)
            start = world.between(0, self._plan.invariants.ledger(partition).committed_end)
            end = world.random.choice((None, start + 1, start + world.between(2, 20)))
            offsets = OffsetRange(partition=partition.partition, start_offset=start, end_offset=end)
            return replace(request, topics=(partition.topic,), offsets=(offsets,))
        return request


class Auditor(PeopleClient):
    """Asks which erasures are done, and has the cluster searched after each attempt."""

    status = "no broker has responded"

    async def step(self) -> None:
        judge, older_files = self._judge, self._judge.older_files
        page = await self.ask(
            self.any_broker(), Ask(lambda served: _erasures_of(served).describe())
        )
        for each in page.erasures if isinstance(page, ErasurePage) else ():
            if each.topics[0].name == REUSED_NAME:
                continue  # Its operator judges it.
            if each.is_done:
                judge.reported_done(each.erasure_id, older_files=older_files)
            else:
                self.status = f"{each.erasure_id} waits for {each.holders}"
        judge.search_cluster()


def _erasures_of(served: Services) -> ErasuresService:
    assert served.erasures is not None
    return served.erasures
