"""Brokers are upgraded one after another under load, and back, and no client notices."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pytest

from ottla.model.metadata_levels import LATEST_LEVEL, TRANSACTIONS
from ottla.testing.broker_process import BrokerDidNotStartError
from ottla.testing.cluster_processes import ClusterProcesses
from tests.upgrade.release import Release
from tests.upgrade.versions import NEW, Version, cluster_of, finish, versions_in, wait_in_sync

pytestmark = [pytest.mark.integration, pytest.mark.upgrade, pytest.mark.timeout(900)]

LOADS = ("old", "new")
"""Applications are upgraded before the brokers, or after them."""


@pytest.fixture(scope="module")
def cluster(
    release: Release, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[ClusterProcesses]:
    directory = tmp_path_factory.mktemp("rolling")
    with cluster_of(Version.of(release), release, 3, directory) as brokers:
        yield brokers


def change_to(version: Version, cluster: ClusterProcesses) -> None:
    """Have every broker stop, and start with another version, as the manual says."""
    for broker in cluster.brokers:
        assert broker.stop(timeout_s=60) == 0
        broker.launcher = version.launch
        broker.start()
        wait_in_sync(cluster)
    assert versions_in(cluster) == {version.name}


@pytest.fixture(scope="module")
def accounts(release: Release, cluster: ClusterProcesses, *, is_quick: bool) -> dict[str, Any]:
    """What clients of both versions saw while all brokers went forward, back, and forward again."""
    old, servers = Version.of(release), (cluster.bootstrap, cluster.kafka_bootstrap)
    assert versions_in(cluster) == {release.version}
    with ExitStack() as running:
        loads = {}
        for name, version in zip(LOADS, (old, NEW), strict=True):
            load = version.start("load", *servers, name, release.metadata_level)
            loads[name] = running.enter_context(load)
            running.callback(load.kill)
        for load in loads.values():
            assert load.stdout.readline() == "loaded\n"
        for version in (NEW,) if is_quick else (NEW, old, NEW):
            change_to(version, cluster)
        return {name: finish(load) for name, load in loads.items()}


@pytest.mark.parametrize("client", LOADS)
def test_nothing_is_lost_repeated_or_refused_by_grpc(accounts: dict[str, Any], client: str) -> None:
    account = accounts[client]

    assert account["grpc wrong"] == {}
    assert account["grpc"]["acknowledged"] == account["grpc"]["sent"] > 0


@pytest.mark.parametrize("client", LOADS)
def test_nothing_is_lost_repeated_or_refused_by_kafkas_protocol(
    accounts: dict[str, Any], client: str
) -> None:
    account = accounts[client]

    assert (account["unsent"], account["kafka errors"]) == (0, {})
    assert account["kafka wrong"] == {}
    assert account["kafka sent"] > 0


@pytest.mark.from_level(TRANSACTIONS)
@pytest.mark.parametrize("client", LOADS)
def test_exactly_the_committed_transactions_are_read(accounts: dict[str, Any], client: str) -> None:
    assert accounts[client]["other loads wrong"] == []


def test_finished_upgrade_shuts_out_exactly_the_releases_of_a_lower_level(
    release: Release, accounts: dict[str, Any], cluster: ClusterProcesses
) -> None:
    command = [NEW.python, "-m", "ottla", "--bootstrap", cluster.bootstrap, "cluster"]
    subprocess.run([*command, "finish-upgrade", "--yes"], check=True, timeout=60)
    broker = cluster.brokers[2]
    broker.stop(timeout_s=60)
    broker.launcher = release.launch

    if release.metadata_level < LATEST_LEVEL:
        with pytest.raises(BrokerDidNotStartError):
            broker.start()
        broker.launcher = NEW.launch

    broker.start()
    wait_in_sync(cluster)
