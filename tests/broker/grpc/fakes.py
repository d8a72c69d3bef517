"""Services that keep everything in lists, for a server in front of them."""

import asyncio
from collections.abc import (
    AsyncGenerator,
    AsyncIterator,
    Collection,
    Mapping,
    Sequence,
)
from dataclasses import dataclass, field
from typing import Any

from ottla.broker.grpc.calls import Calls
from ottla.broker.grpc.server import GrpcServer
from ottla.cluster.api.admin import DescribedConfig, DescribedQuorum
from ottla.cluster.api.gate import Gate
from ottla.cluster.api.lists import Listed
from ottla.cluster.api.services import (
    EpochToFind,
    FetchFailed,
    MetadataChange,
    OffsetFound,
    OffsetToFind,
    PartitionAppended,
    PartitionFetched,
    PartitionToAppend,
    PartitionToFetch,
    Services,
    TopicDescription,
)
from ottla.cluster.serving.access.service import BrokerAccessService
from ottla.common.metrics.instruments import Instruments
from ottla.common.metrics.registry import BrokerMetrics
from ottla.common.record.batch import restamped, split_batches
from ottla.controller.requests import (
    CreatedTopic,
    ListReportedLogs,
    QuotaChanges,
    Reassignment,
    ReportedLog,
    SetDraining,
    TypedRequest,
    UnregisterBroker,
)
from ottla.coordinator.requests import GroupListing, GroupRequest, ListGroups
from ottla.model.administration import (
    BrokerDescription,
    ConfigChange,
    ConfigResource,
    PlannedMove,
    RecentChange,
)
from ottla.model.errors import (
    BrokerIdNotRegisteredError,
    CoordinatorNotAvailableError,
    InvalidConfigError,
    InvalidRecordError,
    InvalidRequestError,
    InvalidRequiredAcksError,
    NotControllerError,
    NotCoordinatorError,
    OffsetOutOfRangeError,
    Result,
    TopicAlreadyExistsError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import (
    BrokerId,
    LeaderEpoch,
    Offset,
    ProducerEpoch,
    ProducerId,
    TopicId,
    TopicPartition,
)
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.log_condition import LogCondition
from ottla.model.replacing import replace
from ottla.storage.log.leader_epochs import EpochEnd
from ottla.storage.log.producer_state import ProducerEntry
from tests.broker.kafka.transactions.scripted import ScriptedMarkers, ScriptedTransactions
from tests.cluster.no_quotas import NoQuotas

ACKS_ALL = -1


class FixedClock:
    """It is always the same moment."""

    def now_ms(self) -> int:
        return 0

    def wall_ms(self) -> int:
        return 1_700_000_000_000


@dataclass
class Pending:
    """An acknowledgement that comes when the test says so."""

    answer: list[Result[PartitionAppended]]
    released: asyncio.Event

    def results(self) -> list[Result[PartitionAppended]] | None:
        return self.answer if self.released.is_set() else None

    def when_done(self, done) -> None:
        self.waiting = asyncio.ensure_future(self.wait())
        self.waiting.add_done_callback(lambda _: done())

    async def wait(self) -> list[Result[PartitionAppended]]:
        await self.released.wait()
        return self.answer


@dataclass
class ListedLogs:
    """Partitions 0 and 1 of topic ``web``, each a growing string of batches."""

    batches: dict[TopicPartition, bytearray] = field(
        default_factory=lambda: {TopicPartition("web", n): bytearray() for n in range(2)}
    )
    ends: dict[TopicPartition, int] = field(default_factory=dict)
    acknowledging: asyncio.Event = field(default_factory=asyncio.Event)
    requests: list[int] = field(default_factory=list)
    """Bytes of each produce request, in the order they were begun."""
    _begun: list[tuple[int, asyncio.Event]] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.acknowledging.set()

    async def wait_begun(self, count: int) -> None:
        """Wait until ``count`` requests were appended."""
        reached = asyncio.Event()
        self._begun.append((count, reached))
        self._tell_begun()
        await reached.wait()

    def _tell_begun(self) -> None:
        for count, reached in self._begun:
            if len(self.requests) >= count:
                reached.set()

    async def prepare_and_begin(
        self, partitions: Sequence[PartitionToAppend], *, acks: int, timeout_ms: int
    ) -> Pending:
        return self.begin_produce(partitions, acks=acks, timeout_ms=timeout_ms)

    def begin_produce(
        self, partitions: Sequence[PartitionToAppend], *, acks: int, timeout_ms: int
    ) -> Pending:
        del timeout_ms
        if acks not in (0, 1, ACKS_ALL):
            raise InvalidRequiredAcksError(f"acks is {acks}; use 0, 1 or -1 (all)")
        if acks == 1 and not partitions:
            raise ZeroDivisionError("a bug of the service")
        self.requests.append(sum(len(b.view) for part in partitions for b in part.batches))
        self._tell_begun()
        return Pending([self._append(part) for part in partitions], self.acknowledging)

    def _append(self, part: PartitionToAppend) -> Result[PartitionAppended]:
        if part.refusal is not None:
            return part.refusal
        if not part.batches:
            return InvalidRecordError("nothing to append")
        if part.topic_partition not in self.batches:
            return UnknownTopicOrPartitionError(f"no partition {part.topic_partition}")
        end = base = self.ends.get(part.topic_partition, 0)
        content = b""
        for batch in part.batches:
            content += b"".join(restamped(batch, base_offset=end, leader_epoch=0))
            end += batch.header.last_offset_delta + 1
        self.batches[part.topic_partition] += content
        self.ends[part.topic_partition] = end
        return PartitionAppended(Offset(base), Offset(end), -1, Offset(0))

    async def fetch(
        self, partitions: Sequence[PartitionToFetch], limits
    ) -> list[PartitionFetched | FetchFailed]:
        limits.waited(0.0)
        if limits.max_bytes < 0:
            raise InvalidRequestError(f"max_bytes is {limits.max_bytes}; it cannot be negative")
        return [self.read(part) for part in partitions]

    def read(self, part: PartitionToFetch) -> PartitionFetched | FetchFailed:
        end = self.ends.get(part.topic_partition, 0)
        if not 0 <= part.offset <= end:
            error = OffsetOutOfRangeError(f"offset {part.offset} is outside [0, {end}]")
            return FetchFailed(part.topic_partition, error)
        records = b"".join(
            bytes(batch.view)
            for batch in split_batches(bytes(self.batches[part.topic_partition]))
            if batch.header.next_offset > part.offset
        )
        return PartitionFetched(
            part.topic_partition,
            part.offset,
            records,
            Offset(end),
            Offset(end),
            Offset(end),
            Offset(0),
        )

    def open_stream(self, _limits) -> ListedStream:
        return ListedStream(self)

    async def list_offsets(self, queries: Sequence[OffsetToFind]) -> list[Result[OffsetFound]]:
        return [
            OffsetFound(Offset(self.ends.get(query.topic_partition, 0)), -1, LeaderEpoch(3))
            if query.topic_partition in self.batches
            else UnknownTopicOrPartitionError(f"no partition {query.topic_partition}")
            for query in queries
        ]

    async def delete_records(
        self, before: Sequence[tuple[TopicPartition, Offset]], *, timeout_ms: int = 30_000
    ) -> list[Result[Offset]]:
        assert timeout_ms > 0
        return [
            offset
            if offset <= self.ends.get(partition, 0)
            else OffsetOutOfRangeError(f"offset {offset} is past the end")
            for partition, offset in before
        ]

    def end_offsets_of_epochs(
        self, queries: Sequence[EpochToFind]
    ) -> list[Result[EpochEnd | None]]:
        return [None for _ in queries]

    def describe_producers(
        self, partitions: Sequence[TopicPartition]
    ) -> list[Result[Sequence[ProducerEntry]]]:
        return [[] for _ in partitions]

    async def init_producer_id(
        self,
        current: tuple[ProducerId, ProducerEpoch] | None,
        *,
        transactional_id: str | None = None,
    ) -> tuple[ProducerId, ProducerEpoch]:
        assert transactional_id is None
        if current is None:
            return ProducerId(4000), ProducerEpoch(0)
        return current[0], ProducerEpoch(current[1] + 1)


class ListedStream:
    """Sends what it reads while credit is positive."""

    def __init__(self, logs: ListedLogs) -> None:
        self._logs = logs
        self._partitions: dict[TopicPartition, PartitionToFetch] = {}
        self._credit = 0
        self._changed = asyncio.Event()
        self._ended = False

    def add(self, partitions: Sequence[PartitionToFetch]) -> None:
        self._partitions |= {part.topic_partition: part for part in partitions}
        self._changed.set()

    def remove(self, partitions: Sequence[TopicPartition]) -> None:
        for part in partitions:
            self._partitions.pop(part, None)

    def grant(self, credit_bytes: int) -> None:
        if credit_bytes < 0:
            raise InvalidRequestError(f"credit of {credit_bytes} bytes is negative")
        self._credit += credit_bytes
        self._changed.set()

    def end_of_credit(self) -> None:
        self._ended = True
        self._changed.set()

    async def responses(self) -> AsyncIterator[list[PartitionFetched | FetchFailed]]:
        while not self._ended or self._credit > 0:
            self._changed.clear()
            for part in list(self._partitions.values()):
                if self._credit <= 0:
                    break
                result = self._logs.read(part)
                if isinstance(result, FetchFailed):
                    del self._partitions[part.topic_partition]
                    yield [result]
                elif result.records:
                    self._credit -= len(result.records)
                    self._partitions[part.topic_partition] = PartitionToFetch(
                        part.topic_partition, result.next_offset
                    )
                    yield [result]
            await self._changed.wait()

    def close(self) -> None:
        self._partitions.clear()


class NamedTopics:
    """Topics that exist by name only."""

    def __init__(self) -> None:
        self.names: set[str] = set()

    async def create_topics(
        self, topics, *, validate_only: bool, timeout_ms: int
    ) -> list[Result[CreatedTopic]]:
        del timeout_ms
        results: list[Result[CreatedTopic]] = []
        for topic in topics:
            if topic.name in self.names:
                results.append(TopicAlreadyExistsError(f"topic {topic.name} exists"))
                continue
            if not validate_only:
                self.names.add(topic.name)
            results.append(CreatedTopic(name=topic.name, partitions=topic.partitions or 1))
        return results

    async def delete_topics(
        self, topics: Sequence[str | TopicId], *, timeout_ms: int = 0
    ) -> list[Result[None]]:
        del timeout_ms
        known = self.names.intersection(topic for topic in topics if isinstance(topic, str))
        self.names -= known
        return [
            None if topic in known else UnknownTopicOrPartitionError(f"no topic {topic}")
            for topic in topics
        ]

    async def create_partitions(
        self, topics, *, validate_only: bool, timeout_ms: int = 0
    ) -> list[Result[None]]:
        del validate_only, timeout_ms
        return [
            None
            if topic.name in self.names
            else UnknownTopicOrPartitionError(f"no topic {topic.name}")
            for topic in topics
        ]

    def describe_topics(
        self, names: Sequence[str], *, include_internal: bool
    ) -> list[tuple[str, Result[TopicDescription]]]:
        del include_internal
        return [(name, UnknownTopicOrPartitionError(f"no topic {name}")) for name in names]


class NoSettings:
    """Resources without settings: whatever is changed is unknown."""

    def describe_configs(
        self, resources: Sequence[tuple[ConfigResource, Sequence[str]]]
    ) -> list[Result[Sequence[DescribedConfig]]]:
        return [[] for _ in resources]

    def describe_new_topic(self, configs: Mapping[str, str]) -> Sequence[DescribedConfig]:
        del configs
        return []

    async def alter_configs(
        self,
        resources: Sequence[tuple[ConfigResource, Sequence[ConfigChange]]],
        *,
        validate_only: bool,
        replaces: bool = False,
    ) -> list[Result[None]]:
        del validate_only, replaces
        return [
            InvalidConfigError(f"no setting {changes[0].key}") if changes else None
            for _, changes in resources
        ]


class NothingToAdminister:
    """A quorum of this broker alone, which refuses every change."""

    def describe_quorum(self) -> DescribedQuorum:
        return DescribedQuorum(leader_id=BrokerId(0), term=1, applied_index=1, nodes=())

    async def reassign(
        self, partitions: Sequence[Reassignment], *, keeps_replication_factor: bool = False
    ) -> list[tuple[TopicPartition, Result[None]]]:
        del keeps_replication_factor
        return [
            (part.topic_partition, UnknownTopicOrPartitionError(f"no {part.topic_partition}"))
            for part in partitions
        ]

    async def plan_rebalancing(self, draining: Collection[BrokerId]) -> list[PlannedMove]:
        raise BrokerIdNotRegisteredError(f"no brokers {draining}")

    async def elect_leaders(
        self,
        partitions: Sequence[TopicPartition],
        *,
        unclean: bool,
        leader: BrokerId | None = None,
    ) -> list[tuple[TopicPartition, Result[None]]]:
        del unclean, leader
        return [(part, UnknownTopicOrPartitionError(f"no {part}")) for part in partitions]

    async def submit(self, request: TypedRequest[Any]) -> Any:
        if isinstance(request, SetDraining | UnregisterBroker):
            raise BrokerIdNotRegisteredError(f"no broker {request.broker_id}")
        if not isinstance(request, ListReportedLogs):
            raise InvalidRequestError(f"{request} is rejected")
        return [
            ReportedLog(
                topic_partition=TopicPartition("web", 0),
                broker_id=BrokerId(2),
                end_offset=Offset(40),
                high_watermark=Offset(30),
                condition=LogCondition.SUSPECT,
            )
        ]

    async def alter_client_quotas(
        self, entities: Sequence[QuotaChanges], *, validate_only: bool
    ) -> list[Result[None]]:
        del validate_only
        return [InvalidRequestError(f"no quotas for {wanted.entity}") for wanted in entities]


class NoController:
    """None is there to ask."""

    async def submit[T](self, request: TypedRequest[T], *, timeout_ms: int) -> T:
        raise NotControllerError(f"{request} waits for {timeout_ms} ms in vain")


class EmptyCluster:
    """A cluster without brokers."""

    image = ClusterImage(cluster_id="test-cluster")

    async def metadata(
        self, names: Sequence[str], *, allow_auto_creation: bool
    ) -> list[tuple[str, Result[TopicDescription]]]:
        del allow_auto_creation
        return [(name, UnknownTopicOrPartitionError(f"no topic {name}")) for name in names]

    async def find_topics(
        self, names: Sequence[str], *, allow_auto_creation: bool
    ) -> list[tuple[str, Result[TopicImage]]]:
        del allow_auto_creation
        return [(name, UnknownTopicOrPartitionError(f"no topic {name}")) for name in names]

    async def watch(self, names: Sequence[str]) -> AsyncGenerator[MetadataChange]:
        yield MetadataChange(
            self.image,
            [(name, UnknownTopicOrPartitionError(f"no topic {name}")) for name in names],
            (),
        )
        await asyncio.Event().wait()

    def offline_partitions(self) -> int:
        return 0

    async def describe_broker(self, *, with_partitions: bool = True) -> BrokerDescription:
        del with_partitions
        return BrokerDescription(
            broker_id=BrokerId(0), version="test", started_at_ms=1, log_directories=[]
        )

    def log_events(self) -> Sequence[str]:
        return ()

    def recent_changes(self) -> Sequence[RecentChange]:
        return ()


class NoGroups:
    """A broker that coordinates no group."""

    async def coordinator_of(self, group_id: str) -> BrokerId:
        raise CoordinatorNotAvailableError(f"nobody coordinates {group_id}")

    async def submit[T](self, request: GroupRequest[T]) -> T:
        raise NotCoordinatorError(f"{request.group_id} is not coordinated here")

    async def wait_for_updates(self, group_id: str, member_id: str, *, timeout_ms: int) -> bool:
        del group_id, member_id, timeout_ms
        return False

    async def list_groups(self, which: ListGroups) -> Listed[GroupListing]:
        del which
        return Listed([])


@dataclass
class Server:
    """The server under test with what is behind it."""

    logs: ListedLogs
    gate: Gate
    server: GrpcServer
    port: int = 0

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"


def new_server(logs: ListedLogs, gate: Gate, transactions: Any = None, **others) -> GrpcServer:
    """Make a server in front of fakes."""
    services = Services(
        produce=logs,
        fetch=logs,
        offsets=logs,
        producer_ids=logs,
        topics=NamedTopics(),
        configs=NoSettings(),
        cluster=EmptyCluster(),
        administration=NothingToAdminister(),
        groups=NoGroups(),
        delivery=None,
        transactions=transactions or ScriptedTransactions(),
        markers=ScriptedMarkers(),
        quotas=NoQuotas(),
        access=BrokerAccessService(NoController(), EmptyCluster(), None),
    )
    calls = Calls(gate=gate, instruments=Instruments(BrokerMetrics(version="test", node_id=0)))
    return GrpcServer(replace(services, **others), FixedClock(), calls)
