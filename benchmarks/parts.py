"""Where the time of ordinary traffic goes: the same load, with one part of the path removed.

``write.caching`` removes the journal and its syncs, and a single replica removes replication. With
both removed, what remains is the client protocol, validation and the log. The variants take turns.
"""

from collections import defaultdict
from collections.abc import Mapping
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from benchmarks.load import programs
from benchmarks.load.tool import Load
from benchmarks.peers.ordinary import BUSY, BUSY_PARTITIONS, MANY, MANY_PARTITIONS, PARTITIONS
from benchmarks.processes import cpu_s
from benchmarks.report import Figure
from benchmarks.sizes import Sizes
from benchmarks.systems.ottla_brokers import Ottla


class _Variant(NamedTuple):
    replicas: int
    configs: Mapping[str, str]


_CACHING: Final = {"write.caching": "true"}
_VARIANTS: Final = {
    "everything": _Variant(3, {}),
    "no syncs": _Variant(3, _CACHING),
    "no replication": _Variant(1, {}),
    "neither": _Variant(1, _CACHING),
}
_WORKLOADS: Final[Mapping[str, tuple[int, Mapping[str, object]]]] = {
    "lone": (PARTITIONS, {"clients": 1}),
    "waiting": (PARTITIONS, {"clients": 64}),
    "many": (MANY_PARTITIONS, {**MANY, "consumers": 2}),
    "busy": (BUSY_PARTITIONS, BUSY),
}
_UNITS: Final = {"p50": "ms, median", "brokers us": "µs of brokers' CPU per record"}


def measure(directory: Path, sizes: Sizes) -> list[Figure]:
    """Run each workload on each variant for ``sizes.seconds`` per round."""
    program = str(programs.build_applications(directory))
    rounds: defaultdict[tuple[str, str], list[float]] = defaultdict(list)
    with Ottla(directory, 3) as system:
        for workload, (partitions, flags) in _WORKLOADS.items():
            with ExitStack() as topics:
                loads = {
                    name: topics.enter_context(
                        system.topic(partitions, replicas=each.replicas, configs=each.configs)
                    )
                    for name, each in _VARIANTS.items()
                }
                for name, load in [*loads.items()] * sizes.rounds:
                    command = [program, *programs.flags({**flags, **_target(load, sizes)})]
                    figures = programs.run_windowed(command, partial(cpu_s, system.pids))
                    for figure, unit in _UNITS.items():
                        rounds[f"{workload}, {name}", unit].append(figures[figure])
    return [Figure(name=name, unit=unit, rounds=each) for (name, unit), each in rounds.items()]


def _target(load: Load, sizes: Sizes) -> dict[str, object]:
    return {
        "brokers": load.addresses,
        "topic": load.topic,
        "partitions": load.partitions,
        "lead-in": 0.5,
        "seconds": sizes.seconds,
    }
