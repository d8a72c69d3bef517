"""What an application does with an old Python client: write, read in a group, commit, resume.

``python -m compat.clients.old.python_clients given.properties LABEL CLIENT..``

This runs on other interpreters than the project's, and imports only the clients that are named.
"""

from __future__ import annotations

import asyncio
import importlib
import ssl
import sys
import time
from collections.abc import Callable
from importlib.metadata import version
from pathlib import Path
from typing import Any, Final, NamedTuple

from compat.clients.steps import PATIENCE_S, Steps, new_name


class Login(NamedTuple):
    """How to connect."""

    given: dict[str, str]
    protocol: str
    mechanism: str

    @property
    def servers(self) -> str:
        """The listeners of the protocol."""
        return self.given[self.protocol]

    def keywords(self, tokens: object) -> dict[str, Any]:
        """Return the arguments of kafka-python and aiokafka."""
        found: dict[str, Any] = {"bootstrap_servers": self.servers.split(",")}
        if self.mechanism:
            found |= {
                "security_protocol": self.protocol,
                "sasl_mechanism": self.mechanism,
                "sasl_plain_username": self.given["user"],
                "sasl_plain_password": self.given["password"],
                "sasl_oauth_token_provider": tokens,
            }
        if self.protocol == "SASL_SSL":
            found["ssl_context"] = ssl.create_default_context(cafile=self.given["ca"])
        return found


def of_kafka_python(login: Login, name: str, value: bytes) -> bytes:
    """Append a record; return the next record of the group, and commit it."""
    kafka = importlib.import_module("kafka")

    class Tokens:
        def token(self) -> str:
            return login.given["token"]

    options = login.keywords(Tokens())
    producer = kafka.KafkaProducer(acks="all", compression_type="gzip", **options)
    try:
        producer.send(name, value, partition=0).get(PATIENCE_S)
    finally:
        producer.close(1)
    consumer = kafka.KafkaConsumer(
        name,
        group_id=name,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        consumer_timeout_ms=int(PATIENCE_S * 1000),
        **options,
    )
    try:
        record = next(consumer)
        consumer.commit()
    finally:
        consumer.close()
    return bytes(record.value)


def of_aiokafka(login: Login, name: str, value: bytes) -> bytes:
    """See :func:`of_kafka_python`."""
    aiokafka = importlib.import_module("aiokafka")
    base: Any = importlib.import_module("aiokafka.abc").AbstractTokenProvider

    class Tokens(base):  # type: ignore[misc]
        async def token(self) -> str:
            return login.given["token"]

    async def round_trip() -> bytes:
        options = login.keywords(Tokens())
        async with aiokafka.AIOKafkaProducer(enable_idempotence=True, **options) as producer:
            await producer.send_and_wait(name, value, partition=0)
        async with aiokafka.AIOKafkaConsumer(
            name, group_id=name, auto_offset_reset="earliest", enable_auto_commit=False, **options
        ) as consumer:
            record = await consumer.getone()
            await consumer.commit()
        return bytes(record.value)

    return asyncio.run(asyncio.wait_for(round_trip(), PATIENCE_S))


def of_confluent_kafka(login: Login, name: str, value: bytes) -> bytes:
    """See :func:`of_kafka_python`."""
    confluent, given = importlib.import_module("confluent_kafka"), login.given
    options: dict[str, Any] = {"bootstrap.servers": login.servers}
    if login.mechanism:
        options |= {"security.protocol": login.protocol, "sasl.mechanism": login.mechanism}
        if login.mechanism == "OAUTHBEARER":
            options["oauth_cb"] = lambda _: (given["token"], time.time() + 300)
        else:
            options |= {"sasl.username": given["user"], "sasl.password": given["password"]}
    if login.protocol == "SASL_SSL":
        options["ssl.ca.location"] = given["ca"]
    errors: list[object] = []
    producer = confluent.Producer({**options, "enable.idempotence": True})
    producer.produce(name, value, partition=0, on_delivery=lambda error, _: errors.append(error))
    producer.flush(PATIENCE_S)
    if errors != [None]:
        raise RuntimeError(f"the record was not delivered: {errors}")
    consumer = confluent.Consumer({**options, "group.id": name, "auto.offset.reset": "earliest"})
    try:
        consumer.subscribe([name])
        record = consumer.poll(PATIENCE_S)
        if record is None or record.error():
            raise RuntimeError(f"no record was read: {record and record.error()}")
        consumer.commit(record, asynchronous=False)
        return bytes(record.value())
    finally:
        consumer.close()


CLIENTS: Final[dict[str, Callable[[Login, str, bytes], bytes]]] = {
    "kafka-python": of_kafka_python,
    "aiokafka": of_aiokafka,
    "confluent-kafka": of_confluent_kafka,
}


def main(path: str, label: str, *clients: str) -> int:
    """Run each client twice for each way to connect: the second run resumes after the commit."""
    lines = Path(path).read_text().splitlines()
    given = {key: value for key, _, value in (line.partition("=") for line in lines)}
    steps = Steps()
    for client in clients:
        for way in given["ways"].split(","):
            protocol, _, mechanism = way.partition(" ")
            with steps(f"{client} {version(client)} ({label}), {way}"):
                name = new_name(client)
                for value in (b"first", b"second"):
                    read = CLIENTS[client](Login(given, protocol, mechanism), name, value)
                    if read != value:
                        raise RuntimeError(f"the group read {read!r}, not {value!r}")
    return steps.status()


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
