"""The commands back up a real broker that cannot read some records, and restore all the others."""

import json

import pytest

from ottla.client.blocking import Consumer, Producer
from ottla.testing.broker_process import BrokerProcess
from ottla.testing.cluster_processes import ClusterProcesses
from tests.integration.advice.conftest import user  # noqa: F401
from tests.integration.advice.user import eventually
from tests.support.lost_chunks import lose_chunks

# ruff: noqa: F811

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(240)]

ARCHIVED = ("--config=remote.storage.enable=true", "--config=local.retention.ms=1000")


def broker_with(settings, data):
    flags = [f"--set={key}={value}" for key, value in settings.items()]
    return BrokerProcess(data_directory=data, arguments=flags)


def send(address, topic, *values):
    with Producer(address, compression_type="none") as producer:
        for value in values:
            producer.send_and_wait(topic, value, key=value, partition=0)


def rot(segments):
    with next(each for each in segments if b"rotten" in each.read_bytes()).open("r+b") as segment:
        segment.seek(segment.read().index(b"rotten"))
        segment.write(b"?")


def read(address, topic, count):
    with Consumer(topic, bootstrap_servers=address, auto_offset_reset="earliest") as consumer:
        return [consumer.getone().value for _ in range(count)]


def test_lost_chunk_and_damaged_batch_cost_only_their_records(user, tmp_path):
    data, store, backups = (tmp_path / name for name in ("data", "store", "backups"))
    settings = {"archive.location": str(store), "log.retention.check.interval.ms": "200"}

    def archive(offset, value):
        send(broker.grpc_address, "old", value)
        eventually(lambda: f"{offset + 1:020}" == min(data.rglob("old-0/*.log")).stem)

    with broker_with(settings, data) as broker:
        user.connect_to(broker.grpc_address)
        user.run("topic", "create", "old", "--partitions=1", *ARCHIVED)
        user.run("topic", "create", "keys", "--partitions=1", "--config=cleanup.policy=compact")
        archive(0, b"saved")
        user.run("backup", "create", backups)
        archive(1, b"lost")
        archive(2, b"intact")
        send(broker.grpc_address, "keys", b"before", b"rotten", b"after" * 2_000, b"last")
    lose_chunks(store, 0, 1)
    with broker_with(settings, data) as broker:
        user.connect_to(broker.grpc_address)
        rot(data.rglob("keys-0/*.log"))
        created = user.run("backup", "create", backups, status=3)

    for printed in (created, user.run("backup", "verify", backups, status=3)):
        assert "lacks offsets 1 to 1 of keys-0" in printed
        assert "lacks offsets 1 to 1 of old-0" in printed
    assert "Keeping backup 1" in user.run("backup", "prune", backups, "--keep=1")
    (backups / "ottla-backup").unlink()
    (backups / "000002.manifest").unlink()
    assert "restored despite the damage" in user.run("backup", "verify", backups, status=1)
    listed = json.loads(user.run("backup", "list", backups, "--json"))
    assert [each["status"] for each in listed] == ["complete", "incomplete"]
    restore = ("restore", backups, "--data", tmp_path / "new")
    assert "--skip-damaged" in user.run(*restore, status=1)
    user.run(*restore, "--skip-damaged", "--yes")
    with BrokerProcess(data_directory=tmp_path / "new") as broker:
        assert read(broker.grpc_address, "old", 2) == [b"saved", b"intact"]
        assert read(broker.grpc_address, "keys", 3) == [b"before", b"after" * 2_000, b"last"]


def commit(address, transactional_id, value):
    with Producer(address, transactional_id=transactional_id) as producer, producer.transaction():
        producer.send("safe", value)


def test_backup_without_a_broker_restores_a_cluster_that_commits_transactions(user, tmp_path):
    backups, new = tmp_path / "backups", tmp_path / "new"
    settings = {
        "transaction.state.log.num.partitions": "3",
        "transaction.state.log.replication.factor": "1",
    }
    with ClusterProcesses(size=3, settings=settings) as cluster:
        user.connect_to(cluster.bootstrap)
        user.run("topic", "create", "safe", "--partitions=1", "--replication-factor=3")
        user.run("topic", "create", "lone", "--partitions=3", "--replication-factor=1")
        commit(cluster.bootstrap, "a", b"before")
        cluster.brokers[2].stop()
        created = user.run("backup", "create", backups, status=3)

    assert "lacks any records of lone-" in created
    assert "lacks the proof that its transactions are whole" in created
    user.run("restore", backups, "--broker-ids=0", "--data", new, "--skip-damaged", "--yes")
    with BrokerProcess(data_directory=new) as broker:
        for name in "abc":  # one for each coordinator
            commit(broker.grpc_address, name, name.encode())
        assert read(broker.grpc_address, "safe", 4) == [b"before", b"a", b"b", b"c"]
