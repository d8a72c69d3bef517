"""Measures the manual's comparisons in pieces of at most 25 minutes; run it alone, on Debian.

make bench-manual                   # all that lacks a reliable figure of this commit and machine
make bench-manual ONLY=writes       # the same, but only within this piece
make bench-manual PIECES=4          # only the next four pieces; the first four fill the README
make bench-manual PIECES=0 DOCS=1   # write the finished tables of docs/benchmarks.md and README.md

Measuring needs a clean checkout, and a changed README is a change, so write the pages last.
The exit status is as for `make bench-peers`. It is also 1 if DOCS=1 could not write a table.
"""

import argparse
import signal
import sys
import time
from typing import Final

from benchmarks import machine
from benchmarks.load.tool import BenchmarkError
from benchmarks.manual import pages, pieces
from benchmarks.manual.pieces import PIECES
from benchmarks.manual.tables import Origin
from benchmarks.peers import plots
from benchmarks.peers.bench import say
from benchmarks.peers.scenarios import some_of
from compat.checkout import NoCommitError, clean_commit, commit_if_clean
from compat.installation import ROOT
from compat.verdict import NOT_RUN_STATUS, conclude

_RESULTS: Final = ROOT / "build" / "bench-manual"
_PEERS: Final = (
    *(sys.executable, "-m", "benchmarks.peers"),
    *("--systems", "ottla,kafka,nats", "--spare-rounds", "3"),
)


def main() -> int:
    """Measure, list what is left, and write the pages."""
    options = _options()
    statuses = _measure(options.only, options.pieces) if options.pieces else {}
    origin = Origin(commit_if_clean(ROOT), machine.describe())
    due = pieces.due(_RESULTS, origin)
    for name in PIECES if origin.commit else ():
        state = f"to measure: {', '.join(due[name])}" if name in due else "finished"
        print(f"{name:<12} {state}")
    rounds = pieces.finished_rounds(_RESULTS)
    problems = pages.write(ROOT, rounds, origin, plots.draw) if options.docs else []
    for problem in problems:
        say(problem)
    return conclude(
        has_failed=bool(problems or set(statuses.values()) - {0, NOT_RUN_STATUS}),
        not_run=[f"the piece {name}" for name in statuses if statuses[name] == NOT_RUN_STATUS],
    )


def _measure(only: list[str] | None, count: int) -> dict[str, int]:
    due, statuses = pieces.due(_RESULTS, Origin(clean_commit(ROOT), machine.describe())), {}
    for name in [each for each in due if each in (only or PIECES)][:count]:
        began_s = time.monotonic()
        command = [*_PEERS, "--only", ",".join(due[name]), *PIECES[name].arguments.split()]
        statuses[name] = pieces.run(command, _RESULTS / name)
        say(f"piece {name}: exit status {statuses[name]} after {time.monotonic() - began_s:.0f} s")
    return statuses


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.manual",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--only", type=some_of(PIECES, {}), help=", ".join(PIECES))
    add("--pieces", type=int, default=len(PIECES), help="stop after this many")
    add("--docs", action="store_true", help="write the pages")
    options = parser.parse_args()
    if options.pieces < 0:
        parser.error("--pieces is 0 or more")
    return options


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the piece is stopped
    try:
        sys.exit(main())
    except (BenchmarkError, NoCommitError) as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit("interrupted; the same command resumes with this scenario")
