"""A request that any broker can answer avoids slow brokers, and leaves time for a refusal."""

from typing import Any, cast

import pytest

from ottla.client.admin.session import AdminSession
from ottla.client.connections import BrokerConnection, Connections
from ottla.client.errors import NoResponseError
from ottla.client.metadata import AVOID_MS
from ottla.client.routing import LAST_WORD_MS
from ottla.client.settings import ConnectionSettings, read_settings
from ottla.v1.cluster_pb2 import Broker, Demotion, DescribeClusterResponse


class Answering:
    """A method of a broker that answers at once, and notes how long it might have taken."""

    def __init__(self) -> None:
        self.timeout_s = 0.0

    async def __call__(self, request: str, *, timeout: float) -> str:  # noqa: ASYNC109 -- gRPC's
        self.timeout_s = timeout
        return request


async def test_broker_that_waits_as_long_as_the_request_may_take_stays_in_contact() -> None:
    method = Answering()
    options = {"request_timeout_ms": 2_000}
    session = AdminSession(read_settings(ConnectionSettings, "127.0.0.1:1", options))

    def chosen(_: BrokerConnection) -> Any:
        return cast("Any", method)

    try:
        assert await session.call_any(chosen, "question") == "question"
    finally:
        await session.stop()

    assert 2.0 < method.timeout_s <= 2.0 + LAST_WORD_MS / 1000


async def port_that_responds(session, *, silent=()):
    def chosen(connection):
        async def method(_, **__):
            if connection.address.port in silent:
                raise NoResponseError("no response")
            return connection.address.port

        return method

    return await session.call_any(chosen, "question")


@pytest.fixture
async def session():
    addresses = "127.0.0.1:1,127.0.0.1:2,127.0.0.1:3"
    session = AdminSession(read_settings(ConnectionSettings, addresses, {"request_timeout_ms": 1}))
    yield session
    await session.stop()


async def test_brokers_that_did_not_respond_in_time_get_no_further_requests(session):
    for _ in range(2):
        with pytest.raises(NoResponseError):
            await port_that_responds(session, silent={1, 2})

    assert await port_that_responds(session, silent={1, 2}) == 3


class Timed(Connections):
    time_ms = 0

    def now_ms(self):
        return self.time_ms


def test_broker_that_timed_out_regains_its_rank_later():
    settings = read_settings(ConnectionSettings, "127.0.0.1:1,127.0.0.1:2", {})
    connections = Timed(settings)
    metadata = AdminSession(settings, connections).metadata
    first, second = metadata.addresses()
    metadata.timed_out(first)

    connections.time_ms = AVOID_MS - 1
    assert metadata.addresses() == [second, first]
    connections.time_ms = AVOID_MS
    assert metadata.addresses() == [first, second]


async def test_demoted_broker_is_not_asked_while_another_responds(session):
    brokers = [Broker(id=n, host="127.0.0.1", port=n) for n in (1, 2)]
    brokers[0].demotion.cause = Demotion.DISK
    known = session.metadata.snapshot
    session.metadata.snapshot = known.with_cluster(DescribeClusterResponse(brokers=brokers))

    assert await port_that_responds(session) == 2
