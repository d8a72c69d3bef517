"""The migration of an older cluster survives crashes, and never happens beside older brokers.

The older brokers are those of the latest release, on the data of the release before it. That is a
cluster whose previous upgrade was not finished, and it greets like one of any earlier release.
"""

from itertools import count

import pytest

from ottla.client.blocking import Admin
from ottla.model.metadata_levels import LEVEL_MIN
from ottla.storage.directory.quorum_voters import METADATA_DIRECTORY
from ottla.testing.broker_process import BrokerDidNotStartError
from tests.checks.upgrade.samples import Sample, releases_with
from tests.checks.upgrade.versions import NEW, restart_with, wait_in_sync

pytestmark = [pytest.mark.integration, pytest.mark.upgrade, pytest.mark.timeout(600)]

BELOW_MINIMUM = releases_with("three-stopped")[-2]
BOTH_WAYS = r"cluster finish-upgrade'\. Otherwise stop all brokers"

KILLED_AT_SYNC = """
import itertools, os
calls = itertools.count(1)
def killing(call):
    return lambda *words: os.kill(os.getpid(), 9) if next(calls) == {} else call(*words)
os.fsync, os.fdatasync = killing(os.fsync), killing(os.fdatasync)
"""


def level_of(cluster):
    with Admin(cluster.bootstrap) as admin:
        return admin.describe_cluster().metadata_level


def stored_files(directory):
    """Return all files but the lock, and the metadata log, to which any member appends."""
    return {
        path: path.read_bytes()
        for path in directory.rglob("*")
        if path.is_file() and {METADATA_DIRECTORY, ".lock"}.isdisjoint(path.parts)
    }


def check_rejected(sample, cluster, broker_id, old):
    """Restart one broker with this version, see it exit, and start the old version again."""
    broker = cluster.brokers[broker_id]
    broker.stop(timeout_s=60)
    before = stored_files(cluster.directory_of(broker_id))
    broker.launcher = sample.launcher(NEW)

    with pytest.raises(BrokerDidNotStartError, match=BOTH_WAYS):
        broker.start()

    assert stored_files(cluster.directory_of(broker_id)) == before
    restart_with(sample.launcher(old), cluster)
    assert level_of(cluster) == sample.level


def test_rolling_upgrade_stops_at_its_first_broker_and_changes_nothing(old, tmp_path):
    sample = Sample.unpack(BELOW_MINIMUM, "three-stopped", tmp_path)
    with sample.cluster(old) as cluster:
        check_rejected(sample, cluster, 2, old)  # It has no part in the sample's reassignment.

        wait_in_sync(cluster, is_throttled=True)
        assert sample.lost_in(cluster) == {}


@pytest.mark.parametrize("first", [0, 1], ids=["only voter", "observer"])
def test_rolling_upgrade_with_an_observer_stops_at_its_first_broker(old, tmp_path, first):
    sample = Sample.unpack(BELOW_MINIMUM, "one-stopped", tmp_path)
    with sample.cluster(old, size=2) as cluster:
        check_rejected(sample, cluster, first, old)


def test_broker_that_was_down_while_the_previous_upgrade_was_finished_joins(old, tmp_path):
    sample = Sample.unpack(BELOW_MINIMUM, "three-stopped", tmp_path)
    with sample.cluster(old) as cluster:
        cluster.brokers[2].stop(timeout_s=60)
        with Admin(cluster.bootstrap) as admin:
            admin.raise_metadata_level(LEVEL_MIN)

        restart_with(sample.launcher(NEW), cluster)

        wait_in_sync(cluster, is_throttled=True)


def test_cluster_is_migrated_without_a_broker_that_is_down(tmp_path):
    sample = Sample.unpack(BELOW_MINIMUM, "three-killed", tmp_path)
    cluster = sample.cluster()
    cluster.later = 1
    with cluster:
        assert level_of(cluster) == LEVEL_MIN

        cluster.brokers[2].start()

        wait_in_sync(cluster, is_throttled=True)
        assert sample.lost_in(cluster) == {}


def test_first_start_survives_a_kill_at_each_sync_until_the_migration_is_stored(tmp_path):
    """The oldest data needs every conversion, and ``lost_in`` fails without one."""
    sample = Sample.unpack(releases_with("one-killed")[0], "one-killed", tmp_path)
    cluster = sample.cluster()
    cluster.later, attempts = 1, 0
    with cluster:
        (broker,) = cluster.brokers
        for syncs in count(1):
            broker.launcher = sample.launcher(NEW, KILLED_AT_SYNC.format(syncs))
            with pytest.raises(BrokerDidNotStartError) as killed:
                broker.start()
            is_migrating = "controller.migrating_metadata" in str(killed.value)
            attempts += is_migrating
            if attempts and not is_migrating:
                break
        broker.launcher = sample.launcher(NEW)
        broker.start()

        assert level_of(cluster) == LEVEL_MIN
        assert sample.lost_in(cluster) == {}
