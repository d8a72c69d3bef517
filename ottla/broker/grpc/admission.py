"""Decides when gRPC requests are received, so that they fit into the broker's memory.

Once gRPC is asked for a message it receives all of it, and does not report the size beforehand.
Until it is asked, HTTP/2 flow control stops the client after one window. Three rules build on that.

* **Turns.** Calls that bring records take turns to be received. At first only as many are received
  at a time as fit into memory at the largest size. Each ordinary request raises that number, so
  ordinary traffic does not queue; a large one resets it, and keeps its turn until it is served.
  Calls that send nothing lose their turn to the others, and are still received.
* **Accounting.** A large request counts towards the memory for requests, and waits for it: before
  it is received if the client announced its size, otherwise before it is processed. A medium one
  counts too, but waits only while that memory is overdrawn. gRPC leaves a compressed message
  as it is, and it is expanded here, in steps that each wait for their memory.
* **Load shedding.** A stream may send a large message at any time, and any method may be sent one.
  So the process's memory is measured while messages are awaited, more often the less is free. If
  it grows by more than could still be copied, calls end with a retriable error: first those that
  are sending their first message, except the oldest; if that does not help, all that await one.
  Copying or parsing a large message blocks the event loop, and with it these measurements, while
  gRPC's threads go on receiving. So after fast growth, or after a large message, all messages are
  held back until the memory has stopped growing. Behind a relay, which a broker with little memory
  has, nothing arrives unseen: the memory is measured after each mebibyte, and while it is short,
  the relay pauses.
"""

import asyncio
import time
import zlib
from collections import deque
from collections.abc import Callable, Coroutine
from typing import Any, Final

from ottla.broker.grpc.pending_read import PendingRead
from ottla.broker.grpc.request_shape import parsed_bytes, shape_of
from ottla.common.runtime.broker_memory import BrokerMemory
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.inflating import GZIP_OR_DEFLATE, inflate
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.scheduler import Work, give_way
from ottla.common.runtime.weak_calls import weakly
from ottla.model.errors import (
    InvalidRequestError,
    MessageTooLargeError,
    ThrottlingQuotaExceededError,
)
from ottla.model.limits import (
    ANNOUNCED_REQUEST_BYTES_MIN,
    GIB,
    GRPC_CALLS_MAX,
    MEMORY_WAIT_MAX_MS,
    MIB,
    ORDINARY_REQUEST_BYTES,
    REQUEST_BYTES_MAX,
)
from ottla.model.memory_budget import GRPC_STREAM_WINDOW_BYTES_MIN

MEMORY_CHECK_INTERVAL_MIN_MS: Final = 2
"""The shortest interval between two measurements of the broker's memory, which take microseconds.
"""

MEMORY_CHECK_INTERVAL_MAX_MS: Final = 1_000
"""The longest interval between two measurements of the broker's memory."""

GRPC_RECEIVED_BYTES_PER_S_MAX: Final = 2 * GIB
"""The assumed peak rate at which gRPC receives data. The broker measures its memory, which takes
microseconds, before this rate could fill a quarter of the free memory.
"""

GRPC_IDLE_TURN_MS: Final = 250
"""A gRPC call that sends nothing for this long no longer blocks the reception of other requests."""

GRPC_SHED_PAUSE_MS: Final = 50
"""The pause before a large message blocks the event loop. In that time, rejected gRPC calls can
end, and further large messages show as growth of the memory.
"""

GRPC_REQUEST_COPIES: Final = 4
"""Copies of a message that gRPC and protobuf hold while it is received."""

ANNOUNCED_BYTES_PER_S_MIN: Final = 10 * MIB
"""The rate at which an announced request must arrive while others wait for its memory."""

_STALL_CHECK_S: Final = 0.5

_PARSED_COPIES: Final = 2
"""Copies that remain while a request is served."""

REQUESTS_SHED: Final = Event("grpc.requests_shed", Severity.WARNING)
"""``calls`` were rejected, because their requests could have exceeded the memory limit."""

_CRITICAL_SHARE: Final = 8
"""With less than the limit divided by this free, the memory that is reserved for requests and
responses also counts towards a shortage."""

_WATCHED_FROM_SHARE: Final = 4
_TIGHT_SHARE: Final = 3
"""With less than the limit divided by this free, a relay passes on only a mebibyte per pause."""

_HARMLESS_SHARE: Final = 32
"""A message, or the growth between two measurements, is harmless up to the free memory divided by
this. On a busy machine, gRPC can receive eight times a message's size during one of its copies.
"""


_COMPRESSED_STARTS: Final = (b"\x1f\x8b", b"\x78\x01", b"\x78\x5e", b"\x78\x9c", b"\x78\xda")
"""The first bytes of gzip and deflate. Those of deflate can also begin field 15 of a message."""


def looks_compressed(message: bytes) -> bool:
    """Return whether a request looks compressed, which gRPC does not report."""
    return message.startswith(_COMPRESSED_STARTS)


class Admission:
    """Decides when one broker receives gRPC requests. It runs on the broker's event loop."""

    def __init__(
        self,
        memory: BrokerMemory,
        *,
        wait_max_ms: int = MEMORY_WAIT_MAX_MS,
        idle_turn_ms: int = GRPC_IDLE_TURN_MS,
    ) -> None:
        self.memory: Final = memory
        self.wait_max_ms: Final = wait_max_ms
        self.unchecked_bytes: Final = memory.budget.grpc_unchecked_bytes
        self.turns: Final = _ReceiveSlots(memory, idle_turn_ms)
        self.shedding: Final = _Shedding(memory, self.turns)

    def reception(self, *, brings_records: bool) -> Reception:
        """Return what receives the requests of one call."""
        return Reception(self, takes_turn=brings_records)


class Reception:
    """Receives the requests of one call, one after another."""

    __slots__ = (
        "__weakref__",
        "_admission",
        "_claim",
        "_is_announced",
        "_stall_check",
        "_takes_turn",
        "_waiting",
        "is_new",
    )

    def __init__(self, admission: Admission, *, takes_turn: bool) -> None:
        self._admission = admission
        self._claim = admission.memory.requests.claim(weakly(self, Reception.resume))
        self._takes_turn = takes_turn
        self._is_announced = False
        self._stall_check: asyncio.TimerHandle | None = None
        self._waiting: asyncio.Future[None] | None = None
        self.is_new = True
        """Whether the call has not sent an ordinary request yet, or its last one was large."""

    async def announce(self, size_bytes: int) -> None:
        """Wait until there is memory for the next request, whose size the client has announced."""
        if not 0 < size_bytes <= REQUEST_BYTES_MAX:
            raise InvalidRequestError(
                f"a request of {size_bytes} bytes was announced; the limit is {REQUEST_BYTES_MAX}"
            )
        self._check_size(size_bytes)
        self.release()
        await self._account(size_bytes)
        self._is_announced = True
        self._give_way_after(size_bytes / ANNOUNCED_BYTES_PER_S_MIN)

    async def receive(self, read: Callable[[], Coroutine[Any, Any, object]]) -> object:
        """Return the bytes of the next request, or whatever else ``read`` returns at the end.

        The memory of the previous request is released.

        Raises :exc:`ThrottlingQuotaExceededError` if there is no memory for the request.
        """
        is_announced, self._is_announced = self._is_announced, False
        if not is_announced:
            self.release()
            if self._takes_turn and self.is_new and not self._admission.turns.take(self):
                await self._wait_in_line()
        shedding = self._admission.shedding
        pending = PendingRead(read(), self._arrived)
        try:
            while not pending.step():
                await self._wait({} if is_announced else shedding.reading)
            self._stop_giving_way()
            await self._admit(pending.size_bytes, is_announced=is_announced)
        except BaseException:
            pending.discard(delay_s=GRPC_SHED_PAUSE_MS / 1000)
            self.release()
            raise
        return pending.take()

    async def inflate(self, compressed: bytes) -> bytes:
        """Return the content of a request that was just received. Raises as :meth:`receive`."""
        parts, size_bytes = [], 0
        try:
            for part in inflate(compressed, GZIP_OR_DEFLATE):
                size_bytes += len(part)
                self._check_size(size_bytes)
                if size_bytes > GRPC_STREAM_WINDOW_BYTES_MIN and part:
                    await self._account(len(part))
                parts.append(part)
                await give_way(Work.WRITE)
        except zlib.error:
            return compressed  # Either it only looked compressed, or protobuf will reject it.
        self._check_copies(size_bytes)
        return b"".join(parts)

    async def check(self, message: bytes, method: str) -> None:
        """Raise unless a request can be parsed within the broker's memory."""
        memory = self._admission.memory
        items_bytes = await parsed_bytes(message, shape_of(method), memory.budget)
        if items_bytes > MIB and not memory.has_free(len(message) + items_bytes):
            raise self._no_memory()

    def release(self) -> None:
        """Free the turn and the memory: the request was served, or the call has ended."""
        self._admission.turns.leave(self)
        self._stop_giving_way()
        if self._claim.held_bytes or self._claim.wanted_bytes:
            self._claim.give_all_back()

    def resume(self) -> None:
        """End the wait: the turn, the memory or the message is there."""
        if self._waiting is not None and not self._waiting.done():
            self._waiting.set_result(None)

    def reject(self) -> None:
        """End the wait with an error."""
        if self._waiting is not None and not self._waiting.done():
            self._waiting.set_exception(self._no_memory())

    def shed(self) -> None:
        """Reject the call even if its message has just arrived.

        Copying that would block the event loop, while the other rejected calls go on receiving.
        """
        self.reject()
        self._waiting = None

    def _arrived(self) -> None:
        if not self._admission.shedding.hold_arrived(self):
            self.resume()

    def _give_way_after(self, delay_s: float) -> None:
        """GRPC does not show how much of a message has arrived, so it counts as stalled then."""

        def check() -> None:
            self._give_way_after(_STALL_CHECK_S)
            if self._claim.must_give_way(1000 * _STALL_CHECK_S, 0):
                self.reject()

        self._stall_check = asyncio.get_running_loop().call_later(delay_s, check)

    def _stop_giving_way(self) -> None:
        if self._stall_check is not None:
            self._stall_check.cancel()
            self._stall_check = None
            self._claim.received()

    async def _account(self, size_bytes: int) -> None:
        if not self._claim.ask(size_bytes * GRPC_REQUEST_COPIES):
            await self._wait_in_line()

    async def _wait_in_line(self) -> None:
        loop = asyncio.get_running_loop()
        timeout = loop.call_later(self._admission.wait_max_ms / 1000, self.reject)
        try:
            await self._wait(self._admission.shedding.queued)
        finally:
            timeout.cancel()

    async def _admit(self, size_bytes: int, *, is_announced: bool) -> None:
        """Wait until a request that has been received may be processed."""
        is_large, shedding = size_bytes > ORDINARY_REQUEST_BYTES, self._admission.shedding
        is_counted = not is_announced and size_bytes > GRPC_STREAM_WINDOW_BYTES_MIN
        is_accounted = is_counted and (
            size_bytes >= ANNOUNCED_REQUEST_BYTES_MIN or self._claim.is_overdrawn
        )
        if not is_announced:
            self.is_new = is_large
            queues = is_accounted and self._admission.memory.requests.is_awaited
            self._admission.turns.received(self, is_large=is_large or queues)
        if is_large and shedding.hold_large(self, size_bytes):
            await self._wait_in_line()
        if is_accounted:
            await self._account(size_bytes)
        elif is_counted:
            self._claim.add(size_bytes * _PARSED_COPIES)
        self._check_copies(size_bytes)

    def _check_size(self, size_bytes: int) -> None:
        budget = self._admission.memory.budget
        if size_bytes > budget.message_bytes:
            raise MessageTooLargeError(
                f"a request of {size_bytes} bytes is too large for a broker with "
                f"{budget.limit_bytes} bytes of memory; send at most {budget.message_bytes}, "
                "or raise the broker's memory limit"
            )

    def _check_copies(self, size_bytes: int) -> None:
        """Reject a large request unless its further copies fit into the free memory."""
        if size_bytes > ORDINARY_REQUEST_BYTES:
            self._admission.memory.trim_later()
            if not self._admission.memory.has_free(size_bytes * (GRPC_REQUEST_COPIES - 1)):
                raise self._no_memory()

    async def _wait(self, among: dict[Reception, None]) -> None:
        self._waiting = waiting = asyncio.get_running_loop().create_future()
        among[self] = None
        self._admission.shedding.watch()
        try:
            await waiting
            if self._waiting is None:
                raise self._no_memory()  # noqa: TRY301 -- it was shed, and is released alike
        except BaseException:
            may_go_unretrieved(waiting)
            self.release()
            raise
        finally:
            among.pop(self, None)
            self._waiting = None

    def _no_memory(self) -> ThrottlingQuotaExceededError:
        return ThrottlingQuotaExceededError(
            "the broker has no memory to receive the request within its limit of "
            f"{self._admission.memory.budget.limit_bytes} bytes; retry, send fewer large requests "
            "at a time, or raise the limit"
        )


class _ReceiveSlots:
    """Limits how many requests of unknown size are received at a time."""

    def __init__(self, memory: BrokerMemory, idle_turn_ms: int) -> None:
        self._memory = memory
        self._idle_s = idle_turn_ms / 1000
        self._count_max = memory.budget.grpc_reads
        self._reading: set[Reception] = set()
        self._large: set[Reception] = set()
        """Received, and not served yet."""
        self._queue: deque[Reception] = deque()
        self._queued: set[Reception] = set()
        self._idle_check: asyncio.TimerHandle | None = None

    def take(self, reception: Reception) -> bool:
        """Return whether it has a turn now; if not, it is resumed when it has."""
        if not self._queue and self._has_free_turn():
            self._reading.add(reception)
            return True
        self._queue.append(reception)
        self._queued.add(reception)
        self._check_later()
        return False

    def received(self, reception: Reception, *, is_large: bool) -> None:
        """Adapt the number of turns to a request that has arrived."""
        if is_large:
            self.reset()
            self._reading.discard(reception)
            self._large.add(reception)
        elif reception in self._reading:
            if not self._large:
                self._count_max = min(self._count_max + 1, GRPC_CALLS_MAX)
            self.leave(reception)

    def reset(self) -> None:
        """Go back to the number of turns that is safe for requests of any size."""
        self._count_max = self._memory.budget.grpc_reads

    def leave(self, reception: Reception) -> None:
        """Take back a turn or a place in the queue, if the call has one."""
        self._reading.discard(reception)
        self._large.discard(reception)
        if reception in self._queued:
            self._queued.remove(reception)
            self._queue.remove(reception)
        self._admit()

    def _has_free_turn(self) -> bool:
        return len(self._reading) + len(self._large) < self._count_max

    def _admit(self) -> None:
        while self._queue and self._has_free_turn():
            reception = self._queue.popleft()
            self._queued.remove(reception)
            self._reading.add(reception)
            reception.resume()

    def _check_later(self) -> None:
        if self._idle_check is None and self._queue:
            self._idle_check = asyncio.get_running_loop().call_later(
                self._idle_s, self._check, self._reading | self._large, self._memory.used_bytes()
            )

    def _check(self, holders: set[Reception], used_bytes: int) -> None:
        """Take the turns of calls that have neither sent anything nor been served meanwhile."""
        self._idle_check = None
        if holders <= self._reading | self._large and self._memory.used_bytes() < used_bytes + MIB:
            if not self._large:
                self._count_max = min(2 * self._count_max, GRPC_CALLS_MAX)
            self._reading -= holders
            # A large request that waits for acknowledgements is accounted for; one that waits for
            # memory is not, and more of them would pile up.
            if not self._memory.requests.is_awaited:
                self._large -= holders
            self._admit()
        self._check_later()


class _Shedding:
    """Rejects calls when the messages that are being received take too much memory."""

    def __init__(self, memory: BrokerMemory, turns: _ReceiveSlots) -> None:
        self.reading: Final[dict[Reception, None]] = {}
        """Calls that await a message of unknown size, the oldest first."""
        self.queued: Final[dict[Reception, None]] = {}
        """Calls that wait for a turn or for memory; each holds a window, or its message."""
        self._held: list[Reception] = []
        """Calls whose message has arrived, and that wait until the memory has stopped growing."""
        self._is_growing = False
        self._unmeasured_bytes = 0
        self._memory = memory
        self._turns = turns
        self._timer: asyncio.TimerHandle | None = None
        self._used_bytes = 0
        """The last measurement."""
        self._harmless_until_s = 0.0
        """Until this time, too little can have arrived to be worth another look at the memory."""
        self._floor_bytes = 0
        """The least memory that was used while messages were awaited."""
        self._shed_at_bytes: int | None = None
        """The memory in use when new calls were shed, for as long as there is too little."""

    def watch(self) -> None:
        """Measure from now on, for as long as a call waits."""
        if self._timer is None:
            self._floor_bytes = self._used_bytes = self._memory.live_bytes()
            self._check_later()

    def count(self, size_bytes: int) -> float:
        """Count bytes that a relay has passed on; return the seconds for which it must pause."""
        self._unmeasured_bytes += size_bytes
        if self._unmeasured_bytes < MIB:
            return 0
        self._unmeasured_bytes = 0
        limit_bytes = self._memory.budget.limit_bytes
        if self._memory.used_bytes() < limit_bytes // _WATCHED_FROM_SHARE:
            return 0
        has_shed = self._measure()
        is_tight = limit_bytes - self._used_bytes < limit_bytes // _TIGHT_SHARE
        return GRPC_SHED_PAUSE_MS / 1000 if has_shed or is_tight else 0

    def hold_arrived(self, reception: Reception) -> bool:
        """Put off copying a message, whose size is not known yet; return whether it must wait."""
        if not self._is_growing and (now_s := time.monotonic()) >= self._harmless_until_s:
            self._harmless_until_s = now_s + self._harmless_bytes / GRPC_RECEIVED_BYTES_PER_S_MAX
            used_bytes = self._memory.used_bytes()
            if used_bytes - self._used_bytes > self._harmless_bytes and any(
                other is not reception for other in self.reading
            ):
                self._is_growing, self._used_bytes = True, used_bytes
                self._check_later()
        if self._is_growing:
            self._held.append(reception)
        return self._is_growing

    def hold_large(self, reception: Reception, size_bytes: int) -> bool:
        """Put off parsing a large message; return whether it must wait."""
        self._memory.trim_later()
        if not self.reading or size_bytes <= self._harmless_bytes:
            return False
        self._measure()
        self._is_growing = True
        self._held.append(reception)
        self._check_later()
        return True

    @property
    def _harmless_bytes(self) -> int:
        return max(MIB, (self._memory.budget.limit_bytes - self._used_bytes) // _HARMLESS_SHARE)

    def _check_later(self) -> None:
        spare_bytes = (self._memory.budget.limit_bytes - self._used_bytes) / 4
        interval_ms = 1000 * spare_bytes / GRPC_RECEIVED_BYTES_PER_S_MAX
        interval_max_ms = GRPC_SHED_PAUSE_MS if self._is_growing else MEMORY_CHECK_INTERVAL_MAX_MS
        interval_ms = min(max(interval_ms, MEMORY_CHECK_INTERVAL_MIN_MS), interval_max_ms)
        if self._timer is not None:
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_later(interval_ms / 1000, self._check)

    def _check(self) -> None:
        self._timer = None
        if self.reading or self.queued:
            self._measure()
            self._check_later()
        else:
            self._is_growing = False
        if not self._is_growing:
            for reception in self._held:
                reception.resume()
            self._held.clear()

    def _measure(self) -> bool:
        """Shed calls unless what may be in transit fits twice more; return whether it does not."""
        used_bytes = self._memory.live_bytes()
        if self._is_short(used_bytes):
            self._memory.trim()
            used_bytes = self._memory.used_bytes()
        growth_bytes, self._used_bytes = used_bytes - self._used_bytes, used_bytes
        self._is_growing = growth_bytes > (MIB if self._is_growing else self._harmless_bytes)
        self._floor_bytes = min(self._floor_bytes, used_bytes)
        if not self._is_short(used_bytes):
            self._shed_at_bytes = None
            return False
        self._turns.reset()
        shed = self._select(used_bytes)
        for reception in shed:
            self.reading.pop(reception, None)
            self.queued.pop(reception, None)
            reception.shed()
        if shed:
            self._memory.trim_later()
            limit_bytes = self._memory.budget.limit_bytes
            emit(REQUESTS_SHED, calls=len(shed), used_bytes=used_bytes, limit_bytes=limit_bytes)
        return True

    def _is_short(self, used_bytes: int) -> bool:
        memory = self._memory
        free_bytes = memory.budget.limit_bytes - used_bytes
        known_bytes = 0
        if free_bytes * _CRITICAL_SHARE >= memory.budget.limit_bytes:
            # A request does not hold all the copies that are reserved for it at all times.
            known_bytes = memory.requests.used_bytes // 2 + memory.responses.used_bytes
        return 2 * (used_bytes - self._floor_bytes - known_bytes) > max(0, free_bytes)

    def _select(self, used_bytes: int) -> list[Reception]:
        """Return the calls to reject."""
        new = [reception for reception in self.reading if reception.is_new]
        if self._shed_at_bytes is None and new:
            self._shed_at_bytes = used_bytes
            return new[1:]
        if self._shed_at_bytes is not None:
            # Rejected calls receive a little more before they have ended.
            tolerated_bytes = (self._memory.budget.limit_bytes - used_bytes) // 4
            if used_bytes <= self._shed_at_bytes + tolerated_bytes:
                return new[1:]
        # Whatever is still in use afterwards is not the memory of these calls.
        self._floor_bytes, self._shed_at_bytes = used_bytes, None
        return [*self.queued, *self.reading]
