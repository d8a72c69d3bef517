"""``make company``: Ottla's features work together, and an erasure that is done is true.

A seed generates the history of a small company, on three secured brokers whose users have only the
rights that the manual lists. Between kills, it deletes, recreates and restores topics, restores the
warehouse, and erases customers while some holders of their data are absent. It fails if

* a reader sees anything else than the model (``model.py``) says;
* the status of an erasure does not name an absent holder;
* a file, the warehouse or a restore has an erased marker once the status is done (``search.py``);
* a restore lacks a record that nobody has erased, a command fails, or a program exits.

To add a feature, add one file to ``features``; ``feature.py`` has the interface.

It needs PostgreSQL, Java and Maven, except with ``--without warehouse``. The seed decides the
steps, but not their timing. A seed that fails keeps its files and logs.
"""

import argparse
import shutil
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from compat.verdict import NotAvailableError, SetupFailedError, status_of
from tests.checks.company.feature import feature_classes
from tests.checks.company.history import play, play_short
from tests.checks.company.model import FaultError


def run_here(seed, given):
    folder = Path(tempfile.mkdtemp(prefix=f"ottla-company-{seed}-"))
    print(f"seed {seed}, in {folder}", flush=True)
    try:
        if given.short:
            play_short(folder, seed)
        else:
            play(folder, seed, rounds=given.rounds, without=given.without)
    except FaultError as error:
        print(f"{error}\nseed {seed} failed; repeat it with `make company SEEDS={seed}`")
        return 1
    except (NotAvailableError, SetupFailedError) as error:
        shutil.rmtree(folder)
        return status_of(error)
    shutil.rmtree(folder, ignore_errors=True)  # A killed broker may still finish an upload.
    return 0


def run_apart(seed):
    """A history spends half of its time waiting, so several run side by side."""
    command, began_s = [sys.executable, "-m", __package__, *sys.argv[1:]], time.monotonic()
    output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    done = subprocess.run([*command, "--seeds", str(seed)], check=False, **output)
    passed = f"seed {seed} passed in {time.monotonic() - began_s:.0f} s"
    print(done.stdout if done.returncode else passed, flush=True)
    return done.returncode


def seed_range(text):
    if "+" in text:
        first, count = map(int, text.split("+"))
        return range(first, first + count)
    first, _, last = text.partition("-")
    return range(int(first), int(last or first) + 1)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--seeds", type=seed_range, default="1", help="7, 1-20, or FIRST+COUNT")
    parser.add_argument("--rounds", type=int, default=1, help="each takes every step once")
    parser.add_argument("--jobs", type=int, default=3, help="seeds that run side by side")
    parser.add_argument("--without", nargs="+", default=(), choices=feature_classes())
    parser.add_argument("--short", action="store_true", help="the history of the gate")
    given = parser.parse_args()
    if len(given.seeds) == 1:
        return run_here(given.seeds[0], given)
    with ThreadPoolExecutor(given.jobs) as pool:
        statuses = list(pool.map(run_apart, given.seeds))
    print(f"{statuses.count(0)} of {len(statuses)} seeds passed")
    return min(filter(None, statuses), default=0)


if __name__ == "__main__":
    sys.exit(main())
