"""No restore brings erased records back, and no later backup has them."""

import asyncio
import shutil

import pytest

from ottla.cli.main import run
from ottla.client import Producer
from ottla.model.erasure_requests import OffsetRange
from ottla.model.errors import PolicyViolationError
from ottla.model.metadata_levels import ERASURES, SELECTIONS
from ottla.tools.backup.erased_copies import held_in
from ottla.tools.backup.erasures import current_image, put_erasures
from ottla.tools.backup.errors import BackupError, DamagedBackupError
from ottla.tools.backup.location import Location
from ottla.tools.backup.maintenance import prune
from ottla.tools.backup.metadata import decode_metadata
from ottla.tools.backup.restore_erasures import Decisions
from ottla.tools.backup.store import open_backups
from simulation.machines.store import SimulatedStore
from tests.support.erasure_values import erasure_of
from tests.tools.backup import lost_cluster
from tests.tools.backup.test_format import SAMPLE, SETTINGS
from tests.tools.backup.world import eventually, unreported

KEPT = [(1, b"of bob"), (3, b"of cy")]


async def fill(cluster, topic="web"):
    async with Producer(cluster.address, linger_ms=1_000) as producer:
        for keys in ((b"ann", b"bob"), (b"ann",), (b"cy",)):
            for key in keys:
                await producer.send(topic, b"of " + key, key=key, partition=0)
            await producer.flush()


async def records(cluster, topic="web"):
    return [(each.offset, each.value) for each in await cluster.records(topic)]


async def tell_location(world, cluster):
    put_erasures(world.store, (await current_image(cluster.admin)).erasures)


@pytest.fixture
async def erased(world, source):
    """A cluster that has erased a key since backup 1."""
    await fill(source)
    await world.back_up(source)
    await source.admin.erase(["web"], keys=[b"ann"], erasure_id="ann")
    return source


@pytest.mark.extended
async def test_restored_cluster_lacks_records_that_were_erased_before_a_later_backup(world, erased):
    await world.back_up(erased)

    restored = await world.restored(number=1)

    assert await records(restored) == KEPT
    assert [each.erasure_id for each in await restored.admin.describe_erasures()] == ["ann"]


@pytest.mark.extended
async def test_restore_applies_an_erasure_that_no_backup_has_followed(world, erased):
    await tell_location(world, erased)

    assert await records(await world.restored()) == KEPT


@pytest.mark.extended
async def test_restored_topic_lacks_the_erased_records(world, erased):
    await tell_location(world, erased)

    await world.restore_topic(erased, "web", "copy")

    assert await records(erased, "copy") == KEPT


@pytest.mark.extended
async def test_earlier_backup_is_not_rewritten(world, erased):
    before = [world.disk.read(path) for path in world.chunk_paths(1, "web")]

    await world.back_up(erased)

    assert [world.disk.read(path) for path in world.chunk_paths(1, "web")] == before


@pytest.mark.extended
async def test_erased_records_leave_the_location_with_the_earlier_backups(world, erased):
    await world.back_up(erased)
    location, statuses = Location.found_in(world.store), await erased.admin.describe_erasures()
    assert held_in(location, statuses)[0].numbers == (1,)

    prune(world.store, keep=1, since_ms=None, advance=unreported)

    assert (b"of ann" in world.stored_bytes(), held_in(location, statuses)) == (False, [None])
    assert await records(await world.restored()) == KEPT


async def test_chunk_is_not_reused_if_an_erasure_has_left_tombstones_in_it(world, source):
    await source.create("table", cleanup_policy="compact")
    await fill(source, "table")
    await world.back_up(source)
    offsets = [OffsetRange(partition=0, start_offset=0, end_offset=3)]
    await source.admin.erase(["table"], offsets=offsets)

    await world.back_up(source)

    stored = b"".join(world.disk.read(path) for path in world.chunk_paths(2, "table"))
    assert [each in stored for each in (b"of ann", b"of bob", b"of cy")] == [False, False, True]


@pytest.mark.extended
async def test_chunks_without_erased_records_are_still_reused(world, source):
    await fill(source)
    await world.back_up(source)
    await source.admin.erase(["web"], keys=[b"dee"])

    await world.back_up(source)

    assert world.chunk_paths(2, "web") == world.chunk_paths(1, "web")


@pytest.mark.extended
async def test_new_records_at_the_offsets_of_an_erasure_are_not_erased(world, source):
    await world.back_up(source)
    topic = (await current_image(source.admin)).topics["web"]
    put_erasures(world.store, [erasure_of("later", topic, end_offset=9, leader_epoch=7)])

    restored = await world.restored()
    await restored.write("web", b"new")

    (batch,) = await restored.batches("web")
    assert batch.header.partition_leader_epoch > 7


@pytest.mark.extended
async def test_key_is_erased_from_the_backup_of_a_topic_that_was_since_restored(world, source):
    await fill(source)
    await world.back_up(source)
    await source.admin.delete_topics(["web"])
    await world.restore_topic(source, "web", "web")
    await source.admin.erase(["web"], keys=[b"ann"])
    await tell_location(world, source)

    assert await records(await world.restored(number=1)) == KEPT


async def restore_after_deletion(world, source, name="web"):
    await fill(source)
    await world.back_up(source)
    await source.admin.delete_topics(["web"])
    await world.restore_topic(source, "web", name)


@pytest.mark.extended
async def test_offsets_that_are_erased_from_a_restored_topic_leave_just_those_of_its_backup(
    world, source
):
    await restore_after_deletion(world, source)
    offsets = [OffsetRange(partition=0, start_offset=0, end_offset=1)]
    await source.admin.erase(["web"], offsets=offsets, from_ms=1)
    await source.admin.delete_topics(["web"])
    await tell_location(world, source)

    await world.restore_topic(source, "web", "again")

    assert [offset for offset, _ in await records(source, "again")] == [1, 2, 3]


@pytest.mark.extended
async def test_key_that_is_erased_from_the_renamed_successor_of_a_topic_does_not_return(
    world, source
):
    await restore_after_deletion(world, source, "successor")
    await source.admin.erase(["successor"], keys=[b"ann"])
    await tell_location(world, source)

    await world.restore_topic(source, "web", "again")

    assert await records(source, "again") == KEPT


@pytest.mark.extended
async def test_erasure_in_a_copy_takes_nothing_from_a_restore_of_the_original(world, source):
    await fill(source)
    await world.back_up(source)
    await world.restore_topic(source, "web", "scratch")
    await source.admin.erase(["scratch"], keys=[b"ann"])
    await tell_location(world, source)

    await world.restore_topic(source, "web", "again")

    assert len(await records(source, "again")) == 4


async def test_command_names_a_restored_copy_that_the_erasure_would_not_reach(
    world, source, capsys
):
    await world.back_up(source)
    await world.restore_topic(source, "web", "scratch")
    words = ["erase", "web", "--key", "ann", "--dry-run", "--bootstrap", source.address]

    assert await asyncio.to_thread(run, words) == 0

    assert "keep their records: scratch;" in capsys.readouterr().err


async def test_restore_in_doubt_writes_nothing_until_its_user_decides(source, tmp_path, capsys):
    async def ottla(*words):
        return await asyncio.to_thread(run, [*words, "--bootstrap", source.address])

    await fill(source)
    await ottla("backup", "create", str(tmp_path))
    await source.admin.delete_topics(["web"])
    await source.create("web")
    await source.admin.erase(["web"], from_ms=1, erasure_id="hour")
    restore = "restore", str(tmp_path), "--topic", "web", "--as"

    assert await ottla(*restore, "undecided") == 1
    assert "erasure hour may apply to 4 records of web" in capsys.readouterr().err
    assert await ottla(*restore, "without", "--apply-erasure", "hour") == 0
    assert await ottla(*restore, "with", "--skip-erasure", "hour") == 0

    assert sorted(await source.admin.list_topics()) == ["web", "with", "without"]
    assert [len(await records(source, name)) for name in ("without", "with")] == [0, 4]


@pytest.mark.extended
async def test_erasure_that_is_not_in_doubt_cannot_be_skipped(world, erased):
    await tell_location(world, erased)
    selection = world.select()
    selection.decide_erasures(Decisions(skipped=frozenset({"ann"})))

    with pytest.raises(BackupError, match="'ann' is not in doubt"):
        selection.check_erasures()


async def test_restored_cluster_does_not_apply_what_its_restore_has_skipped(world, source):
    await fill(source)
    await world.back_up(source)
    topic = (await current_image(source.admin)).topics["web"]
    selection = world.select()
    selection.add_erasures([erasure_of("theirs", topic, end_offset=2)], "another cluster")
    selection.decide_erasures(Decisions(skipped=frozenset({"theirs"})))

    (kept,) = selection.kept_metadata().image.erasures

    assert kept.reaches(topic.topic_id, 0) == []


async def test_records_cannot_be_erased_from_a_topic_that_is_being_restored(source):
    await source.create("half", restore_incomplete="true")

    with pytest.raises(PolicyViolationError, match="is being restored"):
        await source.admin.erase(["half"], keys=[b"ann"])


@pytest.mark.parametrize(("has_offsets", "level"), [(False, ERASURES), (True, SELECTIONS)])
async def test_backup_of_an_earlier_release_is_restored_with_a_later_erasure(
    world, tmp_path, has_offsets, level
):
    world.store = open_backups(shutil.copytree(SAMPLE.location, tmp_path / "backups"))
    topic = decode_metadata(SAMPLE.metadata(SAMPLE.manifest(2))).image.topics["web"]
    put_erasures(world.store, [erasure_of("later", topic, end_offset=2, has_offsets=has_offsets)])

    restored = await world.restored(SETTINGS)

    assert await restored.values("web") == [b"committed"]
    assert (await current_image(restored.admin)).metadata_level == level


async def test_restore_fails_if_the_only_copy_of_an_erasure_is_damaged(world, erased):
    await tell_location(world, erased)
    world.store.objects.put("erasures/000001", b"damaged")
    with pytest.raises(DamagedBackupError, match="would bring erased records back"):
        world.select()

    await world.back_up(erased)

    assert await records(await world.restored(number=1)) == KEPT


@pytest.mark.extended
async def test_command_restores_a_topic_without_what_the_cluster_has_erased(source, tmp_path):
    async def ottla(*words):
        assert await asyncio.to_thread(run, [*words, "--bootstrap", source.address]) == 0

    await fill(source)
    await ottla("backup", "create", str(tmp_path))
    await source.admin.erase(["web"], keys=[b"ann"])

    await ottla("restore", str(tmp_path), "--topic", "web", "--as", "copy")

    assert await records(source, "copy") == KEPT


async def test_restore_from_the_archive_applies_an_erasure_that_its_chunks_still_lack(world):
    store = SimulatedStore()
    source = await lost_cluster.start_archiving(world, store)
    await source.create("web", **lost_cluster.ARCHIVED)
    await fill(source)
    await lost_cluster.until_described(source, store, "web")
    objects = await lost_cluster.settled(store)
    await source.admin.erase(["web"], keys=[b"ann"], erasure_id="ann")

    async def described():
        return {name: it for name, it in store.objects.items() if name.endswith(".erasures")}

    objects |= await eventually(described)
    selection = await asyncio.to_thread(lost_cluster.select, lost_cluster.store_with(objects))
    disk = lost_cluster.restore(selection)

    assert [(each.offset, each.value) for each in lost_cluster.records_on(disk, 0)] == KEPT
    restored = await world.start(disk)
    assert [each.erasure_id for each in await restored.admin.describe_erasures()] == ["ann"]


@pytest.mark.slow
async def test_erasure_is_done_only_when_no_archived_object_has_its_records(world):
    store = SimulatedStore()
    source = await lost_cluster.start_archiving(world, store, **{"archive.delete.delay.ms": "1000"})
    await source.create("web", **lost_cluster.ARCHIVED)
    await fill(source)
    await lost_cluster.until_described(source, store, "web")
    await lost_cluster.committed_records(source)

    async def is_done():
        return (await source.admin.describe_erasures())[0].is_done

    await source.admin.erase(["web"], keys=[b"ann"])
    await eventually(is_done)

    assert not [name for name, content in store.objects.items() if b"of ann" in content]
    assert [(it.offset, it.value) for it in await lost_cluster.committed_records(source)] == KEPT
