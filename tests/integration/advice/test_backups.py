"""Advice on backups and restores works."""

import re

import pytest

from ottla.client.blocking import Producer
from ottla.testing.broker_process import BrokerProcess

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]


def test_damaged_backup_is_replaced_and_the_restored_cluster_starts(user, tmp_path):
    backups = tmp_path / "my backups"
    with BrokerProcess() as source:
        user.connect_to(source.grpc_address)
        user.run("topic", "create", "web")
        user.run("backup", "create", backups)
        next(backups.rglob("*.metadata")).unlink()
        damaged = user.run("backup", "verify", backups, status=1)
        user.follow("cli/backup/run.py", "backup create", damaged)
        next(backups.rglob("*.metadata")).write_bytes(b"")
        (backups / "damaged").touch()  # so that the file cannot be marked
        damaged = user.run("backup", "verify", backups, status=1)
        user.follow("cli/backup/run.py", "backup create --full", damaged)

    restored = user.run("restore", backups, "--data", tmp_path / "restored")

    up = user.copy("cli/backup/restoring.py", "up --data --brokers", restored)
    with BrokerProcess(subcommand=up, data_directory=tmp_path / "restored") as broker:
        user.connect_to(broker.grpc_address)
        assert "web" in user.run("topic", "list")


def test_restored_cluster_is_started_as_secure_as_its_source(user, tmp_path):
    backups, restored = tmp_path / "backups", tmp_path / "restored"
    secure = {"data_directory": tmp_path / "source", "kafka_name": "SASL_SSL"}
    with BrokerProcess(arguments=("--secure",), **secure):
        user.set_variable("OTTLA_PROFILE", str(tmp_path / "source/certs/admin.toml"))
        user.run("topic", "create", "web")
        user.run("backup", "create", backups)

    printed = user.run("restore", backups, "--data", restored)

    up = user.copy("cli/backup/restoring.py", "up --data --brokers", printed)
    assert "--secure" in up
    with BrokerProcess(subcommand=up, data_directory=restored, kafka_name="SASL_SSL"):
        user.set_variable("OTTLA_PROFILE", str(restored / "certs/admin.toml"))
        assert "web" in user.run("topic", "list")


def test_rejected_restore_recommends_replacing_the_recreated_topic(user, tmp_path):
    backups = tmp_path / "my backups"
    with BrokerProcess() as broker, Producer(broker.grpc_address) as producer:
        user.connect_to(broker.grpc_address)
        user.run("topic", "create", "web", "--partitions", 3)
        for value in (b"read", b"unread"):
            producer.send_and_wait("web", value, partition=0)
        user.run("consume", "web", "--group", "billing", "--from-beginning", "--max", 1)
        user.run("backup", "create", backups)
        user.run("topic", "delete", "web", "--yes")
        producer.send_and_wait("web", b"later", partition=0)
        user.run("backup", "create", backups)
        command = ["restore", backups, "--topic", "web", "--yes"]

        for advice in (r"add (--.*)", r"specify (--backup \d+)"):
            command += re.search(advice, user.run(*command, status=1))[1].split()
        user.run(*command)

        assert "unread\nlater\n" in user.run("consume", "web", "--group", "billing", "--max", 2)
