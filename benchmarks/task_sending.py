"""What sending a task costs a web process: Celery and Django, two versions of Ottla, and Redis.

Both versions of the client send to the same three brokers. Each turn is a new process.
"""

import statistics
from collections.abc import Sequence
from typing import Final

from benchmarks.compare.versions import ottla_of
from benchmarks.load import programs
from benchmarks.load.programs import Figures
from benchmarks.peers.bench import Bench
from benchmarks.peers.results import Round, counted
from benchmarks.peers.table import short
from benchmarks.systems.redis_server import Redis, RedisInMemory
from benchmarks.systems.system import addresses_of
from compat.installation import ROOT

RELEASE: Final = "fe819987"
"""Version 0.4.0, the last one that sends through a background thread."""

_TASKS: Final = 400
_COLUMNS: Final = {
    "first ms": "CPU ms until the first task",
    "task ms": "CPU ms per task",
    "p50": "latency in ms, median",
    "threads": "threads",
    "processes": "processes",
}


def measure(bench: Bench, base: str) -> None:
    """Record each sender's rounds under the title of its row."""
    new = ottla_of("new", str(ROOT), None, bench.directory)
    old = ottla_of("base", base, None, bench.directory)
    with (
        new(bench.directory, 3) as ottla,
        Redis(bench.directory, 1) as synced,
        RedisInMemory(bench.directory, 1) as unsynced,
    ):
        url = f"ottla://{addresses_of(ottla.peer_ports[:1])}"
        both = [
            ("without a broker", ottla, new, "memory://"),
            ("on Ottla", ottla, new, url),
            (f"on Ottla {'0.4.0' if base == RELEASE else base}", ottla, old, url),
        ]
        redis = [
            (title, system, new, f"redis://{addresses_of(system.ports)}")
            for title, system in (
                ("on Redis", unsynced),
                ("on Redis, `appendfsync always`", synced),
            )
        ]
        entrants = [("Celery", *each) for each in both + redis] + [
            ("Django", *each) for each in both
        ]
        for framework, _, _, version, target in entrants:  # creates the queues, and bytecode
            _send(version.python, framework, target, 1)
        for framework, title, system, version, target in bench.turns(entrants):
            meter = bench.quiet_meter(system)
            figures = _send(version.python, framework, target, int(_TASKS * bench.scale))
            bench.record(f"{framework} {title}", system, figures, meter.doubts())


def _send(python: Sequence[str], framework: str, url: str, count: int) -> Figures:
    command = [*python, "-m", "benchmarks.load.task_sender", framework.lower(), url, str(count)]
    return programs.run_rounds(command)[0]


def table(rounds: Sequence[Round]) -> list[list[str]]:
    """Return the cells, with a row per sender."""
    lines = [["", *_COLUMNS.values()], ["---", *["--:"] * len(_COLUMNS)]]
    for work, system in dict.fromkeys((each.work, each.system) for each in rounds):
        lines.append([work, *(cell(counted(rounds, work, system), each) for each in _COLUMNS)])
    return lines


def cell(rounds: Sequence[Round], figure: str) -> str:
    """Return the median, with the lowest and the highest round if they differ."""
    values = [each.figures[figure] for each in rounds]
    spread = f" ({short(min(values))} – {short(max(values))})" * (min(values) < max(values))
    return short(statistics.median(values)) + spread + " (disturbed)" * bool(rounds[0].doubts)
