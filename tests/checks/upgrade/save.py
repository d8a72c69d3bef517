"""Saves what the latest release stores, for the tests of all later versions.

    python -m tests.checks.upgrade.save

Run it once per release, and commit the new directory in ``stored``.
:mod:`tests.checks.upgrade.samples` describes the samples.
"""

import json
import tarfile
import tempfile
import time
from pathlib import Path
from typing import Any

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.storage.directory.partition_files import KEY_INDEX_FILE
from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.upgrade.release import LATEST, Release
from tests.checks.upgrade.samples import (
    ARCHIVED_VALUES,
    EXPECTED,
    JOURNALED_VALUES,
    STORED,
    archive_settings,
    first_local_offset,
)
from tests.checks.upgrade.versions import Version, cluster_of, wait_in_sync, write
from tests.support.polling import wait_until

ARCHIVED = {"remote.storage.enable": "true", "local.retention.ms": "1", "segment.bytes": "1048576"}


def pack(release: Release, name: str, folder: Path, *patterns: str, **expected: Any) -> None:
    """Save the matching entries of ``folder``, without their owners, and what they must contain."""

    def anonymous(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
        if name.startswith("three") and KEY_INDEX_FILE in entry.name:
            return None
        entry.uid = entry.gid = 0
        entry.uname = entry.gname = ""
        return entry

    expected |= {"level": release.metadata_level, "saved_at_ms": time.time_ns() // 1_000_000}
    (folder / EXPECTED).write_text(json.dumps(expected))
    (STORED / release.version).mkdir(parents=True, exist_ok=True)
    with tarfile.open(STORED / release.version / f"{name}.tar.xz", "w:xz") as archive:
        for pattern in (EXPECTED, *patterns):
            for path in sorted(folder.glob(pattern)):
                archive.add(path, path.name, filter=anonymous)


def kill_while_writing(cluster: ClusterProcesses) -> None:
    """Segments are written four times per second, so the last records are only in the journal."""
    with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
        admin.create_topics([NewTopic("journaled", 1, 1)])
        for value in JOURNALED_VALUES:
            producer.send_and_wait("journaled", value)
        cluster.kill()


def save_brokers(release: Release, size: int, folder: Path) -> None:
    old, name, backups = Version.of(release), {1: "one", 3: "three"}[size], []

    def back_up(written: dict[str, Any]) -> None:
        if size == 1:
            create = ("backup", "create", folder / "backup", "--bootstrap", cluster.bootstrap)
            old.output_of("-m", "ottla", *create)
            backups.append(written["state"])

    with cluster_of(old, size, folder) as cluster:
        back_up(first := write(old, cluster, release.metadata_level))
        assert set(cluster.stop()) == {0}
        pack(release, f"{name}-stopped", folder, "broker-[0-9]", **first)
        cluster.start()
        wait_in_sync(cluster, is_throttled=True)
        back_up(second := write(old, cluster, release.metadata_level, first["noted"]["next"]))
        kill_while_writing(cluster)
        pack(release, f"{name}-killed", folder, "broker-[0-9]", **second)
    if backups:
        pack(release, "backup", folder, "backup", states=backups)


def save_archive(release: Release, folder: Path) -> None:
    cluster = cluster_of(Version.of(release), 1, folder)
    cluster.settings |= archive_settings(folder)
    with cluster:
        with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
            admin.create_topics([NewTopic("archived", 1, 1, ARCHIVED)])
            for value in ARCHIVED_VALUES:
                producer.send("archived", value)
        wait_until(lambda: first_local_offset(folder) == len(ARCHIVED_VALUES))
        wait_until(lambda: any(folder.glob("store/*/description/*.topics")))
        cluster.kill()
    pack(release, "archive", folder, "broker-0", "store")


def save(release: Release, folder: Path) -> None:
    for size in (1, 3):
        save_brokers(release, size, folder / str(size))
    save_archive(release, folder / "archive")


if __name__ == "__main__":
    LATEST.install()
    with tempfile.TemporaryDirectory() as temporary:
        save(LATEST, Path(temporary))
