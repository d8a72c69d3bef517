"""Proofs of identity end, and clients go on without a loss because they prove it again in time."""

import time
from collections.abc import Iterator

import pytest
from confluent_kafka import KafkaError, Producer

import ottla.client
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.metadata import MetadataRequest
from ottla.common.wire.messages.sasl_authenticate import SaslAuthenticateRequest
from ottla.common.wire.messages.sasl_handshake import SaslHandshakeRequest
from ottla.testing.broker_process import BrokerProcess
from tests.integration.access.closed_broker import (
    PASSWORD,
    ClosedBroker,
    closed_broker,
    while_time_passes,
)
from tests.support.kafka_frames import KafkaConnection

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(120)]

SESSION_MS = 1_500


@pytest.fixture(scope="module")
def broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ClosedBroker]:
    certificates = tmp_path_factory.mktemp("certs")
    with closed_broker(certificates, **{"connections.max.reauth.ms": str(SESSION_MS)}) as broker:
        yield broker


def test_kafka_client_proves_itself_again_on_its_connection(broker: ClosedBroker) -> None:
    outcomes: list[KafkaError | None] = []
    errors: list[KafkaError] = []
    producer = Producer({**broker.kafka("SASL_SSL"), "error_cb": errors.append})

    def produce() -> None:
        producer.produce("events", b"x", on_delivery=lambda error, _: outcomes.append(error))
        producer.flush(10)

    sent = while_time_passes(3 * SESSION_MS / 1000, produce)

    assert outcomes == [None] * sent
    assert errors == []
    assert len(broker.lines("access.logged_in", "User:ann")) > 2


def test_kafka_client_that_does_not_is_disconnected(broker: ClosedBroker) -> None:
    process = BrokerProcess(kafka_port=broker.ports["SASL_PLAINTEXT"])
    request = MetadataRequest(topics=[])
    with KafkaConnection(process) as connection:
        connection.ask(ApiKey.SASL_HANDSHAKE, 1, SaslHandshakeRequest(mechanism="PLAIN"))
        proof = SaslAuthenticateRequest(auth_bytes=f"\0ann\0{PASSWORD}".encode())
        answer = connection.ask(ApiKey.SASL_AUTHENTICATE, 2, proof)
        assert 0 < answer.session_lifetime_ms <= SESSION_MS
        assert connection.ask(ApiKey.METADATA, 9, request).brokers

        while_time_passes(SESSION_MS / 1000, lambda: None)
        connection.say(ApiKey.METADATA, 9, request, silent=True)

        assert connection.is_closed()


@pytest.mark.parametrize("by", ["password", "token"])
async def test_grpc_client_goes_on_without_a_loss(broker: ClosedBroker, by: str) -> None:
    tokens: list[str] = []

    def next_token() -> str:
        tokens.append(broker.provider.token("robot", exp=int(time.time()) + 2))
        return tokens[-1]

    known = {"username": "ann", "password": PASSWORD} if by == "password" else {"token": next_token}
    options = broker.options(**known)
    topic = f"by-{by}"
    sent = 0
    async with (
        ottla.client.Producer(**options) as producer,
        ottla.client.Consumer(topic, auto_offset_reset="earliest", **options) as consumer,
    ):
        end_s = time.monotonic() + 3 * SESSION_MS / 1000
        while time.monotonic() < end_s:
            await producer.send_and_wait(topic, str(sent).encode())
            record = await anext(aiter(consumer))
            assert record.value == str(sent).encode()
            sent += 1

    assert sent > 3
    assert by == "password" or len(tokens) > 2
