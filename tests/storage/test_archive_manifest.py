"""A manifest answers as a plain list of its chunks would, and a change costs little at any size."""

import asyncio
import tracemalloc
from itertools import accumulate, pairwise

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ottla.cluster.replicas.archive.building import next_version
from ottla.model.archive import ARCHIVED_EPOCHS_MAX, Archive, ArchiveEntry
from ottla.model.limits import KIB, MIB
from ottla.model.replacing import replace
from ottla.storage.chunks.manifest import (
    PAGE_ENTRIES,
    chunk_at,
    chunks,
    covering,
    decode_page,
    first_kept,
)
from ottla.storage.chunks.names import ObjectNames, parse_name

EMPTY = Archive(start_offset=0, end_offset=0)


def entry(start, end, *, size_bytes=1, time_ms=0, height=0):
    return ArchiveEntry(
        name=ObjectNames(10**6, 99, "f" * 16).next(start, f"{height}.log"),
        size_bytes=size_bytes,
        crc32c=2**32 - 1,
        height=height,
        start_offset=start,
        end_offset=end,
        records=end - start,
        chunk_bytes=size_bytes,
        max_timestamp_ms=time_ms,
        first_record_ms=time_ms,
        newest_ms=time_ms,
    )


class Stored:
    """An archive whose garbage is deleted at once."""

    def __init__(self, page_entries=PAGE_ENTRIES):
        self.archive, self.objects, self.page_entries = EMPTY, {}, page_entries
        self.loads = self.written_bytes = 0

    async def load(self, page):
        self.loads += 1
        return decode_page(self.objects[page.name])

    async def change(self, new=(), *, start_offset=0, epochs=()):
        before = replace(self.archive, start_offset=max(self.archive.start_offset, start_offset))
        names = ObjectNames(before.version + 1, 0, "unique")
        change = await next_version(
            before, new, epochs=epochs, names=names, load=self.load, page_entries=self.page_entries
        )
        self.objects |= {each.name: b"" for each in new}
        self.objects |= {page.entry.name: page.content for page in change.pages}
        self.written_bytes += sum(len(page.content) for page in change.pages)
        self.archive = change.archive
        await self.delete(change)

    async def delete(self, change):
        for name in await self.names_below(change.dropped):
            del self.objects[name]
        for page in change.replaced:
            del self.objects[page.name]

    async def names_below(self, entries):
        names = [each.name for each in entries]
        for page in (each for each in entries if each.height):
            names += await self.names_below(await self.load(page))
        return names


@pytest.mark.extended
@settings(max_examples=60, deadline=None)
@given(st.data())
def test_manifest_agrees_with_a_list_of_its_chunks_and_leaves_no_garbage(data):
    async def run():
        stored, expected = Stored(page_entries=data.draw(st.integers(2, 4))), []
        for _ in range(data.draw(st.integers(1, 8))):
            archive = stored.archive
            lengths = data.draw(st.lists(st.integers(1, 3), min_size=1, max_size=20))
            new = [
                entry(*span, size_bytes=span[1] % 5, time_ms=span[0] * 7 % 23)
                for span in pairwise(accumulate(lengths, initial=archive.end_offset))
            ]
            start = data.draw(st.integers(archive.start_offset, archive.end_offset))
            await stored.change(new, start_offset=start)
            expected = [each for each in (*expected, *new) if each.end_offset > start]
            assert sorted(stored.objects) == sorted(
                await stored.names_below([stored.archive.manifest])
            )
        await compare(stored, expected)

    async def compare(stored, expected):
        root, load = stored.archive.manifest, stored.load
        assert [each async for each in chunks(root, load)] == expected
        assert stored.archive.size_bytes == sum(each.size_bytes for each in expected)
        first, last = sorted(data.draw(st.integers(0, root.end_offset)) for _ in range(2))
        within = [
            e for e in expected if e.end_offset > first and e.start_offset < last and first < last
        ]
        found = [each async for each in covering(root, range(first, last), load)]
        assert sum(each.records for each in found) == sum(each.records for each in within)
        holding = [each for each in expected if each.start_offset <= first < each.end_offset]
        assert await chunk_at(root, first, load) == next(iter(holding), None)

        time_ms, excess_bytes = data.draw(st.integers(-1, 24)), data.draw(st.integers(-1, 30))
        late = chunks(root, load, from_offset=first, where=lambda e: e.max_timestamp_ms >= time_ms)
        assert [each async for each in late] == [
            each
            for each in expected
            if each.end_offset > first and each.max_timestamp_ms >= time_ms
        ]
        kept = await first_kept(
            root, load, now_ms=24, expired_before_ms=time_ms, excess_bytes=excess_bytes
        )
        for each in expected:
            if each.newest_ms >= time_ms and each.size_bytes > excess_bytes:
                assert kept == each.start_offset
                return
            excess_bytes -= each.size_bytes
        assert kept == root.end_offset

    asyncio.run(run())


class Huge(Stored):
    """Begins with so many chunks of 8 MiB, whose pages are computed when they are loaded."""

    OFFSETS = 10_000

    def __init__(self, count):
        super().__init__()
        root, first = [], 0
        for height in reversed(range(5)):
            while first + PAGE_ENTRIES**height <= count:
                root.append(self.tree(first, height))
                first += PAGE_ENTRIES**height
        self.root = root
        manifest = replace(
            self.tree(0, 9), end_offset=count * self.OFFSETS, chunk_bytes=count * 8 * MIB
        )
        self.archive = replace(EMPTY, end_offset=manifest.end_offset, manifest=manifest)

    def tree(self, first, height):
        end = first + PAGE_ENTRIES**height
        size_bytes = (end - first) * 8 * MIB
        return entry(
            first * self.OFFSETS,
            end * self.OFFSETS,
            size_bytes=size_bytes,
            time_ms=end,
            height=height,
        )

    async def load(self, page):
        if page.name in self.objects:
            return await super().load(page)
        self.loads += 1
        if page.height == 9:
            return self.root
        first, step = page.start_offset // self.OFFSETS, PAGE_ENTRIES ** (page.height - 1)
        return [self.tree(first + n * step, page.height - 1) for n in range(PAGE_ENTRIES)]

    async def delete(self, change):
        """The collector does that later, a page at a time."""

    async def add_segment(self):
        """Upload a gigabyte, and expire one."""
        archive, first = self.archive, self.archive.end_offset // self.OFFSETS
        start = await first_kept(
            archive.manifest, self.load, now_ms=0, expired_before_ms=-1, excess_bytes=1024 * MIB
        )
        await self.change([self.tree(first + n, 0) for n in range(128)], start_offset=start)


@pytest.mark.extended
async def test_new_segment_in_an_archive_of_10_tb_costs_little_time_memory_and_bytes():
    """The pages that are loaded and written are all the work that there is."""
    huge = Huge(10**13 // (8 * MIB) + 1)
    costs = []
    for _ in range(40):
        huge.loads = huge.written_bytes = 0
        tracemalloc.start()
        await huge.add_segment()
        costs.append((huge.loads, huge.written_bytes, tracemalloc.get_traced_memory()[1]))
        tracemalloc.stop()

    loads, written_bytes, memory_bytes = map(max, zip(*costs, strict=True))
    assert huge.archive.size_bytes > 10**13
    assert loads <= 10
    assert written_bytes < 200 * KIB
    assert memory_bytes < 1 * MIB
    huge.loads = 0
    assert await chunk_at(huge.archive.manifest, huge.archive.end_offset // 2, huge.load)
    assert huge.loads <= 4


async def test_archive_keeps_the_leader_epochs_of_its_offsets():
    stored = Stored()
    await stored.change([entry(0, 30)], epochs=[(1, 0), (2, 10), (4, 20), (5, 30)])
    assert stored.archive.epochs == ((1, 0), (2, 10), (4, 20))

    await stored.change([entry(30, 50)], start_offset=15, epochs=[(4, 25), (5, 30), (6, 50)])
    assert stored.archive.epochs == ((2, 15), (4, 20), (5, 30))

    await stored.change([entry(50, 500)], epochs=[(n, n) for n in range(50, 500)])
    assert stored.archive.epochs == tuple((n, n) for n in range(500))[-ARCHIVED_EPOCHS_MAX:]


def test_name_tells_its_offset_version_and_epoch_also_after_an_interrupted_write():
    name = ObjectNames(700, 3, "abc").next(12, "log")

    assert parse_name(name) == parse_name(f"{name}.1f-0.tmp") == (12, 700, 3)
    assert parse_name("000002/notes.txt") is None
