"""Memory for requests, shared by all connections of a broker.

Every request buffer counts from its first byte until its handling ends. Small requests are only
counted, and while they exceed the limit, a connection holds few of them
(:mod:`ottla.broker.kafka.network.pipeline`). A large request reserves memory before its buffer
grows; if none is free, its connection is not read until some is. Once the small requests of many
connections have used up an overdraft as well, only tiny ones, such as heartbeats, are received
without waiting.

One waiting request may always proceed, or half-received requests could deadlock. The next one
proceeds only after that one has been served, so the limit is exceeded by at most one request.

While requests wait, a client that holds memory for a half-received request must keep sending it,
or its protocol drops that request.
"""

import sys
from collections import deque
from collections.abc import Callable
from typing import Final

from ottla.common.runtime.garbage_collection import count_large_request
from ottla.model.limits import KAFKA_STALLED_CROWDED_TIME_MAX_MS, KIB, MIB

KAFKA_STALLED_TIME_MAX_MS: Final = 60_000
"""A Kafka client that reads none of its response for this long is disconnected."""

UPLOAD_BYTES_PER_S_MIN: Final = 1 * MIB
UPLOAD_LAG_MAX_MS: Final = 3_000
"""While others wait for memory, a request may fall behind that rate by this much."""

_HARMLESS_BYTES: Final = 64 * KIB
"""A client that holds no more than this never has to give way."""


class RequestMemory:
    """Counts bytes; one for a broker, on its event loop."""

    def __init__(self, bytes_max: int | None, *, overdraft_bytes: int = sys.maxsize) -> None:
        """``None``: no bound. Small requests may exceed it by ``overdraft_bytes``."""
        self._bytes_max = bytes_max
        self._overdrawn_bytes = sys.maxsize if bytes_max is None else bytes_max + overdraft_bytes
        self._waiting: deque[Claim] = deque()
        self._exempt: Claim | None = None
        self.used_bytes = 0

    @property
    def is_awaited(self) -> bool:
        """Whether a request waits for memory."""
        return bool(self._waiting)

    @property
    def is_exceeded(self) -> bool:
        """Whether more than the limit is in use."""
        return self._bytes_max is not None and self.used_bytes > self._bytes_max

    def claim(self, resume: Callable[[], None]) -> Claim:
        """Return what one connection holds, nothing so far; ``resume`` after it had to wait."""
        return Claim(self, resume)

    def _has_room(self, size: int) -> bool:
        return self._bytes_max is None or self.used_bytes + size <= self._bytes_max

    def _grant(self, claim: Claim, size: int) -> bool:
        # Those that wait already have their turn first.
        if (self._exempt is claim and not claim.awaits_serving) or (
            not self._waiting and self._has_room(size)
        ):
            return True
        if self._exempt is None:
            self._exempt = claim
            return True
        claim.wanted_bytes = size
        self._waiting.append(claim)
        return False

    def _forget(self, claim: Claim) -> None:
        if self._exempt is claim:
            self._exempt = None
        if claim.wanted_bytes:
            self._waiting.remove(claim)
            claim.wanted_bytes = 0
        self._wake()

    def _wake(self) -> None:
        while self._waiting:
            claim = self._waiting[0]
            if not self._has_room(claim.wanted_bytes):
                if self._exempt is not None:
                    return
                self._exempt = claim
            self._waiting.popleft()
            self.used_bytes += claim.wanted_bytes
            claim.held_bytes += claim.wanted_bytes
            claim.wanted_bytes = 0
            claim.resume()


class Claim:
    """What one connection holds of the memory."""

    __slots__ = ("_lag_ms", "_memory", "_unserved_bytes", "held_bytes", "resume", "wanted_bytes")

    def __init__(self, memory: RequestMemory, resume: Callable[[], None]) -> None:
        self._memory = memory
        self._unserved_bytes = 0
        """What must be given back before a request that exceeded the bound has been served."""
        self._lag_ms = 0.0
        self.resume = resume
        self.held_bytes = 0
        self.wanted_bytes = 0
        """More than 0 while it waits."""

    @property
    def awaits_serving(self) -> bool:
        """Whether a request that exceeded the bound is whole, and has not been served."""
        return self._unserved_bytes > 0

    @property
    def is_overdrawn(self) -> bool:
        """Whether the small requests of all connections have used up the overdraft."""
        memory = self._memory
        exempt_bytes = 0 if memory._exempt is None else memory._exempt.held_bytes  # noqa: SLF001
        return memory.used_bytes - exempt_bytes > memory._overdrawn_bytes  # noqa: SLF001

    def must_give_way(self, elapsed_ms: float, received_bytes: int) -> bool:
        """Note how much of a request has arrived in a while; return whether to drop it."""
        gained_ms = 1000 * received_bytes / UPLOAD_BYTES_PER_S_MIN
        self._lag_ms = min(max(0, self._lag_ms + elapsed_ms - gained_ms), UPLOAD_LAG_MAX_MS)
        is_needed = self._memory.is_awaited and self.held_bytes > _HARMLESS_BYTES
        return is_needed and self._lag_ms == UPLOAD_LAG_MAX_MS

    def add(self, size: int) -> None:
        """Count a small buffer, whether or not there is room."""
        self.held_bytes += size
        self._memory.used_bytes += size

    def ask(self, size: int) -> bool:
        """Count a large buffer if there is room; else ``resume`` is called when it is counted."""
        assert not self.wanted_bytes, "one question at a time"
        count_large_request(size)
        if not self._memory._grant(self, size):  # noqa: SLF001 -- the two are one
            return False
        self.add(size)
        return True

    def received(self) -> None:
        """A large request is whole; if it exceeded the bound, another may once it is served."""
        self._lag_ms = 0
        if self._memory._exempt is self and not self.awaits_serving:  # noqa: SLF001
            self._unserved_bytes = self.held_bytes

    def give_back(self, size: int) -> None:
        """The buffer of a request is not needed any more."""
        self.held_bytes -= size
        self._memory.used_bytes -= size
        if self._unserved_bytes:
            self._unserved_bytes = max(0, self._unserved_bytes - size)
            if not self._unserved_bytes:
                self._memory._exempt = None  # noqa: SLF001
        if self._memory._waiting:  # noqa: SLF001
            self._memory._wake()  # noqa: SLF001

    def give_all_back(self) -> None:
        """The connection is gone."""
        self._memory.used_bytes -= self.held_bytes
        self.held_bytes = self._unserved_bytes = 0
        self._memory._forget(self)  # noqa: SLF001


class UnsentResponses:
    """Counts bytes; one for a broker, on its event loop."""

    def __init__(self, bytes_max: int) -> None:
        self._bytes_max = bytes_max
        self._by_connection: dict[int, int] = {}
        self.total_bytes = 0

    @property
    def stalled_max_ms(self) -> int:
        """How long a reader may take nothing of its response at the moment."""
        is_crowded = self.total_bytes > self._bytes_max
        return KAFKA_STALLED_CROWDED_TIME_MAX_MS if is_crowded else KAFKA_STALLED_TIME_MAX_MS

    def changed(self, number: int, size: int) -> None:
        """Record how many bytes wait to be read on a connection; ``size`` is 0 if it is gone."""
        self.total_bytes += size - self._by_connection.pop(number, 0)
        if size:
            self._by_connection[number] = size
