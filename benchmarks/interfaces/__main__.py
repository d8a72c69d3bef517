"""Time each feature through each interface, in turns with its peers; run it alone, on Linux.

make bench-interfaces                             # everything, plain and secured
make bench-interfaces ONLY=goals                  # the rows that must do more than keep their speed
make bench-interfaces ONLY=waiting.publish,bulk   # one row, and all rows of a workload
make bench-interfaces PEERS=base SECURITY=plain   # only beside Ottla 0.7.0, without TLS
make bench-interfaces DOCS=1                      # also write the table of docs/benchmarks.md

A number in parentheses says how many times as fast Ottla is. Secured means TLS, a password and
2,000 access rules; etcd has none of them in either case.

The status is 1 if a measurement failed, and 77 if one could not run here. A missed goal does not
change it.
"""

from __future__ import annotations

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
from benchmarks.interfaces.catalogue import BASE, ETCD, KAFKA, OTTLA, RELEASE, WORKLOADS, Entrant
from benchmarks.interfaces.report import Report, Selection, goals_table
from benchmarks.interfaces.site import Run, Sites
from benchmarks.load.tool import BenchmarkError
from benchmarks.peers import page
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
    "goals": [name for name, row in _ROWS.items() if row.has_goal],
    **{name: [f"{name}.{row.via}" for row in each.rows] for name, each in WORKLOADS.items()},
}


class _Turns:
    """Lets the entrants of a workload take turns, and carries on without those that fail."""

    def __init__(self, options: argparse.Namespace) -> None:
        self._rounds = options.rounds
        self._systems = {OTTLA, *options.peers}
        self.failures: list[str] = []
        self.not_run: set[str] = set()

    def take(self, name: str, entrants: Sequence[Entrant], sites: Sites, report: Report) -> None:
        """Measure one workload. The figures of an entrant count only if its check passes."""
        workload, running = WORKLOADS[name], {}
        for entrant in dict.fromkeys(each for each in entrants if each.system in self._systems):
            with self._attempt(name, entrant):
                check = ExitStack()
                measurement = workload.measure(sites[entrant.system], entrant.via)
                running[entrant] = check.enter_context(measurement), check, []
        for number in range(self._rounds):
            for entrant in list(running)[:: -1 if number % 2 else 1]:
                with self._attempt(name, entrant):
                    one_round, check, rounds = running.pop(entrant)
                    if entrant.system == KAFKA and not rounds:
                        one_round()  # so that the JVMs compile this workload's code
                    running[entrant] = one_round, check, [*rounds, one_round()]
        for entrant, (_, check, rounds) in running.items():
            with self._attempt(name, entrant):
                check.close()
                report.rounds[name, entrant] = rounds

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
        if (rows := [row for row in workload.rows if f"{name}.{row.via}" in options.only])
    }
    base_title = "Ottla 0.7.0" if options.base == RELEASE else options.base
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
                        entrants = [each for row in rows for each in row.entrants]
                        turns.take(name, entrants, sites, report)
        finally:
            for security, report in reports.items():
                print(f"\n## {security.title()}\n\n{report.table()}")
                print(goals_table(report.verdicts()))
            print(f"{machine.describe()}; seed {options.seed}; {time.monotonic() - began_s:.0f} s")
    for failure in turns.failures:
        say(f"FAILED {failure}")
    if options.docs:
        figures = f"{choosing.METHOD}\n{choosing.table(**reports)}\nCommit `{commit}`.\n"
        _MANUAL.write_text(page.with_block(_MANUAL.read_text(), choosing.MARKER, figures))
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
    add("--only", type=some_of(_ROWS, _GROUPS), default=list(_ROWS), help=rows)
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
