"""Use every public name of ottla.client, every method and every option, against three brokers.

    python asyncio_clients.py GRPC

GRPC has the addresses of all brokers, with commas between them.
"""

import asyncio
import sys
import time
from collections.abc import Mapping

import ottla.client
from ottla.client import (
    EARLIEST,
    LATEST,
    MAX_TIMESTAMP,
    AccessDeniedError,
    Admin,
    BrokerAddress,
    BrokerDescription,
    BrokerUnavailableError,
    BufferFullError,
    ClientClosedError,
    ClusterDescription,
    ConfigChange,
    ConfigEntry,
    ConfigOperation,
    ConfigResource,
    ConfigResourceType,
    ConfigSource,
    Consumer,
    ConsumerRecord,
    CreatedTopic,
    DeliveryTimeoutError,
    DeserializationError,
    GroupDescription,
    GroupListing,
    GroupMemberDescription,
    HostedPartition,
    LogDirectory,
    LogTruncatedError,
    MetadataChange,
    NewTopic,
    NoBrokersAvailableError,
    NoOffsetError,
    OffsetAndMetadata,
    OffsetAndTimestamp,
    OffsetFound,
    PartialFailureError,
    PartitionDescription,
    PlannedMove,
    Producer,
    QuorumDescription,
    QuorumNode,
    RebalanceListener,
    RebalanceListenerError,
    RecordHandle,
    RecordMetadata,
    TopicDescription,
    TopicNotLoadedError,
    TopicPartition,
)

P0, P1 = TopicPartition("web", 0), TopicPartition("web", 1)
TIME_MS = 1_700_000_000_000

ERRORS = (
    AccessDeniedError,
    BrokerUnavailableError,
    BufferFullError,
    ClientClosedError,
    DeliveryTimeoutError,
    DeserializationError,
    LogTruncatedError,
    NoBrokersAvailableError,
    NoOffsetError,
    PartialFailureError,
    RebalanceListenerError,
    TopicNotLoadedError,
)

CONNECTION = {
    "client_id": "program",
    "request_timeout_ms": 60_000,
    "connect_timeout_ms": 60_000,
    "retry_backoff_ms": 50,
    "retry_backoff_max_ms": 1_000,
    "metadata_max_age_ms": 60_000,
    "security_protocol": "PLAINTEXT",
    "ssl_ca_location": None,
    "ssl_certificate_location": None,
    "ssl_key_location": None,
}


async def fails(error, work):
    """See that something raises."""
    try:
        await work
    except error as raised:
        return raised
    raise AssertionError(f"no {error.__name__}")


# --- Producing --------------------------------------------------------------------------


async def produce(servers):
    async with Producer(
        bootstrap_servers=servers,
        acks="all",
        compression_type="lz4",
        linger_ms=1,
        batch_size=16_384,
        buffer_memory=1_000_000,
        max_block_ms=30_000,
        max_request_size=500_000,
        delivery_timeout_ms=120_000,
        enable_idempotence=True,
        partitioner=None,
        key_serializer=str.encode,
        value_serializer=str.encode,
        allow_auto_create_topics=False,
        **CONNECTION,
    ) as producer:
        assert await producer.partitions_for("web") == {0, 1}
        handle = await producer.send(
            "web",
            "0",
            key="k",
            headers=[("h", b"1"), ("n", None)],
            partition=0,
            timestamp_ms=TIME_MS,
        )
        called = []
        handle.add_done_callback(called.append)
        assert isinstance(handle, RecordHandle)
        assert handle.topic_partition == P0
        place = await handle
        assert isinstance(place, RecordMetadata)
        assert (place.topic, place.partition, place.offset) == ("web", 0, 0)
        assert (place.timestamp_ms, place.topic_partition) == (TIME_MS, P0)
        assert handle.done() and handle.exception() is None and handle.result() == place
        await asyncio.sleep(0)
        assert called == [handle]
        handle = producer.send_nowait(
            "web", "1", key="k", headers=(), partition=0, timestamp_ms=TIME_MS + 1
        )
        await producer.wait_for_space()
        await producer.flush()
        assert handle.result().offset == 1
        place = await producer.send_and_wait(
            "web", "2", key="k", headers=(), partition=0, timestamp_ms=TIME_MS + 2
        )
        assert place.offset == 2
        assert producer.statistics() is not None
        try:
            producer.send_nowait("never-used", "x")
        except TopicNotLoadedError:
            pass
        else:
            raise AssertionError("a topic that was not loaded")
    producer = Producer(servers, acks=1, enable_idempotence=False)
    await fails(ClientClosedError, producer.flush())
    await producer.start()
    await producer.send_and_wait("web", b"10", partition=1)
    await producer.stop()
    await fails(ClientClosedError, producer.send("web", b"late"))


# --- Consuming --------------------------------------------------------------------------


async def read_assigned(servers):
    async with Consumer(
        bootstrap_servers=servers,
        auto_offset_reset="none",
        fetch_min_bytes=1,
        fetch_max_bytes=1_000_000,
        fetch_max_wait_ms=100,
        max_partition_fetch_bytes=100_000,
        max_poll_records=100,
        prefetch_bytes=1_000_000,
        check_crcs=True,
        client_rack="hall",
        key_deserializer=bytes.decode,
        value_deserializer=bytes.decode,
        allow_auto_create_topics=False,
        **CONNECTION,
    ) as consumer:
        assert await consumer.partitions_for_topic("web") == {0, 1}
        assert await consumer.beginning_offsets([P0]) == {P0: 0}
        assert await consumer.end_offsets([P0, P1]) == {P0: 3, P1: 1}
        found = await consumer.offsets_for_times({P0: TIME_MS + 1, P1: 2**50})
        assert found[P1] is None and isinstance(found[P0], OffsetAndTimestamp)
        assert (found[P0].offset, found[P0].timestamp_ms) == (1, TIME_MS + 1)
        consumer.assign([P0])
        assert consumer.assignment() == {P0}
        await consumer.seek_to_beginning(P0)
        record = await consumer.getone()
        assert isinstance(record, ConsumerRecord)
        assert (record.topic, record.partition, record.offset) == ("web", 0, 0)
        assert (record.key, record.value) == ("k", "0")
        assert list(record.headers) == [("h", b"1"), ("n", None)]
        assert (record.topic_partition, record.timestamp_ms) == (P0, TIME_MS)
        assert record.timestamp is not None and record.timestamp_type is not None
        assert consumer.highwater(P0) == 3
        assert await consumer.position(P0) == 1 and consumer.positions() == {P0: 1}
        assert await consumer.lag() == {P0: 2}
        consumer.pause(P0)
        assert consumer.paused() == {P0}
        assert await consumer.getmany(timeout_ms=50, max_records=1) == {}
        consumer.resume(P0)
        consumer.seek(P0, 2)
        (records,) = (await consumer.getmany(timeout_ms=30_000, max_records=10)).values()
        assert [each.value for each in records] == ["2"]
        await consumer.seek_to_end()
        assert await consumer.position(P0) == 3
        consumer.seek(P0, 0)
        async for batch in consumer.batches():
            assert batch[0].offset == 0
            break
        consumer.seek(P0, 1)
        async for record in consumer:
            assert record.offset == 1
            break


class Listener(RebalanceListener):
    def __init__(self):
        self.told = []

    async def on_partitions_assigned(self, partitions):
        self.told.append(("assigned", set(partitions)))

    async def on_partitions_revoked(self, partitions):
        self.told.append(("revoked", set(partitions)))

    async def on_partitions_lost(self, partitions):
        self.told.append(("lost", set(partitions)))


async def read_in_group(servers, admin):
    listener = Listener()
    consumer = Consumer(
        bootstrap_servers=servers,
        group_id="readers",
        group_instance_id="first",
        group_assignor="range",
        enable_auto_commit=False,
        auto_commit_interval_ms=1_000,
        max_poll_interval_ms=300_000,
        auto_offset_reset="earliest",
    )
    consumer.subscribe("web", pattern="we.", listener=listener)
    await consumer.start()
    await consumer.getone()
    assert ("assigned", {P0, P1}) in listener.told
    await consumer.commit()
    await consumer.commit({P0: 2, P1: OffsetAndMetadata(1, leader_epoch=0, metadata="noted")})
    committed = await consumer.committed([P0, P1])
    assert (committed[P0].offset, committed[P1].metadata) == (2, "noted")
    assert committed[P1].leader_epoch in (0, None)
    group = await admin.describe_group("readers")
    assert isinstance(group, GroupDescription)
    assert (group.group_id, group.type, group.assignor) == ("readers", "consumer", "range")
    assert group.state and group.epoch > 0 and group.coordinator_id >= 0
    assert group.protocol_type is not None
    (member,) = group.members
    assert isinstance(member, GroupMemberDescription)
    assert member.instance_id == "first" and member.member_id and member.client_id
    assert member.client_host is not None and member.rack is not None
    assert member.member_epoch > 0 and list(member.topics) == ["web"] and member.pattern == "we."
    assert member.assignment == {P0, P1} and member.target is not None
    (listing,) = await admin.list_groups(states=["Stable"], types=["consumer"])
    assert isinstance(listing, GroupListing)
    assert (listing.group_id, listing.type, listing.state) == ("readers", "consumer", "Stable")
    assert listing.protocol_type is not None
    await consumer.stop()


# --- Administration ---------------------------------------------------------------------


async def make_topics(admin):
    (created,) = await admin.create_topics(
        [NewTopic("web", partitions=1, replication_factor=3, configs={"retention.ms": "-1"})],
        validate_only=False,
        timeout_ms=60_000,
    )
    assert isinstance(created, CreatedTopic)
    assert (created.name, created.partitions, created.replication_factor) == ("web", 1, 3)
    await admin.create_partitions({"web": 2}, validate_only=False)
    assert await admin.list_topics(include_internal=False) == ["web"]
    error = await fails(
        PartialFailureError,
        admin.create_topics([NewTopic("web"), NewTopic("more", 1, 1)]),
    )
    assert set(error.errors) == {"web"} and len(error.results) == 1
    (topic,) = await admin.describe_topics(["web"], include_internal=True)
    assert isinstance(topic, TopicDescription)
    assert (topic.name, topic.is_internal, topic.topic_id) == ("web", False, created.topic_id)
    part = topic.partitions[0]
    assert isinstance(part, PartitionDescription)
    assert part.partition == 0 and part.leader in part.replicas and part.leader_epoch >= 0
    assert len(part.replicas) == 3 and set(part.in_sync_replicas) <= set(part.replicas)
    assert (part.eligible_leader_replicas, part.adding_replicas, part.removing_replicas) == (
        (),
        (),
        (),
    )
    assert None not in (part.log_start_offset, part.high_watermark, part.size_bytes)


async def change_settings(admin):
    resource = ConfigResource.topic("web")
    assert resource == ConfigResource(ConfigResourceType.TOPIC, "web")
    assert ConfigResource.broker(0).type is ConfigResourceType.BROKER
    assert ConfigResource.broker(0).name == "0" and ConfigResource.all_brokers().name == ""
    await admin.alter_configs(
        {
            resource: [
                ConfigChange("cleanup.policy", "compact", operation=ConfigOperation.APPEND),
                ConfigChange("retention.ms", "5000000"),
            ]
        },
        validate_only=False,
    )
    await admin.alter_configs(
        {resource: [ConfigChange("cleanup.policy", "compact", ConfigOperation.SUBTRACT)]}
    )
    await admin.alter_configs(
        {resource: [ConfigChange("cleanup.policy", operation=ConfigOperation.DELETE)]}
    )
    assert ConfigOperation.SET is not None
    (entry,) = (await admin.describe_configs([resource], keys=["retention.ms"]))[resource]
    assert isinstance(entry, ConfigEntry)
    assert (entry.key, entry.value) == ("retention.ms", "5000000")
    assert entry.source is ConfigSource.DYNAMIC_TOPIC_CONFIG
    assert entry.default_value and entry.documentation
    assert not entry.is_read_only and not entry.is_sensitive
    for source in (
        "DEFAULT_CONFIG",
        "DYNAMIC_BROKER_CONFIG",
        "DYNAMIC_DEFAULT_BROKER_CONFIG",
        "STATIC_BROKER_CONFIG",
        "UNKNOWN",
    ):
        assert ConfigSource[source]


async def look_at_cluster(admin):
    cluster = await admin.describe_cluster()
    assert isinstance(cluster, ClusterDescription)
    assert cluster.cluster_id and cluster.controller_id >= 0 and cluster.metadata_offset > 0
    assert cluster.topics >= 2 and cluster.partitions >= 3
    assert cluster.offline_partitions == 0 and cluster.under_replicated_partitions >= 0
    broker = cluster.brokers[0]
    assert isinstance(broker, BrokerAddress)
    assert broker.broker_id == 0 and broker.address.port and broker.rack is not None
    assert not (broker.is_fenced or broker.is_shutting_down or broker.is_draining)
    described = await admin.describe_broker(0)
    assert isinstance(described, BrokerDescription)
    assert described.broker_id == 0 and described.version
    assert 0 < described.started_at_ms <= time.time() * 1000 + 60_000
    (directory,) = described.log_directories
    assert isinstance(directory, LogDirectory)
    assert directory.path and directory.error is None
    assert 0 < directory.usable_bytes <= directory.total_bytes
    hosted = next(each for each in directory.partitions if each.topic_partition == P0)
    assert isinstance(hosted, HostedPartition)
    assert hosted.log_start_offset <= hosted.high_watermark <= hosted.log_end_offset
    assert hosted.durable_end_offset <= hosted.log_end_offset
    assert hosted.segments >= 1 and hosted.size_bytes >= 0
    quorum = await admin.describe_quorum(0)
    assert isinstance(quorum, QuorumDescription)
    assert quorum.leader_id >= 0 and quorum.term > 0 and quorum.applied_index > 0
    node = quorum.nodes[0]
    assert isinstance(node, QuorumNode)
    assert node.is_voter and node.broker_id >= 0 and node.is_connected in (True, False)
    assert node.offered_directory_id is None


async def watch(admin):
    changes = admin.watch_metadata(["web"])
    change = await anext(changes)
    assert isinstance(change, MetadataChange)
    assert change.cluster_id and change.controller_id >= 0 and len(change.brokers) == 3
    assert [topic.name for topic in change.topics] == ["web"]
    assert change.deleted_topics == () and change.metadata_offset > 0
    await changes.aclose()


async def move(admin):
    moves = await admin.plan_rebalancing(draining=[2])
    assert all(isinstance(each, PlannedMove) for each in moves)
    for each in moves:
        assert each.topic_partition and each.replicas_before != each.replicas
    (topic,) = await admin.describe_topics(["more"])
    (home,) = topic.partitions[0].replicas
    place = TopicPartition("more", 0)
    await admin.reassign({place: [(home + 1) % 3]})
    async with asyncio.timeout(60):
        while (await admin.describe_topics(["more"]))[0].partitions[0].replicas != (
            (home + 1) % 3,
        ):
            await asyncio.sleep(0.05)
    assert isinstance(await admin.elect_leaders(None, unclean=False), list)
    await admin.set_draining(2, draining=True)
    await admin.set_draining(2, draining=False)
    for refused in (admin.unregister_broker(0), admin.readmit_voter(99, b"d" * 16)):
        error = await fails(Exception, refused)
        assert error.name and error.status and error.retriable is False
        assert isinstance(error.code, int) and error.refreshes_metadata is False


async def offsets_and_ends(admin):
    found = await admin.list_offsets({P0: EARLIEST, P1: LATEST})
    assert all(isinstance(each, OffsetFound) for each in found.values())
    assert (found[P0].offset, found[P1].offset) == (0, 1)
    newest = (await admin.list_offsets({P0: MAX_TIMESTAMP}))[P0]
    assert (newest.offset, newest.timestamp_ms) == (2, TIME_MS + 2)
    await admin.alter_group_offsets("by-hand", {P0: 1, P1: OffsetAndMetadata(1)})
    assert (await admin.group_offsets("by-hand", [P0]))[P0].offset == 1
    await admin.delete_group_offsets("by-hand", [P0])
    assert P0 not in await admin.group_offsets("by-hand")
    await admin.delete_group("by-hand")
    assert await admin.delete_records({P0: 1}) == {P0: 1}
    await admin.delete_topics(["web", "more"])


async def main(servers):
    assert isinstance(CONNECTION, Mapping)
    async with Admin(servers, **CONNECTION) as admin:
        await make_topics(admin)
        await change_settings(admin)
        await produce(servers)
        await read_assigned(servers)
        await read_in_group(servers, admin)
        await look_at_cluster(admin)
        await watch(admin)
        await move(admin)
        await offsets_and_ends(admin)
    admin = Admin(bootstrap_servers=servers)
    await admin.start()
    await admin.stop()
    await fails(ClientClosedError, admin.list_topics())
    await fails(NoBrokersAvailableError, Admin("127.0.0.1:1", connect_timeout_ms=100).start())
    for error in ERRORS:
        assert issubclass(error, Exception) and error.name and error.status
        assert isinstance(error.code, int)
        assert error.retriable in (True, False) and error.refreshes_metadata in (True, False)
    failed = DeserializationError("m", topic_partition=P0, offset=1)
    assert (failed.topic_partition, failed.offset) == (P0, 1)
    failed = LogTruncatedError("m", topic_partition=P0, offset=1)
    assert (failed.topic_partition, failed.offset) == (P0, 1)
    assert P0.topic == "web" and P0.partition == 0
    assert set(dir(ottla.client)) >= {"Admin", "Consumer", "Producer"}


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
    print("done")
