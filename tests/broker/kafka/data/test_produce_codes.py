"""Produce gives each version an error code that it knows, and a timeout within the service's."""

import pytest

from ottla.broker.kafka.data.current_leaders import CurrentLeaders
from ottla.model.errors import (
    InvalidTransactionStateError,
    NotLeaderOrFollowerError,
    PolicyViolationError,
    RequestTimedOutError,
    StorageError,
    ThrottlingQuotaExceededError,
    TopicFullError,
    TransactionAbortableError,
)
from tests.broker.kafka.data.server import address_of, producing
from tests.broker.kafka.data.test_quotas import set_quota
from tests.support.batches import batch


class Failing:
    """A service that has to prepare each request, and then rejects it."""

    def __init__(self, error):
        self.error = error

    def begin_produce(self, parts, *, timeout_ms, **_):
        self.timeout_ms, self.transaction = timeout_ms, parts[0].transaction

    async def prepare_and_begin(self, *_, **__):
        raise self.error


def failing(server, error):
    metadata, service = server.world.metadata, Failing(error)
    server.produce_handler = producing(
        service, metadata, CurrentLeaders(metadata, address_of), server.quotas
    )
    return service


async def test_error_that_a_version_does_not_know_becomes_one_that_it_handles_alike(kafka_server):
    for error, version, expected in (
        (StorageError, 3, NotLeaderOrFollowerError),
        (StorageError, 4, StorageError),
        (TransactionAbortableError, 10, InvalidTransactionStateError),
        (TransactionAbortableError, 11, TransactionAbortableError),
        (ThrottlingQuotaExceededError, 13, RequestTimedOutError),
        (TopicFullError, 13, PolicyViolationError),
    ):
        failing(kafka_server, error("no"))

        response = await kafka_server.produced(version=version)

        assert (response.error_code, response.base_offset) == (expected.code, -1)


@pytest.mark.parametrize(("version", "adds_partitions"), [(11, False), (12, True)])
async def test_service_gets_the_transaction_and_the_shortest_timeout_for_none(
    kafka_server, version, adds_partitions
):
    service = failing(kafka_server, StorageError("no"))

    await kafka_server.produced(version=version, timeout_ms=0, transactional_id="shop")

    assert (service.timeout_ms, service.transaction.adds_partitions) == (1, adds_partitions)


async def test_request_over_its_quota_is_throttled_also_if_it_is_prepared_first(kafka_server):
    await kafka_server.world.alter_topic("web", compression_type="gzip")
    set_quota(kafka_server, producer_byte_rate=1)

    throttled = await kafka_server.begin(("web", 0, batch()))

    assert throttled.response.responses[0].partition_responses[0].error_code == 0
    assert throttled.response.throttle_time_ms > 0
