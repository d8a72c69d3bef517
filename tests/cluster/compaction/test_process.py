"""The process that compacts does its jobs on real files, and leaves nothing behind when it dies."""

from __future__ import annotations

import os
import signal
import sys
from pathlib import Path

import pytest

from ottla.cluster.compaction.messages import (
    CompactionJob,
    DamageFound,
    GroupCompacted,
    JobFailed,
    JobFinished,
    KeysRead,
    Report,
)
from ottla.cluster.compaction.process import CompactionProcess
from ottla.cluster.compaction.worker import (
    STARVED_AFTER_NS,
    OrphanedError,
    Pace,
    Share,
    Spent,
    StarvedError,
)
from tests.cluster.compactions import LOG, job_in


async def reports_of(process: CompactionProcess, job: CompactionJob) -> list[Report]:
    return [report async for report in process.run(job)]


async def test_jobs_are_done_one_after_another(tmp_path: Path) -> None:
    process = CompactionProcess()
    for _ in range(2):
        job = job_in(tmp_path)

        reports = await reports_of(process, job)

        size_bytes = (tmp_path / f"{LOG}.cleaned").stat().st_size
        assert reports == [
            KeysRead(end_offset=3),
            GroupCompacted(number=0, size_bytes=size_bytes, is_new=True),
            JobFinished(offset=3, horizon_ms=None),
        ]
        assert size_bytes < job.groups[0][0].size_bytes
    await process.stop()


async def test_damage_is_reported(tmp_path: Path) -> None:
    process = CompactionProcess()

    (report,) = await reports_of(process, job_in(tmp_path, next_offset=9))

    assert isinstance(report, DamageFound)
    assert report.damage.offset == 3
    await process.stop()


async def test_missing_segment_fails_the_job_and_not_the_process(tmp_path: Path) -> None:
    process = CompactionProcess()
    job = job_in(tmp_path)
    (tmp_path / LOG).unlink()

    assert [type(report) for report in await reports_of(process, job)] == [JobFailed]
    assert len(await reports_of(process, job_in(tmp_path))) == 3
    await process.stop()


async def test_process_that_was_killed_is_started_again(tmp_path: Path) -> None:
    process = CompactionProcess()
    reports: list[Report] = []
    async for report in process.run(job_in(tmp_path)):
        reports.append(report)
        if isinstance(report, GroupCompacted):
            assert process._process is not None
            os.kill(process._process.pid, signal.SIGKILL)

    assert isinstance(reports[-1], JobFailed)
    assert len(await reports_of(process, job_in(tmp_path))) == 3
    await process.stop()


def test_pace_is_kept_on_average() -> None:
    slept: list[float] = []
    pace = Pace(1 << 20, is_orphaned=lambda: False, clock=lambda: sum(slept), sleep=slept.append)

    for _ in range(80):
        pace.has_read(1 << 17)

    assert sum(slept) == pytest.approx(10)


def test_work_ends_with_the_broker() -> None:
    pace = Pace(1e300, is_orphaned=lambda: True)

    with pytest.raises(OrphanedError):
        pace.has_read(1 << 20)


@pytest.mark.skipif(sys.platform != "linux", reason="other systems have no such class")
async def test_process_leaves_processors_to_others_if_it_is_told_to(tmp_path: Path) -> None:
    process = CompactionProcess()
    for gives_way in (False, True, True, False):
        async for _ in process.run(job_in(tmp_path, gives_way=gives_way)):
            assert process._process is not None
            scheduler = os.sched_getscheduler(process._process.pid)
            assert (scheduler == os.SCHED_IDLE) is gives_way
    await process.stop()


def test_job_is_starved_that_gets_less_than_a_quarter_of_a_processor() -> None:
    second = STARVED_AFTER_NS // 2
    spent = [Spent(0, 0), Spent(1, second), Spent(second, 3 * second), Spent(second, 6 * second)]
    share = Share(iter(spent).__next__)

    share.check()
    share.check()
    with pytest.raises(StarvedError):
        share.check()
