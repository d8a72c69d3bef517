"""Services reveal nothing about topics, groups and clients for which the caller lacks the right."""

from types import SimpleNamespace

import pytest

from ottla.cluster.api.access import CALLER, Caller
from ottla.cluster.serving.access.administration import AuthorizedClusterService
from ottla.cluster.serving.access.authorizer import Authorizer
from ottla.cluster.serving.access.coordination import AuthorizedGroupsService
from ottla.cluster.serving.access.records import AuthorizedFetchStream
from ottla.coordinator.requests import ConsumerHeartbeat, DescribeConsumerGroup
from ottla.model.administration import BrokerDescription, ChangeKind, RecentChange
from ottla.model.errors import (
    GroupAuthorizationError,
    TopicAuthorizationError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.load import BrokerLoad
from ottla.model.producers import ProducerMemory
from tests.integration.access.secured_broker import USER, rule

OPEN_ID, SECRET_ID = 1, 2


@pytest.fixture(autouse=True)
def _caller():
    token = CALLER.set(Caller(f"User:{USER}", "127.0.0.1"))
    yield
    CALLER.reset(token)


class Cluster:
    """Has two topics, of which the caller may describe one, and a group with one member."""

    def __init__(self, *rules, assignment=(), target_assignment=()):
        self.image = ClusterImage(
            cluster_id="c",
            topic_names={OPEN_ID: "open", SECRET_ID: "secret"},
            acls=frozenset({rule("describe topic", "open"), *rules}),
        )
        self.authorizer = Authorizer(self, super_users=(), allow_without_rule=False)
        member = SimpleNamespace(assignment=assignment, target_assignment=target_assignment)
        self.group = SimpleNamespace(members=[member], topics=[])

    async def submit(self, request):
        return self.group

    async def find_topics(self, names, *, allow_auto_creation):
        return [(name, UnknownTopicOrPartitionError(name)) for name in names]

    async def describe_broker(self, *, with_partitions, only):
        load = BrokerLoad(busy_share=1, clients=("shop",))
        return BrokerDescription(
            broker_id=0,
            version="",
            started_at_ms=0,
            log_directories=(),
            load=load,
            producers=ProducerMemory(creators=("shop",)),
        )

    def recent_changes(self):
        topics = (("open", 1), ("secret", 1))
        return [RecentChange(0, ChangeKind.TOPICS_CREATED, topics=topics, more_topics=5)]


async def describe_group(**member):
    cluster = Cluster(rule("describe group", "readers"), **member)
    groups = AuthorizedGroupsService(cluster, cluster.authorizer, cluster)
    return await groups.submit(DescribeConsumerGroup(group_id="readers"))


async def test_group_that_reads_visible_topics_is_described():
    assert (await describe_group(assignment=[OPEN_ID])).members


@pytest.mark.parametrize("field", ["assignment", "target_assignment"])
async def test_group_that_reads_a_hidden_topic_is_not_described(field):
    with pytest.raises(TopicAuthorizationError) as raised:
        await describe_group(**{field: [OPEN_ID, SECRET_ID]})

    assert "secret" not in str(raised.value)


async def test_heartbeat_carries_the_callers_current_rights_to_the_coordinator():
    async def rights_of(request):
        return request.access

    cluster = Cluster(rule("read group", "readers"))
    groups = AuthorizedGroupsService(SimpleNamespace(submit=rights_of), cluster.authorizer, cluster)
    heartbeat = ConsumerHeartbeat(
        group_id="readers", member_id="m", member_epoch=1, client_id="", client_host=""
    )

    first, second = await groups.submit(heartbeat), await groups.submit(heartbeat)
    cluster.image = Cluster(rule("read group", "readers"), rule("read topic", "secret")).image
    third = await groups.submit(heartbeat)

    assert first == second != third
    assert [first.may_describe(topic) for topic in ("open", "secret")] == [True, False]
    assert third.may_describe("secret")


@pytest.mark.parametrize(("right", "more_topics"), [("describe", 5), ("create", 0)])
def test_unnamed_topics_of_a_change_are_counted_only_with_describe_cluster(right, more_topics):
    cluster = Cluster(rule(f"{right} cluster"))

    (change,) = AuthorizedClusterService(cluster, cluster.authorizer).recent_changes()

    assert (change.topics, change.more_topics) == ((("open", 1),), more_topics)


@pytest.mark.parametrize(
    ("right", "call"),
    [
        ("describe", lambda groups, name: groups.coordinator_of(name)),
        ("read", lambda groups, name: groups.wait_for_updates(name, "member", timeout_ms=0)),
    ],
    ids=["coordinator", "updates"],
)
async def test_call_about_a_group_needs_its_right_on_that_group(right, call):
    async def served(*_, **__):
        return True

    cluster = Cluster(rule(f"{right} group", "readers"), rule("all topic", "others"))
    inner = SimpleNamespace(coordinator_of=served, wait_for_updates=served)
    groups = AuthorizedGroupsService(inner, cluster.authorizer, cluster)

    assert await call(groups, "readers")
    with pytest.raises(GroupAuthorizationError):
        await call(groups, "others")


@pytest.mark.parametrize(("auto_create", "code"), [(True, 29), (False, 3)])
async def test_missing_topic_is_forbidden_only_if_the_broker_would_create_it(auto_create, code):
    cluster = Cluster()
    service = AuthorizedClusterService(cluster, cluster.authorizer, auto_create_topics=auto_create)

    ((_, error),) = await service.find_topics(["open-new"], allow_auto_creation=True)

    assert error.code == code


def test_quick_check_of_writes_goes_by_the_right_on_the_topic():
    authorizer = Cluster(rule("write topic", "open"), rule("all cluster")).authorizer

    assert [authorizer.may_write(topic) for topic in ("open", "secret")] == [True, False]


async def test_stream_stops_fetching_a_topic_that_may_not_be_read():
    partitions = [TopicPartition("open", 0), TopicPartition("secret", 0)]
    removed = []

    async def responses():
        yield [SimpleNamespace(topic_partition=each) for each in partitions]

    inner = SimpleNamespace(responses=responses, remove=removed.extend)
    stream = AuthorizedFetchStream(inner, Cluster(rule("read topic", "open")).authorizer)

    assert len([response async for response in stream.responses()]) == 1
    assert removed == partitions[1:]


@pytest.mark.parametrize(("right", "clients"), [("describe", ()), ("alter", ("shop",))])
async def test_costliest_clients_need_the_right_to_alter_the_cluster(right, clients):
    cluster = Cluster(rule(f"{right} cluster", "kafka-cluster"))

    broker = await AuthorizedClusterService(cluster, cluster.authorizer).describe_broker()

    assert broker.load == BrokerLoad(busy_share=1, clients=clients)
    assert broker.producers.creators == clients
