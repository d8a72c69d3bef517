"""The fields that a list or a file of records has as columns.

The choice is one row of CSV with paths, such as ``id, customer.name, tags.0``.
A cell is the JSON text that the record has, so no number is converted.
"""

import csv
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import cache
from typing import Final

import msgspec
from msgspec import Raw

from ottla.model.errors import InvalidRequestError

COLUMNS_MAX: Final = 30
"""Chosen, and suggested. A page cannot show more."""

STEPS_MAX: Final = 10
"""Of a path. Each step scans a part of the value again."""

PATH_CHARACTERS_MAX: Final = 200
"""Each cell repeats its path."""

_Parts = dict[str, Raw] | list[Raw]
_PARTS: Final = msgspec.json.Decoder(_Parts)


def columns_in(text: str) -> list[str]:
    """Return the paths in a choice; raises :exc:`InvalidRequestError`."""
    try:
        (row,) = csv.reader([text], skipinitialspace=True, strict=True)
    except csv.Error:
        raise InvalidRequestError(
            f"the columns {text!r} are not a list; separate them with commas, and close each quote"
        ) from None
    paths = list(dict.fromkeys(filter(None, map(str.strip, row))))
    if len(paths) > COLUMNS_MAX or any(
        each.count(".") >= STEPS_MAX or len(each) > PATH_CHARACTERS_MAX for each in paths
    ):
        raise InvalidRequestError(
            f"the list of columns is too long; choose at most {COLUMNS_MAX} fields, each of up to "
            f"{STEPS_MAX} levels and {PATH_CHARACTERS_MAX} characters"
        )
    return paths


def fields_at(value: bytes, paths: Sequence[str]) -> dict[str, bytes] | None:
    """Return the JSON at those paths that a value has, or ``None`` if it is not a JSON object.

    A path through a list, such as ``items.sku``, gives a list with that field of each item.
    """
    split = cache(_split)
    if not isinstance(split(value), dict):
        return None
    found = {path: _at(value, path.split("."), split) for path in paths}
    return {path: msgspec.json.format(text, indent=-1) for path, text in found.items() if text}


def names_in(value: bytes) -> Iterable[str]:
    """Return the names of the fields of a JSON object; none for any other value."""
    return fields if isinstance(fields := _split(value), dict) else ()


def _split(text: bytes) -> _Parts | None:
    with suppress(ValueError, RecursionError):
        text.decode()  # The decoder does not validate the text that it skips.
        parts: _Parts = _PARTS.decode(text)
        return parts
    return None


def _at(text: bytes, steps: list[str], split: Callable[[bytes], _Parts | None]) -> bytes | None:
    if not steps:
        return text
    parts = split(text) or {}
    if isinstance(parts, list):
        if not (steps[0].isascii() and steps[0].isdecimal()):
            found = [each for part in parts if (each := _in_item(bytes(part), steps, split))]
            return b"[%b]" % b",".join(found) if found else None
        index = int(steps[0])
        return _at(bytes(parts[index]), steps[1:], split) if index < len(parts) else None
    for length in range(len(steps), 0, -1):  # A name may have dots in it.
        if (part := parts.get(".".join(steps[:length]))) is not None:
            return _at(bytes(part), steps[length:], split)
    return None


def _in_item(
    item: bytes, steps: list[str], split: Callable[[bytes], _Parts | None]
) -> bytes | None:
    """Skip a list that is directly in a list, so that a path bounds the depth of the search."""
    return _at(item, steps, split) if item.startswith(b"{") else None
