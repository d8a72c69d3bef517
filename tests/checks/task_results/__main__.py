"""``make task-results``: does every job of Celery and Django end with a final and true result?

The same workflows run on Redis, on Ottla without faults (``calm``), and on Ottla with faults.

There are 200 generated Celery workflows and 100 Django tasks, whose jobs end in every way
(``plans.py``). Each result must become final and agree with the record that the tasks keep, and
each chord must run its body or its error callback. Without faults, outcomes must equal those on
Redis. ``ONLY=`` repeats single workflows, and ``build/task-results`` keeps the record and the
workers' logs.
"""

import argparse
import multiprocessing
import shutil
import sys
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import ottla
from compat.verdict import NotAvailableError, SetupFailedError, status_of
from tests.checks.task_results.judge import complaints, differences
from tests.checks.task_results.plans import drawn, generated, is_on_redis
from tests.checks.task_results.playing import CALM, FAULTS, REDIS, RUNS, play

_UNSENT_SHARE_MAX = 0.1


def _names(count):
    """Every second workflow is followed by a Django task."""
    for number in range(count):
        yield f"c{number}"
        if number % 2:
            yield f"d{number // 2}"


def _judge(kind, workflows, run, on_redis):
    """Print the complaints, and return their kinds."""
    kinds = Counter()
    for name, outcome in run.outcomes.items():
        found = complaints(workflows[name], outcome, has_faults=kind == FAULTS)
        if kind == CALM and name in on_redis:
            found += differences(outcome, on_redis[name])
        if found:
            print(f"\n{name}: {drawn(workflows[name])}", *dict.fromkeys(found), sep="\n    ")
            kinds.update({each.partition(":")[0] for each in found})
    if run.unfinished:
        kinds[f"jobs are left in {run.unfinished}"] = 1
    unsent = len(workflows) - len(run.outcomes)
    if unsent > (_UNSENT_SHARE_MAX * len(workflows) if kind == FAULTS else 0):
        kinds["could not be sent"] = unsent
    return kinds


def _listed(counts):
    return ", ".join(f"{name} {count:,}" for name, count in sorted(counts.items()))


def _play_all(given, workflows):
    on_redis, is_right = {}, True
    for kind in (each for each in RUNS if each in given.runs):
        played, directory = workflows, given.directory.resolve() / kind
        if kind == REDIS:
            played = {n: root for n, root in workflows.items() if n[0] == "c" and is_on_redis(root)}
        shutil.rmtree(directory, ignore_errors=True)
        started_s = time.monotonic()
        with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
            run = pool.submit(play, kind, given.seed, played, directory).result()
        for each in directory.glob("broker-?"):
            shutil.rmtree(each)
        if kind == REDIS:
            on_redis = run.outcomes
        wrong = _judge(kind, played, run, on_redis) if kind != REDIS or given.judge_redis else {}
        is_right = is_right and not wrong
        results = Counter(
            it.state for each in run.outcomes.values() for it in each.results.values()
        )
        print(
            f"\n{kind}: {len(run.outcomes)} sent, {time.monotonic() - started_s:.0f} s, {directory}"
        )
        print(f"    events: {_listed(Counter(each.event for each in run.entries))}")
        print(f"    results: {_listed(results)}")
        print(f"    wrong: {_listed(wrong) or 'none'}", flush=True)
    return is_right


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--workflows", type=int, default=200, help="and half as many of Django")
    parser.add_argument("--only", nargs="+", metavar="NAME", help="such as c17 or d3")
    parser.add_argument("--runs", nargs="+", choices=RUNS, default=RUNS)
    parser.add_argument("--judge-redis", action="store_true", help="show what Redis gets wrong")
    parser.add_argument("--directory", type=Path, default=Path("build/task-results"))
    given = parser.parse_args()
    workflows = {it: generated(given.seed, it) for it in given.only or _names(given.workflows)}
    if not workflows:
        parser.error("no workflow is selected")
    print(f"seed {given.seed}, {Path(ottla.__file__).parent}", flush=True)
    try:
        if _play_all(given, workflows):
            return 0
    except (NotAvailableError, SetupFailedError) as error:
        return status_of(error)
    print(f"To repeat some: make task-results SEED={given.seed} ONLY='NAME ...'; timing varies")
    return 1


if __name__ == "__main__":
    sys.exit(main())
