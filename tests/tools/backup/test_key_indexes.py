"""An operator's commands work on a real broker with key indexes, whose files are only derived."""

import sys
from pathlib import Path
from urllib.request import urlopen

import pytest

from ottla.client.blocking import Keys
from ottla.testing.broker_process import BrokerProcess
from tests.integration.advice.conftest import user  # noqa: F401
from tests.integration.advice.user import eventually
from tests.tools.backup.test_troubled_cluster import send

# ruff: noqa: F811

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(240)]

FILE = "orders-0/key-index.sqlite"


def fill(user, broker, data):
    user.connect_to(broker.grpc_address)
    settings = ("--config=key.index=true", "--config=file.delete.delay.ms=0")
    user.run("topic", "create", "orders", "--partitions=1", *settings)
    with Keys("orders", bootstrap_servers=broker.grpc_address) as keys:
        keys.append(b"kept", [b"old", b"new"])
        keys.put(b"deleted", b"old")
        keys.delete(b"deleted")
        for _ in range(17):
            keys.append(b"filler", [b""] * 1_000)
    eventually(lambda: list(data.rglob(FILE)))
    return next(data.rglob(FILE))


def check(broker, topic="orders"):
    with Keys(topic, bootstrap_servers=broker.grpc_address) as keys:
        kept = keys.get(b"kept")
        assert (kept.offset, kept.value, keys.get(b"deleted")) == (1, b"new", None)


def metrics(broker):
    with urlopen(f"{broker.http_url}/metrics") as response:
        return response.read().decode()


def test_restored_cluster_and_restored_topic_are_read_by_key(user, tmp_path):
    data, backups, new = (tmp_path / name for name in ("data", "backups", "new"))
    with BrokerProcess(data_directory=data) as broker:
        fill(user, broker, data)
        user.run("topic", "create", "plain", "--partitions=2")
        user.run("backup", "create", backups)
        user.run("restore", backups, "--topic=orders", "--as=copy")
        check(broker, "copy")
        indexed = ("--topic=plain", "--as=other", "--config=key.index=true")
        assert "cannot be enabled" in user.run("restore", backups, *indexed, status=None)
    assert not list(backups.rglob("key-index*"))
    restore = ("restore", backups, "--data", new)
    assert "cannot have both" in user.run(*restore, "--config=write.caching=true", status=None)
    user.run(*restore)
    with BrokerProcess(data_directory=new) as broker:
        check(broker)


def test_file_is_listed_rebuilt_and_deleted_with_its_topic(user, tmp_path):
    with BrokerProcess(data_directory=tmp_path) as broker:
        file = fill(user, broker, tmp_path)
        assert broker.stop() == 0
    user.run("log", "verify", file.parent)
    dumped = user.run("log", "dump", file.parent)
    assert file.name in dumped
    assert "SQLite format" not in dumped
    file.write_bytes(file.read_bytes()[:100_000])
    with BrokerProcess(data_directory=tmp_path) as broker:
        check(broker)
        assert "ottla_key_index_rebuilds_total 1" in metrics(broker)
        user.connect_to(broker.grpc_address)
        user.run("topic", "delete", "orders", "--yes")
        eventually(lambda: not list(file.parent.parent.glob("orders-0*")))


def test_doctor_shows_an_index_that_cannot_be_built(user, tmp_path):
    with BrokerProcess(data_directory=tmp_path) as broker:
        file = fill(user, broker, tmp_path)
    file.unlink()
    file.mkdir()
    with BrokerProcess(data_directory=tmp_path) as broker:
        user.connect_to(broker.grpc_address)
        eventually(lambda: "ottla_key_index_failed_partitions 1" in metrics(broker))
        assert "cannot build the key index of orders-0" in user.run("doctor", "--json", status=None)
        file.rmdir()
        check(broker)


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
def test_broker_without_an_indexed_topic_does_not_load_sqlite(user, tmp_path):
    with BrokerProcess(data_directory=tmp_path) as broker:
        user.connect_to(broker.grpc_address)
        user.run("topic", "create", "plain")
        send(broker.grpc_address, "plain", b"value")
        assert "sqlite3" not in Path(f"/proc/{broker.pid}/maps").read_text()
