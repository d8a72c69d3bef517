"""A key index matches the stable records of its log, within its bounds, whatever happens."""

import asyncio
import random
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from ottla.cluster.serving.keys.index import IndexContext
from ottla.cluster.serving.keys.indexes import KeyIndexes
from ottla.cluster.serving.keys.sizes import KeyIndexSizes
from ottla.common.record.compression import Codec
from ottla.common.runtime.databases import open_database
from ottla.common.runtime.posix import PosixFileSystem
from ottla.common.runtime.system_clock import SystemClock
from ottla.model.errors import (
    DiskFullError,
    NotLeaderOrFollowerError,
    OffsetNotAvailableError,
    StorageError,
)
from ottla.model.replacing import replace
from ottla.storage.keys.entries import ALL_OFFSETS, Entry, digest
from ottla.storage.keys.index_file import Connections, IndexFile
from ottla.storage.keys.listing import FIRST_DIGEST
from tests.cluster.compactions import compactor_of, keys_in
from tests.cluster.world import ME, NO_BROKER, START_MS
from tests.storage.compacting import keyed
from tests.storage.world import marker
from tests.support import polling
from tests.support.seeds import seeds

SIZES = KeyIndexSizes(
    flush_entries=8, memory_entries=30, block_entries=3, open_files=2, interval_ms=2, retry_ms=2
)
COMPACTED = {
    "cleanup_policy": "compact",
    "delete_retention_ms": "0",
    "min_cleanable_dirty_ratio": "0.0",
}


async def until(condition):
    await polling.until(condition, timeout_s=60, interval_s=0.002)


class Indexed:
    """The indexes of a world's topic ``table``, with real files."""

    def __init__(self, world, directory):
        self.world, self.directory = world, directory
        self.rebuilds = []
        self.pages_max = 1_000_000

    async def create(self, sizes=SIZES, **settings):
        await self.world.create_topic("table", key_index="true", **settings)
        self.start(sizes)

    def start(self, sizes=SIZES):
        self.thread = ThreadPoolExecutor(1)
        self.connections = Connections(self._connect, open_max=sizes.open_files)
        hosted = self.world.replicas.partitions
        self.indexes = KeyIndexes(
            IndexContext(
                sizes=sizes,
                clock=SystemClock(),
                random=random.Random(),
                thread=self.thread,
                readers=self.world.readers,
                file_of=self._file_of,
                is_hosted=lambda each: hosted.get(each.topic_partition) is each,
                count_rebuild=lambda: self.rebuilds.append(1),
            )
        )
        self.partition = self.world.partition("table")
        self.index = self.indexes.of(self.partition)
        self.task = asyncio.create_task(self.indexes.run())

    async def stop(self):
        self.task.cancel()
        with suppress(asyncio.CancelledError):
            await self.task
        self.thread.shutdown()

    def _connect(self, path):
        connection = open_database(path)
        connection.execute("PRAGMA synchronous = OFF")
        connection.execute(f"PRAGMA max_page_count = {self.pages_max}").fetchall()
        return connection

    def _file_of(self, partition):
        directory = self.directory / partition.log.directory.name
        directory.mkdir(exist_ok=True)
        owner = f"{partition.topic_id} {partition.topic_partition}"
        return IndexFile(directory, owner, self.connections, PosixFileSystem(sync=False))

    @property
    def file(self):
        return self.directory / "table-0/key-index.sqlite"

    async def append(self, batch, number=0):
        partition = self.world.partition("table", number)
        end_offset = partition.append([batch], acks=-1).end_offset
        await self.world.flushed()
        await until(lambda: partition.high_watermark >= end_offset)

    async def put(self, *keys, value=b"v", number=0, **options):
        await self.append(keyed(*((key, value) for key in keys), at_ms=START_MS, **options), number)

    async def flush(self, *keys):
        """Write enough for a flush, and wait for it."""
        await self.put(*keys, *[b"filler"] * SIZES.flush_entries)
        await self.checkpointed()

    async def checkpointed(self):
        partition = self.partition
        await until(lambda: partition.key_index.checkpoint_offset == partition.log.log_end_offset)

    async def offset_of(self, key):
        await self.index.reach(self.partition.log.log_end_offset)
        [entry] = await self.index.latest([digest(key)])
        return None if entry is None or entry.is_deleted else entry.offset

    async def listed(self, start_offset):
        entries, start = {}, FIRST_DIGEST
        while start is not None:
            listed = await self.index.listed(start, start_offset=start_offset)
            entries, start = entries | listed.entries, listed.end
        return {
            k: it for k, it in entries.items() if it.offset >= start_offset and not it.is_deleted
        }

    async def roll(self):
        self.partition.log.roll(now_ms=START_MS)
        self.partition.sync()
        await self.world.flushed()

    async def compact(self):
        for _ in range(2):  # A tombstone is removed one pass after the records of its key.
            self.world.clock.passed_ms += 1_000
            await compactor_of(self.world).run_due()

    async def truncate(self, offset):
        await self.world.change_partition("table", 0, leader=NO_BROKER)
        await self.world.rounds.logs.release([self.partition.log])
        self.partition.log.truncate_to(offset, now_ms=START_MS)
        await self.world.change_partition("table", 0, leader=ME)


@pytest.fixture
async def table(world, tmp_path):
    indexed = Indexed(world, tmp_path)
    yield indexed
    await indexed.stop()


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(4, quick=2))
async def test_queries_match_the_log_through_flushes_merges_expiry_and_restarts(table, seed):
    draw, is_compacted, start, log = random.Random(seed), seed % 2, 0, []
    keys = [b"", b"long" * 20, *(b"%d" % number for number in range(40))]
    await table.create(cleanup_policy="compact,delete" if is_compacted else "delete")
    for step in range(1, 41):
        pairs = [
            (key, draw.choice([b"v", b"", None])) for key in draw.choices(keys, k=step % 14 + 1)
        ]
        await table.append(keyed(*pairs, at_ms=START_MS, codec=draw.choice(list(Codec))))
        log += pairs
        if step % 17 == 0:
            table.partition.delete_records_before(start := draw.randrange(start, len(log)))
        if step % 13 == 0:
            await table.stop()
            table.start()
        await table.index.reach(len(log))
        kept = list(enumerate(log))[start:]
        last = {key: Entry(offset, value is None) for offset, (key, value) in kept}
        for key, entry in zip(keys, await table.index.latest([*map(digest, keys)]), strict=True):
            if key not in last:
                assert entry is None or entry.offset < start
            else:
                assert entry == last[key] or (is_compacted and last[key].is_deleted and not entry)
        present = {digest(key): entry for key, entry in last.items() if not entry.is_deleted}
        assert await table.listed(start) == present
        for backwards in () if is_compacted else (False, True):
            key, limit = draw.choice(keys), draw.randrange(1, 8)
            offsets = range(start + draw.randrange(9), len(log) - draw.randrange(9))
            expected = sorted((at for at in offsets if log[at][0] == key), reverse=backwards)
            found = await table.index.history(
                digest(key), offsets, limit=limit, backwards=backwards
            )
            assert found == expected[:limit]
    await until(lambda: 0 < table.index.run_count <= 6)
    assert not table.rebuilds


async def test_batch_is_indexed_all_at_once(table):
    await table.create(KeyIndexSizes(interval_ms=2))
    await table.put(*[b"a"] * 5_000, value=b"v" * 20, codec=Codec.LZ4)
    found = [None]
    while found == [None]:
        await asyncio.sleep(0)
        found = await table.index.latest([digest(b"a")])
    assert found == [Entry(4_999, is_deleted=False)]


async def test_open_and_aborted_transactions_are_not_indexed(table):
    await table.create()
    await table.put(b"a")
    await table.put(b"a", producer=1, transactional=True)
    await table.put(b"b", producer=2, transactional=True)
    await table.append(marker(producer=2, aborted=False))
    await table.index.reach(1)
    assert table.index.end_offset == 1
    await table.append(marker(producer=1, aborted=True))
    assert [await table.offset_of(key) for key in (b"a", b"b")] == [0, 2]


async def test_compaction_waits_for_the_checkpoint_which_a_quiet_topic_advances(table):
    await table.create(**COMPACTED)
    await table.stop()
    await table.put(b"a", b"a")
    await table.roll()
    await table.compact()
    assert len(keys_in(table.world)) == 2
    table.start()
    await table.checkpointed()
    await table.compact()
    assert keys_in(table.world) == [(1, b"a")]


async def test_older_file_does_not_revive_a_key_whose_tombstone_is_gone(table, tmp_path):
    await table.create(**COMPACTED)
    await table.flush(b"a")
    await table.stop()
    shutil.copy(table.file, tmp_path / "older")
    table.start()
    await table.put(b"a", value=None)
    await table.flush()
    await table.roll()
    await table.compact()
    assert [key for _, key in keys_in(table.world)] == [b"filler"]
    await table.stop()
    shutil.copy(tmp_path / "older", table.file)
    table.start()
    with pytest.raises(OffsetNotAvailableError, match="being rebuilt"):
        await table.index.latest([digest(b"a")])
    assert await table.offset_of(b"a") is None


async def test_query_that_finds_damage_fails_and_starts_a_rebuild(table):
    await table.create()
    await table.flush(b"a")
    await table.stop()
    table.file.write_bytes(table.file.read_bytes().replace(digest(b"a"), digest(b"b")))
    table.start()
    with pytest.raises(OffsetNotAvailableError):
        await table.offset_of(b"a")
    assert (await table.offset_of(b"a"), await table.offset_of(b"b")) == (0, None)


@pytest.mark.parametrize("is_running", [True, False])
async def test_truncation_of_indexed_records_rebuilds_the_index(table, is_running):
    await table.create()
    await table.flush(b"a")
    if not is_running:
        await table.stop()
    await table.truncate(0)
    await table.put(*[b"b"] * 20)
    if not is_running:
        table.start()
    assert (await table.offset_of(b"a"), await table.offset_of(b"b")) == (None, 19)


async def test_truncation_after_the_indexed_records_keeps_the_index(table):
    await table.create()
    await table.flush(b"a")
    await table.put(b"a", producer=1, transactional=True)
    await table.truncate(table.index.end_offset)
    assert (await table.offset_of(b"a"), table.rebuilds) == (0, [])


async def test_expired_entries_are_swept_and_return_if_a_crash_undoes_the_expiry(table):
    await table.create()
    await table.flush(b"a")
    table.partition.delete_records_before(table.index.end_offset)
    await until(lambda: table.index.run_count == 0)
    assert await table.index.history(digest(b"a"), ALL_OFFSETS, limit=1, backwards=False) == []
    await table.stop()
    table.partition.log.log_start_offset = 0
    table.start()
    assert await table.offset_of(b"a") == 0


async def test_merge_with_the_oldest_run_drops_tombstones(table):
    await table.create(**COMPACTED)
    await table.put(*[b"a"] * 8)
    await table.checkpointed()
    await table.put(*[b"a"] * 8, value=None)
    await until(lambda: table.index.run_count == 0)
    assert await table.offset_of(b"a") is None


@pytest.mark.extended
async def test_file_does_not_grow_while_the_same_keys_are_overwritten(table):
    await table.create(replace(SIZES, block_entries=164), **COMPACTED)
    for _ in range(20):
        await table.flush(*(b"%d" % number for number in range(160)))
        await until(lambda: table.index.run_count == 1)
    assert table.partition.key_index.size_bytes <= 15 * 4096  # 60 blocks were written


@pytest.mark.parametrize("is_known", [True, False])
async def test_full_disk_bounds_memory_is_reported_and_needs_no_rebuild(table, is_known):
    await table.create(replace(SIZES, lag_offsets=1))
    await table.stop()
    for _ in range(10):
        await table.put(b"a", b"b", b"c", b"d")
    if is_known:
        table.world.directory.fail(DiskFullError("the disk is full"))
    else:
        table.pages_max = 1
    table.start(replace(SIZES, lag_offsets=1))
    with pytest.raises(StorageError, match=r"cannot be built: .* is full"):
        await table.index.reach(40)
    await table.index.room()
    assert table.index.unflushed_entries == 2 * SIZES.flush_entries
    assert "is full" in table.partition.key_index.failure
    table.pages_max = 1_000
    table.world.directory.has_room()
    await until(lambda: table.index.end_offset == 40 and not table.partition.key_index.failure)
    assert (await table.offset_of(b"d"), table.rebuilds) == (39, [])


async def test_writer_waits_for_an_index_that_lags(table):
    await table.create()
    await table.stop()
    await table.put(*[b"a"] * 6)
    table.start(replace(SIZES, lag_offsets=5))
    await table.index.room()
    assert table.index.end_offset == 6


async def test_many_partitions_share_one_budget_of_memory_and_open_files(table):
    await table.create(partitions=20)
    indexes = [table.indexes.of(table.world.partition("table", number)) for number in range(20)]
    for number, index in enumerate(indexes):
        await table.put(*[b"a"] * 7, number=number)
        await index.reach(7)
    await until(lambda: sum(each.unflushed_entries for each in indexes) <= SIZES.memory_entries)
    for index in indexes:
        assert await index.latest([digest(b"a")]) == [Entry(6, is_deleted=False)]
    assert len(list(table.directory.glob("*/*-wal"))) == SIZES.open_files


async def test_deletion_fails_waiting_requests_and_a_new_topic_inherits_nothing(table):
    await table.create()
    await table.flush(b"a")
    waiting = asyncio.create_task(table.index.reach(100))
    await table.world.delete_topic("table")
    with pytest.raises(NotLeaderOrFollowerError):
        await waiting
    await table.world.create_topic("table", key_index="true")
    await table.put(*[b"b"] * 20)
    table.partition = table.world.partition("table")
    table.index = table.indexes.of(table.partition)
    assert await table.offset_of(b"a") is None


async def test_index_that_is_enabled_later_starts_without_a_request(world):
    needed = []
    world.replicas.index_needed = needed.append
    await world.create_topic("table")
    await world.alter_topic("table", key_index="true")

    assert needed == [world.partition("table")]
    assert needed[0].key_index.checkpoint_offset == 0
