"""The backups of every release are restored, and this version continues them."""

import pytest

from tests.checks.upgrade.release import LATEST
from tests.checks.upgrade.samples import Sample, as_saved, releases_with
from tests.checks.upgrade.versions import NEW, changed_by_restore, read

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

RELEASES = releases_with("backup")


def lost_by_restore(sample, number, state):
    data = sample.folder / "restored"
    sample.ottla("restore", sample.folder / "backup", "--backup", number, "--data", data, "--yes")
    with sample.cluster(folder=data) as cluster:
        restored = as_saved(read(NEW, cluster, sample.level), sample.level)
    return changed_by_restore(state, restored)


@pytest.mark.parametrize("number", [1, 2], ids=["full", "increment"])
@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.upgrade
def test_backup_of_a_release_is_verified_and_restored(release, number, tmp_path):
    sample = Sample.unpack(release, "backup", tmp_path)

    sample.ottla("backup", "verify", tmp_path / "backup")

    assert lost_by_restore(sample, number, sample.expected["states"][number - 1]) == {}


@pytest.mark.smoke
def test_oldest_backup_is_restored(tmp_path):
    sample = Sample.unpack(RELEASES[0], "backup", tmp_path)

    assert lost_by_restore(sample, 2, sample.expected["states"][1]) == {}


def lost_by_next_backup(release, version, folder):
    """Upgrade the release's broker, and add to its backups with the command of ``version``."""
    backups = Sample.unpack(release, "backup", folder / "backups")
    broker = Sample.unpack(release, "one-killed", folder / "data")
    with broker.cluster() as cluster:
        create = ("backup", "create", backups.folder / "backup", "--bootstrap", cluster.bootstrap)
        backups.ottla(*create, version=version)
    return lost_by_restore(backups, 3, broker.expected["state"])


@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.upgrade
def test_backups_of_a_release_are_continued(release, tmp_path):
    assert lost_by_next_backup(release, NEW, tmp_path) == {}


@pytest.mark.upgrade
def test_command_of_the_latest_release_works_until_the_upgrade_is_finished(old, tmp_path):
    assert lost_by_next_backup(LATEST.version, old, tmp_path) == {}
