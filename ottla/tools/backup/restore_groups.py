"""Gives groups the offsets that a backup has for one topic.

Members keep their positions in memory, and would overwrite a restored offset. So the coordinator
removes the members of a group that reads the topic, in the same step as it commits. They rejoin by
themselves, as after a session timeout, and continue at the committed offsets.
"""

from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Executor
from contextlib import suppress
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.client.admin.copied_offsets import commit_copied_offsets
from ottla.client.admin.session import session_of
from ottla.client.admin.values import CreatedTopic
from ottla.client.backoff import Retries
from ottla.client.group_offsets import OffsetAndMetadata
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.common.runtime.bounded_map import for_each
from ottla.coordinator.records import read_offset, read_offset_names, split_offset_key
from ottla.model.errors import GroupAuthorizationError, GroupIdNotFoundError
from ottla.model.ids import TopicPartition
from ottla.model.topic_names import CONSUMER_OFFSETS
from ottla.tools.backup.errors import BackupError
from ottla.tools.backup.selection import Selection

GROUPS_AT_ONCE: Final = 32

REJOIN_WAIT_MS: Final = 10_000
"""Two heartbeats. Until a removed member has sent one, it would read from its old position."""

_POLL_MS: Final = 100

type GroupOffsets = Mapping[str, Mapping[int, OffsetAndMetadata]]
"""By group and partition."""


def offsets_in(selection: Selection) -> GroupOffsets:
    """Return the committed offsets for the one topic of a selection."""
    (topic,), manifest = selection.topics, selection.manifest
    if any(partition.topic == CONSUMER_OFFSETS for partition, _ in manifest.gaps()):
        raise BackupError(
            f"backup {manifest.number} lacks part of the groups' offsets; choose another backup "
            "with --backup, or add --no-offsets"
        )
    last: dict[tuple[bytes, int], bytes | None] = {}
    name = topic.name.encode()
    with selection.store.threads(1, "ottla-restore-reader") as reader:
        for record in _group_records(selection, reader):
            if (key := split_offset_key(record.key or b"")) and key[0].endswith(name):
                last[key] = record.value
    groups: dict[str, dict[int, OffsetAndMetadata]] = {}
    for (names, number), value in sorted(last.items()):
        group, its_topic = read_offset_names(names)
        if value is not None and its_topic == topic.name and 0 <= number < len(topic.partitions):
            stored = read_offset(value)
            if stored.topic_id in {None, topic.topic_id} and stored.offset >= 0:
                # Without its leader epoch, because the restored topic counts them from 0.
                offset = OffsetAndMetadata(stored.offset, metadata=stored.metadata)
                groups.setdefault(group, {})[number] = offset
    return groups


def _group_records(selection: Selection, reader: Executor) -> Iterator[Record]:
    topic = selection.manifest.topic(CONSUMER_OFFSETS)
    for partition in () if topic is None else topic.partitions:
        for batch in selection.committed(partition, selection.cut(partition), reader):
            yield from iterate_records(batch)


async def restore_offsets(
    admin: Admin, topic: CreatedTopic, groups: GroupOffsets, ends: Sequence[int]
) -> None:
    """Commit the offsets, but none beyond the ``ends`` of the restored records."""

    async def restore(group: str) -> None:
        offsets = {
            TopicPartition(topic.name, number): each._replace(offset=min(each.offset, ends[number]))
            for number, each in groups[group].items()
        }
        members = await _members(admin, group)
        await _commit(admin, group, offsets, topic)
        retries = Retries.polling(
            session_of(admin).connections, REJOIN_WAIT_MS, interval_ms=_POLL_MS
        )
        while members and await _members(admin, group) < members and await retries.wait():
            pass

    try:
        await for_each(sorted(groups), restore, at_once=GROUPS_AT_ONCE)
    except GroupAuthorizationError as error:
        raise BackupError(
            f"cannot restore the groups' offsets: {error}. To restore only the records, add "
            "--no-offsets"
        ) from error


async def _commit(
    admin: Admin,
    group: str,
    offsets: Mapping[TopicPartition, OffsetAndMetadata],
    topic: CreatedTopic,
) -> None:
    await commit_copied_offsets(
        session_of(admin), group, offsets, topic_id=topic.topic_id.bytes, forces=True
    )


async def _members(admin: Admin, group: str) -> int:
    with suppress(GroupIdNotFoundError):
        return len((await admin.describe_group(group)).members)
    return 0
