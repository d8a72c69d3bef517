"""Run all features on three secured brokers, account for every record, and check for growth.

Groups, jobs, transactions, keys, the archive, backups and a mirror run for two hours, while topics
and clients come and go. Leave it a whole core. It fails if a record is lost or duplicated, if a
feature does no work for ten minutes, or if a measurement in soak.png does not level off
(growth.py).

One broker at a time restarts, is starved or has a wrong clock (mishaps.py).
Broker 0 stays up, while the others restart or have wrong clocks, and each is degraded in turn. The
plot, the samples and the logs are written to build/soak; after a failure, the data stays there too.

With `make soak MINUTES=` below 90, the check of growth is reported as not run, with status 77.
`make soak QUICK=1` is the short soak of a release, which asks only for the other checks.
"""

import argparse
import asyncio
import os
import shutil
import signal
import sys
import time
from contextlib import closing
from functools import partial
from typing import Final

import pytest

from benchmarks.processes import family_cpu_s
from compat.verdict import conclude
from ottla.testing.broker_process import spawn
from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.soak.deployment import SHORTENED, flags_to_reach, prepare
from tests.checks.soak.measurements import judge
from tests.checks.soak.mirroring import mirroring
from tests.checks.soak.plot import plot
from tests.checks.soak.run import Run
from tests.support.repository import ROOT
from tests.support.wall_clocks import WallClocks

OUTPUT: Final = ROOT / "build" / "soak"
MINUTES_MIN: Final = 5
"""Every feature has had a turn by then."""
QUICK_MINUTES: Final = 12
"""Each broker has been starved by then, and both others have restarted and had a wrong clock."""


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.checks.soak", description=__doc__)
    length = parser.add_mutually_exclusive_group()
    length.add_argument("--minutes", type=int, default=120)
    length.add_argument("--quick", action="store_true", help=f"{QUICK_MINUTES} minutes")
    asked = parser.parse_args()
    minutes = QUICK_MINUTES if asked.quick else asked.minutes
    if minutes < MINUTES_MIN:
        parser.error(f"--minutes must be at least {MINUTES_MIN}")
    if sys.platform != "linux":
        return conclude(has_failed=False, not_run=["the soak test needs Linux, for /proc"])
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    data = OUTPUT / "data"
    shutil.rmtree(OUTPUT, ignore_errors=True)
    data.mkdir(parents=True)
    try:
        clocks = WallClocks(data)
    except pytest.skip.Exception as missing:
        return conclude(has_failed=False, not_run=[str(missing)])
    print(f"soak: {minutes} minutes, in {OUTPUT}. So that state expires within the run:")
    print(*(f"  {key}={value}" for key, value in SHORTENED.items()), sep="\n", flush=True)
    cluster = ClusterProcesses(
        data_directory=data,
        settings=prepare(data),
        certificates=data / "certs",
        start_timeout_s=180,
        launcher=partial(_launch, clocks),
    )
    began_s = time.monotonic()
    with (
        closing(clocks),
        cluster,
        mirroring(flags_to_reach(cluster), OUTPUT / "mirror.log") as mirror,
        (OUTPUT / "samples.csv").open("w") as samples,
    ):
        run = Run(cluster, clocks, mirror, samples)
        try:
            asyncio.run(run.run(minutes))
        finally:
            for kind, count in sorted(run.site.errors.items()):
                print(f"{count:12,} retries of {kind}")
            for feature, count in sorted(run.work.items()):
                print(f"{count:12,} {feature}")
            print(f"{family_cpu_s([os.getpid()]) / (time.monotonic() - began_s):12.2f} cores")
            plot(run.series, minutes, OUTPUT / "soak.png")
    print(f"every record is accounted for; the plot is {OUTPUT / 'soak.png'}")
    if asked.quick:
        print("a quick soak does not judge growth")
    status = 0 if asked.quick else judge(run.series, minutes)
    for log in sorted(OUTPUT.glob("*.log")):
        if "Traceback (most recent call last)" in log.read_text(errors="replace"):
            print(f"FAILED: {log} has a traceback")
            status = 1
    if status != 1:
        shutil.rmtree(data)
    return status


def _launch(clocks, arguments, environment, _stderr):
    """Start a broker with a log that can be read during the run, and after a failed start."""
    (node,) = (each for each in arguments if each.startswith("node.id="))
    with (OUTPUT / f"broker-{node.removeprefix('node.id=')}.log").open("ab") as log:
        return (spawn if node == "node.id=0" else clocks)(arguments, environment, log)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
