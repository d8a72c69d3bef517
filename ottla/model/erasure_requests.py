"""What clients send to start an erasure (:mod:`ottla.model.erasures`), and what they get back."""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from enum import Enum
from typing import Final
from uuid import UUID

from ottla.model.derived_topics import has_internal_keys
from ottla.model.errors import InvalidRequestError, PolicyViolationError
from ottla.model.metadata_levels import SELECTIONS, upgrade_needed
from ottla.model.replacing import replace

KEYS_PER_ERASURE_MAX: Final = 50_000
"""Their digests must fit into one entry of the metadata log."""

PATH_CHARACTERS_MAX: Final = 1_000

_ID: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")


def check_erasure_level(metadata_level: int) -> None:
    """Raise :exc:`PolicyViolationError` unless all brokers can apply this version's erasures."""
    if metadata_level < SELECTIONS:
        raise PolicyViolationError(upgrade_needed("erasing", SELECTIONS))


@dataclass(frozen=True, slots=True, kw_only=True)
class OffsetRange:
    """Offsets of one partition."""

    partition: int
    start_offset: int = 0
    end_offset: int | None = None
    """Exclusive; ``None`` is the end of the log."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TopicSelection:
    """Records of one topic: those with certain keys, or with certain values in a field."""

    topic: str
    keys: tuple[bytes, ...] = field(default=(), repr=False)
    """Exactly as the records have them."""
    path: str = ""
    """A field of the key or the value, such as ``customer_id`` or ``customer.id``."""
    values: tuple[str, ...] = field(default=(), repr=False)
    """The field's values as text, so ``"7"`` also selects the number 7."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ErasureRequest:
    """Selects the records of ``topics`` that meet all given conditions, of which they need one.

    It also selects the records of each of ``selections`` that are within the offsets and times.
    """

    erasure_id: str
    topics: tuple[str, ...]
    keys: tuple[bytes, ...] | None = field(default=None, repr=False)
    selections: tuple[TopicSelection, ...] = ()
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

    @property
    def topic_names(self) -> list[str]:
        """All topics that it names, once each."""
        return list(dict.fromkeys((*self.topics, *(each.topic for each in self.selections))))

    def without_internal_keys(self) -> ErasureRequest:
        """Return it without the internal topics of stream applications, if it selects by content.

        Their keys are not the user's. Their records are erased with those that they came from.
        """
        topics = tuple(it for it in self.topics if self.keys is None or not has_internal_keys(it))
        selections = tuple(it for it in self.selections if not has_internal_keys(it.topic))
        if self.topic_names and not (topics or selections):
            raise InvalidRequestError(
                f"the keys of {self.topic_names[0][:300]} are internal to its stream application; "
                "name the application's input topics, and the erasure reaches this one too"
            )
        return replace(
            self, topics=topics, selections=selections, keys=self.keys if topics else None
        )

    def with_priorities(self, id_of: Callable[[str], UUID | None]) -> ErasureRequest:
        """Return it with the topics in which Celery keeps the further priorities of its queues."""

        def steps(name: str) -> list[str]:
            return [each for step in range(1, 10) if id_of(each := f"{name}---p{step}")]

        if self.offsets is not None:
            return self
        selections = [
            replace(each, topic=name) for each in self.selections for name in steps(each.topic)
        ]
        ids = filter(None, (id_of(each) for name in self.topic_names for each in steps(name)))
        return replace(
            self,
            topics=tuple(dict.fromkeys(it for name in self.topics for it in (name, *steps(name)))),
            selections=tuple(dict.fromkeys((*self.selections, *selections))),
            topic_ids=self.topic_ids and (*self.topic_ids, *ids),
        )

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
        if not self.topic_names:
            yield "the erasure names no topic; specify at least one"
        conditions = (self.keys, self.offsets, self.from_ms, self.until_ms)
        if self.topics and all(each is None for each in conditions):
            yield "the erasure selects no records; specify keys, offsets or a range of times"
        if self.keys is not None and not self.topics:
            yield "the erasure has keys, but no topic for them; specify at least one"
        yield from self._problems_of_selections()
        if self.keys is not None and not 0 < len(self.keys) <= KEYS_PER_ERASURE_MAX:
            yield f"the erasure has {len(self.keys)} keys; specify 1 to {KEYS_PER_ERASURE_MAX}"
        if self.from_ms is not None and self.until_ms is not None and self.from_ms >= self.until_ms:
            yield "the range of times is empty; specify an end that is later than the start"
        if self.offsets is not None:
            yield from self._problems_of(self.offsets)

    def _problems_of_selections(self) -> Iterator[str]:
        count = sum(len(each.keys) + len(each.values) for each in self.selections)
        if (count := count + len(self.keys or ())) > KEYS_PER_ERASURE_MAX and self.selections:
            yield f"the erasure has {count} keys and values; specify at most {KEYS_PER_ERASURE_MAX}"
        for each in self.selections:
            if bool(each.keys) == bool(each.path) or bool(each.path) != bool(each.values):
                yield (
                    f"the selection for {each.topic[:300]!r} is not valid; specify either keys, or "
                    "a field's path and its values"
                )
            if len(each.path) > PATH_CHARACTERS_MAX:
                yield f"a path is too long; specify at most {PATH_CHARACTERS_MAX} characters"

    def _problems_of(self, offsets: tuple[OffsetRange, ...]) -> Iterator[str]:
        if not offsets:
            yield "the list of offsets to erase is empty; specify at least one range"
        if len(self.topic_names) > 1:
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
    BACKUPS = 6
    """A location of backups from which a restore would bring the records back."""
    LOADER = 7
    APPLICATION = 8
    """The local state of one instance of a stream application."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Holder:
    """A place that may still have records of an erasure."""

    kind: HolderKind
    broker_id: int
    """-1 for a place outside the brokers."""
    topic: str = ""
    """Empty for a place that all topics share, or a topic that the caller may not describe."""
    partition: int = -1
    reason: str = ""
    """What the erasure waits for there, if it is not just its turn."""
    name: str = ""
    """The name of a place outside the brokers."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ErasedTopic:
    """A topic that an erasure names, with the offsets to which it applies."""

    name: str
    topic_id: UUID
    offsets: tuple[OffsetRange, ...]
    path: str = ""
    """The field by which it selects; empty for keys or a range."""
    count: int = 0
    """How many keys, or values of that field, it selects; 0 for a range."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ErasureStatus:
    """An erasure, and what may still have its records."""

    erasure_id: str
    requested_at_ms: int
    user: str
    topics: tuple[ErasedTopic, ...]
    key_count: int
    """How many keys it selects in all topics."""
    from_ms: int | None
    until_ms: int | None
    records: int | None
    """How many matches the requester counted; ``None`` if it did not."""
    readers: tuple[str, ...] | None
    """The groups that had read some of them; ``None`` if that is unknown or not permitted."""
    holders: tuple[Holder, ...]
    """At most ten per broker, and a hundred outside the brokers."""
    is_done: bool
    """Whether every broker, location of backups, loader and application has confirmed it."""
    confirmed_by: tuple[Holder, ...] = ()
    """At most a hundred of the places outside the brokers that have confirmed it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ErasurePage:
    """Some of the erasures that were asked for, oldest first."""

    erasures: tuple[ErasureStatus, ...]
    has_more: bool
