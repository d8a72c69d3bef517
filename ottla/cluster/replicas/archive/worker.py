"""The upload process: reads jobs from standard input, and reports on standard output.

It gives way to the broker as the compaction process does
(:mod:`ottla.cluster.replicas.compaction.worker`). It changes nothing but unnamed objects, so it can
be killed at any time.
"""

import asyncio
import math
import os
import signal
import sys
from typing import Final

import msgspec

from ottla.cluster.replicas.archive.cutting import Job, upload
from ottla.cluster.replicas.archive.survey import OBJECT_FAULTS
from ottla.cluster.replicas.compaction.worker import OrphanedError, ReadThrottle
from ottla.common.runtime.idle_class import enter_idle_class
from ottla.common.runtime.objects import ObjectStore, StoreError
from ottla.common.runtime.posix import PosixFileSystem
from ottla.common.runtime.stores import open_store
from ottla.model.archive import ArchiveEntry
from ottla.model.errors import OttlaError

GIVE_WAY: Final = "--give-way"


class JobEnded(msgspec.Struct, frozen=True, kw_only=True):
    """The end of a job, which may have failed after some chunks."""

    failure: str = ""
    is_of_log: bool = False
    """Whether the failure was in reading the log."""
    is_of_object: bool = False
    """Whether the next chunk of an erasure is missing, damaged or denied."""
    is_starved: bool = False


class Report(msgspec.Struct, frozen=True):
    """One line of the process: one of the two."""

    chunk: ArchiveEntry | None = None
    end: JobEnded | None = None


def ended_by(error: OttlaError | OSError) -> JobEnded:
    """Describe an error of :func:`upload`."""
    return JobEnded(
        failure=str(error),
        is_of_log=not isinstance(error, StoreError),
        is_of_object=isinstance(error, OBJECT_FAULTS),
    )


async def _work(job: Job, store: ObjectStore, parent: int) -> JobEnded:
    pace = ReadThrottle(math.inf, is_orphaned=lambda: os.getppid() != parent)
    chunks = upload(job, file_system=PosixFileSystem(), store=store, has_read=pace.has_read)
    try:
        async for chunk in chunks:
            _send(Report(chunk=chunk))
    except (OttlaError, OSError) as error:
        return ended_by(error)
    return JobEnded()


def _send(report: Report) -> None:
    sys.stdout.buffer.write(msgspec.json.encode(report) + b"\n")
    sys.stdout.buffer.flush()


def main() -> None:
    """Run the process, with the store's location as its first argument."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # A terminal's signal is for the broker.
    parent, store = os.getppid(), open_store(sys.argv[1])
    if GIVE_WAY in sys.argv[2:]:
        enter_idle_class()
    try:
        with asyncio.Runner() as runner:
            while (line := sys.stdin.buffer.readline()).endswith(b"\n"):
                job = msgspec.json.decode(line, type=Job)
                _send(Report(end=runner.run(_work(job, store, parent))))
    except ConnectionError, OrphanedError:
        os._exit(1)  # Python would try to flush the broken connection again.


if __name__ == "__main__":
    main()
