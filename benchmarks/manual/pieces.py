"""The runs of :mod:`benchmarks.peers` that the manual needs, and which of them have finished.

Each piece starts and warms up its own brokers, and keeps its rounds in its own directory. The
rounds of a piece that failed or was interrupted are never used.
"""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from benchmarks.peers.bench import say
from benchmarks.peers.results import Results, Round

PIECE_MAX_S: Final = 25 * 60
"""On two cores a piece takes 4 to 13 minutes, and about 22 if every warm-up reaches its limit."""

PIECES: Final = {
    "waiting": "--only waiting,lone --rounds 5 --warm 400",
    "paced": "--only light,batched",
    "clients": "--only java,tasks --warm 400",
    "coordinators": "--only transaction,commit --rounds 5 --warm 400",
    "secured": "--only secured-waiting,secured-lone --rounds 5 --warm 400",
    "bulk-three": "--only three --rounds 7",
    "bulk-one": "--only one",
    "queues": "--only queues",
    "failover": "--only failover,start --rounds 5",
    "readers": "--only neighbours --neighbours idle,fanout,replay --warm 140",
    "writers": "--only neighbours --neighbours bulk,deploy,backup --warm 140",
    "storm": "--only neighbours --neighbours storm-kafka",
    "overload": "--only overload --systems ottla --rounds 1",
    "overload-kafka": "--only overload --shapes rollout --systems kafka --rounds 1",
}
"""The arguments of each, by its name."""

_FINISHED: Final = "finished"
"""This file holds the commit."""


def run(
    command: Sequence[str], directory: Path, commit: str, *, limit_s: float = PIECE_MAX_S
) -> int:
    """Measure a piece from its beginning, and return its exit status."""
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    with subprocess.Popen([*command, "--out", str(directory)]) as process:
        try:
            status = process.wait(limit_s)
        except subprocess.TimeoutExpired:
            say(f"{directory.name} exceeded {limit_s:g} s; run it on an idle machine")
            return 1
        finally:
            process.terminate()  # it then stops its brokers
    if status == 0:
        if {each.commit for each in Results(directory).read()} != {commit}:
            say(f"{directory.name} is not a measurement of {commit}; leave the checkout unchanged")
            return 1
        (directory / _FINISHED).write_text(commit)
    return status


def finished_at(directory: Path) -> str | None:
    """Return the commit at which a piece has finished."""
    return (directory / _FINISHED).read_text() if (directory / _FINISHED).exists() else None


def finished_rounds(root: Path) -> list[Round]:
    """Return the rounds of all finished pieces."""
    finished = [root / name for name in PIECES if finished_at(root / name)]
    return [each for directory in finished for each in Results(directory).read()]
