"""Keeps every attempt of a part, with its commit and duration, and decides which still count.

A part must pass once per version of Ottla, at any commit. So a fix repeats only the part that had
failed, and the gate and the seeds, which must pass at the commit that is checked out.
"""

import json
import tomllib
from dataclasses import asdict, dataclass
from pathlib import Path

from scripts.full.parts import Part
from scripts.full.running import FAILED, NOT_RUN, PASSED


@dataclass(frozen=True)
class Attempt:
    """One run of a part."""

    result: str
    seconds: int = 0
    command: str = ""
    commit: str | None = None
    """``None`` if the checkout was modified, or changed during the run."""


class Record:
    """A file per version and part, with a line per attempt."""

    def __init__(self, logs: Path) -> None:
        version = tomllib.loads(Path("pyproject.toml").read_text())["project"]["version"]
        self._directory: Path = logs / "results" / version

    def add(self, part: Part, attempt: Attempt) -> None:
        """Keep an attempt."""
        self._directory.mkdir(parents=True, exist_ok=True)
        with self._file(part).open("a") as file:
            print(json.dumps(asdict(attempt)), file=file)

    def standing(self, part: Part, command: str, commit: str) -> Attempt:
        """Return the last attempt of a command on committed files, as it counts at ``commit``."""
        file = self._file(part)
        lines = file.read_text().splitlines() if file.exists() else []
        attempts = [Attempt(**json.loads(line)) for line in lines]
        attempts = [each for each in attempts if each.command == command and each.commit]
        if not attempts:
            return Attempt(f"{NOT_RUN}: not yet")
        *earlier, last = attempts
        result = last.result
        if result == PASSED and part.is_repeated_after_a_fix and last.commit != commit:
            result = f"{NOT_RUN}: it must also pass at {commit}"
        elif failures := sum(each.result.startswith(FAILED) for each in earlier):
            result += f" (earlier failures: {failures})"
        return Attempt(result, last.seconds, command, last.commit)

    def _file(self, part: Part) -> Path:
        return self._directory / f"{part.name}.jsonl"
