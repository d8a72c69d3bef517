"""Keeps the digits of JSON numbers that a float would round, for sinks that can store them.

Applications calculate with floats, and Quix Streams cannot serialize a subclass of ``float``. So
the dictionary carries the texts instead, which count for the fields that are still unchanged.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from decimal import Decimal
from typing import Final

import msgspec

_LONG_FRACTION: Final = re.compile(rb"(?<![\d.])(?=[\d.]{17})\d++\.\d++")
_FIELDS: Final = msgspec.json.Decoder(dict[str, msgspec.Raw])


class RoundedFields(dict[str, object]):
    """A JSON object in which some numbers were rounded."""

    texts: dict[str, bytes]


def decode(text: bytes) -> object:
    """Decode JSON. orjson, the default, would also turn integers beyond 64 bits into floats."""
    value = msgspec.json.decode(text)
    if isinstance(value, dict) and _is_rounded(text):
        value = RoundedFields(value)
        value.texts = {
            n: bytes(x) for n, x in _FIELDS.decode(text).items() if _is_rounded(bytes(x))
        }
    return value


def exact_json(fields: Mapping[str, object], name: str) -> str | None:
    """Return the JSON of a field that was rounded, and has not been changed since."""
    text = fields.texts.get(name) if isinstance(fields, RoundedFields) else None
    if text is None or isinstance(fields[name], str) or msgspec.json.decode(text) != fields[name]:
        return None
    return text.decode()


def _is_rounded(text: bytes) -> bool:
    return any(Decimal(x.decode()) != Decimal(repr(float(x))) for x in _LONG_FRACTION.findall(text))
