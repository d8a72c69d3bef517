"""The requests of :class:`~ottla.tools.mirror.source.Source`, in versions that Kafka 3.0 has.

None changes the source: Metadata creates no topics, Fetch opens no session, and no group is joined.
"""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from itertools import groupby
from typing import Final

from ottla.client.group_offsets import OffsetAndMetadata
from ottla.common.config.addresses import Address
from ottla.common.wire.messages import (
    describe_configs,
    fetch,
    list_offsets,
    offset_for_leader_epoch,
)
from ottla.common.wire.messages.describe_log_dirs import (
    DescribeLogDirsRequest,
    DescribeLogDirsResponse,
)
from ottla.common.wire.messages.list_groups import (
    ListedGroup,
    ListGroupsRequest,
    ListGroupsResponse,
)
from ottla.common.wire.messages.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
)
from ottla.common.wire.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse
from ottla.common.wire.schema import NO_UUID, GeneratedMessage
from ottla.model.administration import ConfigResourceType, ConfigSource
from ottla.model.errors import GroupIdNotFoundError, OttlaError, Result, error_for
from ottla.model.ids import TopicPartition
from ottla.model.limits import KIB
from ottla.model.topic_names import CONSUMER_OFFSETS, SCHEDULED_RECORDS
from ottla.tools.mirror.errors import MirrorError, PartialOffsetsError, SourceUnavailableError
from ottla.tools.mirror.kafka.connection import Connections
from ottla.tools.mirror.kafka.properties import SCHEME, Access
from ottla.tools.mirror.kafka.readers import state_of_share_group, topics_of_members
from ottla.tools.mirror.source import (
    Aborted,
    Bounds,
    Fetched,
    Place,
    ShareState,
    SourceCluster,
    SourceSetting,
    SourceTopic,
)

FETCH_WAIT_MS: Final = 250
FETCH_BYTES_MIN: Final = 256 * KIB
"""A fetch waits for this much, so that a trickle of records is appended in few requests."""

TOPICS_PER_REQUEST_MAX: Final = 200
"""The most topics in one DescribeConfigs request, which returns some kilobytes for each."""

_CONSUMER: Final = -1
_READ_UNCOMMITTED, _READ_COMMITTED = 0, 1
_EARLIEST, _LATEST = -2, -1
_FETCH_BY_NAME: Final = range(11, 13)
_FETCH_BY_NAME_OR_ID: Final = range(11, 14)
_WITHOUT_MEMBERS: Final = frozenset({"empty", "dead"})

type _Outcomes[T] = Mapping[TopicPartition, Result[T]]


class KafkaSource:
    """A Kafka cluster as the source of a mirror. Call :meth:`close` when it is no longer needed."""

    def __init__(self, access: Access) -> None:
        self.address: Final = SCHEME + ",".join(map(str, access.servers))
        self._connections = Connections(access)
        self._servers = access.servers
        self._brokers: Mapping[int, Address] = {}
        self._responder: Address | None = None
        """The broker that last returned metadata."""
        self._coordinators: Mapping[str, Address] = {}
        self._listed: Mapping[str, ListedGroup] = {}

    def close(self) -> None:
        """Disconnect."""
        self._connections.close()

    # --- The cluster ---

    async def describe(self) -> SourceCluster:
        request = MetadataRequest(topics=None, allow_auto_topic_creation=False)
        response = await self._call_any(request, MetadataResponse, range(10, 13))
        self._brokers = {each.node_id: Address(each.host, each.port) for each in response.brokers}
        topics = {}
        for topic in response.topics:
            name = topic.name or ""
            if topic.partitions and (name == SCHEDULED_RECORDS or not topic.is_internal):
                places = sorted(
                    Place(
                        TopicPartition(name, each.partition_index),
                        topic.topic_id,
                        each.leader_id,
                        each.leader_epoch,
                    )
                    for each in topic.partitions
                )
                topics[name] = SourceTopic(name, topic.topic_id, places)
        scheduled = topics.pop(SCHEDULED_RECORDS, None)
        return SourceCluster(
            response.cluster_id or "", topics, scheduled.places if scheduled else ()
        )

    async def settings(self, topics: Sequence[str]) -> dict[str, Result[list[SourceSetting]]]:
        found: dict[str, Result[list[SourceSetting]]] = {}
        for first in range(0, len(topics), TOPICS_PER_REQUEST_MAX):
            request = describe_configs.DescribeConfigsRequest(
                resources=[
                    describe_configs.DescribeConfigsResource(
                        resource_type=ConfigResourceType.TOPIC, resource_name=name
                    )
                    for name in topics[first : first + TOPICS_PER_REQUEST_MAX]
                ]
            )
            kind = describe_configs.DescribeConfigsResponse
            for result in (await self._call_any(request, kind, range(2, 5))).results:
                own = ConfigSource.DYNAMIC_TOPIC_CONFIG.value
                found[result.resource_name] = _error(result.error_code, "describe configs") or [
                    SourceSetting(each.name, each.value, each.config_source != own)
                    for each in result.configs
                    if each.value is not None
                ]
        return found

    async def sizes(self) -> dict[TopicPartition, int]:
        sizes: dict[TopicPartition, int] = defaultdict(int)
        for address in self._brokers.values():
            response = await self._connections.call(
                address, DescribeLogDirsRequest(topics=None), DescribeLogDirsResponse, range(2, 5)
            )
            if error := _error(response.error_code, "describe on the cluster"):
                raise error
            if not response.results:  # how version 2 denies it
                raise MirrorError("the source hides its sizes; grant describe on the cluster there")
            for topic in (topic for directory in response.results for topic in directory.topics):
                for each in topic.partitions:
                    partition = TopicPartition(topic.name, each.partition_index)
                    sizes[partition] = max(sizes[partition], each.partition_size)
        return sizes

    async def _call_any[T](self, request: GeneratedMessage, kind: type[T], versions: range) -> T:
        errors = []
        known = (self._responder, *self._servers, *self._brokers.values())
        for address in dict.fromkeys(filter(None, known)):
            try:
                response = await self._connections.call(address, request, kind, versions)
            except SourceUnavailableError as error:
                errors.append(error)
            else:
                self._responder = address
                return response
        raise errors[0]

    # --- Partitions ---

    async def bounds(self, places: Sequence[Place]) -> dict[Place, Result[Bounds]]:
        # In this order, only an open transaction can put the stable end before the end.
        starts = await self._offsets(places, _EARLIEST, _READ_UNCOMMITTED)
        places = [each for each in places if isinstance(starts[each], int)]
        ends = await self._offsets(places, _LATEST, _READ_UNCOMMITTED)
        stable_ends = await self._offsets(places, _LATEST, _READ_COMMITTED)
        found: dict[Place, Result[Bounds]] = {}
        for place, start in starts.items():
            match start, stable_ends.get(place), ends.get(place):
                case int(first), int(stable_end), int(end):
                    found[place] = Bounds(first, stable_end, max(stable_end, end))
                case outcomes:
                    found[place] = next(each for each in outcomes if isinstance(each, OttlaError))
        return found

    async def _offsets(
        self, places: Iterable[Place], timestamp: int, isolation_level: int
    ) -> dict[Place, Result[int]]:
        async def ask(address: Address, its: Sequence[Place]) -> _Outcomes[int]:
            topics = [
                list_offsets.ListOffsetsTopic(
                    name=some[0].partition.topic,
                    partitions=[
                        list_offsets.ListOffsetsPartition(
                            partition_index=each.partition.partition,
                            current_leader_epoch=each.leader_epoch,
                            timestamp=timestamp,
                        )
                        for each in some
                    ],
                )
                for some in _by_topic(sorted(its))
            ]
            request = list_offsets.ListOffsetsRequest(
                replica_id=_CONSUMER, isolation_level=isolation_level, topics=topics
            )
            kind = list_offsets.ListOffsetsResponse
            response = await self._connections.call(address, request, kind, range(5, 8))
            return {
                TopicPartition(topic.name, each.partition_index): _error(
                    each.error_code, "describe"
                )
                or each.offset
                for topic in response.topics
                for each in topic.partitions
            }

        return await self._ask_leaders(places, ask)

    async def epoch_ends(self, epochs: Mapping[Place, int]) -> dict[Place, Result[int]]:
        async def ask(address: Address, its: Sequence[Place]) -> _Outcomes[int]:
            topics = [
                offset_for_leader_epoch.OffsetForLeaderTopic(
                    topic=some[0].partition.topic,
                    partitions=[
                        offset_for_leader_epoch.OffsetForLeaderPartition(
                            partition=each.partition.partition,
                            current_leader_epoch=each.leader_epoch,
                            leader_epoch=epochs[each],
                        )
                        for each in some
                    ],
                )
                for some in _by_topic(sorted(its))
            ]
            request = offset_for_leader_epoch.OffsetForLeaderEpochRequest(
                replica_id=_CONSUMER, topics=topics
            )
            kind = offset_for_leader_epoch.OffsetForLeaderEpochResponse
            response = await self._connections.call(address, request, kind, range(3, 5))
            return {
                TopicPartition(topic.topic, each.partition): _error(each.error_code, "describe")
                or each.end_offset
                for topic in response.topics
                for each in topic.partitions
            }

        return await self._ask_leaders(epochs, ask)

    async def fetch(
        self, offsets: Mapping[Place, int], *, size_bytes: int, partition_bytes: int
    ) -> dict[Place, Result[Fetched]]:
        async def ask(address: Address, its: Sequence[Place]) -> _Outcomes[Fetched]:
            topics = [
                fetch.FetchTopic(
                    topic=some[0].partition.topic,
                    topic_id=some[0].topic_id,
                    partitions=[
                        fetch.FetchPartition(
                            partition=each.partition.partition,
                            current_leader_epoch=each.leader_epoch,
                            fetch_offset=offsets[each],
                            partition_max_bytes=partition_bytes,
                        )
                        for each in some
                    ],
                )
                for some in _by_topic(its)
            ]
            request = fetch.FetchRequest(
                max_wait_ms=FETCH_WAIT_MS,
                min_bytes=min(FETCH_BYTES_MIN, size_bytes // 2),
                max_bytes=size_bytes,
                isolation_level=_READ_COMMITTED,
                topics=topics,
            )
            names = {each.topic_id: each.topic for each in topics}
            versions = _FETCH_BY_NAME if NO_UUID in names else _FETCH_BY_NAME_OR_ID
            response = await self._connections.call(address, request, fetch.FetchResponse, versions)
            if error := _error(response.error_code, "read"):
                raise error
            if response.throttle_time_ms and not response.responses:  # over a quota
                await asyncio.sleep(response.throttle_time_ms / 1000)
            return {
                TopicPartition(topic.topic or names[topic.topic_id], each.partition_index): (
                    _error(each.error_code, "read") or _fetched(each)
                )
                for topic in response.responses
                for each in topic.partitions
            }

        return await self._ask_leaders(offsets, ask, is_complete=False)

    async def _ask_leaders[T](
        self,
        places: Iterable[Place],
        ask: Callable[[Address, Sequence[Place]], Awaitable[_Outcomes[T]]],
        *,
        is_complete: bool = True,
    ) -> dict[Place, Result[T]]:
        by_leader: dict[int, list[Place]] = defaultdict(list)
        for place in places:
            by_leader[place.leader].append(place)
        no_leader = SourceUnavailableError("the partition has no leader at the source")
        found: dict[Place, Result[T]] = {}

        async def ask_one(leader: int, its: Sequence[Place]) -> None:
            try:
                outcomes = await ask(self._brokers[leader], its) if leader in self._brokers else {}
            except OttlaError as error:
                outcomes = {each.partition: error for each in its}
            for place in its:
                if place.partition in outcomes or is_complete or leader not in self._brokers:
                    found[place] = outcomes.get(place.partition, no_leader)

        await asyncio.gather(*(ask_one(*each) for each in by_leader.items()))
        return found

    # --- Groups ---

    async def groups(self) -> dict[str, bool]:
        # Kafka omits, without an error, the groups of a partition that moves or has no leader. So
        # a partition counts only if a broker has led it before and after its list.
        listed, coordinators = {}, {}
        is_listed: dict[int, bool] = defaultdict(bool)
        for broker_id, address in self._brokers.items():
            before = await self._group_leaders(address)
            response = await self._connections.call(
                address, ListGroupsRequest(), ListGroupsResponse, range(4, 6)
            )
            if error := _error(response.error_code, "describe on the groups"):
                raise error
            for each in response.groups:
                listed[each.group_id], coordinators[each.group_id] = each, address
            for number, leader in (await self._group_leaders(address)).items():
                is_listed[number] |= leader == before.get(number) and leader[0] == broker_id
        if missing := [number for number in is_listed if not is_listed[number]]:
            raise SourceUnavailableError(
                f"partition {min(missing)} of {CONSUMER_OFFSETS} has no leader at the source, or "
                "is moving; start its brokers, or retry"
            )
        self._listed, self._coordinators = listed, coordinators
        return {
            name: each.group_state.lower() not in _WITHOUT_MEMBERS
            for name, each in listed.items()
            if each.protocol_type not in {"share", "connect"}
        }

    async def topics_read_by(self, group: str) -> set[str] | None:
        if group not in self._listed:  # deleted since it was listed
            return set()
        address, listed = self._coordinators[group], self._listed[group]
        return await topics_of_members(self._connections, address, listed)

    async def share_groups(self) -> dict[str, ShareState | None]:
        coordinators = self._coordinators
        return {
            name: await state_of_share_group(self._connections, coordinators[name], name)
            for name, each in self._listed.items()
            if each.protocol_type == "share"
        }

    async def _group_leaders(self, address: Address) -> dict[int, tuple[int, int]]:
        """Return each leader with its epoch, as one broker knows it; none without the right."""
        topics = [MetadataRequestTopic(name=CONSUMER_OFFSETS)]
        request = MetadataRequest(topics=topics, allow_auto_topic_creation=False)
        response = await self._connections.call(address, request, MetadataResponse, range(10, 13))
        return {
            each.partition_index: (each.leader_id, each.leader_epoch)
            for topic in response.topics
            for each in topic.partitions
        }

    async def offsets(
        self, group: str, *, is_stable: bool
    ) -> dict[TopicPartition, OffsetAndMetadata]:
        if group not in self._coordinators:  # deleted since it was listed
            return {}
        request = OffsetFetchRequest(group_id=group, topics=None, require_stable=is_stable)
        response = await self._connections.call(
            self._coordinators[group], request, OffsetFetchResponse, range(7, 8)
        )
        listed = [(topic.name, each) for topic in response.topics for each in topic.partitions]
        code = response.error_code
        if code != GroupIdNotFoundError.code and (error := _error(code, "describe")):
            raise error
        errors = {
            name: _error(each.error_code, "describe")
            for name, each in listed
            if each.error_code not in {0, GroupIdNotFoundError.code}
        }
        offsets = {
            TopicPartition(name, each.partition_index): OffsetAndMetadata(
                each.committed_offset, metadata=each.metadata or ""
            )
            for name, each in listed
            if each.committed_offset >= 0 and name not in errors
        }
        if errors:
            raise PartialOffsetsError(str(errors[min(errors)]), set(errors), offsets)
        return offsets


def _by_topic(places: Iterable[Place]) -> list[list[Place]]:
    """Group neighbours, and keep the order."""
    return [list(some) for _, some in groupby(places, lambda each: each.partition.topic)]


def _fetched(data: fetch.PartitionData) -> Fetched:
    aborted = [
        Aborted(each.first_offset, each.producer_id) for each in data.aborted_transactions or ()
    ]
    bounds = Bounds(data.log_start_offset, data.last_stable_offset, data.high_watermark)
    return Fetched(data.records or b"", aborted, bounds)


def _error(code: int, right: str) -> OttlaError | None:
    """Return the source's error, as one that cannot be mistaken for this cluster's."""
    if not code:
        return None
    name = error_for(code, "").name
    if name.endswith("AUTHORIZATION_FAILED"):
        return MirrorError(f"the source responded with {name}; grant the user {right} there")
    return SourceUnavailableError(f"the source responded with {name} (code {code})")
