"""A table: a row for each work, a column for each system."""

import statistics
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from benchmarks.peers.results import KAFKA, LIMIT, NATS, OTTLA, SYSTEMS, Round, counted
from benchmarks.systems.kafka_protocol import RULES

SIZES: Final = {100: "100 B", 1_000: "1 KB", 10_000: "10 KB"}


@dataclass(frozen=True, slots=True)
class Row:
    """One figure of one work."""

    title: str
    work: str
    figure: str
    goal: float | None = None
    """Of Ottla's figure."""
    ratio: float | None = None
    """Goal of Ottla's figure divided by Apache Kafka's."""
    is_rate: bool = False
    """Whether more is better, as it is of ``records/s``."""


Sections = Mapping[str, Sequence[Row]]
"""Rows by the title of their section."""


def _rates(title: str, work: str, ratio: float | None = None) -> Iterator[Row]:
    for size, name in SIZES.items():
        goal = ratio if size <= 1_000 else None
        yield Row(f"{title} {name}", f"{work} {size}", "records/s", ratio=goal)


def _latencies(title: str, work: str, *ratios: float | None) -> Iterator[Row]:
    titles = {"p50": f"{title}, median", "p99": "... p99", "p99.9": "... p99.9"}
    for (figure, name), ratio in zip(titles.items(), ratios, strict=True):
        yield Row(name, work, figure, ratio=ratio)


SECTIONS: Final[Sections] = {
    "One broker, records/s": (
        *_rates("produce", "one produce", 1.6),
        *_rates("consume", "one consume", 1.3),
    ),
    f"One broker with TLS, SCRAM and {RULES:,} rules, records/s": (
        *_rates("produce", "secure produce"),
        *_rates("consume", "secure consume"),
    ),
    "Three replicas, records/s": (
        *_rates("produce", "three produce", 1.6),
        *_rates("... Ottla with `write.caching`,", "three cached", 1.9),
    ),
    "Three replicas, latency in ms": (
        *_latencies("acknowledged, one record at a time", "one-by-one", 0.8, 0.8, 0.8),
        *_latencies("acknowledged at 250 records/s", "paced", None, None, None),
        *_latencies("end to end at 10,000 records/s", "end-to-end", 0.5, 0.25, None),
    ),
    "CPU of all brokers, ms for a megabyte of 1 KB records": (
        Row("one broker, produce", "one produce 1000", "ms/MB"),
        Row("... with TLS, SCRAM and rules", "secure produce 1000", "ms/MB"),
        Row("one broker, consume", "one consume 1000", "ms/MB"),
        Row("... with TLS, SCRAM and rules", "secure consume 1000", "ms/MB"),
        Row("three replicas, produce", "three produce 1000", "ms/MB", goal=7),
    ),
    f"Authorization with {RULES:,} rules, % of the broker's CPU for a produce": (
        Row("batches of 16 KiB", "authorization batches", "%", goal=2),
        Row("one record at a time", "authorization one-by-one", "%", goal=2),
        Row("one record a request, 100 under way", "authorization pipelined", "%", goal=2),
    ),
    "Three brokers": (
        Row("`kill -9` of a leader until a write is acknowledged, s", "failover", "s", goal=0.4),
        Row("start, s", "start", "s", goal=1.2),
        Row("memory of one, idle after the start, MB", "idle", "MB", goal=60),
        Row("... with libraries that they share divided among them", "idle", "proportional MB"),
    ),
}


def table(rounds: Sequence[Round], sections: Sections) -> str:
    """Return Markdown, with the rows and columns that there are rounds of."""
    versions = {each.system: each.version for each in rounds}
    systems = [system for system in (*SYSTEMS, LIMIT) if system in versions]
    head = ["", *(f"{system} {versions[system]}".strip() for system in systems), "Ottla / Kafka"]
    head.append("goal")
    lines = [head]
    for title, rows in sections.items():
        measured = [row for row in rows if any(each.work == row.work for each in rounds)]
        if measured:
            lines.append([f"**{title}**", *[""] * (len(head) - 1)])
            lines += [_cells(row, rounds, systems) for row in measured]
    return markdown(lines)


def markdown(lines: Sequence[Sequence[str]]) -> str:
    """Return a table of a head and rows; all columns but the first are aligned to the right."""
    head, *rows = lines
    rule = ["---", *["--:"] * (len(head) - 1)]
    return "".join(f"| {' | '.join(cells)} |\n" for cells in (head, rule, *rows))


def doubt_mark(rounds: Sequence[Round], work: str, system: str) -> str:
    """Return the mark of a figure for which some rounds, or all, are doubted."""
    doubts = [each.doubts for each in rounds if (each.work, each.system) == (work, system)]
    return "" if not any(doubts) else " ‡" if all(doubts) else " †"


def short(value: float) -> str:
    """Return three digits."""
    value = float(f"{value:.3g}")
    if value >= 1e6:
        return f"{value / 1e6:g} M"
    return f"{value / 1e3:g} k" if value >= 1e4 else f"{value:,g}"


def _cells(row: Row, rounds: Sequence[Round], systems: Sequence[str]) -> list[str]:
    cells, medians, marks = [row.title], {}, {}
    for system in systems:
        # These never sync, so they have one figure for both.
        work = row.work.replace("cached", "produce") if system in (KAFKA, NATS) else row.work
        found = counted(rounds, work, system)
        if not found or row.figure not in found[0].figures:
            cells.append("")
            continue
        values = [each.figures[row.figure] for each in found]
        medians[system] = statistics.median(values)
        marks[system] = doubt_mark(rounds, work, system)
        spread = f" ({short(min(values))} – {short(max(values))})" if len(values) > 1 else ""
        cells.append(f"{short(medians[system])}{spread}{marks[system]}")
    ratio = medians[OTTLA] / medians[KAFKA] if OTTLA in medians and medians.get(KAFKA) else None
    cells.append("" if ratio is None else f"{ratio:.2f}{max(marks[OTTLA], marks[KAFKA])}")
    is_doubted = "‡" in (marks.get(OTTLA, "") if row.ratio is None else cells[-1])
    return [*cells, _verdict(row, medians.get(OTTLA), ratio, is_doubted=is_doubted)]


def _verdict(row: Row, figure: float | None, ratio: float | None, *, is_doubted: bool) -> str:
    goal, value, unit = (row.goal, figure, "") if row.ratio is None else (row.ratio, ratio, " ×")
    if goal is None or value is None:
        return ""
    is_rate = row.is_rate or row.figure == "records/s"
    sign, is_met = ("≥", value >= goal) if is_rate else ("≤", value <= goal)
    verdict = "unknown" if is_doubted else "met" if is_met else "**missed**"
    return f"{sign} {goal:g}{unit}: {verdict}"
