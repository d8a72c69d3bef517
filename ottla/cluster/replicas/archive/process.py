"""The broker's handle on its upload process, which runs only while there is work."""

import asyncio
import sys
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, Protocol

import msgspec

from ottla.cluster.replicas.archive.cutting import Job
from ottla.cluster.replicas.archive.worker import GIVE_WAY, JobEnded, Report
from ottla.common.runtime.child_process import ChildProcess
from ottla.common.runtime.idle_class import StarvedError
from ottla.model.archive import ArchiveEntry

UPLOAD_STALL_MS: Final = 300_000
"""A process that finishes no chunk for so long is killed. Its calls to the store expire earlier."""

UPLOAD_EXIT_MS: Final = 2_000
"""How long the broker waits for a killed process."""

Uploaded = Callable[[ArchiveEntry], bool]
"""Takes a stored chunk, and returns whether the job is to continue."""


class UploadRunner(Protocol):
    """Does one job at a time."""

    async def run(self, job: Job, uploaded: Uploaded) -> JobEnded:
        """Upload the job's chunks, or the first of them."""

    async def stop(self) -> None:
        """Release everything, until the next job."""


class UploadProcess:
    """See :class:`UploadRunner`. Used on the event loop."""

    def __init__(
        self,
        location: str,
        *,
        stall_ms: int = UPLOAD_STALL_MS,
        gives_way: bool = True,
        start: Callable[[Sequence[str]], Awaitable[ChildProcess]] = ChildProcess.start,
    ) -> None:
        """``gives_way``: whether the first process enters the idle scheduling class."""
        self._location = location
        self._stall_ms = stall_ms
        self._start = start
        self._process: ChildProcess | None = None
        self._gives_way = gives_way
        """False from the time that a job was starved, until the process is idle."""

    async def run(self, job: Job, uploaded: Uploaded) -> JobEnded:
        try:
            process = await self._started()
            process.send(msgspec.json.encode(job) + b"\n")
            while True:
                async with asyncio.timeout(self._stall_ms / 1000):
                    line = await process.read_line_unless_starved()
                if not line.endswith(b"\n"):
                    await self._kill()
                    return JobEnded(
                        failure=f"the upload process exited with status {process.returncode}"
                    )
                report = msgspec.json.decode(line, type=Report)
                if report.chunk is None or not uploaded(report.chunk):
                    break
        except StarvedError:
            await self._kill()
            self._gives_way = False
            return JobEnded(is_starved=True)
        except TimeoutError:
            await self._kill()
            return JobEnded(
                failure=f"the upload process made no progress for {self._stall_ms // 1000} s and "
                "was killed; check the disk"
            )
        except OSError as error:
            return JobEnded(failure=f"the upload process could not be started: {error}")
        if report.end is None:
            await self._kill()
        return report.end or JobEnded()

    async def stop(self) -> None:
        await self._kill()
        self._gives_way = True

    async def _started(self) -> ChildProcess:
        if self._process is not None and self._process.returncode is not None:
            await self._kill()
        if self._process is None:
            command = [sys.executable, "-P", "-m", Report.__module__, self._location]
            self._process = await self._start(command + [GIVE_WAY] * self._gives_way)
        return self._process

    async def _kill(self) -> None:
        if self._process is not None:
            await self._process.kill(wait_s=UPLOAD_EXIT_MS / 1000)
            self._process = None
