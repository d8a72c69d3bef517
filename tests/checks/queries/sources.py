"""Generated tables, as the text that is sent to topics and with their true types in DuckDB.

A value has one spelling in its column, so the macro ``sent_COLUMN`` can give its text back.
"""

import json
import random
from collections import defaultdict
from collections.abc import Callable
from datetime import UTC, date, datetime, time, timedelta, timezone

import duckdb
import pyarrow as pa
from msgspec import Struct

ROWS = 24
FROM_CSV = ("orders", "refunds")
FROM_JSON = "events"
"""Its source writes ``UNQUOTED`` as JSON's own values."""
TABLES = (*FROM_CSV, FROM_JSON)
UNQUOTED = ("id", "ratio", "delay", "paid")

_START = datetime(2025, 12, 28, tzinfo=UTC)
_WORDS = ("apple", "Pear", "fig tree", "a,b", "10 kg", "9 kg", "", "NA", "été")


class Column(Struct, frozen=True):
    name: str
    type: str
    draw: Callable
    spell: Callable = str
    blank: str | None = None
    """The text of a missing value, if the column has any."""


def _day(draw):
    return _START.date() + timedelta(days=draw.randrange(14) * 5)


def _near_midnight(draw):
    return _START + timedelta(days=draw.choice((0, 3, 4, 34, 35)), minutes=draw.randrange(7) * 225)


def _with_zone(moment):
    zone = timezone(timedelta(hours=(-5, 0, 9)[moment.hour % 3]))
    return moment.astimezone(zone).isoformat().replace("+00:00", "Z")


def _among(*values):
    return lambda draw: draw.choice(values)


COLUMNS = (
    Column("id", "bigint", None),
    Column("n", "bigint", _among(-12, -3, 0, 1, 2, 3, 9, 10, 11, 100), blank=""),
    Column("delay", "bigint", _among(-5, 0, 2, 10, 99, 375), blank="NA"),
    Column("price", "double", lambda d: d.choice((0, 5, 95, 100, 1205)) / 10, "{:.2f}".format, ""),
    Column("ratio", "double", _among(-2.5, 0.0, 1e-05, 0.25, 0.5, 2.0, 9.5, 10.0, 35.6)),
    Column("day", "date", _day, blank=""),
    Column("slashed", "date", _day, "{:%Y/%m/%d}".format),
    Column("dotted", "date", _day, "{:%d.%m.%Y}".format, ""),
    Column("american", "date", _day, "{0.month}/{0.day}/{0.year}".format),
    Column("placed", "timestamptz", _near_midnight, _with_zone),
    Column("seen", "timestamp", lambda d: _near_midnight(d).replace(tzinfo=None), blank=""),
    Column("clock", "time", lambda d: time(d.randrange(0, 24, 3), 30), "{0.hour}:30".format),
    Column("paid", "boolean", lambda d: d.random() < 0.5, blank=""),
    Column("version", "varchar", _among("9.3", "17.1", "17.10", "17.2")),
    Column("part", "varchar", _among("12E3", "12000", "950", "7")),
    Column("code", "varchar", _among("007", "7", "010", "10", "9")),
    Column("word", "varchar", _among(*_WORDS)),
    Column("edition", "varchar", _among("17.1", "9.3", "2.5")),
)
"""``edition`` is 17.1 in the first table, and 17.10 in the others."""

NESTED = {"price": "pay.fee", "dotted": "pay.due", "n": "sizes[2]"}
"""Where the values of these columns are repeated, in a struct and in a list."""

_FIRST_ROWS = (
    {"version": "17.1", "part": "12E3", "code": "007", "word": "apple", "edition": "17.1"},
    {"version": "17.10", "part": "12000", "dotted": date(2026, 1, 27), "ratio": 0.5},
    {"american": date(2026, 1, 27), "price": 9.5},
)
"""They settle what a column is, whatever the seed."""


class Source:
    """The tables of a seed. DuckDB has them twice, with the rows in opposite orders."""

    def __init__(self, seed):
        draw = random.Random(seed)
        self.rows = {table: _rows(draw, table) for table in TABLES}
        self.spellings = {
            each.name: {
                value: each.spell(value)
                for rows in self.rows.values()
                for row in rows
                if (value := row[each.name]) is not None
            }
            for each in COLUMNS
        }
        self.meanings = defaultdict(list, {"": [None], "NA": [None]})
        """The values that a text may stand for."""
        for spellings in self.spellings.values():
            for value, text in spellings.items():
                self.meanings[text].append(value)
        self._databases = [self._database(step) for step in (1, -1)]

    def records(self, table):
        """Return the values of a topic."""

        def cell(column, value):
            if table == FROM_JSON and (column.name in UNQUOTED or value is None):
                return value
            return column.blank if value is None else column.spell(value)

        def record(row):
            cells = {each.name: cell(each, row[each.name]) for each in COLUMNS}
            cells["pay"] = {"fee": cells["price"], "due": cells["dotted"]}
            return json.dumps(cells | {"sizes": [str(row["id"] * 3), cells["n"]]}).encode()

        return list(map(record, self.rows[table]))

    def catalogue(self, query):
        return self._databases[0].sql(query).fetchall()

    def answer(self, query, *, is_reversed=False):
        """Return the rows, or ``None`` if DuckDB rejects the query."""
        try:
            return rows_of(self._databases[is_reversed].sql(query).to_arrow_table())
        except duckdb.InternalException, duckdb.FatalException:
            self._databases[is_reversed] = self._database(-1 if is_reversed else 1)
        except duckdb.Error, pa.ArrowException, OSError, OverflowError, ValueError:
            pass
        return None

    def _database(self, step):
        database = duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False})
        database.execute("set TimeZone = 'UTC'")
        casts = ", ".join(f"{each.name}::{each.type} as {each.name}" for each in COLUMNS)
        for table, rows in self.rows.items():
            database.from_arrow(pa.Table.from_pylist(rows[::step])).select(casts).select(
                "*, {'fee': price, 'due': dotted} as pay, [id * 3, n] as sizes"
            ).create(table)
        for each in COLUMNS:
            cases = (f"when '{v}' then '{text}'" for v, text in self.spellings[each.name].items())
            database.execute(
                f"create macro sent_{each.name}(x) as case x {' '.join(cases)} end;"
                f"create macro filled_{each.name}(x) as "
                f"coalesce(sent_{each.name}(x), '{each.blank or ''}')"
            )
        return database


def rows_of(table):
    """Return lists, because the names of columns may be repeated."""
    return list(map(list, zip(*(each.to_pylist() for each in table.columns), strict=True)))


def _rows(draw, table):
    def value(column):
        return None if column.blank is not None and draw.random() < 0.2 else column.draw(draw)

    rows = [{"id": n + 1} | {c.name: value(c) for c in COLUMNS[1:]} for n in range(ROWS)]
    for row, settled in zip(rows, _FIRST_ROWS, strict=False):
        row.update(settled)
    for row in rows:
        if table != TABLES[0] and row["edition"] == "17.1":
            row["edition"] = "17.10"
    return rows
