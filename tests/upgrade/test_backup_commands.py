"""A release's backup commands work with this version's brokers and backups, or say why not."""

import pytest

from ottla.backup.store import BackupStore
from ottla.model.ids import NO_BROKER
from ottla.model.metadata_levels import ARCHIVE, KEY_INDEXES, LATEST_LEVEL, RESTORED_TOPICS
from ottla.runtime.stores import open_blocking_store
from ottla.simulation.loop import run_in_virtual_time
from ottla.testing.broker_process import BrokerProcess
from tests.advice.user import eventually
from tests.backup.scripted import WEB
from tests.backup.test_capture import with_records
from tests.backup.test_troubled_cluster import ARCHIVED, broker_with, read, send
from tests.commands import run_ottla
from tests.upgrade.versions import NEW, Version
from tests.virtual_time import Threads

pytestmark = [
    pytest.mark.integration,
    pytest.mark.upgrade,
    pytest.mark.from_level(RESTORED_TOPICS),
    pytest.mark.timeout(900),
]


def ottla(version, *arguments, status=0):
    done = run_ottla(*arguments, status=status, python=version.python, cwd=version.root)
    return done.stdout + done.stderr


def test_command_works_at_the_latest_level_until_a_newer_feature_is_used(release, tmp_path):
    old, backups = Version.of(release), tmp_path / "backups"
    settings = {"archive.location": f"{tmp_path}/store", "log.retention.check.interval.ms": "200"}
    with broker_with(settings, tmp_path / "data") as broker:
        at = ("--bootstrap", broker.grpc_address)
        ottla(NEW, "topic", "create", "web", "--partitions=1", *at)
        for version in (NEW, old):
            send(broker.grpc_address, "web", version.name.encode())
            ottla(version, "backup", "create", backups, *at)
        ottla(old, "backup", "prune", backups, "--keep=1")
        assert ottla(NEW, "backup", "verify", backups) == "Backup 2 is intact.\n"

        ottla(NEW, "topic", "alter", "web", *ARCHIVED, *at)
        eventually(lambda: not list(tmp_path.rglob(f"web-0/{0:020}.log")))
        is_too_old = release.metadata_level < ARCHIVE
        printed = ottla(old, "backup", "create", "--full", backups, *at, status=int(is_too_old))
        assert ("upgrade the command" in printed) == is_too_old

    for version in (old, NEW):
        ottla(version, "restore", backups, "--data", tmp_path / version.name)
        with BrokerProcess(data_directory=tmp_path / version.name) as broker:
            assert read(broker.grpc_address, "web", 2) == [NEW.name.encode(), old.name.encode()]


def test_older_commands_reject_a_cluster_and_a_backup_with_a_key_index(release, tmp_path):
    old, backups = Version.of(release), tmp_path / "backups"
    status = int(release.metadata_level < KEY_INDEXES)
    with BrokerProcess(data_directory=tmp_path / "data") as broker:
        at = ("--bootstrap", broker.grpc_address)
        ottla(NEW, "topic", "create", "orders", "--config=key.index=true", *at)
        printed = ottla(old, "backup", "create", backups, *at, status=status)
        assert ("upgrade the command" in printed) == status
        ottla(NEW, "backup", "create", backups, *at)
    status = int(release.metadata_level < LATEST_LEVEL)
    ottla(old, "restore", backups, "--data", tmp_path / "restored", status=status)


@pytest.mark.parametrize("is_offline", [False, True], ids=["unreadable", "offline"])
def test_incomplete_backup_is_not_taken_for_a_complete_one(release, tmp_path, is_offline):
    old, backups = Version.of(release), tmp_path / "backups"
    cluster = with_records(0, level=release.metadata_level)
    cluster.store = BackupStore(open_blocking_store(backups), threads=Threads)
    run_in_virtual_time(cluster.back_up())
    cluster.write(1, 2)
    cluster.unreadable[WEB] = {1}
    if is_offline:
        cluster.change(leader=NO_BROKER)
    run_in_virtual_time(cluster.back_up())
    restore = ("restore", backups, "--data", tmp_path / "new")

    if release.metadata_level >= KEY_INDEXES:  # 0.5.0 and later know incomplete backups.
        assert "Backup 2 is incomplete" in ottla(old, "backup", "verify", backups, status=3)
        return
    for command in (
        ("backup", "verify", backups),
        ("backup", "prune", backups, "--keep=1"),
        restore,
    ):
        assert "is missing" in ottla(old, *command, status=1)
