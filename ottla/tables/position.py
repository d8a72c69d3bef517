"""Where a read has ended, as text that an application can store anywhere."""

from typing import Annotated, NamedTuple

import msgspec

from ottla.tables.errors import TableError


class Mark(NamedTuple):
    """The next offset of a partition, and the leader epoch of the previous one, if it is known."""

    offset: Annotated[int, msgspec.Meta(ge=0)]
    epoch: int | None = None


class Kept(NamedTuple):
    """The tombstones that a reader still needs were not compacted before ``since_ms``."""

    since_ms: int
    retention_ms: int
    """The topic's lowest known ``delete.retention.ms`` since then."""

    @property
    def until_ms(self) -> int:
        """The time from which compaction may remove them."""
        return self.since_ms + self.retention_ms


class Position(msgspec.Struct, omit_defaults=True):
    """The marks of a topic's partitions, in their order; ``None`` for one that was never read."""

    topic: str
    topic_id: str
    marks: list[Mark | None]
    kept: Kept | None = None
    """Only if the topic is known to be compacted."""
    ahead: dict[int, dict[int, int]] = {}
    """By partition and producer id: an offset after the mark, below which the producer's
    transactions were read too, because they had records before the marks of other partitions."""

    def __str__(self) -> str:
        return msgspec.json.encode(self).decode()


def position_in(text: str, topic: str, topic_id: bytes, partitions: int) -> Position:
    """Return a position with a mark per partition. One that is new must be read from offset 0."""
    try:
        position = msgspec.json.decode(text, type=Position)
    except ValueError, TypeError:
        raise TableError(
            f"after is {text!r:.80}, which is not a position; use tables.position_of(table), or "
            "the position of a scan"
        ) from None
    if position.topic != topic:
        raise TableError(f"the position belongs to topic {position.topic!r}, not to {topic!r}")
    if position.topic_id != topic_id.hex() or len(position.marks) > partitions:
        raise TableError(
            f"the position belongs to another topic named {topic!r}, which was deleted or is in "
            "another cluster; read this one without a position"
        )
    position.marks += [Mark(0)] * (partitions - len(position.marks))
    return position
