"""The controller's disk stalls: clients of both protocols continue, and the tools report it."""

import json
import subprocess
import sys
import time
import urllib.request

import confluent_kafka
import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.testing.cluster_processes import ClusterProcesses

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(240)]

STALLING_SYNCS = """
import os, pathlib, time

def stalling(sync):
    def stalled(*arguments):
        while pathlib.Path(__file__).with_name(f"stalled-{os.getpid()}").exists():
            time.sleep(0.05)
        return sync(*arguments)
    return stalled

os.fsync, os.fdatasync = stalling(os.fsync), stalling(os.fdatasync)

write, write_synced = os.pwritev, stalling(os.pwritev)  # the journal syncs by a flag of its write
os.pwritev = lambda *arguments: (write_synced if arguments[3:] else write)(*arguments)
"""
"""Run by each broker's interpreter at its start: no unprivileged test can stall a real disk."""


def until(condition):
    deadline_s = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline_s
        time.sleep(0.1)


def ottla(cluster, *words):
    command = [sys.executable, "-m", "ottla", *words, "--bootstrap", cluster.bootstrap]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def test_cluster_works_without_a_stalled_broker_and_takes_it_back(tmp_path):
    (tmp_path / "sitecustomize.py").write_text(STALLING_SYNCS)
    with (
        ClusterProcesses(
            data_directory=tmp_path / "data",
            settings={"log.disk.timeout.ms": "3000"},
            environment={"PYTHONPATH": str(tmp_path)},
        ) as cluster,
        Admin(cluster.bootstrap) as admin,
    ):
        admin.create_topics([NewTopic("web", 3, 3)])
        number = admin.describe_cluster().controller_id
        broker, other = cluster.brokers[number], cluster.brokers[number - 1]
        stall = tmp_path / f"stalled-{broker.pid}"

        def led():
            (topic,) = admin.describe_topics(["web"])
            return [each.partition for each in topic.partitions if each.leader == number]

        until(led)
        partition, errors = led()[0], []
        # Both clients begin with a connection to that broker alone.
        kafka = confluent_kafka.Producer({"bootstrap.servers": broker.kafka_address})
        with Producer(broker.grpc_address) as producer:
            producer.send_and_wait("web", b"before", partition=partition)
            kafka.produce("web", b"before", partition=partition)
            assert kafka.flush(30) == 0
            stall.touch()
            kafka.produce(
                "web", b"x", partition=partition, on_delivery=lambda e, _: errors.append(e)
            )
            producer.send_and_wait("web", b"x", partition=partition)
        kafka.flush(60)

        assert errors == [None]
        (disk,) = json.loads(ottla(cluster, "cluster", "status", "--json"))["disks"]
        assert (disk["broker_id"], disk["state"]) == (number, "stalled")
        assert f"Broker {number} takes no records: the disk" in ottla(cluster, "doctor")
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"{other.http_url}/") as page:
            assert "is stalled" in page.read().decode()

        stall.unlink()
        until(led)
        kafka.produce("web", b"y", partition=led()[0], on_delivery=lambda e, _: errors.append(e))
        kafka.flush(60)
        assert errors == [None, None]

        stall.touch()
        broker.terminate()
        assert broker.wait_stopped(timeout_s=30) == 1
        assert "the logs were not closed" in broker.stderr()
