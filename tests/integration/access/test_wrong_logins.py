"""Who does not get in learns why in its own protocol, and the broker's log says it once."""

import time
from collections.abc import Iterator
from typing import Any

import pytest
from confluent_kafka import KafkaError

from ottla.client import Admin
from ottla.model.errors import AuthenticationError
from tests.integration.access.closed_broker import PASSWORD, ClosedBroker, closed_broker

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(120)]

REFUSED = KafkaError._AUTHENTICATION
DISCONNECTED = KafkaError._ALL_BROKERS_DOWN


@pytest.fixture(scope="module")
def broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ClosedBroker]:
    with closed_broker(tmp_path_factory.mktemp("certs")) as broker:
        yield broker


def with_token(token: str) -> dict[str, Any]:
    return {
        "sasl_mechanism": "OAUTHBEARER",
        "oauth_cb": lambda _: (token, time.time() + 300),
    }


@pytest.mark.parametrize(
    ("port_of", "changes", "code", "cause"),
    [
        ("SASL_SSL", {"sasl_password": "guessed"}, REFUSED, "user or password is wrong"),
        (
            "SASL_PLAINTEXT",
            {"sasl_mechanism": "PLAIN", "sasl_username": "nobody"},
            REFUSED,
            "user or password is wrong",
        ),
        ("SASL_PLAINTEXT", {"security_protocol": "PLAINTEXT"}, DISCONNECTED, "needs SASL"),
        ("PLAINTEXT", {"security_protocol": "SASL_PLAINTEXT"}, REFUSED, "does not use it"),
        ("PLAINTEXT", {"security_protocol": "SSL"}, DISCONNECTED, "looks like TLS"),
        ("SSL", {"security_protocol": "PLAINTEXT"}, DISCONNECTED, "does not use TLS"),
    ],
    ids=["password", "user", "no-sasl", "sasl-on-plain", "tls-on-plain", "plain-on-tls"],
)
def test_kafka_client_that_does_wrong_gets_an_error_and_one_line(
    broker: ClosedBroker, port_of: str, changes: dict[str, Any], code: int, cause: str
) -> None:
    if changes.get("security_protocol") == "SASL_PLAINTEXT":
        changes = {**changes, "sasl_mechanism": "PLAIN", "sasl_username": "ann"}
        changes["sasl_password"] = PASSWORD

    errors = broker.errors(broker.kafka(port_of, **changes))

    assert code in {error.code() for error in errors}, errors
    assert len(broker.lines(cause, f"listener={port_of} ")) == 1, broker.process.stderr()


@pytest.mark.parametrize(
    ("claims", "cause"),
    [
        ({"exp": 1_000_000_000}, "Signature has expired"),
        ({"iss": "https://other.example"}, "Invalid issuer"),
        ({"aud": "another"}, "doesn't match"),
        ({"nbf": time.time() + 3_600}, "not yet valid"),
    ],
    ids=["expired", "foreign", "for-others", "of-the-future"],
)
async def test_token_that_is_not_good_is_refused_by_both_protocols(
    broker: ClosedBroker, claims: dict[str, Any], cause: str
) -> None:
    token = broker.provider.token("robot", **claims)

    errors = broker.errors(broker.kafka("SASL_SSL", **with_token(token)))
    with pytest.raises(AuthenticationError, match=cause):
        async with Admin(**broker.options(token=token)):
            pass

    assert REFUSED in {error.code() for error in errors}
    assert len(broker.lines(cause, "kafka.authentication_failed")) == 1
    assert len(broker.lines(cause, "grpc.authentication_failed")) == 1


async def test_clocks_may_differ_by_half_a_minute(broker: ClosedBroker) -> None:
    now_s = int(time.time())

    for claims in ({"exp": now_s - 10}, {"nbf": now_s + 10, "iat": now_s + 10}):
        token = broker.provider.token("robot", **claims)
        async with Admin(**broker.options(token=token)) as admin:
            assert "ann" in await admin.list_users()
        assert broker.errors(broker.kafka("SASL_SSL", **with_token(token)), count=0) == []


async def test_wrong_password_by_grpc_gets_the_same_words(broker: ClosedBroker) -> None:
    for user in ("ann", "nobody"):
        with pytest.raises(AuthenticationError, match="user or password is wrong"):
            async with Admin(**broker.options(username=user, password="guessed")):
                pass

    # Only the broker's log tells a wrong password from an unknown user.
    assert len(broker.lines("grpc.authentication_failed", "user or password is wrong")) == 2


async def test_no_secret_is_seen_anywhere(broker: ClosedBroker) -> None:
    token = broker.provider.token("robot")
    broker.errors(broker.kafka("SASL_SSL", sasl_password="guessed-secret"), count=1)
    async with Admin(**broker.options(token=token)) as admin:
        users = repr(await admin.list_users())

    everything = broker.process.stderr() + broker.metrics() + users + broker.arguments
    for secret in (PASSWORD, "guessed-secret", token, token.rpartition(".")[2]):
        assert secret not in everything
