"""Run the benchmarks, print the figures with the machine beside them, and keep them.

make bench                                  # all of them
python -m benchmarks.run --only storage     # one of them
python -m benchmarks.run --only large-log --log-gb 2
"""

import argparse
import sys
import tempfile
from collections.abc import Callable
from dataclasses import asdict
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from benchmarks import (
    compaction,
    console,
    coordinators,
    crowded,
    failover,
    grpc_streams,
    idle,
    kafka_server,
    large_log,
    machine,
    many_brokers,
    many_partitions,
    parts,
    pubsub,
    replicated,
    restart,
    scaling,
    start_up,
    storage,
    transactions,
    typed_values,
)
from benchmarks.load.tool import BenchmarkError
from benchmarks.report import HEADING, Figure
from benchmarks.sizes import Sizes
from compat.checkout import commit_if_clean
from compat.installation import ROOT
from compat.verdict import NotAvailableError, SetupFailedError, conclude

RESULTS = Path(__file__).parent / "results"
QUESTIONS: dict[str, tuple[str, Callable[[Path], list[Figure]]]] = {
    "start-up": ("Start-up", start_up.measure),
    "storage": ("The log alone", storage.measure),
    "grpc": ("The streaming gRPC API", grpc_streams.measure),
    "kafka": ("Kafka's protocol", kafka_server.measure),
    "typed": ("Typed values, beside confluent-kafka's serializers", typed_values.measure),
    "idle": ("Three brokers that have nothing to do", idle.measure),
    "compaction": ("Compaction", compaction.measure),
    "replicated": ("Three brokers, everything replicated", replicated.measure),
    "idempotence": ("What idempotence costs the brokers", replicated.measure_idempotence),
    "coordinators": ("A coordinator is lost", coordinators.measure),
    "transactions": ("Transactions and idempotence", transactions.measure),
    "failover": ("A broker is lost", failover.measure),
    "restart": ("A broker with data starts", restart.measure),
    "console": ("The console", console.measure),
    "partitions": ("Many partitions", many_partitions.measure),
}
SIZED: dict[str, tuple[str, Callable[[Path, Sizes], list[Figure]]]] = {
    "large-log": ("A large log", large_log.measure),
    "crowded": ("Many connections and partitions", crowded.measure),
    "scaling": ("One, two and four brokers", scaling.measure),
    "brokers": ("The controller of many brokers", many_brokers.measure),
    "parts": ("Ordinary traffic without syncs or replication", parts.measure),
    "pubsub": ("Publish and Subscribe", pubsub.measure),
}


def main() -> int:
    """Measure what was asked for; 1 for a missed goal or a failure, 77 if a part was not run."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=sorted(QUESTIONS | SIZED), action="append")
    parser.add_argument("--data", type=Path, help="a directory on the disk to measure")
    parser.add_argument("--keep", action="store_true", help="write the result under results/")
    defaults = asdict(Sizes())
    of_sized = parser.add_argument_group(f"sizes of {', '.join(SIZED)}")
    for name, default in defaults.items():
        flag = f"--{name.replace('_', '-')}"
        of_sized.add_argument(flag, type=type(default), default=default, help=f"default {default}")
    options = parser.parse_args()
    sizes = Sizes(**{name: getattr(options, name) for name in defaults})
    if min(asdict(sizes).values()) <= 0:
        parser.error("sizes are above 0")
    questions = QUESTIONS | {
        name: (title, partial(measure, sizes=sizes)) for name, (title, measure) in SIZED.items()
    }
    now = datetime.now(UTC)
    commit = commit_if_clean(ROOT)
    if options.keep and commit is None:
        parser.error("--keep needs an unmodified git checkout; commit your changes first")
    code = f"commit {commit}" if commit else "commit unknown (modified checkout)"
    lines = [f"# Benchmarks, {now:%Y-%m-%d %H:%M} UTC, {code}", "", machine.describe(), ""]
    print("\n".join(lines))
    figures: list[Figure] = []
    has_failed = False
    not_run = []
    with tempfile.TemporaryDirectory(dir=options.data) as directory:
        sections: list[tuple[str, Callable[[Path], list[Figure]]]] = [
            ("Physical limits", machine.limits)
        ]
        sections += [questions[name] for name in options.only or questions]
        for title, measure in sections:
            print(f"... {title.lower()}", file=sys.stderr)
            try:
                found = measure(Path(directory))
            except NotAvailableError as error:
                not_run.append(f"{title}: {error}")
                continue
            except (BenchmarkError, SetupFailedError) as error:
                print(f"no figures: {error}", file=sys.stderr)
                has_failed = True
                continue
            figures += found
            section = [f"## {title}", "", HEADING, *(figure.row() for figure in found), ""]
            print("\n".join(section), flush=True)
            lines += section
    if options.keep and commit_if_clean(ROOT) != commit:
        print("the checkout changed during the run, so the result is not kept", file=sys.stderr)
        has_failed = True
    elif options.keep:
        RESULTS.mkdir(exist_ok=True)
        (RESULTS / f"{now:%Y-%m-%d-%H%M}.md").write_text("\n".join(lines))
    has_failed |= any(figure.reached is False for figure in figures)
    return conclude(has_failed=has_failed, not_run=not_run)


if __name__ == "__main__":
    sys.exit(main())
