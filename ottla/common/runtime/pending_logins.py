"""Bounds the memory that the callers of one port hold before they have logged in.

Each holds a *place*, of the size that it could fill at worst, and gives it up by logging in. When
the port is full, a new caller waits, and gets the place of the caller that has held one longest, as
soon as that has had time to log in. So a crowd of real clients is served in turns, and callers that
never log in keep nobody out:

* The newest waiter is first, because a flood is older than the client that comes after it.
* A host without a place is preferred, and need not wait for a host that holds most of them.
"""

import asyncio
from collections import Counter
from collections.abc import Callable
from typing import Final, NamedTuple

from ottla.common.runtime.accepting import NOT_ACCEPTED
from ottla.common.runtime.logging import emit
from ottla.common.runtime.memory import memory_budget
from ottla.model.limits import KIB

CONNECTION_BYTES: Final = 384 * KIB
"""The buffers of TLS or one read of the event loop, and the largest headers or token."""

LOGIN_GRACE_MS: Final = 3_000
"""A handshake and a login take six round trips, and some work of a client that may be busy."""

WAIT_MAX_MS: Final = 10_000
"""Clients give up on a connection by then."""

WAITER_BYTES: Final = 4 * KIB
"""A socket that is not read yet, and its task. All waiters may take as much as all places."""

Close = Callable[[], object]
"""Disconnects a caller; it also identifies the caller."""


class _Place(NamedTuple):
    host: str
    size_bytes: int
    since_s: float


class _Waiter(NamedTuple):
    close: Close
    granted: asyncio.Future[bool]


class PendingLogins:
    """The places of one port. Used on one event loop."""

    def __init__(
        self, port: str, *, bytes_max: int | None = None, grace_ms: int = LOGIN_GRACE_MS
    ) -> None:
        """``port`` is its name in the log."""
        self._port = port
        self.bytes_max: Final = max(CONNECTION_BYTES, bytes_max or memory_budget().login_bytes)
        self.used_bytes = 0
        self._grace_s = grace_ms / 1000
        self._places: dict[Close, _Place] = {}
        """The oldest is first."""
        self._bytes_by_host: Counter[str] = Counter()
        self._waiters: dict[str, dict[_Waiter, None]] = {}
        """By host; the newest host, and its newest waiter, are last."""
        self._waiter_count = 0
        self._timer: asyncio.TimerHandle | None = None

    def take(self, host: str, close: Close, size_bytes: int = CONNECTION_BYTES) -> bool:
        """Take a place without waiting; return whether the caller has one."""
        if close in self._places:
            return True
        while self.used_bytes + size_bytes > self.bytes_max:
            if not self._displace_for(host):
                return False
        self._places[close] = _Place(host, size_bytes, asyncio.get_running_loop().time())
        self.used_bytes += size_bytes
        self._bytes_by_host[host] += size_bytes
        return True

    async def wait(self, host: str, close: Close) -> None:
        """Wait for the place of a connection that is not read yet; raises :exc:`TimeoutError`."""
        if self.take(host, close):
            return
        if self._waiter_count * WAITER_BYTES >= self.bytes_max:
            crowded = max(self._waiters, key=lambda each: len(self._waiters[each]))
            self._end_wait(crowded, next(iter(self._waiters[crowded])), is_granted=False)
        waiter = _Waiter(close, asyncio.get_running_loop().create_future())
        self._waiters[host] = waiters = self._waiters.pop(host, {})
        waiters[waiter] = None
        self._waiter_count += 1
        self._advance()
        try:
            await asyncio.wait([waiter.granted], timeout=WAIT_MAX_MS / 1000)
        finally:
            if not waiter.granted.done():
                self._end_wait(host, waiter, is_granted=False)
        if not waiter.granted.result():
            self._report(host)
            raise TimeoutError("too many connections are waiting to log in")

    def release(self, close: Close) -> None:
        """Give up a place, if the caller has one. Call it however :meth:`wait` has ended."""
        if close in self._places:
            self._remove(close)
            self._advance()

    def _advance(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        while self._waiters:
            placeless = (
                each for each in reversed(self._waiters) if each not in self._bytes_by_host
            )
            host = next(placeless, next(reversed(self._waiters)))
            waiter = next(reversed(self._waiters[host]))
            if not self.take(host, waiter.close):
                loop = asyncio.get_running_loop()
                due_s = next(iter(self._places.values())).since_s + self._grace_s
                self._timer = loop.call_later(max(0.001, due_s - loop.time()), self._advance)
                return
            self._end_wait(host, waiter, is_granted=True)

    def _end_wait(self, host: str, waiter: _Waiter, *, is_granted: bool) -> None:
        del self._waiters[host][waiter]
        if not self._waiters[host]:
            del self._waiters[host]
        self._waiter_count -= 1
        waiter.granted.set_result(is_granted)

    def _displace_for(self, host: str) -> bool:
        close, oldest = next(iter(self._places.items()))
        has_had_time = asyncio.get_running_loop().time() - oldest.since_s >= self._grace_s
        holds_most = 2 * self._bytes_by_host[oldest.host] > self.bytes_max
        if not (has_had_time or (holds_most and host not in self._bytes_by_host)):
            return False
        self._remove(close)
        self._report(oldest.host)
        close()
        return True

    def _remove(self, close: Close) -> None:
        host, size_bytes, _ = self._places.pop(close)
        self.used_bytes -= size_bytes
        self._bytes_by_host[host] -= size_bytes
        if not self._bytes_by_host[host]:
            del self._bytes_by_host[host]

    def _report(self, host: str) -> None:
        report_displaced(self._port, host)


def report_displaced(port: str, host: str) -> None:
    """Log that a caller was disconnected in favour of others."""
    reason = "it had not logged in, and the port's memory for such callers was full"
    emit(NOT_ACCEPTED, about=(port, reason), port=port, client=host, reason=reason)


def task_closer() -> Close:
    """Return the function that ends the connection which the current task serves."""
    task = asyncio.current_task()
    assert task is not None
    return task.cancel
