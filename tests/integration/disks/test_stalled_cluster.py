"""A broker's disk stalls: clients of both protocols continue, and the tools report it."""

import json
import time
import urllib.request
from contextlib import ExitStack, suppress
from functools import partial

import confluent_kafka
import pytest

from ottla.client import NewTopic, TopicPartition
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.model.errors import PreferredLeaderNotAvailableError, TopicAlreadyExistsError
from ottla.testing.cluster_processes import ClusterProcesses
from tests.support.commands import run_ottla
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(240)]

STALLING = """
import os, time

def flag(name):
    return f"{os.path.dirname(__file__)}/{name}-{os.getpid()}"

def is_data(file):
    path = os.readlink(f"/proc/self/fd/{file}") if isinstance(file, int) else os.fspath(file)
    return str(path).startswith(f"{os.path.dirname(__file__)}/data")

def stalling(kind, call):
    def stalled(*arguments, **options):
        while os.access(flag(kind), os.F_OK) and is_data(arguments[0]):
            open(flag("blocked"), "w").close()
            time.sleep(0.05)
        return call(*arguments, **options)
    return stalled

write, read_cached = os.pwritev, os.preadv
write_synced = stalling("sync", write)  # the journal syncs by a flag of its write
os.pwritev = lambda *arguments: (write_synced if arguments[3:] else write)(*arguments)

def read_unless_stalled(*arguments):
    if os.access(flag("read"), os.F_OK):
        raise BlockingIOError  # not in the page cache
    return read_cached(*arguments)

os.preadv = read_unless_stalled

for kind, names in {
    "sync": ["fsync", "fdatasync"],
    "write": ["pwritev", "ftruncate"],
    "open": ["open"],
    "rename": ["rename", "replace"],
    "stat": ["stat", "fstat", "statvfs"],
    "read": ["pread"],
}.items():
    for name in names:
        setattr(os, name, stalling(kind, getattr(os, name)))
"""
"""Run by each broker's interpreter at its start: no unprivileged test can stall a real disk."""

ROUND_MAX_S = 25
"""Several failovers on a busy machine, but less than the request timeout of any client."""


def stallable_cluster(directory, **settings):
    (directory / "sitecustomize.py").write_text(STALLING)
    return ClusterProcesses(
        data_directory=directory / "data",
        settings={"log.disk.timeout.ms": "3000", **settings},
        environment={"PYTHONPATH": str(directory)},
    )


until = partial(wait_until, timeout_s=60, interval_s=0.1)


def ottla(cluster, *words):
    return run_ottla(*words, "--bootstrap", cluster.bootstrap, status=None).stdout


def test_cluster_works_without_a_stalled_broker_and_takes_it_back(tmp_path):
    with stallable_cluster(tmp_path) as cluster, Admin(cluster.bootstrap) as admin:
        admin.create_topics([NewTopic("web", 3, 3)])
        number = admin.describe_cluster().controller_id
        broker, other = cluster.brokers[number], cluster.brokers[number - 1]
        stall = tmp_path / f"sync-{broker.pid}"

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


class Workload:
    """Clients of both protocols that stay connected, and use every partition of ``web``."""

    def __init__(self, cluster, admin, stack):
        self.admin, self.rounds, self.acknowledged = admin, 0, set()
        kafka = {"bootstrap.servers": cluster.kafka_bootstrap, "log_level": 0}
        self.kafka_producer = confluent_kafka.Producer({**kafka, "enable.idempotence": True})
        self.kafka_consumer = confluent_kafka.Consumer({**kafka, "group.id": "kafka"})
        stack.callback(self.kafka_consumer.close)
        self.producer = stack.enter_context(Producer(cluster.bootstrap))
        self.consumer = stack.enter_context(Consumer(bootstrap_servers=cluster.bootstrap))
        self.consumer.assign([TopicPartition("web", number) for number in range(3)])

    def round(self):
        """Create a topic, write, and read everything that was ever acknowledged."""
        self.rounds += 1
        deadline_s = time.monotonic() + ROUND_MAX_S
        self.write(deadline_s)
        with suppress(TopicAlreadyExistsError):  # the response to the first attempt was lost
            self.admin.create_topics([NewTopic(f"new-{self.rounds}", 1, 2)])
        self.read(deadline_s)
        assert time.monotonic() < deadline_s

    def write(self, deadline_s):
        errors = []
        for number in range(3):
            ours, theirs = (f"{name} {self.rounds} {number}".encode() for name in ("grpc", "kafka"))
            self.kafka_producer.produce(
                "web", theirs, partition=number, on_delivery=lambda e, _: errors.append(e)
            )
            self.producer.send_and_wait("web", ours, partition=number)
            self.acknowledged |= {ours, theirs}
        self.kafka_producer.flush(max(0, deadline_s - time.monotonic()))
        assert errors == [None] * 3

    def read(self, deadline_s):
        self.consumer.seek_to_beginning()
        self.kafka_consumer.assign([confluent_kafka.TopicPartition("web", n, 0) for n in range(3)])
        ours, theirs = [], []
        while min(len(ours), len(theirs)) < len(self.acknowledged):
            assert time.monotonic() < deadline_s, (len(ours), len(theirs))
            for records in self.consumer.getmany(timeout_ms=20).values():
                ours += [record.value for record in records]
            messages = self.kafka_consumer.consume(1000, 0.02)
            theirs += [message.value() for message in messages if not message.error()]
        assert sorted(ours) == sorted(theirs) == sorted(self.acknowledged)


@pytest.mark.parametrize("is_controller", [False, True], ids=["broker", "controller"])
@pytest.mark.parametrize("operation", ["write", "open", "rename", "stat", "read"])
def test_clients_continue_and_lose_nothing_whichever_operation_stalls(
    tmp_path, operation, is_controller
):
    """The stalled broker leads one partition, and follows the other two."""
    settings = {"log.flush.offset.checkpoint.interval.ms": "500"}  # opens and renames files
    with ExitStack() as stack:
        cluster = stack.enter_context(stallable_cluster(tmp_path, **settings))
        admin = stack.enter_context(Admin(cluster.bootstrap))
        admin.create_topics([NewTopic("web", 3, 3)])
        number = (admin.describe_cluster().controller_id + (not is_controller)) % 3
        pid = cluster.brokers[number].pid
        workload = Workload(cluster, admin, stack)

        def partitions():
            return admin.describe_topics(["web"])[0].partitions

        def is_left_out():
            workload.round()
            return all(number not in each.in_sync_replicas for each in partitions())

        def leads_again():
            with suppress(PreferredLeaderNotAvailableError):  # until it is in sync
                admin.elect_leaders([led])
                return True
            return False

        (led,) = (TopicPartition("web", p.partition) for p in partitions() if p.leader == number)
        workload.round()
        stall = tmp_path / f"{operation}-{pid}"
        stall.touch()
        stack.callback(stall.unlink, missing_ok=True)

        until(is_left_out)
        workload.round()

        assert (tmp_path / f"blocked-{pid}").exists()
        stall.unlink()
        until(leads_again)
        workload.round()
