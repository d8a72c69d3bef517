"""The source of the simulated mirror: the cluster's own topics and one group, under other names.

So every fault hits both sides. Like a Kafka broker, it leaves aborted records to the mirror.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Final, cast

from ottla.client.admin.admin import Admin
from ottla.client.group_offsets import OffsetAndMetadata
from ottla.cluster.api.services import (
    EpochToFind,
    FetchFailed,
    FetchLimits,
    OffsetToFind,
    PartitionToFetch,
    Services,
    SpecialPosition,
)
from ottla.common.config.topic_settings import TOPIC_SETTINGS
from ottla.controller.requests import NewTopic
from ottla.model.errors import OttlaError, RequestTimedOutError, Result
from ottla.model.ids import LeaderEpoch, Offset, TopicPartition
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
from simulation.workloads.clients.applications import CoroutineClient
from simulation.workloads.clients.conversation import Ask
from simulation.workloads.service_workload import Plan

COPY_PREFIX: Final = "copy-of-"
SOURCE_GROUP: Final = "at-source"
COPIED_GROUP: Final = "at-copy"

FETCH_BYTES: Final = (300, 4_000)
FETCH_WAIT_MS: Final = 400


def copy_of(partition: TopicPartition) -> TopicPartition:
    """Return where a partition is copied to."""
    return partition._replace(topic=COPY_PREFIX + partition.topic)


def _original(place: Place) -> TopicPartition:
    return place.partition._replace(topic=place.partition.topic.removeprefix(COPY_PREFIX))


class SimulatedSource:
    """The ``Source`` of a mirror that runs in ``client``."""

    address = "simulation://source"

    def __init__(self, client: CoroutineClient, admin: Admin, plan: Plan) -> None:
        self._client = client
        self._admin = admin
        self._plan = plan
        self._topics = {COPY_PREFIX + each.name: each for each in plan.topics}

    async def describe(self) -> SourceCluster:
        topics = {}
        for topic in await self._admin.describe_topics([t.name for t in self._plan.topics]):
            name, topic_id = COPY_PREFIX + topic.name, topic.topic_id
            places = [
                Place(TopicPartition(name, it.partition), topic_id, it.leader, it.leader_epoch)
                for it in topic.partitions
            ]
            topics[name] = SourceTopic(name, topic_id, places)
        return SourceCluster("source", topics)

    async def settings(self, topics: Sequence[str]) -> Mapping[str, Result[list[SourceSetting]]]:
        defaults = {key: row.default for key, row in TOPIC_SETTINGS.items()}
        return {
            name: [
                SourceSetting(key, value, is_default=key not in own)
                for key, value in {**defaults, **own}.items()
            ]
            for name in topics
            for own in [self._configs_of(self._topics[name])]
        }

    def _configs_of(self, planned: NewTopic) -> Mapping[str, str]:
        topic = self._plan.invariants.image.topics.get(planned.name)
        return planned.configs if topic is None else topic.configs

    async def sizes(self) -> Mapping[TopicPartition, int]:
        return {}

    async def bounds(self, places: Sequence[Place]) -> Mapping[Place, Result[Bounds]]:
        found = {each: await self._ask(each, partial(_bounds, each)) for each in places}
        for place, bounds in found.items():
            if isinstance(bounds, Bounds):
                self._allow_deletion(place, bounds)
        return found

    async def epoch_ends(self, epochs: Mapping[Place, int]) -> Mapping[Place, Result[int]]:
        return {p: await self._ask(p, partial(_epoch_end, p, epochs[p])) for p in epochs}

    async def fetch(
        self, offsets: Mapping[Place, int], *, size_bytes: int, partition_bytes: int
    ) -> Mapping[Place, Result[Fetched]]:
        size_bytes = min(size_bytes, partition_bytes, self._client.world.between(*FETCH_BYTES))
        found = await self._ask(next(iter(offsets)), partial(_fetch, offsets, size_bytes))
        if isinstance(found, OttlaError):
            raise found
        for place, fetched in found.items():
            if isinstance(fetched, Fetched):
                self._allow_deletion(place, fetched.bounds)
        return found

    async def groups(self) -> Mapping[str, bool]:
        return {COPIED_GROUP: False}

    async def topics_read_by(self, group: str) -> set[str] | None:
        del group  # It has no members.
        return set()

    async def share_groups(self) -> Mapping[str, ShareState | None]:
        return {}

    async def offsets(
        self, group: str, *, is_stable: bool
    ) -> Mapping[TopicPartition, OffsetAndMetadata]:
        del group, is_stable  # There is one group, without transactions.
        found = await self._admin.group_offsets(SOURCE_GROUP)
        return {copy_of(p): OffsetAndMetadata(it.offset) for p, it in found.items() if it}

    def _allow_deletion(self, place: Place, bounds: Bounds) -> None:
        """Tell the invariants that the mirror may delete what the source has deleted."""
        self._plan.invariants.ledger(place.partition).deleted(Offset(bounds.start))

    async def _ask[T](self, place: Place, of: Callable[[Services], Awaitable[T]]) -> Result[T]:
        response = None if place.leader < 0 else await self._client.ask(place.leader, Ask(of))
        if response is None:
            return RequestTimedOutError(f"the leader of {_original(place)} does not respond")
        return cast("Result[T]", response)


async def _bounds(place: Place, services: Services) -> Result[Bounds]:
    offsets = []
    for position, read_committed in (
        (SpecialPosition.EARLIEST, False),
        (SpecialPosition.LATEST, True),
        (SpecialPosition.LATEST, False),
    ):
        epoch = LeaderEpoch(place.leader_epoch)
        query = OffsetToFind(_original(place), position, epoch, read_committed)
        (found,) = await services.offsets.list_offsets([query])
        if isinstance(found, OttlaError):
            return found
        offsets.append(found.offset)
    return Bounds(*offsets)


async def _epoch_end(place: Place, epoch: int, services: Services) -> Result[int]:
    query = EpochToFind(_original(place), LeaderEpoch(epoch), LeaderEpoch(place.leader_epoch))
    (found,) = services.offsets.end_offsets_of_epochs([query])
    if isinstance(found, OttlaError):
        return found
    return -1 if found is None else found.end_offset


async def _fetch(
    offsets: Mapping[Place, int], size_bytes: int, services: Services
) -> Mapping[Place, Result[Fetched]]:
    wanted = [
        PartitionToFetch(
            _original(place),
            Offset(offset),
            size_bytes,
            leader_epoch=LeaderEpoch(place.leader_epoch),
            read_committed=True,
        )
        for place, offset in offsets.items()
    ]
    limits = FetchLimits(max_wait_ms=FETCH_WAIT_MS, min_bytes=1, max_bytes=size_bytes)
    return {
        place: found.error
        if isinstance(found, FetchFailed)
        else Fetched(
            bytes(found.records),
            [Aborted(each.first_offset, each.producer_id) for each in found.aborted],
            Bounds(found.log_start_offset, found.last_stable_offset, found.high_watermark),
        )
        for place, found in zip(offsets, await services.fetch.fetch(wanted, limits), strict=True)
    }
