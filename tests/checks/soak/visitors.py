"""Check that one broker's memory levels off while clients, users and topics come and go.

    .venv/bin/python -m tests.checks.soak.visitors --minutes 180

This is the soak test with only its visits (visits.py), on one secured broker. It needs a fraction
of a core, so it can run for hours beside other work. It fails like the soak test, and writes its
samples to build/visitors.
"""

import argparse
import asyncio
import itertools
import shutil
import signal
import sys
import time
from collections import defaultdict
from typing import Final, TextIO

from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.soak.deployment import Site, prepare
from tests.checks.soak.measurements import DESCRIPTORS, MEMORY, THREADS, Series, judge, measure
from tests.checks.soak.visits import visit
from tests.support.repository import ROOT

OUTPUT: Final = ROOT / "build" / "visitors"
VISIT_INTERVAL_S: Final = 2
VISITS_PER_SAMPLE: Final = 6
"""One of each kind."""


async def run(cluster: ClusterProcesses, minutes: float, samples: TextIO) -> Series:
    (broker,) = cluster.brokers
    ports = [broker.http_port]
    site = Site(cluster.data_directory, cluster.bootstrap, cluster.kafka_bootstrap, ports)
    series: Series = defaultdict(list)
    began_s = time.monotonic()
    print("minute,visits,measure,value", file=samples)
    async with site.admin:
        for number in itertools.count(1):
            await asyncio.sleep(began_s + number * VISIT_INTERVAL_S - time.monotonic())
            await visit(site, number)
            if number % VISITS_PER_SAMPLE:
                continue
            minute = (time.monotonic() - began_s) / 60
            for (kind, name), value in measure(cluster, {0: broker.pid}).items():
                if kind in (MEMORY, DESCRIPTORS, THREADS):
                    series[kind, name].append((minute, value))
                    print(f"{minute:.2f},{number},{kind.name},{value:g}", file=samples, flush=True)
            if minute >= minutes:
                break
    print(f"{number:,} visits; every record is accounted for")
    return series


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.checks.soak.visitors", description=__doc__
    )
    parser.add_argument("--minutes", type=int, default=180)
    minutes = parser.parse_args().minutes
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    data = OUTPUT / "data"
    shutil.rmtree(OUTPUT, ignore_errors=True)
    data.mkdir(parents=True)
    cluster = ClusterProcesses(
        size=1,
        data_directory=data,
        settings=prepare(data),
        certificates=data / "certs",
        start_timeout_s=180,
    )
    with cluster, (OUTPUT / "samples.csv").open("w") as samples:
        return judge(asyncio.run(run(cluster, minutes, samples)), minutes)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
