"""Converts the cells of a CSV row to JSON, by the types of a schema's fields.

A cell stays text wherever its field accepts text. An empty cell of another type is null or the
field's default, but never zero. Numbers keep all their digits.
"""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from decimal import Decimal
from math import isfinite
from typing import Final

from ottla.cli.records.cell_times import TimeFormat
from ottla.cli.records.column_types import ColumnType, ColumnTypes, Kind
from ottla.common.config.quantities import POINT_OR_THOUSANDS

_TEXT: Final = ColumnType(("text",), is_nullable=True)
_BOOLEANS: Final = dict.fromkeys(("true", "t", "yes", "y", "1"), "true") | dict.fromkeys(
    ("false", "f", "no", "n", "0"), "false"
)
_NOT_FINITE: Final = {
    "nan": '"NaN"', "inf": '"Infinity"', "infinity": '"Infinity"',
    "-inf": '"-Infinity"', "-infinity": '"-Infinity"',
}  # fmt: skip
_NUMBER: Final = re.compile(r"[-+]?([0-9]{1,999}(\.[0-9]*)?|\.[0-9]+)([eE][-+]?[0-9]{1,3})?")
_GROUPED: Final = re.compile(r"[-+]?[1-9][0-9]{0,2}([.,' \xa0\u202f])[0-9]{3}(\1[0-9]{3})*")
_RFC_3339: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[-+]\d\d:\d\d)", re.ASCII)
_CHARACTERS_SHOWN: Final = 60

_quoted: Final = json.JSONEncoder(ensure_ascii=False).encode


@dataclass(frozen=True, slots=True, kw_only=True)
class CellFormat:
    """What the user specified about the spelling of values."""

    nulls: tuple[str, ...] = ()
    decimal_separator: str | None = None
    times: TimeFormat = field(default_factory=TimeFormat)
    is_typed: bool = False
    """Whether the cells themselves decide the types. Then an empty cell is always null."""
    texts: tuple[str, ...] = ()
    """The columns that stay text even so."""
    numbers: tuple[str, ...] = ()
    """The columns in which 9.5 and 9.50 are the same."""


class Cells:
    """Converts the rows of one input."""

    def __init__(self, spelling: CellFormat, types: ColumnTypes, *, delimiter: str) -> None:
        self._spelling = spelling
        self._types = types
        self._may_group_with_points = delimiter == ";"
        """Spreadsheets use this delimiter where the decimal separator is a comma."""

    def as_json(self, cells: Mapping[str, str]) -> bytes:
        """Raise a :exc:`ValueError` whose message continues the words "line N"."""
        if not self._types and not self._spelling.nulls:
            return _quoted(cells).encode()
        members = []
        for name, cell in cells.items():
            try:
                value = self._value(cell, self._types.get(name, _TEXT))
            except ValueError as error:
                raise ValueError(f"has an invalid value in the column {name!r}: {error}") from None
            if value is not None:
                members.append(f"{_quoted(name)}: {value}")
        return f"{{{', '.join(members)}}}".encode()

    def has_null_as_text(self, cells: Mapping[str, str]) -> bool:
        """Return whether a cell is null, although :meth:`as_json` gives an empty text for it.

        If the user has specified the text of null, an empty text is a value.
        """
        if self._spelling.is_typed or self._spelling.nulls or "" not in cells.values():
            return False
        empty = (name for name, cell in cells.items() if not cell)
        return any("text" in self._types.get(name, _TEXT).kinds for name in empty)

    def number(self, text: str) -> int | float | None:
        """Return what readers of JSON make of a finite number that has only one reading."""
        try:
            plain = self._float(text)
        except ValueError:
            return None
        is_exact = plain.lstrip("-").isdigit() and -(2**63) <= int(plain) < 2**63
        return int(plain) if is_exact else float(plain)

    def _value(self, cell: str, column: ColumnType) -> str | None:
        """Return the JSON of a cell, or ``None`` to omit its field."""
        text = cell.strip()
        if text not in self._spelling.nulls and text not in column.nulls:
            if "text" in column.kinds:
                return "null" if self._spelling.is_typed and not cell else _quoted(cell)
            if text:
                return self._first_that_fits(text, column.kinds)
        if column.is_nullable:
            return "null"
        if column.may_be_omitted:
            return None
        raise ValueError(
            f"it is {'null' if text else 'empty'}, but the schema requires a value; fill it in, or "
            "make the field optional"
        )

    def _first_that_fits(self, text: str, kinds: tuple[Kind, ...]) -> str:
        problem = None
        for kind in sorted(kinds, key=lambda each: each == "word"):  # a word fits any text
            try:
                return self._converted(text, kind)
            except ValueError as error:
                problem = problem or error
        if problem is None:
            return _quoted(text)
        if not any(map(str.isdigit, text)) and len(text) <= _CHARACTERS_SHOWN:
            raise ValueError(f"{problem}. If it stands for a missing value, specify --null")
        raise problem

    def _converted(self, text: str, kind: Kind) -> str:
        match kind:
            case "text" | "word":
                return _quoted(text)
            case "boolean":
                if text.lower() not in _BOOLEANS:
                    raise ValueError(f"{_shown(text)} is not true or false, yes or no, 1 or 0")
                return _BOOLEANS[text.lower()]
            case "integer":
                return self._integer(text)
            case "float":
                return _NOT_FINITE.get(text.lower()) or self._float(text)
            case "json":
                return _checked_json(text)
        return _quoted(f"{self._number(text):f}" if kind == "decimal" else self._time(text, kind))

    def _time(self, text: str, kind: Kind) -> str:
        times = self._spelling.times
        if kind == "date":
            return times.day(text).isoformat()
        if kind == "local_time":
            return times.local_time(text).isoformat()
        if _RFC_3339.fullmatch(text):
            return text  # it may have more digits than a datetime
        return times.instant(text, "ms" if kind == "timestamp" else "us").isoformat()

    def _integer(self, text: str) -> str:
        number = self._number(text, is_whole=True)
        if "e" in text.lower():
            raise ValueError(
                f"{_shown(text)} has an exponent, so a spreadsheet may have dropped digits; "
                "export the column as text"
            )
        if number != number.to_integral_value():
            raise ValueError(f"{_shown(text)} is not a whole number")
        return str(int(number))

    def _float(self, text: str) -> str:
        number = self._number(text)
        if not isfinite(number):
            raise ValueError(f"{_shown(text)} is too large for a floating-point number")
        return str(number)

    def _number(self, text: str, *, is_whole: bool = False) -> Decimal:
        separator, plain = self._spelling.decimal_separator, text.replace("\N{MINUS SIGN}", "-")
        if separator is not None:
            whole, found, fraction = plain.partition(separator)
            if grouped := _GROUPED.fullmatch(whole):
                whole = whole.replace(grouped[1], "")
            plain = "" if "." in whole else whole + "." * bool(found) + fraction
        elif (is_whole or self._may_group_with_points) and POINT_OR_THOUSANDS.fullmatch(plain):
            plain = ""
        if _NUMBER.fullmatch(plain):
            return Decimal(plain)
        if separator is None and re.fullmatch(r"[-+]?\d[\d.,'\s]*([eE][-+]?\d+)?", text):
            raise ValueError(
                f"the separators in {_shown(text)} depend on the country; specify "
                "--decimal-separator ',' or '.'"
            )
        raise ValueError(f"{_shown(text)} is not a number such as -1234{separator or '.'}5")


def _checked_json(text: str) -> str:
    try:
        json.loads(text)
    except ValueError, RecursionError:
        raise ValueError(f'{_shown(text)} is not JSON, such as ["a", "b"] or {{"a": 1}}') from None
    return text


def _shown(text: str) -> str:
    return repr(text[:_CHARACTERS_SHOWN])
