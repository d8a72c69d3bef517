"""``ottla up --secure``: a closed cluster, its administrator and its first user, in one command."""

import asyncio
import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka import KafkaError, Producer

from ottla.cli.main import run
from ottla.client import Admin
from ottla.client.profile import load_profile
from ottla.testing.broker_process import BrokerProcess
from ottla.testing.forked_brokers import launch

pytestmark = [pytest.mark.integration, pytest.mark.timeout(120)]


class Secure:
    """The broker and its certificates."""

    def __init__(self, broker: BrokerProcess, certificates: Path) -> None:
        self.broker = broker
        self.certificates = certificates

    def send(self, topic: str, password: str) -> KafkaError:
        """Send a record as ``ann``; return the first error of the record or the connection."""
        errors: list[KafkaError] = []
        producer = Producer(
            {
                "bootstrap.servers": self.broker.kafka_address,
                "security.protocol": "SASL_SSL",
                "ssl.ca.location": str(self.certificates / "ca.pem"),
                "sasl.mechanism": "SCRAM-SHA-256",
                "sasl.username": "ann",
                "sasl.password": password,
                "error_cb": errors.append,
            }
        )
        producer.produce(topic, b"x", on_delivery=lambda error, _: errors.append(error))
        while not errors:
            producer.poll(0.1)
        producer.purge()
        return errors[0]


@pytest.fixture(scope="module")
def secure(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Secure]:
    directory = tmp_path_factory.mktemp("secure")
    broker = BrokerProcess(
        data_directory=directory, kafka_name="SASL_SSL", arguments=("--secure",), launcher=launch
    )
    with broker:
        yield Secure(broker, directory / "certs")


def test_user_does_what_the_administrator_allows(secure: Secure, monkeypatch) -> None:
    monkeypatch.setenv("OTTLA_PROFILE", str(secure.certificates / "admin.toml"))
    monkeypatch.setenv("OTTLA_NEW_PASSWORD", "secret")
    assert run(["topic", "create", "diary", "closed"]) == 0
    assert run(["user", "add", "ann"]) == 0
    assert run(["acl", "add", "ann", "write", "--topic", "diary"]) == 0

    assert secure.send("diary", "secret") is None
    assert secure.send("closed", "secret").code() == KafkaError.TOPIC_AUTHORIZATION_FAILED
    assert secure.send("diary", "guess").code() == KafkaError._AUTHENTICATION


async def test_profile_of_the_administrator_is_for_both_protocols(secure: Secure) -> None:
    profile = secure.certificates / "admin.toml"
    outcomes: list[KafkaError | None] = []

    async with Admin(profile=str(profile)) as admin:
        assert "admin" in await admin.list_users()
    producer = Producer(load_profile(str(profile)).librdkafka())
    producer.produce("of-admin", b"x", on_delivery=lambda error, _: outcomes.append(error))
    producer.flush(20)

    assert outcomes == [None]
    assert profile.stat().st_mode & 0o077 == 0


def secured(directory: Path) -> BrokerProcess:
    return BrokerProcess(
        data_directory=directory, kafka_name="SASL_SSL", arguments=("--secure",), launcher=launch
    )


@pytest.mark.slow
@pytest.mark.parametrize("keeps_profile", [True, False])
async def test_restart_keeps_the_administrators_new_password(tmp_path, keeps_profile) -> None:
    profile = tmp_path / "certs" / "admin.toml"
    with secured(tmp_path):
        async with Admin(profile=str(profile)) as admin:
            await admin.set_password("admin", "changed")
    if not keeps_profile:
        profile.unlink()

    with secured(tmp_path) as broker:
        async with Admin(profile=str(profile), username="admin", password="changed") as admin:
            assert "admin" in await admin.list_users()
        assert ("write the new one there" in broker.stderr()) == keeps_profile


@pytest.mark.slow
async def test_restart_does_not_bring_back_a_removed_administrator(tmp_path, capsys) -> None:
    with secured(tmp_path):
        async with Admin(profile=str(tmp_path / "certs" / "admin.toml")) as admin:
            await admin.delete_user("admin")

    with secured(tmp_path) as broker:
        known = ["--bootstrap", broker.grpc_address, "--certs", str(tmp_path / "certs")]
        assert await asyncio.to_thread(run, ["user", "list", "--json", *known]) == 0

    assert json.loads(capsys.readouterr().out) == []
