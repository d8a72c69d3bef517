"""Real clients read a mirror's copy, across its gaps, and every other writer is rejected."""

import json
import time
from urllib.error import HTTPError
from urllib.request import ProxyHandler, Request, build_opener
from uuid import uuid4

import confluent_kafka
import grpc
import pytest

from ottla.client import (
    ConfigChange,
    ConfigOperation,
    ConfigResource,
    PolicyViolationError,
    TopicPartition,
)
from ottla.client.blocking import Admin, Consumer, Keys, Producer, Worker
from ottla.v1.pubsub_pb2 import PublishRequest, SubscribeRequest
from ottla.v1.pubsub_pb2_grpc import PubSubStub
from tests.integration.advice.test_size_limits import errors_of
from tests.integration.advice.user import eventually
from tests.integration.archive.test_archiving import ARCHIVED, cluster_in
from tests.support.copies import SOURCE, HandCopy, record_at
from tests.tools.console.integration.test_console import Browser

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]

FAR = 3 * 2**31
OFFSETS = [5, 6, 1_000, FAR]
END = FAR + 10


@pytest.fixture
def admin(ottla_broker):
    with Admin(ottla_broker.grpc) as admin:
        yield admin


@pytest.fixture
def new_copy(ottla_broker, admin):
    name = f"copy-{uuid4().hex[:8]}"

    def create(configs=()):
        copy, now_ms = HandCopy(admin, ottla_broker.grpc, name, configs), int(time.time() * 1000)
        copy.extend([record_at(at, b"%d" % at, timestamp_ms=now_ms) for at in OFFSETS], END)
        return copy

    yield create
    admin.delete_topics([name])


def promote(admin, copy):
    change = ConfigChange("mirror.source", operation=ConfigOperation.DELETE)
    admin.alter_configs({ConfigResource.topic(copy.name): [change]})


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_group_of_librdkafka_reads_across_the_gaps_to_the_end(ottla_broker, new_copy, protocol):
    name = new_copy().name
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": ottla_broker.kafka,
            "group.id": name,
            "group.protocol": protocol,
            "auto.offset.reset": "earliest",
            "isolation.level": "read_committed",
            "enable.partition.eof": True,
        }
    )
    consumer.subscribe([name])

    offsets = [consumer.poll(30).offset() for _ in range(len(OFFSETS) + 1)]

    consumer.close()
    assert offsets == [*OFFSETS, END]


def test_consumer_and_keys_read_a_copy(ottla_broker, new_copy):
    name = new_copy({"key.index": "true"}).name
    options = {"auto_offset_reset": "earliest", "isolation_level": "read_committed"}

    with Consumer(name, bootstrap_servers=ottla_broker.grpc, group_id=name, **options) as consumer:
        assert [consumer.getone().offset for _ in OFFSETS] == OFFSETS
        consumer.commit()
    with Keys(name, bootstrap_servers=ottla_broker.grpc) as keys:
        assert keys.get("key").offset == FAR
        with pytest.raises(PolicyViolationError, match=SOURCE):
            keys.put("key", b"rejected")


def test_subscription_reads_a_copy_and_publish_is_rejected(ottla_broker, new_copy):
    name, offsets = new_copy().name, []
    with grpc.insecure_channel(ottla_broker.grpc, [("grpc.enable_http_proxy", 0)]) as channel:
        stub, request = PubSubStub(channel), SubscribeRequest(topic=name, earliest=True)
        responses = stub.Subscribe(iter([request]), timeout=30)
        while len(offsets) < len(OFFSETS):
            offsets += [each.offset for each in next(responses).records]
        responses.cancel()

        with pytest.raises(grpc.RpcError, match="read-only copy"):
            stub.Publish(PublishRequest(topic=name, records=[{"value": b"x"}]), timeout=30)
    assert offsets == OFFSETS


def test_workers_get_the_jobs_of_a_copy(ottla_broker, new_copy):
    name, done = new_copy().name, []

    with Worker(name, done.append, bootstrap_servers=ottla_broker.grpc):
        eventually(lambda: len(done) == len(OFFSETS))


def test_writers_are_rejected_and_take_no_offset_until_the_promotion(ottla_broker, admin, new_copy):
    copy = new_copy()
    name, kafka = copy.name, {"bootstrap.servers": ottla_broker.kafka, "log_level": 0}
    idempotent = confluent_kafka.Producer({**kafka, "enable.idempotence": True})
    transactional = confluent_kafka.Producer({**kafka, "transactional.id": name})
    transactional.init_transactions(30)
    transactional.begin_transaction()
    url = f"{ottla_broker.http}/v1/topics/{name}/records"

    for producer in (idempotent, transactional):
        assert errors_of(producer, name, [b"rejected"])[0].name() == "POLICY_VIOLATION"
    transactional.abort_transaction(30)
    with Producer(ottla_broker.grpc) as producer:
        for options in ({}, {"delay": 0.1}):
            with pytest.raises(PolicyViolationError, match=f"ottla mirror promote {name}"):
                producer.send_and_wait(name, b"rejected", **options)
    with pytest.raises(HTTPError) as raised:
        build_opener(ProxyHandler({})).open(
            Request(url, b"{}", {"Content-Type": "application/json"}), timeout=20
        )
    with raised.value as response:
        assert SOURCE in json.load(response)["error"]["message"]

    assert copy.report(END) == END
    promote(admin, copy)
    assert errors_of(idempotent, name, [b"accepted"]) == [None]


def test_console_shows_the_source_and_the_problem(ottla_broker, new_copy):
    copy = new_copy()
    copy.report(END + 7, "the source diverged")

    page = Browser(ottla_broker.http).get(f"/topics/{copy.name}/partitions").raw

    assert f"A read-only copy from {SOURCE}" in page
    assert "mirror stopped" in page
    assert "does not copy partition 0: the source diverged" in page


def test_copy_is_archived_and_read_back_across_its_gaps(tmp_path):
    with cluster_in(tmp_path / "data", tmp_path / "store") as cluster:
        address = cluster.brokers[0].grpc_address
        with Admin(address) as admin:
            copy, now_ms = HandCopy(admin, address, "events", ARCHIVED), int(time.time() * 1000)
            batches = [record_at(at, bytes(700_000), timestamp_ms=now_ms) for at in (5, 9, 2**30)]
            copy.extend(batches, 2**30 + 5)

            def local_start():
                (partition,) = admin.describe_topics(["events"])[0].partitions
                return partition.archive.local_start_offset if partition.archive else 0

            eventually(lambda: local_start() > 9)
        with Consumer("events", bootstrap_servers=address, auto_offset_reset="earliest") as reader:
            assert [reader.getone().offset for _ in batches] == [5, 9, 2**30]


def test_emptied_copy_keeps_its_end(admin, new_copy):
    copy = new_copy()

    admin.delete_records({TopicPartition(copy.name, 0): END})

    assert copy.report(END) == END
