"""The tables of the two scenarios, with several figures per row."""

import statistics
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from benchmarks.peers.results import KAFKA, OTTLA, Round, counted
from benchmarks.peers.table import doubt_mark, markdown, short
from benchmarks.sharing.catalogue import NEIGHBOURS, SHAPES, Cluster, neighbour_work, overload_work
from benchmarks.sharing.choices import PROBES

NEIGHBOUR_WORKS: Final = frozenset(
    neighbour_work(name, probe)
    for name in (*NEIGHBOURS, *(each.value for each in Cluster))
    for probe in PROBES
)
OVERLOAD_WORKS: Final = tuple(map(overload_work, SHAPES))

_LATENCY: Final = ("p50", "end-to-end p99")
_RATIO_GOALS: Final = {"write / alone": 2, "p99 / alone": 4}
_WRITE_GOALS: Final = {"median write ms": 100, "slowest write ms": 2_000}
_LOSSES: Final = (
    "writes unacknowledged",
    "sessions lost",
    "in-sync sets shrunk",
    "members that lost partitions",
    "jobs repeated",
)
_KEEPS_UP_PERCENT: Final = 90
_RECOVERED_RATIO: Final = 2
_WRITE_ROWS: Final = {
    "median / slowest write, ms": tuple(_WRITE_GOALS),
    "median write before / 10 s after, ms": ("median ms before", "median ms 10 s after"),
    "writes never acknowledged": ("writes unacknowledged",),
}
_OVERLOAD_ROWS: Final = {
    **{
        title + suffix: tuple(figure + suffix for figure in figures)
        for suffix in PROBES.values()
        for title, figures in _WRITE_ROWS.items()
    },
    "broker sessions lost / in-sync sets shrunk": ("sessions lost", "in-sync sets shrunk"),
    "consumers that lost partitions / received nothing": (
        "members that lost partitions",
        "consumers without a record",
    ),
    "records delivered, % of those written since the launch": ("delivered %",),
    "jobs per second / jobs repeated": ("jobs/s", "jobs repeated"),
    "a broker's memory before / at its peak, MB": ("MB before", "MB at peak"),
}


class _Medians:
    """The figures of one system at one work."""

    def __init__(self, rounds: Sequence[Round], work: str, system: str) -> None:
        self.rounds = counted(rounds, work, system)
        self.mark = doubt_mark(rounds, work, system)
        self.figures = {
            name: self._summary(name) for each in self.rounds[:1] for name in each.figures
        }

    def _summary(self, name: str) -> float:
        """A median would hide a loss in one round of three."""
        values = [each.figures[name] for each in self.rounds]
        return max(values) if name.startswith(_LOSSES) else statistics.median(values)

    def cell(self, *names: str, after: str = "") -> str:
        if not self.figures.keys() >= set(names):
            return ""
        return " / ".join(_rounded(self.figures[name]) for name in names) + after

    def above(self, goals: Mapping[str, float]) -> list[str]:
        return [name for name, goal in goals.items() if self.figures.get(name, 0) > goal]


def neighbours_table(rounds: Sequence[Round]) -> str:
    """Return Markdown, with a row per neighbour."""
    head = ["neighbour", f"{KAFKA}, ms", "Ottla, ms", "× alone", "`ottla.client`, ms", "× alone"]
    head += ["added CPU, %", "neighbour's rate", "... on Kafka", "goals: 2 / 4 × alone"]
    rows = []
    for name, title, unit in _neighbour_titles():
        work = neighbour_work(name, "kafka")
        kafka, ours = _Medians(rounds, work, KAFKA), _Medians(rounds, work, OTTLA)
        client = _Medians(rounds, neighbour_work(name, "ottla"), OTTLA)
        either = ours if ours.rounds else client
        cells = [kafka.cell(*_LATENCY, after=kafka.mark)]
        for each in (ours, client):
            cells += [each.cell(*_LATENCY, after=each.mark), each.cell(*_RATIO_GOALS)]
        cells += [either.cell("added CPU %"), _own_rate(either, unit)]
        missed = ours.above(_RATIO_GOALS)
        missed += [each + PROBES["ottla"] for each in client.above(_RATIO_GOALS)]
        is_judged = unit and either.rounds
        verdict = _verdict(missed, ours.mark + client.mark) if is_judged else ""
        rows.append([title, *cells, _own_rate(kafka, unit), verdict])
    return _without_blanks(head, rows)


def _own_rate(found: _Medians, unit: str) -> str:
    """Readers that fall behind are cheap neighbours, so the cell shows it."""
    percent = found.figures.get("delivered %", 100)
    note = f" (only {percent:.0f} % of the records)" if percent < _KEEPS_UP_PERCENT else ""
    return found.cell("own rate", after=f" {unit}/s{note}")


def _neighbour_titles() -> Iterator[tuple[str, str, str]]:
    for cluster in Cluster:
        yield cluster.value, f"**{cluster.value}**", ""
        for name, each in NEIGHBOURS.items():
            if each.cluster is cluster:
                yield name, f"`{name}`: {each.title}", each.unit


def overload_table(rounds: Sequence[Round]) -> str:
    """Return Markdown, with a column per shape and system."""
    columns = {
        (shape, system): _Medians(rounds, overload_work(shape), system)
        for shape in SHAPES
        for system in (OTTLA, KAFKA)
    }
    head = ["", *(f"`{shape}`, {system}{each.mark}" for (shape, system), each in columns.items())]
    rows = [
        [title, *(each.cell(*figures) for each in columns.values())]
        for title, figures in _OVERLOAD_ROWS.items()
    ]
    verdicts = (
        _overload_verdict(shape, each) if system == OTTLA and each.rounds else ""
        for (shape, system), each in columns.items()
    )
    rows.append(["goals", *verdicts])
    return _without_blanks(head, rows)


def _overload_verdict(shape: str, found: _Medians) -> str:
    limits: dict[str, float] = dict.fromkeys(_LOSSES, 0)
    if shape != "fivefold":
        limits |= _WRITE_GOALS | {"consumers without a record": 0}
    goals = {}
    for suffix in PROBES.values():
        normal_ms = _RECOVERED_RATIO * found.figures.get(f"median ms before{suffix}", 0)
        goals |= {name + suffix: limit for name, limit in limits.items()}
        goals[f"median ms 10 s after{suffix}"] = normal_ms
    return _verdict(found.above(goals), found.mark)


def _verdict(missed: Sequence[str], marks: str) -> str:
    if "‡" in marks:
        return "unknown"
    return f"**missed**: {'; '.join(missed)}" if missed else "met"


def _rounded(value: float) -> str:
    return short(round(value, 2 if abs(value) < 1 else 1 if abs(value) < 10 else 0))


def _without_blanks(head: list[str], rows: list[list[str]]) -> str:
    rows = [row for row in rows if any(row[1:])]
    used = [place for place in range(len(head)) if any(row[place] for row in rows)]
    return markdown([[line[place] for place in used] for line in (head, *rows)])
