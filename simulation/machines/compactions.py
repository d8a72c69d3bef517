"""Replaces the compaction process: does the same work, step by step, on the simulated disk."""

import asyncio
from collections.abc import AsyncGenerator
from concurrent.futures import Executor

from ottla.cluster.replicas.compaction import worker
from ottla.cluster.replicas.compaction.messages import Job, Report
from ottla.common.runtime.files import FileSystem
from ottla.storage.compaction.space import AskForSpace


class SimulatedCompactions:
    """See :class:`~ottla.cluster.replicas.compaction.process.CompactionRunner`."""

    def __init__(self, disk: FileSystem, thread: Executor) -> None:
        """Run each step on ``thread``, so that the broker goes on between two steps."""
        self._disk = disk
        self._thread = thread

    async def run(self, job: Job, ask: AskForSpace) -> AsyncGenerator[Report]:
        """Yield the reports of a job."""
        loop = asyncio.get_running_loop()
        reports = worker.work(job, file_system=self._disk, has_read=lambda _: None, ask=ask)
        while (report := await loop.run_in_executor(self._thread, next, reports, None)) is not None:
            yield report

    async def stop(self) -> None:
        """Do nothing: a job ends when its next report is not requested."""
