"""Versions of Ottla side by side: their brokers, and programs that run with any of them."""

import asyncio
import json
import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any, Final

import pytest

from ottla import __version__
from ottla.client import Admin, PartitionDescription, TopicPartition
from ottla.client.blocking import Consumer
from ottla.model.replacing import replace
from ottla.testing.broker_process import Child, Launcher
from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.upgrade.release import Release
from tests.support.repository import ROOT

STATES: Final = Path(__file__).with_name("states")
STREAMS_PYTHON: Final = ROOT / ".venv-streams" / "bin" / "python"
PROGRAM_TIMEOUT_S: Final = 300.0
"""A busy machine is not a broken cluster."""

START_TIMEOUT_S = 120.0
SETTINGS: Final = {
    "authorizer.enable": "true",
    "super.users": "User:ANONYMOUS",
    "group.initial.rebalance.delay.ms": "0",
    "log.cleaner.backoff.ms": "200",
    "offsets.topic.num.partitions": "4",
    "transaction.max.timeout.ms": "86400000",
    "transaction.state.log.num.partitions": "4",
}


@dataclass(frozen=True, slots=True)
class Version:
    """One version, ready to run."""

    name: str
    python: Path
    root: Path

    @classmethod
    def of(cls, release: Release) -> Version:
        """Return an installed release."""
        return cls(release.version, release.python, release.directory)

    def launch(
        self,
        arguments: Sequence[str],
        environment: Mapping[str, str],
        stderr: IO[bytes],
        start: Sequence[str] = ("-m", "ottla"),
    ) -> Child:
        """Start its command ``ottla``; see :class:`~ottla.testing.broker_process.Launcher`."""
        return subprocess.Popen(
            [self.python, *start, *arguments],
            cwd=self.root,
            env={**environment, "PYTHONPATH": str(self.root)},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=stderr,
        )

    def start(self, program: str, *arguments: object) -> subprocess.Popen[str]:
        """Start a program of :data:`STATES` that imports this version, and the tests' helpers."""
        return subprocess.Popen(
            [self.python, STATES / f"{program}.py", *map(str, arguments)],
            cwd=self.root,
            env={**os.environ, "PYTHONPATH": f"{self.root}{os.pathsep}{ROOT}"},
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


NEW: Final = Version(__version__, Path(sys.executable), ROOT)
"""The working tree."""


def cluster_of(version: Version, size: int, directory: Path) -> ClusterProcesses:
    """Return brokers of a version, with the settings that the programs in ``states`` need."""
    return ClusterProcesses(
        size=size,
        data_directory=directory,
        settings=dict(SETTINGS),
        launcher=version.launch,
        start_timeout_s=START_TIMEOUT_S,
    )


def write(version: Version, cluster: ClusterProcesses, level: int, *after: int) -> dict[str, Any]:
    """Write a round of state with a version's client; return all state, and the writer's notes."""
    servers = cluster.bootstrap, cluster.kafka_bootstrap
    noted = version.run("write_state", *servers, level, len(cluster.brokers), *after)
    return {"noted": noted, "state": read(version, cluster, level)}


def read(version: Version, cluster: ClusterProcesses, level: int) -> dict[str, Any]:
    """Read the state that a cluster of a metadata level can have, with the client of a version."""
    return version.run("read_state", cluster.bootstrap, cluster.kafka_bootstrap, level)


def differences(before: dict[str, Any], after: dict[str, Any]) -> dict[str, Any]:
    """Return the parts that differ; of a mapping, only the keys of the entries that differ."""

    def difference(was: Any, now: Any) -> Any:
        if not isinstance(was, dict):
            return was, now
        return sorted(key for key in {*was, *now} if was.get(key, ...) != now.get(key, ...))

    return {
        part: difference(was, after[part]) for part, was in before.items() if after[part] != was
    }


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


def restart_with(launcher: Launcher, cluster: ClusterProcesses) -> None:
    """Start the brokers that do not run with another launcher."""
    for broker in cluster.brokers:
        broker.launcher = launcher
    cluster.start()


def values_of(cluster: ClusterProcesses, topic: str) -> list[bytes]:
    """Return the values in the first partition of a topic."""
    partition, values = TopicPartition(topic, 0), []
    with Consumer(bootstrap_servers=cluster.bootstrap, auto_offset_reset="earliest") as consumer:
        consumer.assign([partition])
        end = consumer.end_offsets([partition])[partition]
        while consumer.position(partition) < end:
            values += [each.value for each in consumer.getmany(timeout_ms=100).get(partition, ())]
    return values


def changed_by_restore(source: dict[str, Any], restored: dict[str, Any]) -> dict[str, Any]:
    """Return the differences from what a restore of ``source`` must give."""
    return differences(_backed_up(source), _backed_up(restored))


def _backed_up(state: dict[str, Any]) -> dict[str, Any]:
    """Leave out the cluster's id and servers, internal topics, and open transactions."""
    of_the_source = {"cluster", "removed servers", "transactions"}
    return {
        **{part: state[part] for part in state.keys() - of_the_source},
        "settings": {name: each for name, each in state["settings"].items() if "__" not in name},
        "topics": {name: each for name, each in state["topics"].items() if name[:2] != "__"},
        "groups": {
            name: each["offsets"] for name, each in state["groups"].items() if each["offsets"]
        },
        # Of these topics, the part "committed" has what counts.
        "records": {name: each for name, each in state["records"].items() if "ledger" not in name},
    }
