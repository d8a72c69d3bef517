"""Journals the rounds that leaders send, and acknowledges them before the logs have them.

A round arrives in the journal's format. Each follower partition checks only that its part is
current and has the next offset. The parts are written as they are, and the leader gets the round's
number. The logs get the batches later, many at a time, as a Raft follower's state machine does::

    round ─► accepted ─► journal ─► acknowledged ─► applied: appended to the log, four times a
               │            │                                second, and before a checkpoint
               └────────────┴─► excluded: appended at once, and acknowledged like other batches

So a follower's log may lack records that it has acknowledged. One barrier,
:meth:`~ottla.cluster.partitions.follower.Following.settle`, comes before everything that depends on
the log's end. It applies the acknowledged parts, and withdraws the others from their rounds.

Applying cannot fail (:func:`~ottla.storage.log.appending.append_acknowledged`), and a checkpoint
releases no entry until its records are synced in their logs.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from operator import attrgetter
from typing import Final, Protocol

from msgspec import Struct, field

from ottla.cluster.partitions.log_flushes import LogFlushes
from ottla.cluster.partitions.write_behind import WRITE_BEHIND_BYTES, WriteBehind
from ottla.runtime.files import Buffer
from ottla.storage.journal.entries import Part

UNAPPLIED_BYTES_MAX: Final = 4 * WRITE_BEHIND_BYTES
"""Bytes that may collect during one pass over the logs. Beyond them, parts are appended at once."""

_FLUSHES_OF: Final = attrgetter("flushes")
_LOG_OF: Final = attrgetter("flushes.log")


class Replica(Protocol):
    """A follower that accepts parts: :class:`~ottla.cluster.partitions.follower.Following`."""

    @property
    def flushes(self) -> LogFlushes:
        """The replica's log."""

    @property
    def handle(self) -> int:
        """The replica's number in the call to its leader."""

    def journaled(self, part: Part) -> None:
        """Keep a part that is durable until it is applied."""

    def settle(self) -> None:
        """Append all accepted parts."""


class ReceivedRound(Struct, eq=False):
    """A leader's round, from its arrival until it is acknowledged."""

    number: int
    body: memoryview
    """All its parts, as the journal takes them."""
    acknowledge: Callable[[ReceivedRound], None]
    accepted: dict[Replica, Part] = field(default_factory=dict)
    excluded: list[int] = field(default_factory=list)
    """The handles of the other parts."""


class IncomingRounds:
    """The rounds of all leaders that one data directory has yet to journal. On the event loop."""

    def __init__(self, *, begin: Callable[[], None], behind: WriteBehind) -> None:
        """``begin`` has the flusher call :meth:`begin_write`; ``behind`` applies the parts."""
        self._begin = begin
        self._behind = behind
        self._rounds: deque[ReceivedRound] = deque()
        self._writing = 0
        """How many of the oldest rounds are in the entry that is being written."""

    @property
    def has_room(self) -> bool:
        """Whether more parts may wait to be applied."""
        return self._behind.appended_bytes < UNAPPLIED_BYTES_MAX

    def add(self, received: ReceivedRound) -> None:
        """Journal the parts that are accepted by the end of this callback, then acknowledge."""
        self._rounds.append(received)
        self._begin()

    def withdraw(self, replica: Replica) -> list[Part]:
        """Exclude a replica from the unacknowledged rounds, and return its parts, oldest first."""
        parts = []
        for received in self._rounds:
            if (part := received.accepted.pop(replica, None)) is not None:
                parts.append(part)
                received.excluded.append(replica.handle)
        return parts

    # --- The flusher ---

    def withdraw_all(self) -> None:
        """Have all replicas flush their parts themselves, because the journal cannot take them."""
        for received in self._rounds:
            for replica in list(received.accepted):
                replica.settle()

    def begin_write(
        self, buffers: list[Buffer], logs: list[LogFlushes], *, room_bytes: int
    ) -> None:
        """Add the waiting rounds that fit, and their logs, to an entry; an empty one takes any."""
        assert not self._writing, self._writing
        for received in self._rounds:
            room_bytes -= received.body.nbytes
            if room_bytes < 0 and buffers:
                break
            self._writing += 1
            logs += map(_FLUSHES_OF, received.accepted)
            if received.excluded:
                buffers += map(Part.encode, received.accepted.values())
            elif received.accepted:
                buffers.append(received.body)

    def end_write(self) -> None:
        """Acknowledge the rounds of the entry: each part is durable, or was withdrawn."""
        count, self._writing = self._writing, 0
        for _ in range(count):
            received = self._rounds.popleft()
            for replica, part in received.accepted.items():
                replica.journaled(part)
            if received.accepted:
                self._behind.add_all(map(_LOG_OF, received.accepted), received.body.nbytes)
            received.acknowledge(received)
        if self._rounds:
            self._begin()
