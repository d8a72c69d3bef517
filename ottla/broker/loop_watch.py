"""Disconnects clients and other brokers while the event loop is blocked, so that they move on.

Some file operations run on the event loop, because they normally need only the page cache. If a
stalled disk blocks one, the heartbeats stop and the controller moves this broker's leaderships.
But the broker still looks alive: the kernel keeps its connections open and accepts new ones, and
gRPC's own threads respond to pings. A client would wait until its request times out, which takes
up to a minute.

So a thread watches the event loop. Once the loop has been blocked for the session timeout, the
thread drops the connections to all ports at every check, until the loop runs again.

* The stuck operation may be any thread's, because the loop may wait for a lock that it holds.
* Time is counted in checks, as in :mod:`ottla.cluster.replicas.partitions.disk_watch`, so a pause
  of the whole process does not count.
"""

import asyncio
import threading
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from ottla.common.runtime.disk_waits import DiskWait
from ottla.common.runtime.intervals import until_next_beat_s
from ottla.common.runtime.logging import Event, Severity, emit

CHECKS_PER_TIMEOUT: Final = 6
INTERVAL_MIN_MS: Final = 500
"""Checks are rare, because each wakes an idle broker."""

TIMEOUTS_WITHOUT_DISK: Final = 5
"""The patience while no disk operation is stuck. The loop is then probably just busy."""

LOOP_BLOCKED: Final = Event("broker.event_loop_blocked", Severity.ERROR)
LOOP_RESUMED: Final = Event("broker.event_loop_resumed")


class LoopWatch:
    """Watches the event loop on which :meth:`run` runs."""

    def __init__(
        self,
        drop_connections: Callable[[], None],
        waits: Callable[[], Sequence[DiskWait]],
        *,
        timeout_ms: int,
    ) -> None:
        """Both are called on the watching thread; ``waits`` lists the oldest operation first."""
        self._drop_connections = drop_connections
        self._waits = waits
        self._interval_ms = max(INTERVAL_MIN_MS, timeout_ms // CHECKS_PER_TIMEOUT)
        self._missed = 0
        """Consecutive checks that found no beat."""
        self._has_beat = False
        self._is_blocked = False
        self._oldest: DiskWait | None = None

    async def run(self, wait_needed: Callable[[], Awaitable[None]]) -> None:
        """Watch until cancelled; ``wait_needed`` returns once another broker could take over."""
        await wait_needed()
        stopped = threading.Event()
        threading.Thread(
            target=self._watch, args=(stopped,), name="ottla-loop-watch", daemon=True
        ).start()
        try:
            while True:
                self.beat()
                await asyncio.sleep(until_next_beat_s(self._interval_ms))
        finally:
            stopped.set()

    def beat(self) -> None:
        """Record that the event loop runs."""
        self._has_beat = True

    def check(self) -> None:
        """Count one interval, and drop the connections if the event loop is blocked."""
        if self._has_beat:
            if self._is_blocked:
                _emit_without_waiting(LOOP_RESUMED)
            self._has_beat, self._is_blocked, self._missed, self._oldest = False, False, 0, None
            return
        self._missed += 1
        before, self._oldest = self._oldest, next(iter(self._waits()), None)
        stuck = before if before == self._oldest else None
        checks_max = CHECKS_PER_TIMEOUT * (1 if stuck else TIMEOUTS_WITHOUT_DISK)
        if not self._is_blocked and self._missed >= checks_max:
            self._is_blocked = True
            _emit_without_waiting(
                LOOP_BLOCKED,
                blocked_ms=self._missed * self._interval_ms,
                disk_operation=stuck and stuck.operation,
                file=stuck and stuck.path,
            )
        if self._is_blocked:
            self._drop_connections()

    def _watch(self, stopped: threading.Event) -> None:
        while not stopped.wait(self._interval_ms / 1000):
            self.check()


def _emit_without_waiting(event: Event, **fields: object) -> None:
    """Log on another thread, because standard error may be a file on the stalled disk."""
    threading.Thread(target=emit, args=(event,), kwargs=fields, daemon=True).start()
