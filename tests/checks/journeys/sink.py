"""Copies topics into PostgreSQL, and prints the rejected records. Runs in ``.venv-streams``."""

import json
import sys
from inspect import signature

from ottla.streams import Application
from ottla.streams.postgresql import PostgreSQLSink

WHOLE_ROWS = dict.fromkeys({"omitted_as_null"} & signature(PostgreSQLSink).parameters.keys(), True)
"""Some ways in omit null fields. Version 0.4.0 lacks the option."""


def report(table):
    return lambda *reasons: print(json.dumps([table, str(reasons[-1])]))


if __name__ == "__main__":
    kafka, registry, database, *pairs = sys.argv[1:]
    app = Application(kafka, consumer_group="sink", schema_registry=registry, loglevel="WARNING")
    for topic, table in (each.split("=") for each in pairs):
        sink = PostgreSQLSink(database, table, on_refused=report(table), **WHOLE_ROWS)
        app.dataframe(app.topic(topic)).sink(sink)
    app.run(timeout=8)
