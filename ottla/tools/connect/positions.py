"""Decides whether applications can move here from a cluster that MirrorMaker copies.

A producer that moves before the copy is complete is overwritten by its own older records. A group
that moves without an offset starts where ``auto.offset.reset`` says, by default at the end.
MirrorMaker translates no offset that lies before the first record it copied, so waiting does not
always help. The worker reads the positions (``Positions.java``).
"""

import shlex
from collections.abc import Iterator, Sequence

import msgspec

from ottla.model.wording import counted


class SourcePartition(msgspec.Struct, frozen=True, order=True):
    """A partition of the other cluster."""

    topic: str
    partition: int
    next: int
    """The offset of the first committed record that is not copied, or else ``stable``."""
    stable: int
    """The last stable offset, where the oldest open transaction begins."""
    end: int


class SharedEnd(msgspec.Struct, frozen=True, order=True):
    """The offset before which a promoted partition and its former source have the same records."""

    topic: str
    partition: int
    end: int


class Commit(msgspec.Struct, frozen=True, order=True):
    """An offset that a group has committed in the other cluster."""

    group: str
    topic: str
    partition: int
    offset: int
    translated: int | None
    """The group's offset here."""
    has_members: bool
    """Whether the group has members in the other cluster."""


def blockers_of_producers(partitions: Sequence[SourcePartition]) -> Iterator[str]:
    """Yield why the copy of these partitions is not complete."""
    for each in sorted(partitions):
        name = f"partition {each.topic}-{each.partition}"
        if each.stable < each.end:
            yield f"{name} has an open transaction at offset {each.stable}; commit or abort it"
        elif each.next < each.end:
            yield f"{name} has {counted(each.end - each.next, 'offset')} left to copy"
        elif each.next > each.stable:
            yield (
                f"{name} ends at offset {each.stable}, before what was copied; if the topic was "
                "recreated in the source, copy it again"
            )


def blockers_of_groups(commits: Sequence[Commit]) -> Iterator[str]:
    """Yield why the groups with these offsets cannot move."""
    for group in sorted({each.group for each in commits}):
        own = sorted(each for each in commits if each.group == group)
        if own[0].has_members:
            yield f"group {group} has active members in the source; stop them"
        elif missing := [each for each in own if each.translated is None]:
            places = " --topic ".join(f"{each.topic}:{each.partition}" for each in missing)
            yield (
                f"group {group} has no translated offset for {counted(len(missing), 'partition')}; "
                "to read from the beginning there, run 'ottla group reset-offsets "
                f"{shlex.quote(group)} --to-earliest --topic {places}'"
            )
