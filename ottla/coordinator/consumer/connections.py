"""Finds the members of a consumer group whose process has ended, by their closed connections.

A member may keep a call open at its coordinator. When a process ends, its kernel closes the
connection, and so the call. A member whose connection has only broken reconnects, and opens another
call. One that does neither that nor sends a heartbeat is removed long before its session expires.

A busy or paused process keeps its connection. Static members and members without such a call have
only their sessions. Nothing here is stored, so a new coordinator waits for new calls.
"""

from typing import Final

from msgspec import Struct, field

from ottla.coordinator.timers import Timers
from ottla.model.errors import ThrottlingQuotaExceededError
from ottla.model.limits import (
    GRPC_KEEPALIVE_INTERVAL_MS,
    GRPC_KEEPALIVE_TIMEOUT_MS,
    RECONNECT_TIMEOUT_MS,
)

HEARTBEAT_IN_FLIGHT_MS: Final = 400
"""The time after the end of a process during which its last heartbeat may still be served."""

CALLS_PER_MEMBER_MAX: Final = 16
"""A member needs one. Those on connections that broke silently stay until a ping times out."""

SILENCE_MAX_MS: Final = GRPC_KEEPALIVE_INTERVAL_MS + GRPC_KEEPALIVE_TIMEOUT_MS - 2_000
"""The longest silence after which a closed connection shows that a member's process has ended.

After a longer one, the broker itself may have closed the connection for an unanswered ping. That
says nothing about the process, which may be paused. A member pings every second, so the broker's
ping is not sent earlier.
"""


class _Calls(Struct):
    """The calls of one member."""

    heard_ms: int
    open_ids: set[int] = field(default_factory=set)
    closed_ms: int = 0


class MemberConnections:
    """The open calls of one group's members, and the deadlines of those that have lost theirs."""

    def __init__(self) -> None:
        """Begin without calls."""
        self.deadlines: Timers[str] = Timers()
        self._calls: dict[str, _Calls] = {}

    def opened(self, member_id: str, call_id: int, now_ms: int) -> None:
        """Note a call of a dynamic member. Raises :exc:`ThrottlingQuotaExceededError`."""
        calls = self._calls.setdefault(member_id, _Calls(now_ms))
        if len(calls.open_ids) >= CALLS_PER_MEMBER_MAX:
            raise ThrottlingQuotaExceededError(
                f"member {member_id!r} already has {CALLS_PER_MEMBER_MAX} TrackConnection calls; "
                "keep only one open"
            )
        calls.heard_ms = now_ms
        calls.open_ids.add(call_id)
        self.deadlines.cancel(member_id)

    def closed(self, member_id: str, call_id: int, now_ms: int, *, by_broker: bool) -> None:
        """Note the end of a call, which an earlier coordinator may have opened."""
        calls = self._calls.get(member_id)
        if calls is None or call_id not in calls.open_ids:
            return
        calls.open_ids.remove(call_id)
        if not (calls.open_ids or by_broker) and now_ms - calls.heard_ms < SILENCE_MAX_MS:
            calls.closed_ms = now_ms
            self.deadlines.set(member_id, now_ms + RECONNECT_TIMEOUT_MS)

    def heard(self, member_id: str, now_ms: int) -> None:
        """Note a heartbeat. Right after a call has closed, it may be that of an ended process."""
        if (calls := self._calls.get(member_id)) is not None:
            calls.heard_ms = now_ms
            if now_ms - calls.closed_ms >= HEARTBEAT_IN_FLIGHT_MS:
                self.deadlines.cancel(member_id)

    def forget(self, member_id: str) -> None:
        """Forget a member that was removed."""
        self._calls.pop(member_id, None)
        self.deadlines.cancel(member_id)
