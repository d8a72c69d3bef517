"""The fields that a list of records and its download have as columns.

The parameter ``columns`` is one row of CSV with paths, such as ``id, customer.name, tags.0``.
A cell is the JSON text that the record has, so no number is converted.
"""

from __future__ import annotations

import csv
import io
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cache
from itertools import islice
from typing import Final

import msgspec
from msgspec import Raw

from ottla.client.schemas.decoder import DecodedRecord
from ottla.console.commands import is_offset
from ottla.console.text import DECODED_BYTES_SEARCHED
from ottla.model.errors import InvalidRequestError
from ottla.record.filters import Content

COLUMNS_MAX: Final = 30
"""Chosen, and suggested. A page cannot show more."""

STEPS_MAX: Final = 10
"""Of a path. Each step scans a part of the value again."""

PATH_CHARACTERS_MAX: Final = 200
"""Each cell repeats its path."""

SUGGESTED_CHARACTERS_MAX: Final = 60
"""A longer name is probably data."""

_Parts = dict[str, Raw] | list[Raw]
_PARTS: Final = msgspec.json.Decoder(_Parts)


def columns_in(text: str) -> list[str]:
    """Return the paths in the parameter; raises :exc:`InvalidRequestError`."""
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
    """Return the JSON at those paths that a value has, or ``None`` if it is not a JSON object."""
    split = cache(_split)
    if not isinstance(split(value), dict):
        return None
    found = {path: _at(value, path.split("."), split) for path in paths}
    return {path: msgspec.json.format(text, indent=-1) for path, text in found.items() if text}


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
        if not is_offset(steps[0]):
            raise InvalidRequestError(
                f"the field {steps[0]!r} is inside a list; choose the list as the column, or one "
                "of its items, as in items.0.sku"
            )
        index = int(steps[0])
        return _at(bytes(parts[index]), steps[1:], split) if index < len(parts) else None
    for length in range(len(steps), 0, -1):  # A name may have dots in it.
        if (part := parts.get(".".join(steps[:length]))) is not None:
            return _at(bytes(part), steps[length:], split)
    return None


class ListedColumns:
    """The cells of a page's records, and the other fields that those have."""

    def __init__(self, asked: str) -> None:
        self.paths = columns_in(asked)
        self.rows: list[dict[str, bytes] | None] = []
        """``None`` for a value without fields."""
        self._seen: dict[str, None] = {}

    def add(self, record: Content, decoded: DecodedRecord) -> None:
        """Append the cells of a record."""
        value = (decoded.value.json if decoded.value else None) or record.value or b""
        if len(value) <= DECODED_BYTES_SEARCHED and isinstance(fields := _split(value), dict):
            self._seen |= dict.fromkeys(islice(fields, COLUMNS_MAX))
        cells = fields_at(value, self.paths) if self.paths else None
        self.rows.append(cells and {n: x[:DECODED_BYTES_SEARCHED] for n, x in cells.items()})

    def numeric(self) -> set[str]:
        """Return the columns that have numbers, and otherwise only nulls."""
        cells = [each for row in self.rows if row for each in row.items() if each[1] != b"null"]
        others = {path for path, text in cells if text[0] not in b"-0123456789"}
        return {path for path, _ in cells} - others

    def choices(self) -> dict[str, str]:
        """Return, for each field, the parameter that adds or removes its column."""
        names = [
            n for n in self._seen if n.isprintable() and 0 < len(n) <= SUGGESTED_CHARACTERS_MAX
        ]
        choices = {}
        for name in (*names[:COLUMNS_MAX], *self.paths):
            others, text = [each for each in self.paths if each != name], io.StringIO()
            csv.writer(text).writerow(others if name in self.paths else [*others, name])
            choices[name] = text.getvalue().strip()
        return choices
