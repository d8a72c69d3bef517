"""Which input records an entry of state, or a record of an internal topic, has content of.

A copy of a record belongs to that record, and a joined record to both of its parts. An aggregate
belongs to what all its records share, such as a customer's key; usually that is nothing, and then
no erasure selects it. It may still contain the texts of single records, which it *quotes*.

The brokers erase a record with any of its origins, and leave no tombstone in a changelog. So the
origins of an entry only ever narrow: if they select one version of it, they select all older ones.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Final

from msgspec.structs import replace

from ottla.common.erasing.fields import FINGERPRINT_BYTES, identity_of, plain_content
from ottla.common.erasing.origins import HEADER, HEADER_PREFIX, Origin, origins_in
from ottla.streams.texts import texts_in, values_in

type Origins = tuple[Origin, ...]
type Quotes = Mapping[str, Origins]

QUOTES_HEADER: Final = f"{HEADER_PREFIX}quotes"
HEADERS: Final = frozenset({HEADER, QUOTES_HEADER})

_PART_CHARACTERS_MIN: Final = 6
"""A shorter text of a record is too likely to be part of another text by chance."""


@dataclass
class Lineage:
    """The origins of one entry or record. It is never changed; a frozen one is slower to make."""

    origins: Origins = ()
    """It is erased as a whole with any of these."""
    quotes: Quotes = field(default_factory=dict)
    """Its texts that are erased with other origins, or with none."""

    @classmethod
    def of(cls, headers: Sequence[tuple[str, Any]]) -> Lineage | None:
        """Return what :attr:`headers` has written; ``None`` if there are no such headers."""
        origins, table = origins_in(headers), dict(headers).get(QUOTES_HEADER)
        if table is None:
            return cls(tuple(origins)) if origins else None
        count, numbers = json.loads(table)
        quotes = {text: tuple(origins[n] for n in each) for text, each in numbers.items()}
        return cls(tuple(origins[:count]), quotes)

    @cached_property
    def headers(self) -> list[tuple[str, bytes]]:
        """One for each origin, and one that assigns them to quotes. There is always a header."""
        if self.origins and not self.quotes:
            return [each.header() for each in self.origins]
        numbers = {each: number for number, each in enumerate(dict.fromkeys(self.origins))}
        count = len(numbers)
        table = {
            text: [numbers.setdefault(each, len(numbers)) for each in origins]
            for text, origins in self.quotes.items()
        }
        encoded = json.dumps([count, table], separators=(",", ":")).encode()
        return [*(each.header() for each in numbers), (QUOTES_HEADER, encoded)]

    def every_origin(self) -> set[Origin]:
        """Return its own origins, and those of its quotes."""
        return set(self.origins).union(*self.quotes.values())

    def joined(self, other: Lineage) -> Lineage:
        """Return the lineage of a record that has the content of both."""
        origins = tuple(dict.fromkeys(self.origins + other.origins))
        return Lineage(origins, {**other.quotes, **self.quotes})


class Trace:
    """Follows one record through the steps of a stream."""

    def __init__(self, find_lineage: Callable[[], Lineage] = Lineage) -> None:
        """The lineage is computed only if something of the record is stored."""
        self._find_lineage = find_lineage
        self.value: object = None
        """The one that entered the latest step with state."""
        self._texts: set[str] = set()
        self._carried: dict[str, Origins] = {}
        """The quotes that earlier steps have read from state, and may have added to the value."""
        self._recalled: dict[str, Origins] = {}
        """The quotes that the latest step has read."""
        self._unmerged: list[Iterable[tuple[str, Origins]]] = []
        self._narrowed: dict[Origins, Origins] = {}

    @cached_property
    def lineage(self) -> Lineage:
        """That of the record as it was read."""
        return self._find_lineage()

    def enter(self, value: object, *, with_numbers: bool = False) -> None:
        """Note the value that a step with state receives, before the step can change it."""
        if self._unmerged or self._recalled:
            self._carried, self._recalled = self._foreign_quotes(), {}
        self.value, self._texts = value, values_in(value, with_numbers=with_numbers)

    def recall(self, quotes: Iterable[tuple[str, Origins]]) -> None:
        """Note the quotes of state that was read. They are iterated only if they are needed."""
        self._unmerged.append(quotes)

    def lineage_of(self, value: object) -> Lineage:
        """Return the lineage of a value that the record has become."""
        if not (self.lineage.quotes or self._carried or self._recalled or self._unmerged):
            return self.lineage
        quotes = {**self.lineage.quotes, **self._foreign_quotes()}
        present = quotes.keys() & texts_in(value)
        return Lineage(self.lineage.origins, {text: quotes[text] for text in present})

    def origins_after(self, earlier: Origins | None) -> Origins:
        """Return the origins of an entry that the record changes; ``None`` is a new entry."""
        if earlier is None:
            return self.lineage.origins
        if not earlier:
            return earlier
        if (narrowed := self._narrowed.get(earlier)) is None:
            narrowed = self._narrowed[earlier] = shared(earlier, self.lineage.origins)
        return narrowed

    def quotes_after(self, earlier: Quotes, texts: set[str]) -> Quotes:
        """Return the quotes of an aggregate that the record has left with these texts."""
        if not texts:
            return {}
        quotes = dict(earlier)
        for text in earlier.keys() - texts:
            del quotes[text]
        for text in texts - earlier.keys():
            if (recalled := self._merged().get(text)) is not None:
                quotes[text] = recalled
            elif text not in self._texts:
                quotes[text] = self._origins_of_parts(text)
        for text in texts & self._texts:
            if (others := self._others_of(text)) is None:
                quotes[text] = self.origins_after(quotes.get(text))
            else:
                quotes[text] = shared(quotes.get(text, others), others)
        return quotes

    def _others_of(self, text: str) -> Origins | None:
        return self._carried.get(text, self.lineage.quotes.get(text))

    def _origins_of_parts(self, text: str) -> Origins:
        """Return the origins of a text that a function has made, perhaps from the record's."""
        folded = text.casefold()
        for part in self._texts:
            if len(part) >= _PART_CHARACTERS_MIN and part.casefold() in folded:
                others = self._others_of(part)
                return self.lineage.origins if others is None else others
        return ()

    def _foreign_quotes(self) -> dict[str, Origins]:
        recalled = self._merged()
        return self._carried | {text: recalled[text] for text in recalled.keys() - self._texts}

    def _merged(self) -> dict[str, Origins]:
        recalled = self._recalled
        for quotes in self._unmerged:
            for text, origins in quotes:
                if (earlier := recalled.setdefault(text, origins)) is not origins:
                    recalled[text] = shared(earlier, origins)
        self._unmerged.clear()
        return recalled


_trace: Final[ContextVar[Trace | None]] = ContextVar("trace", default=None)


def current_trace() -> Trace:
    """Return the trace of the current record; one without origins if there is none."""
    return _trace.get() or Trace()


def set_trace(trace: Trace | None) -> None:
    """Name the record that is processed next."""
    _trace.set(trace)


@contextmanager
def tracing(find_lineage: Callable[[], Lineage]) -> Iterator[None]:
    """Process another record meanwhile, such as the result of a join."""
    token = _trace.set(Trace(find_lineage))
    try:
        yield
    finally:
        _trace.reset(token)


def shared(earlier: Origins, later: Origins) -> Origins:
    """Return what remains of an entry's origins when another record contributes to it."""
    if len(earlier) == len(later) == 1 and _is_part_of(earlier[0], later[0]):
        return earlier
    narrowed = (each if each in later else _narrowed(each, later) for each in earlier)
    return tuple(each for each in narrowed if each is not None)


def _is_part_of(origin: Origin, other: Origin) -> bool:
    """What the records of an entry share soon stops changing, so this is the usual case."""
    return (
        origin.is_shared
        and origin.topic == other.topic
        and origin.key in {None, other.key}
        and origin.key_fingerprints in other.key_fingerprints
        and _among(origin.value_fingerprints, other.value_fingerprints) == origin.value_fingerprints
    )


def _narrowed(origin: Origin, later: Origins) -> Origin | None:
    others = [each for each in later if each.topic == origin.topic]
    if origin.identity is not None:  # a guess, which a record with the same key improves
        known = next((it for it in others if _identity(it) == origin.identity), None)
        if known is not None:
            return replace(known, timestamp_ms=None, value_fingerprints=b"", is_shared=True)
    if not others and (identity := _identity(origin)) and identity in map(_identity, later):
        return replace(origin, timestamp_ms=None, is_shared=True)  # as in concatenated streams
    has_key = origin.key is not None and any(each.key == origin.key for each in others)
    theirs = b"".join(it.key_fingerprints + it.value_fingerprints for it in others or later)
    of_key = origin.key_fingerprints if has_key else _among(origin.key_fingerprints, theirs)
    of_value = _among(origin.value_fingerprints, theirs)
    if not (has_key or of_key or of_value):
        return None
    return replace(
        others[0] if others and origin.offset is None else origin,  # a guess has no offset
        timestamp_ms=None,
        key=origin.key if has_key else None,
        key_fingerprints=of_key,
        value_fingerprints=of_value,
        identity=None,
        is_shared=True,
    )


def _identity(origin: Origin) -> bytes | None:
    if origin.key is None:
        return origin.identity
    return identity_of(plain_content(origin.key) or origin.key.decode(errors="replace"))


def _among(own: bytes, theirs: bytes) -> bytes:
    parts = [own[at : at + FINGERPRINT_BYTES] for at in range(0, len(own), FINGERPRINT_BYTES)]
    return b"".join(filter(theirs.__contains__, parts))
