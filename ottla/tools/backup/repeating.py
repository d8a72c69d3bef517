"""Creates a backup at an interval, prunes after each, and keeps the metrics of both.

Every failure is retried, except a mistake in the command: before the first success, a wrong
location or rejected credentials end it.

Several commands can share a location, so that backups outlast the loss of a machine. Each skips its
turn if another has added a backup since its previous turn, or is creating one. That needs neither
clocks nor an election, and :mod:`ottla.tools.backup.attempt` keeps backups whole if two write at
once.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from random import Random
from typing import Final, NoReturn

from prometheus_client import CollectorRegistry, Counter, Gauge

from ottla.common.runtime.backoff import Backoff
from ottla.model.errors import (
    AuthenticationError,
    ClusterAuthorizationError,
    OttlaError,
)
from ottla.model.wording import duration
from ottla.tools.backup.errors import LocationBusyError, WrongLocationError
from ottla.tools.backup.maintenance import Pruner
from ottla.tools.backup.manifest import Manifest
from ottla.tools.backup.store import BackupStore

RETRY_MS: Final = 1_000
RETRY_MAX_MS: Final = 300_000
"""The delay after a failure doubles up to this, or up to the interval if that is shorter."""

_MISTAKES: Final = (WrongLocationError, AuthenticationError, ClusterAuthorizationError)


class Repetition:
    """Repeats the backups of one location, and has their metrics."""

    def __init__(
        self,
        store: BackupStore,
        interval_ms: int,
        warn: Callable[[str], None],
        *,
        is_shared: bool = False,
        random: Random | None = None,
    ) -> None:
        """``random`` varies the retry delays, so that commands do not collide again and again."""
        self._is_shared = is_shared
        self._random = random
        self._seen = 0
        """The number of the newest backup at the previous turn."""
        self._store = store
        self._interval_ms = interval_ms
        self._warn = warn
        self.registry: Final = CollectorRegistry()
        self._gauge("interval_seconds", "The interval of --every").set(interval_ms / 1000)
        self._last_success = self._gauge(
            "last_success_timestamp_seconds",
            "The time that the newest complete backup reaches; 0 if none",
        )
        self._newest = self._gauge(
            "newest_timestamp_seconds", "The time that the newest backup reaches, complete or not"
        )
        self._incomplete = self._gauge(
            "incomplete_partitions", "Partitions of which the newest backup lacks records"
        )
        self._duration = self._gauge("duration_seconds", "How long the last backup took")
        self._pruning_fails = self._gauge("is_pruning_failing", "Whether the last pruning failed")
        self._failures = Counter(
            "ottla_backup_failures_total", "Backups that failed", registry=self.registry
        )

    def _gauge(self, name: str, description: str) -> Gauge:
        return Gauge(f"ottla_backup_{name}", description, registry=self.registry)

    async def run(
        self,
        create: Callable[[], Awaitable[Manifest]],
        pruner: Pruner | None = None,
        since_ms: Callable[[], int | None] = lambda: None,
    ) -> NoReturn:
        """Repeat ``create`` until the task is cancelled. Intervals count from start to start."""
        loop, has_succeeded = asyncio.get_running_loop(), False
        backoff = Backoff(RETRY_MS, min(RETRY_MAX_MS, self._interval_ms), self._random)
        await self._on_a_thread(self._recall)
        while True:
            started_s = loop.time()
            try:
                manifest = None if await self._is_done_by_another() else await create()
            except OttlaError as error:
                if self._is_shared and isinstance(error, LocationBusyError):
                    await backoff.pause()
                    continue
                if not has_succeeded and isinstance(error, _MISTAKES):
                    raise
                retry_ms = int(backoff.next_delay_ms())
                self._failures.inc()
                self._warn(f"the backup failed, and is retried in {duration(retry_ms)}: {error}")
                await asyncio.sleep(retry_ms / 1000)
                continue
            backoff.succeeded()
            if manifest is not None:
                has_succeeded = True
                self._note(manifest)
                self._duration.set(loop.time() - started_s)
                if pruner is not None:
                    await self._prune(pruner, since_ms())
            await asyncio.sleep(max(0, started_s + self._interval_ms / 1000 - loop.time()))

    async def _is_done_by_another(self) -> bool:
        """Return whether another command has added a backup since the previous turn."""
        if not self._is_shared:
            return False
        seen = self._seen
        with suppress(OttlaError):  # creating a backup reports the problem
            if newest := await self._on_a_thread(lambda: next(self._store.newest_first(), None)):
                self._note(newest)
        if self._seen == seen:
            return False
        self._pruning_fails.set(0)  # the other command prunes now, and reports on that
        return True

    def _note(self, newest: Manifest) -> None:
        self._seen = newest.number
        incomplete = {partition for partition, _ in newest.gaps()}
        self._newest.set(newest.time_ms / 1000)
        self._incomplete.set(len(incomplete))
        if not incomplete:
            self._last_success.set(newest.time_ms / 1000)

    def _recall(self) -> None:
        """Note the latest stored backups, so that a restart neither raises nor clears an alert."""
        store = self._store
        with suppress(OttlaError):  # the first backup creates the location, or reports the problem
            for manifest in filter(None, (store.last_complete(), next(store.newest_first(), None))):
                self._note(manifest)

    async def _prune(self, pruner: Pruner, since_ms: int | None) -> None:
        try:
            await self._on_a_thread(lambda: pruner.prune(since_ms))
        except OttlaError as error:
            self._pruning_fails.set(1)
            self._warn(f"pruning failed, and is retried after the next backup: {error}")
        else:
            self._pruning_fails.set(0)

    async def _on_a_thread[T](self, work: Callable[[], T]) -> T:
        with self._store.threads(1, "ottla-backup") as thread, self._store.interruptible():
            return await asyncio.wrap_future(thread.submit(work))
