"""Finds the types of CSV columns for ``--typed``, from every cell of every file.

``ottla.common.record.shapes`` recognises the cells, as it does for queries. An import also knows
its options and the delimiter. It reads ``+5`` and ``05.3`` as numbers, NaN as missing, and a whole
number of 20 or more digits as an identifier. Times are rewritten only if the user describes them.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from datetime import datetime, time
from functools import partial
from typing import Final

from ottla.cli.failure import CommandError
from ottla.cli.output import printable
from ottla.cli.records.cells import CellFormat, Cells
from ottla.cli.records.column_types import ColumnType, ColumnTypes, Kind
from ottla.common.config.points_in_time import in_zone
from ottla.common.record.shapes import (
    CODE,
    FORMATTED,
    MISSING,
    MISSING_OR_ZERO,
    SPELLINGS_MAX,
    TEXT,
    Shapes,
    format_of,
    shape_of,
)
from ottla.model.wording import named

FILE_SPELLINGS_MAX: Final = 1_000_000
"""Values that are remembered for all columns together, in about 150 MiB."""

_MISSING: Final = MISSING | {"NaN", "nan", "NAN"}
_IDENTIFIER: Final = re.compile(r"-?0\d+|\+\d{7,}|-?\d{20,}")
_TIME_KINDS: Final[dict[str, Kind]] = {
    "date": "date", "timestamp": "local_time", "timestamptz": "timestamp",
}  # fmt: skip
_TIMES: Final = {*_TIME_KINDS, "time"}
_IN_ANY_COUNTRY: Final = [Cells(CellFormat(decimal_separator=x), {}, delimiter=",") for x in ".,"]
_CORRECT: Final = "correct it, name it with --null if it stands for a missing value"
_REMEDIES: Final = {
    "regional time": "is not ISO 8601; describe it with --time-format, such as '%d/%m/%Y'",
    "number with a unit": "has a unit; save it as plain numbers",
}


class _Column:
    """What the cells of one column have shown."""

    def __init__(self) -> None:
        self.shapes = Shapes()
        self.missing: dict[str, str] = {}
        self.times: dict[str, str] = {}
        """The types of the dates and times. Like ``missing``, each has a first example."""
        self.regional_number: str | None = None
        """The first cell that is a number with another --decimal-separator."""
        self.formatted: str | None = None
        """The first other cell that is formatted, and what to do about it."""
        self.has_identifier = False
        """Whether a cell such as 007 shows that the column is meant as text."""
        self.spellings: dict[object, str] = {}
        self.two_spellings: str | None = None

    def compare(self, value: object, cell: str, example: Callable[[], str], room: int) -> None:
        """Look for an earlier cell that differs, but has the same value."""
        if (earlier := self.spellings.get(value, cell)) != cell:
            self.two_spellings = self.two_spellings or f"{earlier[:60]!r} and {example()}"
        elif len(self.spellings) < room:
            self.spellings[value] = cell


class CsvTypes:
    """See above."""

    def __init__(self, spelling: CellFormat) -> None:
        self._spelling = spelling
        self._columns: defaultdict[str, _Column] = defaultdict(_Column)
        self._kinds: dict[str, Kind] = {"number": "float", "boolean": "boolean"}
        if spelling.times.formats or spelling.times.zone:
            self._kinds |= _TIME_KINDS

    # --- Collecting ---

    def observe(self, file: str, line: int, cells: Mapping[str, str], converter: Cells) -> None:
        """Take the cells of one row into account."""
        room = min(SPELLINGS_MAX, FILE_SPELLINGS_MAX // max(1, len(cells)))
        for name, cell in cells.items():
            column, text = self._columns[name], cell.strip()
            if not text or text in self._spelling.nulls or name in self._spelling.texts:
                continue
            example = partial(_described, text, line, file)
            if text in _MISSING:
                column.missing[text] = column.missing.get(text) or example()
            elif (value := self._add(column, text, converter, example)) is not None:
                column.compare(value, text, example, room)

    def _add(
        self, column: _Column, text: str, converter: Cells, example: Callable[[], str]
    ) -> object:
        """Count the shape of a cell, and return its value if it has one."""
        value: object
        unsigned = text.replace("\N{MINUS SIGN}", "-").removeprefix("+")
        shape = shape_of(unsigned)
        if moment := self._moment(text, shape):
            kind, value = moment
            shape = "time" if kind == "time" else "date"
            column.times[kind] = column.times.get(kind) or example()
        elif _IDENTIFIER.fullmatch(text):
            shape, value, column.has_identifier = TEXT, None, True
        elif shape == "boolean" and text == unsigned:
            value = text.lower()
        elif text[-1] in "0123456789.," and (value := converter.number(text)) is not None:
            shape = "number"
            if not self._spelling.decimal_separator:
                for mark, pattern in column.shapes.open_marks(has_point="." in text):
                    if mark != CODE and re.match(pattern, unsigned):
                        column.shapes.add(mark, 1, example)
        else:
            shape, value = self._unconverted(column, text, shape, example), None
        column.shapes.add(shape, 1, example)
        return value

    @staticmethod
    def _unconverted(column: _Column, text: str, shape: str, example: Callable[[], str]) -> str:
        """Return the shape of a cell that stays text."""
        if text[-1] in "0123456789.," and any(x.number(text) is not None for x in _IN_ANY_COUNTRY):
            column.regional_number = column.regional_number or example()
            return FORMATTED
        if shape not in (FORMATTED, "local date") and not (shape == "date" and "/" in text):
            return TEXT
        if column.formatted is None:
            remedy = _REMEDIES.get(format_of(text) or "", "has a format; save it as plain numbers")
            column.formatted = f"{example()} {remedy}"
        return FORMATTED

    def _moment(self, text: str, shape: str) -> tuple[str, object] | None:
        """Return the type and the value of a date or a time that can be rewritten without loss."""
        for pattern in self._spelling.times.formats:
            with suppress(ValueError):
                moment = datetime.strptime(text, pattern)  # noqa: DTZ007
                # strptime would read the amount 123411 by '%Y%m%d'.
                if "%" in pattern and (not text.isdigit() or moment.strftime(pattern) == text):
                    return self._typed(moment, has_clock="%H" in pattern or "%I" in pattern)
        if shape in ("date", "time") and not re.search(r"\.\d{7}", text):
            with suppress(ValueError):
                if shape == "time":
                    return None if text[-1] == "Z" else ("time", time.fromisoformat(text))
                return self._typed(datetime.fromisoformat(text), has_clock=":" in text)
        return None

    def _typed(self, moment: datetime, *, has_clock: bool) -> tuple[str, object]:
        kind = "timestamptz" if moment.tzinfo else "timestamp" if has_clock else "date"
        if (zone := self._spelling.times.zone) and not moment.tzinfo:
            with suppress(ValueError, OverflowError):  # the conversion reports it
                moment = in_zone(moment, None if isinstance(zone, str) else zone)
        return kind, moment

    # --- Concluding ---

    def columns(self) -> ColumnTypes:
        """Return the conversions; raises :exc:`CommandError` if a column is ambiguous."""
        for option, names in (("text", self._spelling.texts), ("number", self._spelling.numbers)):
            if self._columns and (unknown := set(names) - self._columns.keys()):
                raise CommandError(
                    f"--{option}-column {min(unknown)!r} is not one of the columns "
                    f"{named([*self._columns])}"
                )
        columns = {}
        for name, column in self._columns.items():
            shapes = column.shapes
            are_numbers = shapes.counts.keys() <= {"number", FORMATTED} and not column.formatted
            number = column.regional_number or shapes.ambiguous_point
            if are_numbers and number:
                raise CommandError(
                    f"column {name!r} has {number}, whose separators depend on the country; "
                    "specify the right --decimal-separator, ',' or '.', or "
                    f"--text-column {name!r} (nothing was sent)"
                )
            kind = self._kinds.get(self._type(column), "text")
            nulls = frozenset(column.missing if self._is_interpreted(column) else ())
            columns[name] = ColumnType(
                (kind,), is_nullable=True, needs_exact_name=True, nulls=nulls
            )
        if doubts := list(self._doubts()):
            raise CommandError("\n".join([*map(printable, doubts), "Nothing was sent."]))
        return columns

    def times(self) -> dict[str, str]:
        """Return the declared type of each column of dates or times."""
        types = {name: self._type(column) for name, column in self._columns.items()}
        return {name: kind for name, kind in types.items() if kind in _TIMES}

    def notes(self) -> Iterator[str]:
        """Yield the types, for the user to check."""
        if types := [f"{name} ({self._type(each)})" for name, each in self._columns.items()]:
            yield f"Types: {', '.join(types)}."

    def _doubts(self) -> Iterator[str]:
        for name, column in self._columns.items():
            start, as_text = f"column {name!r}", f"--text-column {name!r}"
            if self._type(column) == TEXT:
                if name in self._spelling.numbers and column.shapes.counts:
                    rarest, _ = column.shapes.counts.most_common()[-1]
                    example = column.shapes.examples.get(TEXT, column.shapes.examples[rarest])
                    yield f"{start} has {example}, which is not a plain number; {_CORRECT}"
                elif obstacle := self._obstacle(column):
                    yield f"{start} would stay text, because {obstacle}, or specify {as_text}"
                continue
            if not self._is_interpreted(column):
                continue
            for word, example in column.missing.items():
                if word in MISSING_OR_ZERO and self._type(column) not in _TIMES:
                    yield (
                        f"in {start}, {example} may be missing or zero; specify --null {word!r} "
                        f"if it is missing, or {as_text}"
                    )
            if number := column.shapes.doubtful_point:
                yield (
                    f"in {start}, the point in {number} may separate thousands; "
                    "specify the right --decimal-separator, ',' or '.'"
                )
            is_guess = self._type(column) == "number" and name not in self._spelling.numbers
            if column.two_spellings and is_guess:
                yield (
                    f"in {start}, {column.two_spellings} are equal as values, but differ as text; "
                    f"specify {as_text} if they differ, or else --number-column {name!r}"
                )

    @staticmethod
    def _obstacle(column: _Column) -> str | None:
        """Describe why a column only just stays text, with a remedy."""
        shapes, odd = column.shapes, column.shapes.odd
        if shapes.kind == "date":
            zoned = column.times["timestamptz"]
            return f"{zoned} has a time zone, unlike others; specify --time-zone"
        if column.has_identifier:
            return None
        if odd == FORMATTED and column.formatted:
            return column.formatted
        if shapes.counts.keys() == {"boolean", TEXT} and shapes.counts.most_common()[0][0] != TEXT:
            return f"{shapes.examples[TEXT]} is not a boolean; {_CORRECT}"
        return odd and f"{shapes.objection(odd)}; {_CORRECT}"

    def _is_interpreted(self, column: _Column) -> bool:
        """Return whether the cells are converted, or readers are told their type."""
        kind = self._type(column)
        return kind in self._kinds or (kind != TEXT and bool(self._spelling.texts))

    def _type(self, column: _Column) -> str:
        if (kind := column.shapes.kind) not in ("date", "time"):
            return kind if kind in ("number", "boolean") else TEXT
        types = set(column.times)
        if types & {"timestamp", "timestamptz"} and self._spelling.times.zone:
            return "timestamptz"
        if "timestamp" in types:
            types.discard("date")  # midnight
        return types.pop() if len(types) == 1 else TEXT


def _described(text: str, line: int, file: str) -> str:
    return f"{text[:60]!r} in line {line:,} of {file}"
