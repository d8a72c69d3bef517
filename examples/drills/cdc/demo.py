"""Copy a table of PostgreSQL through three brokers, with the worker and a broker killed meanwhile.

    make demo-cdc

Rows are inserted, changed and deleted all the time. At the end, the copy that a reader of the topic
has is compared with the table, and each version of each row must have come once. Then the
table is truncated and copied again, and PostgreSQL and ``ottla sql`` must agree both times.
"""

import argparse
import asyncio
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from checks import answers_agree, deletions_are_tombstones
from database import Database, postgres

from compat.connect_jars import ensure_connect
from compat.verdict import NotAvailableError, SetupFailedError, status_of
from examples.cdc.copy_table import Row, follow
from ottla.client import Admin
from ottla.testing.broker_process import free_port
from ottla.testing.cluster_processes import ClusterProcesses

TOPIC = "shop.public.items"
PATIENCE_S = 60
OTTLA = [sys.executable, "-m", "ottla"]

# PostgreSQL does not log a large text that an update leaves as it is; the copy has it nevertheless.
TABLE = """
create table items (
  id serial primary key, name text not null, price numeric(10, 2) not null,
  version int not null default 1, description text not null,
  listed date not null default date '2026-12-01' + (random() * 30)::int);
create function description() returns text language sql volatile as
  $$ select string_agg(md5(random()::text), '') from generate_series(1, 100) $$;
insert into items (name, price, description)
  select 'item ' || number, number * 1.10, description() from generate_series(1, {rows}) number;
"""
CHANGE = """
insert into items (name, price, description)
  select 'new', random() * 100, description() from generate_series(1, 5);
update items set price = random() * 100, version = version + 1
  where id in (select id from items order by random() limit 10);
delete from items where id in (select id from items order by random() limit 3);
"""
TRUNCATE = """
create temporary table kept as select * from items where id % 10 <> 0;
truncate items;
insert into items table kept;
"""
# As records have them: the key without spaces, the price as text, the date with a Z.
ROWS = """
select '{"id":' || id || '}',
  to_jsonb(items) || jsonb_build_object('price', price::text, 'listed', listed || 'Z') from items
"""
STARTED = time.monotonic()


def say(text: str) -> None:
    """Print what happens, and when."""
    print(f"{time.monotonic() - STARTED:4.0f} s  {text}", flush=True)


class Copy:
    """The rows that a reader of the whole topic has."""

    def __init__(self) -> None:
        self.rows: dict[str, Row] = {}
        self.seen: Counter[tuple[str, int]] = Counter()
        self.changed = asyncio.Event()

    async def read(self, bootstrap: str) -> None:
        """Follow the topic for ever."""
        async for key, row in follow(TOPIC, bootstrap):
            if row is None:
                self.rows.pop(key, None)
                self.seen[key, 0] += 1
            else:
                self.rows[key] = row
                self.seen[key, row["version"]] += 1
            self.changed.set()

    async def becomes(self, expected: dict[str, Row]) -> None:
        """Wait until the copy equals the table, or for at most ``PATIENCE_S``."""
        with suppress(TimeoutError):
            async with asyncio.timeout(PATIENCE_S):
                while self.rows != expected:
                    await self.changed.wait()
                    self.changed.clear()


def table(database: Database) -> dict[str, Row]:
    """Return the rows as the copy should have them."""
    pairs = (line.split("|", 1) for line in database.run(ROWS).splitlines())
    return {key: json.loads(row) for key, row in pairs}


@contextmanager
def connect(kafka: str, home: str) -> Iterator[dict[str, str]]:
    """Run ``ottla connect up``; yield the environment in which its commands find it."""
    port = str(free_port())
    environment = {
        **os.environ,
        "XDG_DATA_HOME": home,
        "OTTLA_CONNECT_WORKER": f"http://127.0.0.1:{port}",
    }
    command = [
        *OTTLA,
        "connect",
        "up",
        "--kafka",
        kafka,
        "--port",
        port,
        "--log-level",
        "error",
        "--json",
    ]
    with subprocess.Popen(command, stdout=subprocess.PIPE, env=environment) as running:
        assert running.stdout is not None
        try:
            ready = running.stdout.readline()
            assert ready, "Kafka Connect did not start: see above"
            yield {**environment, "WORKER_PID": str(json.loads(ready)["pid"])}
        finally:
            running.terminate()


async def change(database: Database, seconds: float) -> None:
    """Let people use the table for so long."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        await asyncio.to_thread(database.run, CHANGE)


async def run(
    cluster: ClusterProcesses, database: Database, environment: dict[str, str], pause: float
) -> bool:
    """Change the table while parts are killed; return whether the copy is right."""
    copy = Copy()
    reading = asyncio.create_task(copy.read(cluster.bootstrap))
    await change(database, pause)
    await copy.becomes(table(database))
    say(f"{len(copy.rows):,} rows copied; killing the worker")
    os.kill(int(environment["WORKER_PID"]), signal.SIGKILL)
    await change(database, pause)
    async with Admin(cluster.bootstrap) as admin:
        (topic,) = await admin.describe_topics([TOPIC])
    say(f"killing broker {topic.partitions[0].leader}, which leads the topic")
    cluster.brokers[topic.partitions[0].leader].kill()
    await change(database, pause)
    expected = table(database)
    say(f"the table has {len(expected):,} rows; waiting for the copy")
    await copy.becomes(expected)
    reading.cancel()
    repeated = sum(count - 1 for count in copy.seen.values())
    wrong = sum(copy.rows.get(key) != expected.get(key) for key in copy.rows | expected)
    say(f"{copy.seen.total():,} changes read, {repeated} twice; {wrong} rows differ")
    return not wrong and not repeated


async def wait_for_copy(cluster: ClusterProcesses, database: Database) -> None:
    """Wait until the connector has copied the table again."""
    copy = Copy()
    reading = asyncio.create_task(copy.read(cluster.bootstrap))
    await copy.becomes(table(database))
    reading.cancel()


def readers_agree(cluster: ClusterProcesses, database: Database) -> bool:
    """Return whether a Kafka client and ``ottla sql`` see what the table has."""
    right = deletions_are_tombstones(database, cluster.kafka_bootstrap, TOPIC, say)
    return answers_agree(database, cluster.bootstrap, TOPIC, say) and right


def main() -> int:
    """Run the demonstration; 1 if the copy is not as the table, 77 if it cannot be run."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quick", action="store_true", help="fewer rows and shorter pauses")
    quick: bool = parser.parse_args().quick
    try:
        java = ensure_connect(os.environ, say)
        say(f"starting PostgreSQL, three brokers, and Kafka Connect with {java}")
        with (
            tempfile.TemporaryDirectory(prefix="ottla-cdc-") as home,
            postgres() as database,
            ClusterProcesses() as cluster,
            connect(cluster.kafka_bootstrap, home) as environment,
        ):
            database.run(TABLE.format(rows=1_000 if quick else 10_000))
            add = ["connect", "add", "shop", "--from", database.address, "--table", "items"]
            subprocess.run([*OTTLA, *add, "--wait"], env=environment, check=True)
            right = asyncio.run(run(cluster, database, environment, 3 if quick else 10))
            right &= readers_agree(cluster, database)
            say("truncating the table, and restoring most of its rows")
            database.run(TRUNCATE)
            asyncio.run(wait_for_copy(cluster, database))
            right &= readers_agree(cluster, database)
    except (NotAvailableError, SetupFailedError) as error:
        return status_of(error)
    except KeyboardInterrupt:
        print("\ndemo-cdc: interrupted; what it started is gone", file=sys.stderr)
        return 130
    print("the copy is as the table" if right else "THE COPY IS NOT AS THE TABLE")
    return 0 if right else 1


if __name__ == "__main__":
    sys.exit(main())
