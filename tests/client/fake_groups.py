"""The coordinator of all groups of the fake cluster: the real machine, whose log is always there.

It is served by the brokers' own servicers; only the shell around the machine is a fake, which
commits at once. A coordinator may move, forget its members, or refuse.
"""

import asyncio
import itertools
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, cast
from uuid import UUID, uuid5

from ottla.broker.grpc.calls import Calls
from ottla.broker.grpc.groups import GroupsServicer
from ottla.cluster.api.gate import Gate
from ottla.cluster.api.lists import Listed
from ottla.common.config.brokers.group_settings import GroupSettings
from ottla.common.metrics.history import History
from ottla.common.metrics.instruments import Instruments
from ottla.common.metrics.registry import BrokerMetrics
from ottla.common.runtime.system_clock import SystemClock
from ottla.coordinator.effects import Effects, GroupRecord, Token
from ottla.coordinator.requests import (
    CommitOffsets,
    ConnectionClosed,
    ConnectionOpened,
    ConsumerGroupDescription,
    ConsumerMemberDescription,
    DescribeConsumerGroup,
    GroupListing,
    GroupRequest,
    ListGroups,
    OffsetToCommit,
)
from ottla.coordinator.shard import GroupShard
from ottla.model.errors import (
    CoordinatorNotAvailableError,
    NotCoordinatorError,
    OttlaError,
    UnstableOffsetCommitError,
)
from ottla.model.ids import (
    BrokerEpoch,
    BrokerId,
    LeaderEpoch,
    Offset,
    PartitionEpoch,
    ProducerEpoch,
    ProducerId,
    TopicId,
    TopicPartition,
)
from ottla.model.image import BrokerImage, ClusterImage, PartitionImage, TopicImage
from ottla.model.transactions import ProducerIdentity
from ottla.v1 import groups_pb2
from tests.client.fake_admin import described
from tests.client.fake_transactions import OFFSETS

_NAMES = UUID(int=1)


class FakeGroups:
    """What all brokers of a fake cluster know of groups."""

    def __init__(self, cluster: Any) -> None:
        self.cluster = cluster
        self.coordinator = 1
        """The broker that answers."""
        self.leaderless_shards = 0
        self.plan: Iterator[OttlaError | None] = iter(())
        """Asked once for each request to the coordinator: an error refuses it."""
        self.requested: list[GroupRequest[Any]] = []
        self.tracked: list[ConnectionOpened | ConnectionClosed] = []
        """These are not in ``requested``, and only ``tracking_error`` refuses them."""
        self.tracking_error: OttlaError | None = None
        self.loses_answers = 0
        """So many requests are done next, and their answers never come."""
        self._broken = asyncio.Event()
        self.took: Callable[[GroupRequest[Any]], object] = bool
        """Called with each request that was answered without an error."""
        self.records: list[GroupRecord] = []
        self.unstable: set[tuple[str, str, int]] = set()
        """(group, topic, partition) that an open transaction has offsets for."""
        self._tokens = itertools.count(1)
        self._waiting: dict[Token, asyncio.Future[Any]] = {}
        self._changed = asyncio.Event()
        self._timer: asyncio.TimerHandle | None = None
        self._moves = 0
        self._ahead_ms = 0
        """Of the clock, since time was made to pass."""
        self._shard = self._new_shard()

    def _new_shard(self) -> GroupShard:
        ids = itertools.count(1)
        settings = GroupSettings(
            consumer_session_timeout_ms=45_000,
            consumer_heartbeat_interval_ms=5_000,
            consumer_assignment_interval_ms=0,
        )
        shard = GroupShard(settings, new_member_id=lambda prefix: f"{prefix}-{next(ids)}")
        shard.image_changed(self.image(), self._now_ms())
        for record in self.records:
            shard.replay(record.key, record.value)
        self._perform(shard.loaded(self._now_ms()))
        return shard

    def image(self) -> ClusterImage:
        """The cluster as the machine wants to see it."""
        topics = {
            name: TopicImage(
                topic_id=TopicId(uuid5(_NAMES, name)),
                name=name,
                partitions=tuple(
                    PartitionImage(
                        replicas=(BrokerId(each.leader),),
                        in_sync_replicas=(BrokerId(each.leader),),
                        eligible_leader_replicas=(),
                        leader=BrokerId(each.leader),
                        leader_epoch=LeaderEpoch(each.leader_epoch),
                        partition_epoch=PartitionEpoch(0),
                    )
                    for each in partitions
                ),
                configs={},
            )
            for name, partitions in self.cluster.topics.items()
        }
        return ClusterImage(
            cluster_id="fake",
            topics=topics,
            topic_names={topic.topic_id: name for name, topic in topics.items()},
            brokers={
                BrokerId(broker.id): BrokerImage(
                    broker_id=BrokerId(broker.id),
                    broker_epoch=BrokerEpoch(1),
                    host="127.0.0.1",
                    grpc_port=broker.port,
                    rack="",
                    incarnation_id=b"",
                    fenced=False,
                )
                for broker in self.cluster.brokers
            },
        )

    def move(self, *, to: int) -> None:
        """Another broker coordinates, with what is in the log."""
        self.coordinator = to
        self._moves += 1
        self._perform(self._shard.resign(NotCoordinatorError("the coordinator moved")))
        self._shard = self._new_shard()
        self._tell()

    def topics_changed(self) -> None:
        """Pass topics that came or grew to the machine."""
        self._perform(self._shard.image_changed(self.image(), self._now_ms()))
        self._tell()

    def expire_members(self) -> None:
        """Let all sessions end."""
        self._ahead_ms += 3_600_000
        self._tell()

    def do(self, request: GroupRequest[Any]) -> asyncio.Future[Any]:
        """Perform an effect without a waiting client."""
        token = Token(next(self._tokens))
        future = self._waiting[token] = asyncio.get_running_loop().create_future()
        self._perform(self._shard.request(token, request, self._now_ms()))
        return future

    async def submit[T](self, request: GroupRequest[T], broker: int) -> T:
        if broker != self.coordinator:
            raise NotCoordinatorError(f"broker {broker} coordinates nothing")
        if isinstance(request, ConnectionOpened | ConnectionClosed):
            return cast("T", await self._track(request))
        self.requested.append(request)
        error = next(self.plan, None)
        if error is not None:
            raise error
        token = Token(next(self._tokens))
        future = self._waiting[token] = asyncio.get_running_loop().create_future()
        self._perform(self._shard.request(token, request, self._now_ms()))
        self._tell()
        answer = await future
        self.took(request)
        if self.loses_answers:
            self.loses_answers -= 1
            await self._broken.wait()
            raise CoordinatorNotAvailableError("the fake broke the connection")
        return cast("T", answer)

    async def _track(self, request: ConnectionOpened | ConnectionClosed) -> None:
        self.tracked.append(request)
        if self.tracking_error is not None:
            raise self.tracking_error
        answered = self.do(request)
        self._tell()
        await answered

    def break_connections(self) -> None:
        """End the wait of clients for answers that never come."""
        self._broken.set()
        self._broken = asyncio.Event()

    async def wait_for_updates(self, group_id: str, member_id: str, timeout_ms: int) -> bool:
        moves = self._moves
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                while moves == self._moves and not self._shard.has_updates(group_id, member_id):
                    await self._changed.wait()
        except TimeoutError:
            return False
        return True

    def members(self, group_id: str) -> list[ConsumerMemberDescription]:
        """Return the members of a group, as the machine has them."""
        answers = self._shard.request(
            Token(0), DescribeConsumerGroup(group_id=group_id), self._now_ms()
        ).answers
        described = answers[0].value
        return list(described.members) if isinstance(described, ConsumerGroupDescription) else []

    def list_groups(self, which: ListGroups) -> list[GroupListing]:
        return self._shard.list_groups(which)

    def _perform(self, effects: Effects) -> None:
        self.records.extend(effects.records)
        for answer in effects.answers:
            future = self._waiting.pop(answer.token)
            if future.done():
                continue
            if isinstance(answer.value, OttlaError):
                future.set_exception(answer.value)
            else:
                future.set_result(answer.value)

    def _tell(self) -> None:
        """Let the machine do what the time has come for, then wake who waits."""
        while (deadline_ms := self._shard.deadline_ms()) is not None:
            if deadline_ms > self._now_ms():
                self._arm(deadline_ms)
                break
            self._perform(self._shard.tick(self._now_ms()))
        self._changed.set()
        self._changed = asyncio.Event()

    def _arm(self, deadline_ms: int) -> None:
        if self._timer is not None:
            self._timer.cancel()
        try:
            loop = asyncio.get_running_loop()
        except RuntimeError:
            return  # no client is served yet
        self._timer = loop.call_later((deadline_ms - self._now_ms()) / 1000, self._tell)

    def _now_ms(self) -> int:
        return int(time.time() * 1000) + self._ahead_ms


@dataclass
class _GroupsAtBroker:
    """A ``GroupsService``."""

    broker: Any

    @property
    def groups(self) -> FakeGroups:
        return self.broker.cluster.groups

    async def coordinator_of(self, group_id: str) -> BrokerId:
        del group_id
        await self.broker.flow.wait()
        return BrokerId(self.groups.coordinator)

    async def submit[T](self, request: GroupRequest[T]) -> T:
        await self.broker.flow.wait()
        return await self.groups.submit(request, self.broker.id)

    async def wait_for_updates(self, group_id: str, member_id: str, *, timeout_ms: int) -> bool:
        return await self.groups.wait_for_updates(group_id, member_id, timeout_ms)

    async def list_groups(self, which: ListGroups) -> Listed[GroupListing]:
        count = 1 + self.groups.leaderless_shards
        if self.broker.id != self.groups.coordinator:
            return Listed([], shard_count=count)
        return Listed(self.groups.list_groups(which), shards=[0], shard_count=count)


@dataclass
class _ClusterAtBroker:
    broker: Any

    @property
    def image(self) -> ClusterImage:
        return self.broker.cluster.groups.image()


class _Services:
    """As much of the services as the servicer of groups asks for."""

    def __init__(self, broker: Any) -> None:
        self.groups = _GroupsAtBroker(broker)
        self.cluster = _ClusterAtBroker(broker)
        self.history = History()


class _GroupsWithTransactions(GroupsServicer):
    """Keeps offsets of transactions until these are committed."""

    def __init__(self, *arguments: Any, broker: Any) -> None:
        super().__init__(*arguments)
        self._broker = broker
        self._fake: FakeGroups = broker.cluster.groups

    async def CommitOffsets(self, request: Any, context: Any) -> Any:  # noqa: N802
        if not request.HasField("transaction"):
            return await super().CommitOffsets(request, context)
        async with self._calls.call("CommitOffsets", context):
            await self._broker.flow.wait()
            error = next(self._fake.plan, None)
            if error is not None:
                raise error
            self._take_into_transaction(request)
        return groups_pb2.CommitOffsetsResponse()

    async def FetchOffsets(self, request: Any, context: Any) -> Any:  # noqa: N802
        response = await super().FetchOffsets(request, context)
        for answer in response.partitions if request.require_stable else ():
            if (request.group_id, answer.topic, answer.partition) in self._fake.unstable:
                answer.error.CopyFrom(described(UnstableOffsetCommitError("not decided yet")))
        return response

    def _take_into_transaction(self, request: groups_pb2.CommitOffsetsRequest) -> None:
        transactions, sender = self._broker.cluster.transactions, request.transaction
        transactions.add(
            sender.transactional_id,
            ProducerIdentity(ProducerId(sender.producer_id), ProducerEpoch(sender.producer_epoch)),
            OFFSETS,
        )
        unstable = {(request.group_id, each.topic, each.partition) for each in request.partitions}
        self._fake.unstable |= unstable
        commit = CommitOffsets(
            group_id=request.group_id,
            member_id=request.member_id,
            generation_or_member_epoch=request.member_epoch,
            offsets=[
                OffsetToCommit(
                    topic_partition=TopicPartition(each.topic, each.partition),
                    leader_epoch=each.leader_epoch if each.HasField("leader_epoch") else -1,
                    offset=Offset(each.offset),
                )
                for each in request.partitions
            ],
        )

        def end(*, commits: bool) -> None:
            self._fake.unstable -= unstable
            if commits:
                self._fake.do(commit)

        transactions.offsets.setdefault(sender.producer_id, []).append(end)


def groups_servicer(broker: Any) -> GroupsServicer:
    """Return the servicer of one fake broker."""
    gate = Gate()
    gate.open()
    instruments = Instruments(BrokerMetrics(version="0", node_id=broker.id))
    services: Any = _Services(broker)
    return _GroupsWithTransactions(
        services, SystemClock(), Calls(gate=gate, instruments=instruments), broker=broker
    )
