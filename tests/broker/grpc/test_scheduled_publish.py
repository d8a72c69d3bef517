"""``Publish`` with a schedule delivers records later, and can replace and cancel them."""

import grpc
import pytest

from ottla.client import Admin
from ottla.v1 import pubsub_pb2 as pb
from ottla.v1 import pubsub_pb2_grpc
from tests.broker.grpc.running_broker import RunningBroker
from tests.broker.grpc.test_subscribe import receive, subscribe, values
from tests.support.polling import until

HOUR_MS = 3_600_000


@pytest.fixture
async def broker():
    running = await RunningBroker().start()
    await running.create_topic(partitions=1)
    yield running
    await running.end()


def publish(broker, *records, topic="web", **fields):
    request = pb.PublishRequest(topic=topic, records=records, **fields)
    return pubsub_pb2_grpc.PubSubStub(broker.channel).Publish(request)


async def pending_count(broker):
    async with Admin(str(broker.broker.grpc_address)) as admin:
        return await admin.count_scheduled("web")


async def test_a_record_is_delivered_whole_when_it_is_due(broker):
    record = {"key": b"k", "value": b"soon", "headers": [{"key": "a", "value": b"1"}]}
    await publish(broker, {"value": b"late"}, schedule={"delay_ms": HOUR_MS})
    await publish(broker, record, {"key": b"gone"}, schedule={"delay_ms": 0})

    first, tombstone = await receive(await subscribe(broker), 2)

    assert (first.key, first.value, first.headers[0].value) == (b"k", b"soon", b"1")
    assert (tombstone.key, tombstone.HasField("value")) == (b"gone", False)


async def test_an_id_replaces_and_cancels_the_pending_record(broker):
    for schedule_id in ("a", "b"):
        await publish(broker, {"value": b"old"}, schedule={"delay_ms": HOUR_MS, "id": schedule_id})

    await publish(broker, {"value": b"new"}, schedule={"delay_ms": 0, "id": "a"})
    await publish(broker, schedule={"cancel": True, "id": "b"})

    async def has_none_pending():
        return not await pending_count(broker)

    assert await values(await subscribe(broker), 1) == [b"new"]
    await until(has_none_pending)


async def test_a_numbered_request_is_scheduled_once_even_after_its_delivery(broker):
    numbered = {"schedule": {"delay_ms": 0}, "publisher": "me", "sequence": 7}
    records = [{"value": b"%d" % number * 400} for number in range(1_000, 2_000)]
    stream = await subscribe(broker)
    await publish(broker, *records, **numbered)
    assert sorted(await values(stream, len(records))) == [each["value"] for each in records]

    await publish(broker, *records, **numbered)
    await publish(broker, {"value": b"other records with that number"}, **numbered)

    assert await values(stream, 1) == [b"other records with that number"]


@pytest.mark.parametrize(
    ("records", "schedule", "message"),
    [
        ([{"value": b"v"}], {}, "exactly one of"),
        ([{"value": b"v"}], {"delay_ms": -1}, "non-negative"),
        ([{"value": b"v"}], {"not_before_ms": 1_900_000_000}, "seconds"),
        ([{"value": b"v", "timestamp_ms": 5}], {"delay_ms": 1}, "omit timestamp_ms"),
        ([{"value": b"v"}] * 2, {"delay_ms": 1, "id": "a"}, "one record for an id"),
        ([{"value": b"v"}], {"cancel": True, "id": "a"}, "no records"),
    ],
)
async def test_an_invalid_schedule_is_rejected_with_its_reason(broker, records, schedule, message):
    with pytest.raises(grpc.aio.AioRpcError, match=message) as raised:
        await publish(broker, *records, schedule=schedule)

    assert raised.value.code() is grpc.StatusCode.INVALID_ARGUMENT
