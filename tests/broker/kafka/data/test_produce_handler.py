"""How the Produce handler applies quotas, and what its errors reveal of a topic."""

from types import SimpleNamespace

import pytest

from ottla.broker.kafka.data.current_leaders import CurrentLeaders
from ottla.broker.kafka.handling import DisconnectError, Throttled
from ottla.common.record.batch import HEADER_BYTES
from ottla.model.errors import (
    CorruptMessageError,
    InvalidRecordError,
    RequestTimedOutError,
    ThrottlingQuotaExceededError,
    UnknownTopicIdError,
)
from ottla.model.image import QuotaEntity
from ottla.model.replacing import replace
from simulation.loop import now_ms
from tests.broker.kafka.data.server import (
    address_of,
    answered,
    context,
    produce_response,
    producing,
)
from tests.broker.kafka.data.test_quotas import produce_request, set_quota
from tests.support.batches import batch
from tests.support.virtual_time import in_virtual_time


class Exceeded:
    """The quotas of a client that has to wait for two seconds, and its rate."""

    has_quotas = True

    def __init__(self, *, is_queue_full):
        self._is_queue_full = is_queue_full

    def producer_rate(self, *_):
        return self

    def wait_ms(self):
        return 2_000

    async def wait_turn(self, _sizes):
        if self._is_queue_full:
            raise ThrottlingQuotaExceededError("too many wait")


class Refusals:
    """A produce service for parts that come with their errors."""

    def begin_produce(self, parts, **_):
        return SimpleNamespace(results=lambda: [part.refusal for part in parts])


@in_virtual_time
async def test_request_that_cannot_queue_for_its_quota_is_delayed_and_then_times_out():
    handler = producing(Refusals(), None, None, Exceeded(is_queue_full=True))

    response = produce_response((await handler(context(12), produce_request())).build())

    (result,) = response.responses[0].partition_responses
    assert (result.error_code, result.error_message) == (RequestTimedOutError.code, "too many wait")
    assert now_ms() == 2_000


class Full(Exceeded):
    """A quota whose queue is full for the first request of each connection, but only briefly."""

    def wait_ms(self):
        return 1

    def spend(self, _sizes):
        pass


async def test_batch_does_not_overtake_one_that_a_quota_rejects_on_each_connection(kafka_server):
    world = kafka_server.world
    handler = producing(world.produce, world.metadata, None, Full(is_queue_full=True))

    for connection in (context(12), context(12)):
        for sequence in (0, 1):
            records = batch(producer_id=7, producer_epoch=0, sequence=sequence)
            await answered(handler(connection, produce_request(records)), 12)

    assert world.log_end() == 0


async def test_request_that_waited_for_its_quota_is_prepared_and_appended(kafka_server):
    world = kafka_server.world
    await world.alter_topic("web", compression_type="gzip")
    handler = producing(world.produce, world.metadata, None, Exceeded(is_queue_full=False))

    response = produce_response(await (await handler(context(12), produce_request())).response())

    assert (response.responses[0].partition_responses[0].error_code, world.log_end()) == (0, 1)


async def test_only_the_first_request_of_a_connection_waits_for_the_quota(kafka_server):
    set_quota(kafka_server, producer_byte_rate=1)
    connected = context(12)
    await kafka_server.produce_handler(connected, produce_request())

    second = kafka_server.produce_handler(connected, produce_request())

    assert kafka_server.world.log_end() == 2
    assert isinstance(await second, Throttled)


async def test_quota_of_a_prefix_applies_to_topics_that_are_specified_by_id(kafka_server):
    set_quota(kafka_server, QuotaEntity(topic_prefix="w"), producer_byte_rate=1)

    throttled = await kafka_server.begin(("gone", 0, batch()), ("web", 0, batch()))

    codes = [each.partition_responses[0].error_code for each in throttled.response.responses]
    assert (codes, throttled.mute_ms) == ([UnknownTopicIdError.code, 0], 2_000)


async def test_error_message_names_a_topic_only_to_a_client_that_may_know_its_name(kafka_server):
    async def message(**how):
        return (await kafka_server.produced(b"", **how)).error_message

    world, named = kafka_server.world, "there is no batch for web-0; send exactly one"
    assert await message(version=13) == named
    hiding = CurrentLeaders(SimpleNamespace(image=replace(world.image, topics={})), address_of)
    kafka_server.produce_handler = producing(
        world.produce, world.metadata, hiding, kafka_server.quotas
    )

    assert (await message(version=12), await message(version=13)) == (named, None)
    assert str(kafka_server.topic_id("gone")) in await message(version=13, name="gone")


async def test_failure_with_acks_0_disconnects_at_once_and_identifies_the_topic(kafka_server):
    request = produce_request(b"", acks=0)
    with pytest.raises(DisconnectError, match="partition 0 of web: there is no batch"):
        kafka_server.produce_handler(context(12), request)

    with pytest.raises(DisconnectError, match=f"partition 0 of {kafka_server.topic_id('web')}: "):
        await kafka_server.begin(("web", 0, b""), acks=0, version=13)


async def test_batch_of_another_format_is_recognized_once_it_has_a_whole_header(kafka_server):
    results = [await kafka_server.produced(bytes(HEADER_BYTES - short)) for short in (0, 1)]

    assert [each.error_code for each in results] == [
        InvalidRecordError.code,
        CorruptMessageError.code,
    ]


async def test_version_without_zstd_accepts_an_uncompressed_batch(kafka_server):
    assert (await kafka_server.produced(version=6)).error_code == 0
