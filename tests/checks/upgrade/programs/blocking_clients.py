"""Use every method of the clients without an event loop, against three brokers.

python blocking_clients.py GRPC
"""

import sys

from ottla.client import (
    EARLIEST,
    ConfigChange,
    ConfigResource,
    NewTopic,
    OffsetAndMetadata,
    TopicPartition,
)
from ottla.client.blocking import Admin, Consumer, DeliveryHandle, Producer, RebalanceListener

P0 = TopicPartition("blocks", 0)
TIME_MS = 1_700_000_000_000


def fails(work, *arguments, **named):
    try:
        work(*arguments, **named)
    except Exception as error:
        return error
    raise AssertionError("no error")


def administer(admin):
    admin.create_topics([NewTopic("blocks", 1, 3)], validate_only=False, timeout_ms=60_000)
    admin.create_partitions({"blocks": 2}, validate_only=False)
    assert "blocks" in admin.list_topics(include_internal=False)
    (topic,) = admin.describe_topics(["blocks"], include_internal=False)
    resource = ConfigResource.topic("blocks")
    changes = {resource: [ConfigChange("retention.ms", "-1")]}
    admin.alter_configs(changes, validate_only=False)
    assert admin.describe_configs([resource], keys=["retention.ms"])[resource][0].value == "-1"
    assert len(admin.describe_cluster().brokers) == 3
    assert admin.describe_broker(broker_id=1).broker_id == 1
    assert admin.describe_quorum(broker_id=1).term > 0
    assert next(iter(admin.watch_metadata(["blocks"]))).topics[0].name == "blocks"
    admin.plan_rebalancing(draining=[1])
    admin.reassign({P0: list(reversed(topic.partitions[0].replicas))})
    admin.elect_leaders(partitions=None, unclean=False)
    admin.set_draining(1, draining=True)
    admin.set_draining(1, draining=False)
    fails(admin.unregister_broker, 0)
    fails(admin.readmit_voter, 99, b"d" * 16)


def produce(servers):
    with Producer(
        bootstrap_servers=servers,
        acks="all",
        compression_type="zstd",
        linger_ms=1,
        batch_size=16_384,
        buffer_memory=1_000_000,
        max_block_ms=60_000,
        max_request_size=500_000,
        delivery_timeout_ms=120_000,
        enable_idempotence=True,
        partitioner=None,
        key_serializer=None,
        value_serializer=None,
        allow_auto_create_topics=True,
        client_id="blocking",
        request_timeout_ms=60_000,
        connect_timeout_ms=60_000,
        retry_backoff_ms=50,
        retry_backoff_max_ms=500,
        metadata_max_age_ms=60_000,
        security_protocol=None,
        ssl_ca_location=None,
        ssl_certificate_location=None,
        ssl_key_location=None,
    ) as producer:
        assert producer.partitions_for("blocks") == {0, 1}
        handle = producer.send(
            "blocks", b"0", key=b"k", headers=[("h", b"1")], partition=0, timestamp_ms=TIME_MS
        )
        called = []
        handle.add_done_callback(called.append)
        assert isinstance(handle, DeliveryHandle) and handle.topic_partition == P0
        assert handle.result(timeout_s=60).offset == 0 == handle.get(timeout_s=60).offset
        assert handle.done() and handle.exception(timeout_s=60) is None
        place = producer.send_and_wait(
            "blocks", b"1", key=None, headers=(), partition=0, timestamp_ms=TIME_MS + 1
        )
        assert place.offset == 1
        producer.flush()
        assert producer.statistics() is not None
    producer = Producer(servers)
    producer.start()
    producer.stop()
    producer.close()


class Listener(RebalanceListener):
    def __init__(self):
        self.assigned, self.revoked = set(), set()

    def on_partitions_assigned(self, partitions):
        self.assigned |= set(partitions)

    def on_partitions_revoked(self, partitions):
        self.revoked |= set(partitions)

    def on_partitions_lost(self, partitions):
        raise AssertionError(partitions)


def consume(servers):
    with Consumer(
        bootstrap_servers=servers,
        auto_offset_reset="earliest",
        fetch_min_bytes=1,
        fetch_max_bytes=1_000_000,
        fetch_max_wait_ms=100,
        max_partition_fetch_bytes=100_000,
        max_poll_records=100,
        prefetch_bytes=1_000_000,
        check_crcs=True,
        client_rack=None,
        key_deserializer=None,
        value_deserializer=None,
        allow_auto_create_topics=False,
    ) as consumer:
        consumer.assign([P0])
        assert consumer.assignment() == {P0}
        assert consumer.getone().value == b"0"
        assert consumer.position(P0) == 1 and consumer.positions() == {P0: 1}
        assert consumer.highwater(P0) == 2 and consumer.lag() == {P0: 1}
        consumer.pause(P0)
        assert consumer.paused() == {P0}
        assert consumer.getmany(timeout_ms=10, max_records=1) == {}
        consumer.resume(P0)
        consumer.seek(P0, 1)
        assert next(iter(consumer)).value == b"1"
        consumer.seek_to_beginning(P0)
        assert next(iter(consumer.batches()))[0].value == b"0"
        consumer.seek_to_end(P0)
        assert consumer.beginning_offsets([P0]) == {P0: 0}
        assert consumer.end_offsets([P0]) == {P0: 2}
        assert consumer.offsets_for_times({P0: TIME_MS + 1})[P0].offset == 1
        assert consumer.partitions_for_topic("blocks") == {0, 1}
    listener = Listener()
    consumer = Consumer(
        bootstrap_servers=servers,
        group_id="blocked",
        group_instance_id="one",
        group_assignor="uniform",
        enable_auto_commit=False,
        auto_commit_interval_ms=1_000,
        max_poll_interval_ms=300_000,
        auto_offset_reset="earliest",
    )
    consumer.subscribe("blocks", pattern="", listener=listener)
    consumer.start()
    assert consumer.getone().value == b"0"
    assert P0 in listener.assigned
    consumer.commit()
    consumer.commit({P0: OffsetAndMetadata(2)})
    assert consumer.committed([P0])[P0].offset == 2
    consumer.stop()
    consumer.close()
    assert P0 in listener.revoked


def finish(admin):
    assert "blocked" in [group.group_id for group in admin.list_groups(states=(), types=())]
    assert admin.describe_group("blocked").type == "consumer"
    assert admin.group_offsets("blocked", [P0])[P0].offset == 2
    admin.alter_group_offsets("by-hand", {P0: 1})
    admin.delete_group_offsets("by-hand", [P0])
    admin.alter_group_offsets("by-hand", {P0: 1})
    admin.delete_group("by-hand")
    assert admin.list_offsets({P0: EARLIEST})[P0].offset == 0
    assert admin.delete_records({P0: 1}) == {P0: 1}
    admin.delete_topics(["blocks"])


def main(servers):
    with Admin(servers) as admin:
        administer(admin)
        produce(servers)
        consume(servers)
        finish(admin)
    admin = Admin(bootstrap_servers=servers)
    admin.start()
    admin.stop()
    admin.close()


if __name__ == "__main__":
    main(sys.argv[1])
    print("done")
