"""Generated tables: typed columns with nulls and rare values, and the changes made to the rows."""

import random
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import IntEnum
from uuid import UUID

import pyarrow as pa

LONG_ROWS = 4_400
"""The middle of such a table is outside the sample that a reader takes from both ends."""

WORDS = ("ann", "Bob", "read timeout", 'a,"b"', "größe", "O'Neil", "two\nlines", "東京", "a\\b")


class Fidelity(IntEnum):
    """What a format can represent. Each level includes those below it."""

    CSV = 0
    JSON = 1
    TYPED = 2


@dataclass(frozen=True)
class Address:
    city: str
    floor: int


@dataclass(frozen=True)
class Column:
    name: str
    arrow: pa.DataType
    postgres: str
    python: type
    draw: Callable[[random.Random], object]
    needs: Fidelity = Fidelity.CSV
    middle: object = None
    """A value for the middle row, which contradicts what the other rows suggest."""

    @property
    def is_number(self):
        return self.python in {int, float, Decimal}

    @property
    def is_ordered(self):
        return self.is_number or self.python in {str, date, time, datetime}


def _whole(draw, digits=6):
    return draw.randrange(10 ** draw.randint(1, digits)) * draw.choice((1, 1, -1))


def _instant(draw):
    fraction_us = draw.choice((0, 0, 500_000, 510_000, 123_456))
    since = timedelta(hours=7 * draw.randrange(12), microseconds=fraction_us)
    return datetime(2026, 2, 27, tzinfo=UTC) + since


def _digits(draw):
    return str(abs(_whole(draw)))


ID = Column("id", pa.int64(), "bigint primary key", int, _whole)
_TEXT = (pa.string(), 'text collate "C"', str)
_JSON, _TYPED = Fidelity.JSON, Fidelity.TYPED
COLUMNS = (
    Column("quantity", pa.int64(), "bigint", int, _whole),
    Column("serial", pa.int64(), "bigint", int, _whole, middle=2**53 + 1),
    Column("degrees", pa.float64(), "float8", float, lambda d: _whole(d) / 10),
    Column("weight", pa.float64(), "float8", float, lambda d: float(_whole(d)), middle=2.5e-7),
    Column("total", pa.decimal128(12, 2), "numeric(12,2)", Decimal,
           lambda d: Decimal(_whole(d)).scaleb(-2)),
    Column("balance", pa.decimal128(28, 8), "numeric(28,8)", Decimal,
           lambda d: Decimal(_whole(d, 24)).scaleb(-8), _TYPED),
    Column("paid", pa.bool_(), "boolean", bool, lambda d: d.random() < 0.5),
    Column("due", pa.date32(), "date", date, lambda d: _instant(d).date()),
    Column("placed", pa.timestamp("us", "UTC"), "timestamptz", datetime, _instant),
    Column("seen", pa.timestamp("us"), "timestamp", datetime,
           lambda d: _instant(d).replace(tzinfo=None)),
    Column("opens", pa.time64("us"), "time", time, lambda d: _instant(d).time()),
    Column("note", *_TEXT, lambda d: d.choice(WORDS)),
    Column("zip", *_TEXT, _digits, middle="007"),
    Column("room", *_TEXT, _digits, middle="12b"),
    Column("phone", *_TEXT, _digits, _TYPED),
    Column("remark", *_TEXT, lambda d: d.choice(("", " ", "=1+1", "null", "{}")), _JSON, "x"),
    Column("token", pa.uuid(), "uuid", UUID, lambda d: UUID(int=d.getrandbits(128))),
    Column("digest", pa.binary(), "bytea", bytes, lambda d: d.randbytes(d.randrange(5)), _TYPED),
    Column("sizes", pa.list_(pa.int64()), "bigint[]", list[int],
           lambda d: [_whole(d) for _ in range(d.randrange(3))], _JSON),
    Column("holidays", pa.list_(pa.date32()), "date[]", list[date],
           lambda d: [_instant(d).date() for _ in range(d.randrange(3))], _TYPED),
    Column("address", pa.struct({"city": pa.string(), "floor": pa.int64()}), "jsonb", Address,
           lambda d: {"city": d.choice(WORDS), "floor": _whole(d)}, _JSON),
)  # fmt: skip


@dataclass
class Original:
    """Rows are inserted, then some are updated, then some are deleted."""

    name: str
    columns: list[Column]
    inserted: list[dict]
    updated: dict[int, dict] = field(default_factory=dict)
    """By the id that the row had before."""
    deleted: list[int] = field(default_factory=list)

    @property
    def is_keyed(self):
        return bool(self.updated)

    @property
    def written(self):
        return [*self.inserted, *self.updated.values()]

    @property
    def gone(self):
        """The ids that were deleted or changed."""
        return self.deleted + [old for old, row in self.updated.items() if row["id"] != old]

    @property
    def rows(self):
        latest, gone = {row["id"]: row for row in self.written}, set(self.gone)
        return [row for key, row in latest.items() if key not in gone]

    def arrow(self, rows):
        return pa.table(
            {c.name: pa.array([row[c.name] for row in rows], c.arrow) for c in self.columns}
        )

    def definition(self, table):
        return (
            f"create table {table} ({', '.join(f'{c.name} {c.postgres}' for c in self.columns)});"
        )


def generate(draw, name, fidelity, *, count, without=()):
    """Return a table whose columns a format of this fidelity can represent."""
    columns = draw.sample(
        [each for each in COLUMNS if each.needs <= fidelity and each.name not in without], 7
    )
    # A column that is always null here has values only in the middle.
    null_shares = [draw.choice((0, 0, 0.2, 1)) for _ in columns]

    def row(key):
        return {"id": key} | {
            each.name: None if draw.random() < share else each.draw(draw)
            for each, share in zip(columns, null_shares, strict=True)
        }

    rows, middle = list(map(row, range(count))), range(count // 2, count // 2 + 5)
    for key in middle:
        rows[key] |= {each.name: each.draw(draw) for each in columns}
    rows[middle[0]] |= {each.name: each.middle for each in columns if each.middle is not None}
    original = Original(name, [ID, *columns], rows)
    if draw.random() < 0.5:
        keys = draw.sample([key for key in range(count) if key not in middle], 9)
        original.updated = {k: row(k) for k in keys[:4]} | {k: row(k + count) for k in keys[4:6]}
        original.deleted = [keys[0], *keys[6:]]
    return original
