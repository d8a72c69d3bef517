"""The rate and the delay of ``ottla connect load``; it takes under two minutes.

    python -m benchmarks.loader

Three brokers, a worker and one PostgreSQL server with both databases share this machine, and that
server does not sync. The rate is that of loading a captured table, from its first rows in the
destination to its last. The delay is from a change in the source to its row in the destination, at
500 transactions per second. Then ``ottla connect verify`` compares a million equal rows, most of
which are added to both databases directly.
"""

import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

import psycopg

from benchmarks.machine import describe
from compat.connect_jars import ensure_connect
from compat.installation import ROOT
from compat.suites.connect import worker
from ottla.testing.cluster_processes import ClusterProcesses

sys.path.append(str(ROOT / "examples" / "drills" / "cdc"))
from database import postgres

ROWS: Final = 200_000
CHANGES_PER_S: Final = 500
CHANGES: Final = 7_500
RATE_GOAL: Final = 10_000
DELAY_GOAL_S: Final = 5
COMPARED_ROWS: Final = 1_000_000
COMPARISON_GOAL_S: Final = 30

_PATIENCE_S: Final = 60
_LOOK_EVERY_S: Final = 0.1
_TABLE: Final = """
CREATE TABLE orders (id bigint PRIMARY KEY, customer int, total numeric(12,2), state text,
  note text, changed timestamptz);
INSERT INTO orders SELECT n, n % 1000, n / 7.0, 'new', md5(n::text), now()
  FROM generate_series(1, {rows}) n"""
_MORE_ROWS: Final = """
INSERT INTO orders SELECT n, mod(n, 1000), n / 7.0, 'new', md5(n::text), '2026-01-31 12:00Z'
  FROM generate_series((SELECT count(*) + 1 FROM orders), %s) n"""
_LOADED: Final = """
SELECT sum(value::bigint) FROM ottla.loads, jsonb_each_text(offsets)"""


def _until(database: psycopg.Connection, query: str, least: int) -> float:
    """Return the time at which a query's number has reached ``least``."""
    deadline_s = time.monotonic() + _PATIENCE_S
    while time.monotonic() < deadline_s:
        with suppress(psycopg.errors.UndefinedTable):
            if (database.execute(query).fetchall()[0][0] or 0) >= least:
                return time.monotonic()
        time.sleep(_LOOK_EVERY_S)
    raise TimeoutError(f"{query} stayed below {least}")


def _rate(destination: psycopg.Connection, rows: int) -> float:
    count = "SELECT count(*) FROM orders"
    first_s = _until(destination, _LOADED, 1)
    before: int = destination.execute(count).fetchall()[0][0]
    _until(destination, _LOADED, rows)  # cheaper than counting, but offsets include markers
    return (rows - before) / (_until(destination, count, rows) - first_s)


def _delays_s(
    source: psycopg.Connection, destination: psycopg.Connection, count: int
) -> list[float]:
    """Change rows steadily, and sample how long the oldest unloaded change has waited."""
    destination.execute("ANALYZE orders")
    start_s = time.monotonic()
    changed_at_s: list[float] = []

    def change() -> None:
        for number in range(count):
            time.sleep(max(0, start_s + number / CHANGES_PER_S - time.monotonic()))
            source.execute("UPDATE orders SET state = 'paid' WHERE id = %s", [number + 1])
            changed_at_s.append(time.monotonic())

    oldest = "SELECT min(id) - 1 FROM orders WHERE state = 'new' AND id > %s"
    delays_s, loaded = [], 0
    with ThreadPoolExecutor(1) as pool:
        changing = pool.submit(change)
        while loaded < count and time.monotonic() < start_s + _PATIENCE_S:
            ((loaded,),) = destination.execute(oldest, [loaded], prepare=False)
            if loaded < len(changed_at_s):
                delays_s.append(time.monotonic() - changed_at_s[loaded])
            time.sleep(_LOOK_EVERY_S)
        changing.result()
    print(f"changes: {count / (changed_at_s[-1] - start_s):,.0f} per second")
    return delays_s


@contextmanager
def _running(rows: int) -> Iterator[tuple[str, dict[str, str]]]:
    """Yield the server's address without a database, and the environment for commands."""
    with tempfile.TemporaryDirectory() as directory, postgres() as server:
        server.run(f"CREATE DATABASE warehouse; {_TABLE.format(rows=rows)}")
        with (
            ClusterProcesses() as cluster,
            worker(cluster.kafka_bootstrap, Path(directory)) as environment,
        ):
            yield server.address.rpartition("/")[0], environment


def _comparison_s(
    databases: Sequence[psycopg.Connection], environment: Mapping[str, str], rows: int
) -> float:
    _connect(environment, "pause", "shop")
    for each in databases:
        each.execute(_MORE_ROWS, [rows])
    start_s = time.monotonic()
    _connect(environment, "verify", "load")
    return time.monotonic() - start_s


def _connect(environment: Mapping[str, str], *words: str) -> None:
    subprocess.run([sys.executable, "-m", "ottla", "connect", *words], env=environment, check=True)


def measure(rows: int, changes: int, compared_rows: int) -> tuple[float, list[float], float]:
    """Return the rows loaded per second, samples of the changes' delay, and a comparison's time."""
    ensure_connect(os.environ, print)
    with (
        _running(rows) as (server, environment),
        psycopg.connect(f"{server}/postgres", autocommit=True) as source,
        psycopg.connect(f"{server}/warehouse", autocommit=True) as destination,
    ):
        _connect(environment, "add", "shop", "--from", f"{server}/postgres", "--wait")
        _connect(environment, "load", "load", "--connector", "shop", "--to", f"{server}/warehouse")
        rate, delays_s = _rate(destination, rows), _delays_s(source, destination, changes)
        return rate, delays_s, _comparison_s((source, destination), environment, compared_rows)


def main() -> int:
    """Print the figures; fail if one misses its goal."""
    print(describe())
    rate, delays_s, comparison_s = measure(ROWS, CHANGES, COMPARED_ROWS)
    print(f"loading: {rate:,.0f} rows per second (goal: {RATE_GOAL:,})")
    median_s, longest_s = statistics.median(delays_s), max(delays_s)
    print(f"delay: median {median_s:.1f} s, longest {longest_s:.1f} s (goal: {DELAY_GOAL_S} s)")
    print(f"comparison: {comparison_s:.1f} s (goal: {COMPARISON_GOAL_S} s)")
    return int(rate < RATE_GOAL or longest_s > DELAY_GOAL_S or comparison_s > COMPARISON_GOAL_S)


if __name__ == "__main__":
    sys.exit(main())
