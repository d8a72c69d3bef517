"""How does throughput grow from one broker to two and four, on one machine?

One producer, eight partitions with one replica each. It can grow only while cores and disk are to
spare, so the busy cores stand beside each figure, and what a core of the brokers achieves.
"""

import os
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from benchmarks.load.tool import BULK
from benchmarks.peers.bench import Meter
from benchmarks.report import Figure
from benchmarks.sizes import Sizes
from benchmarks.systems.ottla_brokers import Ottla

BROKERS: Final = (1, 2, 4)
PARTITIONS: Final = 8


def measure(directory: Path, sizes: Sizes) -> list[Figure]:
    """The three clusters take turns."""
    found = defaultdict(list)
    with ExitStack() as running:
        clusters = [running.enter_context(Ottla(directory, size)) for size in BROKERS]
        for cluster in clusters * sizes.rounds:
            found[cluster.size].append(_round(cluster, sizes.seconds))
    figures = []
    for size, rounds in found.items():
        rates, cores, rates_of_core = zip(*rounds, strict=True)
        brokers = f"{size} brokers" if size > 1 else "1 broker"
        figures += [
            Figure(name=f"{brokers}: produce 1 KB records, synced", unit="MB/s", rounds=rates),
            Figure(name="... brokers and client keep busy", unit="cores", rounds=cores),
            Figure(name="... for a second of the brokers' CPU", unit="MB", rounds=rates_of_core),
        ]
    return figures


def _round(cluster: Ottla, seconds: float) -> tuple[float, float, float]:
    with cluster.topic(PARTITIONS, record_bytes=1_000, replicas=1) as plain:
        load = plain.using(BULK)
        load.produce(seconds=seconds / 5)  # warms up, while the last round's topic is deleted
        os.sync()
        meter = Meter(cluster)
        moved = load.produce(seconds=seconds)
        cores = (meter.brokers_s() + meter.client_s()) / meter.seconds()
        return moved.megabytes / moved.seconds, cores, moved.megabytes / meter.brokers_s()
