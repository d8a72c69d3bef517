"""Decides when a round begins, is durable and has failed, as a state machine without I/O.

A data directory has one round at a time. :mod:`ottla.cluster.replicas.rounds.rounds` is the
shell::

                                          ┌─► DURABLE ──┐
    IDLE ─► GATHERING ─► begin ─► WRITING ┼─► DIVERTED ─┼─► IDLE, or GATHERING if work has
      ▲                    │              └─► FAILED ───┘   arrived meanwhile
      └────────────────────┘
      nothing for the journal

A lone append begins its round at once. If appends overlap, the round begins when an iteration of
the event loop brings no further log, or after ``GATHER_MAX_S``. A *barrier* waits for all earlier
appends, so it begins a round without gathering.

Rules for the shell
-------------------
1. Pass each :class:`Gather` to :meth:`RoundCycle.on_gathered` in the next iteration of the event
   loop. If that returns no other, begin a round if :attr:`RoundCycle.may_begin`.
2. Call :meth:`RoundCycle.on_writing` in the same iteration if the round has a journal entry.
3. After :meth:`RoundCycle.on_written`, deliver the result, then call :meth:`RoundCycle.finish`.
"""

from enum import Enum
from typing import Final

from msgspec import Struct

from ottla.model.errors import StorageError, TransientStorageError

GATHER_MAX_S: Final = 0.003
"""How long a busy event loop may continue to append before a round begins."""


# --- Inputs ---


class Written(Struct, frozen=True):
    """The journal has synced the entry."""


class JournalFull(Struct, frozen=True):
    """The journal had no space for the entry, and wrote nothing."""


class WriteFailed(Struct, frozen=True):
    """The write failed; the entry may be on the disk anyway."""

    error: StorageError


type WriteOutcome = Written | JournalFull | WriteFailed

# --- Effects ---


class Gather(Struct, frozen=True):
    """Yield to the event loop, and gather further if the round then has more than ``logs``."""

    logs: int
    until_s: float | None = None


# --- State ---


class RoundState(Enum):
    """The state of the current round."""

    IDLE = "idle"
    """No work waits for a round."""
    GATHERING = "gathering"
    """The round is due, and further logs may join it."""
    WRITING = "writing"
    """The journal is writing its entry. New work waits for the next round."""
    DURABLE = "durable"
    """Its parts survive a crash, and may be acknowledged."""
    DIVERTED = "diverted"
    """The journal cannot take it for now, so each of its logs is synced instead."""
    FAILED = "failed"
    """The disk has failed, and its logs get the error."""


BETWEEN_WRITES: Final = (RoundState.IDLE, RoundState.GATHERING)
"""The states in which a round can begin."""


class RoundCycle[Log]:
    """The current round of one data directory, and the logs that wait for the next."""

    def __init__(self) -> None:
        self.state = RoundState.IDLE
        self.gathered: dict[Log, None] = {}
        """The logs of the next round."""
        self.after_sync: dict[Log, None] = {}
        """Logs that wait for a running sync, after which the journal can continue them."""
        self.barriers = 0
        self._is_next_due = False
        """Whether work has arrived since the current round began."""
        self._is_stopped = False

    # --- A round ---

    def on_work(self, log: Log | None = None) -> Gather | None:
        """Make a round due: for ``log``, or else for an outgoing or incoming round."""
        if log is not None:
            self.gathered[log] = None
        self._is_next_due = True
        if self.state is not RoundState.IDLE:
            return None
        self.state = RoundState.GATHERING
        return Gather(logs=1)

    def on_gathered(self, gather: Gather, outgoing_logs: int, now_s: float) -> Gather | None:
        """Return how to gather further, or ``None`` if it is time to :meth:`begin`."""
        logs = len(self.gathered) + outgoing_logs
        until_s = gather.until_s or now_s + GATHER_MAX_S
        if logs > gather.logs and now_s < until_s and self.state in BETWEEN_WRITES:
            return Gather(logs, until_s)
        return None

    @property
    def may_begin(self) -> bool:
        """Whether :meth:`begin` is allowed. A barrier may have begun the round that was due."""
        return self.state in BETWEEN_WRITES and not self._is_stopped

    def begin(self) -> dict[Log, None]:
        """Return the gathered logs as those of a new round."""
        self.state, self._is_next_due = RoundState.IDLE, False
        gathered, self.gathered = self.gathered, {}
        return gathered

    def on_writing(self) -> None:
        """Record that the round that has just begun has an entry for the journal."""
        assert self.state in BETWEEN_WRITES, self.state
        self.state = RoundState.WRITING

    def on_written(self, outcome: WriteOutcome) -> RoundState:
        """Return whether the round is durable, is diverted or has failed."""
        assert self.state is RoundState.WRITING, self.state
        if isinstance(outcome, Written):
            self.state = RoundState.DURABLE
        elif isinstance(outcome, JournalFull) or isinstance(outcome.error, TransientStorageError):
            self.state = RoundState.DIVERTED
        else:
            self.state = RoundState.FAILED
        return self.state

    def finish(self) -> Gather | None:
        """End the round whose result was delivered. Work that overlapped it is gathered."""
        if self._is_next_due:
            self.state = RoundState.GATHERING
            return Gather(logs=0)
        self.state = RoundState.IDLE
        return None

    def stop(self) -> None:
        """Begin no further round."""
        self._is_stopped = True

    # --- Syncs and barriers ---

    def postpone(self, log: Log) -> bool:
        """Let a log wait for its running syncs; return ``False`` if a barrier needs it now."""
        if self.barriers:
            return False
        self.after_sync[log] = None
        return True

    def on_synced(self, log: Log) -> Gather | None:
        """Record that all syncs of a log have returned."""
        if log not in self.after_sync:
            return None
        del self.after_sync[log]
        return self.on_work(log)

    def enter_barrier(self) -> list[Log]:
        """Postpone no log until :meth:`leave_barrier`; return the postponed ones, to be synced."""
        self.barriers += 1
        postponed, self.after_sync = self.after_sync, {}
        return list(postponed)

    def leave_barrier(self) -> None:
        """Record that a barrier has passed, or was cancelled."""
        self.barriers -= 1
