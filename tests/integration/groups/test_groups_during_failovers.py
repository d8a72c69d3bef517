"""Default librdkafka clients leave, restart and list while controllers and coordinators change."""

import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import count
from urllib.request import urlopen

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, ShareConsumer
from confluent_kafka.admin import AdminClient

from ottla.client.blocking import Admin
from ottla.common.config.addresses import parse_address
from ottla.model.ids import TopicPartition
from ottla.model.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.testing.cluster_queries import ClusterQueries
from tests.support.commands import run_ottla
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(180)]

WITHIN_SESSION_S = 25
"""A member that does not leave is removed after 45 seconds."""


class Site:
    def __init__(self, cluster, admin):
        self.cluster, self.admin = cluster, admin
        self.queries = ClusterQueries(
            lambda: [parse_address(b.kafka_address) for b in cluster.running]
        )
        self.queries.new_topic(3, {}, "orders")

    def group_at(self, prefix, is_wanted):
        names = (f"{prefix}-{number}" for number in count())
        return next(name for name in names if is_wanted(self.queries.coordinator_of(name)))

    def member(self, protocol, group, **more):
        settings = {"bootstrap.servers": self.cluster.kafka_bootstrap, "group.id": group, **more}
        if protocol == "share":
            member = ShareConsumer(settings)
        else:
            member = Consumer({**settings, "group.protocol": protocol})
        member.subscribe(["orders"])
        return member

    def members_of(self, groups):
        return {group: len(self.admin.describe_group(group).members) for group in groups}

    def joined(self, is_wanted):
        """Return one member of each protocol, by its group, whose coordinator ``is_wanted``."""
        groups = {self.group_at(each, is_wanted): each for each in ("classic", "consumer", "share")}
        members = {group: self.member(protocol, group) for group, protocol in groups.items()}
        poll(members.values(), lambda: self.stable_groups() >= members.keys())
        return members

    def stable_groups(self):
        return {each.group_id for each in self.admin.list_groups(states=["Stable"])}

    def check_left(self, members):
        with ThreadPoolExecutor() as threads:
            list(threads.map(lambda each: each.close(), members.values()))
        poll(
            (), lambda: not any(self.members_of(members).values()), lambda: self.members_of(members)
        )


def poll(members, condition, explanation=str):
    deadline_s = time.monotonic() + WITHIN_SESSION_S
    while not condition():
        assert time.monotonic() < deadline_s, explanation()
        time.sleep(0.1)
        for member in members:
            message = member.poll(0.01)
            assert not (isinstance(member, Consumer) and message and message.error()), (
                message.error()
            )


@pytest.fixture
def site(tmp_path):
    with ClusterProcesses(data_directory=tmp_path) as cluster, Admin(cluster.bootstrap) as admin:
        yield Site(cluster, admin)


def test_members_leave_during_the_election_of_a_controller(site):
    controller = site.admin.describe_cluster().controller_id
    members = site.joined(lambda broker: broker != controller)

    site.cluster.brokers[controller].kill()
    time.sleep(0.12)  # The lease outlasts the session by 100 ms.

    site.check_left(members)


def test_last_commit_and_acknowledgement_are_stored_during_an_election(site):
    controller = site.admin.describe_cluster().controller_id
    partition = next(n for n in range(3) if site.queries.leader_of("orders", n) != controller)
    group, queue = (site.group_at(each, lambda broker: broker != controller) for each in "gq")
    consumer, worker = site.member("classic", group), site.member("share", queue)
    producer = Producer({"bootstrap.servers": site.cluster.kafka_bootstrap})

    def receives(member):
        producer.produce("orders", b"order", partition=partition)
        return not producer.flush(10) and member.poll(0.5)

    poll((), lambda: receives(consumer))
    poll((), lambda: (received := receives(worker)) and len(received))
    before = site.admin.describe_queue(queue).unfinished
    site.cluster.brokers[controller].kill()
    time.sleep(0.12)

    with ThreadPoolExecutor() as threads:
        closing = threads.submit(consumer.close)
        assert not any(worker.commit_sync(20).values())
        closing.result()
    site.check_left({queue: worker})

    assert site.admin.group_offsets(group)
    assert site.admin.describe_queue(queue).unfinished < before


def test_members_leave_at_a_coordinator_that_has_just_been_replaced(site):
    former = (site.admin.describe_cluster().controller_id + 1) % 3
    members = site.joined(lambda broker: broker == former)

    site.admin.set_demoted(former, demoted=True)
    poll((), lambda: former not in map(site.queries.coordinator_of, members))

    site.check_left(members)


def test_static_member_restarts_while_its_coordinator_dies(site):
    group, static = site.group_at("static", lambda broker: broker == 1), {"group.instance.id": "i"}
    old = site.member("consumer", group, **static)
    poll([old], old.assignment)

    site.cluster.brokers[1].kill()
    old.close()
    new = site.member("consumer", group, **static)

    poll([new], lambda: len(new.assignment()) == 3)
    new.close()


def test_lists_are_complete_or_fail_while_coordinators_move(site):
    names = {f"name-{number}" for number in range(12)}
    settings = {"bootstrap.servers": site.cluster.kafka_bootstrap}
    for name in names:
        site.admin.alter_group_offsets(name, {TopicPartition("orders", 0): 0})
        Producer({**settings, "transactional.id": name}).init_transactions(30)

    def of_kafka(client):
        try:
            result = client.list_consumer_groups(request_timeout=5).result()
        except KafkaException:
            return names
        return names if result.errors else {each.group_id for each in result.valid}

    def have_moved_from(broker):
        topics = site.admin.describe_topics([CONSUMER_OFFSETS, TRANSACTION_STATE])
        leaders = {each.leader for topic in topics for each in topic.partitions}
        return leaders <= {0, 1, 2} - {broker}

    def disturb():
        for broker in range(3):
            site.admin.set_demoted(broker, demoted=True)
            wait_until(partial(have_moved_from, broker), f"broker {broker} still coordinates")
            site.admin.set_demoted(broker, demoted=False)
        site.cluster.brokers[0].kill()
        wait_until(partial(have_moved_from, 0), "the killed broker has no successor")

    def missing(listed):
        found = set()
        while not disturbing.done():
            found |= names - listed()
        return found

    kafka = AdminClient(settings)
    lists = [
        lambda: of_kafka(kafka),
        lambda: {each.group_id for each in site.admin.list_groups()},
        lambda: {each.transactional_id for each in site.admin.list_transactions()},
    ]
    with ThreadPoolExecutor(4) as threads:
        disturbing = threads.submit(disturb)
        assert list(threads.map(missing, lists)) == [set()] * 3
        disturbing.result()


def test_every_tool_reports_that_its_list_lacks_groups_without_a_coordinator(tmp_path):
    settings = {"offsets.topic.replication.factor": "1"}
    with (
        ClusterProcesses(data_directory=tmp_path, settings=settings) as cluster,
        Admin(cluster.bootstrap) as admin,
    ):
        site = Site(cluster, admin)
        kept = site.group_at("kept", lambda broker: broker == 1)
        admin.alter_group_offsets(kept, {TopicPartition("orders", 0): 0})
        cluster.brokers[2].stop()
        survivor, said = cluster.brokers[0], "list is incomplete"

        listed = run_ottla("group", "list", "--bootstrap", survivor.grpc_address, status=1)
        assert (kept in listed.stdout, said in listed.stderr) == (True, True)
        assert said in run_ottla("doctor", "--bootstrap", survivor.grpc_address, status=None).stdout
        with urlopen(f"{survivor.http_url}/groups") as page:
            assert said in page.read().decode()
        kafka = AdminClient({"bootstrap.servers": survivor.kafka_address})
        result = kafka.list_consumer_groups(request_timeout=10).result()
        assert ([each.group_id for each in result.valid], len(result.errors)) == ([kept], 1)
