"""A loader with a real destination, and in place of its task a consumer of topics in memory."""

import json
import sys
from collections import defaultdict
from uuid import uuid4

import psycopg
import pytest

from ottla.common.record.captured_tables import TABLES_TOPIC
from ottla.storage.uuid_text import uuid_to_text
from ottla.testing.broker_process import BrokerProcess
from ottla.tools.connect import loaders
from ottla.tools.loading.loader import RETRY_S, Loader
from ottla.tools.loading.messages import Batch, Record, Start, Topic
from tests.support.repository import ROOT
from tests.tools.loading.fake_cluster import FakeCluster

sys.path.append(str(ROOT / "examples" / "drills" / "cdc"))
from database import NotAvailableError, postgres

DAY_MS = 86_400_000


class Task:
    """Reads, seeks and pauses as ``LoaderTask.java`` does. Topics have two partitions."""

    def __init__(self, address):
        self.address = address
        self.connection = psycopg.connect(address, autocommit=True)
        self.sql = self.connection.execute
        self.logs = defaultdict(list)
        self.topics, self.topic_ids = {}, {}
        self.fetched = {}
        """What the consumer holds for a paused partition."""
        self.cluster = FakeCluster()
        self.loader = None
        self.now_s = 0.0

    def start(self, *, name="load", connector="", registry="", **options):
        """Start another loader, whose consumer knows nothing."""
        self.stop()
        config = loaders.destination_config(self.address, {}, registry=registry, **options)
        if connector:
            source = {"connector.class": "ottla.connect.PostgresSource", "topic.prefix": connector}
            config |= loaders.tables_config(connector, source, config)
        self.loader = Loader(
            Start(config={"name": name, **config}), lambda: self.now_s, self.cluster
        )
        self.assigned, self.positions, self.paused = None, defaultdict(int), []
        return self

    def stop(self):
        if self.loader is not None:
            self.loader.close()

    def create(self, topic, policy="delete"):
        self.logs[topic, 0], self.logs[topic, 1] = [], []
        self.topic_ids[topic] = uuid4()
        self.topics[topic] = Topic(
            id=uuid_to_text(self.topic_ids[topic]),
            partitions=[0, 1],
            cleanup_policy=policy,
            delete_retention_ms=DAY_MS,
        )

    def send(self, topic, value, key=None, headers=(), partition=0, *, at_ms=1000):
        if topic not in self.topics:
            self.create(topic, "compact" if topic.startswith("shop.") else "delete")
        log, headers = self.logs[topic, partition], dict(headers)
        log.append(Record(topic, partition, len(log), at_ms, _bytes(key), _bytes(value), headers))

    def erase(self, topic, *, from_replicas=True, **selection):
        """Record an erasure. The topic then loses all records, which no loader may depend on."""
        logs = [self.logs[topic, partition] for partition in (0, 1)]
        compacted = self.topics[topic].cleanup_policy == "compact"
        self.cluster.erase(topic, self.topic_ids[topic], map(len, logs), compacted, **selection)
        for log in logs if from_replicas else ():
            log[:] = [None] * len(log)

    def run(self, poll_records=1000):
        """Poll until the loader has had time to retry, and nothing more can be read."""
        for _ in range(2):
            self.now_s += RETRY_S
            while self._poll(poll_records):
                pass
        return self

    def _poll(self, poll_records):
        records = []
        for (topic, partition), log in self.logs.items():
            if topic not in self.paused:
                fetched = self.fetched.pop((topic, partition), [])
                if fetched and fetched[0].offset == self.positions[topic, partition]:
                    log = fetched  # noqa: PLW2901
                taken = log[self.positions[topic, partition] :][: poll_records - len(records)]
                self.positions[topic, partition] += len(taken)
                records += filter(None, taken)
        assignment = None if self.assigned == self.topics else dict(self.topics)
        self.assigned = dict(self.topics)
        reply = self.loader.load(Batch(assignment=assignment, records=records))
        self.paused = reply.paused
        self.positions.update({(each.topic, each.partition): each.offset for each in reply.seek})
        return records or reply.seek

    def rows(self, table, columns="*"):
        return self.sql(f"SELECT {columns} FROM {table} ORDER BY 1").fetchall()

    def columns(self, table):
        """Return the definition of a table, with a star for the primary key."""
        query = """SELECT string_agg(attname
            || CASE WHEN attnum = ANY(conkey) THEN '* ' ELSE ' ' END
            || format_type(atttypid, atttypmod), ', ' ORDER BY attnum)
            FROM pg_attribute JOIN pg_constraint ON conrelid = attrelid AND contype = 'p'
            WHERE attrelid = %s::regclass AND attnum > 0 AND NOT attisdropped"""
        return self.sql(query, [table]).fetchone()[0]

    def letters(self, topic):
        """Return the value and the reason of each dead letter, by its offset."""
        query = "SELECT record_offset, value, reason FROM ottla.dead_letters WHERE topic = %s"
        return {offset: (value, reason) for offset, value, reason in self.sql(query, [topic])}

    def problems(self):
        return dict(self.sql("SELECT topic, problem FROM ottla.loads WHERE problem IS NOT NULL"))


class Captured:
    """One version of a table of the connector ``shop``; a column is ``NUMBER NAME TYPE``."""

    def __init__(self, task, version, *columns, key=("id",), name="users"):
        self.task, self.topic, self.key = task, f"shop.public.{name}", key
        parts = [each.split(maxsplit=2) for each in columns]
        self.names = [name for _, name, _ in parts]
        self.shape = {
            "schema": "public",
            "name": name,
            "version": version,
            "key": key,
            "columns": [[int(number), name, kind] for number, name, kind in parts],
        }

    def describe(self, current_from=None):
        columns = [
            dict(zip(("number", "name", "type"), each, strict=True))
            for each in self.shape["columns"]
        ]
        description = self.shape | {
            "connector": "shop",
            "table": self.shape["name"],
            "columns": columns,
            "current_from": current_from,
            "has_all_rows": True,
            "is_copying": False,
        }
        if self.topic not in self.task.topics:
            self.task.create(self.topic, "compact")
        self.task.send(TABLES_TOPIC, description, {"topic": self.topic})
        return self

    def write(self, *values, partition=0, at_ms=1000, **more):
        row = dict(zip(self.names, values, strict=True))
        header = {"ottla.table": _bytes(self.shape | more)}
        key = {name: row[name] for name in self.key}
        self.task.send(self.topic, row, key, header, partition, at_ms=at_ms)
        return self

    def delete(self, partition=0, **key):
        self.task.send(self.topic, None, key, partition=partition)
        return self


def _bytes(value):
    return value if value is None or isinstance(value, bytes) else json.dumps(value).encode()


@pytest.fixture(scope="session")
def server():
    try:
        with postgres() as running:
            yield running
    except NotAvailableError as error:
        pytest.skip(str(error))


@pytest.fixture(scope="module")
def registry():
    with BrokerProcess() as broker:
        yield broker.schema_registry_url


@pytest.fixture
def task(server):
    task = Task(server.address)
    with task.connection:
        task.sql("DROP SCHEMA IF EXISTS ottla, public, other CASCADE; CREATE SCHEMA public")
        yield task
        task.stop()


@pytest.fixture
def captured(task):
    """Starts a loader for the connector ``shop``, and makes versions of its tables."""
    task.start(connector="shop")
    return lambda *arguments, **options: Captured(task, *arguments, **options)
