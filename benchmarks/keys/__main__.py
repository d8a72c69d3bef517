"""Reads by key and conditional appends, beside etcd and NATS JetStream; run it alone, on Debian.

make bench-keys                         # everything
make bench-keys ONLY=latency,rate       # about two minutes; the results of other rows stay
make bench-keys ONLY=size,failover      # a million keys, which are stored once for both
make bench-keys SYSTEMS=ottla,etcd      # some of ottla, etcd, nats
make bench-keys TENFOLD=ottla,etcd      # these also get ten million keys, which two goals need
make bench-keys SCALE=0.1 ROUNDS=1      # multiplies durations; below 1, also the numbers of keys
make bench-keys ROUNDS=0 DOCS=1         # measure nothing; write the kept results into the manual

The exit status is as for `make bench-peers`. DOCS=1 needs reliable rounds of one commit and
machine, from a clean checkout. Runs with SCALE below 1 are not kept.
"""

import argparse
import signal
import sys
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from benchmarks import machine
from benchmarks.keys import rows, scenarios
from benchmarks.load.tool import BenchmarkError
from benchmarks.manual.tables import Origin, UnpublishableError, with_block
from benchmarks.peers import page
from benchmarks.peers.bench import Bench, install, say
from benchmarks.peers.results import Results, Round
from benchmarks.peers.scenarios import some_of
from benchmarks.systems.etcd import Etcd
from benchmarks.systems.jetstream import JetStreamBuckets
from benchmarks.systems.ottla_brokers import Ottla
from compat.checkout import NoCommitError, clean_commit
from compat.installation import ROOT
from compat.verdict import NotAvailableError, SetupFailedError, conclude, status_of

_KINDS: Final = {"ottla": Ottla, "etcd": Etcd, "nats": JetStreamBuckets}
_SCENARIOS: Final = ("latency", "rate", "size", "failover")
_MANUAL: Final = ROOT / "docs" / "benchmarks.md"


def main() -> int:
    """Measure, then report all that is kept."""
    options = _options()
    if options.docs and options.rounds:
        clean_commit(ROOT)  # fail now, not after the measurements
    with tempfile.TemporaryDirectory(dir=options.data) as name:
        bench = _measure(options, Path(name).resolve())
        rounds = bench.results.read()
    if rounds:
        print(page.report(page.KEYS, rounds, {}))
    if options.scale < 1:
        print(f"The large rows had {options.scale:g} times the stated numbers of keys.")
    if options.docs and (bench.failures or bench.not_run):
        say(f"{_MANUAL.name} is unchanged; ROUNDS=0 DOCS=1 writes what was measured")
    elif options.docs:
        _write_manual(rounds, Origin(bench.commit, machine.describe()))
    for failure in bench.failures:
        say(f"FAILED {failure}")
    return conclude(has_failed=bool(bench.failures), not_run=bench.not_run)


def _write_manual(rounds: Sequence[Round], current: Origin) -> None:
    try:
        text = rows.FOR_MANUAL.text(rounds, current)
    except UnpublishableError as error:
        command = f"make bench-keys ONLY={','.join(error.scenarios)} DOCS=1"
        raise BenchmarkError(f"{error}; repeat with `{command}`") from error
    _MANUAL.write_text(with_block(_MANUAL.read_text(), rows.FOR_MANUAL.marker, text))


def _measure(options: argparse.Namespace, directory: Path) -> Bench:
    kinds, not_run = install([_KINDS[name] for name in options.systems], directory)
    bench = Bench(
        directory=directory,
        results=Results(directory if options.scale < 1 else ROOT / "build" / "bench-keys"),
        kinds=kinds,
        rounds=options.rounds,
        scale=options.scale,
        warm_up_max_s=0,
        spare_rounds=2 if options.docs else 0,
        lead_in_s=0.2,
        not_run=not_run,
    )
    with ExitStack() as stack:
        stack.callback(bench.stop)
        tenfold = [_KINDS[name] for name in options.tenfold]
        large = scenarios.LargeStores(stack, tenfold, min(1, options.scale))
        measures = (scenarios.latency, scenarios.rate, large.size, large.failover)
        for bench.scenario, measure in zip(_SCENARIOS, measures, strict=True):
            if options.rounds and bench.scenario in options.only:
                say(bench.scenario)
                with bench.attempt("all systems"):
                    measure(bench)
    return bench


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.keys",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--only", type=some_of(_SCENARIOS, {}), default=_SCENARIOS)
    add("--systems", type=some_of(_KINDS, {}), default=list(_KINDS))
    add("--tenfold", type=some_of(_KINDS, {}), default=[])
    add("--rounds", type=int, default=3)
    add("--scale", type=float, default=1.0)
    add("--data", type=Path, help="a directory on the disk to measure")
    add("--docs", action="store_true", help=f"write into {_MANUAL.name}")
    options = parser.parse_args()
    if options.rounds < 0 or options.scale < 0.01:
        parser.error("--rounds is 0 or more, --scale 0.01 or more")
    if options.docs and options.scale < 1:
        parser.error("the manual describes the full numbers of keys; omit --scale or --docs")
    return options


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that brokers are stopped
    try:
        sys.exit(main())
    except (NotAvailableError, SetupFailedError) as error:
        sys.exit(status_of(error))
    except (BenchmarkError, NoCommitError) as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit("interrupted; ROUNDS=0 reports the rounds that were finished")
