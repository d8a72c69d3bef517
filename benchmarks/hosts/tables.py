"""The tables of ``degraded`` and ``distance``."""

import itertools
import statistics
from collections.abc import Sequence
from typing import Final

from benchmarks.hosts import degraded, distance
from benchmarks.hosts.faults import TRIALS
from benchmarks.load.tenants.probes import PROBES
from benchmarks.peers.results import OTTLA, SYSTEMS, Round, counted
from benchmarks.peers.table import Row, doubt_mark, markdown, short

DEGRADED_WORKS: Final = [degraded.work_of(*each) for each in itertools.product(TRIALS, PROBES)]

_COLUMNS: Final = {
    "healthy p90": ("healthy p90, ms", None),
    "degraded p90": ("degraded p90, ms", None),
    "degraded / healthy": ("ratio", 2),
    "slowest at onset": ("slowest at the onset, ms", 5_000),
    "return p99": ("p99 during the return, ms", 100),
    "return s": ("return, s", None),
    "demotions": ("demotions", None),
    "unfinished": ("failed or unfinished", None),
    "not once": ("acknowledged, but not in the log once", 0),
}
"""The title and the goal of each figure."""
_PACED_GOALS: Final = {(0.5, 10): 1.7, (30, 3): 1.2}


def _demotions(work: str) -> Row:
    return Row("demotions", work, "demotions", goal=0)


def _round_trip_rows(round_trip_ms: float, sync_ms: float) -> Sequence[Row]:
    work, goal = (
        distance.work_of(round_trip_ms, sync_ms),
        _PACED_GOALS.get((round_trip_ms, sync_ms)),
    )
    return (
        Row("a lone write, median", work, "lone p50"),
        Row(f"at {distance.RATE} writes/s, median", work, "p50"),
        Row("... p99", work, "p99"),
        Row("... median / a lone write's", work, "paced / lone", goal=goal),
        _demotions(work),
    )


DISTANCE: Final = {
    **{
        f"{distance.work_of(*each).capitalize()}; latency in ms": _round_trip_rows(*each)
        for each in (distance.ZONES, *distance.SLOWER)
    },
    f"Bulk writes from {distance.FAR_MS} ms away": (
        Row("librdkafka, MB/s", distance.FAR_CLIENTS, "librdkafka MB/s"),
        Row("`ottla.client`, MB/s", distance.FAR_CLIENTS, "ottla.client MB/s"),
        Row(
            "... / librdkafka",
            distance.FAR_CLIENTS,
            "ottla.client / librdkafka",
            goal=0.8,
            is_rate=True,
        ),
        _demotions(distance.FAR_CLIENTS),
    ),
    f"{distance.MANY_PARTITIONS} partitions, {distance.SYNCS_PER_S} syncs/s; slowest write in ms": (
        Row("a broker dies during their creation", distance.SLOW_DISKS, "creation ms", goal=1_000),
        Row("a broker returns", distance.SLOW_DISKS, "return ms", goal=1_000),
        _demotions(distance.SLOW_DISKS),
    ),
}


def degraded_table(rounds: Sequence[Round]) -> str:
    """Return a row per fault, probe and system. Ottla's figures that miss a goal are bold."""
    lines = [["fault, probe", "system", *(title for title, _ in _COLUMNS.values())]]
    goals = ("" if goal is None else f"≤ {goal:,}" for _, goal in _COLUMNS.values())
    lines.append(["goal", "", *goals])
    for work, system in itertools.product(DEGRADED_WORKS, SYSTEMS):
        if found := counted(rounds, work, system):
            cells = [work, f"{system}{doubt_mark(rounds, work, system)}"]
            for figure, (_, goal) in _COLUMNS.items():
                summary = max if figure in ("unfinished", "not once") else statistics.median
                value = summary(each.figures[figure] for each in found)
                is_missed = system == OTTLA and goal is not None and value > goal
                cells.append(f"**{short(value)}**" if is_missed else short(value))
            lines.append(cells)
    return markdown(lines)
