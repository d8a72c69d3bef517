"""Everything but producing works on three brokers with default settings whose disks are full."""

import json
import subprocess
import sys
from contextlib import suppress
from functools import partial
from queue import SimpleQueue
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import grpc
import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Keys, Producer
from ottla.client.errors import DeliveryTimeoutError
from ottla.v1 import pubsub_pb2, pubsub_pb2_grpc
from tests.checks.chaos.power import powered_cluster
from tests.integration.transactions.test_transactions import producer, read_to_end
from tests.support.loop_disk import MIB
from tests.support.polling import wait_until
from tests.support.worker_programs import running
from tests.tools.console.integration.test_console import Browser

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(120)]

WAIT_S = 30
TOPICS = ("bulk", "web", "old", "ledger")
TASKS = """
import os
from celery import Celery
import ottla.celery

app = Celery("tasks", broker=os.environ["URL"], backend=os.environ["URL"])
app.conf.update(task_acks_late=True, task_track_started=True)

@app.task
def double(number):
    return 2 * number

def send():
    for number in range(100):
        double.apply_async([number], task_id=f"task-{number}")

def check():
    for number in range(100):
        assert app.AsyncResult(f"task-{number}").get(timeout=40) == 2 * number
"""


@pytest.fixture(scope="module")
def roomy(tmp_path_factory):
    with powered_cluster(tmp_path_factory.mktemp("full"), "ext4", free_bytes=100 * MIB) as cluster:
        with Admin(cluster.bootstrap) as admin:
            admin.create_topics([NewTopic(name, 1) for name in TOPICS])
            admin.create_topics([NewTopic("seats", 1, configs={"key.index": "true"})])
            admin.create_queue("jobs", partitions=1)
        with Producer(cluster.bootstrap) as sender:
            for topic in ("web", "old", "jobs", "seats"):
                sender.send_and_wait(topic, b"first", key=b"a1")
        yield cluster


@pytest.fixture(scope="module")
def transactions(roomy):
    """Producers whose transactions are open, by their record."""
    opened = {}
    for value in ("committed", "aborted"):
        opened[value] = producer(roomy.processes.kafka_bootstrap, value, timeout_ms=600_000)
        opened[value].begin_transaction()
        opened[value].produce("ledger", value)
        assert opened[value].flush(WAIT_S) == 0
    return opened


@pytest.fixture(scope="module")
def application(roomy, tmp_path_factory):
    """Runs Python beside a Celery application, whose tasks are waiting."""
    directory = tmp_path_factory.mktemp("application")
    (directory / "tasks.py").write_text(TASKS)
    run = partial(running, directory, URL=f"ottla://{roomy.brokers[0].grpc_address}")
    with run("-c", "import tasks; tasks.send()") as sender:
        assert sender.process.wait(60) == 0, sender.output.read_text()
    return run


@pytest.fixture(scope="module")
def cluster(roomy, transactions, application):
    with (
        suppress(DeliveryTimeoutError),
        Producer(roomy.bootstrap, request_timeout_ms=4_000, delivery_timeout_ms=5_000) as sender,
    ):
        while True:
            sender.send_and_wait("bulk", bytes(500_000))
    for disk in roomy.disks:  # The last follower lacks a record, and may have space for it.
        disk.fill(leave_bytes=min(each.free_bytes for each in roomy.disks) - MIB)
    wait_until(lambda: all(map(is_full, roomy.brokers)))
    return roomy


def is_full(broker):
    try:
        return "is full" in call(broker, "/readyz")
    except HTTPError as error:  # It is not ready until the others have noticed their full disks.
        error.close()
        return False


def call(broker, path, body=None):
    headers = {"ottla-client-id": "test", "content-type": "application/json"}
    request = Request(broker.http_url + path, body and json.dumps(body).encode(), headers)
    with urlopen(request, timeout=WAIT_S) as response:
        return response.read().decode()


def ottla(cluster, command):
    arguments = [sys.executable, "-m", "ottla", *command.split(), "--bootstrap", cluster.bootstrap]
    subprocess.run(arguments, check=True, timeout=WAIT_S)


def committed(cluster, group):
    with Admin(cluster.bootstrap) as admin:
        return [each.offset for each in admin.group_offsets(group).values()]


def test_open_transactions_end(cluster, transactions):
    transactions["committed"].commit_transaction(WAIT_S)
    transactions["aborted"].abort_transaction(WAIT_S)

    bootstrap = cluster.processes.kafka_bootstrap
    wait_until(lambda: read_to_end(bootstrap, "ledger") == [b"committed"])


def test_first_group_subscribes_over_grpc(cluster):
    requests = SimpleQueue()
    requests.put(pubsub_pb2.SubscribeRequest(topic="web", group="first", earliest=True))
    with grpc.insecure_channel(cluster.brokers[1].grpc_address) as channel:
        subscribe = pubsub_pb2_grpc.PubSubStub(channel).Subscribe
        for response in subscribe(iter(requests.get, None), timeout=WAIT_S):
            if response.records:
                requests.put(pubsub_pb2.SubscribeRequest(ack=[response.records[0].ack_id]))
                requests.put(None)

    assert committed(cluster, "first") == [1]


def test_group_acknowledges_over_http_and_is_reset(cluster):
    broker, path = cluster.brokers[2], "/v1/topics/web/records?group=billing&wait_ms=20000"
    reply = json.loads(call(broker, path))
    call(broker, "/v1/acknowledgements", {"ack": [reply["ack_id"]]})
    wait_until(lambda: committed(cluster, "billing") == [1])
    leave = Request(f"{broker.http_url}/v1/subscriptions/{reply['position']}", method="DELETE")
    urlopen(leave, timeout=WAIT_S).close()

    ottla(cluster, "group reset-offsets billing --to-earliest --yes")

    assert committed(cluster, "billing") == [0]


def test_keys_are_read(cluster):
    with Keys("seats", cluster.bootstrap) as keys:
        assert keys.get("a1").value == b"first"


def test_console_shows_its_pages(cluster):
    browser = Browser(cluster.brokers[0].http_url)
    for page in ("/topics/web/records", "/groups", "/queues/jobs", "/transactions", "/brokers/1"):
        assert browser.get(page).status == 200, page
    wait_until(lambda: "is full" in browser.get("/").text)


def test_queue_is_purged(cluster):
    ottla(cluster, "queue purge jobs --yes")

    with Admin(cluster.bootstrap) as admin:
        assert admin.describe_queue("jobs").waiting == 0


def test_celery_worker_runs_its_backlog_and_stores_the_results(cluster, application):
    with (
        application("-m", "celery", "-A", "tasks", "worker", "-c2"),
        application("-c", "import tasks; tasks.check()") as reader,
        Admin(cluster.bootstrap) as admin,
    ):
        assert reader.process.wait(60) == 0, reader.output.read_text()
        wait_until(lambda: admin.describe_queue("celery").locked == 0)
        queue = admin.describe_queue("celery")

    assert (queue.waiting, queue.retrying, queue.dead) == (0, 0, 0)


def test_each_broker_restarts_and_catches_up(cluster):
    def is_in_sync():
        topics = admin.describe_topics(include_internal=True)
        return all(len(one.in_sync_replicas) == 3 for each in topics for one in each.partitions)

    with Admin(cluster.bootstrap) as admin:
        for broker in cluster.brokers:
            assert broker.stop() == 0
            broker.start()
            wait_until(is_in_sync)
    with Keys("seats", cluster.bootstrap) as keys:
        assert keys.get("a1").value == b"first"


def test_deleting_and_emptying_topics_frees_the_disks(cluster):
    assert all(map(is_full, cluster.brokers))

    ottla(cluster, "topic delete old --yes")
    ottla(cluster, "topic empty bulk --yes")

    wait_until(lambda: not any(map(is_full, cluster.brokers)))
    with Producer(cluster.bootstrap) as sender:
        sender.send_and_wait("web", b"second")
    assert cluster.false_alarms() == []
