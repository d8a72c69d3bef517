"""The tables of a run.

The machine's speed drifts, so a ratio is taken within each round. Like a figure, it is then the
median of the rounds.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from statistics import median
from typing import Final, NamedTuple

from benchmarks.interfaces.catalogue import (
    BASE,
    PEER_TITLES,
    TITLES,
    WORKLOADS,
    Entrant,
    Row,
)
from benchmarks.load.programs import Figures
from benchmarks.peers.table import markdown, short
from benchmarks.peers.warmth import COMPILING_MAX

COLD: Final = " †"
COLD_NOTE: Final = "† The JVM was still compiling, so Kafka may be faster once it is warm."

Selection = Mapping[str, Sequence[Row]]
"""Rows by the name of their workload."""


class Verdict(NamedTuple):
    """One goal of one row."""

    row: str
    goal: str
    measured: str
    is_met: bool | None
    """``None`` unless both sides were measured."""


class Report:
    """The rounds of a plain or a secured cluster."""

    def __init__(self, selection: Selection, base_title: str) -> None:
        self._selection = selection
        self._base_title = base_title
        self.rounds: defaultdict[tuple[str, Entrant], list[Figures]] = defaultdict(list)

    def figure(self, workload: str, entrant: Entrant, name: str = "") -> str:
        """Return the median as text; empty if it was not measured."""
        values = self._values(workload, entrant, name)
        return short(median(values)) + self._mark(workload, entrant) if values else ""

    def table(self) -> str:
        """Return all rows in Markdown."""
        lines = [["row", "", "Ottla", "range", "brokers' µs per record", self._base_title, "peers"]]
        for name, rows in self._selection.items():
            workload = WORKLOADS[name]
            lines.append([f"**{workload.title}**, {workload.unit}", *[""] * 6])
            lines += [self._line(name, row) for row in rows]
        return markdown(lines)

    def verdicts(self) -> Iterator[Verdict]:
        """Judge every goal of the selected rows."""
        for name, rows in self._selection.items():
            for row in rows:
                ours, base, *_ = row.entrants
                title = f"{name}.{row.via}"
                goals = [(base, row.over_base)] if row.has_goal or self.rounds[name, base] else []
                goals += row.peer_goals.items()
                for other, least in goals:
                    ratio = self._ratio(name, ours, other)
                    goal = f"{least:g} times the speed of {self._title(other)}"
                    measured = "" if ratio is None else f"{ratio:.2f}{self._mark(name, other)}"
                    yield Verdict(title, goal, measured, None if ratio is None else ratio >= least)
                if row.ms_max:
                    times_ms = self._values(name, ours)
                    is_met = median(times_ms) < row.ms_max if times_ms else None
                    goal = f"under {row.ms_max:,} ms"
                    yield Verdict(title, goal, self.figure(name, ours), is_met)

    def _line(self, name: str, row: Row) -> list[str]:
        ours, base, *peers = row.entrants
        values = self._values(name, ours)
        compared = {other: self._compared(name, ours, other) for other in (base, *peers)}
        return [
            f"`{name}.{row.via}`",
            TITLES[row.via],
            self.figure(name, ours),
            f"{short(min(values))}–{short(max(values))}" if len(values) > 1 else "",
            self.figure(name, ours, "brokers us"),
            compared[base],
            "; ".join(f"{self._title(each)}: {compared[each]}" for each in peers if compared[each]),
        ]

    def _compared(self, name: str, ours: Entrant, other: Entrant) -> str:
        ratio = self._ratio(name, ours, other)
        return self.figure(name, other) + ("" if ratio is None else f" ({ratio:.2f})")

    def _mark(self, workload: str, entrant: Entrant) -> str:
        shares = self._values(workload, entrant, "compiling")
        return COLD if shares and median(shares) > COMPILING_MAX else ""

    def _title(self, other: Entrant) -> str:
        return self._base_title if other.system == BASE else PEER_TITLES[other]

    def _values(self, workload: str, entrant: Entrant, name: str = "") -> list[float]:
        name = name or WORKLOADS[workload].unit
        return [each[name] for each in self.rounds[workload, entrant] if name in each]

    def _ratio(self, workload: str, ours: Entrant, other: Entrant) -> float | None:
        """Return how many times as fast Ottla is."""
        sides = [self._values(workload, ours), self._values(workload, other)]
        if WORKLOADS[workload].unit == "ms":
            sides.reverse()
        ratios = [one / two for one, two in zip(*sides, strict=False) if two]
        return median(ratios) if ratios else None


def goals_table(verdicts: Iterable[Verdict]) -> str:
    """Return the verdicts in Markdown."""
    words = {True: "met", False: "**missed**", None: "not measured"}
    lines = [
        [f"`{row}`", goal, measured, words[is_met]] for row, goal, measured, is_met in verdicts
    ]
    return markdown([["row", "goal", "measured", ""], *lines])
