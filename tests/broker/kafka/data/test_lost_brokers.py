"""When a broker has left, an idempotent producer gets one error, and so refreshes its metadata."""

from ottla.broker.kafka.data.lost_brokers import CHECK_INTERVAL_MS
from ottla.model.errors import LeaderNotAvailableError
from ottla.model.replacing import replace
from tests.broker.kafka.data.server import context
from tests.broker.kafka.data.test_produce import NONE, numbered
from tests.cluster.world import ME, OTHER, broker
from tests.support.batches import batch


async def connected_before_the_loss(kafka_server):
    connection, brokers = context(13), kafka_server.brokers
    await kafka_server.produced(numbered(0), on=connection)
    remaining = {ME: broker(ME), OTHER: broker(OTHER, fenced=True)}
    brokers.image = replace(brokers.image, brokers=remaining)
    return connection


async def code_later(kafka_server, records, connection):
    kafka_server.world.clock.passed_ms += CHECK_INTERVAL_MS
    return (await kafka_server.produced(records, on=connection)).error_code


async def test_one_batch_is_rejected_and_its_retry_is_appended(kafka_server):
    connection = await connected_before_the_loss(kafka_server)

    codes = [await code_later(kafka_server, numbered(n), connection) for n in (1, 1, 2)]

    assert codes == [LeaderNotAvailableError.code, NONE, NONE]


async def test_error_waits_until_the_metadata_omits_the_broker(kafka_server):
    connection = await connected_before_the_loss(kafka_server)
    kafka_server.brokers.still_listed = [broker(OTHER, fenced=True)]
    while_listed = await code_later(kafka_server, numbered(1), connection)
    kafka_server.brokers.still_listed = []

    afterwards = await code_later(kafka_server, numbered(2), connection)

    assert (while_listed, afterwards) == (NONE, LeaderNotAvailableError.code)


async def test_batch_without_sequence_numbers_is_not_rejected(kafka_server):
    connection = await connected_before_the_loss(kafka_server)

    assert await code_later(kafka_server, batch(), connection) == NONE


async def test_later_connection_gets_no_error(kafka_server):
    await connected_before_the_loss(kafka_server)

    assert await code_later(kafka_server, numbered(1), context(13)) == NONE
