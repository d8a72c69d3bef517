"""Measures the manual's comparisons in pieces of at most 25 minutes; run it alone, on Debian.

make bench-manual                   # every piece that has not finished at this commit
make bench-manual PIECES=1          # only the next one
make bench-manual ONLY=queues       # this piece, even if it has finished
make bench-manual PIECES=0 DOCS=1   # write the finished ones into docs/benchmarks.md and README.md

Measuring needs a clean checkout, and a changed README is a change, so write the pages last.
The exit status is as for `make bench-peers`.
"""

from __future__ import annotations

import argparse
import signal
import sys
import time
from typing import Final

from benchmarks.load.tool import BenchmarkError
from benchmarks.manual import pieces, sections
from benchmarks.manual.pieces import PIECES
from benchmarks.peers.bench import say
from benchmarks.peers.scenarios import some_of
from compat.checkout import NoCommitError, clean_commit
from compat.installation import ROOT
from compat.verdict import NOT_RUN_STATUS, conclude

_RESULTS: Final = ROOT / "build" / "bench-manual"
_PEERS: Final = (sys.executable, "-m", "benchmarks.peers", "--systems", "ottla,kafka,nats")


def main() -> int:
    """Measure, list the pieces, and write the pages."""
    options = _options()
    statuses = _measure(options.only, options.pieces) if options.pieces else {}
    for name in PIECES:
        commit = pieces.finished_at(_RESULTS / name)
        print(f"{name:<15} {f'finished at {commit}' if commit else 'not finished'}")
    if options.docs and any(statuses.values()):
        say("the pages are unchanged; PIECES=0 DOCS=1 writes the finished pieces")
    elif options.docs:
        rounds = pieces.finished_rounds(_RESULTS)
        page, readme = ROOT / "docs" / "benchmarks.md", ROOT / "README.md"
        page.write_text(sections.filled_page(page.read_text(), rounds))
        readme.write_text(sections.filled_readme(readme.read_text(), rounds))
    return conclude(
        has_failed=bool(set(statuses.values()) - {0, NOT_RUN_STATUS}),
        not_run=[f"the piece {name}" for name in statuses if statuses[name] == NOT_RUN_STATUS],
    )


def _measure(only: list[str] | None, count: int) -> dict[str, int]:
    commit, statuses = clean_commit(ROOT), {}
    due = [name for name in PIECES if pieces.finished_at(_RESULTS / name) != commit]
    for name in (only or due)[:count]:
        began_s = time.monotonic()
        statuses[name] = pieces.run([*_PEERS, *PIECES[name].split()], _RESULTS / name, commit)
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
        sys.exit("interrupted; the same command resumes with this piece")
