"""Records that get the offsets of lost ones are not taken for finished, on any broker."""

from contextlib import contextmanager

import pytest

from ottla.client import ConfigChange, ConfigResource, LogTruncatedError, NewTopic, TopicPartition
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.model import dead_letters
from ottla.testing.sandbox import OttlaCluster
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(180)]


@pytest.fixture(scope="module")
def cluster():
    with OttlaCluster(size=3) as started:
        yield started


@pytest.fixture
def admin(cluster):
    with Admin(cluster.direct_grpc) as connected:
        yield connected


def send(cluster, topic, *values, **options):
    with Producer(cluster.direct_grpc) as producer:
        for value in values:
            producer.send_and_wait(topic, value, **options)


@contextmanager
def losing_records(cluster, admin, topic, *, then_send=()):
    """Lose what is written meanwhile by an election; send more before the old leader returns."""

    def partition():
        return admin.describe_topics([topic])[0].partitions[0]

    admin.alter_configs({ConfigResource.topic(topic): [ConfigChange("min.insync.replicas", "1")]})
    wait_until(lambda: len(partition().in_sync_replicas) == 2)
    leader = cluster.leader_of(topic)
    (follower,) = (cluster.brokers[each] for each in partition().replicas if each != leader.id)
    follower.stop()
    yield
    leader.stop()
    follower.start()
    wait_until(lambda: partition().leader < 0)
    admin.elect_leaders([TopicPartition(topic, 0)], unclean=True)
    wait_until(lambda: partition().leader == follower.id)
    send(cluster, topic, *then_send)
    leader.start()
    wait_until(lambda: len(partition().in_sync_replicas) == 2)


def test_queue_runs_exactly_the_new_jobs(cluster, admin):
    admin.create_queue("jobs", partitions=1, replication_factor=2)
    queue, ran = cluster.queue("jobs"), []

    def note(value):
        ran.append(value)

    queue.send(b"kept")
    queue.run(note)
    with losing_records(cluster, admin, "jobs"):
        queue.send(b"lost", b"lost")
        queue.run(note)

    queue.send(b"new", b"new", b"new")
    queue.run(note)

    assert ran == [b"kept", b"lost", b"lost", b"new", b"new", b"new"]


def test_consumer_group_continues_where_the_log_was_truncated(cluster, admin):
    admin.create_topics([NewTopic("events", 1, 2)])
    send(cluster, "events", b"kept")
    with losing_records(cluster, admin, "events"):
        send(cluster, "events", b"lost", b"lost")
        for group in "abcdef":  # so that some coordinator is not the leader
            admin.alter_group_offsets(group, {TopicPartition("events", 0): 3})

    send(cluster, "events", b"first", b"second", b"third")

    for group in "abcdef":
        with Consumer("events", group_id=group, bootstrap_servers=cluster.direct_grpc) as consumer:
            assert consumer.getone().value == b"first"
            consumer.rewind()


def test_offsets_that_a_consumer_committed_with_epochs_are_verified(cluster, admin):
    def member(**options):
        return Consumer("read", group_id="g", bootstrap_servers=cluster.direct_grpc, **options)

    partition = TopicPartition("read", 0)
    admin.create_topics([NewTopic("read", 1, 2)])
    send(cluster, "read", b"kept")
    with losing_records(cluster, admin, "read", then_send=[b"first", b"second", b"third"]):
        send(cluster, "read", b"lost", b"lost")
        with member(auto_offset_reset="earliest") as consumer:
            assert [consumer.getone().offset for _ in range(3)] == [0, 1, 2]
            consumer.commit()

    assert admin.group_offsets("g")[partition].offset == 1
    with pytest.raises(LogTruncatedError), member(auto_offset_reset="none") as consumer:
        consumer.getone()
    with member() as consumer:
        assert consumer.getone().value == b"first"
        consumer.rewind()


def test_dead_letter_without_a_copy_is_not_resent_from_the_record_that_got_its_offset(
    cluster, admin
):
    def work(value):
        if value == b"lost":
            raise ValueError(value)

    configs = {dead_letters.COPY_SETTING: "false", "share.delivery.count.limit": "1"}
    admin.create_queue("bills", partitions=1, replication_factor=2, configs=configs)
    queue = cluster.queue("bills", **configs)
    admin.alter_configs(
        {ConfigResource.topic("dlq.bills"): [ConfigChange("min.insync.replicas", "1")]}
    )
    with losing_records(cluster, admin, "bills", then_send=[b"new"]):
        queue.send(b"lost")
        queue.run(work)

    assert "was deleted" in admin.resend_dead_letters("bills").skipped["0"]


def test_new_dead_letters_are_not_taken_for_discarded_ones(cluster, admin):
    headers = {dead_letters.GROUP: "mail"}
    admin.create_queue("mail", partitions=1, replication_factor=2)
    send(cluster, "dlq.mail", b"kept", b"discarded", headers=headers)
    admin.discard_dead_letters("mail", ["1"])
    admin.alter_configs(
        {ConfigResource.topic("dlq.mail.resolved"): [ConfigChange("min.insync.replicas", "1")]}
    )
    with losing_records(cluster, admin, "dlq.mail"):
        send(cluster, "dlq.mail", b"lost", b"lost", headers=headers)
        admin.discard_dead_letters("mail", ["2-3"])

    send(cluster, "dlq.mail", b"new", headers=headers)

    assert [each.value for each in admin.dead_letters("mail")] == [b"kept", b"new"]


@pytest.mark.parametrize("deleted", [2, 3], ids=["some", "all"])
def test_returning_replica_that_deleted_lost_records_gets_their_successors(cluster, admin, deleted):
    topic, new = f"deleted-{deleted}", [b"a", b"b", b"c", b"d"]
    partition = TopicPartition(topic, 0)
    admin.create_topics([NewTopic(topic, 1, 2)])
    returning = cluster.leader_of(topic)
    with losing_records(cluster, admin, topic, then_send=new):
        send(cluster, topic, b"lost", b"lost", b"lost")
        admin.delete_records({partition: deleted})

    if cluster.leader_of(topic) is not returning:
        admin.elect_leaders([partition])

    with Consumer(topic, bootstrap_servers=cluster.direct_grpc, auto_offset_reset="earliest") as c:
        assert c.getone().value == b"a"
