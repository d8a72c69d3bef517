"""Clients get brokers and topics as they expect them; topics are created where they may be."""

from typing import Any
from uuid import UUID

import pytest

from ottla.cluster.serving.services.cluster import METADATA_TOPICS_MAX
from ottla.common.wire.messages.describe_cluster import (
    DescribeClusterRequest,
    DescribeClusterResponse,
)
from ottla.common.wire.messages.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
)
from ottla.controller.requests import Reassign, Reassignment, UnfenceBroker
from ottla.model.ids import BrokerId, TopicPartition
from tests.broker.kafka.admin.server import AdminServer, listener
from tests.cluster.quorum.controller.control_plane import TIMEOUT_MS, control_plane
from tests.controller.metadata import CLUSTER_ID, brokers

UNKNOWN, LEADER_NOT_AVAILABLE, INVALID_TOPIC, INVALID_REQUEST = 3, 5, 17, 42
REPLICA_NOT_AVAILABLE, LISTENER_NOT_FOUND, UNKNOWN_TOPIC_ID = 9, 72, 100
NOT_REQUESTED = -(2**31)

# --- Brokers ------------------------------------------------------------------------


async def test_brokers_are_listed_with_address_and_rack(kafka_server: AdminServer) -> None:
    response = await kafka_server.metadata()

    assert [(b.node_id, b.host, b.port, b.rack) for b in response.brokers] == [
        (1, "host-1", 9093, None),
        (2, "host-2", 9094, None),
        (3, "host-3", 9095, "r3"),
    ]
    assert (response.cluster_id, response.controller_id) == (CLUSTER_ID, 1)


async def test_fenced_broker_is_left_out(kafka_server: AdminServer) -> None:
    kafka_server.plane.fence(2)
    kafka_server.plane.publish()

    assert [b.node_id for b in (await kafka_server.metadata()).brokers] == [1, 3]


async def test_client_of_a_topic_is_still_listed_a_broker_that_was_just_fenced(
    kafka_server,
) -> None:
    await kafka_server.create("web")
    kafka_server.plane.fence(2)
    kafka_server.plane.publish()

    assert {b.node_id for b in (await kafka_server.metadata("web")).brokers} == {1, 2, 3}


async def test_controller_that_cannot_be_reached_is_another_broker(
    kafka_server: AdminServer,
) -> None:
    kafka_server.plane.fence(1)
    kafka_server.plane.publish()

    assert (await kafka_server.metadata()).controller_id == 2


async def test_broker_without_the_listener_is_left_out_and_so_are_its_partitions(
    kafka_server: AdminServer,
) -> None:
    await kafka_server.plane.start_broker(4, listeners=(listener(4), listener(4, name="WAN")))
    await kafka_server.create("web")

    response = await kafka_server.metadata("web", name="WAN")
    old = await kafka_server.metadata("web", name="WAN", version=5)

    assert [broker.node_id for broker in response.brokers] == [4]
    for answer, code in ((response, LISTENER_NOT_FOUND), (old, LEADER_NOT_AVAILABLE)):
        parts = [p for p in answer.topics[0].partitions if p.leader_id == -1]
        assert {part.error_code for part in parts} == {code}


# --- Topics -------------------------------------------------------------------------


async def test_topic_is_described_with_id_leaders_and_epochs(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")

    (topic,) = (await kafka_server.metadata("web")).topics

    image = kafka_server.image.topics["web"]
    assert (topic.error_code, topic.name, topic.topic_id) == (0, "web", image.topic_id)
    assert not topic.is_internal
    assert [p.partition_index for p in topic.partitions] == [0, 1]
    for part, expected in zip(topic.partitions, image.partitions, strict=True):
        assert part.leader_id == expected.leader
        assert part.leader_epoch == expected.leader_epoch
        assert part.replica_nodes == list(expected.replicas)
        assert part.isr_nodes == list(expected.in_sync_replicas)
        assert part.offline_replicas == []


async def test_replica_on_a_fenced_broker_is_offline(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")
    kafka_server.plane.fence(2)
    kafka_server.plane.publish()

    (topic,) = (await kafka_server.metadata("web")).topics

    for part in topic.partitions:
        assert part.offline_replicas == [2] * (2 in part.replica_nodes)


async def test_replica_is_not_offline_any_more_when_its_broker_is_back(
    kafka_server: AdminServer,
) -> None:
    await kafka_server.create("web")
    kafka_server.plane.fence(2)
    kafka_server.plane.publish()
    await kafka_server.metadata("web")
    epoch = kafka_server.image.brokers[BrokerId(2)].broker_epoch
    request = UnfenceBroker(broker_id=BrokerId(2), broker_epoch=epoch)
    await kafka_server.plane.driver.submit(request, timeout_ms=TIMEOUT_MS)

    (topic,) = (await kafka_server.metadata("web")).topics

    assert [part.offline_replicas for part in topic.partitions] == [[], []]


async def test_partition_without_leader_says_so_and_is_described(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")
    for broker in (1, 2, 3):
        kafka_server.plane.fence(broker)
    kafka_server.plane.publish()

    (topic,) = (await kafka_server.metadata("web")).topics

    assert topic.error_code == 0
    assert [(p.error_code, p.leader_id) for p in topic.partitions] == [
        (LEADER_NOT_AVAILABLE, -1)
    ] * 2


async def test_first_version_leaves_out_what_is_offline(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")
    kafka_server.plane.fence(2)
    kafka_server.plane.publish()

    (topic,) = (await kafka_server.metadata("web", version=0)).topics

    for part in topic.partitions:
        assert 2 not in part.replica_nodes
        assert part.error_code in {0, REPLICA_NOT_AVAILABLE}
    assert REPLICA_NOT_AVAILABLE in {part.error_code for part in topic.partitions}


async def test_answers_follow_the_metadata(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")
    before = await kafka_server.metadata("web")
    move = Reassignment(topic_partition=TopicPartition("web", 0), replicas=brokers(3, 1, 2))
    await kafka_server.plane.driver.submit(Reassign(partitions=(move,)), timeout_ms=TIMEOUT_MS)

    after = await kafka_server.metadata("web")

    assert before.topics != after.topics
    assert after.topics[0].partitions[0].replica_nodes[:3] == [3, 1, 2]


@pytest.mark.parametrize(("version", "topics"), [(0, ()), (1, None), (13, None)])
async def test_all_topics_are_all_of_them_with_the_internal_ones(
    kafka_server: AdminServer, version: int, topics: tuple[()] | None
) -> None:
    await kafka_server.create("web", "__consumer_offsets")
    request = MetadataRequest(topics=None if topics is None else [])

    response = await kafka_server.ask(request, MetadataResponse, version=version)

    internal = {topic.name: topic.is_internal for topic in response.topics}
    assert set(internal) == {"web", "__consumer_offsets"}
    if version > 0:
        assert internal == {"web": False, "__consumer_offsets": True}


@pytest.mark.parametrize("version", [1, 13])
async def test_empty_list_of_topics_is_none_of_them(
    kafka_server: AdminServer, version: int
) -> None:
    await kafka_server.create("web")

    assert (await kafka_server.metadata(version=version)).topics == []


async def test_topic_is_found_by_its_id(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")
    topic_id = kafka_server.image.topics["web"].topic_id
    requested = [
        MetadataRequestTopic(name=None, topic_id=topic_id),
        MetadataRequestTopic(name=None, topic_id=UUID(int=99)),
    ]

    response = await kafka_server.ask(MetadataRequest(topics=requested), MetadataResponse)

    assert [(t.error_code, t.name, t.topic_id) for t in response.topics] == [
        (0, "web", topic_id),
        (UNKNOWN_TOPIC_ID, None, UUID(int=99)),
    ]


async def test_topic_whose_id_is_named_again_is_not_described_again(
    kafka_server: AdminServer,
) -> None:
    await kafka_server.create("web")
    requested = [
        MetadataRequestTopic(name=None, topic_id=kafka_server.image.topics["web"].topic_id)
    ] * 100

    response = await kafka_server.ask(MetadataRequest(topics=requested), MetadataResponse)

    assert [topic.name for topic in response.topics] == ["web"]


@pytest.mark.parametrize("version", [10, 11])
async def test_id_is_refused_before_the_version_that_knows_it(
    kafka_server: AdminServer, version: int
) -> None:
    requested = [MetadataRequestTopic(name=None, topic_id=UUID(int=99))]

    response = await kafka_server.ask(
        MetadataRequest(topics=requested), MetadataResponse, version=version
    )

    assert [topic.error_code for topic in response.topics] == [INVALID_REQUEST]
    assert len(response.brokers) == 3


async def test_too_many_names_are_refused_one_by_one(kafka_server: AdminServer) -> None:
    names = [f"t{number}" for number in range(METADATA_TOPICS_MAX + 1)]

    assert set((await kafka_server.codes_of(*names)).values()) == {INVALID_REQUEST}


@pytest.mark.parametrize("version", [8, 10, 13])
async def test_authorized_operations_are_reported_when_asked_for(
    kafka_server: AdminServer, version: int
) -> None:
    await kafka_server.create("web")
    request = MetadataRequest(
        topics=None,
        include_cluster_authorized_operations=version <= 10,
        include_topic_authorized_operations=True,
    )

    response = await kafka_server.ask(request, MetadataResponse, version=version)

    # READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS
    assert response.topics[0].topic_authorized_operations == 0b110111111000
    if version <= 10:
        assert response.cluster_authorized_operations == 0b1111110100000 | 1 << 11


async def test_authorized_operations_are_not_reported_unasked(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")

    assert (await kafka_server.metadata("web")).topics[
        0
    ].topic_authorized_operations == NOT_REQUESTED


# --- Creating topics by asking for them ---------------------------------------------


async def test_topic_is_created_if_the_client_asks_for_it(kafka_server: AdminServer) -> None:
    (topic,) = (await kafka_server.metadata("new", create=True)).topics

    assert topic.error_code == 0
    assert [part.error_code for part in topic.partitions] == [0, 0]
    assert all(part.leader_id in {1, 2, 3} for part in topic.partitions)


async def test_topic_is_not_created_if_the_client_does_not_ask_for_it(
    kafka_server: AdminServer,
) -> None:
    assert await kafka_server.codes_of("new", create=False) == {"new": UNKNOWN}
    assert "new" not in kafka_server.image.topics


@pytest.mark.parametrize("version", [0, 1, 3])
async def test_old_client_cannot_say_no(kafka_server: AdminServer, version: int) -> None:
    await kafka_server.metadata("new", create=True, version=version)

    assert "new" in kafka_server.image.topics


async def test_topic_is_not_created_if_the_broker_is_not_to_create_any() -> None:
    async with control_plane() as plane:
        kafka_server = AdminServer(plane, auto_create=False)

        assert await kafka_server.codes_of("new", create=True) == {"new": UNKNOWN}


@pytest.mark.parametrize("create", [False, True])
async def test_illegal_name_is_refused_and_spoils_no_other(
    kafka_server: AdminServer, *, create: bool
) -> None:
    codes = await kafka_server.codes_of("a b", "good", create=create)

    assert codes == {"a b": INVALID_TOPIC, "good": 0 if create else UNKNOWN}


async def test_name_that_collides_is_refused(kafka_server: AdminServer) -> None:
    await kafka_server.create("a.b")

    assert await kafka_server.codes_of("a_b", create=True) == {"a_b": INVALID_TOPIC}


async def test_internal_topic_is_not_created_by_asking(kafka_server: AdminServer) -> None:
    assert await kafka_server.codes_of("__consumer_offsets", create=True) == {
        "__consumer_offsets": UNKNOWN
    }


async def test_all_topics_create_none(kafka_server: AdminServer) -> None:
    await kafka_server.ask(MetadataRequest(topics=None), MetadataResponse)

    assert not kafka_server.image.topics


async def test_topic_that_cannot_be_created_now_is_to_be_asked_for_again(
    kafka_server: AdminServer,
) -> None:
    kafka_server.plane.step_down()

    assert await kafka_server.codes_of("new", create=True) == {"new": LEADER_NOT_AVAILABLE}


# --- DescribeCluster ----------------------------------------------------------------


async def described(kafka_server: AdminServer, **requested: Any) -> DescribeClusterResponse:
    return await kafka_server.ask(DescribeClusterRequest(**requested), DescribeClusterResponse)


async def test_cluster_is_described_with_its_brokers(kafka_server: AdminServer) -> None:
    response = await described(kafka_server, include_cluster_authorized_operations=True)

    assert (response.error_code, response.cluster_id, response.controller_id) == (0, CLUSTER_ID, 1)
    assert [(b.broker_id, b.host, b.port, b.rack, b.is_fenced) for b in response.brokers] == [
        (1, "host-1", 9093, None, False),
        (2, "host-2", 9094, None, False),
        (3, "host-3", 9095, "r3", False),
    ]
    assert response.cluster_authorized_operations > 0


@pytest.mark.parametrize("requested", [False, True])
async def test_fenced_brokers_are_described_if_they_are_asked_for(
    kafka_server: AdminServer, *, requested: bool
) -> None:
    kafka_server.plane.fence(2)
    kafka_server.plane.publish()

    response = await described(kafka_server, include_fenced_brokers=requested)

    fenced = {broker.broker_id: broker.is_fenced for broker in response.brokers}
    assert fenced == ({1: False, 2: True, 3: False} if requested else {1: False, 3: False})


@pytest.mark.parametrize(("kind", "code"), [(1, 0), (2, 114), (3, 115)])
async def test_only_brokers_can_be_asked_for(
    kafka_server: AdminServer, kind: int, code: int
) -> None:
    assert (await described(kafka_server, endpoint_type=kind)).error_code == code
