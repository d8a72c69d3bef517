"""How kafka-python, aiokafka and confluent-kafka log in: a record sent with each mechanism.

``python -m compat.clients.logins.python_clients logins.properties``
"""

import asyncio
import ssl
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import aiokafka
import confluent_kafka
import kafka
from aiokafka.abc import AbstractTokenProvider as AiokafkaTokens
from kafka.net.sasl.oauth import AbstractTokenProvider as KafkaPythonTokens

from compat.clients.steps import Steps, new_name

PASSWORDS: Final = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")
Given = dict[str, str]
WAIT_S: Final = 15.0


def tls(given: Given, *, certificate: bool) -> ssl.SSLContext:
    """Return how to connect, with a certificate or without."""
    context = ssl.create_default_context(cafile=given["ca"])
    if certificate:
        context.load_cert_chain(given["certificate"], given["key"])
    return context


def of_kafka_python(given: Given, mechanism: str, password: str) -> None:
    """Send a record."""

    class Tokens(KafkaPythonTokens):  # type: ignore[misc]
        def token(self) -> str:
            return given["token"]

    options: dict[str, Any] = {"ssl_context": tls(given, certificate=not mechanism)}
    if mechanism == "OAUTHBEARER":
        options["sasl_oauth_token_provider"] = Tokens()
    elif mechanism:
        options |= {"sasl_plain_username": given["user"], "sasl_plain_password": password}
    protocol = "SASL_SSL" if mechanism else "SSL"
    with kafka.KafkaProducer(
        bootstrap_servers=given[protocol].split(","),
        security_protocol=protocol,
        sasl_mechanism=mechanism or None,
        max_block_ms=int(WAIT_S * 1000),
        **options,
    ) as producer:
        producer.send(given["topic"], b"x").get(timeout=WAIT_S)


def of_aiokafka(given: Given, mechanism: str, password: str) -> None:
    """Send a record."""

    class Tokens(AiokafkaTokens):  # type: ignore[misc]
        async def token(self) -> str:
            return given["token"]

    async def send() -> None:
        options: dict[str, Any] = {"ssl_context": tls(given, certificate=not mechanism)}
        if mechanism:
            options["sasl_mechanism"] = mechanism
        if mechanism == "OAUTHBEARER":
            options["sasl_oauth_token_provider"] = Tokens()
        elif mechanism:
            options |= {"sasl_plain_username": given["user"], "sasl_plain_password": password}
        protocol = "SASL_SSL" if mechanism else "SSL"
        producer = aiokafka.AIOKafkaProducer(
            bootstrap_servers=given[protocol], security_protocol=protocol, **options
        )
        await producer.start()
        try:
            await producer.send_and_wait(given["topic"], b"x")
        finally:
            await producer.stop()

    asyncio.run(asyncio.wait_for(send(), 2 * WAIT_S))


def of_confluent_kafka(given: Given, mechanism: str, password: str) -> None:
    """Send a record."""
    protocol = "SASL_SSL" if mechanism else "SSL"
    options: dict[str, Any] = {"ssl.ca.location": given["ca"]}
    if mechanism == "OAUTHBEARER":
        options["oauth_cb"] = lambda _: (given["token"], time.time() + 300)
    elif mechanism:
        options |= {"sasl.username": given["user"], "sasl.password": password}
    else:
        options |= {
            "ssl.certificate.location": given["certificate"],
            "ssl.key.location": given["key"],
        }
    if mechanism:
        options["sasl.mechanism"] = mechanism
    errors: list[Any] = []
    producer = confluent_kafka.Producer(
        {
            "bootstrap.servers": given[protocol],
            "security.protocol": protocol,
            "message.timeout.ms": int(WAIT_S * 1000),
            **options,
        }
    )
    producer.produce(given["topic"], b"x", on_delivery=lambda error, _: errors.append(error))
    producer.flush(2 * WAIT_S)
    if errors != [None]:
        raise RuntimeError(f"the record was not delivered: {errors}")


CLIENTS: Final[dict[str, Callable[[Given, str, str], None]]] = {
    "kafka-python": of_kafka_python,
    "aiokafka": of_aiokafka,
    "confluent-kafka": of_confluent_kafka,
}


def main(path: str) -> int:
    """Run all steps."""
    lines = Path(path).read_text().splitlines()
    given = {key: value for key, _, value in (line.partition("=") for line in lines)}
    given["topic"] = new_name("logins")
    steps = Steps()
    for name, send in CLIENTS.items():
        for mechanism in (*PASSWORDS, "OAUTHBEARER", ""):
            with steps(f"{name}: {mechanism or 'a certificate'}"):
                send(given, mechanism, given["password"])
        with steps(f"{name}: a wrong password is refused"):
            try:
                send(given, "SCRAM-SHA-256", "wrong")
            except Exception:  # noqa: BLE001 -- each client has its own
                continue
            raise RuntimeError("it was taken")
    return steps.status()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
