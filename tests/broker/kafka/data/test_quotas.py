"""A client over its quota is answered at once with a time to wait, and kept
waiting that long.
"""

import asyncio
from typing import Any

import pytest

from ottla.broker.kafka.handling import Begun, Throttled
from ottla.common.wire.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic
from ottla.common.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from ottla.model.ids import MetadataOffset
from ottla.model.image import QuotaEntity
from ottla.model.replacing import replace
from tests.broker.kafka.data.server import DataServer, answered, context
from tests.support.batches import batch

TEST = QuotaEntity(client_id="test")
"""The requests of :func:`context` are this client's."""

BATCH = batch(bytes(1_000))


def set_quota(kafka_server: DataServer, entity: QuotaEntity = TEST, **rates: float) -> None:
    image = kafka_server.world.image
    kafka_server.world.metadata.publish(
        replace(
            image,
            metadata_offset=MetadataOffset(image.metadata_offset + 1),
            client_quotas={entity: rates},
        )
    )


def produce_request(records: bytes = BATCH, *, acks: int = -1) -> ProduceRequest:
    return ProduceRequest(
        acks=acks,
        timeout_ms=30_000,
        topic_data=[
            TopicProduceData(name="web", partition_data=[PartitionProduceData(records=records)])
        ],
    )


async def produced(
    kafka_server: DataServer, **request: Any
) -> ProduceResponse | Throttled[Any] | None:
    handled = kafka_server.produce_handler(context(12), produce_request(**request))
    return await answered(handled.response() if isinstance(handled, Begun) else handled, 12)


async def fetched(
    kafka_server: DataServer, offset: int = 0, **request: Any
) -> FetchResponse | Throttled[FetchResponse]:
    partition = FetchPartition(fetch_offset=offset, partition_max_bytes=1 << 20)
    fields: dict[str, Any] = {"session_epoch": -1, "max_bytes": 1 << 20} | request
    return await kafka_server.fetch_handler.handle_decoded(
        context(12),
        FetchRequest(topics=[FetchTopic(topic="web", partitions=[partition])], **fields),
    )


def within_session(session_id: int, epoch: int) -> FetchRequest:
    return FetchRequest(session_id=session_id, session_epoch=epoch, max_bytes=1 << 20)


async def test_producer_over_its_quota_is_answered_and_has_to_wait(
    kafka_server: DataServer,
) -> None:
    set_quota(kafka_server, producer_byte_rate=len(BATCH))
    assert isinstance(await produced(kafka_server), ProduceResponse)  # what a window allows
    kafka_server.world.clock.passed_ms += 500

    throttled = await produced(kafka_server)

    assert isinstance(throttled, Throttled)
    assert throttled.mute_ms == throttled.response.throttle_time_ms == 500
    (answer,) = throttled.response.responses[0].partition_responses
    assert (answer.error_code, answer.base_offset) == (0, 1)


async def test_producer_that_waited_is_not_throttled(kafka_server: DataServer) -> None:
    set_quota(kafka_server, producer_byte_rate=len(BATCH))
    for _ in range(20):
        response = await produced(kafka_server)
        assert isinstance(response, ProduceResponse)
        assert response.throttle_time_ms == 0
        kafka_server.world.clock.passed_ms += 1_000


async def test_producer_that_wants_no_answer_has_to_wait_as_well(kafka_server: DataServer) -> None:
    set_quota(kafka_server, producer_byte_rate=len(BATCH))
    await produced(kafka_server, acks=0)

    assert await produced(kafka_server, acks=0) == Throttled(None, mute_ms=1_000)


async def test_what_is_refused_was_sent_as_well(kafka_server: DataServer) -> None:
    set_quota(kafka_server, producer_byte_rate=len(BATCH))
    damaged = BATCH[:-1] + b"?"
    await produced(kafka_server, records=damaged)

    assert isinstance(await produced(kafka_server, records=damaged), Throttled)


async def test_requests_over_the_quota_are_not_begun_ahead_of_each_other(
    kafka_server: DataServer,
) -> None:
    set_quota(kafka_server, producer_byte_rate=len(BATCH))

    within = kafka_server.produce_handler(context(12), produce_request())
    over = kafka_server.produce_handler(context(12), produce_request())

    assert isinstance(within, Begun)
    assert not isinstance(over, Begun)
    await within.response()
    await over


@pytest.mark.parametrize(
    "entity", [QuotaEntity("ann"), QuotaEntity(client_id="other"), QuotaEntity("ann", "test")]
)
async def test_quotas_of_others_slow_no_other_client_down(
    kafka_server: DataServer, entity: QuotaEntity
) -> None:
    set_quota(kafka_server, entity, producer_byte_rate=1, consumer_byte_rate=1)

    assert isinstance(await produced(kafka_server), ProduceResponse)
    assert isinstance(await fetched(kafka_server), FetchResponse)
    assert isinstance(await fetched(kafka_server), FetchResponse)


async def test_quota_of_a_user_holds_for_a_client_of_any_name(kafka_server: DataServer) -> None:
    set_quota(kafka_server, QuotaEntity("ANONYMOUS"), producer_byte_rate=1)

    assert isinstance(await produced(kafka_server), Throttled)


async def test_reader_over_its_quota_gets_an_empty_answer_and_has_to_wait(
    kafka_server: DataServer,
) -> None:
    for _ in range(4):
        await produced(kafka_server)
    set_quota(kafka_server, consumer_byte_rate=2 * len(BATCH))
    first = await fetched(kafka_server)
    assert isinstance(first, FetchResponse)
    assert len(first.responses[0].partitions[0].records or b"") == 2 * len(BATCH)
    second = await fetched(kafka_server, 2)
    assert isinstance(second, FetchResponse)

    throttled = await fetched(kafka_server, 4, max_wait_ms=60_000)

    assert throttled == Throttled(FetchResponse(throttle_time_ms=1_000), mute_ms=1_000)


async def test_batch_larger_than_the_quota_is_read_all_the_same(kafka_server: DataServer) -> None:
    await produced(kafka_server)
    set_quota(kafka_server, consumer_byte_rate=10)

    response = await fetched(kafka_server)

    assert isinstance(response, FetchResponse)
    assert len(response.responses[0].partitions[0].records or b"") == len(BATCH)


async def test_throttled_reader_keeps_its_session(kafka_server: DataServer) -> None:
    begun = await fetched(kafka_server, session_epoch=0)
    assert isinstance(begun, FetchResponse)
    await produced(kafka_server)
    set_quota(kafka_server, consumer_byte_rate=len(BATCH))
    await fetched(kafka_server)
    await fetched(kafka_server)

    session_id = begun.session_id
    throttled = await kafka_server.fetch_handler.handle_decoded(
        context(12), within_session(session_id, 1)
    )
    assert isinstance(throttled, Throttled)
    assert throttled.response.session_id == session_id

    kafka_server.world.clock.passed_ms += throttled.mute_ms
    response = await kafka_server.fetch_handler.handle_decoded(
        context(12), within_session(session_id, 2)
    )
    assert isinstance(response, FetchResponse)
    assert len(response.responses[0].partitions[0].records or b"") == len(BATCH)


async def test_throttled_reader_that_would_begin_a_session_begins_none(
    kafka_server: DataServer,
) -> None:
    await produced(kafka_server)
    set_quota(kafka_server, consumer_byte_rate=1)
    await fetched(kafka_server)

    throttled = await fetched(kafka_server, session_epoch=0)

    assert isinstance(throttled, Throttled)
    assert (throttled.response.session_id, len(kafka_server.sessions)) == (0, 0)


async def test_throttled_producer_gains_nothing_by_reconnecting(kafka_server: DataServer) -> None:
    set_quota(kafka_server, producer_byte_rate=len(BATCH))
    await produced(kafka_server)
    await produced(kafka_server)

    reconnected = asyncio.create_task(produced(kafka_server))
    await asyncio.sleep(0)
    reconnected.cancel()
    kafka_server.world.clock.passed_ms += 2_000

    response = await produced(kafka_server)
    assert response.responses[0].partition_responses[0].base_offset == 2
