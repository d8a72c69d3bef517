"""``ottla erase`` leaves no byte of the erased records in any file or log of real brokers."""

import json
import os
import signal
import subprocess
from dataclasses import dataclass

import pytest

from ottla.client import NewTopic, TopicPartition
from ottla.client.blocking import Admin, Producer
from ottla.testing.cluster_processes import ClusterProcesses
from tests.integration.archive.test_archiving import ARCHIVED, cluster_in, local_bytes
from tests.support.commands import OTTLA, run_ottla
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(180)]

KEY, VALUE = "ann.arbor@example.com", "lives at 12 Quince Lane"


def records_of(bootstrap, topic):
    printed = run_ottla("consume", topic, "--from-beginning", "--json", "--bootstrap", bootstrap)
    records = map(json.loads, printed.stdout.splitlines())
    return sorted(records, key=lambda each: (each["partition"], each["offset"]))


def places_with_secrets(cluster, broker_ids):
    secrets = [KEY.encode(), VALUE.encode()]
    contents = {
        str(path): path.read_bytes()
        for number in broker_ids
        for path in cluster.directory_of(number).rglob("*")
        if path.is_file()
    }
    contents |= {f"log {each}": cluster.brokers[each].stderr().encode() for each in broker_ids}
    return [name for name, content in contents.items() if any(it in content for it in secrets)]


@pytest.mark.faults
def test_erased_bytes_leave_all_files_also_of_a_broker_that_was_down(tmp_path):
    with ClusterProcesses(data_directory=tmp_path) as cluster:

        def ottla(*arguments, **options):
            return run_ottla(*arguments, "--bootstrap", cluster.bootstrap, **options)

        indexed = {"cleanup.policy": "compact", "key.index": "true"}
        with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
            admin.create_topics([NewTopic("visits", 3), NewTopic("people", 2, configs=indexed)])
            for topic in ("visits", "people"):
                for number in range(30):
                    key, value = (KEY, VALUE) if number % 10 == 3 else (f"k{number}", "other")
                    producer.send(topic, value.encode(), key=key.encode())
            producer.flush()
            admin.alter_group_offsets("mailer", {TopicPartition("people", n): 30 for n in (0, 1)})
            admin.alter_group_offsets("behind", {TopicPartition("people", n): 0 for n in (0, 1)})
        before = {topic: records_of(cluster.bootstrap, topic) for topic in ("visits", "people")}
        cluster.brokers[2].kill()

        started = ottla("erase", "visits", "people", "--key", KEY, "--id", "t-1", "--yes")

        assert "found 6 records (3 of visits, 3 of people)" in started.stderr
        assert "unavailable broker 2" in ottla("erase", "status", status=1).stdout
        assert not places_with_secrets(cluster, [0, 1])
        assert places_with_secrets(cluster, [2])

        cluster.brokers[2].start()
        proof = ottla("erase", "status", "t-1", "--wait", "1m", "--json").stdout

        assert not places_with_secrets(cluster, range(3))
        (report,) = json.loads(proof)
        assert (report["is_done"], report["records"], report["readers"]) == (True, 6, ["mailer"])
        assert KEY not in proof + started.stdout + started.stderr
        for topic, records in before.items():
            kept = [each for each in records if each["key"] != KEY]
            assert records_of(cluster.bootstrap, topic) == kept


def test_archived_records_are_counted_and_leave_the_store(tmp_path):
    store = tmp_path / "store"

    def is_stored():
        return any(VALUE.encode() in it.read_bytes() for it in store.rglob("*") if it.is_file())

    with cluster_in(tmp_path / "data", store) as cluster:
        with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
            admin.create_topics([NewTopic("events", 1, 1, ARCHIVED)])
            producer.send("events", VALUE.encode(), key=KEY.encode())
            producer.send("events", b"other", key=b"bob")
        wait_until(lambda: local_bytes(cluster) == 0)
        assert is_stored()
        connection = "--bootstrap", cluster.bootstrap

        started = run_ottla("erase", "events", "--key", KEY, "--yes", *connection)
        run_ottla("erase", "status", "--wait", "1m", *connection)

        assert "found 1 record" in started.stderr
        assert not is_stored()
        assert not places_with_secrets(cluster, [0])
        assert [each["offset"] for each in records_of(cluster.bootstrap, "events")] == [1]


def test_restore_learns_of_an_erasure_from_the_lost_clusters_archive(tmp_path):
    store, backups, restored = tmp_path / "store", tmp_path / "backups", tmp_path / "restored"
    with cluster_in(tmp_path / "data", store) as cluster:
        with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
            admin.create_topics([NewTopic("events", 1, 1, ARCHIVED)])
            producer.send("events", VALUE.encode(), key=KEY.encode())
            producer.send_and_wait("events", b"other", key=b"bob")
            run_ottla("backup", "create", backups, "--bootstrap", cluster.bootstrap)
            admin.erase(["events"], keys=[KEY])
        wait_until(lambda: any(store.rglob("*.erasures")))

    run_ottla("restore", backups, "--data", restored, "--archive", store, "--yes")

    with cluster_in(restored, store) as cluster:
        assert [each["offset"] for each in records_of(cluster.bootstrap, "events")] == [1]


class Topic:
    def __init__(self, broker):
        self.bootstrap = broker.grpc
        self.name = broker.topic(partitions=1)

    def write(self, *keys, **options):
        with Producer(self.bootstrap, **options) as producer:
            for number, key in enumerate(keys):
                producer.send(self.name, b"v", key=key, timestamp_ms=self.time_ms(number))

    def time_ms(self, number):
        return 1_790_000_000_000 + number * 1000

    def erase(self, *arguments, **options):
        return run_ottla("erase", self.name, *arguments, "--bootstrap", self.bootstrap, **options)

    def offsets(self):
        return [each["offset"] for each in records_of(self.bootstrap, self.name)]


@pytest.fixture
def topic(ottla_shared_broker):
    return Topic(ottla_shared_broker)


def test_ranges_of_offsets_and_times_include_both_ends(topic):
    topic.write(*[None] * 10)

    by_offsets = topic.erase("--offsets", "0:1-2", "--yes")
    times = "--from-timestamp", topic.time_ms(5), "--until", topic.time_ms(7)
    by_times = topic.erase(*times, "--yes")

    assert "found 2 records" in by_offsets.stderr
    assert "found 3 records" in by_times.stderr
    assert topic.offsets() == [0, 3, 4, 8, 9]


@dataclass
class CustomerKey:
    id: int


def test_key_from_a_file_is_erased_in_each_form_in_which_it_is_stored(topic, ottla_shared_broker):
    topic.write(b'{"id":7}', b'{"id":8}', (7).to_bytes(8))
    topic.write(CustomerKey(7), CustomerKey(8), key_schema="avro")

    done = topic.erase(
        "--keys-from", "-", "--column", "id", "--yes", input="id;a\r\n7;x\r\n9;y\r\n"
    )

    assert "1 matching key with a schema" in done.stderr
    assert "warning: no record has the key in line 3 of <stdin>" in done.stderr
    assert topic.offsets() == [1, 4]


def test_key_that_differs_in_case_is_reported_and_not_counted(topic):
    topic.write(KEY.upper().encode())

    counted = topic.erase("--key", KEY, "--dry-run")

    assert counted.stdout == f"{topic.name}\t0\n"
    assert "check its case" in counted.stderr


def test_wrong_arguments_and_missing_consent_erase_nothing(topic, tmp_path):
    topic.write(b"a")

    for arguments, status, words in [
        (["--yes"], 2, "specify --key"),
        (["--key", "", "--from-timestamp", "0", "--yes"], 2, "is empty"),
        (["--offsets", "0:5-1", "--yes"], 2, "not a range of offsets"),
        (["--offsets", "3:0", "--yes"], 1, "has no partition 3"),
        (["--from-timestamp", "1h", "--until", "2h", "--yes"], 1, "times is empty"),
        (["missing", "--key", "a", "--yes"], 1, "there is no topic"),
        (["--key", "a", "--backups", tmp_path, "--yes"], 1, "not a backup directory"),
        (["--key", "a"], 1, "add --yes"),
    ]:
        assert words in topic.erase(*arguments, status=status).stderr

    assert topic.offsets() == [0]


def test_ctrl_c_at_the_question_erases_nothing(topic):
    topic.write(b"a")
    keyboard, terminal = os.openpty()
    command = [*OTTLA, "erase", topic.name, "--key", "a", "--bootstrap", topic.bootstrap]
    with (
        os.fdopen(keyboard, "wb"),
        os.fdopen(terminal, "rb") as stdin,
        subprocess.Popen(command, stdin=stdin, stderr=subprocess.PIPE) as process,
    ):
        asked = b""
        while b"[y/N]" not in asked:
            asked += (more := process.stderr.read1())
            assert more, asked
        process.send_signal(signal.SIGINT)

        assert b"Traceback" not in process.stderr.read()

    assert b"Permanently erase 1 record" in asked
    assert process.returncode == 130
    assert topic.offsets() == [0]


def test_status_names_the_backup_that_has_the_records(topic, tmp_path):
    topic.write(b"a")
    run_ottla("backup", "create", tmp_path / "backups", "--bootstrap", topic.bootstrap)

    done = topic.erase("--key", "a", "--yes", "--json")

    ((held,),) = (each["backups"] for each in json.loads(done.stdout))
    assert (held["numbers"], held["location"]) == ([1], str(tmp_path / "backups"))
