"""Append a topic's new records to an Iceberg table, and exit.

    python examples/warehouse/to_iceberg.py views 127.0.0.1:7092

Run it every hour. Each commit to the table adds records and, with them, the position where the
next run goes on. So it can be killed at any time: no record is missing afterwards, and none is
there twice. If two run at once, the second to commit fails.
"""

import sys

import pyarrow as pa
from pyiceberg.catalog import load_catalog
from pyiceberg.table import Table

from ottla import tables

ROWS_MAX = 100_000
"""The most rows that one commit has, and that are in memory at a time."""

POSITION = "ottla.offsets"
COLUMNS = ["_partition", "_offset", "_timestamp", "_key", "_value"]
SCHEMA = pa.schema(
    {
        "partition": pa.int32(),
        "offset": pa.int64(),
        "time": pa.timestamp("us", tz="UTC"),
        "key": pa.string(),
        "value": pa.string(),
    }
)


def open_table(topic: str) -> Table:
    """Return the table of a topic, in the catalog that pyiceberg is configured for."""
    catalog = load_catalog()
    catalog.create_namespace_if_not_exists("ottla")
    # pyiceberg would retry a commit that conflicts with another, which may have the same records.
    settings = {"commit.retry.num-retries": "0"}
    return catalog.create_table_if_not_exists(f"ottla.{topic}", SCHEMA, properties=settings)


def append_new(topic: str, bootstrap: str, rows_max: int = ROWS_MAX) -> None:
    """Append all records that are committed by now."""
    table = open_table(topic)
    while True:
        rows = tables.read(
            topic,
            after=table.properties.get(POSITION),
            columns=COLUMNS,
            latest=False,
            limit=rows_max,
            bootstrap_servers=bootstrap,
        )
        position = tables.position_of(rows)
        if position != table.properties.get(POSITION):
            with table.transaction() as transaction:
                if len(rows):
                    transaction.append(rows.rename_columns(SCHEMA.names).cast(SCHEMA))
                transaction.set_properties({POSITION: position})
        if len(rows):
            print(f"{len(rows)} rows", flush=True)
        if len(rows) < rows_max:
            return


if __name__ == "__main__":
    append_new(*sys.argv[1:3], *map(int, sys.argv[3:]))
