"""No failure spoils a complete backup, or leaves a restore that looks complete."""

import asyncio
import copy
import errno
import itertools
import os
import threading
from contextlib import suppress

import pytest

from ottla.storage.directory.claim import DataDirectoryError
from ottla.storage.directory.restore_mark import RESTORE_MARK
from ottla.tools.backup.errors import BackupError, DamagedBackupError
from ottla.tools.backup.maintenance import Pruner, prune, verify
from simulation.machines.disk import SimulatedCrash, SimulatedDisk
from tests.tools.backup.world import BACKUPS, DATA, now_ms, store_on, unreported

pytestmark = pytest.mark.slow


@pytest.fixture
async def backed_up(world, source):
    """Backup 1 has the first of the source's two records."""
    await source.write("web", b"first")
    await world.back_up(source)
    await source.write("web", b"second")


def damaged(world):
    problems = verify(world.store, world.store.numbers(), unreported)
    return {number: " ".join(its) for number, its in problems.items() if its}


@pytest.mark.usefixtures("backed_up")
async def test_power_failure_at_any_step_of_pruning_keeps_the_other_backups(world, source):
    for step in itertools.count(1):
        await source.write("web", b"more")
        newest = (await world.back_up(source)).manifest.number
        world.disk.crash_at_operation = world.disk.operations + step
        with suppress(SimulatedCrash):
            prune(world.store, keep=1, since_ms=None, advance=unreported)
            break
        world.disk.crash()
        assert newest in world.store.numbers()
        assert damaged(world) == {}

    assert step > 5
    assert world.store.numbers() == [newest]


@pytest.mark.usefixtures("backed_up")
@pytest.mark.parametrize("operation", ["create", "append", "sync", "sync_directory", "rename"])
async def test_full_disk_fails_the_backup_and_frees_its_files(world, source, operation):
    before = world.stored_bytes()
    world.disk.fail(operation, errno.ENOSPC)

    with pytest.raises(BackupError, match="disk that holds /backups is full"):
        await world.back_up(source)

    assert (world.store.numbers(), world.stored_bytes()) == ([1], before)
    assert (await world.back_up(source)).manifest.number == 2


class PowerFailure(SimulatedDisk):
    """Keeps what would survive a power failure before each of its operations."""

    def __post_init__(self):
        super().__post_init__()
        self.survivors = []

    def _begin(self, operation, path, *midway, **named):
        plain = SimulatedDisk(seed=len(self.survivors))
        lock = type(threading.RLock())
        own = [key for key, value in vars(plain).items() if not isinstance(value, lock)]
        vars(plain).update(copy.deepcopy({key: vars(self)[key] for key in own}))
        plain.crash()
        self.survivors.append(plain)
        super()._begin(operation, path, *midway, **named)


async def test_power_failure_at_any_step_of_a_backup_leaves_only_whole_backups(world, source):
    world.store = store_on(failing := PowerFailure(seed=0))
    for value in (b"first", b"second"):
        await source.write("web", value)
        await world.back_up(source)

    counts = []
    for disk in failing.survivors:
        world.store = store_on(disk)
        number = (await world.back_up(source)).manifest.number
        assert damaged(world) == {}
        counts.append(number - 1)

    assert counts == sorted(counts)
    assert {0, 1} <= set(counts)


@pytest.mark.usefixtures("backed_up")
async def test_cancelled_backup_leaves_no_files(world, source):
    before = world.stored_bytes()
    world.disk.pause()
    backup = asyncio.create_task(world.back_up(source))
    await world.disk.reached()

    backup.cancel()
    world.disk.resume()
    await asyncio.wait([backup])

    assert backup.cancelled()
    assert (world.store.numbers(), world.stored_bytes()) == ([1], before)


@pytest.mark.usefixtures("backed_up")
async def test_running_backup_excludes_another_backup_and_pruning(world, source):
    world.disk.pause()
    backup = asyncio.create_task(world.back_up(source))
    await world.disk.reached()

    with pytest.raises(BackupError, match="creates or prunes a backup"):
        await world.back_up(source)
    with pytest.raises(BackupError, match="creates or prunes a backup"):
        prune(world.store, keep=1, since_ms=None, advance=unreported)

    world.disk.resume()
    await backup
    assert (world.store.numbers(), damaged(world)) == ([1, 2], {})


@pytest.mark.usefixtures("backed_up")
async def test_directory_of_another_cluster_is_rejected(world):
    with pytest.raises(BackupError, match="has backups of cluster"):
        await world.back_up(await world.start())


async def test_directory_with_other_files_is_left_alone(world, source):
    world.disk.make_directory(BACKUPS / "data")

    with pytest.raises(BackupError, match="not a backup directory, and contains data"):
        await world.back_up(source)

    assert world.disk.list(BACKUPS) == ["data"]


@pytest.mark.usefixtures("backed_up")
async def test_newer_format_is_neither_read_nor_extended(world, source):
    world.disk.replace(BACKUPS / "ottla-backup", b"version=2\n")

    with pytest.raises(BackupError, match="reads only version=1"):
        world.write_directory(SimulatedDisk(seed=0))
    with pytest.raises(BackupError, match="reads only version=1"):
        await world.back_up(source)


@pytest.mark.usefixtures("backed_up")
@pytest.mark.parametrize(
    "name", ["000001.manifest", "data/000001/000000.log", "data/000001/000001.metadata"]
)
async def test_damaged_file_without_a_spare_fails_verification_and_restores(world, source, name):
    world.disk.flip_bit(BACKUPS / name, 70)
    world.disk.remove(BACKUPS / "000001.spare")

    assert f"{name} is damaged" in damaged(world)[1]
    with pytest.raises(DamagedBackupError, match=name):
        world.write_directory(SimulatedDisk(seed=0))
    with pytest.raises(DamagedBackupError, match=name):
        await world.restore_topic(source, "web", "copy")
    assert await source.admin.list_topics() == ["web"]


@pytest.mark.usefixtures("backed_up")
async def test_unreadable_file_is_reported_with_its_records_and_the_others_are_verified(world):
    world.disk.fail("read", errno.EIO, name_suffix=".log")
    world.disk.flip_bit(BACKUPS / "data/000001/000001.metadata", 70)

    assert "Input/output error (offsets 0 to 0 of web-0)" in damaged(world)[1]
    assert "(the cluster's metadata)" in damaged(world)[1]


async def test_damaged_chunk_is_skipped_on_request_and_its_aborted_records_stay_hidden(
    world, source
):
    producer = await source.producer(transactional_id="shop", compression_type="none")

    async def end_chunk():
        await source.write("web", os.urandom(700_000))
        await source.write("web", os.urandom(700_000))
        await world.back_up(source)

    await producer.begin_transaction()
    await producer.send_and_wait("web", b"aborted", partition=0)
    await end_chunk()
    await producer.abort_transaction()
    await producer.begin_transaction()  # waits for the marker
    await producer.send_and_wait("web", b"lost", partition=0)
    await end_chunk()
    await producer.send_and_wait("web", b"committed", partition=0)
    await producer.commit_transaction()
    await world.back_up(source)
    world.disk.flip_bit(world.chunk_paths(3, "web")[1], 70)
    with pytest.raises(DamagedBackupError, match=r"offsets 3 to 6 of web-0.* --skip-damaged"):
        world.write_directory(SimulatedDisk(seed=0))

    restored = await world.restored(skip_damaged=True)
    await world.restore_topic(source, "web", "copy", skip_damaged=True)

    for cluster, topic in ((restored, "web"), (source, "copy")):
        assert [each.offset for each in await cluster.records(topic, committed=True)] == [1, 2, 7]
    assert list(world.select(skip_damaged=True).warnings(now_ms=now_ms())) == [
        "offsets 3 to 6 of web-0 are not restored, because 000002/000000.log is missing or damaged",
        "transactions in web that reach into these offsets are incomplete",
    ]


@pytest.mark.usefixtures("backed_up")
async def test_servers_that_skip_different_files_cannot_form_a_cluster(world):
    intact_id = world.write_directory(SimulatedDisk(seed=0), skip_damaged=True)
    world.disk.remove(world.chunk_paths(1, "web")[0])

    assert world.write_directory(SimulatedDisk(seed=0), skip_damaged=True) != intact_id


@pytest.mark.usefixtures("backed_up")
async def test_nothing_is_pruned_until_the_newest_backup_is_intact(world, source):
    await world.back_up(source)
    world.disk.flip_bit(world.chunk_paths(2, "web")[0], 70)

    with pytest.raises(BackupError, match="nothing was removed"):
        prune(world.store, keep=1, since_ms=None, advance=unreported)

    await world.back_up(source, full=True)
    assert prune(world.store, keep=1, since_ms=None, advance=unreported) == [1, 2]
    assert damaged(world) == {}


@pytest.mark.usefixtures("backed_up")
async def test_pruning_keeps_what_either_option_keeps(world, source):
    since_ms = (await world.back_up(source)).manifest.time_ms
    await world.back_up(source)

    assert Pruner(world.store, keep=1).prunable(since_ms) == [1]
    assert Pruner(world.store, keep=3).prunable(since_ms) == []


@pytest.mark.usefixtures("backed_up")
async def test_restore_never_overwrites_a_directory(world):
    disk = SimulatedDisk(seed=0)
    world.write_directory(disk)
    operations = disk.operations

    with pytest.raises(BackupError, match="never overwrites"):
        world.write_directory(disk)

    assert disk.operations == operations


@pytest.mark.usefixtures("backed_up")
async def test_power_failure_at_any_step_of_a_restore_leaves_it_marked_or_complete(world):
    failing = PowerFailure(seed=0)
    world.write_directory(failing)

    marked = [disk for disk in failing.survivors if disk.exists(DATA / RESTORE_MARK)]
    for disk in failing.survivors:
        if disk.exists(DATA) and disk.list(DATA) and not disk.exists(DATA / RESTORE_MARK):
            assert await (await world.start(disk)).values("web") == [b"first"]
    with pytest.raises(DataDirectoryError, match="restore into /data/broker-0 is incomplete"):
        await world.start(marked[-3])
    world.write_directory(marked[-3])
    assert await (await world.start(marked[-3])).values("web") == [b"first"]


@pytest.mark.usefixtures("backed_up")
async def test_full_disk_fails_the_restore_and_leaves_only_its_mark(world):
    disk = SimulatedDisk(seed=0)
    disk.fail("append", errno.ENOSPC, name_suffix=".log")

    with pytest.raises(BackupError, match="is full; free some space and retry"):
        world.write_directory(disk)

    assert set(disk.list(DATA)) - {".lock"} == {RESTORE_MARK}
