"""The copies in this cluster, and the requests that change them."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final
from uuid import UUID

from msgspec import Struct

from ottla.client.admin.admin import Admin
from ottla.client.admin.copied_offsets import commit_copied_offsets
from ottla.client.admin.listed_configs import configs_of_existing
from ottla.client.admin.logs import Logs, describe_existing
from ottla.client.admin.share_groups import start_offsets
from ottla.client.admin.sizes import with_sizes
from ottla.client.admin.values import NewTopic
from ottla.client.group_offsets import OffsetAndMetadata
from ottla.common.config.mirroring import revision_of
from ottla.common.config.topic_settings import (
    MIRROR_REVISION,
    MIRROR_SOURCE,
    MIRROR_SOURCE_ID,
    MIRROR_SOURCE_PARTITIONS,
)
from ottla.common.grpc.fields import field_start
from ottla.common.record.batch import RecordBatch
from ottla.model.administration import ConfigChange, ConfigOperation, ConfigResource
from ottla.model.errors import GroupIdNotFoundError, NonEmptyGroupError
from ottla.model.ids import TopicPartition
from ottla.model.mirroring import PROBLEM_CHARACTERS_MAX, MirrorStatus
from ottla.tools.backup.batches import records_in
from ottla.tools.backup.leaders import Leaders
from ottla.tools.mirror.origin import Origin
from ottla.v1.backups_pb2 import MirrorReport, RestoreBatchesRequest, RestoreBatchesResponse

UNKNOWN_OFFSET: Final = -1


class Copy(Struct, frozen=True, kw_only=True):
    """A topic that is not yet promoted."""

    name: str
    topic_id: UUID
    partition_count: int
    address: str
    """Of its source."""
    origin: Origin
    revision: int = 0
    """Of the stored origin that this one includes."""

    @property
    def partitions(self) -> list[TopicPartition]:
        """All of them, in order."""
        return [TopicPartition(self.name, number) for number in range(self.partition_count)]


class Append(Struct, frozen=True):
    """A serialized ``RestoreBatchesRequest``. It does not keep the fetch response in memory."""

    partition: TopicPartition
    body: bytes
    records: int


def append_of(
    partition: TopicPartition,
    topic_id: UUID,
    run: Collection[RecordBatch],
    *,
    source_end: int,
    problem: str = "",
) -> Append:
    """Return a request with a report for monitoring. Without batches, it only reads the end."""
    fields = RestoreBatchesRequest(
        topic=partition.topic,
        topic_id=topic_id.bytes,
        partition=partition.partition,
        mirror=MirrorReport(source_end_offset=source_end, problem=problem[:PROBLEM_CHARACTERS_MAX]),
    )
    views = [batch.view for batch in run]
    start = field_start(RestoreBatchesRequest.BATCHES_FIELD_NUMBER, sum(map(len, views)))
    return Append(partition, b"".join((fields.SerializeToString(), start, *views)), records_in(run))


class Target:
    """This cluster. Each method retries until the client's request timeout."""

    def __init__(self, admin: Admin) -> None:
        self.admin: Final = admin
        self._leaders = Leaders(admin)
        self.connections: Final = self._leaders.session.connections
        """Also the source of time and of random delays, which the simulation replaces."""

    # --- Topics ---

    async def topics(self, is_selected: Callable[[str], bool]) -> dict[str, Copy | None]:
        """Return the selected topics; ``None`` for one that is not a copy."""
        # The ids come first, so that a request with one fails if the settings were another topic's.
        described = [each for each in await self.admin.describe_topics() if is_selected(each.name)]
        keys = (MIRROR_SOURCE.key, MIRROR_SOURCE_ID.key, MIRROR_REVISION.key)
        resources = [ConfigResource.topic(each.name) for each in described]
        entries = await configs_of_existing(self.admin, resources, keys=keys)
        topics: dict[str, Copy | None] = {}
        for topic, resource in zip(described, resources, strict=True):
            if resource not in entries:
                continue
            values = {each.key: each.value for each in entries[resource]}
            address, text = (values.get(key, "") for key in keys[:2])
            origin = Origin.parse(text) if address else None
            topics[topic.name] = (
                None
                if origin is None
                else Copy(
                    name=topic.name,
                    topic_id=topic.topic_id,
                    partition_count=len(topic.partitions),
                    address=address,
                    origin=origin,
                    revision=revision_of(values),
                )
            )
        return topics

    async def create(
        self, name: str, partitions: int, settings: Mapping[str, str], address: str, origin: Origin
    ) -> Copy:
        """Create an empty copy, with this cluster's replication factor."""
        configs = {**settings, MIRROR_SOURCE.key: address, MIRROR_SOURCE_ID.key: origin.text}
        (created,) = await self.admin.create_topics([NewTopic(name, partitions, configs=configs)])
        return Copy(
            name=name,
            topic_id=created.topic_id,
            partition_count=partitions,
            address=address,
            origin=origin,
        )

    async def add_partitions(self, name: str, total: int) -> None:
        """Give a copy as many partitions as its source has."""
        await self._configure(name, {MIRROR_SOURCE_PARTITIONS.key: str(total)})
        await self.admin.create_partitions({name: total})

    async def _configure(self, name: str, settings: Mapping[str, str]) -> None:
        changes = [ConfigChange(*each) for each in settings.items()]
        await self.admin.alter_configs({ConfigResource.topic(name): changes})

    async def save(self, copy: Copy, settings: Mapping[str, str]) -> int:
        """Store a copy's address and origin, and ``settings``; return its new revision.

        This fails after a promotion, and if another origin was stored since the copy was read.
        """
        revision = copy.revision + 1
        marks = {MIRROR_SOURCE.key: copy.address, MIRROR_SOURCE_ID.key: copy.origin.text}
        await self._configure(copy.name, {**settings, **marks, MIRROR_REVISION.key: str(revision)})
        return revision

    async def promote(self, name: str, settings: Mapping[str, str]) -> None:
        """Open a copy to producers, and close it to mirrors."""
        changes = [ConfigChange(*each) for each in settings.items()]
        changes.append(ConfigChange(MIRROR_SOURCE.key, operation=ConfigOperation.DELETE))
        await self.admin.alter_configs({ConfigResource.topic(name): changes})

    # --- Records ---

    async def send(self, append: Append) -> int:
        """Wait until the batches are committed. Without batches, return the log's end."""
        call = partial(
            self._leaders.session.call_at,
            method=lambda broker: broker.restore_serialized,
            request=append.body,
        )
        response: bytes = await self._leaders.call(append.partition, call)
        return RestoreBatchesResponse.FromString(response).end_offset

    async def bounds(self, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, range]:
        """Return the committed offsets of the partitions that are available."""
        wanted = list(partitions)
        logs = await Logs.of(self.admin, (each.topic for each in wanted))
        return await logs.bounds(each for each in wanted if each in logs)

    async def reports(self, names: Sequence[str]) -> dict[TopicPartition, MirrorStatus]:
        """Return what the leaders have last heard from a mirror."""
        return {
            TopicPartition(topic.name, each.partition): each.mirror
            for topic in await with_sizes(self.admin, await describe_existing(self.admin, names))
            for each in topic.partitions
            if each.mirror is not None
        }

    # --- Groups ---

    async def commit(
        self, group: str, copy: Copy, offsets: Mapping[TopicPartition, OffsetAndMetadata]
    ) -> bool:
        """Commit a group's offsets in one copy. Return false if the group has moved here."""
        session, topic_id = self._leaders.session, copy.topic_id.bytes
        try:
            await commit_copied_offsets(
                session, group, offsets, topic_id=topic_id, is_mirrored=True
            )
        except NonEmptyGroupError:
            return False
        return True

    async def topics_read_by(self, group: str) -> set[str]:
        """Return the topics that a group's members are assigned in this cluster."""
        with suppress(GroupIdNotFoundError):
            members = (await self.admin.describe_group(group)).members
            return {each.topic for member in members for each in member.assignment}
        return set()

    async def share_starts(self, group: str) -> dict[TopicPartition, int]:
        """Return a share group's start offsets in this cluster; none if it does not exist."""
        with suppress(GroupIdNotFoundError):
            return await start_offsets(self._leaders.session, group)
        return {}
