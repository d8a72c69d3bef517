"""A read model: sales by product in SQLite, kept up to date by an ordinary consumer.

Its position in the log changes in the same transaction as its totals, so each event counts once,
however often the process is killed.
"""

import sqlite3
from pathlib import Path

from shop import Event

from ottla.client import TopicPartition
from ottla.client.blocking import Consumer

TABLES = """
CREATE TABLE IF NOT EXISTS sales (product TEXT PRIMARY KEY, sold INTEGER);
CREATE TABLE IF NOT EXISTS positions (number INTEGER PRIMARY KEY, position INTEGER);
"""
COUNT = "INSERT INTO sales VALUES (?, ?) ON CONFLICT DO UPDATE SET sold = sold + excluded.sold"


def open_sales(path: Path) -> sqlite3.Connection:
    """Open the database, and create its tables if they are missing."""
    database = sqlite3.connect(path)
    database.executescript(TABLES)
    return database


def follow(topic: str, bootstrap: str, path: Path) -> None:
    """Continue at the stored positions, and never return."""
    database = open_sales(path)
    with Consumer(
        topic, bootstrap_servers=bootstrap, auto_offset_reset="earliest", value_type=Event
    ) as consumer:
        for number, position in database.execute("SELECT number, position FROM positions"):
            consumer.seek(TopicPartition(topic, number), position)
        for records in consumer.batches():
            with database:  # one transaction
                for record in records:
                    if record.value.kind == "ordered":
                        database.execute(COUNT, (record.key.decode(), record.value.quantity))
                database.execute(
                    "REPLACE INTO positions VALUES (?, ?)",
                    (records[-1].partition, records[-1].offset + 1),
                )
