"""Whichever object of some backups is deleted, damaged or denied, only its own records are lost.

They are named, the rest can be restored, later backups are intact, and pruning loses nothing more.
"""

import re
from contextlib import suppress
from pathlib import Path

import pytest

from ottla.common.runtime.directory_store import DirectoryStore
from ottla.storage.chunks.batches import batches_in
from ottla.tools.backup.errors import BackupError, DamagedBackupError, WrongLocationError
from ottla.tools.backup.lease import EXPIRY_MS
from ottla.tools.backup.maintenance import Pruner, Verification, verify
from ottla.tools.backup.store import FORMAT, FORMAT_FILE, BackupStore
from simulation.machines.disk import SimulatedDisk
from simulation.machines.store import SimulatedStore
from tests.support.virtual_time import Threads, in_virtual_time
from tests.tools.backup.scripted import Scripted
from tests.tools.backup.test_batches import data
from tests.tools.backup.test_incomplete import restored

RECORDS = {1: [0, 1], 2: [0, 1, 2], 3: [0, 1, 2, 3]}
"""Of each backup; a record's time is its offset. The third replaces a small chunk of the second."""


def delete(objects, name):
    objects.delete([name])


def invert_byte(objects, name):
    content = bytearray(objects.get(name) or b"\0")
    content[-len(content) // 4] ^= 0xFF
    objects.put(name, bytes(content))


def empty(objects, name):
    objects.put(name, b"")


async def with_backups(*, in_directory=False):
    cluster = Scripted(chunk_bytes=12 * len(data(0).view))
    if in_directory:
        objects = DirectoryStore(Path("/backups"), SimulatedDisk(seed=0))
        cluster.store = BackupStore(objects, threads=Threads, chunk_bytes=cluster.store.chunk_bytes)
    for times_ms in ((0, 1), (2,), (3,)):
        cluster.write(*times_ms)
        await cluster.back_up()
    cluster.store.objects.put("locks/killed.7", b"")
    cluster.store.objects.put("damaged/000001/000009.log", b"")
    return cluster


def offsets_named(messages):
    ranges = re.findall(r"offsets (\d+) to (\d+) of web-0", " ".join(messages))
    return {offset for first, last in ranges for offset in range(int(first), int(last) + 1)}


async def restorable(cluster, number):
    """Restore, follow the advice of a failure, and check that all missing records were named."""
    try:
        found, message = await restored(cluster, number=number, skips=False), ""
    except DamagedBackupError as error:
        found, message = await restored(cluster, number=number), str(error)
    assert not message or "--skip-damaged" in message
    assert offsets_named([message]) == set(RECORDS[number]) - set(found)
    return set(found)


async def judge(cluster, name, harm):
    store, is_denied = cluster.store, harm is SimulatedStore.deny
    batches = batches_in(store.objects.get(name)) if name.endswith(".log") else ()
    inside = {each.header.base_offset for each in batches}
    harm(store.objects, name)
    cluster.bucket.now_ms += EXPIRY_MS

    verification = Verification(store, cluster.advance)
    verdicts = verification.run(store.numbers())
    verification.mark(store)
    found = {number: await restorable(cluster, number) for number in RECORDS}
    for number, verdict in verdicts.items():
        lost = set(RECORDS[number]) - found[number]
        assert lost <= inside
        assert (offsets_named(verdict.problems), verdict.loses_records) == (lost, bool(lost))
    if not name.startswith(("locks/", "damaged/", "erasures/location")):
        lacks_spare = any(each.lacks_spare for each in verdicts.values())
        assert lacks_spare or name in f"{verdicts} {store.problem_of_format()}"

    with suppress(BackupError):
        Pruner(store, keep=1).prune(None)
    left = {number: await restorable(cluster, number) for number in store.numbers()}
    assert left.items() <= found.items()
    assert set().union(*left.values()) == set().union(*found.values())

    cluster.write(4)
    assert (await cluster.back_up()).number == 4
    assert await restored(cluster, skips=False) == [0, 1, 2, 3, 4]
    if is_denied:
        with suppress(BackupError):
            Pruner(store, keep=1).prune(None)
        cluster.bucket.denied.clear()
    Pruner(store, keep=1).prune(None)
    assert verify(store, store.numbers(), cluster.advance) == {4: []}
    assert store.objects.get(FORMAT_FILE) == FORMAT


@pytest.mark.parametrize(
    ("harm", "in_directory"),
    [
        *((harm, False) for harm in (delete, invert_byte, SimulatedStore.deny)),
        *(pytest.param(h, True, marks=pytest.mark.slow) for h in (delete, invert_byte, empty)),
    ],
)
@in_virtual_time
async def test_only_the_records_in_a_harmed_object_are_lost(harm, in_directory):
    count = (
        16  # the format, the identity, a lock, a mark; three manifests, spares, metadata and chunks
    )
    for index in range(count):
        cluster = await with_backups(in_directory=in_directory)
        names = [each.name for each in cluster.store.objects.list()]
        assert len(names) == count
        await judge(cluster, names[index], harm)


@in_virtual_time
async def test_denied_manifest_without_a_spare_stops_pruning():
    cluster = await with_backups()
    cluster.bucket.lose("000002.spare")
    cluster.bucket.deny("000002.manifest")

    with pytest.raises(BackupError, match="nothing was removed, because the files of backup 2"):
        Pruner(cluster.store, keep=3).prune(None)


@in_virtual_time
async def test_file_that_is_readable_again_loses_its_mark():
    cluster = await with_backups()
    *_, chunk = cluster.store.manifest(3).files()
    for denied in ({cluster.path(chunk)}, set()):
        cluster.bucket.denied = denied
        (verification := Verification(cluster.store, cluster.advance)).run([3])
        verification.mark(cluster.store)

        assert (chunk.name in cluster.store.marked()) == bool(denied)


@in_virtual_time
async def test_foreign_file_that_is_named_like_a_manifest_makes_no_backup_directory():
    cluster = Scripted()
    cluster.bucket.put("1.manifest", b"another program's")

    with pytest.raises(WrongLocationError, match="is not a backup directory"):
        await cluster.back_up()

    assert list(cluster.bucket.objects) == ["1.manifest"]
