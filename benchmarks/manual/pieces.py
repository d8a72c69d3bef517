"""The runs of :mod:`benchmarks.peers` that the manual needs, and what is left of them.

Warming up Apache Kafka takes longer than most scenarios, so those of a piece share their brokers.
Each piece keeps its rounds in its own directory. The rounds of a scenario that failed or was
interrupted are never used.
"""

from __future__ import annotations

import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec

from benchmarks.peers.bench import say
from benchmarks.peers.results import Results, Round, counted

PIECE_MAX_S: Final = 25 * 60


class Piece(msgspec.Struct, frozen=True):
    """A piece is one run of some scenarios, with its further arguments."""

    scenarios: Sequence[str]
    arguments: str = ""


PIECES: Final = {
    # These three measure the README's table and the plot, in 30 to 40 minutes on two cores.
    "hosts": Piece(
        ["degraded", "zones"],
        "--faults disk-100ms,link-200ms --clients kafka --duration 25 --rounds 1 --warm 130",
    ),
    "start": Piece(["start"]),
    "writes": Piece(
        ["waiting", "lone", "publish", "java", "tasks", "three", "queues", "failover"],
        "--workers 16 --warm 180",
    ),
    "brokers": Piece(["brokers"], "--systems ottla"),
    "paced": Piece(["light", "batched"]),
    "coordinators": Piece(["transaction", "commit"], "--rounds 5 --warm 400"),
    "secured": Piece(["secured-waiting", "secured-lone"], "--rounds 5 --warm 400"),
    "bulk-one": Piece(["one"]),
    "readers": Piece(["neighbours"], "--neighbours idle,fanout,replay --warm 140"),
    "writers": Piece(["neighbours"], "--neighbours bulk,deploy,backup --warm 140"),
    "storm": Piece(["neighbours"], "--neighbours storm-kafka"),
    "overload": Piece(["overload"], "--systems ottla --rounds 1"),
    "overload-kafka": Piece(["overload"], "--shapes rollout --systems kafka --rounds 1"),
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


def due(root: Path, name: str, commit: str) -> list[str]:
    """Return the scenarios of a piece that lack a reliable figure of this commit."""

    def is_done(scenario: str) -> bool:
        rounds = Results(root / name).read_finished(scenario)
        return {each.commit for each in rounds} == {commit} and is_reliable(rounds)

    return [each for each in PIECES[name].scenarios if not is_done(each)]


def is_reliable(rounds: Sequence[Round]) -> bool:
    """Return whether every system has a round without doubts at every work."""
    return not any(counted(rounds, each.work, each.system)[0].doubts for each in rounds)


def finished_rounds(root: Path) -> list[Round]:
    """Return the rounds of all finished scenarios."""
    return [
        each
        for name, piece in PIECES.items()
        for scenario in piece.scenarios
        for each in Results(root / name).read_finished(scenario)
    ]
