"""Sends generated tables in by each entrance and out by each exit, and judges the answers.

A journey is one table, its entrance, an exit and a query. It depends only on the seed and the
table's number. All tables are well-formed, so a refusal is counted separately, but fails too. Only
a real doubt about undeclared text is accepted, if its remedy then gives the right answer.
"""

import random
import traceback
from dataclasses import dataclass
from string import Template
from uuid import UUID

import duckdb

from ottla.model.errors import OttlaError
from tests.checks.journeys import by_key, originals, postgres, queries
from tests.checks.journeys.comparing import difference
from tests.checks.journeys.entrances import CAPTURE, ENTRANCES, json_key
from tests.checks.journeys.exits import EXITS, SINK, STREAMED, Question
from tests.checks.journeys.originals import LONG_ROWS, Fidelity
from tests.checks.journeys.site import HAS_KEYS, HAS_TYPES, RefusedError

VERDICTS = RIGHT, REFUSED, DIFFERENT, CRASHED = ("right", "refused", "different", "crashed")
_FILLERS = {str: "none", UUID: UUID(int=0)}


class Table:
    """An original with its entrance."""

    def __init__(self, seed, number, rows=None):
        self.seed, self.number = seed, number
        self.way_in = list(ENTRANCES)[number % len(ENTRANCES)]
        self.entrance, draw = ENTRANCES[self.way_in], self.draw("rows")
        count = rows or (LONG_ROWS if number % 7 == 1 else draw.choice((20, 40, 100)))
        self.original = originals.generate(
            draw,
            f"t{number}",
            self.entrance.fidelity,
            count=count,
            without=() if self.entrance.declares_text else ["phone"],
        )
        self.partitions = 1 if count == LONG_ROWS else draw.choice((1, 3))
        self.topic = postgres.TOPIC_PREFIX * (self.way_in == CAPTURE) + self.original.name
        has_keys = self.entrance.has_json_keys or self.original.is_keyed
        self.is_indexed = HAS_KEYS and has_keys and (self.way_in == CAPTURE or number % 5 < 3)
        self.failure = None
        if not self.entrance.has_null_text:
            texts = [each for each in self.original.columns if each.python in _FILLERS]
            for row in self.original.written:
                row.update(
                    {each.name: _FILLERS[each.python] for each in texts if row[each.name] is None}
                )
        self.arrow = self.original.arrow(self.original.rows)

    def draw(self, purpose):
        return random.Random(f"{self.seed} {self.number} {purpose}")

    @property
    def keys(self):
        """Every key that was written, in the order of the ids, and one that was not."""
        numbers = sorted({row["id"] for row in self.original.written} | {10**9})
        return [json_key(n) if self.entrance.has_json_keys else str(n) for n in numbers]

    @property
    def has_declared_text(self):
        return self.entrance.fidelity == Fidelity.TYPED and self.entrance.declares_text

    @property
    def fits_sink(self):
        return self.entrance.has_null_text and (
            self.entrance.has_json_keys or not self.original.is_keyed
        )


@dataclass(frozen=True)
class Journey:
    table: Table
    way_out: str
    question: Question
    verdict: str
    detail: str

    def __str__(self):
        return (
            f"{self.verdict}: table {self.table.number}, {self.table.way_in} -> {self.way_out}"
            f"{' (typed)' * self.question.is_typed}\n  {self.question.sql()}"
            f"\n  {self.detail.strip()}"
        )


def partner_of(number):
    """Return the table to join with: the one before, unless that would need PostgreSQL."""
    return number if number % len(ENTRANCES) < 2 else number - 1


class Judge:
    """Without a database, it leaves out capture, the sink and ``ottla.streams``."""

    def __init__(self, site, seed, database=None, rows=None):
        self._rows = rows
        self._site, self._seed, self._database = site, seed, database
        self._duckdb = site.enter_context(duckdb.connect(config={"threads": 1}))
        self._duckdb.execute("set timezone = 'UTC'")
        self._tables, self._rejected = {}, {}

    def enter(self, numbers):
        """Fill the topics of these tables and their partners, and copy them by the sink."""
        needed = sorted({*numbers, *map(partner_of, numbers)} - self._tables.keys())
        new = [Table(self._seed, number, self._rows) for number in needed]
        for table in new:
            self._tables[table.number] = table
            if table.way_in != CAPTURE:
                table.failure = _attempt(self._enter, table)
        if captured := [each.original for each in new if each.way_in == CAPTURE]:
            postgres.capture(self._site, self._database, captured)
        if self._database and (copied := {t.topic: t.original for t in new if t.fits_sink}):
            self._rejected |= postgres.sink(self._site, self._database, copied)
        if self._database and (indexed := [each.topic for each in new if each.is_indexed]):
            by_key.stream(self._site, indexed)

    def journeys(self, number, ways_out=EXITS):
        table, other = self._tables[number], self._tables[partner_of(number)]
        other = table if other.failure else other
        for way_out in ways_out:
            if way_out == SINK and not (self._database and table.fits_sink):
                continue
            if (EXITS[way_out].needs_index and not table.is_indexed) or (
                way_out == STREAMED and not self._database
            ):
                continue
            draw = table.draw(way_out)
            for _ in range(EXITS[way_out].queries or 1):
                is_typed = draw.random() < 0.5
                query = _query(draw, table.original, other.original, EXITS[way_out], is_typed)
                question = Question(
                    table.topic, other.topic, query, is_typed and HAS_TYPES, table.keys
                )
                outcome = table.failure or _attempt(self._leave, table, other, way_out, question)
                yield Journey(table, way_out, question, *outcome)

    def _enter(self, table):
        is_keyed, self._site.has_declared_text = table.original.is_keyed, False
        self._site.create(
            table.topic,
            partitions=table.partitions,
            is_compacted=is_keyed,
            is_indexed=table.is_indexed,
        )
        table.entrance.enter(self._site, table.original, table.draw("entrance"))

    def _leave(self, table, other, way_out, question):
        names = {"this": table.original.name, "other": other.original.name}
        query, way = Template(question.query).substitute(names), EXITS[way_out]
        self._site.has_declared_text = all(each.has_declared_text for each in (table, other))
        for each in (table, other):
            self._duckdb.register(each.original.name, each.arrow)
        right = self._duckdb.sql(query).to_arrow_table()
        is_captured = table.way_in == CAPTURE
        problem = difference(
            right.schema,
            postgres.answer(self._database, query) if is_captured else right.to_pylist(),
            self._sunk(table, question) if way_out == SINK else way.leave(self._site, question),
            is_strict=question.is_typed and way.has_types,
            # Without natural types, JSON's fractions are doubles.
            is_exact=question.is_typed
            and table.entrance.fidelity == way.fidelity == Fidelity.TYPED,
        )
        return (DIFFERENT, problem) if problem else (RIGHT, "")

    def _sunk(self, table, question):
        copy = f"copy_{table.original.name}"
        if copy in self._rejected:
            raise RefusedError(self._rejected[copy])
        return postgres.answer(self._database, question.sql(copy))


def _query(draw, original, other, way, is_typed):
    if way.queries:
        return queries.generate(draw, original, other, way.fidelity_with(is_typed))
    names = ", ".join(each.name for each in original.columns if each.needs <= way.fidelity)
    return f"select {names} from $this order by id"


def _attempt(step, *arguments):
    try:
        return step(*arguments)
    except (RefusedError, OttlaError) as error:
        return REFUSED, str(error)
    except Exception:  # noqa: BLE001 -- reported as the verdict
        return CRASHED, traceback.format_exc(limit=-2)
