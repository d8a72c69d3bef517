"""The programs in ``states`` work at the latest level, so the next version can test this one."""

from pathlib import Path

import pytest

from ottla import __version__
from ottla.client.blocking import Admin
from ottla.model.metadata_levels import LATEST_LEVEL
from tests.commands import run_ottla
from tests.polling import wait_until
from tests.upgrade.release import REPOSITORY, Release
from tests.upgrade.test_data import differences, read, write
from tests.upgrade.test_journal_and_backups import backed_up
from tests.upgrade.versions import NEW, cluster_of, finish

pytestmark = [pytest.mark.integration, pytest.mark.upgrade, pytest.mark.timeout(900)]


class WorkingTree(Release):
    @property
    def directory(self) -> Path:
        return REPOSITORY

    @property
    def python(self) -> Path:
        return NEW.python


CURRENT = WorkingTree(__version__, "HEAD", LATEST_LEVEL)


def test_state_of_the_latest_level_survives_a_kill_and_a_restore(tmp_path):
    with cluster_of(NEW, CURRENT, 1, tmp_path / "data") as cluster:
        _, noted = write(CURRENT, cluster)
        before, _ = write(CURRENT, cluster, noted["next"])
        cluster.kill()
        cluster.start()
        assert differences(before, read(NEW, CURRENT, cluster)) == {}
        run_ottla("backup", "create", tmp_path / "backup", "--bootstrap", cluster.bootstrap)

    run_ottla("restore", tmp_path / "backup", "--data", tmp_path / "restored", "--yes")

    with cluster_of(NEW, CURRENT, 1, tmp_path / "restored") as cluster:
        assert differences(backed_up(before), backed_up(read(NEW, CURRENT, cluster))) == {}


def test_load_of_the_latest_level_finds_nothing_wrong(tmp_path):
    with cluster_of(NEW, CURRENT, 1, tmp_path) as cluster:
        load = NEW.start("load", cluster.bootstrap, cluster.kafka_bootstrap, "a", LATEST_LEVEL, 1)
        load.stdout.readline()
        with Admin(cluster.bootstrap) as admin:  # It is wrong if only one transaction committed.
            wait_until(
                lambda: any(at.offset for at in admin.group_offsets("a-transactions").values())
            )

        assert finish(load)["other loads wrong"] == []
