"""Implements ``ottla topic``, with one function per subcommand."""

from collections.abc import Mapping, Sequence
from dataclasses import asdict
from datetime import UTC, datetime
from functools import partial
from typing import Final

from ottla.cli.admin_call import unless_missing, with_admin
from ottla.cli.confirmation import confirm_stakes
from ottla.cli.connection import Connection
from ottla.cli.output import ByteCount, print_facts, print_json, print_table, say
from ottla.cli.previewed_topics import PreviewedTopics
from ottla.client.admin.admin import Admin
from ottla.client.admin.cancelling import cancel_before_deletion
from ottla.client.admin.copies import copy_health_of
from ottla.client.admin.listed_configs import configs_of_existing
from ottla.client.admin.logs import Count, records_of_topics
from ottla.client.admin.queue_retention import LIMITS, retention_warning
from ottla.client.admin.size_limits import percent_used, usage_of
from ottla.client.admin.sizes import archived_bytes, compaction_of, uploads_behind, with_sizes
from ottla.client.admin.values import CreatedTopic, NewTopic, PartitionDescription, TopicDescription
from ottla.common.config.brokers.setting_rules import MIN_INSYNC, min_insync_problem
from ottla.common.config.topic_settings import MIRROR_SOURCE_ID
from ottla.model.administration import (
    ArchiveStatus,
    CompactionProgress,
    ConfigEntry,
    ConfigResource,
    ConfigSource,
)
from ottla.model.errors import (
    InvalidConfigError,
    TopicAlreadyExistsError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.wording import counted, named, plural
from ottla.tools.stakes.deletions import of_deleting_topic
from ottla.tools.stakes.partitions import of_more_partitions
from ottla.tools.stakes.settings import Values, changes_of, of_settings

type Described = tuple[TopicDescription, list[ConfigEntry]]
type Progress = Mapping[TopicPartition, CompactionProgress]

PARTITION_COLUMNS: Final = ("partition", "leader", "replicas", "in sync", "start", "end", "size")
COMPACTION_COLUMNS: Final = ("dirty", "cleanable", "compacted")
"""The uncompacted part as a ratio and a size, and when the last compaction finished."""
ARCHIVE_COLUMNS: Final = ("archived", "local from", "to upload")
"""The archive's size, the first offset on the leader's disk, and the closed segments that wait."""


def create(
    connection: Connection,
    names: Sequence[str],
    *,
    partitions: int,
    replication_factor: int,
    configs: Mapping[str, str],
    if_not_exists: bool,
    as_json: bool,
) -> None:
    """Create topics; 0 leaves a number to the broker."""
    created: list[CreatedTopic] = []

    async def call(admin: Admin) -> None:
        for name in dict.fromkeys(names):
            wanted = NewTopic(name, partitions, replication_factor, configs)
            try:
                created.extend(await admin.create_topics([wanted]))
            except TopicAlreadyExistsError:
                if not if_not_exists:
                    raise
                say(f"topic {name} already exists")

    try:
        with_admin(connection, call)
    finally:
        # Also those before the one that could not be created.
        _print_created(created, as_json=as_json)


def _print_created(created: Sequence[CreatedTopic], *, as_json: bool) -> None:
    if as_json:
        print_json(
            [
                {
                    "name": topic.name,
                    "topic_id": str(topic.topic_id),
                    "partitions": topic.partitions,
                    "replication_factor": topic.replication_factor,
                }
                for topic in created
            ]
        )
        return
    for topic in created:
        print(
            f"created topic {topic.name} with {counted(topic.partitions, 'partition')} and "
            f"replication factor {topic.replication_factor}"
        )


def list_(connection: Connection, *, internal: bool, as_json: bool) -> None:
    """List topics."""

    async def call(admin: Admin) -> tuple[list[TopicDescription], dict[str, Count | None]]:
        topics = await with_sizes(admin, await admin.describe_topics(include_internal=internal))
        return topics, await records_of_topics(admin, topics)

    topics, counts = with_admin(connection, call)
    if bounded := [name for name, count in counts.items() if count and not count.is_exact]:
        say(
            f"the record counts of {named(bounded)} are upper bounds, because they partly count "
            "offsets"
        )
    records = {name: count.records for name, count in counts.items() if count is not None}
    topics.sort(key=lambda topic: topic.name)
    rows: list[tuple[object, ...]] = [
        (t.name, len(t.partitions), _replicas(t), records.get(t.name), _size_bytes(t))
        for t in topics
    ]
    columns: tuple[str, ...] = ("topic", "partitions", "replicas", "records", "bytes")
    if any(archived := [archived_bytes(topic) for topic in topics]):
        columns += ("archived",)
        rows = [(*row, ByteCount(each)) for row, each in zip(rows, archived, strict=True)]
    if as_json:
        print_json([dict(zip(columns, row, strict=True)) for row in rows])
    else:
        print_table(columns, [["?" if cell is None else cell for cell in row] for row in rows])


def describe(connection: Connection, names: Sequence[str], *, as_json: bool) -> None:
    """Describe topics, all of them if none is named."""

    async def call(admin: Admin) -> tuple[list[Described], Progress]:
        topics = await with_sizes(admin, await admin.describe_topics(names or None))
        resources = [ConfigResource.topic(topic.name) for topic in topics]
        configs = await (
            admin.describe_configs(resources) if names else configs_of_existing(admin, resources)
        )
        pairs = zip(topics, resources, strict=True)
        described = [(topic, configs[resource]) for topic, resource in pairs if resource in configs]
        compacted = [topic for topic, configs in described if _is_compacted(configs)]
        return described, await compaction_of(admin, compacted)

    described, progress = with_admin(connection, call)
    if as_json:
        print_json([_as_document(topic, configs, progress) for topic, configs in described])
        return
    for index, (topic, configs) in enumerate(described):
        if index:
            print()
        print_facts(_facts(topic, configs))
        columns: Sequence[str] = PARTITION_COLUMNS
        rows = [_partition_row(partition) for partition in topic.partitions]
        if _is_compacted(configs):
            columns = (*PARTITION_COLUMNS, *COMPACTION_COLUMNS)
            rows = [
                (*row, *_compaction_cells(progress.get(TopicPartition(topic.name, each.partition))))
                for row, each in zip(rows, topic.partitions, strict=True)
            ]
        elif any(each.archive for each in topic.partitions):
            columns = (*PARTITION_COLUMNS[:-1], "local", *ARCHIVE_COLUMNS)
            rows = [
                (*row, *_archive_cells(each.archive))
                for row, each in zip(rows, topic.partitions, strict=True)
            ]
        if usage := usage_of(topic):
            columns = (*columns, "of limit")
            rows = [
                (*row, percent_used(each.size_limit) if each.size_limit else "?")
                for row, each in zip(rows, topic.partitions, strict=True)
            ]
        print_table(columns, rows)
        if usage and usage.is_full:
            say(f"warning: topic {topic.name} is full, and rejects producers")
        if behind := uploads_behind(topic):
            say(f"warning: {behind}")


def alter(
    connection: Connection,
    name: str,
    *,
    partitions: int | None,
    replication_factor: int | None,
    configs: Mapping[str, str],
    deleted_configs: Sequence[str],
    yes: bool,
) -> None:
    """Validate all changes, confirm what they would delete or end, then apply them."""
    from ottla.cli.topic import reassign  # noqa: PLC0415 -- brings the planner along

    resource, values = ConfigResource.topic(name), {**configs, **dict.fromkeys(deleted_configs)}
    after_moves: dict[str, str | None] = {}

    async def check(admin: Admin) -> list[str]:
        stakes = []
        if partitions is not None:
            stakes += await of_more_partitions(admin, name, partitions)
        after_moves.update(await _take_postponed(admin, name, values, replication_factor))
        if values:
            stakes += await of_settings(admin, resource, values)
        if replication_factor is not None:
            plan = await reassign.plan_replication_factor(admin, name, replication_factor)
            stakes += await reassign.stakes_of_moves(admin, name, plan.moves)
        return stakes

    async def apply(admin: Admin) -> None:
        if partitions is not None:
            await admin.create_partitions({name: partitions})
        await _configure(resource, values, admin)

    previewed = PreviewedTopics(connection, [name])
    confirm_stakes(with_admin(connection, check), f"Alter topic {name}?", yes=yes)
    previewed.change(apply)
    if (factor := replication_factor) is not None:
        with_admin(
            connection, lambda admin: reassign.change_replication_factor(admin, name, factor)
        )
    if after_moves:
        previewed.change(partial(_configure, resource, after_moves))
    print(f"altered topic {name}")
    if configs.keys() & LIMITS and (
        text := with_admin(connection, lambda admin: retention_warning(admin, name))
    ):
        say(f"Warning: {text}.")


async def _configure(resource: ConfigResource, values: Values, admin: Admin) -> None:
    if values:
        await admin.alter_configs({resource: changes_of(values)})


async def _take_postponed(
    admin: Admin, name: str, values: dict[str, str | None], factor: int | None
) -> dict[str, str | None]:
    """Remove and return a ``min.insync.replicas`` that needs the topic's new replicas."""
    if factor is None:
        return {}
    if problem := min_insync_problem(values, factor, f"topic {name}"):
        raise InvalidConfigError(problem)
    (topic,) = await admin.describe_topics([name])
    fewest = min(len(each.replicas) - len(each.removing_replicas) for each in topic.partitions)
    return {MIN_INSYNC: values.pop(MIN_INSYNC)} if min_insync_problem(values, fewest, name) else {}


def delete(connection: Connection, names: Sequence[str], *, if_exists: bool, yes: bool) -> None:
    """Confirm the loss of the topics' records, and delete the topics."""

    async def check(admin: Admin) -> dict[str, list[str]]:
        stakes = {}
        for name in dict.fromkeys(names):
            with unless_missing(f"topic {name}", UnknownTopicOrPartitionError, if_exists=if_exists):
                stakes[name] = await of_deleting_topic(admin, name)
        return stakes

    async def call(admin: Admin) -> None:
        for name in stakes:
            with unless_missing(f"topic {name}", UnknownTopicOrPartitionError, if_exists=if_exists):
                await cancel_before_deletion(admin, name)
                await admin.delete_topics([name], topic_ids=previewed.ids)
                print(f"deleted topic {name}")

    previewed = PreviewedTopics(connection, names)
    stakes = with_admin(connection, check)
    question = f"Delete {plural(len(stakes), 'topic')} {named(list(stakes))}?"
    confirm_stakes([each for its in stakes.values() for each in its], question, yes=yes)
    previewed.change(call)


def _replicas(topic: TopicDescription) -> int:
    return max((len(partition.replicas) for partition in topic.partitions), default=0)


def _size_bytes(topic: TopicDescription) -> int | None:
    if any(partition.size_bytes < 0 for partition in topic.partitions):
        return None
    return ByteCount(sum(partition.size_bytes for partition in topic.partitions))


def _facts(topic: TopicDescription, configs: Sequence[ConfigEntry]) -> dict[str, object]:
    facts: dict[str, object] = {
        "topic": topic.name,
        "id": topic.topic_id,
        "partitions": len(topic.partitions),
        "replicas": _replicas(topic),
    }
    for entry in configs:
        if entry.source is not ConfigSource.DEFAULT_CONFIG and entry.key != MIRROR_SOURCE_ID.key:
            facts[entry.key] = entry.value
    if health := copy_health_of(topic):
        facts["copy"] = f"read-only, from {health.source}; {health.detail}"
    if usage := usage_of(topic):
        facts["size limit"] = str(usage)
    return facts


def _partition_row(partition: PartitionDescription) -> Sequence[object]:
    return (
        partition.partition,
        partition.leader if partition.leader >= 0 else "none",
        ",".join(_replica(partition, broker_id) for broker_id in partition.replicas),
        ",".join(map(str, partition.in_sync_replicas)),
        partition.log_start_offset if partition.log_start_offset >= 0 else "?",
        partition.high_watermark if partition.high_watermark >= 0 else "?",
        ByteCount(partition.size_bytes) if partition.size_bytes >= 0 else "?",
    )


def _is_compacted(configs: Sequence[ConfigEntry]) -> bool:
    return any(
        entry.key == "cleanup.policy" and "compact" in (entry.value or "") for entry in configs
    )


def _compaction_cells(progress: CompactionProgress | None) -> Sequence[object]:
    """Return what belongs under :data:`COMPACTION_COLUMNS`."""
    if progress is None:
        return "?", "?", "?"
    finished_at_ms = progress.finished_at_ms
    return (
        f"{progress.dirty_ratio:.0%}",
        ByteCount(progress.cleanable_bytes),
        "never"
        if finished_at_ms is None
        else f"{datetime.fromtimestamp(finished_at_ms / 1000, UTC):%Y-%m-%d %H:%M:%S}",
    )


def _archive_cells(status: ArchiveStatus | None) -> Sequence[object]:
    """Return what belongs under :data:`ARCHIVE_COLUMNS`."""
    if status is None:
        return "?", "?", "?"
    return (
        ByteCount(status.archived_bytes),
        status.local_start_offset,
        ByteCount(status.waiting_bytes),
    )


def _replica(partition: PartitionDescription, broker_id: int) -> str:
    """Return a replica's broker, with a sign where a reassignment brings it or takes it away."""
    if broker_id in partition.adding_replicas:
        return f"+{broker_id}"
    return f"-{broker_id}" if broker_id in partition.removing_replicas else str(broker_id)


def _as_document(
    topic: TopicDescription, configs: Sequence[ConfigEntry], progress: Progress
) -> dict[str, object]:
    return {
        "name": topic.name,
        "topic_id": str(topic.topic_id),
        "internal": topic.is_internal,
        "partitions": [
            {
                "partition": each.partition,
                "leader": each.leader,
                "leader_epoch": each.leader_epoch,
                "replicas": each.replicas,
                "in_sync_replicas": each.in_sync_replicas,
                "eligible_leader_replicas": each.eligible_leader_replicas,
                "adding_replicas": each.adding_replicas,
                "removing_replicas": each.removing_replicas,
                "log_start_offset": each.log_start_offset,
                "high_watermark": each.high_watermark,
                "size_bytes": each.size_bytes,
                "compaction": _compaction_document(
                    progress.get(TopicPartition(topic.name, each.partition))
                ),
                "archive": each.archive
                and {**asdict(each.archive), "is_behind": each.archive.is_behind},
                "size_limit": each.size_limit and asdict(each.size_limit),
                "mirror": each.mirror and asdict(each.mirror),
            }
            for each in topic.partitions
        ],
        "configs": {
            entry.key: {"value": entry.value, "source": entry.source.name} for entry in configs
        },
    }


def _compaction_document(progress: CompactionProgress | None) -> dict[str, object] | None:
    if progress is None:
        return None
    return {
        "dirty_ratio": round(progress.dirty_ratio, 4),
        "cleanable_bytes": progress.cleanable_bytes,
        "finished_at_ms": progress.finished_at_ms,
    }
