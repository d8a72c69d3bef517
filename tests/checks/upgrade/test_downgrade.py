"""Until the upgrade is finished, the latest release opens what this version has written."""

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from tests.checks.upgrade.release import LATEST
from tests.checks.upgrade.samples import JOURNALED_VALUES
from tests.checks.upgrade.versions import (
    NEW,
    cluster_of,
    differences,
    read,
    restart_with,
    values_of,
    wait_in_sync,
    write,
)

pytestmark = [pytest.mark.integration, pytest.mark.upgrade, pytest.mark.timeout(900)]

KILLS_MAX = 20
"""Segments are written four times per second, so nearly every kill comes before that."""


@pytest.mark.parametrize(("size", "is_killed"), [(1, False), (3, True)], ids=["stopped", "killed"])
def test_every_record_and_all_metadata_is_as_it_was(old, tmp_path, size, is_killed):
    with cluster_of(old, size, tmp_path) as cluster:
        old.run("level_8", cluster.bootstrap, size)
        cluster.stop()
        restart_with(NEW.launch, cluster)
        before = write(old, cluster, LATEST.metadata_level)["state"]
        cluster.kill() if is_killed else cluster.stop()

        restart_with(old.launch, cluster)

        wait_in_sync(cluster, is_throttled=True)
        assert differences(before, read(old, cluster, LATEST.metadata_level)) == {}


def test_records_that_are_only_in_the_journal_survive(old, tmp_path):
    sent = []
    with cluster_of(old, 1, tmp_path) as cluster:
        with Admin(cluster.bootstrap) as admin:
            admin.create_topics([NewTopic("web", 1)])
        cluster.stop()
        for attempt in range(KILLS_MAX):
            restart_with(NEW.launch, cluster)
            with Producer(cluster.bootstrap) as producer:
                for value in JOURNALED_VALUES:  # the first of a segment is synced there
                    sent.append(b"%d %s" % (attempt, value))
                    producer.send_and_wait("web", sent[-1])
                cluster.kill()
            if not any(sent[-1] in file.read_bytes() for file in tmp_path.rglob("web-0/*.log")):
                break
        else:
            pytest.fail("every record had reached its segment before the kill")

        restart_with(old.launch, cluster)

        assert values_of(cluster, "web") == sent
