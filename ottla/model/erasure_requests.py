"""What clients send to start an erasure (:mod:`ottla.model.erasures`), and what they get back."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import Enum
from typing import Final
from uuid import UUID

from ottla.model.errors import InvalidRequestError

KEYS_PER_ERASURE_MAX: Final = 50_000
"""Their digests must fit into one entry of the metadata log."""

_ID: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")


@dataclass(frozen=True, slots=True, kw_only=True)
class OffsetRange:
    """Offsets of one partition."""

    partition: int
    start_offset: int = 0
    end_offset: int | None = None
    """Exclusive; ``None`` is the end of the log."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ErasureRequest:
    """Selects the records of ``topics`` that meet all given conditions, of which it needs one."""

    erasure_id: str
    topics: tuple[str, ...]
    keys: tuple[bytes, ...] | None = field(default=None, repr=False)
    offsets: tuple[OffsetRange, ...] | None = None
    """Other partitions keep their records."""
    from_ms: int | None = None
    until_ms: int | None = None
    """The range of timestamps, whose end is exclusive."""
    topic_ids: tuple[UUID, ...] = ()
    """If there are any, each topic must still have one of them."""
    records: int | None = None
    """How many matches the requester counted; it is only stored."""
    readers: tuple[str, ...] | None = None
    """The groups that had read some of them, if the requester looked; they are only stored."""

    def check(self) -> None:
        """Raise :exc:`InvalidRequestError` if it is incomplete or contradicts itself."""
        if problem := next(self._problems(), None):
            raise InvalidRequestError(problem)

    def _problems(self) -> Iterator[str]:
        if not _ID.fullmatch(self.erasure_id):
            yield (
                f"{self.erasure_id[:100]!r} is not a valid id of an erasure; use 1 to 64 letters, "
                "digits, '.', '_' and '-', and begin with a letter or digit"
            )
        if not self.topics:
            yield "the erasure names no topic; specify at least one"
        if all(each is None for each in (self.keys, self.offsets, self.from_ms, self.until_ms)):
            yield "the erasure selects no records; specify keys, offsets or a range of times"
        if self.keys is not None and not 0 < len(self.keys) <= KEYS_PER_ERASURE_MAX:
            yield f"the erasure has {len(self.keys)} keys; specify 1 to {KEYS_PER_ERASURE_MAX}"
        if self.from_ms is not None and self.until_ms is not None and self.from_ms >= self.until_ms:
            yield "the range of times is empty; specify an end that is later than the start"
        if self.offsets is not None:
            yield from self._problems_of(self.offsets)

    def _problems_of(self, offsets: tuple[OffsetRange, ...]) -> Iterator[str]:
        if not offsets:
            yield "the list of offsets to erase is empty; specify at least one range"
        if len(set(self.topics)) > 1:
            yield "offsets belong to one topic; erase from each topic separately"
        if len({each.partition for each in offsets}) < len(offsets):
            yield "the erasure has several ranges in one partition; erase each range separately"
        for each in offsets:
            if each.start_offset < 0:
                yield f"offset {each.start_offset} is negative; specify 0 or more"
            if each.end_offset is not None and each.end_offset <= each.start_offset:
                yield (
                    f"the range from offset {each.start_offset} to {each.end_offset} is empty; "
                    "specify an end after the start, because the end is exclusive"
                )


class HolderKind(Enum):
    """What may still have records of an erasure."""

    UNKNOWN = 0
    UNAVAILABLE_BROKER = 1
    """A broker that is down or did not respond, and so cannot confirm anything."""
    REPLICA = 2
    JOURNAL = 3
    KEPT_DIRECTORY = 4
    ARCHIVE = 5


@dataclass(frozen=True, slots=True, kw_only=True)
class Holder:
    """A place in the cluster that may still have records of an erasure."""

    kind: HolderKind
    broker_id: int
    topic: str = ""
    """Empty for a place that all topics share, or a topic that the caller may not describe."""
    partition: int = -1
    reason: str = ""
    """What the erasure waits for there, if it is not just its turn."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ErasedTopic:
    """A topic that an erasure names, with the offsets to which it applies."""

    name: str
    topic_id: UUID
    offsets: tuple[OffsetRange, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class ErasureStatus:
    """An erasure, and what in the cluster may still have its records."""

    erasure_id: str
    requested_at_ms: int
    user: str
    topics: tuple[ErasedTopic, ...]
    key_count: int
    """0 if it erases the records of any key."""
    from_ms: int | None
    until_ms: int | None
    records: int | None
    """How many matches the requester counted; ``None`` if it did not."""
    readers: tuple[str, ...] | None
    """The groups that had read some of them; ``None`` if that is unknown or not permitted."""
    holders: tuple[Holder, ...]
    """At most ten per broker."""
    is_done: bool
    """Whether every registered broker has confirmed that it has none of the records."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ErasurePage:
    """Some of the erasures that were asked for, oldest first."""

    erasures: tuple[ErasureStatus, ...]
    has_more: bool
