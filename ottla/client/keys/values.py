"""The values that :class:`~ottla.client.Keys` takes and returns."""

from dataclasses import dataclass
from enum import Enum
from typing import Final

from ottla.client.record_types import Generic, Key, Value


class AnyOffset(Enum):
    """The type of :data:`ANY`."""

    ANY = "any"

    def __repr__(self) -> str:
        return "ANY"


ANY: Final = AnyOffset.ANY
"""The value of ``if_offset`` that writes without a condition."""


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyRecord(Generic[Key, Value]):
    """One record of a key."""

    topic: str
    partition: int
    offset: int
    timestamp_ms: int
    key: Key
    """``bytes``, or as ``key_type`` or ``key_deserializer`` specifies."""
    value: Value
    """``bytes``, or as ``value_type`` or ``value_deserializer`` specifies; ``None``: a deletion."""
    headers: tuple[tuple[str, bytes | None], ...]
    incarnation: str
    """Changes when the topic is recreated or restored. Store it wherever you store the offset."""


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyPage(Generic[Key]):
    """Some of a topic's current keys."""

    keys: list[Key]
    """``bytes``, or as ``key_type`` or ``key_deserializer`` specifies."""
    cursor: str | None
    """Pass it for the next page, at any time and in any process; ``None`` after the last page."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Appended:
    """Where the records of an append are committed. Their offsets are consecutive."""

    partition: int
    first_offset: int
    offset: int
    """The offset of the last record."""
    incarnation: str
