"""How fast records go in and out through Kafka's protocol, and what the machine allows at best.

The client is librdkafka without a binding (:mod:`benchmarks.load.tool`). Beside each figure stands
what it reaches with :mod:`benchmarks.bare_broker`. Each broker is a process of its own with its
data on a real disk, synced before every acknowledgement (``acks=all``).
"""

from collections import defaultdict
from pathlib import Path
from typing import Final

from benchmarks.load.tool import BULK
from benchmarks.processes import cpu_s
from benchmarks.report import Figure
from benchmarks.systems.bare_brokers import BareBrokers
from benchmarks.systems.ottla_brokers import Ottla

PARTITIONS: Final = 4
RECORDS: Final = 4_000_000
ROUNDS: Final = 4

_WORKS: Final = {
    "produce": ("Produce through Kafka's protocol, 100-byte records, acks=all, synced", 1_500_000),
    "consume": ("Fetch of the same", 3_000_000),
}


def measure(directory: Path) -> list[Figure]:
    """Produce to topics of their own and read them back, in turns; the first round warms up."""
    rates, costs = defaultdict(list), defaultdict(list)
    with Ottla(directory, 1) as ottla, BareBrokers(directory, 1) as bare:
        for system in (ottla, bare) * (1 + ROUNDS):
            with system.topic(PARTITIONS) as plain:
                load = plain.using(BULK)
                for work, move in zip(_WORKS, (load.produce, load.consume), strict=True):
                    began_s = cpu_s(system.pids)
                    moved = move(records=RECORDS)
                    rates[system, work].append(moved.records_per_s)
                    costs[system, work].append(
                        (cpu_s(system.pids) - began_s) / moved.megabytes * 1e3
                    )
    return [
        figure
        for work, (name, goal) in _WORKS.items()
        for figure in (
            Figure(name=name, unit="records/s", rounds=rates[ottla, work][1:], goal=goal),
            Figure(name="... the machine's limit", unit="records/s", rounds=rates[bare, work][1:]),
            Figure(name="... CPU time of the broker", unit="ms/MB", rounds=costs[ottla, work][1:]),
        )
    ]
