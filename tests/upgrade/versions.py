"""Versions of Ottla side by side: their brokers, and programs that run with any of them."""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import pytest

from ottla import __version__
from ottla.client import Admin, PartitionDescription
from ottla.model.metadata_levels import JOURNAL
from ottla.model.replacing import replace
from ottla.testing.broker_process import Launcher, spawn
from ottla.testing.cluster_processes import ClusterProcesses
from tests.upgrade.release import REPOSITORY, Release

STATES: Final = Path(__file__).with_name("states")
STREAMS_PYTHON: Final = REPOSITORY / ".venv-streams" / "bin" / "python"
PROGRAM_TIMEOUT_S: Final = 300.0
"""A busy machine is not a broken cluster."""

START_TIMEOUT_S = 120.0
SETTINGS_FROM_LEVEL = {
    1: {"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "4"},
    2: {
        "authorizer.enable": "true",
        "super.users": "User:ANONYMOUS",
        "log.cleaner.backoff.ms": "200",
        "transaction.max.timeout.ms": "86400000",
        "transaction.state.log.num.partitions": "4",
    },
}


@dataclass(frozen=True, slots=True)
class Version:
    """One version, ready to run."""

    name: str
    python: Path
    root: Path
    launch: Launcher

    @classmethod
    def of(cls, release: Release) -> Version:
        """Return an installed release."""
        return cls(release.version, release.python, release.directory, release.launch)

    def start(self, program: str, *arguments: object) -> subprocess.Popen[str]:
        """Start a program of :data:`STATES` that imports this version."""
        return subprocess.Popen(
            [self.python, STATES / f"{program}.py", *map(str, arguments)],
            cwd=self.root,
            env={**os.environ, "PYTHONPATH": str(self.root)},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def run(self, program: str, *arguments: object) -> Any:
        """Run such a program, and return what it printed."""
        return finish(self.start(program, *arguments))

    def output_of(self, *arguments: object) -> str:
        """Run Python as a user does who has this version installed, and return its output."""
        environment = {k: value for k, value in os.environ.items() if not k.startswith("OTTLA_")}
        return subprocess.run(
            [self.python, *map(str, arguments)],
            cwd=self.root,
            env={**environment, "PYTHONPATH": str(self.root)},
            stdout=subprocess.PIPE,
            text=True,
            check=True,
            timeout=PROGRAM_TIMEOUT_S,
        ).stdout


def with_streams(version: Version) -> Version:
    """Return a version in the environment that has Quix Streams, or skip the test."""
    if not STREAMS_PYTHON.parents[1].joinpath(".ready").exists():
        pytest.skip("Quix Streams is not installed; run scripts/setup-streams")
    return replace(version, python=STREAMS_PYTHON)


def finish(program: subprocess.Popen[str]) -> Any:
    """End a program's standard input, and return the JSON that it prints at last."""
    with program:
        try:
            output, _ = program.communicate(timeout=PROGRAM_TIMEOUT_S)
        finally:
            program.kill()
    assert program.returncode == 0, f"{program.args} failed"
    return json.loads(output.splitlines()[-1])


NEW: Final = Version(__version__, Path(sys.executable), REPOSITORY, spawn)
"""The working tree."""


def cluster_of(version: Version, release: Release, size: int, directory: Path) -> ClusterProcesses:
    """Return brokers of a version, with the settings for the state that a release can have."""
    settings = {
        key: value
        for level, added in SETTINGS_FROM_LEVEL.items()
        if level <= release.metadata_level
        for key, value in added.items()
    }
    return ClusterProcesses(
        size=size,
        data_directory=directory,
        settings=settings,
        launcher=version.launch,
        makes_secret=release.metadata_level >= JOURNAL,  # earlier releases have no such setting
        start_timeout_s=START_TIMEOUT_S,
    )


def wait_in_sync(cluster: ClusterProcesses, *, is_throttled: bool = False) -> None:
    """Wait until every partition, internal ones too, has a leader and all its replicas in sync.

    Coordinators can write while a cluster stops or starts. If catching up ``is_throttled``, the
    replica that missed such a write stays behind, so each internal partition may lack one.
    """

    def is_healed(topic: str, part: PartitionDescription) -> bool:
        behind = {*part.replicas} - {*part.in_sync_replicas, *part.adding_replicas}
        tolerated = 1 if is_throttled and topic.startswith("__") else 0
        return part.leader >= 0 and len(behind) <= tolerated

    async def wait() -> None:
        async with Admin(cluster.bootstrap) as admin, asyncio.timeout(PROGRAM_TIMEOUT_S):
            while True:
                topics = await admin.describe_topics(include_internal=True)
                if all(
                    is_healed(topic.name, part) for topic in topics for part in topic.partitions
                ):
                    return
                await asyncio.sleep(0.1)

    asyncio.run(wait())


def versions_in(cluster: ClusterProcesses) -> set[object]:
    """Return the versions that the running brokers report."""
    return {broker.ready_line["version"] for broker in cluster.running}
