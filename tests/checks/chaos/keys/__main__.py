"""Record histories of keys on three real brokers under faults, and judge them with Porcupine.

`make linearizability` records ten histories, with ottla.client and HTTP, while leaders are killed,
paused and cut off. An inconclusive check by Porcupine (https://github.com/anishathalye/porcupine)
fails. Failed runs stay in build/linearizability. FAULT=unconfirmed-leader, ignored-tail or
ignored-repeat plants a bug.
"""

import argparse
import asyncio
import random
import shutil
import sys
import time

import msgspec

from compat.installation import ROOT
from compat.verdict import NotAvailableError, SetupFailedError, status_of
from simulation.checks.linearizability import check_linearizable
from simulation.faults.planted.in_keys import FAULTY_LEADERS
from simulation.world import Violation
from tests.checks.chaos import porcupine
from tests.checks.chaos.keys.recording import lacking, record

KEPT = ROOT / "build" / "linearizability"
"""The data directories, logs and histories of the seeds that failed."""


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.checks.chaos.keys", description=__doc__)
    parser.add_argument("--histories", type=int, default=10)
    parser.add_argument("--seed", type=int, default=random.randrange(2**32), help="of the first")
    parser.add_argument("--fault", choices=FAULTY_LEADERS, help="a bug that must be detected")
    options = parser.parse_args()
    if options.histories < 1:
        parser.error("--histories must be at least 1")
    try:
        porcupine.build()
    except (NotAvailableError, SetupFailedError) as error:
        return status_of(error)
    seeds = range(options.seed, options.seed + options.histories)
    passed = sum(_passes(seed, options.fault or "") for seed in seeds)
    print(f"{passed} of {len(seeds)} histories passed")
    return int(passed < len(seeds))


def _passes(seed, fault):
    directory, started_s = KEPT / str(seed), time.monotonic()
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    print(f"seed {seed}: ", end="", flush=True)
    recorder, faults = asyncio.run(record(directory, seed, fault))
    print(
        f"{', '.join(faults)}; {sum(len(h.operations) for h in recorder.histories):,} operations, "
        f"{recorder.counts['conflicts']} conflicts, {recorder.counts['unknown outcomes']} unknown "
        f"outcomes in {time.monotonic() - started_s:.0f} s"
    )
    if problems := list(_problems(recorder)):
        lines = msgspec.json.Encoder().encode_lines(recorder.histories)
        (directory / "histories.jsonl").write_bytes(lines)
        print("FAILED", *problems, f"see {directory}", sep="\n  ")
    else:
        shutil.rmtree(directory)
    return not problems


def _problems(recorder):
    if kinds := lacking(recorder):
        yield f"the run proved too little, with too few {', '.join(kinds)}"
    for number, verdict in enumerate(porcupine.judge(recorder.histories)):
        if verdict is not porcupine.Verdict.LINEARIZABLE:
            yield f"partition {number}: Porcupine's verdict is {verdict.name}"
        try:
            check_linearizable(recorder.histories[number])
        except Violation as violation:
            yield f"partition {number}: {violation}"


if __name__ == "__main__":
    sys.exit(main())
