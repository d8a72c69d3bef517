"""Bring page views into an Iceberg table every hour, killing the writer each time.

    make demo-warehouse

An hour takes some seconds. At the end, DuckDB must find each view once in the table, and a report
that was brought up to date every hour must have the numbers that were counted while sending.
"""

import argparse
import asyncio
import json
import os
import random
import signal
import sys
import tempfile
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path

import duckdb

from ottla.client import Admin, NewTopic, Producer
from ottla.testing.cluster_processes import ClusterProcesses

EXAMPLE = Path(__file__).resolve().parents[2] / "warehouse"
TOPIC = "views"
HOUR_MS = 3_600_000
VIEWS = 10_000
"""The number of views in each hour."""
Views = tuple[int, str]
"""What is counted: the hour, since 1970, and the URL."""

REPORT = """
select hour, sum(views)::int as views, count(*) as pages, arg_max(url, views) as most_read
from views group by hour order by hour"""

STARTED = time.monotonic()


def say(text: str) -> None:
    """Print a line of progress with the elapsed time."""
    print(f"{time.monotonic() - STARTED:4.0f} s  {text}", flush=True)


async def visit(producer: Producer, hour_ms: int, seconds: float, sent: Counter[Views]) -> None:
    """Send the page views of an hour, which takes so many seconds, and count them."""
    for number in range(VIEWS):
        url = f"/page/{int(random.expovariate(0.5))}"
        value = json.dumps({"url": url, "user": random.randrange(700)}).encode()
        await producer.send(TOPIC, value, timestamp_ms=hour_ms + number * HOUR_MS // VIEWS)
        sent[hour_ms // HOUR_MS, url] += 1
        if number % 100 == 0:
            await asyncio.sleep(seconds * 100 / VIEWS)


async def run(*command: str | Path, kill: bool = False) -> int:
    """Run a program of the example; return how many commits it printed before it ended.

    With ``kill`` it dies a moment after the first one, with the next one under way.
    """
    process = await asyncio.create_subprocess_exec(
        sys.executable, *command, stdout=asyncio.subprocess.PIPE
    )
    assert process.stdout is not None
    commits = 0
    async for _ in process.stdout:
        commits += 1
        if kill and commits == 1:
            await asyncio.sleep(random.random() / 10)
            with suppress(ProcessLookupError):
                process.kill()
    status = await process.wait()
    assert status == 0 or (kill and status == -signal.SIGKILL), f"{command} failed: see above"
    return commits


async def warehouse(bootstrap: str, report: str, hours: int, seconds: float) -> Counter[Views]:
    """Run the hourly programs while views arrive; return what was sent."""
    sent: Counter[Views] = Counter()
    writer = [EXAMPLE / "to_iceberg.py", TOPIC, bootstrap, "1000"]
    begin_ms = (int(time.time()) // 3600 - hours) * HOUR_MS
    async with Admin(bootstrap) as admin, Producer(bootstrap) as producer:
        await admin.create_topics([NewTopic(TOPIC, partitions=4)])
        for hour in range(hours):
            visits = asyncio.create_task(visit(producer, begin_ms + hour * HOUR_MS, seconds, sent))
            commits = await run(*writer, kill=True)
            say(f"hour {hour + 1}: {sent.total():,} views; writer killed after {commits} commits")
            await run(EXAMPLE / "report.py", TOPIC, report)
            await visits
    say(f"the writer runs to its end: {await run(*writer)} commits")
    await run(EXAMPLE / "report.py", TOPIC, report)
    return sent


def check(sent: Counter[Views], report: str) -> bool:
    """Compare table and report with what was sent."""
    # pyiceberg reads the environment when it is imported.
    from examples.warehouse.to_iceberg import open_table  # noqa: PLC0415

    table = open_table(TOPIC).scan().to_duckdb(TOPIC)
    counts = f'select count(*), count(distinct (partition, "offset")) from {TOPIC}'  # noqa: S608
    ((rows, different),) = table.sql(counts).fetchall()
    with duckdb.connect(report) as database:
        print(database.sql(REPORT))
        found = database.sql("select epoch_ms(hour), url, views from views").fetchall()
    counted = {(at_ms // HOUR_MS, url): views for at_ms, url, views in found}
    say(f"{sent.total():,} views sent, {rows:,} in the table, {rows - different} of them twice")
    return rows == different == sent.total() and counted == sent


def main() -> int:
    """Run the demonstration; 1 if a view is missing or counted twice."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quick", action="store_true", help="fewer and shorter hours")
    parser.add_argument(
        "--warehouse", metavar="URL", help="for the table's files: s3://BUCKET/PATH"
    )
    asked = parser.parse_args()
    hours, seconds = (2, 1) if asked.quick else (12, 4)
    try:
        say("starting three brokers")
        with (
            tempfile.TemporaryDirectory(prefix="ottla-warehouse-") as home,
            ClusterProcesses(start_timeout_s=120) as cluster,
        ):
            os.environ["PYICEBERG_CATALOG__DEFAULT__URI"] = f"sqlite:///{home}/catalog.db"
            os.environ["PYICEBERG_CATALOG__DEFAULT__WAREHOUSE"] = asked.warehouse or home
            report = f"{home}/report.duckdb"
            sent = asyncio.run(warehouse(cluster.bootstrap, report, hours, seconds))
            right = check(sent, report)
    except KeyboardInterrupt:
        print("\ndemo-warehouse: interrupted; what it started is gone", file=sys.stderr)
        return 130
    print("each view is there once" if right else "VIEWS ARE MISSING, OR THERE TWICE")
    return 0 if right else 1


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # ends all parts, as Ctrl-C does
    sys.exit(main())
