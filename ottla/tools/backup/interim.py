"""Keeps the records of a recreated topic while a restore replaces it, and then appends them.

They wait in an *interim topic*, at their own offsets. It is only ever appended to, so a repeated
restore continues it. :mod:`ottla.tools.backup.restore_deleted` has the procedure.
"""

from collections.abc import AsyncGenerator, Callable, Iterator, Sequence
from concurrent.futures import Executor
from functools import partial
from itertools import islice
from typing import Final

from ottla.client.addresses import Address
from ottla.client.admin.admin import Admin
from ottla.client.admin.raw_fetch import fetch_raw
from ottla.client.admin.values import CreatedTopic, NewTopic, TopicDescription
from ottla.client.backoff import Retries
from ottla.client.offset_lookup import LATEST
from ottla.common.config.lineage import Lineage, Source, interim_name
from ottla.common.config.topic_settings import (
    KEY_HASH,
    RESTORE_INCOMPLETE,
    RESTORE_SOURCE,
    has_key_index,
)
from ottla.common.record.batch import RecordBatch, split_batches, with_header
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.key_evidence import PARTITIONS_SAMPLED_MAX, RECORDS_SAMPLED, hash_of
from ottla.common.record.key_hash import crc32_partition, partition_for_key
from ottla.common.record.reader import iterate_records
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.contract import CRC32, MURMUR2
from ottla.model.errors import (
    ConcurrentTransactionsError,
    OffsetNotAvailableError,
    PolicyViolationError,
    TopicAlreadyExistsError,
)
from ottla.model.ids import TopicPartition
from ottla.model.limits import MIB
from ottla.model.replacing import replace
from ottla.storage.chunks.batches import contiguous
from ottla.tools.backup.batches import runs, without_producer
from ottla.tools.backup.errors import BackupError
from ottla.tools.backup.leaders import Leaders
from ottla.tools.backup.restore_topic import Appender, complete
from ottla.tools.backup.selection import Selection
from ottla.v1.backups_pb2 import RestoreBatchesRequest
from ottla.v1.log_pb2 import FetchPartition

SETTLE_WAIT_MS: Final = 90_000
"""For open transactions, which by default time out after a minute."""

FETCH_BYTES: Final = 4 * MIB
FETCH_WAIT_MS: Final = 1_000
"""For records that a broker has to download from the archive."""

_POLL_MS: Final = 100

_KEEPS_ALL: Final = {"cleanup.policy": "delete", "retention.bytes": "-1", "retention.ms": "-1"}


async def keep(admin: Admin, paused: TopicDescription) -> None:
    """Copy to the interim topic every record that a paused topic may have acknowledged."""
    leaders, copy = Leaders(admin), await _open(admin, paused)
    appender, ends = Appender(admin, copy), []
    for number in range(len(paused.partitions)):
        partition = TopicPartition(paused.name, number)
        await _settle(leaders, paused, partition)
        offsets = await bounds(leaders, partition)
        copied = (await bounds(leaders, TopicPartition(copy.name, number))).stop
        remaining = range(max(copied, offsets.start), offsets.stop)
        async for batches, end_offset in read(leaders, partition, remaining):
            for run in runs(contiguous(map(without_producer, batches), range(copied, end_offset))):
                await appender.append(number, run)
            copied = end_offset
        ends.append(offsets.stop)
    cluster = await admin.describe_cluster()
    lineage = Lineage({Source(cluster.cluster_id, paused.topic_id, paused.name): ends})
    has_level = cluster.metadata_level >= RESTORE_SOURCE.metadata_level
    await complete(admin, copy, {RESTORE_SOURCE.key: lineage.text()} if has_level else {})


async def _open(admin: Admin, paused: TopicDescription) -> CreatedTopic:
    name, first = interim_name(str(paused.topic_id)), paused.partitions[0]
    counts = len(paused.partitions), len(first.replicas) - len(first.adding_replicas)
    configs = {**_KEEPS_ALL, RESTORE_INCOMPLETE.key: "true"}
    try:
        (created,) = await admin.create_topics([NewTopic(name, *counts, configs)])
    except TopicAlreadyExistsError:
        reopen = ConfigChange(RESTORE_INCOMPLETE.key, "true")
        await admin.alter_configs({ConfigResource.topic(name): [reopen]})
        (found,) = await admin.describe_topics([name])
        return CreatedTopic(
            name=name, topic_id=found.topic_id, partitions=counts[0], replication_factor=counts[1]
        )
    return created


async def _settle(leaders: Leaders, paused: TopicDescription, partition: TopicPartition) -> None:
    """Wait until the leader has paused, and all that it has appended is committed or aborted."""
    session = leaders.session
    request = RestoreBatchesRequest(topic_id=paused.topic_id.bytes, **partition._asdict())
    send = partial(
        session.call_at, method=lambda b: b.restore_serialized, request=request.SerializeToString()
    )
    retries = Retries.polling(session.connections, SETTLE_WAIT_MS, interval_ms=_POLL_MS)
    while True:
        try:
            await leaders.call(partition, send)
        except (ConcurrentTransactionsError, PolicyViolationError) as error:
            if not await retries.wait():
                raise BackupError(str(error)) from error
        else:
            return


async def bounds(leaders: Leaders, partition: TopicPartition) -> range:
    """Return the committed offsets of a partition."""
    ends = await leaders.call(partition, lambda _: leaders.offsets([partition], LATEST))
    return range(await leaders.log_start(partition), ends[partition])


async def read(
    leaders: Leaders, partition: TopicPartition, offsets: range, *, read_committed: bool = True
) -> AsyncGenerator[tuple[list[RecordBatch], int]]:
    """Yield the batches of each response, without markers, and the offset after them."""

    async def fetch(offset: int, address: Address) -> tuple[memoryview, int]:
        requested = FetchPartition(offset=offset, max_bytes=FETCH_BYTES, **partition._asdict())
        content, found = await fetch_raw(
            leaders.session,
            address,
            requested,
            max_wait_ms=FETCH_WAIT_MS,
            read_committed=read_committed,
        )
        if found.next_offset <= offset:
            raise OffsetNotAvailableError(f"offset {offset} of {partition} is not readable yet")
        return content, found.next_offset

    offset = offsets.start
    while offset < offsets.stop:
        content, offset = await leaders.call(partition, partial(fetch, offset))
        yield [each for each in split_batches(content) if not each.header.is_control], offset


class Placement:
    """Chooses the restored partitions of the interim records, as their producers would have."""

    def __init__(self, selection: Selection) -> None:
        """The hash is the topic's own; if no broker had learned it, the backup's keys show it."""
        (topic,) = selection.topics
        configs = selection.configs_of(topic)
        self._count = len(topic.partitions)
        self._is_indexed = has_key_index(configs)
        self._needs_keys = self._is_indexed or (
            "compact" in selection.settings_of(topic).cleanup_policy
        )
        key_hash = MURMUR2 if self._is_indexed else configs.get(KEY_HASH.key)
        if key_hash is None:
            with selection.store.threads(1, "ottla-restore-reader") as reader:
                key_hash = hash_of(_sample(selection, reader), self._count, is_compacted=False)
        self._uses_crc32 = key_hash == CRC32

    def partition_of(self, key: bytes | None, source: int, source_count: int) -> int | None:
        """Return the partition of a record; ``None`` if the topic accepts none without a key."""
        if key is None and self._needs_keys:
            return None
        if key is None or (self._uses_crc32 and not key):
            return source % self._count
        is_placed = source_count == self._count and not self._is_indexed
        if not self._uses_crc32:
            return source if is_placed else partition_for_key(key, self._count)
        # In the recreated topic, which had no keys, Ottla's writers began with murmur2.
        is_placed = is_placed and source != partition_for_key(key, source_count)
        return source if is_placed else crc32_partition(key, self._count)


def _sample(selection: Selection, reader: Executor) -> Iterator[tuple[bytes, int]]:
    """Yield recent keys with their partitions."""
    (topic,) = selection.topics
    written = [(number, each) for number, each in enumerate(topic.partitions) if each.chunks]
    for number, partition in written[:PARTITIONS_SAMPLED_MAX]:
        batches = selection.batches(partition.chunks[-1:], selection.cut(partition), reader)
        records = (
            r for each in batches if not each.header.is_control for r in iterate_records(each)
        )
        yield from ((each.key, number) for each in islice(records, RECORDS_SAMPLED) if each.key)


async def append(
    admin: Admin,
    interim: TopicDescription,
    topic: CreatedTopic,
    ends: Sequence[int],
    placement: Placement,
) -> tuple[int, int]:
    """Append the interim records at ``ends``; return how many were appended and were left out."""
    leaders, appender, next_offsets = Leaders(admin), Appender(admin, topic), list(ends)
    count, total = len(interim.partitions), 0
    for source in range(count):
        partition = TopicPartition(interim.name, source)
        choose = partial(placement.partition_of, source=source, source_count=count)
        async for batches, _ in read(leaders, partition, await bounds(leaders, partition)):
            total += sum(each.header.record_count for each in batches)
            for number, parts in _divided(batches, choose, next_offsets).items():
                for run in runs(parts):
                    await appender.append(number, run)
    appended = sum(next_offsets) - sum(ends)
    return appended, total - appended


def _divided(
    batches: Sequence[RecordBatch],
    choose: Callable[[bytes | None], int | None],
    next_offsets: list[int],
) -> dict[int, list[RecordBatch]]:
    """Return the records as new batches by partition, and advance ``next_offsets`` past them."""
    parts: dict[int, list[RecordBatch]] = {}
    for batch in batches:
        builders: dict[int, BatchBuilder] = {}
        for _, timestamp_ms, key, value, headers in iterate_records(batch):
            if (number := choose(key)) is not None:
                if number not in builders:
                    builders[number] = BatchBuilder(batch.header.codec)
                builders[number].append(
                    key=key, value=value, headers=headers, timestamp_ms=timestamp_ms
                )
        for number, builder in builders.items():
            built = RecordBatch.at(memoryview(builder.build()))
            header = replace(built.header, base_offset=next_offsets[number])
            parts.setdefault(number, []).append(with_header(header, built.records))
            next_offsets[number] += builder.record_count
    return parts
