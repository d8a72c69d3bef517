"""The interface between the metadata state machine and the consensus engine.

The log is a sequence of opaque entries. Every node applies the same entries in the same order; an
entry that was applied on any node is never undone.

Theory of operation
-------------------
One node at a time leads, in a *term* that no other leader shares. Only the leader may propose. A
proposal has one of three outcomes, reported exactly once:

* applied: the entry is committed, durable on a majority, and applied here;
* refused: it is certain that the entry will never be applied;
* unknown: leadership ended while the entry was in flight. It may still be applied later, so a retry
  must be recognisable (``MetadataBatch.client_id`` and ``sequence``).

A deposed leader learns late that it no longer leads. So a read that must not be stale goes through
the log: :meth:`Consensus.barrier` first commits an empty entry of the current term.

All methods and callbacks run on the engine's thread.
"""

from collections.abc import Callable
from enum import Enum
from typing import Protocol

from msgspec import Struct

from ottla.controller.raft.voters import VoterChange
from ottla.model.ids import BrokerId, MetadataOffset


class Role(Enum):
    """What a node does in the present term."""

    FOLLOWER = "follower"
    CANDIDATE = "candidate"
    LEADER = "leader"
    OBSERVER = "observer"


class Outcome(Enum):
    """How a proposal ended."""

    APPLIED = "applied"
    REFUSED = "refused"
    UNKNOWN = "unknown"


class RoleChanged(Struct, frozen=True):
    """A node's role or its idea of the leader changed."""

    role: Role
    term: int
    leader: BrokerId | None


class ReplicatedStateMachine(Protocol):
    """What the log drives. Deterministic: no clock, no randomness, no dependence on hash order."""

    def apply(self, index: MetadataOffset, entry: bytes) -> bytes:
        """Apply a committed entry and return the proposer's answer.

        Indexes rise; some are used by the engine itself and skipped here. Refusals are
        answers. An exception is a bug, and stops the node before it can diverge.
        """

    def snapshot(self) -> bytes:
        """Return the whole state, as of the last applied entry."""

    def restore(self, index: MetadataOffset, snapshot: bytes) -> None:
        """Replace the whole state by one that :meth:`snapshot` returned at ``index``."""


Answered = Callable[[Outcome, bytes], None]
"""Called once with the outcome and, if it is ``APPLIED``, with what ``apply`` returned; if it
is ``REFUSED``, with the name of the error in :mod:`ottla.model.errors` that says why:
``NOT_CONTROLLER``, ``THROTTLING_QUOTA_EXCEEDED`` or ``MESSAGE_TOO_LARGE``. For a change of the
voters, a colon and the error's message follow."""


class Consensus(Protocol):
    """One node of the quorum."""

    @property
    def role(self) -> Role:
        """The role of this node."""

    @property
    def term(self) -> int:
        """The latest term this node has seen."""

    @property
    def leader(self) -> BrokerId | None:
        """The leader that this node follows; ``None`` during an election."""

    @property
    def applied_index(self) -> MetadataOffset:
        """The last entry handed to the state machine."""

    def propose(self, entry: bytes, answered: Answered) -> None:
        """Append ``entry`` if this node leads. ``answered`` may be called before this returns."""

    def change_voters(self, change: VoterChange, entry: bytes, answered: Answered) -> None:
        """As :meth:`propose`, with a new set of voters in the same entry of the log."""

    def barrier(self, answered: Answered) -> None:
        """Answer ``APPLIED`` once everything committed before the call is applied here."""

    def resign(self) -> None:
        """Stop leading, if this node leads, and let the other voters campaign first."""

    def tick(self) -> None:
        """Let time pass: elections, appends, commits. Call every 40 ms; see :meth:`idle_ms`."""

    def idle_ms(self) -> float:
        """Return for how long a tick has nothing to do, unless the node is given something."""

    def close(self) -> None:
        """Answer what is outstanding with ``UNKNOWN``, sync the journal and let go of the files."""
