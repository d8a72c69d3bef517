"""A backup waits only once for unreadable records, and finds their end with few reads."""

import asyncio

import pytest

from ottla.model.errors import OffsetNotAvailableError, RequestTimedOutError
from ottla.tools.backup.leaders import Leaders
from ottla.tools.backup.reading import ARCHIVE_WAIT_MS, LogReader, Patience, UnreadableError
from simulation.loop import now_ms
from tests.support.virtual_time import in_virtual_time
from tests.tools.backup.scripted import TIMEOUT_MS, WEB, Scripted

ARCHIVED_END, END = 5, 32


class Cluster(Scripted):
    def __init__(self, unreadable=(), *, hangs=False, patience_ms=TIMEOUT_MS):
        super().__init__()
        self.write(*range(END))
        self.unreadable[WEB], self.hangs, self.delay_s = unreadable, hangs, 0
        self.patience = Patience(patience_ms)
        self.reader = LogReader(Leaders(self), self.patience, WEB, ARCHIVED_END)

    async def call_at(self, address, method, request):
        await asyncio.sleep(self.delay_s)
        return await super().call_at(address, method, request)

    async def fail_to_fetch(self, reason):
        with pytest.raises(UnreadableError, match=reason):
            await self.reader.fetch(0, max_bytes=1)


@pytest.mark.parametrize(("patience_ms", "wait_ms"), [(1, ARCHIVE_WAIT_MS), (0, 0)])
@in_virtual_time
async def test_fetch_waits_for_downloads_while_any_time_is_left(patience_ms, wait_ms):
    cluster = Cluster(patience_ms=patience_ms)

    await cluster.reader.fetch(0, max_bytes=1)

    assert [each.max_wait_ms for each in cluster.requests("fetch")] == [wait_ms]


@pytest.mark.parametrize(
    ("hangs", "reason", "left_ms"), [(False, "bad sector", TIMEOUT_MS), (True, "downloaded", 0)]
)
@in_virtual_time
async def test_only_the_first_failure_is_retried(hangs, reason, left_ms):
    cluster = Cluster({0}, hangs=hangs)

    for _ in range(2):
        await cluster.fail_to_fetch(reason)
        assert (now_ms(), cluster.patience.archive_left_ms) == (TIMEOUT_MS, left_ms)


@in_virtual_time
async def test_slow_storage_errors_use_up_the_time_for_the_archive():
    cluster = Cluster({0})
    await cluster.fail_to_fetch("bad sector")
    cluster.delay_s = 1

    await cluster.fail_to_fetch("bad sector")

    assert cluster.patience.archive_left_ms == TIMEOUT_MS - 1_000


@in_virtual_time
async def test_truncated_log_is_not_taken_for_a_download():
    with pytest.raises(OffsetNotAvailableError, match=f"web-0 ends at offset {END}"):
        await Cluster().reader.fetch(END, max_bytes=1)


@pytest.mark.parametrize(
    ("offset", "error"), [(ARCHIVED_END - 1, UnreadableError), (ARCHIVED_END, RequestTimedOutError)]
)
@in_virtual_time
async def test_timeout_makes_only_archived_records_unreadable(offset, error):
    with pytest.raises(error):
        await Cluster({offset}, hangs=True).reader.records(range(offset, END))


@in_virtual_time
async def test_only_local_records_are_counted_once_the_archive_has_timed_out():
    reader = Cluster(patience_ms=0).reader

    assert await reader.records(range(ARCHIVED_END, END)) == END - ARCHIVED_END
    with pytest.raises(UnreadableError, match="the archive does not respond"):
        await reader.records(range(ARCHIVED_END - 1, END))


@pytest.mark.parametrize(
    ("unreadable", "probes"),
    [
        (range(8, 9), [9]),
        (range(8, 19), [9, 10, 12, 16, 24, 20, 18, 19]),
        (range(END - 2, END), [END - 1]),
        (range(END - 1, END), []),
    ],
)
@in_virtual_time
async def test_search_doubles_its_steps_and_then_bisects(unreadable, probes):
    cluster = Cluster(unreadable, hangs=True, patience_ms=0)

    assert await cluster.reader.next_readable(range(unreadable.start, END)) == unreadable.stop
    assert [each.partitions[0].offset for each in cluster.requests("fetch")] == probes


@pytest.mark.parametrize(("readable", "found"), [({ARCHIVED_END}, ARCHIVED_END), (set(), END)])
@in_virtual_time
async def test_search_tries_the_end_of_the_archive(readable, found):
    cluster = Cluster(set(range(END)) - readable)

    assert await cluster.reader.next_readable(range(END)) == found
