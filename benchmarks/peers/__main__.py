"""Ottla beside Apache Kafka and NATS JetStream; run it alone, on Linux.

make bench-peers                        # everything but degraded and distance
make bench-peers ONLY=ordinary          # many clients with default settings; also curve, wide, bulk
make bench-peers ONLY=secured           # five of those works with TLS, SCRAM and access rules
make bench-peers ONLY=queues            # workers and scheduled records; also secured-queues
make bench-peers ONLY=neighbours        # a probe beside other applications; NEIGHBOURS=idle,replay
make bench-peers ONLY=overload          # hundreds of clients start at once; SHAPES=rollout
make bench-peers ONLY=degraded          # one bad machine; FAULTS=disk-2s CLIENTS=java
make bench-peers ONLY=distance          # slow links and disks everywhere; BROKERS=5 TLS=1
make bench-peers ONLY=lone,commit       # single works of it
make bench-peers ONLY=secure ROUNDS=5   # some scenarios again; the results of the others stay
make bench-peers SYSTEMS=ottla,kafka    # some of ottla, kafka, nats, limit
make bench-peers WARM=90 SCALE=3        # seconds of warm-up (0: none); longer rounds
make bench-peers ROUNDS=0               # install, measure nothing, and report the kept results
make bench-peers QUICK=1                # whether it works, with Ottla; the figures mean nothing

The status is 1 if a measurement or an installation failed, whatever the figures are. Otherwise it
is 77 if a system or a load is not available here; the rest is measured.
Kafka also takes turns with flush.messages=1. `make bench-manual` runs this for the manual's tables.
"""

import argparse
import signal
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from benchmarks.load.tool import BenchmarkError
from benchmarks.peers import ordinary, page, plots
from benchmarks.peers.bench import Bench, install, say
from benchmarks.peers.results import Results, Round
from benchmarks.peers.scenarios import GROUPS, ON_HOSTS, SCENARIOS, some_of
from benchmarks.sharing.options import add_choices, choices_of
from benchmarks.systems.apache_kafka import ApacheKafka
from benchmarks.systems.bare_brokers import BareBrokers
from benchmarks.systems.jetstream import JetStream
from benchmarks.systems.kafka_protocol import KafkaProtocolSystem
from benchmarks.systems.ottla_brokers import Ottla
from compat.installation import ROOT
from compat.verdict import NotAvailableError, SetupFailedError, conclude, status_of

KINDS: Final = {"ottla": Ottla, "kafka": ApacheKafka, "nats": JetStream, "limit": BareBrokers}

_PART_OF: Final = {
    **dict.fromkeys(GROUPS["ordinary"], page.ORDINARY),
    **dict.fromkeys(ordinary.SECURED_WORKS, page.SECURED),
    "curve": page.CURVE,
    "wide": page.WIDE,
    "neighbours": page.NEIGHBOURS,
    "overload": page.OVERLOAD,
    "queues": page.QUEUES,
    "secured-queues": page.QUEUES,
    "degraded": page.DEGRADED,
    **dict.fromkeys(GROUPS["distance"], page.DISTANCE),
}
"""Other scenarios are in the part with the bulk figures."""
_NEED_KAFKA_PROTOCOL: Final = _PART_OF.keys() - {"queues"}
_BUILD: Final = ROOT / "build"
_FULL: Final = {"rounds": 3, "scale": 1.0, "warm": 200.0, "systems": list(KINDS)}
_QUICK: Final = {"rounds": 1, "scale": 0.08, "warm": 0.0, "systems": ["ottla", "limit"]}


def main() -> int:
    """Measure, then report all that is kept."""
    options = _options()
    results = Results(options.out)
    failures, not_run = _measure(options, results)
    rounds = results.read()
    asked = {_PART_OF.get(scenario, page.BULK).heading for scenario in options.only}
    parts = [part for part in page.PARTS if part.heading in asked and part.select(rounds)]
    if rounds:
        _report(rounds, parts, options.out)
    for failure in failures:
        say(f"FAILED {failure}")
    return conclude(has_failed=bool(failures), not_run=not_run)


def _report(rounds: Sequence[Round], parts: Sequence[page.Part], directory: Path) -> None:
    """Write all that is kept into a file, and print the parts that were asked for."""
    texts = []
    for part in page.PARTS:
        if own := part.select(rounds):
            text = page.report(part, own, plots.draw(own, directory))
            texts.append(f"## {part.heading}\n\n{text}")
            if part in parts:
                print(page.report(part, own, {}))
    (directory / "report.md").write_text("\n".join(texts))
    say(f"rounds, report and plots are in {directory}")


def _measure(options: argparse.Namespace, results: Results) -> tuple[list[str], list[str]]:
    """Return the failures, and the reason for each system that was not run."""
    with tempfile.TemporaryDirectory(dir=options.data) as directory:
        wanted = [KINDS[name] for name in options.systems]
        if set(options.only) <= _NEED_KAFKA_PROTOCOL:
            wanted = [kind for kind in wanted if issubclass(kind, KafkaProtocolSystem)]
            if not wanted:
                raise BenchmarkError("these scenarios need ottla or kafka among the systems")
        kinds, not_run = install(wanted, Path(directory).resolve())
        bench = Bench(
            directory=Path(directory).resolve(),
            results=results,
            kinds=kinds,
            rounds=options.rounds,
            scale=options.scale,
            warm_up_max_s=options.warm,
            spare_rounds=options.spare_rounds,
            choices=choices_of(options),
        )
        if options.crowd != 1 or options.brokers != 3 or options.tls:
            bench.commit = None  # so that these rounds are never published
        began_s = time.monotonic()
        try:
            for bench.scenario in options.only if options.rounds and kinds else ():
                say(f"{bench.scenario}, after {time.monotonic() - began_s:.0f} s")
                results.mark(bench.scenario, is_finished=False)
                problems = len(bench.failures + bench.not_run)
                with bench.attempt("all systems"):
                    SCENARIOS[bench.scenario](bench)
                is_whole = not not_run and len(bench.failures + bench.not_run) == problems
                results.mark(bench.scenario, is_finished=is_whole)
        finally:
            bench.stop()
        return bench.failures, not_run + bench.not_run


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.peers",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    names = ", ".join([*GROUPS, *SCENARIOS])
    add("--only", type=some_of(SCENARIOS, GROUPS), help=names)
    add("--systems", type=some_of(KINDS, {}), help=", ".join(KINDS))
    add("--rounds", type=int, help="of each system at each work")
    add("--spare-rounds", type=int, default=0, help="more, while a figure has only doubted ones")
    add("--scale", type=float, help="multiplies the duration of rounds")
    add("--warm", type=float, help="seconds of a warm-up; more for a cluster, or a rising rate")
    add("--data", type=Path, help="a directory on the disk to measure")
    add("--out", type=Path, help="where rounds, report and plots are kept")
    add_choices(parser)
    add("--quick", action="store_true", help="only see that it works")
    if parser.parse_args().quick:
        parser.set_defaults(**_QUICK, crowd=0.05, out=_BUILD / "bench-peers-quick")
        parser.set_defaults(only=list(SCENARIOS), faults=["disk-100ms"])
    else:
        parser.set_defaults(**_FULL, out=_BUILD / "bench-peers")
        parser.set_defaults(only=[name for name in SCENARIOS if name not in ON_HOSTS])
    options = parser.parse_args()
    if options.rounds < 0 or options.scale < 0.01:
        parser.error("--rounds is 0 or more, --scale 0.01 or more")
    return options


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that brokers are ended
    try:
        sys.exit(main())
    except (NotAvailableError, SetupFailedError) as error:
        sys.exit(status_of(error))
    except BenchmarkError as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit("interrupted; ROUNDS=0 reports the rounds that were finished")
