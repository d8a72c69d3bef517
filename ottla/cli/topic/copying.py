"""Implements ``ottla topic copy``.

Each transaction has some records and the source's offsets after them, which a consumer group keeps.
So an interrupted run loses nothing, and the next one repeats nothing. The group and the
transactional id are named after the target's id, so a later run fences an earlier one.
"""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import aclosing
from typing import Final

from msgspec import Struct

from ottla.cli.admin_call import with_admin
from ottla.cli.confirmation import confirm_stakes
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.cli.status_line import Progress
from ottla.cli.topic.copy_target import Target, WantedTarget, open_target
from ottla.client.admin.admin import Admin
from ottla.client.admin.contracts import contract_calls
from ottla.client.admin.importing import Import
from ottla.client.admin.in_time_order import in_time_order
from ottla.client.admin.logs import Logs
from ottla.client.admin.sizes import with_sizes
from ottla.client.admin.values import TopicDescription
from ottla.client.partitioners import PARTITIONERS, Partitioner
from ottla.client.producer.producer import Producer
from ottla.client.settings import REQUEST_RECORDS_BYTES_MAX
from ottla.common.config.topic_settings import has_key_index
from ottla.common.record.builder import size_upper_bound
from ottla.common.record.records import Record
from ottla.model.contract import OTHER_HASH
from ottla.model.errors import ProducerFencedError
from ottla.model.ids import TopicPartition
from ottla.model.keys import KEY_BYTES_MAX
from ottla.model.limits import MIB
from ottla.model.wording import counted

RECORDS_PER_TRANSACTION_MAX: Final = 20_000
BYTES_PER_TRANSACTION_MAX: Final = 8 * MIB
"""A transaction takes a fraction of a second, during which it delays reads of the target."""


class Copy(Struct, frozen=True, kw_only=True):
    """The arguments of the command."""

    source: str
    target: WantedTarget
    partitioner: str | None
    appends: bool
    skips_invalid: bool
    yes: bool


def copy(connection: Connection, wanted: Copy) -> None:
    """Copy the records that the source has now."""

    async def call(admin: Admin) -> None:
        (source,) = await admin.describe_topics([wanted.source])
        target = await open_target(admin, source, wanted.target)
        name = f"ottla-copy-{target.topic.topic_id}"
        async with Producer(
            connection.servers,
            transactional_id=name,
            partitioner=await _partitioner(admin, wanted, source, target),
            compression_type="zstd",  # A record may have fitted its topic only when compressed.
            max_request_size=REQUEST_RECORDS_BYTES_MAX,
            buffer_memory=2 * REQUEST_RECORDS_BYTES_MAX,
            allow_auto_create_topics=False,
            **connection.options(),
        ) as producer:
            await _Run(wanted, target, admin, producer, group=name).run(source)

    with_admin(connection, call)


async def _partitioner(
    admin: Admin, wanted: Copy, source: TopicDescription, target: Target
) -> Partitioner | None:
    """Return how to place keys; ``None`` leaves that to the target's hash."""
    name, calls = wanted.partitioner, contract_calls(admin)
    if len(target.topic.partitions) == 1:
        return None
    if not has_key_index(target.settings):
        own = await calls.of_keys(target.topic.name)
        if name is None and own and own.key_hash is None:  # The copy gets the source's hash.
            name = (await calls.of_keys(source.name) or own).key_hash
        if name == OTHER_HASH:
            raise CommandError(
                f"the keys in topic {source.name} follow neither murmur2 nor crc32, so its writers "
                "would not find them in the copy; specify --partitioner"
            )
        return PARTITIONERS.get(name or "")
    if name == "crc32":
        raise CommandError(
            f"topic {target.topic.name} has a key index, which needs murmur2; omit --partitioner"
        )
    say(
        f"note: to write to {target.topic.name}, librdkafka and confluent-kafka need "
        "partitioner=murmur2_random"
    )
    return None


def _size_of(source: TopicDescription, ranges: Mapping[TopicPartition, range]) -> int:
    """Estimate the size of some offsets."""
    return sum(
        max(each.size_bytes, each.archive.archived_bytes if each.archive else 0)
        * len(ranges[TopicPartition(source.name, each.partition)])
        // max(1, each.high_watermark - each.log_start_offset)
        for each in source.partitions
    )


class _Run:
    def __init__(
        self, wanted: Copy, target: Target, admin: Admin, producer: Producer, *, group: str
    ) -> None:
        """``producer`` has been started, which has ended the transaction of an earlier run."""
        self._wanted = wanted
        self._target = target
        self._name = target.topic.name
        self._producer = producer
        self._group = group
        self._needs_keys = target.needs_keys
        self._is_indexed = has_key_index(target.settings)
        self._progress = Progress("copying")
        self._skipped = 0
        self._admin = admin
        self._import = Import(
            self._name, target.settings, is_new=target.is_new, specified=wanted.target.configs
        )

    async def run(self, source: TopicDescription) -> None:
        admin = self._admin
        ranges = await self._uncopied(admin)
        (source,) = await with_sizes(admin, [source])
        partition_bytes = _size_of(source, ranges) // len(self._target.topic.partitions)
        await self._import.keep(admin, partition_bytes, say)
        if self._target.settings.get("message.timestamp.type") == "LogAppendTime":
            say(f"note: topic {self._name} has LogAppendTime, so the copies get new timestamps")
        try:
            with self._progress:
                await self._commit((), {each: offsets.start for each, offsets in ranges.items()})
                await self._copy(admin, ranges)
        except asyncio.CancelledError:
            say("ottla: interrupted; repeat the command to continue")
            raise
        except ProducerFencedError:
            raise CommandError(
                f"another copy into topic {self._name} has taken over; let it finish"
            ) from None
        if self._skipped:
            say(f"warning: skipped {counted(self._skipped, 'record')} without a valid key")
        print(f"copied {self._progress.summary()}")

    async def _uncopied(self, admin: Admin) -> dict[TopicPartition, range]:
        source = self._wanted.source
        logs = await Logs.of(admin, [source, self._name])
        ranges = await logs.bounds(logs.partitions(source))
        has_records = any((await logs.bounds(logs.partitions(self._name))).values())
        logs.check()
        copied = {k: at for k, at in (await admin.group_offsets(self._group, ranges)).items() if at}
        if has_records and not copied and not self._wanted.appends:
            raise CommandError(
                f"topic {self._name} has records, but no progress of a copy from {source} is "
                f"stored, or it has expired; specify a new topic, or --append to add all "
                f"records of {source}"
            )
        gaps = []
        for partition, (offset, *_) in copied.items():
            kept = ranges[partition]
            if offset < kept.start:
                gaps.append(f"{partition} lost offsets {offset} to {kept.start - 1} before a copy")
            ranges[partition] = range(start := max(offset, kept.start), max(start, kept.stop))
        confirm_stakes(gaps, "Copy the remaining records?", yes=self._wanted.yes)
        return ranges

    async def _copy(self, admin: Admin, ranges: Mapping[TopicPartition, range]) -> None:
        records: list[tuple[int, Record]] = []
        offsets: dict[TopicPartition, int] = {}
        size_bytes = 0
        async with aclosing(in_time_order(admin, ranges)) as all_records:
            async for partition, record in all_records:
                if self._accepts(partition, record):
                    records.append((partition.partition, record))
                    size_bytes += size_upper_bound(record.key, record.value, record.headers)
                offsets[partition] = record.offset + 1
                is_full = len(records) >= RECORDS_PER_TRANSACTION_MAX
                if is_full or size_bytes >= BYTES_PER_TRANSACTION_MAX:
                    await self._commit(records, offsets)
                    records, offsets, size_bytes = [], {}, 0
        await self._commit(records, {each: offsets.stop for each, offsets in ranges.items()})

    def _accepts(self, partition: TopicPartition, record: Record) -> bool:
        if record.key is None and self._needs_keys:
            problem = "has no key"
        elif self._is_indexed and len(record.key or b"") > KEY_BYTES_MAX:
            problem = f"has a key of more than {KEY_BYTES_MAX} bytes"
        else:
            return True
        if not self._wanted.skips_invalid:
            raise CommandError(
                f"the record at offset {record.offset} of {partition} {problem}, which topic "
                f"{self._name} rejects; to omit such records, repeat the command with "
                "--skip-invalid"
            )
        self._skipped += 1
        return False

    async def _commit(
        self, records: Sequence[tuple[int, Record]], offsets: Mapping[TopicPartition, int]
    ) -> None:
        producer, count, size_bytes = self._producer, len(self._target.topic.partitions), 0
        async with producer.transaction():
            for number, (_, timestamp_ms, key, value, headers) in records:
                size_bytes += len(key or b"") + len(value or b"")
                await producer.send(
                    self._name,
                    value,
                    key=key,
                    headers=headers,
                    partition=number % count if key is None else None,
                    timestamp_ms=timestamp_ms,
                )
            await producer.send_offsets_to_transaction(offsets, self._group)
        self._progress.advance(len(records), size_bytes)
