"""Pictures of the rounds. A system has the same colour in all; what is doubted has a ‡."""

import statistics
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Final

from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.patches import Patch
from matplotlib.ticker import LogLocator, NullLocator

from benchmarks.hosts import degraded
from benchmarks.peers import brokers
from benchmarks.peers.curve import RATES, work_at
from benchmarks.peers.results import KAFKA, NATS, OTTLA, SYNCED_KAFKA, SYSTEMS, Round, counted
from benchmarks.peers.table import SIZES, short
from benchmarks.report import percentile

_COLOURS: Final = {OTTLA: "#0072b2", KAFKA: "#e69f00", SYNCED_KAFKA: "#cc79a7", NATS: "#8c8c8c"}
_LABELS: Final = {KAFKA: "Kafka, default", SYNCED_KAFKA: "Kafka, flush.messages=1"}
_THROUGHPUT: Final = {
    "one produce": "Produce, one broker",
    "secure produce": "Produce with TLS, SCRAM, rules",
    "three produce": "Produce, three replicas",
    "one consume": "Consume, one broker",
    "secure consume": "Consume with TLS, SCRAM, rules",
}
_LATENCY: Final = {
    "paced": "Acknowledged, at 250 records/s",
    "end-to-end": "End to end, at 10,000 records/s",
}
_DEGRADED: Final = {
    degraded.work_of("disk-100ms", "kafka"): "Its syncs take 100 ms",
    degraded.work_of("link-200ms", "kafka"): "Its round trips take 200 ms",
}
_CURVE: Final = {"p50": "Median, ms", "p99": "p99, ms", "records/s": "Acknowledged records/s"}
_COST: Final = {"brokers us": "Records that are sent one by one, with three replicas"}
_WORKS_OF_FIGURE: Final = {
    **dict.fromkeys(_CURVE, tuple(map(work_at, RATES))),
    **dict.fromkeys(_COST, tuple(map(brokers.work_of, brokers.SIZES))),
}
"""The works of each panel that shows one figure of several. Every other panel shows one work."""


def draw(rounds: Sequence[Round], directory: Path) -> dict[str, str]:
    """Write every picture that has rounds, and return the titles by the names of the files."""
    rates, costs = partial(_bars, figure="MB/s"), partial(_bars, figure="ms/MB")
    drawn = {}
    for name, title, panels, paint in (
        ("throughput", "Throughput by record size, MB/s (more is better)", _THROUGHPUT, rates),
        ("latency", "Latency with three replicas, ms (less is better)", _LATENCY, _percentiles),
        ("failover", "Time without acknowledged writes, by round", {"failover": ""}, _time_lines),
        ("cpu", "CPU of all brokers, ms a megabyte (less is better)", _THROUGHPUT, costs),
        ("curve", "Latency and throughput by offered records/s", _CURVE, _by_rate),
        ("degraded", "Every write while one of three machines is slow", _DEGRADED, _over_time),
        ("brokers", "Cost per record by the number of brokers", _COST, _by_brokers),
    ):
        of_panel = {work: _of_panel(rounds, work) for work in panels}
        works = [work for work in panels if of_panel[work]]
        shown = [each for work in works for each in of_panel[work]]
        if not works:
            continue
        rows, columns = (len(works) + 2) // 3, min(3, len(works))
        picture = Figure(figsize=(10, 1.4 + 2.6 * rows), layout="constrained")
        picture.suptitle(title, fontweight="bold")
        for number, work in enumerate(works, 1):
            axes = picture.add_subplot(rows, columns, number)
            axes.set_title(panels[work], fontsize=11)
            axes.spines[["top", "right"]].set_visible(False)
            paint(axes, of_panel[work], work)
        keys = [Patch(color=_COLOURS[it], label=_LABELS.get(it, it)) for it in _systems(shown)]
        picture.legend(handles=keys, loc="outside lower center", ncols=4, frameon=False)
        picture.savefig(directory / f"benchmarks-{name}.png", dpi=110)
        drawn[f"benchmarks-{name}.png"] = title
    return drawn


def _of_panel(rounds: Sequence[Round], panel: str) -> list[Round]:
    works = _WORKS_OF_FIGURE.get(panel, panel)
    return [each for each in rounds if each.work.startswith(works)]


def _systems(rounds: Sequence[Round]) -> list[str]:
    return [system for system in SYSTEMS if any(each.system == system for each in rounds)]


def _mark(found: Round) -> str:
    return " ‡" if found.doubts else ""


def _bars(axes: Axes, rounds: Sequence[Round], work: str, *, figure: str) -> None:
    sizes = [size for size in SIZES if any(each.work == f"{work} {size}" for each in rounds)]
    systems = _systems(rounds)
    for group, size in enumerate(sizes):
        for number, system in enumerate(systems):
            if found := counted(rounds, f"{work} {size}", system):
                median = statistics.median(each.figures[figure] for each in found)
                place = group + (number - (len(systems) - 1) / 2) * 0.22
                bar = axes.barh(place, median, 0.2, color=_COLOURS[system])
                axes.bar_label(bar, [short(median) + _mark(found[0])], padding=3, fontsize=9)
    axes.set_yticks(range(len(sizes)), [SIZES[size] for size in sizes])
    axes.set(xticks=[], ylim=(len(SIZES) - 0.5, -0.5), xmargin=0.25)
    axes.spines["bottom"].set_visible(False)
    axes.spines["left"].set_bounds(-0.45, len(sizes) - 0.55)


def _percentiles(axes: Axes, rounds: Sequence[Round], work: str) -> None:
    """Draw the median of the rounds at each percentile, as the table has it."""
    one_in = [2 * 500 ** (step / 60) for step in range(61)]
    for system in _systems(rounds):
        found = counted(rounds, work, system)
        line = [
            statistics.median(percentile(each.curve, 100 - 100 / count) for each in found)
            for count in one_in
        ]
        axes.loglog(one_in, line, color=_COLOURS[system], linewidth=2.5)
        axes.text(one_in[-1], line[-1], _mark(found[0]), color=_COLOURS[system], va="center")
    axes.set_xticks([2, 10, 100, 1_000], ["median", "p90", "p99", "p99.9"])
    axes.set_xlim(2, 1_300)
    axes.yaxis.set_major_locator(LogLocator(subs=(1, 2, 5)))
    axes.yaxis.set_major_formatter("{x:g}")
    for axis in (axes.xaxis, axes.yaxis):
        axis.set_minor_locator(NullLocator())
    axes.grid(alpha=0.3)


def _by_rate(axes: Axes, rounds: Sequence[Round], figure: str) -> None:
    for system in _systems(rounds):
        points = {}
        for rate in RATES:
            if found := counted(rounds, work_at(rate), system):
                points[rate] = statistics.median(each.figures[figure] for each in found)
                axes.text(rate, points[rate], _mark(found[0]), color=_COLOURS[system])
        axes.loglog(list(points), list(points.values()), "o-", color=_COLOURS[system])
    axes.set_xticks(RATES, [f"{rate // 1_000}k" for rate in RATES], fontsize=8)
    axes.yaxis.set_major_locator(LogLocator(subs=(1, 3)))
    axes.yaxis.set_major_formatter(lambda value, _: short(value))
    for axis in (axes.xaxis, axes.yaxis):
        axis.set_minor_locator(NullLocator())
    axes.grid(alpha=0.3)


def _by_brokers(axes: Axes, rounds: Sequence[Round], figure: str) -> None:
    for system in _systems(rounds):
        points = {}
        for size in brokers.SIZES:
            if found := counted(rounds, brokers.work_of(size), system):
                points[size] = statistics.median(each.figures[figure] for each in found)
                label = f"{short(points[size])}{_mark(found[0])}\n"
                axes.text(size, points[size], label, ha="center", va="bottom")
        axes.plot(list(points), list(points.values()), "o-", color=_COLOURS[system])
    axes.set(xlabel="brokers on three servers", ylabel="CPU time of all brokers, µs")
    axes.set(xticks=brokers.SIZES, ylim=(0, 1.25 * axes.get_ylim()[1]))
    axes.grid(axis="y", alpha=0.3)


def _over_time(axes: Axes, rounds: Sequence[Round], work: str) -> None:
    """Draw the first round that counts. Ottla comes last, so that nothing hides its peaks."""
    shown = [counted(rounds, work, system)[0] for system in reversed(_systems(rounds))]
    for each in shown:
        times_s = degraded.due_times_s(each)
        axes.semilogy(times_s, each.curve, ".", color=_COLOURS[each.system], markersize=3.5)
        axes.text(times_s[-1], each.curve[-1], _mark(each), color=_COLOURS[each.system])
    fault_s = shown[0].figures["fault s"]
    axes.axvspan(0, fault_s, color="black", alpha=0.06, linewidth=0)
    for time_s, event in ((0, " fault starts"), (fault_s, " fault ends")):
        axes.axvline(time_s, color="black", linewidth=0.8)
        axes.text(time_s, 0.99, event, transform=axes.get_xaxis_transform(), va="top", fontsize=9)
    axes.set(xlabel="seconds since the fault started", ylabel="time to acknowledgement, ms")
    axes.set_ylim(1, max(10_000, *(3 * max(each.curve) for each in shown)))
    axes.yaxis.set_major_formatter("{x:,g}")
    axes.grid(axis="y", alpha=0.3)


def _time_lines(axes: Axes, rounds: Sequence[Round], _: str) -> None:
    lines = sorted(rounds, key=lambda each: SYSTEMS.index(each.system))
    for place, each in enumerate(lines):
        colour, outage_s = _COLOURS[each.system], each.figures["s"]
        axes.vlines(each.curve, place - 0.3, place + 0.3, color=colour)
        axes.hlines(place, 0, outage_s, color=colour, linestyle=":")
        axes.text(max(each.curve), place, f"  {outage_s:.2f} s{_mark(each)}", va="center")
    axes.axvline(0, color="black", linewidth=1)
    axes.set_yticks(range(len(lines)), [each.system for each in lines])
    axes.set_xlabel("seconds after kill -9 of the leader; a stroke for each acknowledged write")
    axes.set_xlim(right=axes.get_xlim()[1] * 1.1)
    axes.invert_yaxis()
