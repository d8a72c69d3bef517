"""When Apache Kafka truncates or replaces records, the mirror stops that partition and says so.

A group that has moved keeps its offset, and a forced promotion works without the source.
"""

import shutil
from contextlib import closing

import pytest

from ottla.testing.broker_process import BrokerProcess
from tests.checks.migration.applications import PATIENCE_S, Cluster, eventually, results
from tests.checks.migration.source import apache_kafka
from tests.checks.migration.terminal import Terminal, on_page

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]


@pytest.fixture(scope="module")
def kafka(tmp_path_factory, installed):
    with apache_kafka(tmp_path_factory.mktemp("source"), installed("java-clients")) as running:
        yield running


class Copy:
    """A topic of 20 records, and a second one that nothing happens to, with their mirror."""

    def __init__(self, topic, old, new, terminal):
        self.topic, self.old, self.new, self.terminal = topic, old, new, terminal
        self.other = f"{topic}-other"
        for each in (topic, self.other):
            old.create(each)
            old.write(each, range(20))
        self.start()
        self.wait_for(20)

    def start(self):
        command = f"ottla mirror run --from kafka://kafka.example:9092 --topic '{self.topic}.*'"
        self.mirror = self.terminal.start(command)

    def stop(self):
        self.mirror.kill()
        self.mirror.wait()

    def wait_for(self, end, topic=None):
        expected = [(0, end)]
        explain = self.terminal.transcript.read_text
        eventually(lambda: self.new.ranges(topic or self.topic) == expected, explain)

    def reason_of_stop(self):
        """Restart the mirror; check that it stops the topic, and only that, permanently."""
        before = self.new.records(self.topic)
        self.old.write(self.other, ["more"])
        self.start()
        self.wait_for(21, self.other)

        def reason():
            (found,) = (t for t in self.terminal.status()["topics"] if t["topic"] == self.topic)
            return found["partitions"][0]["stopped"]

        stopped = eventually(reason, self.terminal.transcript.read_text)
        self.terminal.run(f"ottla mirror promote {self.topic}", status=1)
        assert self.new.records(self.topic) == before
        return stopped


@pytest.fixture
def copy(request, kafka, tmp_path):
    shutil.copy(kafka.nodes[0].directory.with_name("truststore.jks"), tmp_path)
    with BrokerProcess(start_timeout_s=PATIENCE_S) as broker:
        target = {"OTTLA_BOOTSTRAP": broker.grpc_address}
        with closing(Terminal(tmp_path, kafka.cluster, target)) as terminal:
            terminal.log_in_to_source()
            yield Copy(request.node.name, kafka.cluster, Cluster(broker.kafka_address), terminal)


def restart(kafka):
    kafka.nodes[0].launch()
    kafka.nodes[0].wait_ready()
    kafka.cluster.wait_for_brokers(1)


def test_recreated_topic_is_stopped(copy):
    copy.stop()
    results(copy.old.admin.delete_topics([copy.topic]))
    eventually(lambda: not copy.old.partitions(copy.topic))
    copy.old.create(copy.topic)
    for first in (100, 120):
        copy.old.write(copy.topic, range(first, first + 20))

    assert "recreated" in copy.reason_of_stop()


def test_partition_whose_uncopied_records_expired_continues_at_the_new_start(copy):
    copy.stop()
    copy.old.write(copy.topic, range(20))
    copy.old.trim(copy.topic, 30)

    copy.start()

    copy.terminal.wait_for_output(copy.mirror, "deleted records before they were copied")
    eventually(lambda: copy.new.ranges(copy.topic) == [(30, 40)], "the new start")
    assert copy.new.records(copy.topic) == copy.old.records(copy.topic)


def test_partition_that_was_truncated_and_has_grown_again_is_stopped(copy, kafka):
    """As after a power failure: the source has other records at offsets that are copied."""
    (segment,) = (kafka.nodes[0].data / f"{copy.topic}-0").glob("*.log")
    synced = segment.read_bytes()
    copy.old.write(copy.topic, range(10))
    copy.wait_for(30)
    copy.stop()
    kafka.nodes[0].kill()
    segment.write_bytes(synced)
    restart(kafka)
    assert copy.old.write(copy.topic, range(100, 110))[0] == 20
    copy.old.write(copy.topic, range(10))

    assert "truncated" in copy.reason_of_stop()


def test_group_that_has_moved_keeps_its_offset(copy):
    place = copy.topic, 0
    copy.old.commit("moved", copy.topic, 5)
    eventually(lambda: copy.new.committed("moved") == {place: 5})
    copy.new.commit("moved", copy.topic, 8)
    copy.stop()

    copy.old.commit("staying", copy.topic, 15)
    copy.start()
    eventually(lambda: copy.new.committed("staying") == {place: 15})
    copy.terminal.run(f"ottla mirror promote {copy.topic}")

    assert copy.new.committed("moved") == {place: 8}


def test_group_that_tried_the_copy_and_went_back_blocks_until_its_offsets_are_deleted(copy):
    place = copy.topic, 0
    copy.old.commit("billing", copy.topic, 5)
    eventually(lambda: copy.new.committed("billing") == {place: 5})
    copy.new.commit("billing", copy.topic, 18)
    copy.old.commit("billing", copy.topic, 9)

    assert "billing" in copy.terminal.run("ottla mirror status", status=1)
    copy.terminal.run(on_page("delete-offsets").replace("orders", f"{copy.topic} --yes"))

    eventually(lambda: copy.new.committed("billing") == {place: 9})
    copy.terminal.run(f"ottla mirror status {copy.topic}")
    copy.terminal.run(f"ottla mirror promote {copy.topic}")


def test_forced_promotion_without_the_source_keeps_what_was_copied(copy, kafka):
    copy.old.commit("ahead", copy.topic, 12)
    eventually(lambda: copy.new.committed("ahead") == {(copy.topic, 0): 12})
    copy.stop()
    copy.old.write(copy.topic, range(10))
    kafka.nodes[0].kill()
    try:
        copy.terminal.run(on_page("mirror promote"), status=1)
        copy.terminal.run(f"{on_page('--force')} --yes")
    finally:
        restart(kafka)
    assert copy.new.write(copy.topic, ["after the fail-over"]) == [20]

    copy.old.create(f"{copy.topic}-new")
    copy.start()
    copy.wait_for(0, f"{copy.topic}-new")

    assert copy.new.ranges(copy.topic) == [(0, 21)]
    assert copy.new.committed("ahead") == {(copy.topic, 0): 12}
