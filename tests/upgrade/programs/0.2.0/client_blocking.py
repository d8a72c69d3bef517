"""Use what 0.2.0 added to the blocking clients, and to the test kit."""

import os

from ottla.client import NewTopic, TopicPartition
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.model.acls import Acl, AclFilter, Operation, PatternType, Permission, ResourceType
from ottla.model.errors import OttlaError
from ottla.model.image import QuotaEntity
from ottla.testing.sandbox import OttlaCluster

from harness import WITH_RULES, broker, raises

IN = TopicPartition("in", 0)


def transactions(servers, admin):
    reading = {"bootstrap_servers": servers, "auto_offset_reset": "earliest"}
    with (
        Producer(servers, transactional_id="copy", transaction_timeout_ms=50_000) as producer,
        Consumer("in", group_id="copy", isolation_level="read_committed", **reading) as consumer,
    ):
        with raises(KeyError), producer.transaction():
            producer.send_and_wait("in", b"aborted")
            raise KeyError
        with producer.transaction():
            producer.send("in", b"order")
        for end in (producer.abort_transaction, producer.commit_transaction):
            record = consumer.getone()
            assert record.value == b"order"
            producer.begin_transaction()
            with consumer.process_span(record):
                producer.send_offsets_to_transaction({IN: record.offset + 1}, consumer.group_metadata())
            end()
            consumer.seek_to_committed(IN)
        assert consumer.position(IN) > record.offset
        assert admin.times_written({IN: record.offset}) == {IN: record.timestamp_ms}
    with raises(OttlaError), Producer(servers, transactional_id="stuck") as producer:
        producer.begin_transaction()
        producer.send_and_wait("in", b"never")
        (listed,) = admin.list_transactions(states=["Ongoing"], longer_than_ms=0)
        assert admin.describe_transaction(listed.transactional_id).state == "Ongoing"
        admin.abort_transaction("stuck")
        producer.commit_transaction()
    assert admin.list_transactions(states=["Ongoing"]) == []


def administration(admin):
    admin.set_password("ann", "secret")
    assert list(admin.list_users()) == ["ann"]
    admin.delete_user("ann")
    rule = Acl(ResourceType.TOPIC, "in", PatternType.LITERAL, "User:ann", "*", Operation.READ, Permission.ALLOW)
    admin.create_acls([rule])
    assert admin.list_acls() == [rule]
    assert admin.test_access("User:ann", Operation.READ, ResourceType.TOPIC, "in", host="::1").is_allowed
    assert admin.delete_acls(AclFilter()) == [rule]
    admin.alter_quotas(QuotaEntity("ann"), {"producer_byte_rate": 1e6})
    assert admin.list_quotas() == {QuotaEntity("ann"): {"producer_byte_rate": 1e6}}
    assert admin.raise_metadata_level(None, validate_only=True) >= 2
    assert admin.list_recent_changes(0) and admin.list_reported_logs() == []
    assert not admin.describe_broker(0, with_partitions=False).log_directories[0].partitions
    with raises(OttlaError):
        admin.elect_leaders([IN], unclean=True, leader=7)


def forks(servers):
    """Around a fork the library calls ``pause``, and in the child ``begin_anew``."""
    with Producer(servers) as producer, Admin(servers) as admin:
        for client in (producer, admin):
            client.pause()
        before = producer.send_and_wait("in", b"before").offset
        if (child := os.fork()) == 0:
            status = 1
            try:
                producer.send_and_wait("in", b"child")
                status = 0 if "in" in admin.list_topics() else 1
            finally:
                os._exit(status)
        assert os.waitpid(child, 0)[1] == 0
        assert producer.send_and_wait("in", b"parent").offset == before + 2


if __name__ == "__main__":
    with OttlaCluster(size=1, settings=WITH_RULES, start_timeout_s=120) as cluster:
        with Admin(cluster.grpc) as shared:
            shared.create_topics([NewTopic("in", 1, 1)])
            transactions(cluster.grpc, shared)
            administration(shared)
        assert cluster.transaction_coordinator_of("copy") is cluster.brokers[0]
    with broker() as ready:
        with Admin(ready["grpc"]) as shared:
            shared.create_topics([NewTopic("in", 1, 1)])
        forks(ready["grpc"])
    print("done")
