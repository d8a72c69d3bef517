"""The programs in ``states`` work at the latest level, so the next version can test this one."""

import pytest

from ottla.client.blocking import Admin
from ottla.model.metadata_levels import LATEST_LEVEL
from tests.checks.upgrade.versions import (
    NEW,
    changed_by_restore,
    cluster_of,
    differences,
    finish,
    read,
    write,
)
from tests.support.commands import run_ottla
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.upgrade, pytest.mark.timeout(900)]


def test_state_of_the_latest_level_survives_a_kill_and_a_restore(tmp_path):
    with cluster_of(NEW, 1, tmp_path / "data") as cluster:
        noted = write(NEW, cluster, LATEST_LEVEL)["noted"]
        before = write(NEW, cluster, LATEST_LEVEL, noted["next"])["state"]
        cluster.kill()
        cluster.start()
        assert differences(before, read(NEW, cluster, LATEST_LEVEL)) == {}
        run_ottla("backup", "create", tmp_path / "backup", "--bootstrap", cluster.bootstrap)

    run_ottla("restore", tmp_path / "backup", "--data", tmp_path / "restored", "--yes")

    with cluster_of(NEW, 1, tmp_path / "restored") as cluster:
        restored = read(NEW, cluster, LATEST_LEVEL)

    assert changed_by_restore(before, restored) == {}


def test_load_of_the_latest_level_finds_nothing_wrong(tmp_path):
    with cluster_of(NEW, 1, tmp_path) as cluster:
        load = NEW.start("load", cluster.bootstrap, cluster.kafka_bootstrap, "a", LATEST_LEVEL, 1)
        load.stdout.readline()
        with Admin(cluster.bootstrap) as admin:  # It is wrong if only one transaction committed.
            wait_until(
                lambda: any(at.offset for at in admin.group_offsets("a-transactions").values())
            )

        assert finish(load)["other loads wrong"] == []
