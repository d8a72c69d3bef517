"""A migration from Apache Kafka by docs/migration.md loses, repeats and renumbers nothing.

Applications run throughout. The mirror, a broker of Kafka and a broker of Ottla are killed. Each
version of Kafka is migrated once, by :class:`Migration`, and the tests judge the outcome.
"""

import json
import random
import time
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from confluent_kafka import KafkaError
from confluent_kafka.admin import NewPartitions

from compat import secured
from compat.installation import OLD_KAFKA_VERSIONS
from ottla.testing.broker_process import BrokerProcess
from tests.checks.migration.applications import (
    PATIENCE_S,
    Cluster,
    Reader,
    Writer,
    eventually,
    results,
)
from tests.checks.migration.source import PASSWORD, STORE_PASSWORD, apache_kafka
from tests.checks.migration.terminal import Terminal, on_page

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

COMPACTED = {"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"}
TOPICS = {
    "orders": (2, {}),
    "payments": (2, {}),
    "users": (1, COMPACTED),
    "trimmed": (1, {"max.message.bytes": "3000000"}),
    "emptied": (1, {}),
}
LATE = "late"
GROUPS = {"billing": "orders", "audit": "payments", "profiles": "users"}


class Migration:
    """The steps, in the order of :meth:`run`, and what they observed."""

    def __init__(self, stack, directory, component):
        self._stack, self.directory = stack, directory
        store = "PKCS12" if component == "kafka-3.9" else "JKS"  # Java reads either as JKS
        self.kafka = stack.enter_context(
            apache_kafka(directory, component, brokers=2, truststore_type=store)
        )
        self.ottla, logins = stack.enter_context(
            secured.secured(directory / "ottla", brokers=3, settings={}, client_certificates=True)
        )
        self.registry = stack.enter_context(BrokerProcess(start_timeout_s=PATIENCE_S))
        self.old = self.kafka.cluster
        login = logins.certificates / "ca.pem", secured.USER, secured.PASSWORD
        self.new = Cluster.with_login(logins.bootstrap["SASL_SSL"], *login)
        target = {"OTTLA_BOOTSTRAP": self.ottla.bootstrap, "OTTLA_CERTS": str(logins.certificates)}
        terminal = Terminal(directory, self.old, target, self.registry.schema_registry_url)
        self.terminal = stack.enter_context(closing(terminal))
        self.readers = {group: [] for group in GROUPS}
        self.writers = []

    def run(self):
        self.fill_source()
        self.start_mirror()
        self.kill_processes()
        self.grow_source()
        self.move_first_group()
        self.promote()
        self.continue_on_ottla()

    def fill_source(self):
        old = self.old
        for topic, (partitions, settings) in TOPICS.items():
            old.create(topic, partitions, settings)
        self._start_writers(old)
        self._read(old, "billing", reset="earliest")
        self._read(old, "audit", reset="earliest", below=30)
        self._register("orders-value")

        # The group's offset ends up before the first record, and a batch gets holes.
        began_ms = int(time.time() * 1000) - 60_000
        old.write("users", range(50), timestamp=began_ms)
        profiles = self._read(old, "profiles", reset="earliest", below=40)
        eventually(lambda: len(profiles.read) == 40, "profiles")
        profiles.stop()
        gzip = {"compression.type": "gzip"}
        old.write("users", range(50), gzip, timestamp=began_ms + 10_000)
        old.write("users", range(0, 50, 3), value=None, timestamp=began_ms + 20_000)
        old.write("users", [50], timestamp=began_ms + 30_000)
        eventually(lambda: len(old.records("users")) == 51, "compaction")

        old.write("trimmed", range(100), {"compression.type": "snappy"})
        large = random.Random(1).randbytes(2_000_000)
        old.write("trimmed", ["large"], {"message.max.bytes": 3_000_000}, large)
        old.trim("trimmed", 37)
        old.write("emptied", range(20))
        old.trim("emptied", 20)

    def start_mirror(self):
        self.terminal.log_in_to_source()
        self.terminal.run(on_page("--check"))
        self.topics_after_check = [each for each in TOPICS if self.new.partitions(each)]
        self.mirror = self.terminal.start(on_page("mirror run"))
        self._await_progress()
        self.arguments = Path(f"/proc/{self.mirror.pid}/cmdline").read_text()
        self.terminal.run(on_page("mirror status"), status=1)
        self.early_writes = self.new.write("orders", ["early"])

    def kill_processes(self):
        self.mirror.kill()
        self.mirror = self.terminal.start(on_page("mirror run"))
        self._await_progress()
        leader = self.new.admin.list_topics(timeout=PATIENCE_S).topics["payments"].partitions[0]
        brokers = self.kafka.nodes[1], self.ottla.brokers[leader.leader]
        for broker in brokers:
            broker.kill()
        self._await_progress()
        for broker in brokers:
            broker.launch()
        for broker in brokers:
            broker.wait_ready()
        self.old.wait_for_brokers(2)

    def grow_source(self):
        results(self.old.admin.create_partitions([NewPartitions("orders", 3)]))
        self.old.create(LATE, 1, {"message.timestamp.type": "LogAppendTime"})
        self.old.write(LATE, range(30))
        self._register("late-value")
        eventually(lambda: len(self.new.records(LATE)) == 30, "the new topic")
        eventually(lambda: len(self.new.ranges("orders")) == 3, "the new partition")

    def move_first_group(self):
        """It moves before the producers, and restarts once while the mirror still runs."""
        (billing,) = self.readers["billing"]
        eventually(lambda: billing.partitions_read() == {0, 1, 2}, "billing at the source")
        billing.stop()
        self.terminal.wait_for_group("billing", "ready")
        moved = self._read(self.new, "billing")
        eventually(lambda: moved.partitions_read() == {0, 1, 2}, "billing on Ottla")
        moved.stop()
        self.terminal.wait_for_group("billing", "moved")

    def promote(self):
        command = on_page("mirror promote")
        self.blocked_by_applications = self.terminal.run(command, status=1)
        late = self.old.producer({"transactional.id": "slow", "transaction.timeout.ms": 600_000})
        late.init_transactions(PATIENCE_S)
        late.begin_transaction()
        late.produce("payments", "committed last", partition=0)
        assert late.flush(PATIENCE_S) == 0
        for application in (*self.writers, *self.readers["audit"]):
            application.stop()
        self.blocked_by_transaction = self.terminal.run(command, status=1)
        late.commit_transaction(PATIENCE_S)
        self.terminal.run(command)
        self.originals, self.copies = (
            {topic: (cluster.ranges(topic), cluster.records(topic)) for topic in (*TOPICS, LATE)}
            for cluster in (self.old, self.new)
        )

    def continue_on_ottla(self):
        self.next_offsets = {topic: self.new.write(topic, ["next"]) for topic in self.originals}
        writers = self._start_writers(self.new)
        readers = {group: self._read(self.new, group) for group in GROUPS}
        eventually(lambda: all(len(each.acknowledged) > 50 for each in writers), "new records")
        for writer in writers:
            writer.stop()
        self.final = {topic: self.new.records(topic) for topic in GROUPS.values()}
        for group, reader in readers.items():
            last = {place[:2]: place for place in sorted(self.final[GROUPS[group]])}
            eventually(lambda last=last, reader=reader: {*last.values()} <= reader.read, group)
            reader.stop()
        self.mirror.terminate()
        assert self.mirror.wait(PATIENCE_S) == 0

    def _start_writers(self, cluster):
        writers = [
            Writer(cluster, "orders", "zstd"),
            Writer(cluster, "payments", "lz4", transactions=True),
        ]
        for writer in writers:
            self._stack.callback(writer.stop)
        self.writers += writers
        return writers

    def _read(self, cluster, group, **options):
        reader = Reader(cluster, group, GROUPS[group], **options)
        self._stack.callback(reader.stop)
        self.readers[group].append(reader)
        return reader

    def _await_progress(self):
        """Wait until every partition has copied records that are written from now on."""
        for topic in ("orders", "payments"):
            ends = [end for _, end in eventually(lambda topic=topic: self.old.ranges(topic))]

            def is_further(topic=topic, ends=ends):
                assert self.mirror.poll() is None, self.terminal.transcript.read_text()
                copied = [end for _, end in self.new.ranges(topic)]
                return len(copied) == len(ends) and all(map(int.__gt__, copied, ends, strict=False))

            eventually(is_further, self.terminal.transcript.read_text)

    def _register(self, subject):
        schema = {"type": "record", "name": subject.partition("-")[0], "fields": []}
        (self.directory / "schema.avsc").write_text(json.dumps(schema))
        self.on_source_registry(f"register {subject} schema.avsc")

    def on_source_registry(self, words):
        where = f"--bootstrap {self.registry.grpc_address}"
        return self.terminal.run(f"env -u OTTLA_CERTS ottla schema {words} {where}")


@pytest.fixture(
    scope="module",
    params=["java-clients", *OLD_KAFKA_VERSIONS],
    ids=lambda name: name.replace("java-clients", "kafka-4"),
)
def migration(request, tmp_path_factory, installed):
    with ExitStack() as stack:
        done = Migration(stack, tmp_path_factory.mktemp("migration"), installed(request.param))
        done.run()
        yield done


def test_every_partition_has_the_same_start_end_offsets_and_bytes(migration):
    for topic, original in migration.originals.items():
        assert migration.copies[topic] == original, topic


def test_every_acknowledged_record_of_both_clusters_is_at_its_offset(migration):
    stored = {
        ((topic, partition, reported), value)
        for records in migration.final.values()
        for (topic, partition, offset), (_, value, *_) in records.items()
        for reported in (offset, None)  # None, if librdkafka infers success from a later response.
    }
    for writer in migration.writers:
        assert writer.acknowledged
        assert writer.acknowledged <= stored


def test_each_group_has_read_each_record_once(migration):
    for group, readers in migration.readers.items():
        read = [place for reader in readers for place in reader.read]
        assert all(reader.read for reader in readers), group
        assert len(read) == len(set(read)), group
        assert migration.final[GROUPS[group]].keys() <= set(read), group


def test_producers_are_rejected_before_the_promotion(migration):
    assert [error.code() for error in migration.early_writes] == [KafkaError.POLICY_VIOLATION]


def test_producers_continue_at_the_end_of_the_source(migration):
    ends = {topic: [ranges[0][1]] for topic, (ranges, _) in migration.originals.items()}

    assert migration.next_offsets == ends


def test_promotion_names_what_blocks_it(migration):
    assert "audit" in migration.blocked_by_applications
    assert "transaction" in migration.blocked_by_transaction


def test_topics_have_their_own_and_their_inherited_settings(migration):
    keys = (*COMPACTED, "max.message.bytes", "message.timestamp.type", "retention.ms")
    for topic in ("users", "trimmed", LATE):
        old, new = migration.old.settings(topic), migration.new.settings(topic)
        for key in keys:
            assert new[key] == old[key] or float(new[key]) == float(old[key]), (topic, key)


def test_schemas_have_the_same_ids(migration):
    for subject in ("orders-value", "late-value"):
        original = migration.on_source_registry(f"show {subject} --json")

        assert migration.terminal.run(f"ottla schema show {subject} --json") == original


def test_check_creates_no_topic(migration):
    assert migration.topics_after_check == []


def test_mirror_only_reads_the_source(migration):
    assert migration.kafka.denied_requests() == []

    login = migration.directory / "ca.pem", "mirror", PASSWORD
    writer = Cluster.with_login(migration.old.bootstrap, *login)
    writer.write("orders", ["a write would be logged"], {"enable.idempotence": False})
    assert migration.kafka.denied_requests()


def test_no_secret_is_in_arguments_output_logs_or_data(migration):
    files = [path for path in (migration.directory / "ottla").rglob("*") if path.is_file()]
    texts = [
        migration.arguments.encode(),
        migration.terminal.transcript.read_bytes(),
        *(broker.stderr().encode() for broker in migration.ottla.brokers),
    ]
    for secret in (PASSWORD.encode(), STORE_PASSWORD.encode()):
        assert not any(secret in text for text in texts)
        assert not [path for path in files if path.exists() and secret in path.read_bytes()]
