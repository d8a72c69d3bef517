"""The command-line options that ``benchmarks.peers`` and ``benchmarks.compare`` share."""

import argparse
from pathlib import Path

from benchmarks.hosts.faults import ROLES, TRIALS
from benchmarks.load.tenants import probes
from benchmarks.peers.queue_rows import WORKERS
from benchmarks.peers.scenarios import some_of
from benchmarks.sharing.catalogue import NEIGHBOURS, SHAPES
from benchmarks.sharing.choices import PROBES, Choices


def add_choices(parser: argparse.ArgumentParser) -> None:
    """Add the options."""
    add = parser.add_argument_group("neighbours and overload").add_argument
    for flag, names in (("--neighbours", NEIGHBOURS), ("--shapes", SHAPES), ("--probes", PROBES)):
        add(flag, type=some_of(names, {}), default=list(names), help=", ".join(names))
    add(
        "--duration",
        type=_positive,
        help="seconds per measurement (neighbours: 6, overload: 60, degraded: 30)",
    )
    add("--crowd", type=_positive, default=1.0, help="multiplies clients, topics and records")
    add("--logs", type=Path, help="a directory in which the brokers' logs are kept")
    add = parser.add_argument_group("queues").add_argument
    add("--workers", type=int, nargs="+", choices=WORKERS, default=())
    add = parser.add_argument_group("degraded and distance").add_argument
    add("--faults", type=some_of(TRIALS, ROLES), default=(), help=", ".join([*ROLES, *TRIALS]))
    add("--clients", type=some_of(probes.PROBES, {}), default=(), help=", ".join(probes.PROBES))
    add("--brokers", type=int, choices=range(3, 10), default=3, help="the first three are voters")
    add("--tls", action="store_true", help="with TLS, SCRAM and access rules")


def choices_of(options: argparse.Namespace) -> Choices:
    """Return the parsed options."""
    return Choices(
        neighbours=options.neighbours,
        shapes=options.shapes,
        probes=options.probes,
        workers=options.workers,
        faults=options.faults,
        clients=options.clients,
        brokers=options.brokers,
        has_tls=options.tls,
        window_s=options.duration,
        crowd=options.crowd,
        logs=options.logs,
    )


def _positive(text: str) -> float:
    if not (number := float(text)) >= 0.01:
        raise argparse.ArgumentTypeError(f"{text} is too small; specify 0.01 or more")
    return number
