"""Keeps the digits of JSON numbers that a float would round.

A loader reads such numbers as decimals. Applications calculate with floats, and Quix Streams cannot
serialize a subclass of ``float``. So their dictionary carries the texts instead, which count for
the fields that are still unchanged.
"""

import re
from collections.abc import Mapping
from decimal import Decimal
from typing import Final

import msgspec

_MAY_BE_ROUNDED: Final = re.compile(
    rb"(?<![\d.])(?=[\d.]{17}|[\d.]++[eE]-3\d\d)\d++(?:\.\d++(?:[eE][+-]?\d{1,4})?|[eE][+-]?\d{1,4})"
)
_FIELDS: Final = msgspec.json.Decoder(dict[str, msgspec.Raw])

decode_exactly: Final = msgspec.json.Decoder(float_hook=Decimal).decode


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


def unrounded(fields: Mapping[str, object]) -> Mapping[str, object]:
    """Return the fields with raw JSON for those that were rounded, and not changed since."""
    if not isinstance(fields, RoundedFields):
        return fields
    return fields | {
        name: msgspec.Raw(text)
        for name, text in fields.texts.items()
        if not isinstance(fields.get(name, ""), str) and msgspec.json.decode(text) == fields[name]
    }


def _is_rounded(text: bytes) -> bool:
    return any(
        Decimal(x.decode()) != Decimal(repr(float(x))) for x in _MAY_BE_ROUNDED.findall(text)
    )
