"""Through real brokers, every kind of client gets the records that are only in the archive."""

import json
import re
import time
import urllib.error
import urllib.request
from typing import NamedTuple

import confluent_kafka
import grpc
import pytest

from ottla.client import ConfigChange, ConfigResource, NewTopic, TopicPartition
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsTopic,
)
from ottla.model.administration import ConfigResourceType
from ottla.model.errors import StorageError
from ottla.testing.broker_process import BrokerProcess
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.v1 import pubsub_pb2, pubsub_pb2_grpc
from tests.support.commands import run_ottla
from tests.support.group_members import kafka
from tests.support.kafka_frames import KafkaConnection
from tests.tools.console.integration.test_console import Browser

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(120)]

RECORDS = 3_000
FIRST_MS = int(time.time()) * 1000 - 86_400_000
ARCHIVED = {
    "remote.storage.enable": "true",
    "local.retention.ms": "500",
    "segment.bytes": str(2**20),
    "file.delete.delay.ms": "0",
}
VALUES = [b"%01000d" % number for number in range(RECORDS)]


class Site(NamedTuple):
    cluster: ClusterProcesses
    store: object

    def run(self, *words, status=0):
        command = list(words)
        if words[0] != "restore" or "--topic" in words:
            command += ["--bootstrap", self.cluster.bootstrap]
        done = run_ottla(*command, status=status, timeout_s=90)
        return done.stdout + done.stderr * bool(status)

    def get(self, path):
        url = self.cluster.brokers[0].http_url + path
        request = urllib.request.Request(url, headers={"ottla-client-id": "test"})
        with urllib.request.urlopen(request, timeout=30) as reply:
            return reply.read().decode()

    def create(self, topic):
        with Admin(self.cluster.bootstrap) as admin:
            admin.create_topics([NewTopic(topic, 1, 3, ARCHIVED)])

    def fill(self, topic, numbers=range(RECORDS)):
        with Producer(self.cluster.bootstrap) as producer:
            for n in numbers:
                producer.send(topic, VALUES[n], key=b"k%d" % n, timestamp_ms=FIRST_MS + 1_000 * n)
        return self.archived(topic)

    def archived(self, topic):
        """Return the description of the partition, once its leader's disk has no records."""
        deadline_s = time.monotonic() + 60
        while True:
            (described,) = json.loads(self.run("topic", "describe", topic, "--json"))
            (partition,) = described["partitions"]
            archive = partition["archive"]
            if archive and archive["local_start_offset"] == partition["high_watermark"]:
                return partition
            assert time.monotonic() < deadline_s, partition


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    store = tmp_path_factory.mktemp("store")
    settings = {"archive.location": str(store), "log.retention.check.interval.ms": "300"}
    racks = {each: {"broker.rack": f"rack-{each}"} for each in range(3)}
    with ClusterProcesses(settings=settings, settings_of=racks) as cluster:
        site = Site(cluster, store)
        site.create("events")
        site.fill("events")
        yield site


def librdkafka_values(servers, topic, count, **settings):
    consumer = confluent_kafka.Consumer(
        {"bootstrap.servers": servers, "group.id": "none"}
        | {"auto.offset.reset": "error", "enable.auto.commit": False, "check.crcs": True}
        | settings
    )
    consumer.assign([confluent_kafka.TopicPartition(topic, 0, 0)])
    values = []
    while len(values) < count:
        for message in consumer.consume(count - len(values), timeout=0.5):
            assert message.error() is None, message.error()
            values.append(message.value())
    consumer.close()
    return values


@pytest.mark.parametrize("rack", range(3))
def test_librdkafka_reads_from_the_leader_and_from_followers(site, rack):
    assert (
        librdkafka_values(
            site.cluster.kafka_bootstrap, "events", RECORDS, **{"client.rack": f"rack-{rack}"}
        )
        == VALUES
    )


def test_kafka_python_finds_a_time_and_reads_from_there(site):
    consumer = kafka.KafkaConsumer(bootstrap_servers=site.cluster.kafka_bootstrap.split(","))
    partition = kafka.TopicPartition("events", 0)
    found = consumer.offsets_for_times({partition: FIRST_MS + 1_234_000})[partition]
    consumer.assign([partition])
    consumer.seek(partition, found.offset)

    assert consumer.beginning_offsets([partition]) == {partition: 0}
    assert (found.offset, next(consumer).value) == (1_234, VALUES[1_234])
    consumer.close()


@pytest.mark.parametrize("isolation", ["read_committed", "read_uncommitted"])
def test_aborted_records_at_the_end_of_the_archive_stall_no_kafka_consumer(site, isolation):
    site.create(isolation)
    bootstrap = {"bootstrap.servers": site.cluster.kafka_bootstrap}
    producer = confluent_kafka.Producer(bootstrap | {"transactional.id": isolation})
    producer.init_transactions()
    for commits in (False, True, False):
        producer.begin_transaction()
        for value in [b"kept"] if commits else VALUES[:1_500]:
            producer.produce(isolation, value)
        producer.flush()
        (producer.commit_transaction if commits else producer.abort_transaction)()
    producer.begin_transaction()  # which waits for the last marker
    site.archived(isolation)
    producer.produce(isolation, b"new")
    producer.commit_transaction()

    found = librdkafka_values(
        site.cluster.kafka_bootstrap, isolation, 2, **{"isolation.level": isolation}
    )

    assert found == [b"kept", b"new"]


def test_list_offsets_has_kafkas_positions_of_tiered_storage(site):
    def offset_at(timestamp):
        partitions = [ListOffsetsPartition(partition_index=0, timestamp=timestamp)]
        topics = [ListOffsetsTopic(name="events", partitions=partitions)]
        response = leader.ask(ApiKey.LIST_OFFSETS, 11, ListOffsetsRequest(topics=topics))
        return response.topics[0].partitions[0].offset

    with KafkaConnection(site.cluster.brokers[site.archived("events")["leader"]]) as leader:
        found = [offset_at(timestamp) for timestamp in (-2, -3, -4, -5, -6)]

    assert found == [0, RECORDS - 1, RECORDS, RECORDS - 1, RECORDS]


def test_a_kafka_share_consumer_gets_every_archived_record(site):
    with Admin(site.cluster.bootstrap) as admin:
        earliest = ConfigChange("share.auto.offset.reset", "earliest")
        admin.alter_configs({ConfigResource(ConfigResourceType.GROUP, "shared"): [earliest]})
    settings = {"bootstrap.servers": site.cluster.kafka_bootstrap, "group.id": "shared"}
    consumer, values = confluent_kafka.ShareConsumer(settings), []
    consumer.subscribe(["events"])

    while len(values) < RECORDS:
        values += [message.value() for message in consumer.poll(0.5)]
    consumer.close()

    assert values == VALUES


def test_the_python_consumer_reads_everything(site):
    values = []
    with Consumer(
        bootstrap_servers=site.cluster.bootstrap, auto_offset_reset="earliest"
    ) as consumer:
        consumer.assign([TopicPartition("events", 0)])
        while len(values) < RECORDS:
            values += [consumer.getone().value]
    assert values == VALUES


def test_subscribe_starts_at_an_archived_time(site):
    request = pubsub_pb2.SubscribeRequest(topic="events", timestamp_ms=FIRST_MS + 500_000)
    values = []
    with grpc.insecure_channel(site.cluster.brokers[1].grpc_address) as channel:
        for response in pubsub_pb2_grpc.PubSubStub(channel).Subscribe(iter([request]), timeout=60):
            values += [record.value for record in response.records]
            if len(values) >= RECORDS - 500:
                break
    assert values == VALUES[500:]


def test_http_polls_everything(site):
    keys, query = [], ""
    while len(keys) < RECORDS:
        page = json.loads(site.get(f"/v1/topics/events/records?{query}"))
        keys += [record["key"] for record in page["records"]]
        query = f"position={page['position']}"
    assert keys == [f"k{number}" for number in range(RECORDS)]


def test_a_queue_delivers_archived_jobs(site):
    page = site.get("/v1/topics/events/records?queue=true&max_unacknowledged=50&max_records=50")

    keys = [record["key"] for record in json.loads(page)["records"]]
    assert keys
    assert keys == [f"k{number}" for number in range(len(keys))]


def test_a_group_is_reset_to_an_archived_time_and_its_lag_is_counted(site):
    at = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(FIRST_MS / 1000 + 1_000))
    site.run("group", "reset-offsets", "late", "--topic", "events", "--to-timestamp", at, "--yes")

    assert re.search(r"events\t0\t1000\t3000\t2000", site.run("group", "lag", "late"))


def test_the_console_searches_the_archive_and_shows_its_size(site):
    browser = Browser(site.cluster.brokers[0].http_url)

    assert "/records/0/77" in browser.get("/topics/events/records?key=k77").raw
    assert "3.0 MB archived" in browser.get("/topics/events/partitions").raw


def test_describe_list_and_metrics_show_the_same_archived_size(site):
    archive = site.archived("events")["archive"]
    pages = "".join(
        urllib.request.urlopen(each.http_url + "/metrics").read().decode()
        for each in site.cluster.brokers
    )
    listed = {each["topic"]: each for each in json.loads(site.run("topic", "list", "--json"))}
    (metric,) = re.findall(r'ottla_partition_archived_bytes{.*"events".*} (.*)', pages)

    assert archive["archived_bytes"] == float(metric) == listed["events"]["archived"] > 3e6
    assert (listed["events"]["records"], archive["is_behind"]) == (RECORDS, False)


def test_backups_read_the_archive_and_reuse_their_chunks(site, tmp_path):
    site.create("saved")
    site.fill("saved", range(2_000))
    site.run("backup", "create", tmp_path)
    first = {path for path in tmp_path.rglob("*.log") if path.stat().st_size > 2**20}
    site.fill("saved", range(2_000, RECORDS))

    site.run("backup", "create", tmp_path)
    site.run("restore", tmp_path, "--topic", "saved", "--as", "copy")

    added = set(tmp_path.rglob("*.log")) - first
    assert sum(path.stat().st_size for path in added) < 1.2e6
    site.archived("copy")
    assert librdkafka_values(site.cluster.kafka_bootstrap, "copy", RECORDS) == VALUES


def test_a_restored_cluster_reads_its_own_archive_without_that_of_its_source(site, tmp_path):
    site.create("large")
    for _ in range(4):
        site.fill("large")
    site.run("backup", "create", tmp_path / "backups")

    store, data = tmp_path / "store", tmp_path / "data"
    site.run("restore", tmp_path / "backups", "--data", data, "--broker-ids", 0, "--archive", store)

    assert sum(each.stat().st_size for each in data.glob("*/large-0/*.log")) < 6e6
    with BrokerProcess(data_directory=data) as broker:
        assert librdkafka_values(broker.kafka_address, "large", 4 * RECORDS) == 4 * VALUES


def test_a_damaged_chunk_is_an_error_for_the_python_consumer_and_for_http(site):
    before = set(site.store.rglob("*.log"))
    site.create("damaged")
    site.fill("damaged", range(100))
    for path in set(site.store.rglob("*.log")) - before:
        path.write_bytes(b"x" + path.read_bytes()[1:])

    options = {"auto_offset_reset": "earliest", "request_timeout_ms": 2_000}
    with Consumer(bootstrap_servers=site.cluster.bootstrap, **options) as consumer:
        consumer.assign([TopicPartition("damaged", 0)])
        with pytest.raises(StorageError, match=r"archived offsets 0 to \d+ of damaged-0"):
            consumer.getone()
    with pytest.raises(urllib.error.HTTPError) as raised:
        site.get("/v1/topics/damaged/records")
    with raised.value as response:
        assert response.status == 503
        assert re.search(r"archived offsets 0 to \d+ of damaged-0", response.read().decode())
