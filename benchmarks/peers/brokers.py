"""What more brokers, and more load on the same brokers, cost. Only Ottla is measured.

All brokers share this machine's cores. So the rate shows nothing of a real cluster, but the CPU
time per record does: if it stayed the same, twice the brokers on twice the cores would carry twice
as much.
"""

import re
import time
from collections.abc import Iterator
from functools import partial
from typing import Final
from urllib.request import urlopen

from benchmarks.peers.bench import Bench
from benchmarks.peers.ordinary import PARTITIONS, franz_go
from benchmarks.peers.table import Row, Sections
from benchmarks.systems.ottla_brokers import Ottla
from ottla.common.metrics.load import LOAD_WINDOW_MS

SIZES: Final = (3, 6, 12, 24)
SERVERS: Final = 3
CLIENTS_PER_BROKER: Final = 21
PARTITIONS_PER_BROKER: Final = 8

RATES: Final = (30, 300, 1_000, 3_000, 0)
"""Records per second of all clients; 0 is as many as they can send."""
PACED_CLIENTS: Final = 64

_IDLE_S: Final = 5.0
_SHARING_CORES: Final = {
    "auto.broker.demotion.enable": "false",
    "broker.session.timeout.ms": 20_000,
}
"""Brokers that wait for two shared cores are neither degraded nor dead."""

_BY_SIZE: Final = {
    "brokers us": "brokers' CPU per record, µs",
    "syncs": "syncs per record",
    "records/s": "records/s",
    "idle %": "an idle broker's CPU, % of a core",
}
_BY_RATE: Final = {
    "records/s": "records/s",
    "cores": "cores used by all brokers",
    "p50": "median latency, ms",
    "busy %": "the busiest broker is busy, %",
    "load %": "its load, %",
}


def work_of(size: int) -> str:
    """Return the name under which the rounds with that many brokers are recorded."""
    return f"{size} brokers"


SECTIONS: Final[Sections] = {
    **{
        title: [Row(f"{size} brokers", work_of(size), figure) for size in SIZES]
        for figure, title in _BY_SIZE.items()
    },
    **{
        f"three brokers: {title}": [
            Row(f"{rate:,} records/s" if rate else "unlimited", f"sizing {rate}", figure)
            for rate in RATES
        ]
        for figure, title in _BY_RATE.items()
    },
}


def on_three_servers(bench: Bench) -> None:
    """Measure one consumer, with waiting clients and partitions in proportion to the brokers."""
    for size in SIZES:
        flags = {"clients": CLIENTS_PER_BROKER * size, "consumers": 1, "lead-in": size / 4 + 1}
        run = franz_go(bench, flags | {"seconds": 4})
        for system in _clusters(bench, size):
            with bench.attempt(system.name), system.topic(PARTITIONS_PER_BROKER * size) as load:
                meter = bench.quiet_meter(system)
                time.sleep(_IDLE_S * bench.scale)
                idle = {"idle %": 100 * meter.brokers_s() / meter.seconds() / size}
                for _ in bench.turns([system]):
                    meter, (syncs, records) = bench.quiet_meter(system), _syncs_and_records(system)
                    figures, after = run(system, load), _syncs_and_records(system)
                    figures["syncs"] = (after[0] - syncs) / max(1, after[1] - records)
                    bench.record(work_of(size), system, figures | idle, meter.doubts())


def at_rising_rates(bench: Bench) -> None:
    """Send single records to one consumer, for as long as a broker takes to measure its load."""
    for system in bench.systems(SERVERS, of=Ottla):
        assert isinstance(system, Ottla)
        with bench.attempt(system.name), system.topic(PARTITIONS) as load, system.admin() as admin:
            for rate in RATES:
                flags = {"clients": PACED_CLIENTS, "rate": rate, "linger-ms": 0, "consumers": 1}
                meter = bench.quiet_meter(system)
                figures = franz_go(bench, flags | {"seconds": LOAD_WINDOW_MS / 1000})(system, load)
                loads = [admin.describe_broker(each).load for each in range(system.size)]
                figures["cores"] = figures["records/s"] * figures["brokers us"] / 1e6
                figures["busy %"] = 100 * max(each.busy_share for each in loads if each)
                figures["load %"] = 100 * max(each.needed_share for each in loads if each)
                bench.record(f"sizing {rate}", system, figures, meter.doubts())


def _clusters(bench: Bench, size: int) -> Iterator[Ottla]:
    def start(kind: type[Ottla]) -> Ottla:
        system = kind(bench.directory, size)
        system.settings |= _SHARING_CORES
        system.racks = [f"server-{each % SERVERS}" for each in range(size)]
        return system

    for kind in bench.kinds:
        if issubclass(kind, Ottla):
            with bench.attempt(kind.name):
                yield bench.keep((size, SERVERS), kind, partial(start, kind))


def _syncs_and_records(system: Ottla) -> tuple[float, float]:
    """Return the totals of all brokers."""
    text = ""
    for host, port in zip(system.hosts, system.http_ports, strict=True):
        with urlopen(f"http://{host}:{port}/metrics", timeout=30) as response:
            text += response.read().decode()

    def total(name: str) -> float:
        return sum(map(float, re.findall(rf"(?m)^{name}\S* (\S+)$", text)))

    return total("ottla_flush_seconds_count"), total("ottla_produced_records_total")
