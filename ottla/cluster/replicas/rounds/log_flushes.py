"""The state of one log that the rounds and the log's partition share."""

import asyncio
from typing import Final, Protocol

from ottla.cluster.replicas.rounds.part import Partition, RoundPart
from ottla.model.errors import StorageError
from ottla.model.ids import Offset
from ottla.storage.log.log import PartitionLog
from ottla.storage.log_config import INT64_MAX


class RoundRequests(Protocol):
    """The methods of :class:`~.rounds.Rounds` that a log needs."""

    def request(self, flushes: LogFlushes) -> None:
        """Have a log made durable in the next round."""

    def synced(self, flushes: LogFlushes) -> None:
        """Record that a sync has returned."""


class SyncRequests(Protocol):
    """The methods of :class:`~.managed_logs.ManagedLogs` that a log needs."""

    def sync(self, flushes: LogFlushes, *, in_background: bool = False) -> None:
        """Have the log itself synced."""

    def hurry(self, flushes: LogFlushes) -> None:
        """Let a requested sync pass those that no commit waits for."""


class LogFlushes:
    """One log, as the rounds and its partition share it."""

    __slots__ = (
        "_logs",
        "_rounds",
        "_timer",
        "error",
        "flush_requested",
        "is_awaited",
        "key",
        "log",
        "partition",
        "syncs",
    )

    def __init__(self, log: PartitionLog, rounds: RoundRequests, logs: SyncRequests) -> None:
        self.log: Final = log
        self.key = b""
        self.partition: Partition | None = None
        self.flush_requested = False
        self.is_awaited = True
        """Whether commits wait for this log, because its replica is in sync."""
        self.syncs = 0
        """The number of the log's own syncs that have not returned."""
        self.error: StorageError | None = None
        """The error of the last write or sync that failed."""
        self._rounds = rounds
        self._logs = logs
        self._timer: asyncio.TimerHandle | None = None

    def is_due(self) -> bool:
        """With write caching, whether a round is needed; if not, start the ``flush.ms`` timer."""
        config = self.log.config
        if self.log.unflushed_records >= config.flush_messages:
            return True
        if config.flush_ms < INT64_MAX and self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(config.flush_ms / 1000, self._due)
        return False

    def set_awaited(self, *, is_awaited: bool) -> None:
        """Record whether commits wait for this log."""
        self.is_awaited = is_awaited
        if is_awaited and self.syncs:
            self._logs.hurry(self)

    def request_unless_durable(self) -> None:
        """Request a flush if the log has records that are not durable."""
        if self.log.unflushed_records:
            self._rounds.request(self)

    def sync(self) -> None:
        """Have the log itself synced, whatever its settings."""
        self._logs.sync(self)

    def sync_in_background(self) -> None:
        """Have the log itself synced, after the syncs that commits wait for."""
        self._logs.sync(self, in_background=True)

    def journaled(self, end_offset: Offset, part: RoundPart | None) -> None:
        """Record that the journal has the log up to an offset; ``part`` steps its leader later."""
        durability = self.log.durability
        durability.journaled_end = end_offset
        durable_end = Offset(max(durability.era.durable_end, end_offset))
        if part is not None and durable_end == end_offset:  # no checkpoint has overtaken the round
            part.partition.journaled(part.leader, end_offset)
        elif self.partition is not None:
            self.partition.flushed(durable_end)

    def apply_journaled(self) -> None:
        """See :meth:`Partition.apply_journaled`."""
        if self.partition is not None:
            self.partition.apply_journaled()

    def stop_timer(self) -> None:
        """Stop the timer of ``flush.ms``; the next request starts it again."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _due(self) -> None:
        self._timer = None
        self.sync()

    # --- A Flushable ---

    def flush(self) -> Offset:
        return self.log.flush()

    def flushed(self, durable_end: Offset) -> None:
        del durable_end  # the log may have a higher one by now
        self._rounds.synced(self)
        if not self.log.unflushed_records:
            self.stop_timer()
        if self.partition is not None:
            self.partition.flushed(self.log.durable_end_offset)

    def flush_failed(self, error: StorageError) -> None:
        self._rounds.synced(self)
        self.failed(error)

    def failed(self, error: StorageError) -> None:
        """Report that the log could not be written or synced."""
        self.error = error
        if self.partition is not None:
            self.partition.flush_failed(error)
