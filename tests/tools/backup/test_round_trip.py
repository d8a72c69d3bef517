"""A restored cluster or topic equals its source, and can be used."""

import asyncio
import itertools
from contextlib import nullcontext
from dataclasses import fields
from datetime import timedelta

import pytest

from ottla.client import Admin, ConfigChange, ConfigResource, Worker
from ottla.client.admin.session import session_of
from ottla.common.record.batch import RecordBatch, with_header
from ottla.common.record.builder import BatchBuilder
from ottla.model.administration import ConfigResourceType
from ottla.model.errors import (
    CorruptMessageError,
    InvalidRecordError,
    OffsetNotAvailableError,
    OffsetOutOfRangeError,
    OttlaError,
    PolicyViolationError,
    UnknownTopicIdError,
)
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage, QuotaEntity
from ottla.model.replacing import replace
from ottla.storage.chunks.batches import commit_time_ms
from ottla.tools.backup.errors import BackupError
from ottla.v1 import backups_pb2, log_pb2
from tests.broker.http.api.registry.served import avro
from tests.integration.access.secured_broker import rule
from tests.tools.backup.world import BACKUPS, eventually, now_ms

WEB = TopicPartition("web", 0)
slow = pytest.mark.slow


async def write_transactions(source):
    """Write a committed, an aborted and an open transaction to both partitions."""
    producer = await source.producer(transactional_id="shop")
    for value, end in (
        (b"committed", producer.commit_transaction),
        (b"aborted", producer.abort_transaction),
        (b"open", producer.flush),
    ):
        await producer.begin_transaction()
        for partition in (0, 1):
            await producer.send_and_wait("web", value, partition=partition)
        await end()
    return producer


async def configs_of(cluster, resource):
    (entries,) = (await cluster.admin.describe_configs([resource])).values()
    return {entry.key: entry.value for entry in entries}


@pytest.mark.extended
async def test_restored_cluster_has_the_same_batches_and_aborts_open_transactions(world, source):
    await source.write("web", b"a", b"b", key=b"k", headers=[("h", b"1")])
    await write_transactions(source)
    await source.write("web", b"after")
    await world.back_up(source)

    restored = await world.restored()

    for partition in (0, 1):
        *batches, last = await restored.batches("web", partition)
        originals = await source.batches("web", partition)
        assert [bytes(each.view) for each in batches] == [bytes(each.view) for each in originals]
        assert last.header.is_control
    assert await restored.values("web") == [b"a", b"b", b"committed", b"after"]


@pytest.mark.extended
async def test_restored_topic_has_the_committed_records_at_their_offsets(world, source):
    await source.write("web", b"deleted", b"kept")
    await source.admin.delete_records({WEB: 1})
    producer = await write_transactions(source)
    await world.back_up(source)

    await world.restore_topic(source, "web", "copy")

    for partition in (0, 1):
        assert await source.bounds("copy", partition) == await source.bounds("web", partition)
        expected = await source.records("web", partition, committed=True)
        assert await source.records("copy", partition) == expected
    await producer.send_and_wait("copy", b"next", partition=0)  # the same producer id
    await producer.commit_transaction()
    assert await source.values("copy") == [b"kept", b"committed", b"next"]


@slow
async def test_restored_cluster_has_settings_users_quotas_and_group_offsets(world):
    secured = {"authorizer_enable": "true", "super_users": "User:ANONYMOUS"}
    source = await world.start(**secured)
    await source.create("web", retention_ms="12345678")
    await source.write("web", b"a", b"b")
    await source.admin.set_password("ann", "correct horse")
    await source.admin.create_acls([rule("read topic", "web")])
    await source.admin.alter_quotas(QuotaEntity(user="ann"), {"producer_byte_rate": 1e6})
    await source.admin.alter_group_offsets("billing", {WEB: 1})
    changes = {
        ConfigResource(ConfigResourceType.BROKER, ""): [ConfigChange("log.retention.ms", "-1")],
        ConfigResource(ConfigResourceType.GROUP, "billing"): [
            ConfigChange("consumer.session.timeout.ms", "50000")
        ],
    }
    await source.admin.alter_configs(changes)
    await world.back_up(source)

    restored = await world.restored(secured)

    for resource in (*changes, ConfigResource.topic("web")):
        assert await configs_of(restored, resource) == await configs_of(source, resource)
    assert await restored.admin.list_quotas() == await source.admin.list_quotas() != {}
    assert await restored.admin.list_acls() == await source.admin.list_acls() != []
    assert (await restored.admin.group_offsets("billing"))[WEB].offset == 1
    async with Admin(restored.address, username="ann", password="correct horse") as ann:
        assert await ann.list_topics() == ["web"]


@slow
async def test_restored_schemas_keep_their_ids_and_versions(world, source):
    for subject, schema in (("old", avro("x")), ("web", avro("a")), ("web", avro("a", "b?"))):
        await source.registry.register(subject, schema)
    await source.registry.ok("DELETE", "/subjects/old")
    await source.registry.ok("PUT", "/config/web", {"compatibility": "FULL"})
    await world.back_up(source)

    restored = await world.restored()

    for path in ("/schemas?deleted=true", "/subjects", "/subjects/web/versions/2", "/config/web"):
        assert await restored.registry.ok("GET", path) == await source.registry.ok("GET", path)


@slow
async def test_schema_id_from_after_the_backup_is_not_reused(world, source):
    await world.back_up(source)
    later = await source.registry.register("web", avro("a"))

    restored = await world.restored()

    assert await restored.registry.register("new", avro("z")) > later
    assert await restored.registry.code("GET", f"/schemas/ids/{later}") == 40403


def test_every_part_of_the_metadata_is_either_restored_or_left_out_on_purpose():
    restored = {
        *("topics", "topic_names", "broker_configs", "group_configs", "client_quotas", "acls"),
        *("user_credentials", "data_protection", "registry", "erasures", "metadata_level"),
        "external_copies",
    }
    of_the_source = {
        *("cluster_id", "metadata_offset", "controller_id", "controller_epoch", "brokers"),
        *("voters", "voter_ids", "move_goals", "archive", "deleted_topics", "server_plan"),
    }

    assert {field.name for field in fields(ClusterImage)} <= restored | of_the_source


@slow
async def test_restored_queue_continues_at_its_position(world, source):
    await source.admin.create_queue("jobs", partitions=1)
    await source.write("jobs", b"done", b"waiting")
    await source.admin.reset_queue("jobs", {TopicPartition("jobs", 0): 1})
    await world.back_up(source)

    restored = await world.restored()

    (partition,) = (await restored.admin.describe_queue("jobs")).partitions
    assert partition.start_offset == 1


@slow
async def test_restored_queue_delivers_exactly_the_records_that_were_not_acknowledged(
    world, source
):
    await source.admin.create_queue("jobs", partitions=1)
    await source.write("jobs", b"done", b"held", b"done too")
    released, seen = asyncio.Event(), []

    async def hold(value):
        if value == b"held":
            await released.wait()

    async def note(value):
        seen.append(value)

    async def stands_at(cluster, start_offset, *, locked):
        (found,) = (await cluster.admin.describe_queue("jobs")).partitions
        return (found.start_offset, found.locked, found.waiting) == (start_offset, locked, 0)

    async with Worker("jobs", hold, bootstrap_servers=source.address, slots=3):
        await eventually(lambda: stands_at(source, 1, locked=1))
        await world.back_up(source)
        released.set()

    restored = await world.restored()
    async with Worker("jobs", note, bootstrap_servers=restored.address):
        await eventually(lambda: stands_at(restored, 3, locked=0))
    assert seen == [b"held"]


@slow
async def test_pending_scheduled_record_is_delivered_by_the_restored_cluster(world, source):
    producer = await source.producer()
    await producer.send_and_wait("web", b"later", partition=0, delay=timedelta(seconds=3))
    await world.back_up(source)

    restored = await world.restored()

    await eventually(lambda: restored.values("web"))
    assert await restored.values("web") == [b"later"]


def numbered(producer_id, sequence, value):
    builder = BatchBuilder(producer_id=producer_id, producer_epoch=0, base_sequence=sequence)
    builder.append(key=None, value=value, timestamp_ms=now_ms())
    return bytes(builder.build())


async def produce(cluster, batch):
    part = log_pb2.PartitionRecords(topic="web", batches=batch)
    request = log_pb2.ProduceRequest(acks=-1, partitions=[part])
    response = await session_of(cluster.admin).call_any(lambda each: each.log.Produce, request)
    return response.partitions[0].base_offset


async def new_producer_id(cluster):
    request = log_pb2.InitProducerIdRequest()
    call = session_of(cluster.admin).call_any
    return (await call(lambda each: each.log.InitProducerId, request)).producer_id


@slow
async def test_idempotent_producer_goes_on_without_duplicates(world, source):
    producer_id = await new_producer_id(source)
    first = numbered(producer_id, 0, b"first")
    await produce(source, first)
    await world.back_up(source)
    restored = await world.restored()
    await restored.bounds("web")

    offsets = [await produce(restored, each) for each in (first, numbered(producer_id, 1, b"2"))]

    assert offsets == [0, 1]
    assert await new_producer_id(restored) > await new_producer_id(source)


@slow
async def test_transactional_id_is_usable_after_a_restore(world, source):
    await write_transactions(source)
    await world.back_up(source)
    restored = await world.restored()

    producer = await restored.producer(transactional_id="shop")
    async with producer.transaction():
        await producer.send("web", b"new", partition=0)

    assert await restored.values("web") == [b"committed", b"new"]


@slow
async def test_markers_of_a_transaction_have_one_time_in_all_partitions(source):
    await source.create("stamped", message_timestamp_type="LogAppendTime")
    await source.create("wide", 40)
    partitions = [("stamped", 0), *(("wide", number) for number in range(40))]
    producer = await source.producer(transactional_id="shop")
    async with producer.transaction():
        for topic, partition in partitions:
            await producer.send(topic, b"1", partition=partition)

    markers = [(await source.batches(*each))[-1] for each in partitions]

    assert len({commit_time_ms(each) for each in markers}) == 1


@slow
async def test_backups_under_load_have_every_acknowledged_transaction_whole(world, source):
    acknowledged = []

    async def transact(name):
        producer = await source.producer(transactional_id=name)
        for number in itertools.count():
            value = f"{name}{number}".encode()
            async with producer.transaction():
                for partition in (0, 1):
                    await producer.send_and_wait("web", value, partition=partition)
            acknowledged.append(value)
            if is_done:
                return

    async def has_begun():
        return len(acknowledged) > 5

    is_done, expected = False, {}
    async with asyncio.TaskGroup() as load:
        for name in "abc":
            load.create_task(transact(name))
        await eventually(has_begun)
        for number in range(1, 7):
            expected[number] = set(acknowledged)
            await world.back_up(source)
        is_done = True

    for number, values in expected.items():
        await world.restore_topic(source, "web", f"copy{number}", number=number)
        first, second = [set(await source.values(f"copy{number}", each)) for each in (0, 1)]
        assert first == second >= values


@slow
async def test_cluster_and_topic_are_restored_up_to_a_point_in_time(world, source):
    time_ms = now_ms() - 60_000
    for age_ms in (2, 1, 0, -1):
        await source.write("web", b"%d" % age_ms, timestamp_ms=time_ms - age_ms)
    await source.admin.alter_group_offsets("billing", {WEB: 4})
    await world.back_up(source)

    restored = await world.restored(until_ms=time_ms)
    await world.restore_topic(source, "web", "copy", until_ms=time_ms)

    assert await restored.values("web") == await source.values("copy") == [b"2", b"1", b"0"]
    assert await restored.bounds("web") == await source.bounds("copy") == range(3)
    assert await restored.admin.group_offsets("billing") == {}


@slow
async def test_emptied_partition_keeps_its_offsets(world, source):
    await source.write("web", b"a", b"b")
    await source.admin.delete_records({WEB: -1})
    await world.back_up(source)

    restored = await world.restored()
    await world.restore_topic(source, "web", "copy")

    for bounds in (await restored.bounds("web"), await source.bounds("copy")):
        assert (bounds.start, bounds.stop) == (2, 2)


@slow
async def test_restored_topic_keeps_its_settings_and_log_append_times(world, source):
    await source.create("stamped", message_timestamp_type="LogAppendTime")
    await source.write("stamped", b"a")
    await world.back_up(source)

    await world.restore_topic(source, "stamped", "copy", configs={"retention.ms": "-1"})

    assert await source.contents("copy") == await source.contents("stamped")
    original = await configs_of(source, ConfigResource.topic("stamped"))
    restored = await configs_of(source, ConfigResource.topic("copy"))
    assert restored.pop("restore.source")
    assert restored == original | {"retention.ms": "-1"}


@slow
async def test_existing_topic_is_neither_overwritten_nor_deleted(world, source):
    await world.back_up(source)
    await source.write("web", b"new")

    with pytest.raises(BackupError, match="already exists"):
        await world.restore_topic(source, "web", "web")

    assert await source.values("web") == [b"new"]


@slow
async def test_cancelled_restore_deletes_its_topic(world, source):
    await source.write("web", b"a")
    await world.back_up(source)

    restoring = asyncio.create_task(
        world.restore_topic(source, "web", "copy", advance=lambda *_: restoring.cancel())
    )
    await asyncio.wait([restoring])

    assert restoring.cancelled()
    assert await source.admin.list_topics() == ["web"]


@slow
async def test_incomplete_topic_serves_no_clients_and_is_not_backed_up(world, source):
    await source.create("copy", restore_incomplete="true")

    with pytest.raises(PolicyViolationError, match="restore of topic 'copy' is incomplete"):
        await (await source.producer()).send_and_wait("copy", b"a")
    with pytest.raises(OffsetNotAvailableError, match="restore of topic 'copy' is incomplete"):
        await source.fetch("copy", 0, 0)
    assert (await world.back_up(source)).left_out == ["copy"]


def at(offset, producer_id=-1):
    batch = RecordBatch.at(numbered(1, 0, b"a"))
    header = replace(batch.header, base_offset=offset, producer_id=producer_id)
    return bytes(with_header(header, batch.records).view)


async def restore_batches(cluster, topic, batches, topic_id=None):
    (described,) = await cluster.admin.describe_topics([topic])
    request = backups_pb2.RestoreBatchesRequest(
        topic=topic, topic_id=topic_id or described.topic_id.bytes, batches=batches
    )
    await session_of(cluster.admin).call_one(0, lambda b: b.backups.RestoreBatches, request)


@slow
async def test_retried_batches_are_restored_once(source):
    await source.create("copy", restore_incomplete="true")

    for batches in (at(0), at(0), at(0) + at(1)):
        await restore_batches(source, "copy", batches)

    assert await source.bounds("copy") == range(2)


@slow
@pytest.mark.parametrize(
    ("topic", "batches", "topic_id", "error"),
    [
        ("web", at(0), None, PolicyViolationError),
        ("copy", at(0), bytes(16), UnknownTopicIdError),
        ("copy", at(1), None, OffsetOutOfRangeError),
        ("copy", at(0) + at(2), None, InvalidRecordError),
        ("copy", at(0, producer_id=7), None, InvalidRecordError),
        ("copy", b"", None, InvalidRecordError),
        ("copy", at(0)[:-1] + b"?", None, CorruptMessageError),
    ],
    ids=["in use", "other id", "hole before", "hole within", "producer", "nothing", "checksum"],
)
async def test_invalid_restore_request_appends_nothing(source, topic, batches, topic_id, error):
    await source.create("copy", restore_incomplete="true")

    with pytest.raises(error):
        await restore_batches(source, topic, batches, topic_id)

    assert not await source.bounds(topic)


@slow
@pytest.mark.parametrize(
    ("rights", "missing"),
    [
        (["read topic"], "may not alter the cluster"),
        (["alter cluster"], "may not describe the topic web"),
        (["alter cluster", "describe topic"], "may not read the topic web"),
        (["alter cluster", "read topic"], None),
    ],
)
async def test_backup_needs_alter_on_the_cluster_and_read_on_all_topics(world, rights, missing):
    source = await world.start(authorizer_enable="true", super_users="User:ANONYMOUS")
    await source.create("web")
    await source.write("web", b"a")
    await source.admin.set_password("ann", "correct horse")
    await source.admin.create_acls([rule(right, "web") for right in rights])

    async with Admin(source.address, username="ann", password="correct horse") as source.admin:
        with pytest.raises(OttlaError, match=missing) if missing else nullcontext():
            await world.back_up(source)

    assert world.disk.exists(BACKUPS / "000001.manifest") == (missing is None)
