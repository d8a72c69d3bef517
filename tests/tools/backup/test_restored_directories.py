"""A restore of a cluster writes durable directories, or fails with a remedy that fits a restore."""

import errno
import os
from concurrent.futures import Future
from pathlib import Path

import pytest

from ottla.common.record.batch import RecordBatch
from ottla.controller.raft.engine import JOURNAL_FILE, SNAPSHOT_DIRECTORY
from ottla.controller.raft.snapshots import Snapshot, SnapshotId
from ottla.storage.directory.checkpoints import read_meta_properties
from ottla.storage.directory.quorum_voters import METADATA_DIRECTORY, read_voters
from ottla.storage.directory.restore_mark import RESTORE_MARK
from ottla.tools.backup.batches import RUN_BYTES_MAX
from ottla.tools.backup.calls import Calls
from ottla.tools.backup.errors import BackupError
from ottla.tools.backup.metadata import Layout, decode_metadata
from ottla.tools.backup.restore_archive import ArchiveWriter
from ottla.tools.backup.restore_cluster import SYNC_INTERVAL_BYTES, restore_cluster
from ottla.tools.backup.store import BackupStore
from simulation.machines.disk import SimulatedDisk
from simulation.machines.store import SimulatedStore
from tests.cluster.world import ME, OTHER
from tests.support.batches import batch
from tests.support.virtual_time import Threads, in_virtual_time
from tests.tools.backup.scripted import WEB
from tests.tools.backup.test_capture import with_records
from tests.tools.backup.test_restoring import DATA, backups_at, layout, restore_onto, segments_of

SECOND = Path("/second")
SEGMENT = f"web-0/{0:020}.log"


class WatchedCalls(Calls):
    is_interrupted = False

    def interrupt(self):
        self.is_interrupted = True


def restore_into(cluster, disk, directories, brokers=None, **options):
    brokers = brokers or layout(*directories)
    options = {"file_system": disk, "now_ms": 0, "advance": cluster.advance, **options}
    return restore_cluster(cluster.select(), brokers, directories, **options)


async def test_restored_directory_requires_authentication_after_a_downgrade():
    cluster, disk = await backups_at(with_records(1), 100), SimulatedDisk(seed=0)

    restore_onto(cluster, disk)
    disk.crash()

    assert read_meta_properties(disk, DATA).requires_authentication


# --- Failures of the disk ---


async def failure_of(operation, name, error_number):
    cluster, disk = await backups_at(with_records(1), 100), SimulatedDisk(seed=0)
    disk.fail(operation, error_number, name_suffix=name)

    with pytest.raises(BackupError) as raised:
        restore_onto(cluster, disk)

    assert set(disk.list(DATA)) == {".lock", RESTORE_MARK}
    return str(raised.value)


@pytest.mark.parametrize(
    ("operation", "name", "error_number"),
    [
        ("create", "meta.properties.tmp", errno.EIO),
        ("append", f"{JOURNAL_FILE}.tmp", errno.EIO),
        ("append", f"{JOURNAL_FILE}.tmp", errno.ENOSPC),
        ("make_directory", "web-0", errno.EROFS),
        ("create", SEGMENT, errno.EIO),
        ("append", SEGMENT, errno.EIO),
        ("sync", SEGMENT, errno.EIO),
        ("rename", "checkpoint.tmp", errno.EIO),
    ],
)
@in_virtual_time
async def test_io_error_is_reported_with_its_cause_and_a_remedy_for_the_restore(
    operation, name, error_number
):
    failure, remedy = (await failure_of(operation, name, error_number)).split("; ")

    assert str(DATA) in failure
    assert os.strerror(error_number) in failure
    assert "broker" not in failure
    assert remedy == "check the disk and its free space, then run the restore again"


@in_virtual_time
async def test_restore_without_file_descriptors_names_the_limits_to_raise():
    assert await failure_of("create", SEGMENT, errno.EMFILE) == (
        "cannot write to /data: too many open files; raise the limit (`ulimit -n`, or the "
        "machine's `fs.file-max`), then run the restore again"
    )


@in_virtual_time
async def test_failed_restore_interrupts_its_reads_from_the_bucket():
    cluster, disk = await backups_at(with_records(1), 100), SimulatedDisk(seed=0)
    cluster.store = BackupStore(cluster.bucket, calls=WatchedCalls(), threads=Threads)
    disk.fail("make_directory", errno.EIO, name_suffix="web-0")

    with pytest.raises(BackupError):
        restore_onto(cluster, disk)

    assert cluster.store.calls.is_interrupted


# --- What is there before ---


@in_virtual_time
async def test_no_directory_is_written_if_one_of_them_has_data():
    cluster, disk = await backups_at(with_records(1), 100), SimulatedDisk(seed=0)
    disk.make_directory(SECOND / "web-0")

    with pytest.raises(BackupError, match="/second is not empty"):
        restore_into(cluster, disk, {ME: DATA, OTHER: SECOND})

    assert not disk.exists(DATA)


@in_virtual_time
async def test_directory_that_gets_data_while_another_is_marked_is_not_overwritten():
    class Shared(SimulatedDisk):
        def lock(self, directory):
            self.make_directory(SECOND / "other-0")
            return super().lock(directory)

    cluster, disk = await backups_at(with_records(1), 100), Shared(seed=0)

    with pytest.raises(BackupError, match="/second is not empty"):
        restore_into(cluster, disk, {ME: DATA, OTHER: SECOND})

    assert disk.list(SECOND) == ["other-0"]


@in_virtual_time
async def test_files_of_an_interrupted_restore_are_removed():
    cluster, disk = await backups_at(with_records(1), 100), SimulatedDisk(seed=0)
    for name in (RESTORE_MARK, "other-0", "lost+found"):
        disk.make_directory(DATA / name)

    names = set(restore_onto(cluster, disk).list(DATA))

    assert names & {RESTORE_MARK, "other-0", "lost+found", "web-0"} == {"lost+found", "web-0"}


# --- The result ---


@pytest.mark.parametrize("seed", range(4))
@in_virtual_time
async def test_restored_voters_and_metadata_log_survive_a_power_loss(seed):
    cluster, disk = await backups_at(with_records(1), 100), SimulatedDisk(seed=seed)
    brokers = Layout(frozenset({ME, OTHER, 5}), voters=frozenset({OTHER, 5}))

    cluster_id = restore_into(cluster, disk, {ME: DATA}, brokers)
    disk.crash()

    metadata = DATA / METADATA_DIRECTORY
    first = SnapshotId(index=cluster.image.metadata_offset + 1, term=0)
    snapshot = Snapshot.parse(disk.read(metadata / SNAPSHOT_DIRECTORY / first.file_name))
    assert (snapshot.id, decode_metadata(snapshot.state).image.cluster_id) == (first, cluster_id)
    assert read_voters(DATA, file_system=disk) == {OTHER, 5}
    assert (disk.exists(metadata / JOURNAL_FILE), disk.exists(DATA / RESTORE_MARK)) == (True, False)


@in_virtual_time
async def test_restore_with_an_archive_has_another_cluster_id():
    cluster = await backups_at(with_records(1), 100)
    archive = ArchiveWriter(cluster.select(), SimulatedStore(), Calls())

    with_archive = restore_into(cluster, SimulatedDisk(seed=0), {ME: DATA}, archive=archive)

    assert with_archive != restore_into(cluster, SimulatedDisk(seed=0), {ME: DATA})


@in_virtual_time
async def test_log_without_records_begins_at_its_start_offset():
    cluster = with_records(1, 2)
    cluster.starts[WEB] = 2
    await cluster.back_up()

    assert list(segments_of(restore_onto(cluster, SimulatedDisk(seed=0)))) == [2]


class SyncThreads(Threads):
    """Records the progress at each background sync. A slow sync ends only when it is awaited."""

    def __init__(self, progress, *, is_slow):
        super().__init__()
        self.begun_at_bytes, self.running = [], []
        self._progress, self._is_slow = progress, is_slow

    def submit(self, fn, /, *chunk):
        if not chunk:
            self.begun_at_bytes.append(sum(size_bytes for _, size_bytes in self._progress))
        if chunk or not self._is_slow:
            return super().submit(fn, *chunk)
        running = self.running

        class Awaited(Future):
            def result(self, *_):
                running.clear()
                return fn()

        running.append(fn)
        return Awaited()


def batch_of(size_bytes):
    overhead_bytes = len(batch(bytes(size_bytes))) - size_bytes
    return RecordBatch.at(batch(bytes(size_bytes - overhead_bytes)))


@pytest.mark.slow
@in_virtual_time
async def test_log_is_synced_in_the_background_at_each_interval_and_by_one_thread_at_a_time():
    interval = [batch_of(RUN_BYTES_MAX)] * (SYNC_INTERVAL_BYTES // RUN_BYTES_MAX)
    cluster = with_records(*interval, *interval[1:], batch_of(RUN_BYTES_MAX - 1), batch_of(1_000))
    await cluster.back_up()
    cluster.calls.clear()
    cluster.logs_by_partition.clear()

    for is_slow, expected in (
        (False, [SYNC_INTERVAL_BYTES, 2 * SYNC_INTERVAL_BYTES + 999]),
        (True, [SYNC_INTERVAL_BYTES]),
    ):
        threads = SyncThreads(cluster.progress, is_slow=is_slow)
        cluster.store = BackupStore(cluster.bucket, threads=lambda *_, threads=threads: threads)

        restore_onto(cluster, SimulatedDisk(seed=0))

        assert (threads.begun_at_bytes, threads.running) == (expected, [])
