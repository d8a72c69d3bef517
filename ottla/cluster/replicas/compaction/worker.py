"""The compaction process: reads jobs from standard input, and reports on standard output.

Examining every record is CPU-bound, and inside the broker it would take the interpreter away from
all other tasks. A separate process avoids that; it reads no faster than its jobs allow, and runs at
the lowest priority (:mod:`ottla.common.runtime.idle_class`). The process changes no file of a log,
so it can be killed at any time.
"""

import os
import signal
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import BinaryIO, Final

from ottla.cluster.replicas.compaction.messages import (
    GO_ON,
    CompactionJob,
    DamageFound,
    ErasureJob,
    GroupCompacted,
    Job,
    JobFailed,
    JobFinished,
    JobPostponed,
    KeysRead,
    Report,
    decode_job,
    encode_report,
)
from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.idle_class import enter_idle_class
from ottla.common.runtime.posix import PosixFileSystem
from ottla.model.limits import MIB
from ottla.storage.compaction.compaction import Compaction
from ottla.storage.compaction.erasing import erase, has_match
from ottla.storage.compaction.rewriter import SegmentRewriter
from ottla.storage.compaction.space import AskForSpace, SpaceRequest, SpaceWithdrawnError, unlimited
from ottla.storage.segment.damage import DamagedLogError

_LOOK_BYTES: Final = 1 * MIB
"""Read between two looks at the clock."""


class OrphanedError(Exception):
    """The broker has gone, and another may be using the directory."""


class ReadThrottle:
    """Keeps to a number of bytes a second, and notices when the broker has gone."""

    def __init__(
        self,
        bytes_per_second: float,
        *,
        is_orphaned: Callable[[], bool],
        clock: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], None] = time.sleep,
    ) -> None:
        self._bytes_per_second = bytes_per_second
        self._is_orphaned = is_orphaned
        self._clock = clock
        self._sleep = sleep
        self._since_look = 0
        self._free_at = clock()

    def has_read(self, size_bytes: int) -> None:
        """Take note of bytes; wait if there were too many.

        Raises:
            OrphanedError: the broker has gone.
        """
        self._since_look += size_bytes
        if self._since_look < _LOOK_BYTES:
            return
        now = self._clock()
        self._free_at = max(self._free_at, now) + self._since_look / self._bytes_per_second
        self._since_look = 0
        if self._free_at > now:
            self._sleep(self._free_at - now)
        if self._is_orphaned():
            raise OrphanedError


def work(
    job: Job,
    *,
    file_system: FileSystem,
    has_read: Callable[[int], None],
    ask: AskForSpace = unlimited,
) -> Iterator[Report]:
    """Do a job, and report. After a new segment, the next report is for when that is in use."""
    try:
        if isinstance(job, ErasureJob):
            segments = SegmentRewriter(
                Path(job.directory),
                file_system=file_system,
                index_interval_bytes=job.index_interval_bytes,
                has_read=has_read,
                ask=ask,
            )
            yield from _erase(job, segments)
            return
        with closing(
            Compaction(
                Path(job.directory),
                job.rules,
                file_system=file_system,
                index_interval_bytes=job.index_interval_bytes,
                has_read=has_read,
                ask=ask,
            )
        ) as compaction:
            yield from _compact(job, compaction)
    except DamagedLogError as error:
        found = error.damage
        yield DamageFound(
            path=str(found.path), position=found.position, offset=found.offset, reason=found.reason
        )
    except SpaceWithdrawnError:
        yield JobPostponed()
    except OSError as error:
        yield JobFailed(reason=str(error))


def _compact(job: CompactionJob, compaction: Compaction) -> Iterator[Report]:
    end_offset = compaction.read_keys(
        [segment for group in job.groups for segment in group],
        start_offset=job.start_offset,
        bytes_max=job.key_bytes_max,
    )
    yield KeysRead(end_offset=end_offset)
    for number, group in enumerate(job.groups):
        if group[0].base_offset < end_offset:
            done = compaction.compact(group)
            yield GroupCompacted(number=number, size_bytes=done.size_bytes, is_new=done.is_new)
    if (done_to := compaction.finish()) is None:
        yield JobPostponed()
    else:
        yield JobFinished(offset=done_to.offset, horizon_ms=done_to.horizon_ms)


def _erase(job: ErasureJob, segments: SegmentRewriter) -> Iterator[Report]:
    eraser = job.erasures.eraser()
    end_offset = job.end_offset
    for number, (segment,) in enumerate(job.groups):
        if segment.base_offset != job.active_offset:
            done = erase(segment, eraser, segments)
            yield GroupCompacted(number=number, size_bytes=done.size_bytes, is_new=done.is_new)
        elif has_match(segment, eraser, segments):
            end_offset = segment.base_offset
    yield JobFinished(offset=end_offset, horizon_ms=None)


def serve(jobs: BinaryIO, reports: BinaryIO, *, is_orphaned: Callable[[], bool]) -> None:
    """Do jobs until there are no more."""

    def send(message: Report | SpaceRequest) -> None:
        reports.write(encode_report(message))
        reports.flush()

    def ask(request: SpaceRequest) -> bool:
        send(request)
        if not (response := jobs.readline()):
            raise OrphanedError
        return response == GO_ON

    file_system = PosixFileSystem()
    while line := jobs.readline():
        job = decode_job(line)
        if job.gives_way:
            enter_idle_class()
        pace = ReadThrottle(job.bytes_per_second, is_orphaned=is_orphaned)
        for report in work(job, file_system=file_system, has_read=pace.has_read, ask=ask):
            send(report)
            is_in_use = not isinstance(report, GroupCompacted) or not report.is_new
            if not is_in_use and jobs.readline() != GO_ON:
                return


def main() -> None:
    """Run the process."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Of a terminal, for the broker: it ends us.
    parent = os.getppid()
    try:
        serve(sys.stdin.buffer, sys.stdout.buffer, is_orphaned=lambda: os.getppid() != parent)
    except ConnectionError, OrphanedError:
        sys.exit(1)


if __name__ == "__main__":
    main()
