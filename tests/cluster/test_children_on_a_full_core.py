"""Compaction and uploads make progress on a core that another process fills, also in small jobs."""

import asyncio
import os
import subprocess
import sys

import pytest

from ottla.cluster.replicas.archive.process import UploadProcess
from ottla.cluster.replicas.archive.worker import JobEnded
from ottla.cluster.replicas.compaction.messages import JobFinished, JobStarved
from ottla.cluster.replicas.compaction.process import CompactionProcess
from tests.cluster.compactions import job_in
from tests.cluster.replicas.archive.test_cutting import job_for
from tests.support.batches import batch

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(sys.platform != "linux", reason="other systems have no idle class"),
]


@pytest.fixture(autouse=True)
def full_core():
    cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {min(cores)})
    with subprocess.Popen([sys.executable, "-c", "while True: pass"]) as spinning:
        yield
        spinning.kill()
    os.sched_setaffinity(0, cores)


async def test_starved_compaction_is_replaced_by_one_that_competes(tmp_path):
    process, keys = CompactionProcess(), [b"%d" % number for number in range(3_000)]

    async def outcome(*, gives_way):
        job = job_in(tmp_path, keys=keys, next_offset=len(keys), gives_way=gives_way)
        return [type(report) async for report in process.run(job)][-1]

    async with asyncio.timeout(55):
        while (last := await outcome(gives_way=True)) is JobFinished:
            pass
        assert (last, await outcome(gives_way=False)) == (JobStarved, JobFinished)
    await process.stop()


async def test_starved_upload_is_replaced_by_one_that_competes(tmp_path, tmp_path_factory):
    process = UploadProcess(str(tmp_path_factory.mktemp("archive")))
    job = job_for(tmp_path, [batch()] * 3_000)

    async with asyncio.timeout(55):
        while (end := await process.run(job, lambda _: True)) == JobEnded():
            pass
        assert end.is_starved
        assert await process.run(job, lambda _: True) == JobEnded()
    await process.stop()
