"""Restores a deleted topic under its own name, while its producers keep running.

A producer usually has recreated the topic, and written to it. The restore

1. checks that this topic looks automatically created, and came after the one in the backup;
2. *pauses* it with ``restore.replaces``: its leaders give producers a retriable error;
3. copies its records to an interim topic (:mod:`ottla.tools.backup.interim`);
4. replaces it with a paused, incomplete topic, in one step (:mod:`ottla.controller.replacement`);
5. writes the backup's records, then the interim ones, then the groups' offsets;
6. removes both settings, and deletes the interim topic.

So each acknowledged record is always in a topic. Nothing is undone after a failure, and all state
is in the cluster: a repeated restore continues step 3, or replaces the incomplete topic again.
"""

from collections.abc import Callable, Mapping
from contextlib import aclosing, suppress
from itertools import takewhile
from typing import Final

from msgspec import Struct

from ottla.client.admin.admin import Admin
from ottla.client.admin.queue_creation import own_configs
from ottla.client.admin.session import session_of
from ottla.client.admin.values import CreatedTopic, NewTopic, TopicDescription
from ottla.common.config.automatic_settings import chosen_settings
from ottla.common.config.lineage import interim_name
from ottla.common.config.topic_settings import RESTORE_REPLACES, is_being_restored, replaced_ids
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.errors import OttlaError, TopicAlreadyExistsError
from ottla.model.ids import TopicPartition
from ottla.model.wording import counted
from ottla.tools.backup import interim
from ottla.tools.backup.errors import BackupError
from ottla.tools.backup.leaders import Leaders
from ottla.tools.backup.maintenance import Advance
from ottla.tools.backup.restore_groups import GroupOffsets, restore_offsets
from ottla.tools.backup.restore_topic import (
    check_erasures,
    check_is_ours,
    complete,
    new_topic,
    source_settings,
    write_records,
)
from ottla.tools.backup.selection import Selection

_NOT_RECREATED: Final = "none"
"""In ``restore.replaces``, instead of the id of a recreated topic."""


class Replaced(Struct, frozen=True, kw_only=True):
    """The result of a restore."""

    kept: dict[str, str]
    """See :func:`ottla.tools.backup.restore_topic.restore_topic`."""
    appended: int = 0
    """Records of the recreated topic that follow the restored ones."""
    left_out: int = 0
    """Those without a key, which the topic does not accept."""
    remaining_topic: str | None = None
    """The interim topic, if it has such records or could not be deleted."""


async def restore_deleted(
    admin: Admin,
    selection: Selection,
    *,
    advance: Advance,
    offsets: GroupOffsets | None = None,
    on_pause: Callable[[], None] = lambda: None,
) -> Replaced:
    """Restore the one topic of ``selection``, in place of a recreated one if there is any."""
    await check_erasures(selection, selection.topics[0].name)
    placement = interim.Placement(selection)
    created, recreated_id = await _take_name(admin, selection, on_pause)
    kept, ends = await write_records(admin, selection, created, advance=advance)
    appended = left_out = 0
    remaining = None if recreated_id == _NOT_RECREATED else interim_name(recreated_id)
    if remaining is not None:
        (copy,) = await admin.describe_topics([remaining])
        appended, left_out = await interim.append(admin, copy, created, ends, placement)
    await restore_offsets(admin, created, offsets or {}, ends)
    source = await source_settings(admin, selection, ends)
    await check_is_ours(admin, created)
    await complete(admin, created, source)
    if remaining is not None and not left_out:
        with suppress(OttlaError):
            await check_is_ours(admin, created)
            await admin.delete_topics([remaining])
            remaining = None
    return Replaced(kept=kept, appended=appended, left_out=left_out, remaining_topic=remaining)


async def _take_name(
    admin: Admin, selection: Selection, on_pause: Callable[[], None]
) -> tuple[CreatedTopic, str]:
    """Take steps 1 to 4; return the new topic, and the id of the recreated one."""
    (backup,) = selection.topics

    async def create(*ids: str, validate_only: bool = False) -> CreatedTopic:
        wanted = new_topic(admin, selection, backup.name, {RESTORE_REPLACES.key: ",".join(ids)})
        return (await admin.create_topics([wanted], validate_only=validate_only))[0]

    with suppress(TopicAlreadyExistsError):
        created = await create(_NOT_RECREATED)
        on_pause()
        return created, _NOT_RECREATED
    (found,) = await admin.describe_topics([backup.name])
    found_id, resource = str(found.topic_id), ConfigResource.topic(found.name)
    configs = await own_configs(admin, resource)
    if (ids := replaced_ids(configs)) and is_being_restored(configs):
        if ids[-1] != _NOT_RECREATED:
            _check_came_later(admin, selection, ids[-1])
        on_pause()
        return await create(found_id, ids[-1]), ids[-1]
    _check_came_later(admin, selection, found_id)
    if not ids:
        await _check_is_accidental(admin, selection, found, configs)
    await create(found_id, validate_only=True)
    on_pause()
    await admin.alter_configs({resource: [ConfigChange(RESTORE_REPLACES.key, found_id)]})
    (paused,) = await admin.describe_topics([found.name])  # It may have grown.
    await interim.keep(admin, paused)
    return await create(found_id), found_id


def _check_came_later(admin: Admin, selection: Selection, recreated_id: str) -> None:
    (backup,) = selection.topics
    if selection.manifest.cluster_id != session_of(admin).metadata.snapshot.cluster_id:
        raise BackupError(
            f"{selection.store.location} has no backups of this cluster, so its topic "
            f"{backup.name!r} is not replaced; restore under another name with --as"
        )
    if recreated_id != str(backup.topic_id):
        return
    before = selection.before_recreation()
    raise BackupError(
        f"topic {backup.name!r} was not deleted after backup {selection.manifest.number}; "
        + (
            "restore under another name with --as"
            if before is None
            else f"specify --backup {before}, the last one before it was recreated"
        )
    )


async def _check_is_accidental(
    admin: Admin, selection: Selection, found: TopicDescription, configs: Mapping[str, str]
) -> None:
    """Raise :exc:`BackupError` if anything distinguishes a topic from an auto-created one."""
    leaders, count = Leaders(admin), len(found.partitions)
    differences = [f"has its own setting {key}" for key in chosen_settings(configs)]
    probe = NewTopic(interim_name(str(selection.topics[0].topic_id)))
    (default,) = await admin.create_topics([probe], validate_only=True)
    if count != default.partitions:
        differences.append(
            f"has {counted(count, 'partition')}, not the default {default.partitions}"
        )
    for number in range(count):
        partition = TopicPartition(found.name, number)
        offsets = await interim.bounds(leaders, partition)
        first = await _first_record(leaders, partition, offsets)
        if first is not None and _has_record(selection, number, first):
            raise BackupError(
                f"topic {found.name!r} is already restored; to compare it with the backup, restore "
                "under another name with --as"
            )
        if offsets.start:
            differences.append(f"begins at offset {offsets.start}")
        if differences and first is not None:
            break
    if differences:
        raise BackupError(
            f"topic {found.name!r} {differences[0]}, unlike one that a producer has recreated, so "
            "it is not replaced; restore under another name with --as, or delete it first"
        )


async def _first_record(
    leaders: Leaders, partition: TopicPartition, offsets: range
) -> Record | None:
    async with aclosing(interim.read(leaders, partition, offsets, read_committed=False)) as pieces:
        async for batches, _ in pieces:
            for record in (record for batch in batches for record in iterate_records(batch)):
                return record
    return None


def _has_record(selection: Selection, number: int, record: Record) -> bool:
    with selection.store.threads(1, "ottla-restore-reader") as reader:
        for partition in selection.topics[0].partitions[number : number + 1]:
            chunks = [c for c in partition.chunks if c.start_offset <= record.offset < c.end_offset]
            batches = selection.batches(chunks, selection.cut(partition), reader)
            for batch in takewhile(lambda each: each.header.base_offset <= record.offset, batches):
                if record.offset < batch.header.next_offset:
                    return record in iterate_records(batch)
    return False
