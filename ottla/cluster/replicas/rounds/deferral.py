"""Decides which parts of rounds one follower acknowledges before its log has them, without I/O.

:class:`~ottla.cluster.replicas.partitions.follower.Following` is the shell, which appends the
parts::

       ┌── a part continues a durable log ──► DEFERRING
    SETTLED ◄──────────── settle ─────────────────┘
       └── close ──► CLOSED

An accepted part waits in its round (:mod:`ottla.cluster.replicas.rounds.incoming`). If the round
becomes durable, the part waits here to be applied. If the round is diverted or fails, the follower
settles, which withdraws the part.
"""

from enum import Enum
from typing import Protocol

from ottla.model.ids import Offset
from ottla.replication.follower import EpochHistory, PartitionFollower
from ottla.storage.journal.entries import NO_EPOCH, Part


class DeferringLog(Protocol):
    """What is read of a :class:`~ottla.storage.log.log.PartitionLog`; all of it is in memory."""

    @property
    def leader_epochs(self) -> EpochHistory:
        """The epochs that wrote the log."""

    def deferrable_end(self) -> int:
        """Return the offset up to which the journal may be ahead of the log, or 0."""


class Deferral(Enum):
    """Whether a follower's log may lag behind its rounds."""

    SETTLED = "settled"
    """The log has every accepted part, so its end may be used."""
    DEFERRING = "deferring"
    """Parts are accepted, and the log gets them later."""
    CLOSED = "closed"
    """No part is accepted any more, because consumers read the log or the role has ended."""


class FollowerRounds:
    """One partition's parts of rounds, in one leader epoch."""

    __slots__ = ("_deferrable_end", "_follower", "_key", "_log", "journaled", "state")

    def __init__(self, follower: PartitionFollower, log: DeferringLog, key: bytes) -> None:
        """``key`` identifies ``log`` in the journal."""
        self._follower = follower
        self._log = log
        self._key = key
        self.state = Deferral.SETTLED
        self.journaled: list[memoryview] = []
        """The batches of durable rounds that the log does not have yet; the shell adds them."""
        self._deferrable_end = 0
        """The offset up to which parts are accepted while deferring."""

    def accepts(self, part: Part, generation: int, high_watermark: Offset) -> bool:
        """Return whether a part may be acknowledged with its round, and be appended later."""
        if self.state is not Deferral.DEFERRING:
            if not self._is_continued_by(part) or not (end := self._log.deferrable_end()):
                return False
            self.state, self._deferrable_end = Deferral.DEFERRING, end
        return part.end_offset <= self._deferrable_end and self._follower.on_round(
            generation, high_watermark, part.base_offset, part.end_offset
        )

    def _is_continued_by(self, part: Part) -> bool:
        """Whether replay would append ``part`` to the log, and no reader needs it sooner."""
        if self.state is Deferral.CLOSED or self._follower.is_truncating or part.key != self._key:
            return False
        latest = self._log.leader_epochs.latest
        return latest is None or part.previous_epoch in (NO_EPOCH, latest[0])

    def take_journaled(self) -> list[memoryview]:
        """Return the batches to apply, oldest first."""
        journaled, self.journaled = self.journaled, []
        return journaled

    @property
    def must_settle(self) -> bool:
        """Whether the log has rolled, failed or otherwise changed since deferring began."""
        return (
            self.state is Deferral.DEFERRING and self._deferrable_end != self._log.deferrable_end()
        )

    def settle(self) -> bool:
        """Stop deferring; return whether the shell must withdraw and append accepted parts."""
        if self.state is not Deferral.DEFERRING:
            return False
        self.state = Deferral.SETTLED
        return True

    def close(self) -> None:
        """Accept no more parts. The shell settles first."""
        assert self.state is not Deferral.DEFERRING, self._follower
        self.state = Deferral.CLOSED
