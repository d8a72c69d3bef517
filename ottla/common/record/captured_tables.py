"""The topic in which connectors describe the PostgreSQL tables that they capture.

``Descriptions.java`` writes it in the transactions of the rows, so readers use ``read_committed``.
It is compacted, and its key is the name of the table's topic.
"""

from collections.abc import Iterable
from typing import Final

import msgspec

TABLES_TOPIC: Final = "connect-tables"

ROW_ID: Final = "_ottla_row"
"""The column that a connector adds to a table without a key, as its key."""


class Column(msgspec.Struct, frozen=True):
    """A column of a captured table."""

    number: int
    """It stays the same when the column is renamed."""
    name: str
    type: str
    """A type that every PostgreSQL has: that of an enum or a masked column is ``text``."""


class CapturedTable(msgspec.Struct, frozen=True, kw_only=True):
    """What a table is now, and how far its topic has followed it."""

    connector: str
    schema: str
    table: str
    columns: tuple[Column, ...]
    key: tuple[str, ...]
    version: int
    """It grows when the columns or the key change. Every row is then written again."""
    current_from: dict[int, int] | None
    """By partition, the offset from which the topic has the whole table in this version.

    It is 0 for a partition that is not listed. ``None`` until the rows begin to be written.
    """
    masked: tuple[str, ...] = ()
    """The columns whose values the connector hides."""
    has_all_rows: bool
    """Whether the first snapshot is complete."""
    is_copying: bool
    is_dropped: bool = False
    problem: str | None = None
    """Why the topic does not follow the table, with the remedy."""


class _Key(msgspec.Struct):
    topic: str


def captured_tables(
    records: Iterable[tuple[bytes | None, bytes | None]],
) -> dict[str, CapturedTable]:
    """Return the latest description by topic, given the keys and values of :data:`TABLES_TOPIC`."""
    latest = {msgspec.json.decode(key, type=_Key).topic: value for key, value in records if key}
    return {
        topic: msgspec.json.decode(value, type=CapturedTable)
        for topic, value in latest.items()
        if value
    }
