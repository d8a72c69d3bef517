"""Replaces the upload process: does the same work on the broker's loop and simulated disk."""

from collections.abc import Callable
from contextlib import aclosing
from typing import Final

from ottla.cluster.replicas.archive.cutting import Job, upload
from ottla.cluster.replicas.archive.process import Uploaded
from ottla.cluster.replicas.archive.worker import JobEnded, ended_by
from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.objects import ObjectStore
from ottla.model.errors import OttlaError
from simulation.machines.store import StoreClient

CALL_TIMEOUT_MS: Final = 3_000
"""Shorter than a real one, so that a call that hangs ends within a seed."""


class ImpatientClient(StoreClient):
    """A broker's client of the simulated store."""

    async def _call[T](self, timeout_ms: int, call: Callable[[], T]) -> T:
        return await super()._call(min(timeout_ms, CALL_TIMEOUT_MS), call)


class SimulatedUploads:
    """See :class:`~ottla.cluster.replicas.archive.process.UploadRunner`."""

    def __init__(self, disk: FileSystem, store: ObjectStore) -> None:
        self._disk = disk
        self._store = store

    async def run(self, job: Job, uploaded: Uploaded) -> JobEnded:
        try:
            async with aclosing(upload(job, file_system=self._disk, store=self._store)) as chunks:
                async for chunk in chunks:
                    if not uploaded(chunk):
                        break
        except (OttlaError, OSError) as error:
            return ended_by(error)
        return JobEnded()

    async def stop(self) -> None:
        """Do nothing: there is no process."""
