"""Compares the topics and the warehouse with the source, each row as PostgreSQL's JSON."""

import json
from collections import Counter, defaultdict
from contextlib import closing

import psycopg
from confluent_kafka import Consumer, KafkaError, TopicPartition

from ottla.common.record.captured_tables import ROW_ID
from tests.checks.table_migrations.site import CONNECTOR
from tests.checks.table_migrations.workload import SECRET

_PREFIX = f"{CONNECTOR}.public."
_TIMEOUT_S = 60
_TABLES = """SELECT relname, array_agg(attname::text) FROM pg_class c
    JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped
    WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'p') AND NOT relispartition
    GROUP BY 1 ORDER BY 1"""


class Comparison:
    def __init__(self, site, *, has_warehouse):
        self._site, self._has_warehouse = site, has_warehouse
        self._latest = defaultdict(dict)
        self._positions = {}
        self._leaks = set()
        self._counts = Counter()

    def __str__(self):
        return ", ".join(f"{count:,} {what}" for what, count in self._counts.items())

    def differences(self):
        found = self._site.unrest()  # first, because a copy that is still running may do harm
        self._read_topics()
        source, tables = self._site.source, dict(self._site.source.sql(_TABLES))
        found += [f"topic {table} has had a masked value" for table in sorted(self._leaks)]
        for table, rows in sorted(self._latest.items()):
            if rows and table not in tables:
                found.append(f"topic {table} has {len(rows)} rows, but no table")
        self._counts["tables"], self._counts["rows"] = len(tables), 0
        for table, columns in tables.items():
            expected = Counter(row.replace(SECRET, "***") for row in _rows(source, table))
            self._counts["rows"] += expected.total()
            found += _differing(f"topic {table}", expected, self._of_topic(table, columns))
            if self._has_warehouse:
                found += _differing(f"copy {table}", expected, _rows(self._site.warehouse, table))
        return found

    def _of_topic(self, table, columns):
        values = [value.decode() for value in self._latest[table].values()]
        if other := [each for each in values if json.loads(each).keys() - {ROW_ID} != {*columns}]:
            return [f"other columns: {other[0]}"]
        rows = f"json_populate_recordset(NULL::{table}, %s)"
        return _rows(self._site.source, rows, [f"[{','.join(values)}]"])

    def _read_topics(self):
        settings = {
            "bootstrap.servers": self._site.cluster.kafka_bootstrap,
            "group.id": "judge",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "isolation.level": "read_committed",
            "log_level": 0,
        }
        with closing(Consumer(settings)) as consumer:
            topics = consumer.list_topics(timeout=_TIMEOUT_S).topics
            ours = [name for name in topics if name.startswith(_PREFIX)]
            unread = {(name, number) for name in ours for number in topics[name].partitions}
            consumer.assign([TopicPartition(*x, self._positions.get(x, 0)) for x in unread])
            while unread:
                message = consumer.poll(_TIMEOUT_S)
                assert message is not None, f"cannot read {unread}"
                if message.error() is None:
                    self._take(message)
                elif message.error().code() == KafkaError._PARTITION_EOF:
                    unread.discard((message.topic(), message.partition()))

    def _take(self, message):
        table, value = message.topic().removeprefix(_PREFIX), message.value()
        self._positions[message.topic(), message.partition()] = message.offset() + 1
        self._counts["records"] += 1
        self._latest[table].pop(message.key(), None)
        if value is not None:
            self._latest[table][message.key()] = value
            if SECRET.encode() in value:
                self._leaks.add(table)


def _rows(database, relation, parameters=None):
    try:
        query = f"SELECT (to_jsonb(each) - '{ROW_ID}')::text FROM {relation} each"
        return [row for (row,) in database.sql(query, parameters)]
    except (psycopg.DataError, psycopg.errors.UndefinedTable) as error:
        return [str(error).splitlines()[0]]


def _differing(what, expected, rows):
    missing, extra = expected - Counter(rows), Counter(rows) - expected
    return [
        f"{what}: {each.total()} rows are {kind}, such as {min(each)[:200]}"
        for kind, each in (("missing", missing), ("extra", extra))
        if each
    ]
