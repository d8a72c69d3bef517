"""Programs that were written for a release run with this version as they are.

``programs/VERSION`` lists all that a release offered, and has programs that use what it added.
Both are never edited: a program that fails has found something that users would find, too.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest

from ottla.model.replacing import replace
from ottla.testing.cluster_processes import ClusterProcesses
from tests.upgrade.release import RELEASES, REPOSITORY, Release
from tests.upgrade.versions import NEW, PROGRAMS, Version

TIMEOUT_S = 900.0
STREAMS_PYTHON = REPOSITORY / ".venv-streams" / "bin" / "python"
FROZEN = [
    path
    for release in RELEASES
    for path in sorted((PROGRAMS / release.version).glob("*.py"))
    if path.stem != "harness"
]
GIVEN_A_CLUSTER = {"0.1.0/client_async", "0.1.0/client_blocking", "0.1.0/grpc_methods"}
"""The others start their own brokers."""
REPORTED = {
    "command_line": "commands",
    "console": "console routes",
    "kafka_requests": "kafka requests",
}
"""These programs print what they have used, of this kind."""
SETTINGS = {"0.3.0/client_async": {"OTTLA_OFFSETS_TOPIC_REPLICATION_FACTOR": "1"}}
"""This program adds a broker, and expects only its own move goal a moment later. Since 0.4.0, the
offsets topic grows to a new broker, and on a fast machine that goal can still be pending."""

pytestmark = pytest.mark.timeout(TIMEOUT_S)
for_each_release = pytest.mark.parametrize("version", [release.version for release in RELEASES])


def name_of(program: Path) -> str:
    return f"{program.parent.name}/{program.stem}"


def promised(version: str, file: str = "offered.json") -> dict[str, Any]:
    path = PROGRAMS / version / file
    return json.loads(path.read_text()) if path.exists() else {}


def added_by(version: str, kind: str, file: str = "offered.json") -> list[str]:
    """Return the names of a kind that a release offered and those before it did not."""
    versions = [release.version for release in RELEASES]
    earlier = versions[: versions.index(version)]
    old = {name for each in earlier for name in promised(each, file).get(kind, ())}
    return [name for name in promised(version, file).get(kind, ()) if name not in old]


def run(version: Version, *arguments: object, settings: dict[str, str] | None = None) -> str:
    """Run Python as a user does who has this version installed."""
    environment = {key: value for key, value in os.environ.items() if not key.startswith("OTTLA_")}
    return subprocess.run(
        [version.python, *map(str, arguments)],
        cwd=version.root,
        env={**environment, **(settings or {}), "PYTHONPATH": str(version.root)},
        stdout=subprocess.PIPE,
        text=True,
        check=True,
        timeout=TIMEOUT_S,
    ).stdout


def with_streams(version: Version) -> Version:
    if not STREAMS_PYTHON.parents[1].joinpath(".ready").exists():
        pytest.skip("Quix Streams is not installed; run scripts/setup-streams")
    return replace(version, python=STREAMS_PYTHON)


def offered_by(version: Version, *arguments: str) -> dict[str, Any]:
    return json.loads(run(version, PROGRAMS / "list_what_is_offered.py", *arguments))


def still_takes(kind, was, now):
    """A command may gain a last argument that takes any number of values, so also none."""
    return now == was or (kind == "commands" and re.fullmatch(rf"{re.escape(was)} \w+:-1", now))


def broken_promises(before: dict[str, Any], now: dict[str, Any]) -> list[str]:
    found = [f"{kind}: {n} is gone" for kind in before for n in before[kind] if n not in now[kind]]
    return found + [
        f"{kind}: {name} was {was!r} and is {now[kind][name]!r}"
        for kind, names in before.items()
        if isinstance(names, dict)
        for name, was in names.items()
        if not still_takes(kind, was, now[kind].get(name, was))
    ]


@pytest.fixture(scope="module")
def offered_now() -> dict[str, Any]:
    return offered_by(NEW)


@pytest.mark.integration
@for_each_release
def test_everything_that_a_release_offered_is_still_there(
    version: str, offered_now: dict[str, Any]
) -> None:
    assert promised(version)
    assert broken_promises(promised(version), offered_now) == []


@pytest.mark.upgrade
def test_everything_that_releases_offered_for_streams_is_still_there() -> None:
    now = offered_by(with_streams(NEW), "streams")

    for release in RELEASES:
        assert broken_promises(promised(release.version, "offered_streams.json"), now) == []


@for_each_release
def test_programs_of_a_release_are_as_they_were(version: str) -> None:
    sums = {
        path.name: hashlib.sha256(path.read_bytes()).hexdigest()
        for path in (PROGRAMS / version).iterdir()
        if path.is_file() and path.name != "SHA256SUMS"
    }
    lines = (PROGRAMS / version / "SHA256SUMS").read_text().splitlines()

    assert sums == {name: checksum for checksum, name in map(str.split, lines)}


@for_each_release
def test_programs_use_every_name_that_a_release_added(version: str) -> None:
    words = {
        word
        for program in (PROGRAMS / version).glob("*.py")
        for word in re.findall(r"[\w.-]+", program.read_text())
    }
    words |= {part for word in words for part in word.split(".")}
    python = added_by(version, "python") + added_by(version, "python", "offered_streams.json")
    # What is passed to a function may be passed by position; the list holds its name.
    names = [name.rpartition(".")[2] for name in python if "(" not in name]
    names += [name.rpartition("/")[2] for name in added_by(version, "grpc methods")]
    names += added_by(version, "broker settings") + added_by(version, "topic settings")
    names += [name for name in added_by(version, "metrics") if "{" not in name]
    names += [part for name in added_by(version, "commands") for part in name.split()]

    assert sorted(set(names) - words) == []


@pytest.mark.upgrade
@pytest.mark.integration
def test_list_of_what_was_offered_is_what_the_release_says(release: Release) -> None:
    assert offered_by(Version.of(release)) == promised(release.version)
    if of_streams := promised(release.version, "offered_streams.json"):
        assert offered_by(with_streams(Version.of(release)), "streams") == of_streams


@pytest.mark.upgrade
@pytest.mark.integration
@pytest.mark.parametrize("program", FROZEN, ids=name_of)
def test_program_runs_with_this_version(program: Path, tmp_path: Path) -> None:
    check(program, NEW, tmp_path)


@pytest.mark.upgrade
@pytest.mark.integration
@pytest.mark.parametrize("release", RELEASES[-1:], ids=str, indirect=True)
@pytest.mark.parametrize(
    "program", [path for path in FROZEN if path.parent.name == RELEASES[-1].version], ids=name_of
)
def test_program_runs_with_its_own_release(release: Release, program: Path, tmp_path: Path) -> None:
    """Only of the latest release: the others were checked when they were the latest."""
    check(program, Version.of(release), tmp_path)


def check(program: Path, version: Version, folder: Path) -> None:
    """Run a program; one that reports what it used must have used all that its release added."""
    if program.stem == "with_fixtures":
        alone = ("--noconftest", "-c", os.devnull, f"--rootdir={folder}")
        run(version, "-m", "pytest", "-q", *alone, program)
        return
    if name_of(program) in GIVEN_A_CLUSTER:
        with ClusterProcesses(launcher=version.launch, start_timeout_s=120) as cluster:
            lines = run(version, program, cluster.bootstrap).splitlines()
    else:
        version = with_streams(version) if program.stem == "streams" else version
        lines = run(version, program, settings=SETTINGS.get(name_of(program))).splitlines()

    assert lines[-1] == "done"
    if program.stem in REPORTED:
        is_in = is_in_command_line if program.stem == "command_line" else str.__eq__
        added = added_by(program.parent.name, REPORTED[program.stem])
        assert added
        assert [name for name in added if not any(is_in(name, line) for line in lines)] == []


def is_in_command_line(name: str, line: str) -> bool:
    """Whether a command line has a command, and its flag if one is named."""
    words = [word for word in name.split() if not word.startswith("-")]
    flags = [word for word in name.split() if word.startswith("-")]
    return line.split()[: len(words)] == words and set(flags) <= set(line.split())
