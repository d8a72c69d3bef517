"""Runs ``ottla consume``: copies records from a starting point to standard output.

The end is each partition's end when the command started, so that it ends even if
producers write faster than it reads. Partitions that have reached it are paused.

A partition whose leader is unavailable starts later, so that it does not hold up the others. If it
has not started in time, the command fails after it has printed the rest. Once a partition has
started, or when following, the command waits for as long as it takes, and reports that it waits.
"""

import asyncio
import sys
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, assert_never

from ottla.cli.arguments import AtOffset, AtTime, Beginning, End, StartingPoint
from ottla.cli.client_loop import run_client
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import say, write_output
from ottla.cli.partitions_text import partitions_text
from ottla.cli.records.decoding import Decoding
from ottla.cli.records.format import Decodings, Writer
from ottla.cli.records.output_table import OutputTable, output_table
from ottla.cli.records.pipe import OutputPipe
from ottla.cli.records.printed import PrintedRecords
from ottla.cli.records.unavailable import UnavailablePartitions
from ottla.cli.status_line import Progress
from ottla.client.broken_paths import with_remedy
from ottla.client.consumer.consumer import Consumer
from ottla.client.consumer.rebalance_listener import RebalanceListener
from ottla.client.consumer.record import ConsumerRecord
from ottla.common.record.filters import RecordFilter
from ottla.common.schemas.codec.framing import has_frames
from ottla.model.ids import TopicPartition
from ottla.model.wording import counted

RECORDS_AT_ONCE: Final = 10_000
"""Written with one system call, a few megabytes at most."""

DECODED_AT_ONCE: Final = 200
"""Decoded records are larger and slower, and a group's heartbeats must get their turn."""

WAIT_MS: Final = 1_000
"""How long to wait for records before looking whether the output still has a reader."""

WAIT_FOR_END_MS: Final = 50
"""Likewise, if the end may be reached without any: the marker of a transaction is the last thing in
most partitions that have transactions."""

RETRY_S: Final = 0.25
"""Between requests for partitions that have not started."""

IDLE_S: Final = 5.0
"""Between requests that show whether the other partitions are still available."""

FIRST_TIMEOUT_MS: Final = 2_000
"""For the first request, in which a leader that hangs delays all partitions."""

TIMEOUT_MS: Final = 10_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Reading:
    """What to read, from where to where, and how to write it."""

    topic: str
    partition: int | None
    """``None``: all, with those that are added later."""
    start: StartingPoint
    follow: bool
    records_max: int | None
    write: Writer
    prints_decoded: bool = False
    registry_url: str | None = None
    """``None``: the cluster's schema registry."""
    read_uncommitted: bool = False
    """Include the records of open and aborted transactions."""
    rack: str | None = None
    """The rack of this client."""
    group: str | None = None
    """Read as a member of it, from its committed offsets on."""
    wanted: RecordFilter = field(default_factory=RecordFilter)
    """Only matching records are printed."""
    output: Path | None = None
    """A file that gets the records as a table, instead of standard output."""
    columns: str = ""
    start_within_s: float = 30.0
    """How long to wait for a partition's first response: longer than a fail-over takes."""


def run_reading(reading: Reading, connection: Connection) -> int:
    """Read until the end, and return the exit status."""
    if reading.output is None:
        return run_client(_Reader(reading).run(connection))
    with output_table(reading.output, reading.columns) as table:
        return run_client(_Reader(reading, table).run(connection))


class _Reader:
    def __init__(self, reading: Reading, table: OutputTable | None = None) -> None:
        self._reading, self._table = reading, table
        self._decoding: Decoding | None = None
        self._progress = Progress("read")
        self._ends: dict[TopicPartition, int] = {}
        """End offsets of the partitions that are still being read; empty when following."""
        self._unstarted: set[TopicPartition] = set()
        self._unavailable = UnavailablePartitions()
        self._watching: asyncio.Task[None] | None = None
        self._pipe = OutputPipe()
        self._printed = PrintedRecords(self._pipe)

    async def run(self, connection: Connection) -> int:
        reading, wanted = self._reading, self._reading.wanted
        if reading.prints_decoded or wanted.needs_decoding:
            self._decoding = Decoding(connection, reading.registry_url)
        topics = (reading.topic,) if reading.partition is None and reading.group is None else ()
        options: dict[str, Any] = {"client_rack": reading.rack, "group_id": reading.group}
        if not isinstance(reading.start, End):
            options["auto_offset_reset"] = "earliest"
        if reading.read_uncommitted:
            options["isolation_level"] = "read_uncommitted"
        consumer = Consumer(
            *topics, bootstrap_servers=connection.servers, **options, **connection.options()
        )
        if reading.group is not None:
            consumer.delivered_records = self._printed
            consumer.subscribe(reading.topic, listener=_Membership(reading.group))
        async with consumer:
            await _check_partition(consumer, reading.topic, reading.partition or 0)
            if reading.group is not None:
                await self._copy_as_member(consumer)
                return 0
            if reading.partition is not None:
                consumer.assign([TopicPartition(reading.topic, reading.partition)])
            self._unstarted = consumer.assignment()
            if not isinstance(reading.start, End):
                consumer.pause(*self._unstarted)
            await self._start_available(consumer, connection, FIRST_TIMEOUT_MS)
            if isinstance(reading.start, End) and sys.stderr.isatty():
                say(
                    "Waiting for new records; press Ctrl-C to exit. (--from-beginning prints "
                    "existing records.)"
                )
            self._watching = asyncio.create_task(self._watch(consumer, connection))
            try:
                with nullcontext() if sys.stdout.isatty() else self._progress:
                    await self._copy(consumer)
            finally:
                self._watching.cancel()
                await asyncio.gather(self._watching, return_exceptions=True)
        return 0

    async def _watch(self, consumer: Consumer, connection: Connection) -> None:
        """Start partitions as they become available. Ends only by raising."""
        deadline_s = time.monotonic() + self._reading.start_within_s
        while True:
            await asyncio.sleep(RETRY_S if self._unstarted else IDLE_S)
            await self._start_available(consumer, connection, TIMEOUT_MS)
            is_last = self._unstarted and not self._ends and not self._reading.follow
            if is_last and time.monotonic() >= deadline_s:
                reasons = self._unavailable.text(self._unstarted)
                raise CommandError(
                    f"the output is incomplete: {len(self._unstarted):,} of "
                    f"{counted(len(consumer.assignment()), 'partition')} could not be read: "
                    f"{with_remedy(reasons, 'start the brokers that are down')}"
                )

    async def _start_available(
        self, consumer: Consumer, connection: Connection, timeout_ms: int
    ) -> None:
        asked_at_s = time.monotonic()
        wanted = consumer.assignment() if self._reading.follow else {*self._unstarted, *self._ends}
        ends, errors = await consumer._try_end_offsets(wanted, timeout_ms=timeout_ms)  # noqa: SLF001
        for error in errors.values():
            if not error.retriable and self._unstarted:
                raise error
        self._unavailable.update(errors, asked_at_s=asked_at_s, now_s=time.monotonic())
        if new := {each: end for each, end in ends.items() if each in self._unstarted}:
            await self._go_to_start(consumer, new, connection)
            self._unstarted -= new.keys()
            if not self._reading.follow and not self._reading.read_uncommitted:
                await _note_open_transactions(consumer, new, timeout_ms)

    async def _copy_as_member(self, consumer: Consumer) -> None:
        try:
            with nullcontext() if sys.stdout.isatty() else self._progress:
                await self._copy(consumer)
            self._printed.polled()  # a slow reader does not make the member overdue
            await self._pipe.wait_until_read()
        except asyncio.CancelledError:
            self._printed.interrupted()
            raise
        if self._pipe.is_reader_gone():
            raise CommandError(
                "the reader of the output exited before its end, so the last records are not "
                "committed; let it read to the end, and limit the records only with --max"
            )

    async def _go_to_start(
        self, consumer: Consumer, ends: Mapping[TopicPartition, int], connection: Connection
    ) -> None:
        starts = await self._starts(consumer, ends, connection)
        for partition, offset in starts.items():
            consumer.seek(partition, offset)
        if not self._reading.follow:
            ends = {each: end for each, end in ends.items() if starts[each] < end}
            self._ends |= ends
        consumer.resume(*ends)

    async def _starts(
        self, consumer: Consumer, ends: Mapping[TopicPartition, int], connection: Connection
    ) -> dict[TopicPartition, int]:
        """Return the offsets to seek to; none if the consumer starts there anyway."""
        start = self._reading.start
        match start:
            case End():
                return {}
            case Beginning():
                return await consumer.beginning_offsets(ends)
            case AtOffset():
                begins = await consumer.beginning_offsets(ends)
                if start.offset < 0:
                    bounds = {each: range(begins[each], ends[each]) for each in ends}
                    return await self._last_records(bounds, -start.offset, connection)
                if self._reading.partition is None:  # Each partition has its own range.
                    return {p: min(max(start.offset, begins[p]), ends[p]) for p in ends}
                return {each: _offset(start, each, begins[each], ends[each]) for each in ends}
            case AtTime():
                found = await consumer.offsets_for_times(dict.fromkeys(ends, start.timestamp_ms))
                return {
                    each: ends[each] if answer is None else answer.offset
                    for each, answer in found.items()
                }
            case _:
                assert_never(start)

    async def _last_records(
        self, bounds: Mapping[TopicPartition, range], count: int, connection: Connection
    ) -> dict[TopicPartition, int]:
        from ottla.client.admin.admin import Admin  # noqa: PLC0415 -- a fifth of the start
        from ottla.client.admin.logs import CHANGE_RETRY_S, Logs  # noqa: PLC0415

        reading = self._reading
        async with Admin(connection.servers, **connection.options()) as admin:
            logs = await Logs.of(admin, [reading.topic], retry_s=CHANGE_RETRY_S)
            starts = await logs.last_records(bounds, count, with_aborted=reading.read_uncommitted)
        logs.check()
        return starts

    async def _copy(self, consumer: Consumer) -> None:
        reading = self._reading
        left = reading.records_max
        while (reading.follow or self._ends or self._unstarted) and left != 0:
            if self._watching is not None and self._watching.done():
                self._watching.result()
            at_once = (
                RECORDS_AT_ONCE if left is None or reading.wanted else min(left, RECORDS_AT_ONCE)
            )
            taken = await consumer.getmany(
                timeout_ms=WAIT_MS if reading.follow else WAIT_FOR_END_MS, max_records=at_once
            )
            for partition, records in taken.items():
                async for piece, decodings in self._pieces(partition, records):
                    if self._table is not None and self._decoding is not None:
                        self._decoding.check_complete(piece, decodings, reading.wanted)
                    wanted = self._matching(piece, decodings)[:left]
                    size_bytes = self._write(wanted, decodings)
                    if reading.group is not None:
                        self._printed.printed(wanted, size_bytes=size_bytes, of_fetched=records)
                    left = None if left is None else left - len(wanted)
            if (reading.wanted or not taken) and left != 0 and self._pipe.is_reader_gone():
                raise BrokenPipeError
            for partition in taken or tuple(self._ends):
                await self._stop_at_end(consumer, partition)

    async def _pieces(
        self, partition: TopicPartition, fetched: list[ConsumerRecord]
    ) -> AsyncIterator[tuple[list[ConsumerRecord], Decodings]]:
        """Yield records with their decoded forms, while the group leaves us their partition."""
        records = self._before_end(partition, fetched)
        if self._decoding is None or not has_frames(records):
            if not self._was_revoked(partition):
                yield records, {}
            return
        for start in range(0, len(records), DECODED_AT_ONCE):
            piece = records[start : start + DECODED_AT_ONCE]
            await asyncio.sleep(0)
            decodings = await self._decoding.decode(piece)
            if self._was_revoked(partition):
                return
            yield piece, decodings

    def _was_revoked(self, partition: TopicPartition) -> bool:
        return self._reading.group is not None and not self._printed.has_fetched(partition)

    def _matching(
        self, records: list[ConsumerRecord], decodings: Decodings
    ) -> list[ConsumerRecord]:
        wanted = self._reading.wanted
        if not wanted:
            return records
        if decodings:
            return [each for each in records if decodings[each.offset].matches(each, wanted)]
        return [record for record in records if wanted.matches(record)]

    def _before_end(
        self, partition: TopicPartition, records: list[ConsumerRecord]
    ) -> list[ConsumerRecord]:
        end = self._ends.get(partition)
        if end is None or records[-1].offset < end:
            return records
        return [record for record in records if record.offset < end]

    async def _stop_at_end(self, consumer: Consumer, partition: TopicPartition) -> None:
        end = self._ends.get(partition)
        if end is not None and await consumer.position(partition) >= end:
            del self._ends[partition]
            consumer.pause(partition)

    def _write(self, records: list[ConsumerRecord], decodings: Decodings) -> int:
        """Return how many bytes went to standard output."""
        if self._table is not None:
            self._progress.advance(len(records), self._table.add(records, decodings))
            return 0
        content = self._reading.write(records, decodings if self._reading.prints_decoded else {})
        write_output(content)
        self._progress.advance(len(records), len(content))
        return len(content)


class _Membership(RebalanceListener):
    """Reports the assigned partitions, which the user cannot see until records arrive."""

    def __init__(self, group: str) -> None:
        self._group = group
        self._partitions: set[TopicPartition] = set()
        self._tell("joining, which can take a few seconds; press Ctrl-C to leave")

    async def on_partitions_assigned(self, partitions: Sequence[TopicPartition]) -> None:
        """See :class:`RebalanceListener`."""
        self._partitions.update(partitions)
        self._tell_partitions()

    async def on_partitions_revoked(self, partitions: Sequence[TopicPartition]) -> None:
        """See :class:`RebalanceListener`."""
        self._partitions.difference_update(partitions)
        self._tell_partitions()

    async def on_partitions_lost(self, partitions: Sequence[TopicPartition]) -> None:
        """See :class:`RebalanceListener`."""
        await self.on_partitions_revoked(partitions)

    def _tell_partitions(self) -> None:
        if self._partitions:  # if not, others have all of them, or we are leaving
            self._tell(f"reading {partitions_text(self._partitions)}")

    def _tell(self, text: str) -> None:
        if sys.stderr.isatty():
            say(f"Group {self._group}: {text}")


async def _note_open_transactions(
    consumer: Consumer, ends: Mapping[TopicPartition, int], timeout_ms: int
) -> None:
    session = consumer._session  # noqa: SLF001
    assert session is not None, "the consumer runs"
    if hidden := await session.behind_open_transactions(ends, timeout_ms=timeout_ms):
        say(
            f"Note: an open transaction hides the last records of {partitions_text(hidden)}; read "
            "again after it has ended, or add --read-uncommitted."
        )


async def _check_partition(consumer: Consumer, topic: str, partition: int) -> None:
    present = await consumer.partitions_for_topic(topic)
    if partition not in present:
        raise CommandError(
            f"topic {topic!r} has no partition {partition}: it has "
            f"{counted(len(present), 'partition')}, numbered from 0"
        )


def _offset(start: AtOffset, partition: TopicPartition, begin: int, end: int) -> int:
    if not begin <= start.offset <= end:
        raise CommandError(
            f"offset {start.offset} is out of range for {partition}; specify an offset from "
            f"{begin} to {end}, or --from-beginning"
        )
    return start.offset
