"""Real brokers give out one history of schemas, also while their controller is killed."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.testing.sandbox import OttlaCluster
from tests.broker.http.api.registry.served import avro, call
from tests.support.commands import run_ottla

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(180)]

SUBJECT = "orders-value"
PATIENCE_S = 60


def retried(broker, path, body=None):
    deadline_s = time.monotonic() + PATIENCE_S
    while (reply := call(broker, path, body))[0] >= 500:
        assert time.monotonic() < deadline_s, reply
    assert reply[0] == 200, reply
    return reply[1]


def split_by_role(cluster):
    with Admin(cluster.direct_grpc) as admin:
        controller_id = admin.describe_cluster().controller_id
    return cluster.brokers[controller_id], [b for b in cluster.brokers if b.id != controller_id]


def test_two_clients_get_one_history_while_the_controller_is_killed():
    halfway = threading.Barrier(3, timeout=PATIENCE_S)

    def register(own, other):
        acknowledged = []
        for number in range(20):
            if number == 8:
                halfway.wait()
            body = avro(f"shared{number}?" if number % 2 else f"own{own.id}_{number}?")
            added = retried(own, f"/subjects/{SUBJECT}/versions", body)
            assert retried(other, f"/schemas/ids/{added['id']}")["schema"] == body["schema"]
            acknowledged.append((added["version"], added["id"], body["schema"]))
        return acknowledged

    with OttlaCluster() as cluster, ThreadPoolExecutor(2) as pool:
        controller, (first, second) = split_by_role(cluster)
        clients = [pool.submit(register, first, second), pool.submit(register, second, first)]
        halfway.wait()
        controller.kill()
        told = sorted({each for client in clients for each in client.result()})
        controller.start()

        assert [version for version, _, _ in told] == list(range(1, 31))
        assert len({schema_id for _, schema_id, _ in told}) == 30
        for broker in cluster.brokers:
            stored = retried(broker, "/schemas?deleted=true")
            assert [(each["version"], each["id"], each["schema"]) for each in stored] == told


def test_isolated_broker_serves_known_schemas_and_denies_no_others():
    with OttlaCluster() as cluster:
        controller, (isolated, _) = split_by_role(cluster)
        known = retried(isolated, f"/subjects/{SUBJECT}/versions", avro("a"))["id"]
        topic = cluster.topic("orders", schema_id_required="value")
        cluster.isolate(isolated.id)
        new = retried(controller, f"/subjects/{SUBJECT}/versions", avro("a", "b?"))["id"]

        assert call(isolated, f"/schemas/ids/{known}")[0] == 200
        assert call(isolated, f"/subjects/{SUBJECT}/versions", avro("a"))[1]["id"] == known
        assert call(isolated, f"/schemas/ids/{new}")[1]["error_code"] == 50002
        cluster.heal()
        assert retried(isolated, f"/schemas/ids/{new}")["id"] == new
        with Producer(cluster.grpc) as producer:
            producer.send_and_wait(topic, new.to_bytes(5) + b"\2\2")


def test_command_produces_without_a_controller_and_still_encodes_by_a_known_subject():
    with OttlaCluster() as cluster:
        _, (survivor, _) = split_by_role(cluster)
        known = retried(survivor, f"/subjects/{SUBJECT}/versions", avro("a"))["id"]
        with Admin(cluster.direct_grpc) as admin:
            admin.create_topics([NewTopic("orders", 3, 1), NewTopic("plain", 3, 1)])

        def produce(topic):
            """Send a record to the survivor's partition, and return what is stored there."""
            where = (topic, f"--partition={own[topic]}", "--bootstrap", survivor.direct_grpc)
            run_ottla("produce", *where, "--acks=1", input='{"a": 1}')  # needs no producer id
            return run_ottla("consume", *where, "--offset=0", "--max=1", "--raw", text=False).stdout

        own = {
            topic: next(n for n in range(3) if cluster.leader_of(topic, n) is survivor)
            for topic in ("orders", "plain")
        }
        for broker in cluster.brokers:
            if broker is not survivor:
                broker.kill()

        assert produce("plain") == b'{"a": 1}\n'
        assert produce("orders") == known.to_bytes(5) + b"\2\n"
