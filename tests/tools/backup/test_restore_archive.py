"""A restore writes old records into an archive of its own, and consumers get the same records."""

import asyncio

import pytest

from ottla.common.runtime.stores import open_blocking_store
from ottla.controller.raft.engine import SNAPSHOT_DIRECTORY
from ottla.model.ids import TopicPartition
from ottla.storage.directory.quorum_voters import METADATA_DIRECTORY
from ottla.tools.backup.calls import Calls
from ottla.tools.backup.errors import BackupError
from ottla.tools.backup.metadata import Layout
from ottla.tools.backup.restore_archive import ArchiveWriter
from ottla.tools.backup.restore_cluster import restore_cluster
from ottla.tools.backup.store import BackupStore
from simulation.machines.disk import SimulatedDisk
from simulation.machines.store import SimulatedStore
from tests.tools.backup.lost_cluster import committed_records
from tests.tools.backup.world import DATA, ONE_BROKER, eventually, now_ms, threads, unreported

ARCHIVED = {"remote.storage.enable": "true"}
THREE_BROKERS = Layout(frozenset({0, 1, 2}), frozenset({0, 1, 2}))


async def write_history(world, source):
    """Write transactions that span chunks; return a time at which one of them was open."""
    world.store = BackupStore(world.store.objects, threads=threads, chunk_bytes=1)
    producer = await source.producer(transactional_id="shop")
    for number, end in enumerate((producer.commit_transaction, producer.abort_transaction) * 2):
        await source.write("web", b"plain %d" % number, b"more")
        await source.admin.delete_records({TopicPartition("web", 0): 1})
        await producer.begin_transaction()
        await producer.send_and_wait("web", b"first %d" % number, partition=0)
        await world.back_up(source)
        if number == 2:
            open_ms = now_ms()
            await eventually(lambda: asyncio.sleep(0, now_ms() > open_ms))  # noqa: B023
        await producer.send_and_wait("web", b"second %d" % number, partition=0)
        await end()
    await world.back_up(source)
    return open_ms


def restore(world, store, *, layout=ONE_BROKER, broker=0, **selected):
    disk, selection = SimulatedDisk(seed=0), world.select(configs=ARCHIVED, **selected)
    archive = ArchiveWriter(selection, store, Calls())
    options = {"now_ms": now_ms(), "advance": unreported, "archive": archive}
    restore_cluster(selection, layout, {broker: DATA}, file_system=disk, **options)
    disk.crash()
    return disk


@pytest.mark.parametrize("is_cut", [False, True])
@pytest.mark.slow
async def test_consumers_get_the_same_records_as_after_a_restore_onto_the_disks(
    world, source, tmp_path, is_cut
):
    open_ms = await write_history(world, source)
    selected = {"until_ms": open_ms, "number": 5} if is_cut else {}
    plain = await world.restored(**selected)

    disk = restore(world, open_blocking_store(tmp_path), **selected)
    restored = await world.start(disk, archive_location=str(tmp_path))

    expected = await committed_records(plain)
    assert await committed_records(restored) == expected
    assert (expected[0].offset, b"first 0" in [each.value for each in expected]) == (1, True)
    assert not any(b"first 0" in disk.read(DATA / "web-0" / n) for n in disk.list(DATA / "web-0"))
    await restored.write("web", b"new")


@pytest.mark.extended
async def test_servers_that_restore_their_own_brokers_agree_on_the_archive(world, source):
    await write_history(world, source)
    store, layout = SimulatedStore(), THREE_BROKERS
    first = restore(world, store, layout=layout, broker=0)
    objects, store.calls["put"] = dict(store.objects), 0

    second = restore(world, store, layout=layout, broker=1)

    assert store.objects.items() > objects.items()
    assert store.calls["put"] == 2  # the identity again, and its mark
    snapshots = DATA / METADATA_DIRECTORY / SNAPSHOT_DIRECTORY
    (name,) = first.list(snapshots)
    assert first.read(snapshots / name) == second.read(snapshots / name)


@pytest.mark.extended
async def test_the_archive_of_a_restored_cluster_that_has_run_is_not_used_again(world, source):
    await write_history(world, source)
    store = SimulatedStore()
    restore(world, store, layout=THREE_BROKERS)
    (prefix,) = store.children()
    store.put(f"{prefix}claims/0123", b"")

    with pytest.raises(BackupError, match="specify another path with --archive"):
        restore(world, store, layout=THREE_BROKERS, broker=1)


@pytest.mark.slow
async def test_equal_restores_of_whole_clusters_get_their_own_directories(world, source):
    await write_history(world, source)
    store = SimulatedStore()

    restore(world, store)
    restore(world, store)

    assert len(store.children()) == 2


@pytest.mark.extended
async def test_a_broker_is_restored_again_only_after_its_mark_is_deleted(world, source):
    await write_history(world, source)
    store = SimulatedStore()
    restore(world, store, layout=THREE_BROKERS)

    with pytest.raises(BackupError, match="broker 0 was already restored") as rejected:
        restore(world, store, layout=THREE_BROKERS)

    store.lose(str(rejected.value).split()[-3])
    restore(world, store, layout=THREE_BROKERS)


@pytest.mark.extended
async def test_a_restore_fails_if_an_equal_one_completes_meanwhile(world, source):
    await write_history(world, source)
    store = SimulatedStore()

    def overtake(kind, name):
        if kind == "put" and "/restored-brokers/" in name:
            store.before_call = lambda _kind, _name: None
            restore(world, store)

    store.before_call = overtake

    with pytest.raises(BackupError, match="already restored"):
        restore(world, store)
    assert sum("/restored-brokers/" in name for name in store.objects) == 1
