"""The types that text can stand for, and its conversion to them.

A conversion is an SQL expression, so that a query and a column of Arrow get the same values.
"""

import re
from contextlib import suppress
from functools import lru_cache
from typing import Final

import duckdb
import pyarrow as pa
from msgspec import Struct

from ottla.common.record.shapes import ISO_DURATION
from ottla.tables.engine import evaluate
from ottla.tables.errors import TableError

DIGITS_MAX: Final = 38
"""Of a decimal in DuckDB."""

UNQUOTED: Final = """if(starts_with(x::varchar, '"'), x->>'$', x::varchar)"""
"""JSON as text, and a string without its quotes. Extracting a number would round it."""

DAY_FIRST: Final = r"\3-\2-\1"
MONTH_FIRST: Final = r"\3-\1-\2"
FIXED_LENGTH: Final = "fixed length"
"""The form of intervals without months. pandas and Polars calculate only with those."""

_NUMBER: Final = re.compile(r"u?(tiny|small|big|huge)int|u?integer|float|double|decimal.*")
_MOMENT: Final = re.compile(r"date|timestamp.*")
_OTHERS: Final = ("text", "boolean", "time", "interval", "uuid", "blob", "json")
_SHORT_NAMES: Final = {"varchar": "text", "timestamp with time zone": "timestamptz"}
_UNITS: Final = {
    "years": r"(-?\d+)Y",
    "months": r"^[^T]*?(-?\d+)M",
    "weeks": r"(-?\d+)W",
    "days": r"(-?\d+)D",
    "hours": r"(-?[\d.]+)H",
    "minutes": r"T.*?(-?[\d.]+)M",
    "seconds": r"(-?[\d.]+)S",
}


class TextType(Struct, frozen=True):
    """A type of DuckDB, and the form of its text if there are several."""

    name: str
    form: str = ""

    @property
    def family(self) -> str:
        """Types of one family can be compared with each other."""
        if _NUMBER.fullmatch(self.name):
            return "number"
        return "date" if _MOMENT.fullmatch(self.name) else self.name

    @property
    def sql(self) -> str:
        """The expression that converts the text ``x``, or gives null."""
        text = "x"
        if self.name == "blob":
            return "try(from_base64(x))"
        if self.name == "interval":
            parts = " || ".join(
                f"coalesce(nullif(regexp_extract(x, '{pattern}', 1), ''), '0') || ' {unit} '"
                for unit, pattern in _UNITS.items()
            )
            parts += " || if(x[1] = '-', 'ago', '')"
            text = f"if(regexp_full_match(x, '{ISO_DURATION}'), {parts}, x)"
        elif self.form:
            text = rf"regexp_replace(x, '^(\d\d?)[-/.](\d\d?)[-/.](\d{{4}})', '{self.form}')"
        elif self.family == "date":  # change capture writes 2026-01-31Z and 0044-03-15 BC
            early = r"regexp_replace(x, '^([\d-]+)(.*) BC$', '\1 (BC)\2')"
            text = f"if(ends_with(x, 'BC'), {early}, rtrim(x, 'Z'))"
        return f"try_cast({text} as {self.name})"

    @property
    def arrow(self) -> pa.DataType:
        """The type of the result of :meth:`convert`."""
        return _arrow_type(self)

    def convert(self, texts: pa.Array) -> pa.Array:
        """Return the values of texts, with null for those that are invalid or would be rounded."""
        if self.form == FIXED_LENGTH:
            return evaluate(f"epoch_us({self.sql})", texts).cast(pa.duration("us"))
        values = evaluate(f"if({self._is_rounded()}, null, {self.sql})", texts)
        return values.view(pa.json_()) if self.name == "json" else values

    def _is_rounded(self) -> str:
        if self.name == "date":
            return r"regexp_matches(x, '\d[T ][0:.]*[1-9]')"
        if self.family != "number" or self.name in ("float", "double"):
            return "false"
        scale = self.name.partition(",")[2].rstrip(")") or 0
        return (
            f"if(contains(lower(x), 'e'), try_cast(x as double) <> {self.sql}::varchar::double, "
            rf"regexp_matches(x, '\.\d{{{scale},}}[1-9]'))"
        )


def type_name(column: str, given: object) -> str:
    """Return the usual name of a type that a user has specified; raises :exc:`TableError`."""
    name = given.strip().lower() if isinstance(given, str) else ""
    if name in ("decimal", "numeric"):  # DuckDB would take three decimal places
        return "decimal"
    if re.fullmatch(r"\w+( precision| with(out)? time zone)? ?(\([\d, ]+\))?", name):
        with suppress(duckdb.Error):
            name = str(evaluate(f"typeof(null::{name})", pa.array([""]))[0]).lower()
            name = _SHORT_NAMES.get(name, name)
            if TextType(name).family in ("number", "date", *_OTHERS):
                return name
    raise TableError(
        f"the type {given!r} of column {column!r} is not supported; specify bigint, double, "
        f"decimal, decimal(12,2), date, timestamp, timestamptz, or one of {', '.join(_OTHERS)}"
    )


@lru_cache(maxsize=1_000)
def _arrow_type(kind: TextType) -> pa.DataType:
    return kind.convert(pa.nulls(1, pa.string())).type
