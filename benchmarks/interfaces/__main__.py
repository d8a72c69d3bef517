"""Time each feature through each interface, in turns with its peers; run it alone, on Linux.

make bench-interfaces                             # every row, plain and secured
make bench-interfaces ONLY=all                    # the same, each with all rounds and the base
make bench-interfaces ONLY=goals                  # the rows that must do more than keep their speed
make bench-interfaces ONLY=waiting.publish,bulk   # one row, and all rows of a workload
make bench-interfaces PEERS=base SECURITY=plain   # only beside Ottla 0.8.0, without TLS
make bench-interfaces DOCS=1                      # also write the table of docs/benchmarks.md

Without ONLY, a row that has no goal of its own gets one round, and no turn with the base.

A number in parentheses says how many times as fast Ottla is. Secured means TLS, a password and
2,000 access rules; etcd has none of them in either case.

The status is 1 if a measurement failed, and 77 if one could not run here. A missed goal does not
change it.
"""

import argparse
import random
import signal
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

from benchmarks import machine
from benchmarks.compare.versions import ottla_of
from benchmarks.interfaces import choosing, inputs
from benchmarks.interfaces.catalogue import (
    BASE,
    ETCD,
    KAFKA,
    OTTLA,
    RELEASE,
    WORKLOADS,
    Entrant,
    Row,
)
from benchmarks.interfaces.report import COLD_NOTE, Report, Selection, goals_table
from benchmarks.interfaces.site import Run, Sites
from benchmarks.load.tool import BenchmarkError
from benchmarks.manual.tables import with_block
from benchmarks.peers.bench import say
from benchmarks.peers.scenarios import some_of
from benchmarks.systems.apache_kafka import ApacheKafka
from benchmarks.systems.etcd import Etcd
from benchmarks.systems.system import System
from compat.checkout import commit_if_clean
from compat.installation import ROOT
from compat.verdict import NotAvailableError, SetupFailedError, conclude

_MANUAL: Final = ROOT / "docs" / "benchmarks.md"
_ROWS: Final = {f"{name}.{row.via}": row for name, each in WORKLOADS.items() for row in each.rows}
_GROUPS: Final = {
    "all": list(_ROWS),
    "goals": [name for name, row in _ROWS.items() if row.has_goal],
    **{name: [f"{name}.{row.via}" for row in each.rows] for name, each in WORKLOADS.items()},
}


class _Turns:
    """Lets the entrants of a workload take turns, and carries on without those that fail."""

    def __init__(self, options: argparse.Namespace) -> None:
        self._rounds = options.rounds
        self._is_brief = options.only is None
        self._systems = {OTTLA, *options.peers}
        self.failures: list[str] = []
        self.not_run: set[str] = set()

    def take(self, name: str, rows: Sequence[Row], sites: Sites, report: Report) -> None:
        """Measure one workload. The figures of an entrant count only if its check passes."""
        workload, wanted, running = WORKLOADS[name], self._rounds_by_entrant(rows), {}
        for entrant in wanted:
            with self._attempt(name, entrant):
                check = ExitStack()
                measurement = workload.measure(sites[entrant.system], entrant.via)
                one_round = check.enter_context(measurement)
                sites[entrant.system].warm_up_for(one_round)
                running[entrant] = one_round, check, []
        for number in range(self._rounds):
            due = [each for each in wanted if each in running and wanted[each] > number]
            for entrant in reversed(due) if number % 2 else due:
                with self._attempt(name, entrant):
                    one_round, check, rounds = running.pop(entrant)  # for good, if it fails
                    figures = sites[entrant.system].with_compiling(one_round)
                    running[entrant] = one_round, check, [*rounds, figures]
        for entrant, (_, check, rounds) in running.items():
            with self._attempt(name, entrant):
                check.close()
                report.rounds[name, entrant] = rounds

    def _rounds_by_entrant(self, rows: Sequence[Row]) -> dict[Entrant, int]:
        full = [row for row in rows if row.has_goal or not self._is_brief]
        rounds = {each: 1 for row in rows for each in row.entrants if each.system != BASE}
        rounds |= {each: self._rounds for row in full for each in row.entrants}
        return {each: count for each, count in rounds.items() if each.system in self._systems}

    @contextmanager
    def _attempt(self, name: str, entrant: Entrant) -> Iterator[None]:
        try:
            yield
        except NotAvailableError as error:
            self.not_run.add(str(error))
        except (BenchmarkError, SetupFailedError) as error:
            self.failures.append(f"{name}.{entrant.via} on {entrant.system}: {error}")
            say(f"FAILED {self.failures[-1]}")


def main() -> int:
    """Measure, and print the tables; after an interruption, those of the finished workloads."""
    options, commit = _options(), commit_if_clean(ROOT)
    selection: Selection = {
        name: rows
        for name, workload in WORKLOADS.items()
        if (
            rows := [row for row in workload.rows if f"{name}.{row.via}" in (options.only or _ROWS)]
        )
    }
    base_title = "Ottla 0.8.0" if options.base == RELEASE else options.base
    reports = {security: Report(selection, base_title) for security in options.security}
    turns, began_s = _Turns(options), time.monotonic()
    with tempfile.TemporaryDirectory(dir=options.data) as folder:
        directory = Path(folder).resolve()
        run = Run(
            directory=directory,
            input_file=directory / "input.jsonl",
            scale=options.scale,
            warm_up_s=options.warm,
        )
        inputs.draw(run.input_file, options.seed)
        kinds = _kinds(options, directory)
        try:
            for security, report in reports.items():
                with ExitStack() as stack:
                    sites = Sites(run, kinds, stack, is_secured=security == "secured")
                    for name, rows in selection.items():
                        say(f"{security} {name}, after {time.monotonic() - began_s:.0f} s")
                        turns.take(name, rows, sites, report)
        finally:
            for security, report in reports.items():
                print(f"\n## {security.title()}\n\n{report.table()}")
                print(goals_table(report.verdicts()))
            print(COLD_NOTE)
            print(f"{machine.describe()}; seed {options.seed}; {time.monotonic() - began_s:.0f} s")
    for failure in turns.failures:
        say(f"FAILED {failure}")
    if options.docs:
        figures = choosing.section(commit, **reports)
        _MANUAL.write_text(with_block(_MANUAL.read_text(), choosing.MARKER, figures))
    return conclude(has_failed=bool(turns.failures), not_run=sorted(turns.not_run))


def _kinds(options: argparse.Namespace, directory: Path) -> Mapping[str, type[System]]:
    kinds = {OTTLA: ottla_of(OTTLA, ".", None, directory), KAFKA: ApacheKafka, ETCD: Etcd}
    if BASE in options.peers:
        kinds[BASE] = ottla_of(BASE, options.base, None, directory)
    return kinds


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.interfaces",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add, peers, securities = parser.add_argument, [BASE, KAFKA, ETCD], ["plain", "secured"]
    rows = ", ".join([*_GROUPS, *_ROWS])
    add("--only", type=some_of(_ROWS, _GROUPS), help=rows)
    add("--peers", type=some_of(peers, {"none": []}), default=peers, help="base, kafka, etcd, none")
    add("--security", type=some_of(securities, {}), default=securities, help="plain, secured")
    add("--base", default=RELEASE, help="a commit, or a directory that contains ottla/")
    add("--rounds", type=int, default=3)
    add("--scale", type=float, default=1.0, help="multiplies the duration of rounds")
    add("--warm", type=float, default=60, help="seconds for warming up Kafka, at most")
    add("--seed", type=int, default=random.randrange(10**6), help="of the inputs; by default new")
    add("--data", type=Path, help="a directory on the disk to measure")
    add("--docs", action="store_true", help="write the manual's table for choosing an interface")
    options = parser.parse_args()
    if options.docs and not (options.security == securities and commit_if_clean(ROOT)):
        parser.error("--docs needs an unmodified git checkout, and both plain and secured")
    if options.rounds < 1 or options.scale < 0.1:
        parser.error("--rounds is 1 or more, --scale 0.1 or more")
    return options


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that brokers are stopped
    try:
        sys.exit(main())
    except BenchmarkError as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit("interrupted")
