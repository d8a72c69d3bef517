"""Keys of rows and of events in a form in which they can be compared.

A key is a list of parts, each with a text and perhaps a name. So ``{"id":7}``, ``7`` and ``"7"``
are the same key.
"""

import base64
import json
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

import msgspec

On = str | Sequence[str] | Callable[[Any], object] | None
"""Where an event has its row's key: a field, several fields, a function's result, or its key."""


class JoinKey(msgspec.Struct, frozen=True, array_like=True):
    """The parts of a key."""

    texts: list[str]
    names: list[str] = []
    """Of a composite key, if its parts have names."""

    def for_partitioning(self) -> bytes:
        """Return bytes that do not depend on the order of the parts."""
        return msgspec.json.encode(sorted(self.texts))

    def in_order_of(self, columns: Sequence[str]) -> bytes:
        """Return the parts by name if they have the columns' names, and else by position."""
        texts = self.texts
        if self.names and sorted(self.names) == sorted(columns):
            texts = [texts[self.names.index(column)] for column in columns]
        return msgspec.json.encode(texts)

    def as_record_key(self) -> bytes:
        """Return a single part's text, or a JSON array of several."""
        return self.texts[0].encode() if len(self.texts) == 1 else msgspec.json.encode(self.texts)


def key_of_event(value: Any, key: object, on: On) -> JoinKey | None:
    """Return the key of the row that an event refers to, or ``None`` if it has none."""
    if on is None:
        return join_key(key)
    if callable(on):
        return join_key(on(value))
    if not isinstance(value, Mapping):
        return None
    if isinstance(on, str):
        return join_key(value.get(on))
    return join_key({field: value.get(field) for field in on})


def join_key(key: object) -> JoinKey | None:
    """Return the parts of a key, or ``None`` if it or one of them is null."""
    if isinstance(key, bytes):
        key = _text(key)
    if isinstance(key, str) and key.startswith(("{", "[", '"')):
        with suppress(ValueError):
            key = json.loads(key)
    if isinstance(key, Mapping) and key.keys() == {"schema", "payload"}:  # Kafka Connect's envelope
        key = key["payload"]
    names: list[str] = []
    if isinstance(key, Mapping):
        names, parts = list(key), list(key.values())
    else:
        parts = list(key) if isinstance(key, list | tuple) else [key]
    if not parts or any(part is None for part in parts):
        return None
    return JoinKey([_text(part) for part in parts], names if len(parts) > 1 else [])


def _text(part: object) -> str:
    match part:
        case bytes():
            try:
                return part.decode()
            except UnicodeDecodeError:
                return base64.b64encode(part).decode()  # as a captured bytea
        case float() if part.is_integer():
            return str(int(part))
        case bool() | dict() | list():
            return json.dumps(part, sort_keys=True)
    return str(part)
