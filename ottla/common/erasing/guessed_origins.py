"""Guesses the origins of what a stream application of 0.8.0 wrote, which has none.

A guess has only the key and the fields that the record shows for certain, and no offset or time.
The topic's name tells which input it is from: ``changelog__GROUP--STREAM--STORE``, where the stream
is a topic, ``TOPIC--groupby--FIELD``, or ``repartition.STREAM.STEP``.
"""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any, Final

import msgspec

from ottla.common.erasing.fields import identity_of, plain_content
from ottla.common.erasing.origins import HEADER_PREFIX, Origin, fingerprints_of

_TIMES: Final = re.compile(rb"\|.{8}\|.{8}\Z", re.DOTALL)
"""How the key of a window, or of a stored record, ends."""
_TIMES_BYTES: Final = 18

_MALFORMED: Final = (ValueError, TypeError, LookupError, AttributeError, RecursionError)


def guess_origins(
    topic: str,
    sources: Iterable[str],
    key: bytes | None,
    value: bytes | None,
    headers: Iterable[tuple[str, bytes | None]],
) -> list[Origin]:
    """Return the origins in ``sources`` of a record of a derived topic, unless it states them."""
    named = {name: (content or b"").decode(errors="replace") for name, content in headers}
    if any(name.startswith(HEADER_PREFIX) for name in named):
        return []
    with suppress(*_MALFORMED):
        return [
            origin
            for source in sources
            for origin in _guesses(topic, source, key or b"", value, named)
            if origin.topic == source
        ]
    return []


def _guesses(
    topic: str, source: str, key: bytes, value: bytes | None, headers: dict[str, str]
) -> Iterator[Origin]:
    if topic.startswith("repartition__"):
        if "ottla.origin" in headers:
            yield _origin(headers["ottla.origin"].partition("/")[0], plain_content(value))
        else:
            yield _of_packed(msgspec.msgpack.decode(value or b""))
    elif topic.startswith(("late__", "unmatched__")):
        read_from = headers["ottla.source"].partition("/")[0]
        if read_from == source:
            yield _origin(source, plain_content(value), key=key)
        elif read_from.startswith("repartition__") and f"--{source}--" in read_from:
            yield _origin(source, plain_content(value))
    elif not topic.startswith("changelog__"):
        return
    elif headers["__column_family__"] != "ottla":
        yield from _of_state(topic.rpartition("--")[0] + "--", source, key, value)
    elif key.isdigit() and value is not None:  # an event that waits for a join
        yield _of_packed(msgspec.msgpack.decode(value)[0])


def _of_state(stream: str, source: str, key: bytes, value: bytes | None) -> Iterator[Origin]:
    has_times = _TIMES.match(key[-_TIMES_BYTES:])
    prefix = key[:-_TIMES_BYTES] if has_times else key.rpartition(b"|")[0]
    owner, content = plain_content(prefix) or prefix.decode(errors="replace"), plain_content(value)
    stream, _, field = stream.partition("--groupby--")
    name = re.escape(source)
    step = re.search(rf"--(?:repartition\.)+{name}\.(join-.*|[^.]*)--\Z", stream)
    is_row = isinstance(owner, list) and ".join-" in stream
    if not prefix:
        return
    if stream.endswith(f".join-{source}--"):  # the join's key is that of its table
        parts = owner if isinstance(owner, list) else [owner]
        row = plain_content(content[1:].encode()) if is_row and isinstance(content, str) else None
        yield _origin(source, row, identity=identity_of(parts[0]) if len(parts) == 1 else None)
    elif field and (f"--{source}--" in f"{stream}--" or step):
        yield _origin(source, [content, {field.removesuffix("--"): owner}])
    elif step and not is_row:
        yield _origin(source, [content, {step[1]: owner}])
    elif f"--{source}--" in stream:
        yield _origin(source, [content, owner], key=prefix, identity=identity_of(owner))


def _of_packed(packed: list[Any]) -> Origin:
    """The key of an event was replaced if the join is by one of its fields."""
    value, key, _, _, partition, join_key, is_row = packed
    source, content = partition.partition("/")[0], plain_content(value[1:])
    if is_row:
        texts, names = join_key
        parts = dict(zip(names or [""], texts, strict=False))
        return _origin(source, content, identity=identity_of(parts) if parts else None)
    may_be_replaced = join_key is not None and all(it.encode() in value for it in join_key[0])
    return _origin(source, content, key=None if may_be_replaced or key[:1] != b"b" else key[1:])


def _origin(
    topic: str, content: object, *, key: bytes | None = None, identity: bytes | None = None
) -> Origin:
    fingerprints = fingerprints_of(content)
    return Origin(topic=topic, key=key, identity=identity, value_fingerprints=fingerprints)
