"""Clients log in with tokens of an OpenID Connect provider, by both protocols."""

import time
from collections.abc import Iterator
from contextlib import closing

import grpc
import pytest
from confluent_kafka import KafkaError, Producer
from kombu import Connection

from ottla.celery.publisher import Publisher
from ottla.testing.broker_process import BrokerProcess, free_port
from ottla.v1.access_pb2 import ListUsersRequest, ListUsersResponse
from tests.integration.access.token_provider import AUDIENCE, ISSUER, Provider
from tests.support.outcomes import error_of

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]


@pytest.fixture(scope="module")
def provider() -> Iterator[Provider]:
    with Provider() as provider:
        yield provider


@pytest.fixture(scope="module")
def broker(provider: Provider) -> Iterator[BrokerProcess]:
    port = free_port()
    broker = BrokerProcess(kafka_name="")
    broker.kafka_port = port
    settings = {
        "listeners": f"SASL_PLAINTEXT://127.0.0.1:{port}",
        "authorizer.enable": "true",
        "super.users": "User:robot",
        "sasl.oauthbearer.jwks.endpoint.url": provider.url,
        "sasl.oauthbearer.expected.issuer": ISSUER,
        "sasl.oauthbearer.expected.audience": AUDIENCE,
        "sasl.oauthbearer.sub.claim.name": "name",
        "sasl.oauthbearer.clock.skew.seconds": "0",
    }
    broker.arguments = tuple(
        part for key, value in settings.items() for part in ("--set", f"{key}={value}")
    )
    with broker:
        yield broker


def first_outcome(broker: BrokerProcess, token: str) -> KafkaError | None:
    """Send a record with a token; return its error, or the connection's if that comes first."""
    outcomes: list[KafkaError | None] = []
    producer = Producer(
        {
            "bootstrap.servers": broker.kafka_address,
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "OAUTHBEARER",
            "oauth_cb": lambda _: (token, time.time() + 300),
            "error_cb": outcomes.append,
        }
    )
    producer.produce("events", b"x", on_delivery=lambda error, _: outcomes.append(error))
    while not outcomes:
        producer.poll(0.1)
    producer.purge()
    return outcomes[0]


def test_token_lets_a_kafka_client_in(broker: BrokerProcess, provider: Provider) -> None:
    assert first_outcome(broker, provider.token("robot")) is None


@pytest.mark.parametrize(
    "wrong", [{"aud": "another"}, {"iss": "https://other.example"}, {"exp": 1_000_000_000}]
)
def test_token_for_others_or_of_the_past_lets_nobody_in(
    broker: BrokerProcess, provider: Provider, wrong: dict[str, object]
) -> None:
    error = first_outcome(broker, provider.token("robot", **wrong))

    assert error is not None
    assert error.code() == KafkaError._AUTHENTICATION


def users(broker: BrokerProcess, token: str) -> grpc.StatusCode:
    with grpc.insecure_channel(broker.grpc_address) as channel:
        call = channel.unary_unary(
            "/ottla.v1.AccessControl/ListUsers",
            request_serializer=ListUsersRequest.SerializeToString,
            response_deserializer=ListUsersResponse.FromString,
        )
        try:
            call(ListUsersRequest(), metadata=[("authorization", f"Bearer {token}")], timeout=20)
        except grpc.RpcError as error:
            return error.code()
    return grpc.StatusCode.OK


def test_token_lets_a_grpc_client_in(broker: BrokerProcess, provider: Provider) -> None:
    assert users(broker, provider.token("robot")) is grpc.StatusCode.OK
    assert users(broker, provider.token("ann")) is grpc.StatusCode.PERMISSION_DENIED
    assert users(broker, "no.token.this") is grpc.StatusCode.UNAUTHENTICATED


def test_task_is_sent_after_its_token_expired_between_calls(broker, provider):
    options = {"token": lambda: provider.token("robot", exp=int(time.time()) + 4)}
    connection = Connection(f"ottla://{broker.grpc_address}", transport_options=options)
    with closing(Publisher.of(connection)) as publisher:
        publisher.publish("jobs", {})
        time.sleep(5)

        assert error_of(publisher.publish, "jobs", {}) is None
        assert error_of(publisher.publish, "other-jobs", {}) is None
