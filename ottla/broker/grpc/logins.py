"""Bounds what gRPC's callers hold before they have logged in.

grpcio accepts and reads its own connections, and shows only their complete calls. So a
connection counts as logged in once one of its calls has, and the others are found among the
process's sockets. That search takes time, so it runs only after many descriptors have been opened.
If too many connections have not logged in, the oldest are dropped. Until then, the server's limit
on all of its connections bounds them.

The calls of such a connection log in before their requests are read, and hold a place meanwhile.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from typing import Final

from ottla.broker.grpc.callers import address_of, host_of
from ottla.common.grpc.errors import Context
from ottla.common.runtime.broker_memory import BrokerMemory
from ottla.common.runtime.dropping import Ends, descriptor_count, drop_where
from ottla.common.runtime.intervals import until_next_beat_s
from ottla.common.runtime.pending_logins import LOGIN_GRACE_MS, PendingLogins, report_displaced
from ottla.model.errors import BrokerNotAvailableError
from ottla.model.limits import KIB
from ottla.model.memory_budget import GRPC_CONNECTION_BYTES

CHECK_INTERVAL_MS: Final = 1_000

CALL_BYTES: Final = 16 * KIB
"""A call in gRPC and in Python, without its metadata, which is kept twice."""

FORGETTING_MIN: Final = 4_096
"""Closed connections are forgotten when the known ones have doubled, and grown by this many."""

_PORT: Final = "gRPC"


class Logins:
    """Of all gRPC ports of a broker."""

    def __init__(self, memory: BrokerMemory, *, grace_ms: int = LOGIN_GRACE_MS) -> None:
        self.known: Final[set[str]] = set()
        """The peers of the connections that have logged in."""
        self.awaited: Final[dict[str, Callable[[], None]]] = {}
        """What to call when a peer logs in."""
        self.ports: frozenset[int] = frozenset()
        """The ports at which gRPC itself accepts connections."""
        self._memory = memory
        self._grace_s = grace_ms / 1000
        self._calls = PendingLogins(_PORT, bytes_max=memory.budget.login_bytes, grace_ms=grace_ms)
        self._pending_max = memory.budget.login_bytes // GRPC_CONNECTION_BYTES
        self._pending: dict[Ends, float] = {}
        """When each other connection was first seen; the oldest is first."""
        self._known_after_sweep = 0

    def note(self, peer: str) -> None:
        """Note that a call has logged in."""
        self.known.add(peer)
        if (logged_in := self.awaited.pop(peer, None)) is not None:
            logged_in()

    @asynccontextmanager
    async def pending_call(self, context: Context) -> AsyncIterator[None]:
        """Hold a place for a call; raises :exc:`BrokerNotAvailableError` if it has none."""
        metadata = context.invocation_metadata() or ()
        size_bytes = CALL_BYTES + 2 * sum(len(key) + len(value) for key, value in metadata)
        place = asyncio.timeout(None)

        def displace() -> None:
            place.reschedule(0)

        try:
            async with place:
                if self._calls.take(host_of(context.peer()), displace, size_bytes):
                    yield
                    return
        except TimeoutError:
            if not place.expired():
                raise
        finally:
            self._calls.release(displace)
        raise BrokerNotAvailableError(
            "too many calls are waiting to log in; retry here or on another broker"
        )

    async def run(self) -> None:
        """Drop connections when too many have not logged in, until cancelled."""
        fewest = 0
        while True:
            await asyncio.sleep(until_next_beat_s(CHECK_INTERVAL_MS))
            with suppress(OSError):  # no descriptor is free for the listing
                count = await asyncio.to_thread(descriptor_count)
                fewest = min(fewest, count)
                if (
                    count - fewest + len(self._pending) > self._pending_max
                    or len(self.known) > 2 * self._known_after_sweep + FORGETTING_MIN
                ):
                    fewest = count - await self.sweep()

    async def sweep(self) -> int:
        """Drop the excess of the connections that have not logged in; return their number."""
        known = self.known.copy()
        closed, pending = await asyncio.to_thread(self._survey, known)
        self.known.difference_update(closed)
        self._known_after_sweep = len(self.known)
        recent = set(map(_remote, self.known - known))
        self._pending = {
            ends: since_s
            for ends, since_s in pending.items()
            if ends._replace(local_port=0) not in recent
        }
        excess = list(self._pending)[: max(0, len(self._pending) - self._pending_max)]
        overdue_s = time.monotonic() - self._grace_s
        if dropped := {ends for ends in excess if self._pending[ends] <= overdue_s}:
            report_displaced(_PORT, excess[0].peer_ip)
            await asyncio.to_thread(drop_where, dropped.__contains__)
            self._memory.trim_later()
        for ends in dropped:
            del self._pending[ends]
        return len(dropped)

    def _survey(self, known: set[str]) -> tuple[list[str], dict[Ends, float]]:
        """Return the known peers that are gone, and the connections of other peers."""
        unseen = {_remote(peer): peer for peer in known}
        logged_in, pending, now_s = set(unseen), {}, time.monotonic()

        def visit(ends: Ends) -> bool:
            remote = ends._replace(local_port=0)
            unseen.pop(remote, None)
            if ends.peer_ip and ends.local_port in self.ports and remote not in logged_in:
                pending[ends] = self._pending.get(ends, now_s)
            return False

        drop_where(visit)
        return list(unseen.values()), dict(sorted(pending.items(), key=lambda each: each[1]))


def _remote(peer: str) -> Ends:
    return Ends.of(0, address_of(peer))
