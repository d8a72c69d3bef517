"""Keeps clients from taking a slow link for a dead one. What it learns applies to the process.

grpcio does not report the progress of a message, and closes a connection whose ping waits too long
behind its own data. Every retry would end in the same way. So the address becomes *suspected*, and
is reached through :mod:`ottla.client.sockets`, which measures progress. If the broker does not
respond there either, the link was not the cause. The first attempt wastes 5 to 10 seconds. After a
wrong suspicion, streams stay on those sockets until they end, and read about half as fast.

Those connections also report the time that they spend on slow transfers, which does not count
against a :class:`Timer`.
"""

import asyncio
import math
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Final

from ottla.client.addresses import Address
from ottla.client.clock import monotonic_ms

SUSPICION_MS: Final = 600_000
"""Then new calls try grpcio again, which is faster. On a slow link, that wastes seconds."""

EXTENSION_MAX_MS: Final = 600_000
"""Bounds a wait on a link that other calls keep busy. A large value needs this at 256 kbit/s."""


@dataclass(slots=True)
class _Transfers:
    total_ms: float = 0
    until_ms: float = -math.inf


_suspected_until_ms: Final[dict[Address, float]] = {}
_transfers: Final = _Transfers()


def suspect(address: Address) -> None:
    """Note that a connection has ended in a way that a slow link would explain."""
    _suspected_until_ms[address] = monotonic_ms() + SUSPICION_MS


def acquit(address: Address) -> None:
    """End the suspicion of an address."""
    _suspected_until_ms.pop(address, None)


def is_suspected(address: Address) -> bool:
    """Return whether the link to an address may be too slow for grpcio."""
    until_ms = _suspected_until_ms.get(address)
    return until_ms is not None and monotonic_ms() < until_ms


def count_transfer(duration_ms: float) -> None:
    """Note that a slow transfer has made progress until now. Concurrent ones count once."""
    now_ms = monotonic_ms()
    _transfers.total_ms += max(0, min(duration_ms, now_ms - _transfers.until_ms))
    _transfers.until_ms = now_ms


def transfer_ms() -> float:
    """Return the time that this process has spent on slow transfers."""
    return _transfers.total_ms


class Timer:
    """Like ``call_later``, but the time of slow transfers does not count."""

    __slots__ = ("_arguments", "_callback", "_counted_ms", "_handle", "_limit_ms", "_loop")

    def __init__(
        self, delay_ms: float, callback: Callable[..., object], *arguments: object
    ) -> None:
        self._callback = callback
        self._arguments = arguments
        self._counted_ms = _transfers.total_ms
        self._limit_ms = self._counted_ms + EXTENSION_MAX_MS
        self._loop = asyncio.get_running_loop()
        self._handle = self._loop.call_later(delay_ms / 1000, self._expire)

    def cancel(self) -> None:
        """Do not call back."""
        self._handle.cancel()

    def _expire(self) -> None:
        before_ms, self._counted_ms = self._counted_ms, min(_transfers.total_ms, self._limit_ms)
        if self._counted_ms > before_ms:
            self._handle = self._loop.call_later(
                (self._counted_ms - before_ms) / 1000, self._expire
            )
        else:
            self._callback(*self._arguments)


@asynccontextmanager
async def timeout(duration_s: float) -> AsyncIterator[None]:
    """Like :func:`asyncio.timeout`, but the time of slow transfers does not count."""
    async with asyncio.timeout(None) as limit:
        timer = Timer(duration_s * 1000, limit.reschedule, 0)
        try:
            yield
        finally:
            timer.cancel()
