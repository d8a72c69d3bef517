"""The runs of :mod:`benchmarks.peers` that the manual needs, and what is left of them.

Warming up Apache Kafka takes longer than most scenarios, so those of a piece share their brokers.
Each piece keeps its rounds in its own directory. The rounds of a scenario that failed or was
interrupted are never used.
"""

import subprocess
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Final

import msgspec

from benchmarks.manual.rows import MANUAL
from benchmarks.manual.tables import Origin
from benchmarks.peers.bench import say
from benchmarks.peers.results import Results, Round

PIECE_MAX_S: Final = 25 * 60


class Piece(msgspec.Struct, frozen=True):
    """A piece is one run of some scenarios, with its further arguments."""

    scenarios: Sequence[str]
    arguments: str = ""


PIECES: Final = {
    # The first four measure the README's table.
    "hosts": Piece(
        ["degraded", "zones"],
        "--faults disk-100ms,link-200ms --clients kafka --duration 25 --rounds 1 --warm 130",
    ),
    "start": Piece(["start"]),
    "writes": Piece(
        ["waiting", "lone", "publish", "light", "tasks", "three", "queues", "failover"],
        "--workers 16 --warm 180",
    ),
    "clients": Piece(["python-bulk", "python-backlog", "grpc-bulk", "grpc-backlog"], "--warm 300"),
    "secured": Piece(["secured-waiting", "secured-lone"], "--warm 180"),
    "neighbours": Piece(
        ["neighbours"],
        "--systems ottla --probes kafka --neighbours idle,fanout,replay,bulk,storm-kafka "
        "--rounds 2",
    ),
    "overload": Piece(["overload"], "--systems ottla --probes kafka --shapes rollout --rounds 1"),
    "brokers": Piece(["brokers"], "--systems ottla"),
}
"""The most important pieces come first."""


def run(command: Sequence[str], directory: Path, *, limit_s: float = PIECE_MAX_S) -> int:
    """Run scenarios of a piece, and return the exit status."""
    with subprocess.Popen([*command, "--out", str(directory)]) as process:
        try:
            return process.wait(limit_s)
        except subprocess.TimeoutExpired:
            say(f"{directory.name} exceeded {limit_s:g} s; resume it on an idle machine")
            return 1
        finally:
            process.terminate()  # it then stops its brokers


def due(root: Path, origin: Origin) -> dict[str, list[str]]:
    """Return, by piece, the scenarios that lack a reliable figure of this commit and machine."""
    rounds = finished_rounds(root)
    return by_piece({scenario for table in MANUAL for scenario in table.due(rounds, origin)})


def by_piece(scenarios: Collection[str]) -> dict[str, list[str]]:
    """Return the scenarios by the name of their piece."""
    return {
        name: own
        for name, piece in PIECES.items()
        if (own := [each for each in piece.scenarios if each in scenarios])
    }


def finished_rounds(root: Path) -> list[Round]:
    """Return the rounds of all finished scenarios."""
    return [
        each
        for name, piece in PIECES.items()
        for scenario in piece.scenarios
        for each in Results(root / name).read_finished(scenario)
    ]
