"""Opens a broker's logs at its start, and closes them at its stop.

A stop does not wait for a stalled disk. It abandons the blocked thread and leaves the logs open,
because that thread may still use them; the next start recovers them.
"""

import asyncio
from functools import partial

from ottla.broker.wiring import (
    BrokerParts,
)
from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.cluster.replicas.partitions.opened_logs import report_directory, report_log
from ottla.common.runtime.logging import Event, emit
from ottla.model.errors import (
    DiskStalledError,
    StorageError,
)
from ottla.storage.directory.quorum_voters import METADATA_DIRECTORY
from ottla.storage.log_config import LogConfig

LOGS_OPENED = Event("broker.logs_opened")


class BrokerStorage:
    """Tracks whether the logs of a broker are open, and whether they can be closed cleanly."""

    def __init__(self, directory: DataDirectory) -> None:
        self._directory = directory
        self._logs_are_open = False
        self._abandoned_for: DiskStalledError | None = None
        """The stall because of which the stop has left a thread behind."""

    async def open_logs(self, parts: BrokerParts, *, wall_ms: int) -> bool:
        """Open every log; return whether the last stop was clean."""
        image = parts.control.machine.image
        by_topic: dict[str, LogConfig] = {
            topic.name: parts.settings_of(topic.configs, image).log
            for topic in image.topics.values()
        }
        report = await asyncio.get_running_loop().run_in_executor(
            parts.log_thread,
            partial(
                parts.logs.open_all,
                lambda topic_partition: by_topic.get(topic_partition.topic, LogConfig()),
                wall_ms=wall_ms,
                opened=report_log,
            ),
        )
        report_directory(self._directory.path, report)
        parts.rounds.use_journal(parts.logs.journal, report.journaled, grower=parts.log_thread)
        alone = parts.control.is_sole_voter
        if alone and not image.brokers and (parts.logs.logs or parts.logs.offline):
            # What the metadata does not know is deleted; this much of it would be a mistake.
            raise StorageError(
                f"{self._directory.path} has {report.opened} partitions, but its metadata "
                f"log is empty; restore the directory {METADATA_DIRECTORY}, or use another data "
                "directory"
            )
        self._logs_are_open = True
        parts.log_reporter.logs_opened(report)
        emit(
            LOGS_OPENED,
            opened=report.opened,
            offline=len(parts.logs.offline),
            clean=report.clean,
            damaged_checkpoints=len(report.damaged_checkpoints),
        )
        return report.clean

    async def wait_unless_stalled(self, work: asyncio.Future[None]) -> None:
        """Wait for work that needs the disk; abandon it if the disk is or becomes stalled."""
        try:
            await self._directory.unless_stalled(asyncio.create_task(asyncio.wait((work,))))
        except DiskStalledError as stall:
            if work.cancel():
                self._abandoned_for = stall

    async def close_logs(self, parts: BrokerParts, *, has_failed: bool) -> None:
        """Close the logs and unlock the directory; record a clean shutdown if it was one."""
        healthy = self._directory.failure is None and not has_failed
        clean = healthy and self._logs_are_open and parts.log_reporter.may_stop_clean()
        epoch = parts.control.broker_epoch() if clean else None

        def close() -> None:
            if self._logs_are_open:
                parts.logs.close(parts.replicas.high_watermarks(), broker_epoch=epoch)
            else:
                parts.logs.abandon()

        parts.readers.shutdown(wait=False, cancel_futures=True)
        try:
            if self._abandoned_for is None:  # otherwise a thread may still be using the logs
                closing = asyncio.get_running_loop().run_in_executor(parts.log_thread, close)
                await self.wait_unless_stalled(closing)
                if not closing.cancelled():
                    closing.result()
            if self._abandoned_for is not None:
                raise DiskStalledError(
                    "the logs were not closed cleanly and will be recovered at the next start: "
                    f"{self._abandoned_for}"
                )
        finally:
            parts.log_thread.shutdown(wait=False)
