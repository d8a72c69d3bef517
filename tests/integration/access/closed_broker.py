"""A broker with a listener of each kind, users and tokens, and clients that may do wrong."""

import asyncio
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.request import urlopen

from confluent_kafka import KafkaError, Producer

from ottla.cli.certificates.create import make_certificates
from ottla.client import Admin
from ottla.testing.broker_process import BrokerProcess, free_port
from tests.integration.access.token_provider import Provider

PASSWORD = "hunter2-hunter2"
PROTOCOLS = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")


@dataclass
class ClosedBroker:
    process: BrokerProcess
    provider: Provider
    certificates: Path
    ports: dict[str, int]

    @property
    def authority(self) -> str:
        return str(self.certificates / "ca.pem")

    @property
    def arguments(self) -> str:
        """What every user of the machine sees of its process."""
        return Path(f"/proc/{self.process.pid}/cmdline").read_text()

    def options(self, **credentials: Any) -> dict[str, Any]:
        """Of a client by gRPC."""
        return {
            "bootstrap_servers": self.process.grpc_address,
            "ssl_ca_location": self.authority,
            **credentials,
        }

    def kafka(self, port_of: str, **changes: Any) -> dict[str, Any]:
        """Configure a client of Kafka that is right for a listener, apart from the changes."""
        right = {
            "bootstrap.servers": f"127.0.0.1:{self.ports[port_of]}",
            "security.protocol": port_of,
            "ssl.ca.location": self.authority,
            "reconnect.backoff.ms": 20,
            "reconnect.backoff.max.ms": 50,
        }
        if "SASL" in port_of:
            right |= {
                "sasl.mechanism": "SCRAM-SHA-256",
                "sasl.username": "ann",
                "sasl.password": PASSWORD,
            }
        named = {
            name if name == "oauth_cb" else name.replace("_", "."): value
            for name, value in changes.items()
        }
        if "oauth_cb" in named:
            right = {name: value for name, value in right.items() if "sasl" not in name}
        return {**right, **named}

    def errors(self, configuration: dict[str, Any], *, count: int = 3) -> list[KafkaError]:
        """Have a client try until it has got so many errors; return them."""
        errors: list[KafkaError] = []
        producer = Producer({**configuration, "error_cb": errors.append})
        producer.produce("events", b"x")
        deadline_s = time.monotonic() + 30
        while len(errors) < count and time.monotonic() < deadline_s:
            producer.poll(0.1)
        producer.purge()
        producer.poll(0)
        return errors

    def metrics(self) -> str:
        with urlopen(f"{self.process.http_url}/metrics", timeout=20) as answer:
            return str(answer.read().decode())

    def lines(self, *words: str) -> list[str]:
        """Return the lines of its log that have all these words."""
        return [
            line
            for line in self.process.stderr().splitlines()
            if all(word in line for word in words)
        ]


@contextmanager
def closed_broker(directory: Path, **settings: str) -> Iterator[ClosedBroker]:
    """Start one; ``settings`` have underscores for dots."""
    make_certificates(directory, brokers=1, hosts=(), clients=("client",), days=1)
    ports = {name: free_port() for name in PROTOCOLS}
    with Provider() as provider:
        chosen = {
            "listeners": ",".join(f"{name}://127.0.0.1:{port}" for name, port in ports.items()),
            "ssl.ca.location": str(directory / "ca.pem"),
            "ssl.certificate.location": str(directory / "broker-0.pem"),
            "ssl.key.location": str(directory / "broker-0-key.pem"),
            "ssl.client.auth": "none",
            "authorizer.enable": "true",
            "super.users": "User:ann;User:robot;User:ANONYMOUS",
            **provider.settings(),
            **{name.replace("_", "."): value for name, value in settings.items()},
        }
        arguments = tuple(
            part for key, value in chosen.items() for part in ("--set", f"{key}={value}")
        )
        with BrokerProcess(kafka_name="", arguments=arguments) as process:
            broker = ClosedBroker(process, provider, directory, ports)
            asyncio.run(_add_user(broker))
            yield broker


async def _add_user(broker: ClosedBroker) -> None:
    async with Admin(**broker.options(token=broker.provider.token("robot"))) as admin:
        await admin.set_password("ann", PASSWORD)


def while_time_passes(seconds: float, act: Callable[[], object]) -> int:
    """Do something again and again for so long; return how often."""
    count, end_s = 0, time.monotonic() + seconds
    while time.monotonic() < end_s:
        act()
        count += 1
    return count
