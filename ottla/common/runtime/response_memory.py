"""Memory for the records in fetch responses, shared by all readers of both protocols.

Records count from before they are read from the log until their reader has taken them. A response
may take a quarter of the free memory, so responses shrink as more readers are slow, and a new
reader normally finds memory at once. A reader whose first batch does not fit waits for it, in the
order of arrival. It holds nothing meanwhile, so readers never wait for each other in a cycle.

Large batches have a pool and a queue of their own, so that their readers do not delay the others.
An empty pool admits one batch of any size: every stored batch can be read.

While readers wait for a pool, clients that are too slow to take a response from it are
disconnected. A wait has a bound, too, after which the reader gets a retriable error.
"""

import asyncio
import time
from collections import deque
from collections.abc import Callable
from typing import Final

from ottla.common.runtime.waiting import wait_for_event
from ottla.model.errors import ThrottlingQuotaExceededError
from ottla.model.limits import MEMORY_WAIT_MAX_MS, MIB, RESPONSE_TIME_MIN_MS

RESPONSE_BYTES_PER_S_MIN: Final = 1 * MIB
"""The rate at which a client must read its response while other readers wait for that memory: it
gets 1 s per MiB, in addition to ``RESPONSE_TIME_MIN_MS``.
"""

_SHARES_OF_FREE_MEMORY: Final = 4
_ORDINARY_BATCHES_MIN: Final = 8
"""A batch is large if fewer than this many fit into the pool for ordinary ones."""
_CHECKS_PER_RESPONSE_TIME: Final = 5


class _Pool:
    """Bytes, and the readers that wait for them."""

    def __init__(self, bytes_max: int) -> None:
        self.bytes_max = bytes_max
        self.used_bytes = 0
        self.waiting: deque[tuple[int, Callable[[], None]]] = deque()

    def admit(self) -> None:
        """Grant memory to the waiting readers whose turn it is."""
        while self.waiting:
            size_bytes, grant = self.waiting[0]
            if self.used_bytes and self.used_bytes + size_bytes > self.bytes_max:
                return
            self.waiting.popleft()
            grant()


class ResponseMemory:
    """One for a broker, on its event loop."""

    def __init__(
        self,
        bytes_max: int,
        *,
        wait_max_ms: int = MEMORY_WAIT_MAX_MS,
        response_time_min_ms: int = RESPONSE_TIME_MIN_MS,
    ) -> None:
        """Ordinary batches get ``bytes_max``, and large ones half as much besides."""
        self.ordinary: Final = _Pool(bytes_max)
        self.large: Final = _Pool(bytes_max // 2)
        self.wait_max_ms: Final = wait_max_ms
        self.response_time_min_s: Final = response_time_min_ms / 1000
        self.sending: Final[dict[Reservation, tuple[float, Callable[[], None]]]] = {}
        """When each response that is being sent is overdue, and what disconnects its client."""
        self._check: asyncio.TimerHandle | None = None

    @property
    def used_bytes(self) -> int:
        """What all responses hold."""
        return self.ordinary.used_bytes + self.large.used_bytes

    def reservation(self, *, copies: int = 1) -> Reservation:
        """Return an empty reservation for responses that hold their records ``copies`` times."""
        return Reservation(self, copies)

    def watch_slow_clients(self) -> None:
        """Look for overdue responses from now on, for as long as a reader waits."""
        if self._check is None and (self.ordinary.waiting or self.large.waiting):
            self._check = asyncio.get_running_loop().call_later(
                self.response_time_min_s / _CHECKS_PER_RESPONSE_TIME, self._disconnect_slow_clients
            )

    def _disconnect_slow_clients(self) -> None:
        self._check = None
        now_s = time.monotonic()
        for reservation, (overdue_s, disconnect) in list(self.sending.items()):
            if overdue_s <= now_s and reservation.is_awaited:
                del self.sending[reservation]
                disconnect()
        self.watch_slow_clients()


class Reservation:
    """The memory of one response. Sizes are bytes of records; it can be reused once released."""

    __slots__ = ("_copies", "_memory", "_pool", "held_bytes")

    def __init__(self, memory: ResponseMemory, copies: int) -> None:
        self._memory = memory
        self._copies = copies
        self._pool = memory.ordinary
        self.held_bytes = 0

    @property
    def is_awaited(self) -> bool:
        """Whether other readers wait for the memory that this response holds."""
        return bool(self.held_bytes and self._pool.waiting)

    def available(self, wanted_bytes: int) -> int:
        """Return how many of ``wanted_bytes`` more may be reserved now, possibly 0."""
        pool = self._pool
        if pool.waiting:
            return 0
        free_bytes = (pool.bytes_max - pool.used_bytes) // self._copies + self.held_bytes
        share_bytes = free_bytes // _SHARES_OF_FREE_MEMORY - self.held_bytes
        return min(wanted_bytes, share_bytes) if share_bytes > 0 and wanted_bytes > 0 else 0

    def take(self, wanted_bytes: int) -> int:
        """Reserve up to ``wanted_bytes`` more without waiting; return how many, possibly 0."""
        size_bytes = self.available(wanted_bytes)
        self.add(size_bytes)
        return size_bytes

    async def wait(self, size_bytes: int) -> None:
        """Reserve memory for the first batch of a response, however large it is.

        Raises :exc:`ThrottlingQuotaExceededError` if the memory is not free in time.
        """
        assert not self.held_bytes, "a reader that waits must hold nothing"
        memory, needed_bytes = self._memory, size_bytes * self._copies
        is_large = needed_bytes * _ORDINARY_BATCHES_MIN > memory.ordinary.bytes_max
        pool = memory.large if is_large else memory.ordinary
        granted = asyncio.Event()

        def grant() -> None:
            self._pool = pool
            self.add(size_bytes)
            granted.set()

        turn = (needed_bytes, grant)
        pool.waiting.append(turn)
        pool.admit()
        memory.watch_slow_clients()
        try:
            await wait_for_event(granted, memory.wait_max_ms)
            if not granted.is_set():
                raise ThrottlingQuotaExceededError(
                    f"no memory for a batch of {size_bytes} bytes became free within "
                    f"{memory.wait_max_ms} ms, because other readers hold it; retry, or raise the "
                    "broker's memory limit"
                )
        finally:
            if not granted.is_set():
                pool.waiting.remove(turn)
                pool.admit()

    def keep(self, size_bytes: int) -> None:
        """Hold exactly ``size_bytes``: what was reserved beyond that has not been needed."""
        pool = self._pool
        self.add(size_bytes - self.held_bytes)
        if not size_bytes:
            self._pool = self._memory.ordinary
        if pool.waiting:
            pool.admit()

    def sending(self, disconnect: Callable[[], None]) -> None:
        """Start the client's time to take the response; ``disconnect`` must lead to its release."""
        if self.held_bytes:
            allowed_s = (
                self._memory.response_time_min_s + self.held_bytes / RESPONSE_BYTES_PER_S_MIN
            )
            self._memory.sending[self] = (time.monotonic() + allowed_s, disconnect)

    def release(self) -> None:
        """Free everything: the client has taken the response, or is gone."""
        if self.held_bytes:
            self._memory.sending.pop(self, None)
            self.keep(0)

    def add(self, size_bytes: int) -> None:
        """Reserve memory that :meth:`available` has allowed, with no ``await`` in between."""
        self.held_bytes += size_bytes
        self._pool.used_bytes += size_bytes * self._copies
