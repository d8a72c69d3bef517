"""A later backup copies only what has changed, and equals the cluster whatever happened to it."""

import asyncio
import os

import pytest

from ottla.client import ConfigChange, ConfigResource
from ottla.common.runtime.posix import PosixFileSystem
from ottla.model.ids import TopicPartition
from ottla.tools.backup.leaders import Leaders
from ottla.tools.backup.maintenance import prune
from ottla.tools.backup.selection import Selection
from tests.tools.backup.world import BACKUPS, eventually, now_ms, unreported

pytestmark = pytest.mark.slow

WEB = TopicPartition("web", 0)
LARGE_BYTES = 700_000


async def write_large_chunk(cluster, topic="web"):
    for key in (b"large-1", b"large-2"):
        await cluster.write(topic, os.urandom(LARGE_BYTES), key=key)


async def assert_restores_equal(world, source, topic="web", partition=0):
    restored = await world.restored()
    assert await restored.contents(topic, partition) == await source.contents(topic, partition)


async def test_second_backup_copies_only_new_records(world, source):
    await write_large_chunk(source)
    await world.back_up(source)
    await source.write("web", b"new")

    await world.back_up(source)

    assert 0 < world.copied_bytes < 100
    await assert_restores_equal(world, source)


async def test_backup_of_an_unchanged_cluster_copies_nothing(world, source):
    await source.write("web", b"a")
    await source.admin.alter_group_offsets("billing", {WEB: 1})
    await world.back_up(source)

    await world.back_up(source)

    assert world.copied_bytes == 0


async def test_frequent_backups_do_not_multiply_small_chunks(world, source):
    for _ in range(3):
        await source.write("web", b"a")
        await world.back_up(source)

    assert len(world.chunk_paths(3, "web")) == 1


async def test_long_log_is_divided_into_chunks(world, source):
    producer = await source.producer(compression_type="none")
    for _ in range(24):
        await producer.send_and_wait("web", os.urandom(LARGE_BYTES), partition=0)

    await world.back_up(source)

    assert len(world.chunk_paths(1, "web")) == 2
    await assert_restores_equal(world, source)


async def test_missing_file_is_copied_again(world, source):
    await write_large_chunk(source)
    await world.back_up(source)
    world.disk.remove(world.chunk_paths(1, "web")[0])

    await world.back_up(source)

    await assert_restores_equal(world, source)


async def test_recreated_topic_is_not_mixed_with_its_predecessor(world, source):
    await write_large_chunk(source)
    await world.back_up(source)
    await source.admin.delete_topics(["web"])
    await source.create("web")
    await write_large_chunk(source)
    await source.write("web", b"new")

    await world.back_up(source)

    await assert_restores_equal(world, source)


@pytest.mark.parametrize("chunks", [0, 2], ids=["shorter", "longer"])
async def test_log_with_another_history_is_copied_again(world, source, chunks):
    """Two restores of one backup have the same ids, like a log before and after a truncation."""
    await source.write("web", b"common")
    await world.back_up(source)
    one, other = await world.restored(), await world.restored()
    world.disk.remove(BACKUPS)
    await write_large_chunk(one)
    await world.back_up(one)
    for _ in range(chunks):
        await write_large_chunk(other)

    await world.back_up(other)

    await assert_restores_equal(world, other)


async def test_deleted_records_leave_the_directory_with_the_next_pruning(world, source):
    await source.write("web", b"personal data", b"other")
    await write_large_chunk(source)
    await world.back_up(source)
    await source.admin.delete_records({WEB: 1})
    await world.back_up(source)
    assert b"personal data" in world.stored_bytes()

    prune(world.store, keep=1, since_ms=None, advance=unreported)

    assert b"personal data" not in world.stored_bytes()
    await assert_restores_equal(world, source)


async def test_deleted_topic_is_restored_from_the_newest_backup_that_has_it(world, source):
    await source.write("web", b"a")
    await world.back_up(source)
    await source.admin.delete_topics(["web"])
    await world.back_up(source)

    await world.restore_topic(source, "web", "web")

    assert await source.values("web") == [b"a"]


async def test_point_in_time_chooses_a_backup_and_warns_of_what_it_lacks(world, source):
    await source.write("web", b"a")
    first_ms = (await world.back_up(source)).manifest.time_ms
    await source.admin.delete_topics(["web"])
    second_ms = (await world.back_up(source)).manifest.time_ms

    def chosen(until_ms):
        selection = Selection(world.store, until_ms=until_ms)
        return selection.manifest.number, " ".join(selection.warnings(now_ms=now_ms()))

    assert chosen(first_ms) == (1, "")
    assert chosen(first_ms + 1) == (
        2,
        "the records of web were deleted before backup 2; --backup 1 has them",
    )
    assert chosen(second_ms + 5_000) == (2, "backup 2 was created 5 s before the time of --until")


async def test_old_backup_with_records_and_offsets_needs_no_warning(world, source):
    await source.write("web", b"a")
    await source.admin.alter_group_offsets("billing", {WEB: 0})
    await world.back_up(source)

    assert not [*Selection(world.store).warnings(now_ms=now_ms() + 8 * 86_400_000)]


async def test_restore_of_a_recreated_topic_names_the_backup_of_its_predecessor(world, source):
    await world.back_up(source)
    await world.back_up(source)
    await source.admin.delete_topics(["web"])
    await source.create("web")
    await world.back_up(source)

    (warning,) = Selection(world.store, topic="web").warnings(now_ms=now_ms())

    assert "--backup 2 has its earlier records" in warning
    assert not [*Selection(world.store, topic="web", number=2).warnings(now_ms=now_ms())]


async def test_point_in_time_warns_of_records_after_one_with_a_wrong_clock(world, source):
    await source.write("web", b"early clock", timestamp_ms=now_ms() + 600_000)
    await write_large_chunk(source)
    await world.back_up(source)
    await source.write("web", b"in time")
    until_ms = (await world.back_up(source)).manifest.time_ms

    (warning,) = Selection(world.store, until_ms=until_ms).warnings(now_ms=now_ms())

    assert "in web, records from before the time of --until follow one" in warning


async def paused_backup(world, cluster, topic):
    """Begin a backup that has not yet read the last of the five partitions of ``topic``."""
    for partition in range(5):
        await cluster.write(topic, b"old", key=b"key", partition=partition)
    world.disk.pause()
    backup = asyncio.create_task(world.back_up(cluster))
    await world.disk.reached()
    return backup


async def test_topic_recreated_during_a_backup_is_not_mixed_with_its_predecessor(world, source):
    await source.create("wide", 5)
    backup = await paused_backup(world, source, "wide")
    await source.admin.delete_topics(["wide"])
    await source.create("wide", 5)
    await source.write("wide", b"of another topic", partition=4)
    world.disk.resume()

    await backup

    await assert_restores_equal(world, source, "wide", 4)
    await assert_restores_equal(world, source, "wide", 0)


@pytest.mark.parametrize("deleted", ["records", "topic"])
async def test_record_that_moves_during_a_backup_is_restored(world, source, deleted):
    await source.create("wide", 5)
    backup = await paused_backup(world, source, "wide")
    await source.write("web", b"moved")
    if deleted == "records":
        await source.admin.delete_records({TopicPartition("wide", 4): 1})
    else:
        await source.admin.delete_topics(["wide"])
    world.disk.resume()

    await backup

    assert await (await world.restored()).values("web") == [b"moved"]


async def test_records_deleted_during_a_backup_are_skipped(world, source):
    await source.create("wide", 5)
    await source.write("wide", b"deleted", partition=4)
    backup = await paused_backup(world, source, "wide")
    await source.admin.delete_records({TopicPartition("wide", 4): 1})
    world.disk.resume()

    await backup

    await assert_restores_equal(world, source, "wide", 4)


@pytest.fixture
async def compacting(world, tmp_path):
    """Compaction is a child process, so it needs real files."""
    cluster = await world.start(
        PosixFileSystem(sync=False), tmp_path / "data", log_cleaner_backoff_ms="50"
    )
    await cluster.create(
        "table", 5, cleanup_policy="compact", min_cleanable_dirty_ratio="0", segment_ms="50"
    )
    return cluster


async def compact_until(cluster, condition, partition=0):
    """Write other keys, which closes segments, until the records satisfy ``condition``."""

    async def is_done():
        if condition(await cluster.records("table", partition)):
            return True
        await cluster.write("table", b"filler", key=os.urandom(8), partition=partition)
        await asyncio.sleep(0.1)  # a segment's age
        return False

    await eventually(is_done)


async def test_compacted_topic_keeps_its_gaps_and_tombstones(world, compacting):
    for key, value in ((b"a", b"old"), (b"b", b"old"), (b"a", b"new"), (b"b", None)):
        await compacting.write("table", value, key=key)
    await compact_until(compacting, lambda records: all(r.value != b"old" for r in records))

    await world.back_up(compacting)

    await assert_restores_equal(world, compacting, "table")
    await world.restore_topic(compacting, "table", "copy")
    assert await compacting.contents("copy") == await compacting.contents("table")
    first, second, *_ = await compacting.records("copy")
    assert [(each.offset, each.value) for each in (first, second)] == [(2, b"new"), (3, None)]


async def test_leader_vouches_only_for_offsets_that_it_has_not_compacted(compacting):
    for value in (b"old", b"new"):
        await compacting.write("table", value, key=b"key")
    await compact_until(compacting, lambda records: records[0].value == b"new")
    leaders, table = Leaders(compacting.admin), TopicPartition("table", 0)
    end = (await compacting.bounds("table")).stop
    await compacting.write("table", b"newest", key=b"key")

    assert not await leaders.is_untouched(table, range(end + 1), 0)
    assert await leaders.is_untouched(table, range(end, end + 1), 0)


async def test_point_in_time_warns_of_compacted_keys(world, compacting):
    for value in (b"old", b"new"):
        await compacting.write("table", value, key=b"key")
    await compact_until(compacting, lambda records: records[0].value == b"new")
    time_ms = (await world.back_up(compacting)).manifest.time_ms

    (warning,) = Selection(world.store, until_ms=time_ms - 1).warnings(now_ms=time_ms)

    assert warning.startswith("table may lack keys")


async def test_key_whose_tombstone_came_and_went_between_backups_stays_deleted(world, compacting):
    await compacting.write("table", b"personal data", key=b"ann")
    await write_large_chunk(compacting, "table")
    await world.back_up(compacting)
    expiring = [ConfigChange("delete.retention.ms", "0")]
    await compacting.admin.alter_configs({ConfigResource.topic("table"): expiring})
    await compacting.write("table", None, key=b"ann")
    await compact_until(compacting, lambda records: all(r.key != b"ann" for r in records))

    await world.back_up(compacting)
    prune(world.store, keep=1, since_ms=None, advance=unreported)

    assert b"personal data" not in world.stored_bytes()
    await assert_restores_equal(world, compacting, "table")


async def set_policy(cluster, policy):
    changes = [ConfigChange("cleanup.policy", policy), ConfigChange("delete.retention.ms", "0")]
    await cluster.admin.alter_configs({ConfigResource.topic("table"): changes})


async def test_key_erased_by_temporary_compaction_between_backups_stays_erased(world, compacting):
    await set_policy(compacting, "delete")
    for number in range(20):  # more than a count samples
        await compacting.write("table", b"other", key=b"%d" % number)
    await compacting.write("table", b"personal data", key=b"ann")
    await write_large_chunk(compacting, "table")
    await world.back_up(compacting)
    await set_policy(compacting, "compact")
    await compacting.write("table", None, key=b"ann")
    await compact_until(compacting, lambda records: all(r.key != b"ann" for r in records))
    await set_policy(compacting, "delete")

    await world.back_up(compacting)
    prune(world.store, keep=1, since_ms=None, advance=unreported)

    assert b"personal data" not in world.stored_bytes()


async def test_key_is_not_lost_if_compaction_is_enabled_during_a_backup(world, compacting):
    await set_policy(compacting, "delete")
    backup = await paused_backup(world, compacting, "table")
    await set_policy(compacting, "compact")
    await compacting.write("table", b"new", key=b"key", partition=4)
    await compact_until(compacting, lambda records: records[0].value == b"new", partition=4)
    world.disk.resume()

    await backup

    await assert_restores_equal(world, compacting, "table", 4)


async def test_unchanged_topic_with_gaps_is_not_copied_again(world, source):
    await write_large_chunk(source)
    await source.admin.delete_records({WEB: 1})
    producer = await source.producer(transactional_id="shop")
    for _ in range(2):
        async with producer.transaction():
            await producer.send("web", b"a", partition=0)
    await world.back_up(source)
    await world.restore_topic(source, "web", "copy")
    await world.back_up(source)

    await world.back_up(source)

    assert world.copied_bytes == 0
    await assert_restores_equal(world, source, "copy")


async def test_key_that_is_compacted_during_a_backup_is_not_lost(world, compacting):
    backup = await paused_backup(world, compacting, "table")
    await compacting.write("table", b"new", key=b"key", partition=4)
    await compact_until(compacting, lambda records: records[0].value == b"new", partition=4)
    world.disk.resume()

    await backup

    await assert_restores_equal(world, compacting, "table", 4)
