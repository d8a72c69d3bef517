"""Runs the long checks, and ends with a table of each part's minutes, commit and result.

  .ci/full                       what is left of the release tier; the same as --resume release
  .ci/full --minutes 60          what fits into an hour of that; 0 only prints the table
  .ci/full nightly               a whole tier, even parts that have passed
  .ci/full faults 'simulate-*'   these parts, even if they have passed
  .ci/full --resume nightly      what is left of a tier, or of named parts

A part must pass once per version, in a checkout without uncommitted changes. The gate and the
simulations must pass at the commit that is checked out. So after a fix, resuming repeats those and
the part that failed.

Parts run one at a time, also if several clones start them. Only the simulations run beside the
others, at the lowest priority.

The exit status is 0 if every part in the table passed, 1 if one failed, and otherwise 77.
A part reports that it cannot run by printing "not run: REASON" and exiting with 77.

environment:
  SEED_COUNT   seeds per simulation profile (default: 50)
  FIRST_SEED   the first seed (default: the next release's, in scripts/full/parts.py)
  LOGS         the directory for outputs and results (default: build/full); clones can share it
  RECORD=1     keeps the scores of the compatibility suites in compat/recorded
"""

import argparse
import json
import math
import os
import shlex
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from fnmatch import fnmatchcase
from pathlib import Path

from compat.checkout import NoCommitError, clean_commit, commit_if_clean
from compat.verdict import NOT_RUN_STATUS
from scripts.full.parts import (
    FIRST_SEED,
    GATE,
    JOB_OVERHEAD_MINUTES,
    SEED_COUNT,
    TIERS,
    Part,
    Tiers,
    expected_minutes,
)
from scripts.full.record import Attempt, Record
from scripts.full.running import FAILED, NOT_RUN, PASSED, alone, environment, run


class Run:
    """One call of ``.ci/full``, which starts only parts that should end within ``minutes``."""

    def __init__(self, minutes: float) -> None:
        self.interruption = threading.Event()
        self.attempts: dict[Part, Attempt] = {}
        self._minutes = minutes
        self._started_s = time.monotonic()
        self._logs = Path(os.environ.get("LOGS", "build/full"))
        self._record = Record(self._logs)

    @property
    def elapsed_minutes(self) -> float:
        """The time since this call began."""
        return (time.monotonic() - self._started_s) / 60

    def standing(self, part: Part, commit: str) -> Attempt:
        """Return the attempt that counts at a commit, from this call or an earlier one."""
        return self._record.standing(part, _command(part), commit)

    def attempt_all(self, parts: Sequence[Part]) -> None:
        """Run the gate alone, and then the others in turn, with the simulations beside them."""
        self._attempt_in_turn([part for part in parts if part == GATE])
        simulations = [part for part in parts if part.is_simulation]
        others = [part for part in parts if not part.is_simulation and part != GATE]
        if any(map(self._may_start, simulations)):
            # Otherwise two parts could install at once. If it fails, it fails again in each part.
            subprocess.run(["make", "-s", "setup"], env=environment(), check=False)
        with ThreadPoolExecutor() as threads:
            starved_minutes = sum(part.limit_minutes for part in others)
            beside = threads.submit(self._attempt_beside, simulations, starved_minutes)
            self._attempt_in_turn(others)
            beside.result()

    def _attempt_in_turn(self, parts: Sequence[Part]) -> None:
        for part in filter(self._may_start, parts):
            with alone(self.interruption):
                if self._may_start(part):  # It may have waited long for its turn.
                    self._attempt(part, part.limit_minutes)

    def _attempt_beside(self, parts: Sequence[Part], starved_minutes: int) -> None:
        for part in filter(self._may_start, parts):
            self._attempt(part, part.limit_minutes + starved_minutes)

    def _may_start(self, part: Part) -> bool:
        fits = int(self.elapsed_minutes) + part.minutes <= self._minutes
        return fits and not self.interruption.is_set()

    def _attempt(self, part: Part, limit_minutes: int) -> None:
        command, commit = _command(part), commit_if_clean(Path())
        self._logs.mkdir(parents=True, exist_ok=True)
        print(f"\n== {part.name}: {command}\n", end="", flush=True)  # one write, of two threads
        log, started_s = self._logs / f"{part.name}.log", time.monotonic()
        result = run(
            shlex.split(command),
            log,
            limit_minutes * 60,
            self.interruption.is_set,
            in_background=part.is_simulation,
        )
        seconds = round(time.monotonic() - started_s)
        if result.startswith(FAILED):  # The next attempt must not overwrite the evidence.
            kept = log.rename(self._logs / f"{part.name}.failed-{time.strftime('%m%d-%H%M%S')}.log")
            result += f"; see {kept}"
        if commit_if_clean(Path()) != commit:
            commit = None
        self.attempts[part] = Attempt(result, seconds, command, commit)
        self._record.add(part, self.attempts[part])


def main(arguments: Sequence[str] | None = None, tiers: Tiers = TIERS) -> int:
    """Do what the command line asks, in the current directory."""
    parser = _parser()
    asked = parser.parse_args(arguments)
    chosen = _chosen(parser, asked.parts or ["release"], tiers)
    if asked.list:
        for part in chosen:
            print(f"{part.name:22} {part.minutes:4} {part.limit_minutes:4}  {part.command}")
        print(f"Together, they take about {expected_minutes(chosen)} minutes.")
        return 0
    if asked.matrix:
        limits = {part.name: part.limit_minutes + JOB_OVERHEAD_MINUTES for part in chosen}
        print(json.dumps([{"part": name, "minutes": limit} for name, limit in limits.items()]))
        return 0
    this = Run(asked.minutes)
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: this.interruption.set())
    if asked.parts and not asked.resume:
        this.attempt_all(chosen)
        rows = {part: this.attempts.get(part, Attempt(f"{NOT_RUN}: not yet")) for part in chosen}
        return _report(rows, this.elapsed_minutes)
    try:
        commit = clean_commit(Path())
    except NoCommitError as error:
        parser.error(f"results count only for a commit, but {error}")
    this.attempt_all([part for part in chosen if not _has_passed(this.standing(part, commit))])
    return _report({part: this.standing(part, commit) for part in chosen}, this.elapsed_minutes)


def _chosen(parser: argparse.ArgumentParser, names: Sequence[str], tiers: Tiers) -> list[Part]:
    parts = [part for tier in tiers.values() for part in tier]
    chosen: dict[Part, None] = {}
    for name in names:
        matching = tiers.get(name) or [part for part in parts if fnmatchcase(part.name, name)]
        if not matching:
            parser.error(f"there is no tier or part '{name}'; .ci/full --list '*' shows the parts")
        chosen |= dict.fromkeys(matching)
    return list(chosen)


def _command(part: Part) -> str:
    seed = int(os.environ.get("FIRST_SEED") or FIRST_SEED)
    count = int(os.environ.get("SEED_COUNT", SEED_COUNT))
    return part.command.format(seed=seed, seeds=f"{seed}-{seed + count - 1}")


def _has_passed(attempt: Attempt) -> bool:
    return attempt.result.startswith(PASSED)


def _report(rows: Mapping[Part, Attempt], elapsed_minutes: float) -> int:
    """Print the table, and return the exit status."""
    print(f"\n{'part':22} {'minutes':>7}  {'commit':10} result")
    for part, attempt in rows.items():
        commit = attempt.commit or ("modified" if attempt.command else "-")
        print(f"{part.name:22} {attempt.seconds / 60:7.1f}  {commit:10} {attempt.result}")
    in_turn_s = sum(attempt.seconds for part, attempt in rows.items() if not part.is_simulation)
    print(
        f"Without the simulations, these parts took {in_turn_s / 60:.0f} minutes. "
        f"This call took {elapsed_minutes:.0f}."
    )
    left = [part for part, attempt in rows.items() if not _has_passed(attempt)]
    if not left:
        return 0
    minutes = expected_minutes(left)
    print(f"Not passed: {len(left)} of {len(rows)} parts, which take about {minutes} minutes.")
    return 1 if any(rows[part].result.startswith(FAILED) for part in left) else NOT_RUN_STATUS


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog=".ci/full", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("parts", nargs="*", metavar="PART", help="release, nightly, a part, or a pattern with *")
    add("--resume", action="store_true", help="skip parts that have passed for this version")
    add("--minutes", type=int, default=math.inf, help="start only parts that should end in time")
    add("--list", action="store_true", help="print name, expected minutes, limit and command")
    add("--matrix", action="store_true", help="print the hosted jobs and their limits as JSON")
    return parser


if __name__ == "__main__":
    sys.exit(main())
