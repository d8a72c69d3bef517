"""The archive of every release stays readable, grows, and is enough for a restore."""

import re
import shutil
import subprocess
import sys

import pytest

from ottla.client.blocking import Producer
from tests.checks.upgrade.release import LATEST
from tests.checks.upgrade.samples import (
    ARCHIVED_VALUES,
    Sample,
    archive_settings,
    first_local_offset,
    releases_with,
)
from tests.checks.upgrade.versions import NEW, values_of
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.upgrade, pytest.mark.timeout(900)]

_, UNDESCRIBED, *DESCRIBED = releases_with("archive")
"""The first ignored ``remote.storage.enable``, and the second did not store its topics' names."""


def archiving(sample, version=NEW):
    cluster = sample.cluster(version)
    cluster.settings |= archive_settings(sample.folder)
    return cluster


def archive_more(sample, cluster):
    """Send the values again, and wait until the broker's disk has only later ones."""
    now_ms = sample.expected["saved_at_ms"]
    with Producer(cluster.bootstrap) as producer:
        first = producer.send_and_wait("archived", ARCHIVED_VALUES[0], timestamp_ms=now_ms)
        for value in ARCHIVED_VALUES[1:]:
            producer.send("archived", value, timestamp_ms=now_ms)
    wait_until(lambda: first_local_offset(sample.folder) > first.offset)


@pytest.mark.parametrize("release", releases_with("archive"))
def test_archive_of_a_release_is_read_and_continued(release, tmp_path):
    sample = Sample.unpack(release, "archive", tmp_path)

    with archiving(sample) as cluster:
        archive_more(sample, cluster)

        assert values_of(cluster, "archived") == ARCHIVED_VALUES * 2


def test_latest_release_continues_the_archive_after_a_downgrade(old, tmp_path):
    sample = Sample.unpack(LATEST.version, "archive", tmp_path)
    for rounds, version in enumerate((NEW, old), start=2):
        with archiving(sample, version) as cluster:
            archive_more(sample, cluster)

            assert values_of(cluster, "archived") == ARCHIVED_VALUES * rounds


@pytest.mark.parametrize("release", [UNDESCRIBED, *DESCRIBED])
def test_archive_of_a_release_is_enough_for_a_restore(release, tmp_path):
    sample = Sample.unpack(release, "archive", tmp_path)
    shutil.rmtree(tmp_path / "broker-0")
    (tmp_path / "data").mkdir()
    restore = ["restore", tmp_path / "store", "--data", tmp_path / "data", "--yes"]
    if release == UNDESCRIBED:
        command = [sys.executable, "-m", "ottla", *restore]
        listed = subprocess.run(command, capture_output=True, text=True, check=False).stderr
        restore.append(re.search(r"(--name=\S+=)NAME", listed)[1] + "archived")

    sample.ottla(*restore)

    cluster = sample.cluster(folder=tmp_path / "data")
    cluster.settings |= archive_settings(tmp_path)
    with cluster:
        assert values_of(cluster, "archived") == ARCHIVED_VALUES
