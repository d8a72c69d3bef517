"""The checkpoint topic of a stream application, which ties its state to its offsets.

A group's offsets can be moved or expire, so they do not show what the state includes. With each
commit, an application of ``ottla.streams`` therefore also writes its positions to a compacted topic
of one partition. Its instances compare the two before they process a partition.

``ottla group reprocess`` ends by writing a :class:`Reprocessing` there, which voids all earlier
positions. Keys are ``KIND:PARTITION:NAME``, and values are JSON.
"""

import shlex
from collections.abc import Mapping
from typing import Final, Literal, NamedTuple

import msgspec

from ottla.model.wording import named

REPROCESSING_KEY: Final = b"reprocessing"

_MARK_PREFIX: Final = "ottla-reprocessing:"

Role = Literal["input", "repartition", "changelog", "output"]
"""What a topic is to the application."""

ROLES: Final = ("input", "repartition", "changelog", "output")


class Position(NamedTuple):
    """Names a number that grows with the application's work."""

    kind: str
    """``read``: the next offset to read from a topic. ``stored``: the end offset of a changelog.
    ``closed``: the end time of the latest closed window."""
    name: str
    partition: int

    @property
    def key(self) -> str:
        """The key of its records."""
        return f"{self.kind}:{self.partition}:{self.name}"


class Reprocessing(msgspec.Struct, frozen=True):
    """A new start of an application, without state."""

    id: str = ""
    withheld: dict[str, int] = {}
    """By the key of a position: up to there, results have been written and are not repeated."""
    needed: dict[str, int] = {}
    """By the key of a position: the input up to there rebuilds the state, and must still exist."""

    @property
    def mark(self) -> str:
        """The metadata of the offsets that it commits.

        confluent-kafka reads metadata up to a NUL character, past its end if it has none.
        """
        return f"{_MARK_PREFIX}{self.id}\0"


class Checkpoints:
    """What the committed records of a checkpoint topic say."""

    def __init__(self) -> None:
        self.topics: dict[str, set[str]] = {role: set() for role in ROLES}
        """The topics that the application has ever had, by their role."""
        self.positions: dict[Position, int] = {}
        self.reprocessing = Reprocessing()
        """The latest one; its id is empty if there was none."""

    def replay(self, key: bytes, value: bytes) -> None:
        """Apply the next record."""
        if key == REPROCESSING_KEY:
            self.reprocessing = msgspec.json.decode(value, type=Reprocessing)
            self.positions.clear()
            return
        kind, partition, name = key.decode().split(":", 2)
        if kind in ROLES:
            self.topics[kind].add(name)
        else:
            self.positions[Position(kind, name, int(partition))] = int(value)

    def is_unfinished(self, metadata: str) -> bool:
        """Return whether an offset with this metadata is from an interrupted reprocessing."""
        is_latest = metadata.rstrip("\0") == self.reprocessing.mark.rstrip("\0")
        return metadata.startswith(_MARK_PREFIX) and not is_latest


def mismatch(
    group: str,
    checkpoints: Checkpoints,
    committed: Mapping[tuple[str, int], tuple[int, str]],
    bounds: Mapping[tuple[str, int], range],
) -> str | None:
    """Return why an instance must not process its partitions, with the remedy.

    ``committed`` has the offset, negative for none, and its metadata for each partition that the
    instance processes. ``bounds`` has the offsets that exist there, and in its changelogs.
    """
    name = shlex.quote(group)
    rebuild = f"To rebuild the state, run: ottla group reprocess {name} --from-beginning"
    if any(checkpoints.is_unfinished(metadata) for _, metadata in committed.values()):
        return f"the reprocessing of group {group} is unfinished, so it has no state. {rebuild}"
    lost, behind, deleted = [], [], []
    for (topic, partition), present in bounds.items():
        if present.stop < checkpoints.positions.get(Position("stored", topic, partition), 0):
            lost.append(f"{topic}-{partition}")
    for (topic, partition), (offset, _) in committed.items():
        position = Position("read", topic, partition)
        included = checkpoints.positions.get(position, 0)
        if max(offset, 0) < included:
            found = f"offset {offset}" if offset >= 0 else "no offset"
            behind.append(f"{topic}-{partition} has {found} instead of {included}")
        needed = checkpoints.reprocessing.needed.get(position.key, 0)
        if included < min(needed, bounds[topic, partition].start):
            deleted.append(f"{topic}-{partition}")
    if lost:
        return f"the state of group {group} was deleted from {named(lost)}. {rebuild}"
    if behind:
        return (
            f"the offsets of group {group} were reset or have expired, so they are behind its "
            f"state, which would count records twice: {named(behind)}. To keep the state and "
            f"continue, run: ottla group restore-offsets {name}\n{rebuild}"
        )
    if deleted:
        return (
            f"input of group {group} was deleted from {named(deleted)} before it was reprocessed, "
            f"so the state would be incomplete. {rebuild}"
        )
    return None


def role_key(role: Role, topic: str) -> str:
    """Return the key of the record that gives a topic's role."""
    return f"{role}:0:{topic}"


def checkpoint_topic(group: str) -> str:
    """Return the topic's name, which has the prefix of the application's changelogs for ACLs."""
    return f"changelog__{group}--checkpoints"
