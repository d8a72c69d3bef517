"""An upload overlaps reading and storing within a bound, and reports its progress at once."""

import io
import os
from contextlib import redirect_stdout

import msgspec
import pytest

from ottla.cluster.replicas.archive.cutting import PUTS_AT_ONCE, upload
from ottla.cluster.replicas.archive.worker import JobEnded, Report, _work
from ottla.cluster.replicas.compaction.worker import OrphanedError
from ottla.common.runtime.objects import StoreUnavailableError
from ottla.common.runtime.posix import PosixFileSystem
from ottla.model.errors import CorruptMessageError
from ottla.model.limits import MIB
from simulation.loop import let_pass
from tests.cluster.replicas.archive.test_cutting import job_for
from tests.support.batches import batch
from tests.support.virtual_time import in_virtual_time

SIZE = len(batch())


class Store:
    """Each put takes the next of the given durations; it fails if that is ``None``."""

    def __init__(self, *durations_ms):
        self._durations_ms = iter(durations_ms)
        self.in_progress, self.steps = [], []
        self.in_progress_max = 0

    async def put(self, name, _content):
        self.steps.append("put")
        self.in_progress.append(name)
        self.in_progress_max = max(self.in_progress_max, len(self.in_progress))
        try:
            if (duration_ms := next(self._durations_ms, 0)) is None:
                await let_pass(1)
                raise StoreUnavailableError("unavailable")
            if duration_ms:
                await let_pass(duration_ms)
        finally:
            self.in_progress.remove(name)

    async def take(self, job):
        options = {"file_system": PosixFileSystem(), "store": self, "has_read": self.steps.append}
        async for chunk in upload(job, **options):
            self.steps.append(f"stored to {chunk.end_offset}")


def chunk_per_batch(directory, count):
    return job_for(directory, [batch()] * count, chunk_bytes=SIZE)


@in_virtual_time
async def test_each_read_and_each_stored_chunk_is_reported_before_the_next_read(tmp_path):
    store = Store()

    await store.take(chunk_per_batch(tmp_path, 2))

    assert store.steps == [SIZE, "put", "stored to 1", SIZE, "put", "stored to 2"]


@in_virtual_time
async def test_slow_store_gets_a_bounded_number_of_puts_at_once(tmp_path):
    store = Store(*[10] * (2 * PUTS_AT_ONCE))

    await store.take(chunk_per_batch(tmp_path, 2 * PUTS_AT_ONCE))

    assert store.in_progress_max == PUTS_AT_ONCE


@in_virtual_time
async def test_failed_put_cancels_the_later_ones(tmp_path):
    store = Store(None, 1_000, 1_000)

    with pytest.raises(StoreUnavailableError):
        await store.take(chunk_per_batch(tmp_path, 3))
    await let_pass(1)

    assert (store.in_progress_max, store.in_progress) == (3, [])


@pytest.mark.parametrize("left_bytes", [0, 10, SIZE - 1])
@in_virtual_time
async def test_truncated_segment_is_reported_with_its_path_and_offset(tmp_path, left_bytes):
    job = chunk_per_batch(tmp_path, 2)
    os.truncate(tmp_path / f"{0:020}.log", SIZE + left_bytes)

    with pytest.raises(CorruptMessageError, match=r"0\.log has no valid batch at offset 1"):
        await Store().take(job)


# --- A job of the upload process ---


@pytest.fixture
def large_job(tmp_path):
    """Large enough for the process to check on its parent."""
    return job_for(tmp_path, [batch(bytes(MIB))])


@in_virtual_time
async def test_job_flushes_a_line_for_each_stored_chunk(large_job):
    sent = io.BytesIO()
    with io.TextIOWrapper(io.BufferedWriter(sent)) as output, redirect_stdout(output):
        end = await _work(large_job, Store(), os.getppid())
        line, rest = sent.getvalue().split(b"\n")

    assert (end, rest) == (JobEnded(), b"")
    assert msgspec.json.decode(line, type=Report).chunk.end_offset == 1


@in_virtual_time
async def test_job_is_given_up_when_its_broker_has_exited(large_job):
    with pytest.raises(OrphanedError):
        await _work(large_job, Store(), os.getppid() + 1)
