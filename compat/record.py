"""The latest complete run of each suite against Ottla, kept in the repository for the page.

``compat/recorded/ottla.json`` has the results of every case, and for each suite the date and
the commit of its run. A run replaces the suites that it completed and leaves the others.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from compat.results import CaseResult, Outcome

PATH: Final = Path(__file__).with_name("recorded") / "ottla.json"


@dataclass(frozen=True, slots=True, kw_only=True)
class Measured:
    """When a suite was run, and on which code."""

    date: str
    commit: str | None
    """Of this repository; ``None`` if it is unknown."""
    title: str = ""
    """Of the suite at that time, with the versions of the clients that were tested."""
    version: str | None = None
    """Of Ottla."""
    seconds: int | None = None
    """For the whole suite, without installation and without the start of the cluster."""
    note: str = ""
    """Why the commit is unknown."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Record:
    """The latest results."""

    suites: Mapping[str, Measured]
    results: Sequence[CaseResult]


def read(file: Path) -> Record:
    """Read a record; it is empty if the file does not exist."""
    if not file.exists():
        return Record(suites={}, results=())
    stored = json.loads(file.read_text())
    return Record(
        suites={name: Measured(**each) for name, each in stored["suites"].items()},
        results=[
            CaseResult(**{**each, "outcome": Outcome(each["outcome"])})
            for each in stored["results"]
        ],
    )


def merge(file: Path, new: Record) -> None:
    """Replace the suites of ``new``, except those with a case that could not be run."""
    before = read(file)
    incomplete = {each.suite for each in new.results if each.outcome is Outcome.NOT_RUN}
    replaced = {name: each for name, each in new.suites.items() if name not in incomplete}
    results = [each for each in before.results if each.suite not in replaced]
    results += [each for each in new.results if each.suite in replaced]
    stored = {
        "suites": {name: asdict(each) for name, each in {**before.suites, **replaced}.items()},
        "results": [asdict(each) | {"seconds": round(each.seconds)} for each in results],
    }
    file.parent.mkdir(exist_ok=True)
    file.write_text(json.dumps(stored, indent=1) + "\n")
