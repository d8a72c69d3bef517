"""The table of the key benchmark, and its goals, which compare Ottla's figures with each other."""

import operator
import statistics
from collections.abc import Iterator, Sequence
from typing import Final

from benchmarks.manual import tables
from benchmarks.peers.results import ETCD, NATS, OTTLA, Round, counted
from benchmarks.peers.table import Row, doubt_mark, markdown, short

ONE_CLIENT: Final = {work: f"one client's {work}" for work in ("write", "append", "read")}
MANY_CLIENTS: Final = {work: f"64 clients' {work}" for work in ("write", "append")}
MILLION: Final = "one million keys"
TEN_MILLION: Final = "ten million keys"
FAILOVER: Final = "failover with keys"

_ROWS: Final = {
    "write": Row("one client: plain write, ms", ONE_CLIENT["write"], "p50"),
    "append": Row("... conditional append", ONE_CLIENT["append"], "p50"),
    "read": Row("... read", ONE_CLIENT["read"], "p50"),
    "writes": Row("64 clients: plain writes/s", MANY_CLIENTS["write"], "records/s"),
    "appends": Row("... conditional appends/s", MANY_CLIENTS["append"], "records/s"),
    "read 1": Row("one million keys: read, ms", MILLION, "p50"),
    "memory 1": Row("... largest node, MB", MILLION, "MB"),
    "first write": Row("... leader killed: first write, s", FAILOVER, "write s"),
    "first read": Row("... first read", FAILOVER, "read s"),
    "read 10": Row("ten million keys: read, ms", TEN_MILLION, "p50"),
    "memory 10": Row("... largest node, MB", TEN_MILLION, "MB"),
}
WORKS: Final = {row.work for row in _ROWS.values()}

_SCENARIO_OF: Final = {
    **dict.fromkeys(ONE_CLIENT.values(), "latency"),
    **dict.fromkeys(MANY_CLIENTS.values(), "rate"),
    MILLION: "size",
    FAILOVER: "failover",
}
FOR_MANUAL: Final = tables.Table(
    "keys",
    [tables.Column(system, system) for system in (OTTLA, ETCD, NATS)],
    [
        tables.Row(row.title, _SCENARIO_OF[row.work], row.work, row.figure)
        for row in _ROWS.values()
        if row.work != TEN_MILLION
    ],
)

_GOALS: Final = (
    ("conditional append / plain write", "append", "/", "write", "≤", 1.3),
    ("read / plain write", "read", "/", "write", "<", 1),
    ("conditional / plain rate", "appends", "/", "writes", "≥", 0.7),
    ("read, ten million / one million", "read 10", "/", "read 1", "≤", 1.5),
    ("MB, ten million - one million", "memory 10", "-", "memory 1", "≤", 50),
    ("s, first read - first write", "first read", "-", "first write", "≤", 1),
)
_OPERATORS: Final = {
    "/": operator.truediv,
    "-": operator.sub,
    "<": operator.lt,
    "≤": operator.le,
    "≥": operator.ge,
}


def table(rounds: Sequence[Round]) -> str:
    """Return Markdown, with the rows and columns that were measured."""
    versions = {each.system: each.version for each in rounds}
    systems = [system for system in (OTTLA, ETCD, NATS) if system in versions]
    lines = [["", *(f"{system} {versions[system]}" for system in systems)]]
    for row in _ROWS.values():
        cells = [_cell(rounds, row, system) for system in systems]
        if any(cells):
            lines.append([row.title, *cells])
    goals = [["Ottla", "measured", "goal"], *_verdicts(rounds)]
    return f"{markdown(lines)}\n{markdown(goals)}"


def _median(rounds: Sequence[Round], row: Row, system: str) -> float | None:
    values = [each.figures[row.figure] for each in counted(rounds, row.work, system)]
    return statistics.median(values) if values else None


def _cell(rounds: Sequence[Round], row: Row, system: str) -> str:
    median = _median(rounds, row, system)
    return "" if median is None else short(median) + doubt_mark(rounds, row.work, system)


def _verdicts(rounds: Sequence[Round]) -> Iterator[list[str]]:
    for title, one, operation, other, relation, goal in _GOALS:
        rows = _ROWS[one], _ROWS[other]
        medians = [_median(rounds, row, OTTLA) for row in rows]
        if None not in medians and medians[1]:  # a busy machine may finish nothing in a short run
            value = _OPERATORS[operation](*medians)
            verdict = "met" if _OPERATORS[relation](value, goal) else "**missed**"
            if any("‡" in doubt_mark(rounds, row.work, OTTLA) for row in rows):
                verdict = "unknown"
            yield [title, f"{value:.2f}", f"{relation} {goal:g}: {verdict}"]
