"""``python -m compat``: run the suites, print a score for each, and a conclusion.

The exit status is 1 if a case failed that ``expectations.toml`` does not excuse. Otherwise it is
77 if a suite or a case could not be run, and 0 if all were run.
"""

import argparse
import datetime as dt
import signal
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from types import FrameType

from compat import expectations, page, record
from compat.checkout import NoCommitError, clean_commit
from compat.installation import CACHE, ROOT
from compat.record import Measured, Record
from compat.runner import Runner
from compat.scores import Score
from compat.suites import SUITES
from compat.suites.suite import Suite
from compat.targets import external, kafka, ottla
from compat.verdict import conclude


def main(arguments: Sequence[str] | None = None, root: Path = ROOT) -> int:
    """Do what the command line asks; see ``--help``."""
    parser = _parser()
    asked = parser.parse_args(arguments)
    target: str = "external" if asked.bootstrap else asked.target
    suites = _chosen(asked, target)
    if asked.list:
        for suite in suites:
            print(f"{suite.name:28} {suite.title}")
        return 0
    is_recorded = asked.record or asked.update_docs
    if is_recorded and (asked.case or asked.quick or asked.bootstrap):
        parser.error("only whole suites are recorded; omit --case, --quick and --bootstrap")
    if is_recorded and target != "ottla":
        parser.error("only Ottla's results are recorded; omit --target")
    starts = {"ottla": ottla, "kafka": kafka, "external": external(asked.bootstrap)}
    runner = Runner(
        start=starts[target],
        directory=CACHE / "runs" / target,
        expected=expectations.read(target),
        quick=asked.quick,
        case=asked.case,
        jobs=asked.jobs,
    )
    try:
        commit = clean_commit(root) if is_recorded else None
        runner.directory.mkdir(parents=True, exist_ok=True)
        started_s = time.monotonic()
        runner.run(suites)
        print(f"\n{time.monotonic() - started_s:.0f} s; output of every case in {runner.directory}")
        status = report(runner, suites)
        if commit is not None:
            keep(runner, record.PATH, root, commit)
    except NoCommitError as error:
        print(f"compat: results cannot be recorded: {error}", file=sys.stderr)
        return 1
    if asked.update_docs:
        page.write()
    return status


def report(runner: Runner, suites: Sequence[Suite]) -> int:
    """Print the score of each suite, and return the exit status."""
    scores = [Score.of(suite, runner.found, runner.expected) for suite in suites]
    for score in scores:
        print(score)
    unexpected = [line for score in scores for line in score.unexpected]
    for line in unexpected:
        print(f"UNEXPECTED {line}")
    not_run = [f"{score.name}: {score.not_run}" for score in scores if score.not_run]
    return conclude(has_failed=bool(unexpected), not_run=not_run)


def keep(runner: Runner, file: Path, root: Path, commit: str) -> None:
    """Record the suites that ran to their end, if the checkout is still at that commit."""
    if (current := clean_commit(root)) != commit:
        raise NoCommitError(f"the checkout moved from {commit} to {current}; run the suites again")
    date = dt.datetime.now(tz=dt.UTC).date().isoformat()
    suites = {
        name: Measured(
            date=date,
            commit=commit,
            title=runner.titles[name],
            version=runner.version,
            seconds=round(seconds),
        )
        for name, seconds in runner.seconds.items()
    }
    record.merge(file, Record(suites=suites, results=runner.found))


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m compat", description=__doc__)
    parser.add_argument(
        "--target",
        choices=("ottla", "kafka"),
        default="ottla",
        help="what to start: three Ottla brokers, or one node of Apache Kafka",
    )
    parser.add_argument("--bootstrap", metavar="HOST:PORT", help="use what runs there instead")
    parser.add_argument("--only", metavar="SUITE[,..]", help="these suites; see --list")
    parser.add_argument("--without", metavar="SUITE[,..]", help="not these suites")
    parser.add_argument("--case", metavar="X", help="only cases with X in their name")
    parser.add_argument("--quick", action="store_true", help="a subset, in less than five minutes")
    parser.add_argument("--jobs", type=int, default=2, help="cases at once where a suite allows it")
    parser.add_argument("--list", action="store_true", help="list the suites and stop")
    parser.add_argument("--record", action="store_true", help="keep the results for the page")
    parser.add_argument(
        "--update-docs", action="store_true", help="keep them and write docs/compatibility.md"
    )
    return parser


def _chosen(asked: argparse.Namespace, target: str) -> list[Suite]:
    names = asked.only.split(",") if asked.only else list(SUITES)
    without = asked.without.split(",") if asked.without else []
    unknown = sorted({*names, *without} - SUITES.keys())
    if unknown:
        raise SystemExit(f"no suite is called {', '.join(unknown)}; there are {', '.join(SUITES)}")
    suites = [SUITES[name] for name in names if name not in without]
    if asked.only or asked.list:
        return suites
    return [
        suite
        for suite in suites
        if target in suite.targets and not suite.on_request and (suite.in_quick or not asked.quick)
    ]


def _stop(signum: int, frame: FrameType | None) -> None:
    """End as Ctrl-C does, so that no cluster and no client stays behind."""
    del frame
    raise SystemExit(128 + signum)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, _stop)
    sys.exit(main())
