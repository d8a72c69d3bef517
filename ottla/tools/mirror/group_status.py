"""Decides whether a group continues in a copy exactly where it stopped at the source. No I/O."""

import shlex
from collections.abc import Mapping
from enum import Enum

from msgspec import Struct

from ottla.client.group_offsets import OffsetAndMetadata
from ottla.model.ids import NO_OFFSET, TopicPartition
from ottla.model.mirroring import UNKNOWN_MOVE


class GroupState(Enum):
    """Where a group is in its move, from the least to the most advanced."""

    UNKNOWN = "unknown"
    """The group's offsets cannot be read in one of the clusters."""
    ACTIVE = "active"
    """The group has members at the source."""
    DIVERGED = "diverged"
    """The group reads the copy, but did not begin there at the offsets that the source has now."""
    OMITTED = "omitted"
    """The mirror's ``--group`` leaves it out."""
    BEHIND = "behind"
    """The group has stopped, and its last offsets are not yet copied."""
    READY = "ready"
    MOVED = "moved"


def undoing(group: str, topic: str) -> str:
    """Return the advice that lets a mirror commit again for a group that has read a copy."""
    return (
        f"stop it in this cluster and run `ottla group delete-offsets {shlex.quote(group)} --topic "
        f"{topic}`, so that it gets the source's offsets"
    )


class GroupStatus(Struct, frozen=True, kw_only=True):
    """A group in one topic."""

    offsets: Mapping[TopicPartition, OffsetAndMetadata] = {}
    """The group's offsets at the source, none of them beyond the end of the source's log."""
    here: Mapping[TopicPartition, int] = {}
    moved_at: Mapping[TopicPartition, int] = {}
    """The mirror's last commit in each partition where the group has committed here itself."""
    is_active_at_source: bool = False
    is_active_here: bool = False
    is_selected: bool = True
    problem: str = ""
    """Why the offsets are unknown."""

    @property
    def is_equal(self) -> bool:
        """Whether the group has the source's offsets here."""
        return all(self.here.get(each) == its.offset for each, its in self.offsets.items())

    @property
    def state(self) -> GroupState:
        """What follows from all that is known."""
        if self.is_active_at_source:
            return GroupState.ACTIVE
        if self.problem:
            return GroupState.UNKNOWN
        if self.is_active_here or self.moved_at:  # The coordinator now rejects the mirror.
            return GroupState.DIVERGED if self._diverged else GroupState.MOVED
        if self.is_equal:
            return GroupState.READY
        return GroupState.BEHIND if self.is_selected else GroupState.OMITTED

    @property
    def _diverged(self) -> list[TopicPartition]:
        """The partitions in which the group neither is at the source's offset, nor began there."""
        found = []
        for partition, committed in sorted(self.offsets.items()):
            offset = self.here.get(partition, NO_OFFSET)
            began = self.moved_at.get(partition, offset)
            may_have_begun_there = began == UNKNOWN_MOVE and offset > committed.offset
            if committed.offset not in {offset, began} and not may_have_begun_there:
                found.append(partition)
        return found

    def blocker(self, group: str, topic: str) -> str | None:
        """Return why the group would skip or repeat records, and the remedy."""
        match self.state:
            case GroupState.UNKNOWN:
                return f"the offsets of group {group} cannot be compared: {self.problem}"
            case GroupState.ACTIVE if self.is_active_here:
                return (
                    f"group {group} has members at the source and in this cluster, so it "
                    f"processes {topic} twice; stop those at the source"
                )
            case GroupState.ACTIVE:
                return f"group {group} has members at the source; stop them"
            case GroupState.DIVERGED:
                partition = self._diverged[0]
                return (
                    f"group {group} has read {topic} in both clusters: in {partition} it is at "
                    f"offset {self.offsets[partition].offset} at the source, and at "
                    f"{self.here.get(partition, 'none')} here; {undoing(group, topic)}, or keep "
                    "those here by deleting its offsets at the source"
                )
            case GroupState.OMITTED:
                return (
                    f"group {group} reads {topic}, but --group omits it; restart the mirror with "
                    "a --group that also matches it, or delete its offsets at the source"
                )
            case _:
                return None
