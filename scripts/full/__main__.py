"""Runs every check that has not passed on this source, and ends with a table.

  .ci/full                          all parts that have not passed
  .ci/full --minutes 120            those of them that fit into two hours; 0 only prints the table
  .ci/full faults 'simulate-*'      these parts, even if they have passed
  .ci/full --resume 'simulate-*'    those of these parts that have not passed

The exit status is 0 if every part in the table passed, 1 if one failed, and otherwise 77.
A part reports that it cannot run by printing "not run: REASON" and exiting with 77.

environment:
  SEED_COUNT   seeds per simulation profile (default: 50)
  FIRST_SEED   the first seed (default: the next release's, in scripts/full/parts.py)
  LOGS         the directory for outputs and results (default: build/full); clones can share it
  RECORD=1     keeps the scores of the compatibility suites in compat/recorded
"""

from __future__ import annotations

import argparse
import json
import math
import os
import signal
import sys
import threading
import time
from collections.abc import Sequence
from fnmatch import fnmatchcase
from pathlib import Path

from compat.checkout import NoCommitError, commit_if_clean
from compat.verdict import NOT_RUN_STATUS
from scripts.full.parts import FIRST_SEED, JOB_OVERHEAD_MINUTES, PARTS, SEED_COUNT, Part
from scripts.full.running import FAILED, NOT_RUN, PASSED, run
from scripts.full.source import Source


class Results:
    """A file per part and digest of its source, with a line per attempt. The last line counts."""

    def __init__(self) -> None:
        self._logs = Path(os.environ.get("LOGS", "build/full"))
        self._seed_count = int(os.environ.get("SEED_COUNT", SEED_COUNT))
        self._source = Source(Path())

    def has_passed(self, part: Part) -> bool:
        """Whether the last attempt on this source passed."""
        return self.row(part)[1].startswith(PASSED)

    def row(self, part: Part) -> tuple[int, str]:
        """Return the seconds and the result of the last attempt on this source."""
        file = self._file(part)
        lines = file.read_text().splitlines() if file.exists() else []
        if not lines:
            return 0, f"{NOT_RUN}: not yet"
        *earlier, last = map(json.loads, lines)
        failures = sum(attempt["result"].startswith(FAILED) for attempt in earlier)
        note = f" (earlier failures: {failures})" if failures else ""
        return last["seconds"], last["result"] + note

    def attempt(self, part: Part, interruption: threading.Event) -> None:
        """Run a part, and keep its result."""
        file, commit = self._file(part), commit_if_clean(Path())
        file.parent.mkdir(parents=True, exist_ok=True)
        seed = int(os.environ.get("FIRST_SEED") or FIRST_SEED)
        command = part.command.format(seed=seed, seeds=f"{seed}-{seed + self._seed_count - 1}")
        print(f"\n== {part.name}: {command}", flush=True)
        log, started_s = self._logs / f"{part.name}.log", time.monotonic()
        result = run(command.split(), log, part.limit_minutes * 60, interruption.is_set)
        seconds = round(time.monotonic() - started_s)
        self._source = Source(Path())
        if result.startswith(FAILED):  # The next attempt must not overwrite the evidence.
            kept = log.rename(self._logs / f"{part.name}.failed-{time.strftime('%m%d-%H%M%S')}.log")
            result += f"; see {kept}"
        elif result == PASSED and self._file(part) != file:
            result = f"{NOT_RUN}: its source changed meanwhile"
        attempt = {"result": result, "seconds": seconds, "command": command, "commit": commit}
        with file.open("a") as attempts:
            print(json.dumps(attempt), file=attempts)

    def _file(self, part: Part) -> Path:
        command = part.command.format(seed="", seeds=self._seed_count)
        digest = self._source.digest(part.reads, part.ignores, command)
        return self._logs / "results" / part.name / digest


def main(arguments: Sequence[str] | None = None, parts: Sequence[Part] = PARTS) -> int:
    """Do what the command line asks, in the current directory."""
    parser = _parser()
    asked = parser.parse_args(arguments)
    chosen = {} if asked.parts else dict.fromkeys(parts)
    for pattern in asked.parts:
        if not (matching := [part for part in parts if fnmatchcase(part.name, pattern)]):
            parser.error(f"there is no part '{pattern}'; .ci/full --list shows the parts")
        chosen |= dict.fromkeys(matching)
    if asked.list:
        for part in chosen:
            print(f"{part.name:22} {part.minutes:4} {part.limit_minutes:4}  {part.command}")
        return 0
    if asked.matrix:
        limits = {part.name: part.limit_minutes + JOB_OVERHEAD_MINUTES for part in chosen}
        print(json.dumps([{"part": name, "minutes": limit} for name, limit in limits.items()]))
        return 0
    try:
        results = Results()
    except NoCommitError as error:
        parser.error(str(error))
    interruption = threading.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: interruption.set())
    resumes, started_s = asked.resume or not asked.parts, time.monotonic()
    for part in chosen:
        fits = (time.monotonic() - started_s) // 60 + part.minutes <= asked.minutes
        if fits and not interruption.is_set() and not (resumes and results.has_passed(part)):
            results.attempt(part, interruption)
    return _report(results, parts if resumes else list(chosen))


def _report(results: Results, parts: Sequence[Part]) -> int:
    """Print the table, and return the exit status."""
    rows = {part: results.row(part) for part in parts}
    print(f"\nResults on the source of {commit_if_clean(Path()) or 'this modified checkout'}")
    for part, (seconds, result) in rows.items():
        print(f"{part.name:22} {seconds:5} s  {result}")
    left = {part: result for part, (_, result) in rows.items() if not result.startswith(PASSED)}
    if not left:
        return 0
    minutes = sum(part.minutes for part in left)
    print(f"Not passed: {len(left)} of {len(rows)} parts, which take about {minutes} minutes.")
    return 1 if any(result.startswith(FAILED) for result in left.values()) else NOT_RUN_STATUS


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog=".ci/full", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("parts", nargs="*", metavar="PART", help="a name, or a pattern with *")
    add("--resume", action="store_true", help="skip parts that have passed; the table has all")
    add("--minutes", type=int, default=math.inf, help="start only parts that should end in time")
    add("--list", action="store_true", help="print name, expected minutes, limit and command")
    add("--matrix", action="store_true", help="print the hosted jobs and their limits as JSON")
    return parser


if __name__ == "__main__":
    sys.exit(main())
