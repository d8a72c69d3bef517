"""A repeated Produce finds its route without being decoded, and still obeys every change."""

from types import SimpleNamespace

import pytest

from ottla.broker.kafka.data.produce_routes import Routes
from ottla.broker.kafka.handling import Throttled
from ottla.common.wire.codec import write_message
from ottla.common.wire.malformed import MalformedError
from ottla.common.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from ottla.common.wire.produce_layout import produce_layout
from ottla.model.errors import (
    LeaderNotAvailableError,
    MessageTooLargeError,
    NotLeaderOrFollowerError,
    PolicyViolationError,
    UnknownTopicIdError,
    UnknownTopicOrPartitionError,
)
from tests.broker.kafka.data.server import answered, context
from tests.broker.kafka.data.test_quotas import set_quota
from tests.support.batches import batch

NO_TOPICS = SimpleNamespace(topic_names={})


def request_of(records=b"records", *, indexes=(0,), acks=-1, **topic):
    data = [PartitionProduceData(index=index, records=records) for index in indexes]
    topics = [TopicProduceData(partition_data=data, **{"name": "web", **topic})]
    return ProduceRequest(acks=acks, timeout_ms=30_000, topic_data=topics)


def find(routes, request, version=12):
    return routes.find(produce_layout(version), memoryview(write_message(request, version)))


@pytest.mark.parametrize("version", [3, 8, 9, 13])
def test_requests_that_differ_only_in_their_records_share_a_route(version):
    routes = Routes(NO_TOPICS)
    first, _ = find(routes, request_of(), version)

    route, records = find(routes, request_of(bytes(300)), version)

    assert route is first
    assert list(records) == [bytes(300)]


def test_any_other_difference_gives_another_route():
    routes = Routes(NO_TOPICS)
    first, _ = find(routes, request_of())

    others = [request_of(acks=1), request_of(indexes=[1]), request_of(name="wet")]

    assert all(find(routes, each)[0] != first for each in others)
    assert find(routes, request_of(), version=11)[0] != first


def test_request_for_several_partitions_does_not_take_the_route_of_its_first():
    routes = Routes(NO_TOPICS)
    find(routes, request_of())

    route, records = find(routes, request_of(indexes=[0, 1]))

    assert (len(route.destinations), len(records)) == (2, 2)


def test_truncated_request_with_a_known_prefix_is_malformed():
    routes, body = Routes(NO_TOPICS), write_message(request_of(), 12)
    find(routes, request_of())

    with pytest.raises(MalformedError):
        routes.find(produce_layout(12), memoryview(body[:-1]))


def test_routes_are_remembered_up_to_a_limit():
    routes = Routes(NO_TOPICS, bytes_max=2_500)
    first, _ = find(routes, request_of())
    find(routes, request_of(indexes=[1]))
    assert find(routes, request_of())[0] is first

    find(routes, request_of(indexes=[2]))

    assert find(routes, request_of())[0] is not first


@pytest.fixture(params=[12, 13], ids=["by name", "by id"])
async def repeat(request, kafka_server):
    """Send a request whose route is remembered; return its partition's response."""
    sent = request_of(batch(bytes(200)), topic_id=kafka_server.topic_id("web"))

    async def send():
        handled = kafka_server.produce_handler(context(request.param), sent)
        response = await answered(getattr(handled, "response", lambda: handled)(), request.param)
        if isinstance(response, Throttled):
            return response
        return response.responses[0].partition_responses[0]

    assert [(await send()).base_offset for _ in range(2)] == [0, 1]
    send.by_id = request.param == 13
    return send


@pytest.mark.parametrize(
    ("configs", "error"),
    [
        ({"max_message_bytes": "100"}, MessageTooLargeError),
        ({"restore_incomplete": "true", "restore_replaces": "an-id"}, LeaderNotAvailableError),
        ({"mirror_source": "kafka://old:9092/web"}, PolicyViolationError),
    ],
    ids=["setting", "paused", "mirrored"],
)
async def test_repeated_request_obeys_a_change_of_its_topic(kafka_server, repeat, configs, error):
    await kafka_server.world.alter_topic("web", **configs)

    assert (await repeat()).error_code == error.code


async def test_repeated_request_obeys_a_new_quota(kafka_server, repeat):
    set_quota(kafka_server, producer_byte_rate=1)

    assert isinstance(await repeat(), Throttled)


async def test_repeated_request_is_rejected_after_a_change_of_leader(kafka_server, repeat):
    await kafka_server.follow()

    assert (await repeat()).error_code == NotLeaderOrFollowerError.code


async def test_repeated_request_is_rejected_after_its_topic_is_deleted(kafka_server, repeat):
    await kafka_server.world.delete_topic("web")

    error = UnknownTopicIdError if repeat.by_id else UnknownTopicOrPartitionError
    assert (await repeat()).error_code == error.code


async def test_repeated_request_reaches_a_recreated_topic_only_by_name(kafka_server, repeat):
    await kafka_server.world.delete_topic("web")
    await kafka_server.world.create_topic("web")

    response = await repeat()

    expected = (UnknownTopicIdError.code, -1) if repeat.by_id else (0, 0)
    assert (response.error_code, response.base_offset) == expected
