"""Keeps the lineage (:mod:`ottla.streams.lineage`) of each entry of a store.

A changelog has it in the headers of the entry's record, where the brokers see it. The local store
has the same headers in a column family of their own, which is written together with the entry.

The brokers erase a whole record even if it only quotes an erased one. So a window that also counts
writes its *remainder* first, under another key: the aggregate without its quotes.
"""

# ruff: noqa: ANN401, SLF001 -- Quix Streams has no public hooks for this

from collections.abc import Callable, Iterable, Iterator
from enum import Enum
from functools import partial
from typing import Any, Final

import msgspec
from confluent_kafka import Message
from quixstreams.state.metadata import CHANGELOG_CF_MESSAGE_HEADER, LOCAL_ONLY_CFS, Marker
from quixstreams.state.rocksdb.windowed.metadata import (
    LATEST_TIMESTAMP_KEY,
    LATEST_TIMESTAMPS_CF_NAME,
    VALUES_CF_NAME,
)
from quixstreams.state.serialization import encode_integer_pair

from ottla.common.erasing.fields import plain_content
from ottla.streams.inputs import Inputs
from ottla.streams.lineage import Lineage, Origins, current_trace
from ottla.streams.texts import GONE, Shape, texts_in, values_in, without

_LINEAGE_FAMILY: Final = "ottla.lineage"
MAIN_FAMILY: Final = "default"
OWN_FAMILY: Final = "ottla"

_REMAINDER_FAMILY: Final = "ottla.remainder"
_REMAINDER_SUFFIX: Final = b"|remainder"
_TIMES_BYTES: Final = len(encode_integer_pair(0, 0))
_WHOLE: Final = ""
"""Stands for the whole value among the quotes of an entry that is the copy of a record."""
_HEADERS: Final = msgspec.msgpack.Decoder(list[tuple[str, bytes]])

type Place = tuple[str, bytes]
"""An entry's column family, and its whole key."""


class Kind(Enum):
    """What a store has in its main column family."""

    FUNCTION = "the state of a function"
    WINDOWS = "aggregates that may be computed from other windows of their key"
    RECORDS = "the values of records"
    PACKED = "records in a form of Ottla's own"


def tracer_of(transaction: Any) -> Tracer:
    """Return the tracer of a transaction's store."""
    tracer: Tracer = transaction._partition.tracer
    return tracer


class Tracer:
    """Joins in the transactions and the recovery of one partition of a store."""

    def __init__(
        self, partition: Any, topic: str, kind: Kind, shape: Shape, inputs: Inputs
    ) -> None:
        """``topic`` is the name that the store's changelog has, or would have."""
        self.partition, self.topic, self.shape = partition, topic, shape
        self.has_copies = kind in {Kind.RECORDS, Kind.PACKED}
        self._kind, self._inputs = kind, inputs
        self._recovered: Lineage | None = None
        """That of the changelog's record which is being applied."""
        self._known: dict[Place, Lineage | None] = {}
        """What the open transaction has read or written; ``None`` if there is no such entry."""
        self._has_remainders = shape.has_tallies and shape.has_texts
        partition.tracer = self
        partition.begin = partial(self._begin, partition.begin)
        partition.write = partial(self._write, partition.write)
        recover = partial(self._recover, partition.recover_from_changelog_message)
        partition.recover_from_changelog_message = recover
        if (changelog := partition._changelog_producer) is not None:
            changelog.produce = partial(self._produce, changelog.produce)

    def lineage_at(self, place: Place) -> Lineage | None:
        """Return the lineage of an entry, also of one that the open transaction has deleted."""
        if place not in self._known:
            self._known[place] = self._stored_lineage(place)
        return self._known[place]

    def lineage_of_copy(self, key: bytes) -> Lineage:
        """Return the lineage of a stored record."""
        lineage = self.lineage_at((MAIN_FAMILY, key)) or Lineage()
        return Lineage(lineage.quotes.get(_WHOLE, lineage.origins), lineage.quotes)

    def lineage_of_key(self, prefix: bytes) -> Lineage | None:
        """Return what all records share that the windows of a key have ever had."""
        return self.lineage_at(
            (LATEST_TIMESTAMPS_CF_NAME, b"%s|%s" % (prefix, LATEST_TIMESTAMP_KEY))
        )

    def replace_lineage(self, place: Place, lineage: Lineage) -> None:
        """Give an entry that the open transaction writes or deletes another lineage."""
        self._known[place] = lineage

    def family(self, name: str) -> Any:
        """Return a column family, as a mapping that bypasses transactions."""
        if hasattr(self.partition, "get_or_create_column_family"):
            return self.partition.get_or_create_column_family(name)
        return self.partition._state.setdefault(name, {})

    def family_names(self) -> list[str]:
        """Return the names of all column families."""
        if hasattr(self.partition, "list_column_families"):
            return list(self.partition.list_column_families())
        return list(self.partition._state)

    def lineages(self) -> Iterator[tuple[Place, Lineage]]:
        """Yield the lineage of every committed entry. The caller may discard entries meanwhile."""
        stored = self.family(_LINEAGE_FAMILY)
        for key, encoded in _items(stored):
            family, _, own_key = key.partition(b"\0")
            yield (family.decode(), own_key), _decode(encoded)
        for name in set(self.family_names()) - LOCAL_ONLY_CFS - {_LINEAGE_FAMILY}:
            for key, value in _items(self.family(name)):
                if stored.get(_lineage_key((name, key))) is None:
                    yield (name, key), self._guess((name, key), value)

    def discard(self, place: Place) -> None:
        """Delete an entry from the store, without a record in the changelog."""
        _discard(self.family(place[0]), place[1])
        _discard(self.family(_LINEAGE_FAMILY), _lineage_key(place))

    def without(self, value: bytes, texts: set[str]) -> object:
        """Return what is left of a stored aggregate without some of its texts."""
        if _WHOLE in texts:
            return GONE
        try:
            return without(self.partition._loads(value), texts, self.shape)
        except ValueError:  # a function has stored bytes in a format of its own
            return GONE

    def _stored_lineage(self, place: Place) -> Lineage | None:
        if (stored := self.family(_LINEAGE_FAMILY).get(_lineage_key(place))) is not None:
            return _decode(stored)
        if (value := self.partition.get(place[1], place[0])) is Marker.UNDEFINED:
            return None
        return self._guess(place, value)

    def _guess(self, place: Place, value: bytes | None) -> Lineage:
        return self._inputs.guess(
            self.topic, place[1], value, [(CHANGELOG_CF_MESSAGE_HEADER, place[0].encode())]
        )

    def _begin(self, begin: Callable[[], Any]) -> Any:
        self._known = {}
        transaction = begin()
        transaction.set = partial(self._set, transaction, transaction.set, is_bytes=False)
        transaction.set_bytes = partial(
            self._set, transaction, transaction.set_bytes, is_bytes=True
        )
        if not self.has_copies and self.shape.has_texts:
            transaction._get_bytes = partial(self._get, transaction, transaction._get_bytes)
        if self._kind is Kind.WINDOWS:
            transaction._get_items = partial(self._get_items, transaction._get_items)
        if self._kind is Kind.WINDOWS and self.shape.has_texts:
            transaction.iter_windows = partial(self._iter_windows, transaction.iter_windows)
        return transaction

    def _set(  # noqa: PLR0917 -- after the first two, as in Quix Streams
        self,
        transaction: Any,
        write: Callable[..., None],
        key: Any,
        value: Any,
        prefix: bytes,
        cf_name: str = MAIN_FAMILY,
        *,
        is_bytes: bool,
        **options: Any,
    ) -> None:
        write(key, value, prefix, cf_name, **options)
        is_event = is_bytes and cf_name == OWN_FAMILY
        if not (prefix or is_event or cf_name in {MAIN_FAMILY, VALUES_CF_NAME}):
            return  # a counter of the whole store
        trace, place = current_trace(), (cf_name, transaction._serialize_key(key, prefix))
        if is_event:
            self._known[place] = trace.lineage
        elif cf_name == VALUES_CF_NAME:
            self._known[place] = trace.lineage_of(value)
        elif cf_name != MAIN_FAMILY:  # a timestamp that is noted under the record's key
            self._known[place] = Lineage(_origins_after(self.lineage_at(place)))
        elif self.has_copies and len(key) == _TIMES_BYTES:
            copy = trace.lineage if self._kind is Kind.PACKED else trace.lineage_of(value)
            self._known[place] = self._replaced(self.lineage_at(place), copy)
        else:
            content = plain_content(value) if is_bytes else value
            self._known[place] = self._aggregated(self.lineage_at(place), prefix, content)

    def _replaced(self, earlier: Lineage | None, copy: Lineage) -> Lineage:
        """A record replaces the one with the same key and timestamp."""
        if earlier is None:
            return copy
        return Lineage(_origins_after(earlier), {**copy.quotes, _WHOLE: copy.origins})

    def _aggregated(self, earlier: Lineage | None, prefix: bytes, value: object) -> Lineage:
        trace, quotes = current_trace(), {} if earlier is None else earlier.quotes
        if earlier is None and self._kind is Kind.WINDOWS:
            earlier = self.lineage_of_key(prefix)
        if self.shape.has_texts:
            quotes = trace.quotes_after(quotes, texts_in(value, self.shape.picked))
        if value is trace.value and isinstance(value, dict) and self._kind is Kind.FUNCTION:
            quotes = {**quotes, _WHOLE: trace.lineage.origins}  # with its numbers
        return Lineage(_origins_after(earlier), quotes)

    def _get(
        self,
        transaction: Any,
        read: Callable[..., Any],
        key: Any,
        prefix: bytes,
        cf_name: str = MAIN_FAMILY,
        **options: Any,
    ) -> Any:
        value = read(key, prefix, cf_name, **options)
        if cf_name == MAIN_FAMILY and isinstance(value, bytes):
            self._recall(transaction._serialize_key(key, prefix))
        return value

    def _get_items(self, read: Callable[..., Any], *bounds: Any, **options: Any) -> Any:
        items = read(*bounds, **options)
        if options.get("cf_name") == VALUES_CF_NAME:
            current_trace().recall(self._collected_quotes(items))
        elif self.shape.has_texts:
            for key, _ in items:
                self._recall(key)
        return items

    def _iter_windows(self, read: Callable[..., Any], *bounds: Any, **options: Any) -> Any:
        for window in read(*bounds, **options):
            self._recall(b"%s|%s" % (window[2], encode_integer_pair(*window[0])))
            yield window

    def _recall(self, key: bytes) -> None:
        if (lineage := self.lineage_at((MAIN_FAMILY, key))) and lineage.quotes:
            current_trace().recall(lineage.quotes.items())

    def _collected_quotes(self, items: list[tuple[bytes, bytes]]) -> Iterator[tuple[str, Origins]]:
        for key, value in items:
            lineage = self.lineage_at((VALUES_CF_NAME, key)) or Lineage()
            for text in values_in(self.partition._loads(value)):
                yield text, lineage.quotes.get(text, lineage.origins)

    def _produce(
        self,
        produce: Callable[..., None],
        key: bytes,
        value: bytes | None,
        headers: dict[str, Any],
        **options: Any,
    ) -> None:
        family = headers[CHANGELOG_CF_MESSAGE_HEADER]
        lineage = self.lineage_at((family, key)) or Lineage()
        if self._has_remainders and family == MAIN_FAMILY:
            others = {**headers, CHANGELOG_CF_MESSAGE_HEADER: _REMAINDER_FAMILY}.items()
            remainder = value and self._remainder(value, lineage)
            own = Lineage(lineage.origins).headers
            produce(key + _REMAINDER_SUFFIX, remainder, [*others, *own], **options)
        if value is None:
            lineage = Lineage(lineage.origins)
        produce(key, value, [*headers.items(), *lineage.headers], **options)

    def _remainder(self, value: bytes, lineage: Lineage) -> bytes | None:
        quoted = {text for text, origins in lineage.quotes.items() if origins}
        left = self.without(value, quoted)
        return None if left is GONE else bytes(self.partition._dumps(left))

    def _write(self, write: Callable[..., None], cache: Any, **options: Any) -> None:
        for family in cache.get_column_families() - LOCAL_ONLY_CFS:
            for key in cache.get_deletes(family):
                cache.delete(_lineage_key((family, key)), b"", _LINEAGE_FAMILY)
            for updates in cache.get_updates(family).values():
                for key in updates:
                    encoded = _encode(self.lineage_at((family, key)) or Lineage())
                    cache.set(_lineage_key((family, key)), encoded, b"", _LINEAGE_FAMILY)
        write(cache, **options)
        self._known = {}

    def recover(self, apply: Callable[[Message], None], changelog_message: Message) -> None:
        """Apply a record of the changelog with ``apply``, which decides whether it is committed."""
        headers, key = changelog_message.headers(), changelog_message.key()
        if headers or changelog_message.value() is not None:
            self._recovered = Lineage.of(headers or ())
            apply(changelog_message)
            return
        for family in self.family_names():  # the tombstone of an erasure that named the changelog
            self.discard((family, key))
        self.partition.write_changelog_offset(changelog_message.offset())

    def _recover(self, apply: Callable[..., None], **record: Any) -> None:
        """Skip a record that is erased, but that the brokers have not yet removed."""
        family, key, value = record["cf_name"], record["key"], record["value"]
        is_remainder = family == _REMAINDER_FAMILY
        if is_remainder:
            family, key = MAIN_FAMILY, key.removesuffix(_REMAINDER_SUFFIX)
        lineage = self._recovered or self._guess((family, key), value)
        if (is_remainder and value is None) or self._inputs.has_erased(lineage):
            self.partition.write_changelog_offset(record["offset"])
            return
        if value is None or self._recovered is None:
            _discard(self.family(_LINEAGE_FAMILY), _lineage_key((family, key)))
        else:
            self.family(_LINEAGE_FAMILY)[_lineage_key((family, key))] = _encode(lineage)
        apply(**record | {"cf_name": family, "key": key})


def _origins_after(earlier: Lineage | None) -> Origins:
    return current_trace().origins_after(None if earlier is None else earlier.origins)


def _items(family: Any) -> Iterable[tuple[bytes, bytes]]:
    """RocksDB iterates over a snapshot."""
    return list(family.items()) if isinstance(family, dict) else family.items()


def _discard(family: Any, key: bytes) -> None:
    if family.get(key) is not None:
        del family[key]


def _encode(lineage: Lineage) -> bytes:
    return msgspec.msgpack.encode(lineage.headers)


def _decode(stored: bytes) -> Lineage:
    return Lineage.of(_HEADERS.decode(stored)) or Lineage()


def _lineage_key(place: Place) -> bytes:
    return b"%s\0%s" % (place[0].encode(), place[1])
