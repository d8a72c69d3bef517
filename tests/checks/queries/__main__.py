"""``make queries``: prints each wrong or refused answer, then the counts of the verdicts.

It generates 2,000 queries from DuckDB's catalogue of functions and from its clauses, and runs each
with and without ``--typed``. Every answer must be that of DuckDB on the source. A query may fail
for a real doubt, as in a column with ``17.1`` and ``17.10``. At most 2% may be refused otherwise,
each with a remedy.

With ``BASE=DIRECTORY``, the right answers of that checkout must keep their values, types and
spellings, and the ratio of the CPU times is printed.
"""

import argparse
import os
import pickle
import subprocess
import sys
from collections import Counter, defaultdict
from contextlib import ExitStack, contextmanager
from pathlib import Path

from ottla.testing.cluster_processes import ClusterProcesses
from ottla.testing.forked_brokers import launch
from tests.checks.queries import answering
from tests.checks.queries.judge import (
    CHANGED,
    DOUBTED,
    REFUSED,
    REFUSED_SHARE_MAX,
    RIGHT,
    VERDICTS,
    WRONG,
    Answer,
    Judge,
    change,
)
from tests.checks.queries.sources import TABLES
from tests.support.repository import ROOT
from tests.tables.topics import Topics

MODES = {"default": False, "typed": True}


@contextmanager
def checkout(folder, bootstrap):
    """Yield a function that asks a checkout, in one process and with this environment."""
    command = [sys.executable, "-P", answering.__file__]
    environment = os.environ | {"PYTHONPATH": str(folder.resolve())}
    with subprocess.Popen(
        command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as process:

        def ask(query, is_typed):
            pickle.dump((bootstrap, query, is_typed), process.stdin)
            process.stdin.flush()
            return Answer(**pickle.load(process.stdout))

        ask("select 1", is_typed=False)  # loads the libraries
        yield ask


class Tally:
    def __init__(self, judge, ask, ask_base):
        self._judge, self._ask, self._ask_base = judge, ask, ask_base
        self.counts = defaultdict(Counter)
        self.cpu_s = Counter()
        """Of the queries that both checkouts answer rightly."""

    def add(self, case, mode):
        is_typed = MODES[mode]
        answer = self._ask(case.query.text, is_typed)
        verdict, reason = self._judge.verdict(case, answer, is_typed=is_typed)
        if self._ask_base:
            before = self._ask_base(case.query.text, is_typed)
            earlier, _ = self._judge.verdict(case, before, is_typed=is_typed)
            self.counts[f"base, {mode}"][earlier] += 1
            if earlier == verdict == RIGHT:
                self.cpu_s += {mode: answer.cpu_s, f"base, {mode}": before.cpu_s}
            if (
                earlier == RIGHT
                and verdict != DOUBTED
                and (changed := change(case, before, answer))
            ):
                verdict, reason = (verdict, reason) if verdict in WRONG else (CHANGED, changed)
        self.counts[mode][verdict] += 1
        if verdict not in {RIGHT, DOUBTED}:
            reason = " ".join(reason.split())[:400]
            print(f"{case.number} {mode}, {verdict}: {case.query.text}\n    {reason}", flush=True)

    def report(self):
        """Print the counts, and return whether they pass."""
        print(f"\n{'':14}", *(f"{each:>10}" for each in VERDICTS))
        for label, counts in sorted(self.counts.items()):
            print(f"{label:14}", *(f"{counts[each]:10,}" for each in VERDICTS))
        for mode in MODES:
            if base_s := self.cpu_s[f"base, {mode}"]:
                ratio = self.cpu_s[mode] / base_s
                print(f"{mode}: {ratio:.2f} times the base's {base_s:.1f} s of CPU")
        return not any(
            any(counts[each] for each in WRONG)
            or counts[REFUSED] > REFUSED_SHARE_MAX * counts.total()
            for counts in map(self.counts.get, MODES)
        )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=2_000)
    parser.add_argument("--only", type=int, nargs="+", metavar="QUERY")
    parser.add_argument("--base", type=Path, help="a checkout whose right answers must not change")
    given = parser.parse_args()
    if given.base and not (given.base / "ottla" / "tables").is_dir():
        parser.error(f"{given.base} is not a checkout of Ottla 0.5.0 or later")
    if not (numbers := given.only or range(given.count)):
        parser.error("no query is selected")
    judge = Judge(given.seed)
    with ExitStack() as stack:
        cluster = stack.enter_context(ClusterProcesses(size=1, launcher=launch))
        with Topics(cluster.bootstrap) as topics:
            for table in TABLES:
                topics.new(judge.source.records(table), name=table)
        sides = [
            folder and stack.enter_context(checkout(folder, cluster.bootstrap))
            for folder in (ROOT, given.base)
        ]
        tally = Tally(judge, *sides)
        for case in map(judge.case, numbers):
            for mode in MODES:
                tally.add(case, mode)
    if tally.report():
        return 0
    print(f"To repeat one query: make queries SEED={given.seed} ONLY=NUMBER")
    return 1


if __name__ == "__main__":
    sys.exit(main())
