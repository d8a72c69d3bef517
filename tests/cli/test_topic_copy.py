"""``ottla topic copy`` copies each committed record once, and ``produce`` can re-place lines."""

import json
import signal
import subprocess
from uuid import UUID

import pytest

from ottla.cli.main import run
from ottla.cli.topic.copying import RECORDS_PER_TRANSACTION_MAX
from ottla.client import NewTopic
from ottla.client.blocking import Admin, Keys, Producer
from ottla.client.partitioners import crc32_partitioner
from ottla.testing.sandbox import OttlaCluster
from tests.support.commands import OTTLA
from tests.support.polling import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.integration]

LONG_AGO_MS = 1_700_000_000_000
KEYS = [f"user{number}" for number in range(12)]


class User:
    """Has the topic ``old``, with four partitions, and a name for ``new``."""

    def __init__(self, cluster, name, capture):
        self.address, self._capture = cluster.grpc, capture
        self.old, self.new = f"{name}.old", f"{name}.new"
        with Admin(self.address) as admin:
            admin.create_topics([NewTopic(self.old, 4, configs={"retention.ms": "-1"})])

    def ottla(self, *words, status=0):
        found = run(["--bootstrap", self.address, *map(str, words)])
        output, self.errors = self._capture.readouterr()
        assert found == status, self.errors
        return output

    def copy(self, *options, status=0):
        return self.ottla("topic", "copy", self.old, self.new, *options, status=status)

    def send(self, keys, value="v", topic=None, **fields):
        """Write as librdkafka does."""
        with Producer(self.address, partitioner=crc32_partitioner) as producer:
            for key in keys:
                producer.send(topic or self.old, value, key=key, **fields)

    def records(self, topic, *fields):
        lines = self.ottla("consume", topic, "--from-beginning", "--json").splitlines()
        return sorted([json.loads(line)[each] for each in fields] for line in lines)


@pytest.fixture(scope="module")
def cluster():
    with OttlaCluster(1) as running:
        yield running


@pytest.fixture
def user(cluster, request, capfd):
    return User(cluster, request.node.name, capfd)


def test_keys_of_another_hash_keep_headers_timestamps_and_tombstones(user):
    user.send(KEYS, headers=[("a", b"1"), ("a", None)], timestamp_ms=LONG_AGO_MS)
    user.send(KEYS[:1], None)

    user.copy("--key-index")

    with Keys(user.new, user.address) as keys:
        deleted, *kept = keys.get_many(KEYS)
    assert deleted is None
    assert {(each.timestamp_ms, each.headers) for each in kept} == {
        (LONG_AGO_MS, (("a", b"1"), ("a", None)))
    }


def test_key_in_several_partitions_keeps_the_order_of_its_writes(user):
    for value, partition, after_ms in (("1", 3, 0), ("2", 0, 5), ("3", 0, 4), ("4", 2, 9)):
        user.send(["a"], value, partition=partition, timestamp_ms=LONG_AGO_MS + after_ms)

    user.copy("--key-index")

    assert user.ottla("key", "history", user.new, "a", "--format", "%v").split() == list("1234")


def test_aborted_records_are_not_copied(user):
    with Producer(user.address, transactional_id=user.old) as producer:
        for key, end in (("a", producer.abort_transaction), ("b", producer.commit_transaction)):
            producer.begin_transaction()
            producer.send(user.old, "v", key=key, partition=0).result()
            end()

    user.copy("--key-index", "--compact")

    assert user.ottla("key", "list", user.new) == "b\n"


def test_repeat_copies_only_new_records(user):
    user.send(KEYS[:5])
    user.copy()
    user.send(KEYS[5:])

    assert user.copy().startswith("copied 7 records")
    assert user.records(user.new, "key") == user.records(user.old, "key")


def test_compacted_copy_keeps_the_hash_of_the_source(user):
    user.send(KEYS)

    user.copy("--compact")

    assert user.records(user.new, "key", "partition") == user.records(user.old, "key", "partition")


def test_interrupted_copy_is_completed_by_a_repeat(user):
    count = 3 * RECORDS_PER_TRANSACTION_MAX
    user.send(map(str, range(count)))
    user.ottla("topic", "create", user.new, "--partitions", 1)
    command = [*OTTLA, "--bootstrap", user.address, "topic", "copy", user.old, user.new]
    with Admin(user.address) as admin, subprocess.Popen(command) as process:
        wait_until(lambda: admin.describe_topics([user.new])[0].partitions[0].high_watermark)
        process.send_signal(signal.SIGINT)
    assert process.returncode == 130

    user.copy()

    options = ("--from-beginning", "--format", "%k")
    assert sorted(map(int, user.ottla("consume", user.new, *options).split())) == [*range(count)]


def test_record_without_a_key_stops_the_copy_unless_it_is_skipped(user):
    user.send([None, "a"], partition=0)

    user.copy("--key-index", status=1)
    assert "offset 0" in user.errors
    user.copy("--key-index", "--skip-invalid")

    assert "skipped 1 record" in user.errors
    assert user.ottla("key", "list", user.new) == "a\n"


def test_target_with_other_records_needs_append(user):
    user.ottla("topic", "create", user.new)
    user.send(["a"])
    user.send(["b"], topic=user.new)

    user.copy(status=1)
    user.copy("--append")

    assert user.records(user.new, "key") == [["a"], ["b"]]


def test_existing_target_must_have_what_the_options_ask_for(user):
    user.ottla("topic", "create", user.new, "--partitions", 2)

    for options in (["--key-index"], ["--compact"], ["--partitions", 3]):
        user.copy(*options, status=1)
        assert "exists with" in user.errors


@pytest.fixture
def produce(user, tmp_path):
    """Returns a function that sends the key ``a``, which murmur2 puts into partition 0, to 3."""

    def send(*options, topic=user.old):
        (path := tmp_path / "lines").write_text('{"key": "a", "value": "1", "partition": 3}\n')
        user.ottla("produce", topic, path, "--json", *options)
        return user.records(topic, "partition")[0][0]

    return send


def test_line_keeps_its_partition_by_default(produce):
    assert produce() == 3


def test_partitioner_overrides_the_partition_of_a_line(produce):
    assert produce("--partitioner", "murmur2") == 0


def test_partition_overrides_that_of_a_line(produce):
    assert produce("--partition", 1) == 1


def test_partitions_of_lines_can_be_ignored(produce):
    assert produce("--ignore-partitions") == 0


def test_partitioner_decides_where_the_line_would_be_rejected(user, produce):
    user.ottla("topic", "create", user.new, "--partitions", 2, "--config", "key.index=true")

    assert produce("--partitioner", "murmur2", topic=user.new) == 0


def test_copies_of_a_topic_that_may_have_quoted_keys_are_marked_too(user):
    existing = f"{user.new}.existing"
    user.ottla("topic", "alter", user.old, "--config", "quoted.keys=true")
    user.ottla("topic", "create", existing, "--config", "retention.ms=-1")

    for target in (user.new, existing):
        user.ottla("topic", "copy", user.old, target)

        with Producer(user.address) as producer, pytest.raises(TypeError, match="JSON's quotes"):
            producer.send(target, "v", key=UUID(int=7))
