"""Compares the copy of a captured table with its source, while both are written to.

Each database divides the rows into ranges by a hash of their keys, and sums up each range. Only the
ranges that differ are read again, as one hash per row. The copy lags, so a row that differs there
is only a *suspect*. It is cleared when the copy has a version of it that the source has had. It is
reported if it differs after the copy has caught up, although it has not changed in the source.
"""

import json
from collections.abc import Callable, Collection, Generator, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from heapq import merge
from itertools import groupby, islice
from operator import itemgetter
from typing import Final, Literal, NamedTuple

import msgspec
from psycopg import Connection

from ottla.common.postgresql.growth import checked_type
from ottla.common.postgresql.names import quoted
from ottla.common.postgresql.shapes import Shape
from ottla.common.record.captured_tables import ROW_ID

SUSPECTS_MAX: Final = 100_000

_RANGE_DIGITS: Final = 4
"""Hexadecimal ones, so there are 65,536 ranges."""
_ROUNDS_MAX: Final = 3
_ROWS_PER_FETCH: Final = 10_000
_SHOWN_CHARACTERS_MAX: Final = 200

_SETTINGS: Final = """
SET LOCAL lock_timeout = '5s'; SET LOCAL TimeZone = UTC; SET LOCAL DateStyle = ISO;
SET LOCAL IntervalStyle = postgres; SET LOCAL extra_float_digits = 3; SET LOCAL bytea_output = hex;
SET LOCAL lc_monetary = 'C'; SET LOCAL search_path = pg_catalog"""
"""Equal values must have equal texts in both databases."""

type _Suspects = dict[str, str]
"""The JSON of each one's key, or the start of a row without a key, by the hash of that."""


class Difference(msgspec.Struct, frozen=True, kw_only=True):
    """One row."""

    kind: Literal["missing", "extra", "changed"]
    key: dict[str, str]
    """In a table without a key, ``row`` has the start of the row's text."""


class Outcome(msgspec.Struct, frozen=True, kw_only=True):
    """The comparison of one table."""

    rows: int
    """Those of the source."""
    differences: list[Difference] = []
    is_truncated: bool = False
    """Whether more than :data:`SUSPECTS_MAX` rows may differ."""
    undecided: int = 0
    """Rows that changed in the source during every attempt to compare them."""


class _State(NamedTuple):
    rows: int = 0
    checksum: int = 0


_ABSENT: Final = _State()


class _Side:
    """The table in one of the databases."""

    def __init__(self, connection: Connection, table: str, shape: Shape) -> None:
        self.connection, self._shape = connection, shape
        self._has_key = shape.key != (ROW_ID,)
        names = [name for name in shape.types if name != ROW_ID and name not in shape.masked]
        if connection.execute("SELECT WHERE to_regclass($1) IS NULL", [table]).rowcount:
            nulls = ", ".join(f"NULL::text AS {quoted(each)}" for each in (*names, "xmin"))
            table, self._has_key = f"(SELECT {nulls} LIMIT 0)", False
        self._from = f"{table} AS t"
        row = _row_text(names)
        self._identity = _md5(row if shape.key == (ROW_ID,) else _row_text(shape.key))
        self._sums = f"count(*), sum(('x' || left({_md5(row)}, 16))::bit(64)::bigint)"
        self._label = f"left({row}, {_SHOWN_CHARACTERS_MAX})"
        if shape.key != (ROW_ID,):
            texts = ", ".join(f"t.{quoted(each)}::text" for each in shape.key)
            self._label = f"jsonb_build_array({texts})::text"

    @contextmanager
    def _transaction(self) -> Iterator[None]:
        with self.connection.transaction():
            self.connection.execute(_SETTINGS)
            yield

    def ranges(self) -> dict[str, _State]:
        start = f'left({self._identity}, {_RANGE_DIGITS}) COLLATE "C"'
        query = f"SELECT {start}, {self._sums} FROM {self._from} GROUP BY 1"  # noqa: S608 -- names are quoted
        with self._transaction():
            return {name: _State(*sums) for name, *sums in self.connection.execute(query)}

    def rows_in(self, ranges: Collection[str]) -> Generator[tuple[str, str, _State]]:
        """Yield the hash of each row's key in ascending order, with its label and its state."""
        query = f"""DECLARE compared NO SCROLL CURSOR FOR
            SELECT {self._identity} COLLATE "C", min({self._label}), {self._sums} FROM {self._from}
            WHERE left({self._identity}, {_RANGE_DIGITS}) IN (SELECT unnest($1::text[]))
            GROUP BY 1 ORDER BY 1"""  # noqa: S608
        with self._transaction():
            self.connection.execute("SET LOCAL idle_in_transaction_session_timeout = 0")
            self.connection.execute(query, [list(ranges)])
            fetch = f"FETCH {_ROWS_PER_FETCH} FROM compared"
            while rows := self.connection.execute(fetch).fetchall():
                yield from ((identity, label, _State(*sums)) for identity, label, *sums in rows)

    def states(self, suspects: _Suspects) -> dict[str, tuple[_State, int]]:
        """Return those that exist, each with a number that changes whenever it is written."""
        with self._transaction():
            condition, parameter = self._condition(suspects)
            query = f"""SELECT {self._identity}, sum(t.xmin::text::bigint), {self._sums}
                FROM {self._from} WHERE {condition} GROUP BY 1"""  # noqa: S608
            rows = self.connection.execute(query, [parameter])
            return {identity: (_State(*sums), version) for identity, version, *sums in rows}

    def delete(self, suspects: _Suspects) -> None:
        with self._transaction():
            condition, parameter = self._condition(suspects)
            self.connection.execute(f"DELETE FROM {self._from} WHERE {condition}", [parameter])  # noqa: S608

    def _condition(self, suspects: _Suspects) -> tuple[str, object]:
        """The index of the primary key finds the rows, if there is one."""
        if not self._has_key:
            return f"{self._identity} IN (SELECT unnest($1::text[]))", list(suspects)
        types = [checked_type(self.connection, self._shape.types[it]) for it in self._shape.key]
        own = (f"t.{quoted(name)}::{it}" for name, it in zip(self._shape.key, types, strict=True))
        given = (f"(each ->> {number})::{kind}" for number, kind in enumerate(types))
        keys = f"SELECT {', '.join(given)} FROM jsonb_array_elements($1::jsonb) AS each"  # noqa: S608
        return f"({', '.join(own)}) IN ({keys})", f"[{','.join(suspects.values())}]"


class Comparison:
    """One table. ``catch_up`` returns when the copy has all that the source has committed."""

    def __init__(
        self,
        source: Connection,
        destination: Connection,
        table: str,
        shape: Shape,
        catch_up: Callable[[], None],
    ) -> None:
        self._source = _Side(source, f"{quoted(shape.schema)}.{quoted(shape.name)}", shape)
        self._copy = _Side(destination, table, shape)
        self._key, self._catch_up = shape.key, catch_up
        self._extra: _Suspects = {}

    def run(self) -> Outcome:
        """Compare all rows."""
        rows, suspects = self._scan()
        if len(suspects) > SUSPECTS_MAX:  # It may only be far behind.
            self._catch_up()
            rows, suspects = self._scan()
        is_truncated, differences = len(suspects) > SUSPECTS_MAX, list[Difference]()
        self._extra.clear()
        for _ in range(_ROUNDS_MAX):
            if suspects:
                suspects = self._decide(suspects, differences)
        differences.sort(key=lambda each: [(len(it), it) for it in each.key.values()])
        return Outcome(
            rows=rows, differences=differences, is_truncated=is_truncated, undecided=len(suspects)
        )

    def delete_extra_rows(self) -> None:
        """Delete the rows that only the copy has. Without a key, that includes the equal ones."""
        if self._extra:
            self._copy.delete(self._extra)

    def _scan(self) -> tuple[int, _Suspects]:
        with ThreadPoolExecutor(1) as pool:
            of_copy = pool.submit(self._copy.ranges)
            try:
                ours, theirs = self._source.ranges(), of_copy.result()
            finally:
                if not of_copy.done():  # after an error or Ctrl-C
                    self._copy.connection.cancel_safe()
        rows = sum(each.rows for each in ours.values())
        if not (ranges := {name for name, _ in ours.items() ^ theirs.items()}):
            return rows, {}
        with (
            closing(self._source.rows_in(ranges)) as first,
            closing(self._copy.rows_in(ranges)) as second,
        ):
            by_key = groupby(merge(first, second), itemgetter(0))
            pairs = (list(each) for _, each in by_key)
            unequal = (it[0][:2] for it in pairs if len(it) == 1 or it[0][2] != it[1][2])
            return rows, dict(islice(unequal, SUSPECTS_MAX + 1))

    def _decide(self, suspects: _Suspects, differences: list[Difference]) -> _Suspects:
        """Add the suspects that differ; return those that have changed meanwhile."""
        source_before, copy_before = self._source.states(suspects), self._copy.states(suspects)
        suspects = _unequal(suspects, source_before, copy_before)
        if not suspects:
            return {}
        self._catch_up()
        copy, source = self._copy.states(suspects), self._source.states(suspects)
        undecided = {}
        for identity, label in _unequal(
            _unequal(suspects, source_before, copy), source, copy
        ).items():
            # A row that the source lacks both times may have been there in between.
            is_unseen = identity not in source and copy_before.get(identity) != copy.get(identity)
            if is_unseen or source_before.get(identity) != source.get(identity):
                undecided[identity] = label
                continue
            surplus = _state(copy, identity).rows - _state(source, identity).rows
            if surplus > 0:
                self._extra[identity] = label
            differences.append(self._difference(label, surplus))
        return undecided

    def _difference(self, label: str, surplus: int) -> Difference:
        has_key = self._key != (ROW_ID,)
        key = dict(zip(self._key, json.loads(label), strict=True)) if has_key else {"row": label}
        if not surplus:
            return Difference(kind="changed", key=key)
        return Difference(kind="extra" if surplus > 0 else "missing", key=key)


type _States = Mapping[str, tuple[_State, int]]


def _state(states: _States, identity: str) -> _State:
    return states[identity][0] if identity in states else _ABSENT


def _unequal(suspects: _Suspects, source: _States, copy: _States) -> _Suspects:
    return {it: label for it, label in suspects.items() if _state(source, it) != _state(copy, it)}


def _row_text(names: Collection[str]) -> str:
    return f"ROW({', '.join(f't.{quoted(each)}' for each in names)})::text"


def _md5(text: str) -> str:
    """Unlike PostgreSQL's quicker hashes, it is the same in every version and on every machine."""
    return f"md5(convert_to({text}, 'UTF8'))"
