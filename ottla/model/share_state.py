"""The stored state of a share group in one partition.

The partition's leader decides which member gets which record. It stores the outcome with the
group's coordinator, and the next leader reads it from there. Locks are not stored: after a change
of leader, a record that was acquired is available again, unless its member reclaims it.

Two epochs fence stale writers. The coordinator remembers the highest *leader epoch* that has read
or written a partition's state, and rejects lower ones. The *state epoch* changes when the state is
read, reset or deleted, and is never reused.

The state also has the :mod:`history <ottla.model.log_history>` of the log that its offsets refer
to. A read brings the history of the reader's log, and discards the progress from where they differ.
"""

from collections.abc import Sequence
from enum import IntEnum
from typing import NamedTuple

from msgspec import Struct

from ottla.model.ids import LeaderEpoch, Offset, TopicId
from ottla.model.log_history import History


class RecordState(IntEnum):
    """The state of a record in a share group, with Kafka's numbers."""

    AVAILABLE = 0
    ACQUIRED = 1
    ACKNOWLEDGED = 2
    ARCHIVING = 3
    """Its dead letter is not yet written."""
    ARCHIVED = 4


class SharePartitionId(NamedTuple):
    """A partition of one incarnation of a topic."""

    topic_id: TopicId
    partition: int


class StoredRange(Struct, frozen=True, gc=False):
    """Consecutive records that have the same state, which is never ``ACQUIRED``."""

    first_offset: Offset
    end_offset: Offset
    state: RecordState
    delivery_count: int = 0
    not_before_ms: int = 0
    """For available records: the end of their back-off, since 1970."""
    cause: str = ""
    """What the dead letters of archiving records state, or the start of the last error."""


class ShareState(Struct, frozen=True):
    """What the coordinator has stored. Offsets that no range covers were never delivered."""

    state_epoch: int
    start_offset: Offset
    """All records before it are finished; -1 if the group has not started here."""
    ranges: Sequence[StoredRange] = ()
    """In ascending order, without overlap."""
    dead_records: int = 0
    """Records that were rejected or used up their attempts, since the last reset."""
    members: Sequence[str] = ()
    """The members that subscribe to the topic now."""
    erasures_applied: int = 0
    """No cause is that of a record of the cluster's first so many erasures."""


class ShareStateRead(Struct, frozen=True):
    """A leader's request for the state, which fences earlier leaders."""

    partition: SharePartitionId
    leader_epoch: LeaderEpoch
    history: History = ()
    """Of the leader's log."""


class ShareStateWrite(Struct, frozen=True):
    """Changes to the state. Each range replaces what was stored for its offsets."""

    partition: SharePartitionId
    leader_epoch: LeaderEpoch
    state_epoch: int
    sequence: int
    """Rises with each write in a state epoch, so that a late or repeated write changes nothing."""
    start_offset: Offset
    ranges: Sequence[StoredRange]
    dead_records: int
    """The new total."""
    erasures_applied: int = 0
    """As in :class:`ShareState`. The coordinator drops the causes that later erasures reach."""
