"""Judges Ottla's answers to generated queries by DuckDB's answers on the source.

Read ``sources.py`` (the tables), ``clauses.py`` and ``functions.py`` (the queries), then this.
A query counts if DuckDB answers it, and gives the same answer when the rows are reversed.
"""

import math
import random
import re
from contextlib import suppress
from datetime import UTC, date, datetime, time
from decimal import Decimal
from itertools import chain, count

import pyarrow as pa
from msgspec import Struct

from tests.checks.queries.clauses import Query, generate
from tests.checks.queries.functions import Functions
from tests.checks.queries.sources import FROM_JSON, NESTED, UNQUOTED, Source, rows_of

RIGHT, DOUBTED, REFUSED = "right", "doubted", "refused"
NO_REMEDY, DIFFERENT, CHANGED, CRASHED = "no remedy", "different", "changed", "crashed"
WRONG = (NO_REMEDY, DIFFERENT, CHANGED, CRASHED)
VERDICTS = (RIGHT, DOUBTED, REFUSED, *WRONG)

REFUSED_SHARE_MAX = 0.02
"""Of the answers in one mode, so that refusing everything does not pass."""

_ATTEMPTS_PER_SUBJECT = 10
"""Otherwise the functions that accept any arguments would crowd out the others."""

_REMEDY = re.compile(r"; (specify|cast|convert|write|use|compare)\b")
_TWO_SPELLINGS = re.compile(r"in column (\S+), '(.+?)' and '(.+?)'.* are equal as values")
_BESIDE_TEXT = re.compile(r"column (\S+) is compared as text, because the query combines")
_AS_KEY = re.compile(r"column (\S+) is used as a key in JSON")
_STAR = re.compile(r"(select|distinct|,|\.|columns\() ?\*|^(from|(un)?pivot|summarize) ")
_NO_NUMBERS = ("paid", "code", "word")
"""A list or a comparison of these and of numbers has no common type but text."""

_OF_RECORD = re.compile(r"\b_(partition|offset|timestamp|key|deleted)")
"""A star also selects these columns, which the source lacks."""

_UNCLEAR = ("version", "part", "edition", "code")
"""Nothing shows whether they are numbers, so a query that uses one may fail, but not be wrong."""


class Case(Struct):
    number: int
    query: Query
    as_written: list | None
    """DuckDB's rows, unless it takes no numbers or times where the query uses them as text."""
    readings: list


class Answer(Struct):
    cpu_s: float
    table: pa.Table | None = None
    failure: str | None = None
    crash: str | None = None


class Judge:
    def __init__(self, seed):
        self._seed, self.source = seed, Source(seed)
        self._functions = Functions(self.source)

    def case(self, number):
        draw = random.Random(f"{self._seed} {number}")
        attempts = count()
        while True:
            subject = random.Random(
                f"{self._seed} {number} {next(attempts) // _ATTEMPTS_PER_SUBJECT}"
            )
            query = generate(draw, subject, self.source, self._functions)
            as_written, *others = (self._settled(query, x) for x in (query.text, *query.readings))
            if readings := [each for each in (as_written, *others) if each is not None]:
                return Case(number, query, as_written, readings)

    def _settled(self, query, text):
        rows = self.source.answer(text)
        others = rows and self.source.answer(text, is_reversed=True)
        return None if not others or _difference(rows, others, query.is_ordered, _same) else rows

    def verdict(self, case, answer, *, is_typed):
        """Return the verdict and its reason."""
        if answer.crash:
            return CRASHED, answer.crash
        text = case.query.text
        if answer.failure:
            used = text.replace("select id", "")
            has_no_text = FROM_JSON in text and any(_names(used, each) for each in UNQUOTED)
            if case.as_written is None and (is_typed or has_no_text):
                return RIGHT, ""  # as DuckDB does
            if not _REMEDY.search(answer.failure):
                return NO_REMEDY, answer.failure
            lines = answer.failure.splitlines()
            # An error of DuckDB comes with the doubt that has caused it.
            has_error = "Error" in lines[0] or "Error" in lines[-1]
            is_real = (any if has_error else all)(self._is_real(text, x) for x in lines)
            return DOUBTED if is_real else REFUSED, answer.failure
        rows = _rows(answer)
        same = _same if is_typed else self._same_or_spelled
        reasons = [_difference(each, rows, case.query.is_ordered, same) for each in case.readings]
        return (DIFFERENT, reasons[0]) if all(reasons) else (RIGHT, "")

    def _is_real(self, query, doubt):
        """Return whether the query and the source give a reason for a doubt."""
        if any(
            _names(doubt, f"column {x}") and (_names(query, x) or _STAR.search(query))
            for x in _UNCLEAR
        ):
            return True
        if found := _TWO_SPELLINGS.match(doubt):
            sent = (s.values() for c, s in self.source.spellings.items() if _uses(query, c))
            literals = re.findall(r"'(.*?)'", query) + re.findall(r"\d+\.\d+", query)
            _, one, other = found.groups()
            is_sent = {one, other} <= {*literals, *chain.from_iterable(sent)}
            with suppress(ValueError):
                return is_sent and one != other and float(one) == float(other)
        if _BESIDE_TEXT.match(doubt):
            return any(_names(query, each) for each in _NO_NUMBERS)
        return bool(_AS_KEY.match(doubt) and re.search("json_extract|->", query))

    def _same_or_spelled(self, right, found):
        """Without ``typed``, a value may come back as its text."""
        if not isinstance(found, str):
            return _same(right, found, self._same_or_spelled)
        values = [*self.source.meanings.get(found, ())]
        if isinstance(right, str):
            return right == found
        for parse in (float, datetime.fromisoformat, time.fromisoformat):  # of a literal
            with suppress(ValueError):
                values.append(parse(found))
        return any(_same(right, each) for each in values)


def change(case, before, after):
    """Describe how an answer differs from a right one of another checkout, if it does."""
    if before.table is None:
        return None
    if after.table is None:
        return f"it was answered, and now: {after.failure or after.crash}"
    old, new = ([f"{x.name} {x.type}" for x in each.table.schema] for each in (before, after))
    for was, now in zip(old, new, strict=False):
        if was != now:
            return f"the column {was} is now {now}"
    return _difference(rows_of(before.table), rows_of(after.table), case.query.is_ordered, _same)


def _rows(answer):
    names = enumerate(answer.table.column_names)
    return rows_of(answer.table.select([n for n, name in names if not _OF_RECORD.search(name)]))


def _names(text, column):
    return re.search(rf"\b{column}\b", text)


def _uses(query, column):
    return _names(query, column) or _names(query, re.escape(NESTED.get(column, column)))


def _difference(right, found, is_ordered, same):
    if len(found) != len(right):
        return f"{len(found)} rows instead of {len(right)}"
    rest = list(found)
    for row in right:
        candidates = rest[:1] if is_ordered else rest
        index = next((n for n, each in enumerate(candidates) if same(row, each)), None)
        if index is None:
            nearest = max(candidates, key=lambda each: sum(map(same, row, each, strict=False)))
            wrong = [(x, y) for x, y in zip(row, nearest, strict=False) if not same(x, y)]
            return "{1!r} instead of {0!r}".format(*[*wrong, (row, nearest)][0])
        del rest[index]
    return None


def _same(right, found, inner=None):
    inner = inner or _same
    if isinstance(right, dict) and isinstance(found, dict):
        right, found = list(right.items()), list(found.items())
    if isinstance(right, list | tuple) and isinstance(found, list | tuple):
        return len(right) == len(found) and all(map(inner, right, found, strict=False))
    if isinstance(right, int | float | Decimal) and isinstance(found, int | float | Decimal):
        are_nan = math.isnan(right) and math.isnan(found)
        return are_nan or math.isclose(right, found, rel_tol=1e-9, abs_tol=1e-9)
    return _instant(right) == _instant(found)


def _instant(value):
    if isinstance(value, datetime):
        return value if value.tzinfo else value.replace(tzinfo=UTC)
    return datetime.combine(value, time(), UTC) if isinstance(value, date) else value
