"""The process that compacts does its jobs on real files, and leaves nothing behind when it dies."""

import asyncio
import os
import signal
import socket
import subprocess
import sys
from itertools import count, repeat
from pathlib import Path

import pytest

from ottla.cluster.replicas.compaction.messages import (
    CompactionJob,
    DamageFound,
    GroupCompacted,
    JobFailed,
    JobFinished,
    JobStarved,
    KeysRead,
    Report,
    encode_job,
)
from ottla.cluster.replicas.compaction.process import (
    CompactionProcess,
    bytes_read_by,
    silence_max_s,
)
from ottla.cluster.replicas.compaction.worker import (
    OrphanedError,
    ReadThrottle,
)
from ottla.model.limits import MIB
from ottla.model.replacing import replace
from tests.cluster.compactions import LOG, job_in
from tests.cluster.world import until
from tests.support.virtual_time import in_virtual_time


async def reports_of(process: CompactionProcess, job: CompactionJob) -> list[Report]:
    return [report async for report in process.run(job)]


@pytest.mark.extended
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


@pytest.mark.extended
async def test_damage_is_reported(tmp_path: Path) -> None:
    process = CompactionProcess()

    (report,) = await reports_of(process, job_in(tmp_path, next_offset=9))

    assert isinstance(report, DamageFound)
    assert report.damage.offset == 3
    await process.stop()


@pytest.mark.extended
async def test_missing_segment_fails_the_job_and_not_the_process(tmp_path: Path) -> None:
    process = CompactionProcess()
    job = job_in(tmp_path)
    (tmp_path / LOG).unlink()

    assert [type(report) for report in await reports_of(process, job)] == [JobFailed]
    assert len(await reports_of(process, job_in(tmp_path))) == 3
    await process.stop()


@pytest.mark.extended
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


@pytest.mark.extended
async def test_process_that_died_between_jobs_costs_no_job(tmp_path):
    process = CompactionProcess()
    await reports_of(process, job_in(tmp_path))
    os.kill(process._process.pid, signal.SIGKILL)
    await until(lambda: process._process.returncode is not None)

    assert isinstance((await reports_of(process, job_in(tmp_path)))[-1], JobFinished)
    await process.stop()


async def test_process_that_is_slow_to_exit_costs_no_job(tmp_path):
    process = CompactionProcess(exit_ms=0)
    await reports_of(process, job_in(tmp_path, gives_way=True))

    reports = await reports_of(process, job_in(tmp_path, gives_way=False))

    assert isinstance(reports[-1], JobFinished)
    killed = process._process
    await process.stop()
    await until(lambda: killed.returncode is not None)


class Blocked:
    """A process that the disk blocks: it reports nothing, and exits ``exit_s`` after a kill."""

    pid = 7

    def __init__(self, exit_s):
        self.returncode, self._exit_s = None, exit_s

    def send(self, _line):
        pass

    async def read_line_unless_starved(self):
        await asyncio.Event().wait()

    async def kill(self, *, wait_s):
        self._exit_s -= wait_s
        if self._exit_s <= 0:
            self.returncode = -signal.SIGKILL


@pytest.mark.parametrize(("exit_s", "rejected_jobs"), [(1, 0), (5, 0), (25, 2)])
@in_virtual_time
async def test_no_process_starts_until_the_killed_one_has_exited(tmp_path, exit_s, rejected_jobs):
    job, started = job_in(tmp_path), []

    async def start(_command):
        assert all(each.returncode is not None for each in started)
        started.append(Blocked(exit_s))
        return started[-1]

    process = CompactionProcess(stall_ms=10_000, bytes_read=lambda _: 1, start=start)
    reasons = [(await reports_of(process, job))[0].reason for _ in range(rejected_jobs + 2)]

    assert len(started) == 2
    assert sum("7 was killed but has not exited" in each for each in reasons) == rejected_jobs


@pytest.mark.extended
def test_process_whose_broker_died_with_reports_unread_ends_quietly(tmp_path):
    ours, theirs = socket.socketpair()
    with ours, theirs:
        command = [sys.executable, "-m", "ottla.cluster.replicas.compaction.worker"]
        process = subprocess.Popen(command, stdin=theirs, stdout=theirs, stderr=subprocess.PIPE)
        ours.sendall(encode_job(job_in(tmp_path, next_offset=9)))
        ours.recv(1)

    assert process.communicate()[1] == b""


@pytest.mark.extended
async def test_process_that_hangs_is_killed_and_replaced(tmp_path):
    progress = count()
    process = CompactionProcess(stall_ms=10, bytes_read=lambda _: next(progress))
    reports = process.run(job_in(tmp_path))
    assert isinstance(await anext(reports), KeysRead)  # its start takes longer than the limit
    hanging = process._process
    os.kill(hanging.pid, signal.SIGSTOP)
    progress = repeat(1)

    *_, last = [report async for report in reports]

    assert "made no progress" in last.reason
    assert hanging.returncode == -signal.SIGKILL
    progress = count()
    assert isinstance((await reports_of(process, job_in(tmp_path)))[-1], JobFinished)
    await process.stop()


@pytest.mark.skipif(sys.platform != "linux", reason="other systems do not count reads")
def test_reading_a_file_counts_as_progress():
    before = bytes_read_by(os.getpid()) or 0  # a process that was just forked has read nothing

    size_bytes = len(Path(__file__).read_bytes())

    assert bytes_read_by(os.getpid()) >= before + size_bytes


@pytest.mark.parametrize(
    ("bytes_per_second", "are_reads_counted", "extra_s"),
    [(1e300, True, 0), (MIB, True, 100), (1e300, False, 1_000), (MIB / 2, False, 2_000)],
)
def test_slow_job_is_given_more_time(tmp_path, bytes_per_second, are_reads_counted, extra_s):
    job = job_in(tmp_path)
    segment = replace(job.groups[0][0], size_bytes=1_000 * MIB)
    job = replace(job, groups=((segment,),), bytes_per_second=bytes_per_second)

    limit_s = silence_max_s(job, stall_ms=5_000, are_reads_counted=are_reads_counted)

    assert limit_s == 5 + extra_s


def test_pace_is_kept_on_average() -> None:
    slept: list[float] = []
    pace = ReadThrottle(
        1 << 20, is_orphaned=lambda: False, clock=lambda: sum(slept), sleep=slept.append
    )

    for _ in range(80):
        pace.has_read(1 << 17)

    assert sum(slept) == pytest.approx(10)


def test_work_ends_with_the_broker() -> None:
    pace = ReadThrottle(1e300, is_orphaned=lambda: True)

    with pytest.raises(OrphanedError):
        pace.has_read(1 << 20)


@pytest.mark.extended
@pytest.mark.skipif(sys.platform != "linux", reason="other systems have no such class")
async def test_process_leaves_processors_to_others_if_it_is_told_to(tmp_path: Path) -> None:
    process = CompactionProcess()
    for gives_way in (False, True, True, False):
        async for report in process.run(job_in(tmp_path, gives_way=gives_way)):
            # On full cores the process may be gone, but only one in the idle class can starve.
            assert gives_way is (
                report == JobStarved()
                or os.sched_getscheduler(process._process.pid) == os.SCHED_IDLE
            )
    await process.stop()
