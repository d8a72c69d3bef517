"""Rounds as they are kept: a file of JSON lines for each scenario, written as they come.

A scenario that is run again replaces its file with its first round and leaves the others, so a
report can be put together from several runs, and from one that was interrupted. An empty file
marks each scenario that ran to its end without a failure.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Final

OTTLA: Final = "Ottla"
KAFKA: Final = "Apache Kafka"
SYNCED_KAFKA: Final = "Apache Kafka, synced"
NATS: Final = "NATS JetStream"
ETCD: Final = "etcd"
SYSTEMS: Final = (OTTLA, KAFKA, SYNCED_KAFKA, NATS)
LIMIT: Final = "the machine's limit"


@dataclass(frozen=True, slots=True, kw_only=True)
class Round:
    """One system at one work, once."""

    work: str
    system: str
    figures: Mapping[str, float]
    curve: Sequence[float] = ()
    """What a plot needs: latencies, or the times of all acknowledgements."""
    doubts: Sequence[str] = ()
    """Why it cannot be trusted."""
    version: str = ""
    machine: str = ""
    date: str = ""
    commit: str | None = None
    """Of this repository; ``None`` if the checkout was modified."""

    def __str__(self) -> str:
        shown = ", ".join(f"{name} {value:,.2f}" for name, value in self.figures.items())
        return " † ".join((f"{self.work}, {self.system}: {shown}", *self.doubts))


@dataclass(slots=True)
class Results:
    """The rounds in a directory."""

    directory: Path
    _begun: set[str] = field(default_factory=set)

    def add(self, scenario: str, found: Round) -> None:
        """Keep a round."""
        self.directory.mkdir(parents=True, exist_ok=True)
        path = self.directory / f"{scenario}.jsonl"
        with path.open("a" if scenario in self._begun else "w") as file:
            file.write(json.dumps(asdict(found)) + "\n")
        self._begun.add(scenario)

    def mark(self, scenario: str, *, is_finished: bool) -> None:
        """Note whether a scenario has all its rounds."""
        self.directory.mkdir(parents=True, exist_ok=True)
        path = self.directory / f"{scenario}.finished"
        if is_finished:
            path.touch()
        else:
            path.unlink(missing_ok=True)

    def read(self) -> list[Round]:
        """Return all that were written whole."""
        return self._read("*")

    def read_finished(self, scenario: str) -> list[Round]:
        """Return the rounds of a scenario, or none unless it has finished."""
        if not (self.directory / f"{scenario}.finished").exists():
            return []
        return self._read(scenario) + self._read(f"{scenario}, *")

    def _read(self, pattern: str) -> list[Round]:
        return [
            Round(**json.loads(line))
            for path in sorted(self.directory.glob(f"{pattern}.jsonl"))
            for line in path.read_text().split("\n")[:-1]
        ]


def counted(rounds: Iterable[Round], work: str, system: str) -> list[Round]:
    """Return the rounds that a figure is made of: those without doubts, if there are any."""
    found = [each for each in rounds if (each.work, each.system) == (work, system)]
    return [each for each in found if not each.doubts] or found
