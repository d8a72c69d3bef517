"""Brokers are upgraded one after another under load, and back, and no client notices."""

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pytest

from ottla.model.metadata_levels import LATEST_LEVEL
from ottla.testing.broker_process import BrokerDidNotStartError
from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.upgrade.release import LATEST
from tests.checks.upgrade.versions import NEW, Version, cluster_of, finish, wait_in_sync

pytestmark = [
    pytest.mark.integration,
    pytest.mark.upgrade,
    pytest.mark.timeout(900),
    pytest.mark.xdist_group("rolling"),
]

LOADS = ("old", "new")
"""Applications are upgraded before the brokers, or after them."""


@pytest.fixture(scope="module")
def cluster(old: Version, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ClusterProcesses]:
    directory = tmp_path_factory.mktemp("rolling")
    with cluster_of(old, 3, directory) as brokers:
        yield brokers


def change_to(version: Version, cluster: ClusterProcesses) -> None:
    """Have every broker stop, and start with another version, as the manual says."""
    for broker in cluster.brokers:
        assert broker.stop(timeout_s=60) == 0
        broker.launcher = version.launch
        broker.start()
        wait_in_sync(cluster)


@pytest.fixture(scope="module")
def accounts(old: Version, cluster: ClusterProcesses) -> dict[str, Any]:
    """What clients of both versions saw while all brokers went forward, back, and forward again."""
    servers = cluster.bootstrap, cluster.kafka_bootstrap
    with ExitStack() as running:
        loads = {}
        for name, version in zip(LOADS, (old, NEW), strict=True):
            load = version.start("load", *servers, name, LATEST.metadata_level)
            loads[name] = running.enter_context(load)
            running.callback(load.kill)
        for load in loads.values():
            assert load.stdout.readline() == "loaded\n"
        for version in (NEW, old, NEW):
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


@pytest.mark.parametrize("client", LOADS)
def test_transactions_jobs_and_keys_are_exact(accounts: dict[str, Any], client: str) -> None:
    assert accounts[client]["other loads wrong"] == []


def test_finished_upgrade_shuts_out_the_release_only_if_its_level_is_lower(
    old: Version, accounts: dict[str, Any], cluster: ClusterProcesses
) -> None:
    command = [NEW.python, "-m", "ottla", "--bootstrap", cluster.bootstrap, "cluster"]
    subprocess.run([*command, "finish-upgrade", "--yes"], check=True, timeout=60)
    broker = cluster.brokers[2]
    broker.stop(timeout_s=60)
    broker.launcher = old.launch

    if LATEST.metadata_level < LATEST_LEVEL:
        with pytest.raises(BrokerDidNotStartError):
            broker.start()
        broker.launcher = NEW.launch

    broker.start()
    wait_in_sync(cluster)
