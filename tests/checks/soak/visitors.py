"""Check that one broker's memory levels off while clients, users and topics come and go.

    make visitors

This is the soak test with only its visits (visits.py), on one secured broker. They come so fast,
and the broker's bounds are so small (small_bounds.py), that all caches are full after the first
third of an hour. The peak of the last third may then exceed that of the middle third by 0.5 MB,
which is 170 bytes per visit.

It needs half a core, so it can run beside other work. Its samples are in build/visitors.
"""

import argparse
import asyncio
import shutil
import signal
import sys
import time
from collections import defaultdict
from typing import Final, TextIO

from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.soak.deployment import Site, prepare
from tests.checks.soak.measurements import DESCRIPTORS, MEMORY, THREADS, Series, judge, measure
from tests.checks.soak.small_bounds import copy_with_small_bounds
from tests.checks.soak.visits import visit
from tests.support.repository import ROOT

OUTPUT: Final = ROOT / "build" / "visitors"
MINUTES: Final = 60
VISIT_INTERVAL_S: Final = 0.4
VISITORS: Final = 4
"""Visits that may be under way at once."""
SAMPLE_INTERVAL_S: Final = 10
JUDGED: Final = {
    MEMORY: MEMORY._replace(tolerance=0.5),
    DESCRIPTORS: DESCRIPTORS,
    THREADS: THREADS,
}


async def run(cluster: ClusterProcesses, minutes: float, samples: TextIO) -> Series:
    (broker,) = cluster.brokers
    ports = [broker.http_port]
    site = Site(cluster.data_directory, cluster.bootstrap, cluster.kafka_bootstrap, ports)
    series: Series = defaultdict(list)
    began_s, numbers = time.monotonic(), iter(range(int(minutes * 60 / VISIT_INTERVAL_S)))
    visits = 0

    async def visitor() -> None:
        nonlocal visits
        for number in numbers:
            await asyncio.sleep(began_s + number * VISIT_INTERVAL_S - time.monotonic())
            await visit(site, number)
            visits += 1

    print("minute,visits,measure,value", file=samples)
    async with site.admin:
        visitors = asyncio.gather(*(visitor() for _ in range(VISITORS)))
        while not (await asyncio.wait([visitors], timeout=SAMPLE_INTERVAL_S))[0]:
            # On a busy machine, visits fall behind. The thirds are therefore those of the visits.
            minute = visits * VISIT_INTERVAL_S / 60
            for (kind, name), value in measure(cluster, {0: broker.pid}).items():
                if kind in JUDGED:
                    series[JUDGED[kind], name].append((minute, value))
                    print(f"{minute:.2f},{visits},{kind.name},{value:g}", file=samples, flush=True)
        await visitors
    print(f"{visits:,} visits; every record is accounted for")
    return series


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.checks.soak.visitors", description=__doc__
    )
    parser.add_argument("--minutes", type=int, default=MINUTES)
    minutes = parser.parse_args().minutes
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    data = OUTPUT / "data"
    shutil.rmtree(OUTPUT, ignore_errors=True)
    data.mkdir(parents=True)
    copy_with_small_bounds(OUTPUT / "source")
    cluster = ClusterProcesses(
        size=1,
        data_directory=data,
        settings=prepare(data),
        certificates=data / "certs",
        environment={"PYTHONPATH": str(OUTPUT / "source"), "PYTHONSAFEPATH": "1"},
        start_timeout_s=180,
    )
    with cluster, (OUTPUT / "samples.csv").open("w") as samples:
        series = asyncio.run(run(cluster, minutes, samples))
    return judge(series, minutes, minutes_min=MINUTES)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
