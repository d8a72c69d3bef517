"""An upgraded cluster has key indexes once the upgrade is finished, and not before."""

import pytest

from ottla.client import ABSENT, ConflictError, NewTopic
from ottla.client.blocking import Admin, Keys
from ottla.model.errors import InvalidConfigError
from ottla.model.metadata_levels import KEY_INDEXES
from ottla.storage.directory.partition_files import KEY_INDEX_FILE
from tests.polling import wait_until
from tests.upgrade.release import RELEASES
from tests.upgrade.test_archive import finish_upgrade
from tests.upgrade.test_data import differences
from tests.upgrade.versions import NEW, Version, cluster_of, versions_in

PREVIOUS = [each for each in RELEASES if each.metadata_level == KEY_INDEXES - 1]

pytestmark = [
    pytest.mark.integration,
    pytest.mark.upgrade,
    pytest.mark.timeout(900),
    pytest.mark.parametrize("release", PREVIOUS, indirect=True, ids=str),
]


@pytest.fixture
def upgraded(release, tmp_path):
    """A broker of this version on a release's data; the upgrade is not finished."""
    with cluster_of(Version.of(release), release, 1, tmp_path) as cluster:
        assert versions_in(cluster) == {release.version}
        cluster.stop()
    with cluster_of(NEW, release, 1, tmp_path) as cluster:
        yield cluster


def test_key_index_is_rejected_until_the_upgrade_is_finished(upgraded):
    seats = NewTopic("seats", configs={"key.index": "true"})
    with Admin(upgraded.bootstrap) as admin:
        with pytest.raises(InvalidConfigError, match="ottla cluster finish-upgrade"):
            admin.create_topics([seats])
        assert not admin.describe_topics()

        finish_upgrade(upgraded)
        admin.create_topics([seats])

    with Keys("seats", upgraded.bootstrap) as keys:
        keys.put("a1", b"ann", if_offset=ABSENT)
        with pytest.raises(ConflictError):
            keys.put("a1", b"bob", if_offset=ABSENT)
        assert keys.get("a1").value == b"ann"


def test_key_indexes_of_an_upgraded_cluster_survive_a_kill(upgraded, tmp_path):
    def run(program, *arguments):
        servers = upgraded.bootstrap, upgraded.kafka_bootstrap
        return NEW.run(program, *servers, KEY_INDEXES, *arguments)

    finish_upgrade(upgraded)
    run("write_state", 1)
    wait_until(lambda: len(list(tmp_path.glob(f"*/indexed-*/{KEY_INDEX_FILE}"))) == 2)
    before = run("read_state")
    upgraded.kill()
    upgraded.start()

    after = run("read_state")

    assert differences(before, after) == {}
    assert [value for _, value in after["key histories"]["changed"]] == ["early-0", "late-0"]
    for last in after["last by key"].values():
        assert (last["changed"][1], last.get("deleted")) == ("late-0", None)
