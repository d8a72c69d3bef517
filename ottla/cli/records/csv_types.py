"""Finds the types of CSV columns for ``--typed``, from every cell of every file.

A column has a type only if all its cells do. ``007``, ``+49301234`` and a whole number of 20 or
more digits are identifiers, and so text. Times are rewritten only if the user describes them.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import date, datetime, time
from typing import Final

from ottla.cli.failure import CommandError
from ottla.cli.records.cells import CellFormat, Cells
from ottla.cli.records.column_types import ColumnType, ColumnTypes, Kind
from ottla.model.wording import named

_IDENTIFIER: Final = re.compile(r"-?0\d+|\+\d{7,}|-?\d{20,}")
_NEAR_MISSES: Final = {
    "regional date": re.compile(
        r"(\d\d?[-./ ](\d\d?|[A-Za-z]{3,9})[-./ ]\d{4}|\d{1,4}/\d\d?/\d\d?)\b.*"
    ),
    "number with a unit": re.compile(r"-?[$€£¥]\s?-?[\d.,]+|-?[\d.,]+\s?[$€£¥%]"),
}
_DAY, _CLOCK = r"\d{4}-\d\d-\d\d", r"\d\d:\d\d(:\d\d(\.\d{1,6})?)?"
_ISO_TIMES: Final = {
    "date": (re.compile(_DAY), date.fromisoformat),
    "time": (re.compile(_CLOCK), time.fromisoformat),
    "timestamp": (re.compile(f"{_DAY}[ T]{_CLOCK}"), datetime.fromisoformat),
    "timestamptz": (re.compile(rf"{_DAY}[ T]{_CLOCK}(Z|[-+][\d:]+)"), datetime.fromisoformat),
}
_TIME_KINDS: Final[dict[str, Kind]] = {
    "date": "date", "timestamp": "local_time", "timestamptz": "timestamp",
}  # fmt: skip
_IN_ANY_COUNTRY: Final = [Cells(CellFormat(decimal_separator=x), {}, delimiter=",") for x in ".,"]


class CsvTypes:
    """Counts the forms that the cells of each column have."""

    def __init__(self, spelling: CellFormat) -> None:
        self._spelling = spelling
        self._forms: defaultdict[str, Counter[str]] = defaultdict(Counter)
        self._first: dict[tuple[str, str], str] = {}
        """Describes the first cell of a column and a form."""

    def observe(self, file: str, line: int, cells: Mapping[str, str], converter: Cells) -> None:
        """Count the cells of one row."""
        for name, cell in cells.items():
            forms, text = self._forms[name], cell.strip()
            if text and text not in self._spelling.nulls and name not in self._spelling.texts:
                form = self._form(text, converter)
                if form not in forms:
                    self._first[name, form] = f"{text[:60]!r} in line {line:,} of {file}"
                forms[form] += 1

    def columns(self) -> ColumnTypes:
        """Return the conversions; raises :exc:`CommandError` if a column is ambiguous."""
        if self._forms and (unknown := set(self._spelling.texts) - self._forms.keys()):
            raise CommandError(
                f"--text-column {min(unknown)!r} is not one of the columns {named([*self._forms])}"
            )
        kinds: dict[str, Kind] = {"number": "float", "boolean": "boolean"}
        if self._spelling.times.formats or self._spelling.times.zone:
            kinds |= _TIME_KINDS
        columns = {}
        for name, forms in self._forms.items():
            if forms.keys() - {"number"} == {"regional number"}:
                raise CommandError(
                    f"column {name!r} has {self._first[name, 'regional number']}, whose separators "
                    "depend on the country; specify the right --decimal-separator, ',' or '.', or "
                    f"--text-column {name!r} (nothing was sent)"
                )
            kind = kinds.get(self._type(name), "text")
            columns[name] = ColumnType((kind,), is_nullable=True, needs_exact_name=True)
        return columns

    def times(self) -> dict[str, str]:
        """Return the declared type of each column of dates or times."""
        return {name: kind for name in self._forms if (kind := self._type(name)) in _ISO_TIMES}

    def notes(self) -> Iterator[str]:
        """Yield the types, and a warning for each column that only just stays text."""
        if self._forms:
            yield f"Types: {', '.join(f'{name} ({self._type(name)})' for name in self._forms)}."
        for name, forms in self._forms.items():
            if self._type(name) != "text" or "identifier" in forms:
                continue
            usual, *others = [form for form, _ in forms.most_common()] or ["text"]
            start = f"Warning: column {name!r} stays text, because"
            if usual == "regional date":
                yield (
                    f"{start} {self._first[name, usual]} is not ISO 8601; describe it with "
                    "--time-format, such as '%d/%m/%Y'."
                )
            elif usual == "number with a unit":
                yield f"{start} {self._first[name, usual]} has a unit; save it as plain numbers."
            elif usual != "text" and others:
                yield (
                    f"{start} {self._first[name, others[-1]]} is not a {usual}; correct it, or "
                    "specify it with --null if it stands for a missing value."
                )

    def _type(self, name: str) -> str:
        forms = set(self._forms[name])
        if forms & {"timestamp", "timestamptz"} and self._spelling.times.zone:
            forms = forms - {"date", "timestamp"} | {"timestamptz"}
        elif "timestamp" in forms:
            forms.discard("date")  # midnight
        is_clear = len(forms) == 1 and forms <= {"number", "boolean", *_ISO_TIMES}
        return forms.pop() if is_clear else "text"

    def _form(self, text: str, converter: Cells) -> str:
        if text.lower() in {"true", "false"}:
            return "boolean"
        if form := self._time_form(text):
            return form
        if _IDENTIFIER.fullmatch(text):
            return "identifier"
        if text[-1] in "0123456789.,":
            if converter.is_number(text):
                return "number"
            if any(each.is_number(text) for each in _IN_ANY_COUNTRY):
                return "regional number"
        return next((form for form, shape in _NEAR_MISSES.items() if shape.fullmatch(text)), "text")

    def _time_form(self, text: str) -> str | None:
        for pattern in self._spelling.times.formats:
            with suppress(ValueError):
                moment = datetime.strptime(text, pattern)  # noqa: DTZ007
                # strptime would read the amount 123411 by '%Y%m%d'.
                if "%" in pattern and (not text.isdigit() or moment.strftime(pattern) == text):
                    has_clock = "%H" in pattern or "%I" in pattern
                    return "timestamptz" if moment.tzinfo else "timestamp" if has_clock else "date"
        for form, (shape, parse) in _ISO_TIMES.items():
            if shape.fullmatch(text):
                with suppress(ValueError):
                    parse(text)
                    return form
        return None
