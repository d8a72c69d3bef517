"""Each restored broker gets its own replicas, and a restore bounds and awaits its writes."""

from pathlib import Path

import pytest

from ottla.cluster.replicas.archive.cutting import PUTS_AT_ONCE
from ottla.common.record.batch import with_header
from ottla.model.replacing import replace
from ottla.tools.backup.calls import Calls
from ottla.tools.backup.errors import DamagedBackupError
from ottla.tools.backup.manifest import encode_manifest
from ottla.tools.backup.restore_archive import ArchiveWriter
from ottla.tools.backup.restore_cluster import restore_cluster
from ottla.tools.backup.store import BackupStore
from simulation.machines.disk import SimulatedDisk
from simulation.machines.store import SimulatedStore
from tests.cluster.world import ME, OTHER
from tests.support.virtual_time import in_virtual_time
from tests.tools.backup.scripted import WEB, Scripted
from tests.tools.backup.test_batches import data, marker
from tests.tools.backup.test_capture import with_records
from tests.tools.backup.test_restoring import ARCHIVED, BOTH, layout
from tests.tools.backup.test_writing import Lazy
from tests.tools.backup.world import unreported


@pytest.mark.parametrize("brokers", [(ME, OTHER), (OTHER,)])
@in_virtual_time
async def test_broker_gets_its_own_replicas_with_their_ends_and_no_others(brokers):
    cluster, disk = with_records(1), SimulatedDisk(seed=0)
    cluster.create("both", **BOTH)
    cluster.write(1, 2, where=("both", 0))
    await cluster.back_up()
    directories = {each: Path(f"/{each}") for each in brokers}

    restore_cluster(
        cluster.select(),
        layout(ME, OTHER),
        directories,
        file_system=disk,
        now_ms=0,
        advance=cluster.advance,
    )

    for broker_id, directory in directories.items():
        names = [name for name in disk.list(directory) if name in ("both-0", "web-0")]
        assert names == ["both-0", "web-0"][: 1 + (broker_id == ME)]
        assert b"both 0 2" in disk.read(directory / "replication-offset-checkpoint")
    assert [records for records, _ in cluster.progress[3:]] == [2, 1][: len(brokers)]


@in_virtual_time
async def test_restore_of_an_archive_has_few_puts_under_way_and_awaits_all():
    cluster, store, stored = Scripted(), SimulatedStore(), []
    cluster.create("web", PUTS_AT_ONCE)
    for number in range(PUTS_AT_ONCE):
        cluster.write(1, 2, where=("web", number))
    await cluster.back_up()
    cluster.store = BackupStore(cluster.bucket, threads=Lazy)
    writer = ArchiveWriter(cluster.select(configs=ARCHIVED), store, Calls())

    writer.write(cluster.image, lambda *_: stored.append(len(store.objects)))

    names = [name for name in store.objects if "/description" not in name]
    assert (stored[-1], len(names)) == (PUTS_AT_ONCE, 2 * PUTS_AT_ONCE + 1)


@in_virtual_time
async def test_restored_archive_has_each_leader_epoch_and_a_transaction_that_commits_later():
    cluster = with_records(data(1, producer=1), 2, 3, marker(4, 1))
    log = cluster.logs_by_partition[WEB]
    log[2:] = [with_header(replace(b.header, partition_leader_epoch=5), b.records) for b in log[2:]]
    await cluster.back_up()
    writer = ArchiveWriter(cluster.select(configs=ARCHIVED), SimulatedStore(), Calls())

    archive = writer.write(cluster.image, unreported).partition(WEB).archive

    assert (archive.epochs, archive.manifest.records) == (((3, 0), (5, 2)), 3)


@in_virtual_time
async def test_manifest_with_a_valid_checksum_and_another_form_is_damaged():
    cluster = Scripted()
    cluster.bucket.put(
        "000001.manifest", encode_manifest(replace(await cluster.back_up(), number="one"))
    )

    cluster.bucket.lose("000001.spare")
    with pytest.raises(DamagedBackupError, match="is damaged: Expected `int`"):
        cluster.store.manifest(1)
