"""The steps for securing a cluster are followed while applications write and read.

What it has each broker set, and the commands that it shows, are taken from the page; hosts and
ports are those of this machine. Nothing is refused, and nothing lost.
"""

import os
import re
import threading
import tomllib
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, Producer

import ottla.client.blocking
from ottla.common.security.broker_secret import create_secret_file
from ottla.testing.broker_process import free_port
from ottla.testing.cluster_processes import ClusterProcesses
from tests.support.commands import run_ottla
from tests.support.polling import wait_until
from tests.support.repository import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(300)]

MANUAL = ROOT / "docs" / "access-control.md"
PAGE = MANUAL.read_text().partition("\n## Securing a running cluster\n")[2]
PASSWORD = "hunter2"


def settings_on_the_page() -> list[dict[str, str]]:
    """Return what each round of restarts sets."""

    def flat(prefix: str, table: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
        for name, value in table.items():
            if isinstance(value, dict):
                yield from flat(f"{prefix}{name}.", value)
            else:
                yield prefix + name, str(value).lower() if isinstance(value, bool) else value

    blocks = re.findall(r"```toml\n(.*?)```", PAGE, re.DOTALL)
    return [dict(flat("", tomllib.loads(block))) for block in blocks]


def commands_under(title: str) -> list[str]:
    section = PAGE.partition(f". {title}\n")[2].partition("\n### ")[0]
    return re.findall(r"^ottla (.*?)$", section, re.MULTILINE)


class Closing:
    """A cluster that is closed."""

    def __init__(self, cluster: ClusterProcesses, certificates: Path) -> None:
        self.cluster = cluster
        self.certificates = certificates
        self.settings: dict[str, str] = {}
        brokers = cluster.brokers
        self.ports = [
            {
                "7092": broker.grpc_port,
                "9092": broker.kafka_port,
                "7192": free_port(),
                "9192": free_port(),
            }
            for broker in brokers
        ]
        self.first_arguments = [tuple(broker.arguments) for broker in brokers]

    def here(self, text: str, broker: int) -> str:
        """Return what the page says with the places of this machine."""

        def of_voter(match: re.Match[str]) -> str:
            return f"{match[1]}@127.0.0.1:{self.ports[int(match[1])][match[2]]}"

        text = re.sub(r"(\d)@[abc]\.example:(\d+)", of_voter, text)
        text = re.sub(
            r"(?:0\.0\.0\.0|[abc]\.example):(\d{4})\b",
            lambda match: f"127.0.0.1:{self.ports[broker][match[1]]}",
            text,
        )
        text = text.replace("/etc/ottla/broker", f"{self.certificates}/broker-{broker}")
        return text.replace("/etc/ottla", str(self.certificates))

    def run(self, command: str) -> None:
        """Run a command of the page as the administrator."""
        environment = {
            **{name: value for name, value in os.environ.items() if not name.startswith("OTTLA_")},
            "OTTLA_CERTS": str(self.certificates),
            "OTTLA_BOOTSTRAP": f"127.0.0.1:{self.ports[0]['7192']}",
            "OTTLA_NEW_PASSWORD": PASSWORD,
        }
        words = [word.strip("'") for word in command.split("#", maxsplit=1)[0].split()]
        words = [str(self.certificates) if word == "certs" else word for word in words]
        if words[0] == str(self.certificates):
            words[0] = "certs"
            words = [word.replace("a.example", "localhost") for word in words]
        run_ottla(*words, env=environment)

    def restart_one_after_another(
        self, new: Mapping[str, str], in_sync: Callable[[], bool], *, without: str = ""
    ) -> None:
        self.settings = {**self.settings, **new}
        self.settings.pop(without, None)
        for number, broker in enumerate(self.cluster.brokers):
            broker.stop()
            broker.arguments = (
                *self.first_arguments[number],
                *(
                    word
                    for key, value in self.settings.items()
                    for word in ("--set", f"{key}={self.here(value, number)}")
                ),
            )
            broker.start()
            wait(in_sync)

    def kafka(self, port: str, user: str = "") -> dict[str, Any]:
        servers = ",".join(f"127.0.0.1:{ports[port]}" for ports in self.ports)
        if not user:
            return {"bootstrap.servers": servers}
        return {
            "bootstrap.servers": servers,
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(self.certificates / "ca.pem"),
            "sasl.mechanism": "SCRAM-SHA-256",
            "sasl.username": user,
            "sasl.password": PASSWORD,
        }

    def is_in_sync(self, port: str) -> bool:
        """Whether every replica of the topic is."""
        closed = {} if port == "7092" else {"security_protocol": "SSL"}
        for name, file in (("ca", "ca"), ("certificate", "client"), ("key", "client-key")):
            if closed:
                closed[f"ssl_{name}_location"] = str(self.certificates / f"{file}.pem")
        servers = ",".join(f"127.0.0.1:{ports[port]}" for ports in self.ports)
        with ottla.client.blocking.Admin(servers, **closed) as admin:
            (topic,) = admin.describe_topics(["orders"])
        return all(len(one.in_sync_replicas) == 3 and one.leader >= 0 for one in topic.partitions)


wait = partial(wait_until, timeout_s=60, interval_s=0.1)


class Shop:
    """Writes numbers without a pause."""

    def __init__(self) -> None:
        self.next = 0
        self.failures: list[object] = []

    @contextmanager
    def writing(self, configuration: dict[str, Any]) -> Iterator[None]:
        """Write with a new client until the block ends and all is acknowledged."""
        producer = Producer({**configuration, "enable.idempotence": True, "linger.ms": 5})
        stop = threading.Event()

        def write() -> None:
            while not stop.wait(0.01):
                producer.produce("orders", str(self.next), on_delivery=self._delivered)
                self.next += 1
                producer.poll(0)

        thread = threading.Thread(target=write)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()
            assert producer.flush(60) == 0

    def _delivered(self, error: object, _: object) -> None:
        if error is not None:
            self.failures.append(error)


class Billing:
    """Reads them, in a group."""

    def __init__(self) -> None:
        self.read: list[int] = []
        self.failures: list[object] = []

    @contextmanager
    def reading(self, configuration: dict[str, Any]) -> Iterator[None]:
        """Read with a new client until the block ends."""
        consumer = Consumer(
            {**configuration, "group.id": "billing", "auto.offset.reset": "earliest"}
        )
        consumer.subscribe(["orders"])
        stop = threading.Event()

        def read() -> None:
            while not stop.is_set():
                message = consumer.poll(0.1)
                if message is not None and message.error() is not None:
                    self.failures.append(message.error())
                elif message is not None:
                    self.read.append(int(message.value() or b""))
            consumer.close()

        thread = threading.Thread(target=read)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()


def test_cluster_is_closed_while_applications_go_on(tmp_path: Path) -> None:
    shop, billing = Shop(), Billing()
    secret, added, encrypted, closed = settings_on_the_page()
    assert encrypted["grpc.inter.broker.listener"] == "CLOSED,OPEN"
    with ClusterProcesses(data_directory=tmp_path / "data") as cluster:
        closing = Closing(cluster, tmp_path / "certs")
        with ottla.client.blocking.Admin(cluster.bootstrap) as admin:
            admin.create_topics([ottla.client.NewTopic("orders", partitions=3)])
        with shop.writing(closing.kafka("9092")), billing.reading(closing.kafka("9092")):
            networking = MANUAL.with_name("networking.md").read_text()
            closing.run(re.findall(r"^ottla (certs create .*)$", networking, re.MULTILINE)[0])
            create_secret_file(closing.certificates / "secret")
            closing.restart_one_after_another(secret, lambda: closing.is_in_sync("7092"))
            closing.restart_one_after_another(added, lambda: closing.is_in_sync("7092"))
            for command in commands_under("Move the clients"):
                closing.run(command)
        with (
            shop.writing(closing.kafka("9192", "shop")),
            billing.reading(closing.kafka("9192", "billing")),
        ):
            for command in commands_under("Add rules"):
                closing.run(command)
            closing.restart_one_after_another(encrypted, lambda: closing.is_in_sync("7192"))
            closing.restart_one_after_another(
                closed,
                lambda: closing.is_in_sync("7192"),
                without="grpc.security.protocol.map",
            )
            sent = shop.next
            wait(lambda: set(range(sent)) <= set(billing.read))

    assert (shop.failures, billing.failures) == ([], [])
