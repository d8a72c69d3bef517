"""Clients that leave something with the cluster for a time, and expect to find it again."""

from collections.abc import Sequence
from itertools import count
from typing import Any, Final

from ottla.common.record.builder import BatchBuilder
from ottla.coordinator.requests import CommitOffsets, FetchOffsets, GroupRequest, OffsetToCommit
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.share_delivery import AcknowledgeType
from ottla.replication.leader import ACKS_ALL
from simulation.checks.history import History
from simulation.checks.jobs import JobId, Jobs, Moment
from simulation.checks.transactions import Transaction
from simulation.checks.true_time import DRIFT, deletion_tolerance_ms, delivery_tolerance_ms
from simulation.workloads.clients.applications import Coordinator, CoroutineClient
from simulation.workloads.clients.conversation import Produce
from simulation.workloads.clients.producers_consumers import APPEND_TIMEOUT_MS
from simulation.workloads.clients.share_workers import Outcome, ShareWorker
from simulation.workloads.clients.transactional_producer import (
    FencedError,
    TransactionalProducer,
)
from simulation.workloads.clients.values import Updates
from simulation.workloads.workload import Site
from simulation.world import Violation, World

LONG_TIMEOUT_MS: Final = 600_000
"""Of a transaction that must outlast every seed; also a back-off."""
POSTPONED_LOCK_MS: Final = 1_500
ATTEMPTS_MAX: Final = 5
HISTORY: Final = "history"
"""A topic whose records have timestamps that are far older than its retention."""

_KEYED: Final = Updates(tombstones=0.0, producers_expire=False)
"""A broker that takes the topic for a compacted one then accepts the records."""


class SiteClient(CoroutineClient):
    """A client at a site, which can write."""

    def __init__(self, site: Site) -> None:
        super().__init__(site.world, site.network, next(site.numbers), site.brokers)

    async def append(self, partition: TopicPartition, builder: BatchBuilder) -> object | None:
        """Send a batch once, and return the response."""
        leader, request = self.leader_of(partition), builder.build()
        answer = None
        if leader is not None:
            answer = await self.ask(
                leader, Produce(partition, request, ACKS_ALL, APPEND_TIMEOUT_MS)
            )
        if not isinstance(answer, int):
            self.ask_metadata()
        return answer


class Writer(SiteClient):
    """Writes values and tombstones to each of its partitions in turn, without retries."""

    def __init__(self, site: Site, partitions: Sequence[TopicPartition]) -> None:
        super().__init__(site)
        self._partitions = partitions

    async def live(self) -> None:
        updates, numbers = Updates(tombstones=1 / 3, producers_expire=False), count()
        while not self.ending:
            for partition in self._partitions:
                builder = BatchBuilder()
                for _ in range(self.world.between(1, 3)):
                    updates.append(builder, b"%100d" % next(numbers), self)
                if partition.topic == HISTORY:
                    builder = BatchBuilder()
                    builder.append(key=b"old", value=b"%100d" % next(numbers), timestamp_ms=0)
                await self.append(partition, builder)
            await self.wait(100, 800)


class DormantGroups(SiteClient):
    """Commits one offset for each of many groups, and looks whether they are still there."""

    def __init__(self, site: Site, partition: TopicPartition, retention_ms: int) -> None:
        super().__init__(site)
        self._partition = partition
        self._retention_ms = retention_ms
        self.is_committing = True
        self.sent_ms: dict[str, int] = {}
        """When the commit was first sent, for each group whose offset has not expired."""
        self.looked_ms = 0
        """When the last complete look at all groups began."""

    async def live(self) -> None:
        for number in count():
            began_ms = self.world.now_ms
            if self.is_committing:
                offsets = [OffsetToCommit(topic_partition=self._partition, offset=Offset(1))]
                await self._ask(CommitOffsets(group_id=f"dormant{number}", offsets=offsets))
                self.sent_ms[f"dormant{number}"] = began_ms
            for group in list(self.sent_ms):
                await self._look(group)
            self.looked_ms = began_ms
            await self.wait(*((500, 2_000) if self.is_committing else (2_000, 4_000)))

    async def _look(self, group: str) -> None:
        found = await self._ask(FetchOffsets(group_id=group, partitions=[self._partition]))
        if found.offset != 1:
            age_ms = self.world.now_ms - self.sent_ms.pop(group)
            if age_ms * (1 + DRIFT) + deletion_tolerance_ms(self.world) < self._retention_ms:
                raise Violation("NothingGoesEarly", f"{group} loses its offset after {age_ms} ms")
            self.world.counts["expired offsets"] += 1

    async def _ask(self, request: GroupRequest[Any]) -> Any:  # noqa: ANN401 -- by the request
        coordinator = Coordinator(self, lambda it: it.groups.coordinator_of(request.group_id))

        async def once() -> object | None:
            answer = await coordinator.ask(lambda services: services.groups.submit(request))
            if not isinstance(answer, list | tuple):
                return answer
            return getattr(answer[0], "error", None) or answer[0] or True

        return await self.insist(once)


class PatientTransactions(SiteClient):
    """Keeps each transaction open for seconds, far within its timeout, and rests between them."""

    def __init__(self, site: Site, partition: TopicPartition) -> None:
        super().__init__(site)
        self._partition = partition
        self._producer = TransactionalProducer(
            self, self.name, History(), second=True, updates=_KEYED, timeout_ms=LONG_TIMEOUT_MS
        )

    async def live(self) -> None:
        while not self.ending:
            transaction = Transaction({self._partition: [self._producer.new_value()]})
            try:
                is_committed = await self._producer.write(transaction, before_end=self._hold)
            except (FencedError, OttlaError) as error:
                what = f"the transactional producer of {self.name} gets {error!r}"
                raise Violation("NothingGoesEarly", what) from error
            if not is_committed:
                raise Violation("NothingGoesEarly", f"{transaction} is aborted before its timeout")
            self.world.counts["patient transactions"] += 1
            await self.wait(1, 2_000)

    async def _hold(self) -> None:
        await self.wait(500, 3_000)


class _AbandonedError(Exception):
    """The producer walks away from its transaction."""


class AbandonedTransactions(SiteClient):
    """Begins transactions under ever new ids, so that only their timeouts can end them."""

    def __init__(self, site: Site, partition: TopicPartition) -> None:
        super().__init__(site)
        self._partition = partition

    async def live(self) -> None:
        async def abandon() -> None:
            raise _AbandonedError

        numbers = count()
        while not self.ending:
            name = f"abandoned{next(numbers)}"
            producer = TransactionalProducer(self, name, History(), second=True, updates=_KEYED)
            try:
                transaction = Transaction({self._partition: [producer.new_value()]})
                await producer.write(transaction, before_end=abandon)
            except _AbandonedError:
                self.world.counts["abandoned transactions"] += 1
            await self.wait(1_000, 3_000)


class PostponedJobs(Jobs):
    """Jobs that no leader may deliver again, because their back-off outlasts the seed."""

    def __init__(self, world: World) -> None:
        super().__init__(world, lock_ms=POSTPONED_LOCK_MS, attempts_max=ATTEMPTS_MAX)
        self._postponed: dict[JobId, Moment] = {}

    def confirmed(
        self, job_id: JobId, kind: AcknowledgeType, *, asked: Moment, retry_after_ms: int | None
    ) -> None:
        del kind
        if retry_after_ms is not None and asked.leader_epoch >= 0:
            self._world.counts["postponed jobs"] += 1
            self._postponed.setdefault(job_id, Moment(self._world.now_ms, asked.leader_epoch))

    def delivered(
        self, job_id: JobId, value: bytes | None, *, to: object, attempt: int, asked: Moment
    ) -> None:
        super().delivered(job_id, value, to=to, attempt=attempt, asked=asked)
        since = self._postponed.get(job_id)
        if (
            since is not None
            and since.at_ms < asked.at_ms
            and since.leader_epoch <= asked.leader_epoch
            and delivery_tolerance_ms(self._world) < LONG_TIMEOUT_MS
        ):
            raise Violation("RetryIsNotEarly", f"{job_id} was postponed at {since}, for minutes")


class Postponer(ShareWorker):
    """Releases every job for longer than the seed lasts."""

    def _process(self, held: dict[JobId, bool]) -> list[Outcome]:
        outcomes = [
            Outcome(job, AcknowledgeType.RELEASE, LONG_TIMEOUT_MS)
            if exists
            else Outcome(job, AcknowledgeType.GAP)
            for job, exists in sorted(held.items())
        ]
        held.clear()
        return outcomes
