"""The broker's handle on its upload process recovers from every way in which a job ends."""

import asyncio
from uuid import UUID

import msgspec
import pytest

from ottla.cluster.replicas.archive.cutting import ErasureJob
from ottla.cluster.replicas.archive.process import UploadProcess
from ottla.cluster.replicas.archive.worker import GIVE_WAY, JobEnded, Report
from ottla.common.erasing.decoding import StoredSchemas
from ottla.common.erasing.partition_erasures import PartitionErasures
from ottla.common.runtime.idle_class import StarvedError
from ottla.model.image import TopicImage
from ottla.model.replacing import replace
from simulation.loop import now_ms
from tests.cluster.replicas.archive.test_cutting import job_for
from tests.cluster.world import partition
from tests.support.batches import batch
from tests.support.erasure_values import erasure_of
from tests.support.virtual_time import in_virtual_time


@pytest.mark.slow
async def test_job_that_is_given_up_leaves_no_report_for_the_next(tmp_path):
    job, taken = job_for(tmp_path, [batch()] * 9), []
    process = UploadProcess(str(tmp_path / "store"), gives_way=False)

    try:
        ends = [await process.run(job, taken.append)]
        ends += [await process.run(job, lambda chunk: not taken.append(chunk)) for _ in range(2)]
    finally:
        await process.stop()

    starts = [each.start_offset for each in taken]
    assert (ends, starts[0], taken[-1].end_offset) == ([JobEnded()] * 3, 0, 9)
    assert starts[1:] == sorted(set(starts)) * 2


@pytest.mark.slow
async def test_process_replaces_only_the_chunk_with_an_erased_record(tmp_path):
    job = job_for(tmp_path, [batch(key=b"ann"), batch(key=b"bob")])
    topic = TopicImage(topic_id=UUID(int=1), name="web", partitions=(partition(),), configs={})
    erasures = PartitionErasures(
        (erasure_of("e", topic, [b"ann"], end_offset=2),), UUID(int=1), 0, StoredSchemas()
    )
    process, old, new = UploadProcess(str(tmp_path / "store"), gives_way=False), [], []

    try:
        await process.run(replace(job, chunk_bytes=1), lambda chunk: not old.append(chunk))
        erasure_job = ErasureJob(
            chunks=tuple(old),
            erasures=erasures,
            directory=job.directory,
            version=2,
            leader_epoch=0,
            unique="erased",
        )
        end = await process.run(erasure_job, lambda chunk: not new.append(chunk))
    finally:
        await process.stop()

    assert (end, new[0].offsets, new[0].records, new[1]) == (JobEnded(), range(1), 0, old[1])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("location", "stall_ms", "failure"),
    [("nothing://", 60_000, "exited with status"), ("", 0, "made no progress for 0 s")],
)
async def test_process_that_exits_or_stalls_is_reported(tmp_path, location, stall_ms, failure):
    process = UploadProcess(location or str(tmp_path / "store"), stall_ms=stall_ms)

    end = await process.run(job_for(tmp_path, [batch()]), bool)

    assert (failure in end.failure, end.is_of_log) == (True, False)
    assert "None" not in end.failure


DONE = msgspec.json.encode(Report(end=JobEnded())) + b"\n"


class Child:
    """Returns or raises its next line, and hangs if there is none."""

    def __init__(self, command, lines):
        self.gives_way, self.returncode, self._lines = GIVE_WAY in command, None, lines

    def send(self, _line):
        assert self.returncode is None

    async def read_line_unless_starved(self):
        line = self._lines.pop(0) if self._lines else await asyncio.Future()
        if isinstance(line, Exception):
            raise line
        return line

    async def kill(self, **_):
        self.returncode = -9


def scripted(*lines):
    children, left = [], list(lines)

    async def start(command):
        children.append(Child(command, left))
        return children[-1]

    return UploadProcess("store", stall_ms=5_000, start=start), children


async def test_starved_process_is_replaced_by_one_that_competes_until_the_work_is_done():
    process, children = scripted(StarvedError(), DONE, DONE, DONE)

    ends = [await process.run({}, bool) for _ in range(3)]
    await process.stop()
    await process.run({}, bool)

    assert ends == [JobEnded(is_starved=True), JobEnded(), JobEnded()]
    assert [each.gives_way for each in children] == [True, False, True]
    assert [each.returncode for each in children] == [-9, -9, None]


async def test_process_that_has_exited_between_jobs_is_replaced():
    process, children = scripted(DONE, DONE)
    await process.run({}, bool)
    children[0].returncode = 1

    assert (await process.run({}, bool), len(children)) == (JobEnded(), 2)


@pytest.mark.parametrize(
    ("lines", "failure", "at_ms"),
    [([DONE[:-1]], "exited with status -9", 0), ([], "no progress for 5 s", 5_000)],
)
@in_virtual_time
async def test_process_without_a_whole_report_is_killed(lines, failure, at_ms):
    process, children = scripted(*lines)

    assert failure in (await process.run({}, bool)).failure
    assert (children[0].returncode, now_ms()) == (-9, at_ms)


async def test_process_that_cannot_start_fails_the_job():
    async def start(_command):
        raise OSError("no memory")

    end = await UploadProcess("store", start=start).run({}, bool)

    assert end == JobEnded(failure="the upload process could not be started: no memory")
