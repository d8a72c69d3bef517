"""Celery on Redis with ``appendfsync always``, on one Ottla broker, and on three; run it alone.

make bench-celery ROUNDS=3 SCALE=1 ONLY=sending|running BASE=COMMIT

docs/celery.md quotes its tables. The brokers take turns, each with a new worker per round.
:mod:`benchmarks.task_sending` measures the senders alone.
"""

import argparse
import signal
import sys
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final

from benchmarks import task_sending
from benchmarks.load import programs
from benchmarks.load.tool import BenchmarkError
from benchmarks.peers.bench import Bench
from benchmarks.peers.results import Results, Round, counted
from benchmarks.systems.ottla_brokers import Ottla
from benchmarks.systems.redis_server import Redis
from benchmarks.systems.system import System, addresses_of
from compat.verdict import NotAvailableError, SetupFailedError, status_of

_ROWS: Final = {
    "published alone/s": "tasks/s published by one thread",
    "published/s": "tasks/s published by 8 threads",
    "records/s": "tasks/s run by 4 processes",
    "late records/s": "... with `acks_late`",
    "p50": "ms from send to start at 50 tasks/s, median",
}


def measure(bench: Bench) -> None:
    """Record each broker's rounds under the heading of its column."""
    with ExitStack() as stack:
        redis = stack.enter_context(Redis(bench.directory, 1))
        entrants: list[tuple[str, System, str]] = [
            (f"Redis {redis.version}", redis, f"redis://{addresses_of(redis.ports)}")
        ]
        for heading, size in (("one Ottla broker", 1), ("three Ottla brokers", 3)):
            ottla = stack.enter_context(Ottla(bench.directory, size))
            entrants.append((heading, ottla, f"ottla://{addresses_of(ottla.peer_ports[:1])}"))
        for heading, system, url in bench.turns(entrants):
            flags = programs.flags({"broker": url, "seconds": bench.scale})
            meter = bench.quiet_meter(system)
            (figures,) = programs.run_rounds(
                [*system.python, "-m", "benchmarks.load.celery_tasks", *flags]
            )
            bench.record(heading, system, figures, meter.doubts())


def table(rounds: Sequence[Round]) -> list[list[str]]:
    """Return the cells, with a column per broker."""
    columns = {each.work: counted(rounds, each.work, each.system) for each in rounds}
    lines = [["", *columns], ["---", *["--:"] * len(columns)]]
    for figure, title in _ROWS.items():
        lines.append([title, *(task_sending.cell(found, figure) for found in columns.values())])
    return lines


def report(rounds: Sequence[Round], lines: Sequence[Sequence[str]]) -> str:
    """Return a table as Markdown, with the origin of its figures."""
    origin = f"commit `{rounds[0].commit}`" if rounds[0].commit else "a modified checkout"
    text = "".join(f"| {' | '.join(cells)} |\n" for cells in lines)
    return f"Measured by `make bench-celery` on {rounds[0].machine}, at {origin}.\n\n{text}"


def main() -> None:
    """Measure and report."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--scale", type=float, default=1.0, help="multiplies the number of tasks")
    parser.add_argument("--data", type=Path, help="a directory on the disk to measure")
    parser.add_argument("--only", choices=("sending", "running"))
    parser.add_argument("--base", default=task_sending.RELEASE, help="a commit or a directory")
    options = parser.parse_args()
    if options.rounds < 1 or options.scale < 0.01:
        parser.error("--rounds is 1 or more, --scale 0.01 or more")
    parts = {
        "sending": (partial(task_sending.measure, base=options.base), task_sending.table),
        "running": (measure, table),
    }
    for measure_part, table_of in [parts[options.only]] if options.only else parts.values():
        with tempfile.TemporaryDirectory(dir=options.data) as name:
            bench = Bench(
                directory=Path(name).resolve(),
                results=Results(Path(name) / "rounds"),
                kinds=(),
                rounds=options.rounds,
                scale=options.scale,
                warm_up_max_s=0,
                scenario="celery",
            )
            measure_part(bench)
            rounds = bench.results.read()
            print(report(rounds, table_of(rounds)), flush=True)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that brokers are ended
    try:
        main()
    except (NotAvailableError, SetupFailedError) as error:
        sys.exit(status_of(error))
    except BenchmarkError as error:
        sys.exit(str(error))
