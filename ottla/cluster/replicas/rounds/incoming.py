"""Journals the rounds that leaders send, and acknowledges them before the logs have them.

A round arrives in the journal's format. Each follower partition checks only that its part is
current and has the next offset. The parts are written as they are, and the leader gets the round's
number. The logs get the batches later, many at a time, as a Raft follower's state machine does::

    round ─► accepted ─► journal ─► acknowledged ─► applied: appended to the log, four times a
               │            │                                second, and before a checkpoint
               └────────────┴─► excluded: appended at once, and acknowledged like other batches

So a follower's log may lack records that it has acknowledged. One barrier,
:meth:`~ottla.cluster.replicas.partitions.follower.Following.settle`, comes before everything that
depends on the log's end. It applies the acknowledged parts, and withdraws the others from their
rounds.

Applying cannot fail (:func:`~ottla.storage.log.appending.append_acknowledged`), and a checkpoint
releases no entry until its records are synced in their logs.
"""

from collections import deque
from collections.abc import Callable, Iterator, Mapping
from operator import attrgetter
from typing import Final, Protocol

from msgspec import Struct, field

from ottla.cluster.replicas.rounds.deferral import FollowerRounds
from ottla.cluster.replicas.rounds.log_flushes import LogFlushes
from ottla.cluster.replicas.rounds.messages import RoundRow
from ottla.cluster.replicas.rounds.write_behind import WRITE_BEHIND_BYTES, WriteBehind
from ottla.common.runtime.files import Buffer
from ottla.model.ids import Offset
from ottla.storage.journal.entries import Part, parts_in

UNAPPLIED_BYTES_MAX: Final = 4 * WRITE_BEHIND_BYTES
"""Bytes that may collect during one pass over the logs. Beyond them, parts are appended at once."""

_FLUSHES_OF: Final = attrgetter("flushes")
_LOG_OF: Final = attrgetter("flushes.log")


class Replica(Protocol):
    """A follower that accepts parts: ``Following`` in ``partitions/follower.py``."""

    @property
    def flushes(self) -> LogFlushes:
        """The replica's log."""

    @property
    def handle(self) -> int:
        """The replica's number in the call to its leader."""

    @property
    def rounds(self) -> FollowerRounds:
        """Decides which parts it accepts."""

    def excluded(self, part: Part, generation: int, high_watermark: Offset) -> None:
        """Handle a part that its round does not acknowledge like any other batches."""

    def committed(self, generation: int, high_watermark: Offset) -> None:
        """Handle a high watermark that came with a round of other partitions."""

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

    def distribute(
        self, rows: Iterator[RoundRow], replicas: Mapping[int, Replica], *, has_room: bool
    ) -> None:
        """Let each replica accept its part, and give the others their high watermarks."""
        parts = parts_in(self.body)
        for part, (handle, generation, high_watermark) in zip(parts, rows, strict=False):
            replica = replicas.get(handle)
            if replica and has_room and replica.rounds.accepts(part, generation, high_watermark):
                self.accepted[replica] = part
                continue
            self.excluded.append(handle)
            if replica:
                replica.excluded(part, generation, high_watermark)
        for handle, generation, high_watermark in rows:
            if replica := replicas.get(handle):
                replica.committed(generation, high_watermark)


class IncomingRounds:
    """The rounds of all leaders that one data directory has yet to journal. On the event loop."""

    def __init__(self, behind: WriteBehind) -> None:
        """``behind`` applies the parts."""
        self._behind = behind
        self._rounds: deque[ReceivedRound] = deque()
        self._writing = 0
        """How many of the oldest rounds are in the entry that is being written."""

    @property
    def has_room(self) -> bool:
        """Whether more parts may wait to be applied."""
        return self._behind.appended_bytes < UNAPPLIED_BYTES_MAX

    def add(self, received: ReceivedRound) -> None:
        """Let a round wait for the next entry."""
        self._rounds.append(received)

    def withdraw(self, replica: Replica) -> list[Part]:
        """Exclude a replica from the unacknowledged rounds, and return its parts, oldest first."""
        parts = []
        for received in self._rounds:
            if (part := received.accepted.pop(replica, None)) is not None:
                parts.append(part)
                received.excluded.append(replica.handle)
        return parts

    # --- Calls from the rounds ---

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

    def end_write(self) -> bool:
        """Acknowledge the entry's rounds, whose parts are durable or were withdrawn.

        Returns whether other rounds wait.
        """
        count, self._writing = self._writing, 0
        for _ in range(count):
            received = self._rounds.popleft()
            for replica, part in received.accepted.items():
                replica.journaled(part)
            if received.accepted:
                self._behind.add_all(map(_LOG_OF, received.accepted), received.body.nbytes)
            received.acknowledge(received)
        return bool(self._rounds)
