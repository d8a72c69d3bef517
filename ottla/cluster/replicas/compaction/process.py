"""The broker's handle on its compaction process, which runs only while there is work.

A process that neither reports nor reads for ``COMPACTION_STALL_MS`` is killed, and its job fails.
No successor starts until it has exited, because both would write the same files.
"""

import asyncio
import sys
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, Protocol

from ottla.cluster.replicas.compaction import worker
from ottla.cluster.replicas.compaction.messages import (
    GO_ON,
    NO_SPACE,
    GroupCompacted,
    Job,
    JobFailed,
    JobStarved,
    KeysRead,
    Report,
    decode_report,
    encode_job,
)
from ottla.common.runtime.child_process import ChildProcess
from ottla.common.runtime.idle_class import StarvedError
from ottla.model.limits import BATCH_BYTES_MAX, MIB
from ottla.storage.compaction.space import AskForSpace, SpaceRequest, unlimited

COMPACTION_STALL_MS: Final = 600_000
"""A compaction process that neither reads nor reports for so long is killed. A healthy one pauses
only to process one batch or to sync one segment."""

COMPACTION_BYTES_PER_SECOND_MIN: Final = 1 * MIB
"""The read rate assumed for a compaction process on systems that do not count a process's reads."""

COMPACTION_EXIT_MS: Final = 2_000
"""How long stopping waits for a killed compaction process. It usually exits at once, but the disk
may block it, and in the idle scheduling class it may wait seconds for a processor.
"""


class CompactionRunner(Protocol):
    """Does jobs, one at a time."""

    def run(self, job: Job, ask: AskForSpace) -> AsyncGenerator[Report]:
        """Yield the reports; the next one is asked for when a new segment is in use.

        ``ask`` is called on the event loop.
        """

    async def stop(self) -> None:
        """Let go of everything; a job that is being done is given up."""


def bytes_read_by(pid: int) -> int | None:
    """Return how many bytes a process has read; ``None`` if the system does not count them."""
    try:
        return int(Path(f"/proc/{pid}/io").read_bytes().split()[1]) or None
    except OSError, IndexError, ValueError:
        return None


def silence_max_s(job: Job, *, stall_ms: int, are_reads_counted: bool) -> float:
    """Return how long a healthy process may show no progress."""
    size_bytes = sum(segment.size_bytes for group in job.groups for segment in group)
    if are_reads_counted:
        # A throttled process sleeps after a batch for as long as the batch is worth.
        return stall_ms / 1000 + min(size_bytes, BATCH_BYTES_MAX) / job.bytes_per_second
    return stall_ms / 1000 + size_bytes / min(job.bytes_per_second, COMPACTION_BYTES_PER_SECOND_MIN)


class CompactionProcess:
    """See the module. Used on the event loop."""

    def __init__(
        self,
        *,
        stall_ms: int = COMPACTION_STALL_MS,
        exit_ms: int = COMPACTION_EXIT_MS,
        bytes_read: Callable[[int], int | None] = bytes_read_by,
        start: Callable[[Sequence[str]], Awaitable[ChildProcess]] = ChildProcess.start,
    ) -> None:
        """``bytes_read`` measures the progress of a process between its reports."""
        self._stall_ms = stall_ms
        self._exit_ms = exit_ms
        self._bytes_read = bytes_read
        self._start = start
        self._process: ChildProcess | None = None
        self._killed: ChildProcess | None = None
        self._gives_way = False
        """Whether the process was told to, which it cannot take back."""

    async def run(self, job: Job, ask: AskForSpace = unlimited) -> AsyncGenerator[Report]:
        """See :class:`CompactionRunner`."""
        try:
            if self._gives_way and not job.gives_way:
                await self.stop()
            process = await self._started()
        except OSError as error:
            yield JobFailed(reason=f"the compaction process could not be started: {error}")
            return
        self._gives_way |= job.gives_way
        process.send(encode_job(job))
        while True:
            try:
                report = await self._next_report(process, job, ask)
            except StarvedError:
                await self.stop()
                yield JobStarved()
                return
            except TimeoutError as error:
                await self.stop()
                yield JobFailed(reason=str(error))
                return
            if report is None:
                await self.stop()
                yield JobFailed(
                    reason=f"the compaction process exited with status {process.returncode}"
                )
                return
            yield report
            if isinstance(report, GroupCompacted):
                if report.is_new:
                    process.send(GO_ON)
            elif not isinstance(report, KeysRead):
                return

    async def stop(self) -> None:
        """See :class:`CompactionRunner`."""
        self._gives_way = False
        if self._process is not None:
            self._killed = self._process
            await self._process.kill(wait_s=self._exit_ms / 1000)
            self._process = None  # only now: after a cancellation, the next call waits for the exit

    async def _next_report(
        self, process: ChildProcess, job: Job, ask: AskForSpace
    ) -> Report | None:
        """Respond to requests for space until there is a report; ``None`` if the process exited."""
        while (line := await self._next_line(process, job)).endswith(b"\n"):
            message = decode_report(line)
            if not isinstance(message, SpaceRequest):
                return message
            process.send(GO_ON if ask(message) else NO_SPACE)
        return None

    async def _next_line(self, process: ChildProcess, job: Job) -> bytes:
        """Wait for a report while the process reads; raises :exc:`TimeoutError` if it stalls."""
        read_bytes = self._bytes_read(process.pid)
        while True:
            limit_s = silence_max_s(
                job, stall_ms=self._stall_ms, are_reads_counted=read_bytes is not None
            )
            with suppress(TimeoutError):
                async with asyncio.timeout(limit_s):
                    return await process.read_line_unless_starved()
            before, read_bytes = read_bytes, self._bytes_read(process.pid)
            if read_bytes == before:
                raise TimeoutError(
                    f"the compaction process made no progress for {limit_s:.0f} s and was killed; "
                    "check the disk"
                )

    async def _started(self) -> ChildProcess:
        if self._process is not None and self._process.returncode is not None:
            await self.stop()
        if self._killed is not None and self._killed.returncode is None:
            await self._killed.kill(wait_s=self._stall_ms / 1000)
            if self._killed.returncode is None:
                raise OSError(
                    f"the previous compaction process {self._killed.pid} was killed but has not "
                    "exited; check the disk"
                )
        if self._process is None:
            self._process = await self._start([sys.executable, "-P", "-m", worker.__name__])
        return self._process
