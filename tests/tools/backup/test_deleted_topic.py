"""A deleted topic returns beside its clients, and no acknowledged record is lost on the way."""

import asyncio
import random
import zlib
from contextlib import suppress

import pytest

from ottla.client import ConfigChange, ConfigResource, Consumer, TopicPartition
from ottla.client.admin.queue_creation import own_configs
from ottla.common.record.key_hash import partition_for_key
from ottla.tools.backup.errors import BackupError
from ottla.tools.backup.interim import Placement
from ottla.tools.backup.restore_deleted import restore_deleted
from ottla.tools.backup.restore_groups import offsets_in
from ottla.tools.backup.restore_topic import complete, restore_topic
from tests.tools.backup.world import eventually, unreported

WEB_0 = TopicPartition("web", 0)


async def restore(world, cluster, **options):
    selection = world.select(topic="web", number=1)
    options = {"advance": unreported, "offsets": offsets_in(selection), **options}
    return await restore_deleted(cluster.admin, selection, **options)


async def recreate(world, cluster, *values, partitions=1, **configs):
    """Back up ``web``, delete it, and write to a new topic of that name."""
    await world.back_up(cluster)
    await cluster.admin.delete_topics(["web"])
    await cluster.create("web", partitions, **configs)
    if values:
        await cluster.write("web", *values)


async def topics_of(cluster):
    return [each.name for each in await cluster.admin.describe_topics()]


async def offsets_of(cluster, group):
    return {name: each.offset for name, each in (await cluster.admin.group_offsets(group)).items()}


@pytest.mark.extended
async def test_later_records_follow_the_restored_ones_and_groups_keep_their_place(world, source):
    await source.write("web", b"a", b"b")
    await source.admin.alter_group_offsets("billing", {WEB_0: 1})
    await recreate(world, source)
    await source.write("web", b"c", headers=[("h", b"1")], timestamp_ms=2_000_000_000)
    (written,) = await source.records("web")

    result = await restore(world, source)

    assert await source.values("web") == [b"a", b"b", b"c"]
    assert (await source.records("web"))[2] == written._replace(offset=2)
    assert await source.bounds("web", 1) == range(0)
    assert await offsets_of(source, "billing") == {WEB_0: 1}
    assert (result.appended, await topics_of(source)) == (1, ["web"])
    assert list(await own_configs(source.admin, ConfigResource.topic("web"))) == ["restore.source"]


async def test_topic_that_nobody_has_recreated_is_restored_also_at_the_second_attempt(
    world, source
):
    await source.write("web", b"a")
    await world.back_up(source)
    await source.admin.delete_topics(["web"])
    with pytest.raises(ConnectionError):
        await restore_deleted(
            Interrupting(source.admin, 1), world.select(topic="web"), advance=unreported
        )

    await restore(world, source)

    assert await source.values("web") == [b"a"]


@pytest.mark.extended
@pytest.mark.parametrize("place", [partition_for_key, lambda key, count: zlib.crc32(key) % count])
async def test_later_records_join_the_earlier_ones_of_their_key(world, source, place):
    keys = [random.Random(number).randbytes(5) for number in range(12)]
    producer = await source.producer()
    for key in keys:
        await producer.send(topic="web", value=b"old", key=key, partition=place(key, 2))
    await producer.flush()
    await recreate(world, source)
    for key in keys:
        await producer.send(topic="web", value=b"new", key=key, partition=0)
    await producer.flush()

    await restore(world, source)

    for number in range(2):
        own = [key for key in keys if place(key, 2) == number]
        found = [(each.key, each.value) for each in await source.records("web", number)]
        assert found == [(key, value) for value in (b"old", b"new") for key in own]


async def test_keys_that_a_recreated_topic_hashed_otherwise_return_to_their_partitions(
    world, source
):
    await source.create("users", 2, key_hash="crc32")
    await world.back_up(source)
    placement = Placement(world.select(topic="users", number=1))
    keys = [b"key %d" % number for number in range(12)]

    found = [placement.partition_of(key, partition_for_key(key, 2), 2) for key in keys]

    assert found == [zlib.crc32(key) % 2 for key in keys]


async def test_records_without_a_key_stay_in_the_interim_topic_of_a_compacted_one(world):
    source = await world.start()
    await source.create("web", cleanup_policy="compact")
    await recreate(world, source, b"keyless")

    result = await restore(world, source)

    assert (result.left_out, await source.values("web")) == (1, [])
    assert await source.values(result.remaining_topic) == [b"keyless"]


async def test_erasure_of_the_topic_reaches_the_interim_topic_that_a_restore_has_left(world):
    source = await world.start()
    await source.create("web", cleanup_policy="compact")
    await recreate(world, source, b"keyless")
    remaining = (await restore(world, source)).remaining_topic

    await source.admin.erase(["web"], keys=[b"ann"])

    (status,) = await source.admin.describe_erasures()
    assert [(each.name, each.count) for each in status.topics] == [("web", 1), (remaining, 1)]


@pytest.mark.extended
async def test_running_producer_loses_and_repeats_nothing(world, source):
    await recreate(world, source)
    producer, acknowledged, is_done = await source.producer(), [], asyncio.Event()

    async def produce():
        while not is_done.is_set():
            await producer.send_and_wait("web", value := b"%d" % len(acknowledged), partition=0)
            acknowledged.append(value)

    producing = asyncio.create_task(produce())
    await eventually(lambda: acknowledged)
    await restore(world, source)
    is_done.set()
    await producing

    assert await source.values("web") == acknowledged


@pytest.mark.extended
async def test_open_transaction_is_awaited_and_may_continue(world, source):
    await recreate(world, source)
    producer = await source.producer(transactional_id="t")

    async def is_paused():
        return "restore.replaces" in await own_configs(source.admin, ConfigResource.topic("web"))

    with suppress(KeyError):
        async with producer.transaction():
            await producer.send_and_wait("web", b"aborted")
            raise KeyError
    async with producer.transaction():
        await producer.send_and_wait("web", b"a")
        restoring = asyncio.create_task(restore(world, source))
        await eventually(is_paused)
        await producer.send_and_wait("web", b"b")
    await restoring

    assert [each.value for each in await source.records("web")] == [b"a", b"b"]


@pytest.mark.extended
async def test_running_consumer_continues_at_the_restored_offset(world, source):
    await source.write("web", b"a", b"b")
    await source.admin.alter_group_offsets("billing", {WEB_0: 1})
    await recreate(world, source, b"c")
    options = {"group_id": "billing", "auto_offset_reset": "earliest"}
    async with Consumer("web", bootstrap_servers=source.address, **options) as consumer:
        assert (await consumer.getone()).value == b"c"
        reading = asyncio.create_task(consumer.getone())

        await restore(world, source)

        assert [(await reading).value, (await consumer.getone()).value] == [b"b", b"c"]
        consumer.rewind()


class Interrupting:
    """An admin client that fails after some changes, of which the last has taken effect."""

    def __init__(self, admin, changes):
        self._admin, self._left = admin, changes

    def __getattr__(self, name):
        found = getattr(self._admin, name)
        if name not in {"create_topics", "alter_configs"}:
            return found

        async def change(*arguments, **options):
            result = await found(*arguments, **options)
            self._left -= not options.get("validate_only")
            if not self._left:
                raise ConnectionError
            return result

        return change


@pytest.mark.extended
@pytest.mark.parametrize("changes", [(1,), (2,), (3,), (4,), (3, 2), (4, 1)])
async def test_restore_can_be_repeated_after_each_step(world, source, changes):
    await source.write("web", b"a")
    await recreate(world, source, b"b")
    for count in changes:
        admin = Interrupting(source.admin, count)
        with pytest.raises(ConnectionError):
            await restore_deleted(admin, world.select(topic="web"), advance=unreported)

    await restore(world, source)

    assert (await source.values("web"), await topics_of(source)) == ([b"a", b"b"], ["web"])


@pytest.mark.extended
async def test_repeated_restore_rejects_a_newer_backup_of_the_recreated_topic(world, source):
    await recreate(world, source, b"a")
    await world.back_up(source)
    with pytest.raises(ConnectionError):
        await restore_deleted(
            Interrupting(source.admin, 4), world.select(topic="web", number=1), advance=unreported
        )

    with pytest.raises(BackupError, match="specify --backup 1"):
        await restore_deleted(source.admin, world.select(topic="web"), advance=unreported)


async def test_completed_restore_is_not_repeated(world):
    source = await world.start()
    await source.create("web")
    await source.write("web", b"a")
    await recreate(world, source, b"b")
    await restore(world, source)

    with pytest.raises(BackupError, match="already restored"):
        await restore(world, source)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("created", "reason"),
    [({"partitions": 2}, "has 2 partitions"), ({"retention_ms": "-1"}, "own setting retention.ms")],
)
async def test_deliberately_created_topic_is_not_replaced(world, source, created, reason):
    await recreate(world, source, b"a", **created)

    with pytest.raises(BackupError, match=reason):
        await restore(world, source)

    await source.write("web", b"still accepted")


@pytest.mark.extended
@pytest.mark.parametrize("setting", [{"min_insync_replicas": "2"}, {"quoted_keys": "true"}])
async def test_setting_that_the_controller_adds_does_not_protect_a_topic(world, source, setting):
    await source.write("web", b"a")
    # Only a restored topic may have a minimum of two replicas on one broker.
    await recreate(world, source, restore_incomplete="true", **setting)
    await complete(source.admin, *await source.admin.describe_topics(["web"]))
    await source.write("web", b"b")

    await restore(world, source)

    assert await source.values("web") == [b"a", b"b"]


async def test_trimmed_topic_is_not_replaced(world, source):
    await recreate(world, source, b"a", b"b")
    await source.admin.delete_records({WEB_0: 1})

    with pytest.raises(BackupError, match="begins at offset 1"):
        await restore(world, source)


async def test_topic_of_another_cluster_is_not_replaced(world, source):
    await world.back_up(source)
    other = await world.start()
    await other.create("web")

    with pytest.raises(BackupError, match="no backups of this cluster"):
        await restore(world, other)


async def test_backup_of_the_recreated_topic_names_the_earlier_one(world, source):
    await recreate(world, source)
    await world.back_up(source)

    with pytest.raises(BackupError, match="specify --backup 1"):
        await restore_deleted(source.admin, world.select(topic="web"), advance=unreported)


@pytest.mark.extended
async def test_backup_does_not_keep_a_pause(world, source):
    (topic,) = await source.admin.describe_topics(["web"])
    pause = ConfigChange("restore.replaces", str(topic.topic_id))
    await source.admin.alter_configs({ConfigResource.topic("web"): [pause]})
    await world.back_up(source)

    assert await own_configs((await world.restored()).admin, ConfigResource.topic("web")) == {}


@pytest.mark.extended
async def test_offsets_are_those_of_this_topic_and_within_its_records(world, source):
    await source.create("my-web")
    await source.write("web", b"a")
    await source.admin.alter_group_offsets("ahead", {WEB_0: 5, TopicPartition("my-web", 0): 0})
    await source.admin.alter_group_offsets("deleted", {WEB_0: 1})
    await source.admin.delete_group("deleted")
    await world.back_up(source)
    selection = world.select(topic="web")
    offsets = offsets_in(selection)

    await restore_topic(source.admin, selection, "copy", advance=unreported, offsets=offsets)

    assert list(offsets) == ["ahead"]
    assert (await offsets_of(source, "ahead"))[TopicPartition("copy", 0)] == 1
