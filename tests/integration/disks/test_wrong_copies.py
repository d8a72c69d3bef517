"""One broker comes back with files that are not what it had: nothing that others have is lost."""

import asyncio
import shutil
import struct
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from ottla.client.admin.values import NewTopic
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.model.ids import TopicPartition
from ottla.testing import forked_brokers
from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.chaos.cluster import wait_healed
from tests.support.cluster_requests import DEADLINE_S, QUICK

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(240)]

TOPIC, PARTITIONS, WRONG = "web", 3, 1
VALUE_BYTES = 50_000


class Copies:
    """Three brokers with everything that was acknowledged so far."""

    def __init__(self, cluster: ClusterProcesses) -> None:
        self.cluster = cluster
        self.sent = 0
        self.older = cluster.directory_of(WRONG).with_name("older")

    @property
    def directory(self) -> Path:
        return self.cluster.directory_of(WRONG)

    def produce(self, count: int = 90) -> None:
        with Producer(self.cluster.bootstrap) as producer:
            for number in range(self.sent, self.sent + count):
                value = (b"%d " % number).ljust(VALUE_BYTES, b".")
                producer.send_and_wait(TOPIC, value, partition=number % PARTITIONS)
        self.sent += count

    def missing(self) -> set[int]:
        """Read every partition to its end; return which records are not there."""
        found: set[int] = set()
        with Consumer(TOPIC, bootstrap_servers=self.cluster.bootstrap) as consumer:
            partitions = consumer.assignment()
            ends = consumer.end_offsets(partitions)
            consumer.seek_to_beginning()
            while any(consumer.position(each) < ends[each] for each in partitions):
                taken = consumer.getmany(timeout_ms=10_000)
                assert taken, f"nothing comes after {len(found)} records"
                found |= {int(each.value.split()[0]) for some in taken.values() for each in some}
        return set(range(self.sent)) - found

    def wait_whole(self) -> None:
        """Wait until every replica is in sync."""
        deadline_s = time.monotonic() + DEADLINE_S
        with Admin(self.cluster.bootstrap) as admin:
            while True:
                (topic,) = admin.describe_topics([TOPIC])
                if all(len(part.in_sync_replicas) == 3 for part in topic.partitions):
                    return
                assert time.monotonic() < deadline_s, topic
                time.sleep(0.1)


@pytest.fixture
def copies(shared_copies: Copies) -> Copies:
    """A test that failed may have left the brokers down; that must not fail all later ones."""
    shared_copies.cluster.start()
    return shared_copies


@pytest.fixture(scope="module")
def shared_copies(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Copies]:
    directory = tmp_path_factory.mktemp("cluster")
    with ClusterProcesses(
        data_directory=directory, settings=QUICK, start_timeout_s=90, launcher=forked_brokers.launch
    ) as cluster:
        with Admin(cluster.bootstrap) as admin:
            configs = {"segment.bytes": "1048576", "min.insync.replicas": "2"}
            topic = NewTopic(TOPIC, partitions=PARTITIONS, replication_factor=3, configs=configs)
            admin.create_topics([topic])
        running = Copies(cluster)
        running.produce()
        running.wait_whole()
        assert cluster.stop() == [0, 0, 0]
        shutil.copytree(running.directory, running.older)
        cluster.start()
        running.produce()
        yield running
        cluster.kill()  # after a failed start, leaving the block no longer does


# --- What may be wrong ---


def logs(directory: Path) -> list[Path]:
    """The newest segment of each partition."""
    return [max(path.glob("*.log")) for path in sorted(directory.glob(f"{TOPIC}-[0-9]"))]


def batch_positions(log: Path) -> list[int]:
    content, positions = log.read_bytes(), [0]
    while positions[-1] + 12 <= len(content):
        (size,) = struct.unpack_from(">i", content, positions[-1] + 8)
        positions.append(positions[-1] + 12 + size)
    return positions


def older_directory(copies: Copies) -> None:
    shutil.rmtree(copies.directory)
    shutil.copytree(copies.older, copies.directory)


def shorter_by_whole_batches(copies: Copies) -> None:
    for log in logs(copies.directory):
        with log.open("r+b") as file:
            file.truncate(batch_positions(log)[len(batch_positions(log)) // 2])


def shorter_by_a_part_of_a_batch(copies: Copies) -> None:
    for log in logs(copies.directory):
        with log.open("r+b") as file:
            file.truncate(max(0, log.stat().st_size - 100))


def flip(log: Path) -> None:
    content = bytearray(log.read_bytes())
    if content:
        content[min(len(content) - 1, 1_000)] ^= 1
        log.write_bytes(content)


def flipped_bits_at_the_end(copies: Copies) -> None:
    for log in logs(copies.directory):
        flip(log)


def flipped_bits_in_the_oldest_segments(copies: Copies) -> None:
    for partition in copies.directory.glob(f"{TOPIC}-[0-9]"):
        flip(min(partition.glob("*.log")))


def missing_ends_of_the_oldest_segments(copies: Copies) -> None:
    for partition in copies.directory.glob(f"{TOPIC}-[0-9]"):
        log = min(partition.glob("*.log"))
        with log.open("r+b") as file:
            file.truncate(batch_positions(log)[1])


def flipped_bits_in_all_other_files(copies: Copies) -> None:
    kinds = ("*-checkpoint", f"{TOPIC}-[0-9]/*[!g]")  # all but the logs
    for path in [path for kind in kinds for path in copies.directory.glob(kind)]:
        content = bytearray(path.read_bytes())
        if content:
            content[len(content) // 2] ^= 1
            path.write_bytes(content)


def unreadable_topic_ids(copies: Copies) -> None:
    for path in copies.directory.glob(f"{TOPIC}-[0-9]/partition.metadata"):
        path.write_text("version: 0\ntopic_id: [")


def missing_topic_ids(copies: Copies) -> None:
    for path in copies.directory.glob(f"{TOPIC}-[0-9]/partition.metadata"):
        path.unlink()


def missing_first_segments(copies: Copies) -> None:
    for partition in copies.directory.glob(f"{TOPIC}-[0-9]"):
        min(partition.glob("*.log")).unlink()


def missing_partitions(copies: Copies) -> None:
    for partition in copies.directory.glob(f"{TOPIC}-[0-9]"):
        shutil.rmtree(partition)


def missing_checkpoints(copies: Copies) -> None:
    for checkpoint in copies.directory.glob("*-checkpoint"):
        checkpoint.unlink()


@pytest.mark.parametrize("stopped", [True, False], ids=["stopped", "killed"])
@pytest.mark.parametrize(
    "spoil",
    [
        older_directory,
        shorter_by_whole_batches,
        shorter_by_a_part_of_a_batch,
        flipped_bits_at_the_end,
        flipped_bits_in_the_oldest_segments,
        missing_ends_of_the_oldest_segments,
        flipped_bits_in_all_other_files,
        unreadable_topic_ids,
        missing_topic_ids,
        missing_first_segments,
        missing_partitions,
        missing_checkpoints,
    ],
)
def test_everything_is_there_and_the_wrong_copy_is_made_whole(
    copies: Copies, spoil: Callable[[Copies], None], *, stopped: bool
) -> None:
    copies.produce(30)
    copies.cluster.stop() if stopped else copies.cluster.kill()
    spoil(copies)

    copies.cluster.start()

    assert copies.missing() == set()
    copies.wait_whole()


@pytest.mark.smoke
def test_bits_that_flip_under_a_running_leader_are_repaired_for_the_reader(copies: Copies) -> None:
    assert copies.missing() == set()  # it has been read once, and was sound
    with Admin(copies.cluster.bootstrap) as admin:
        (topic,) = admin.describe_topics([TOPIC])
    log = min(
        (copies.cluster.directory_of(topic.partitions[0].leader) / f"{TOPIC}-0").glob("*.log")
    )
    with log.open("r+b") as file:
        file.seek(2_000)
        file.write(b"/")

    assert copies.missing() == set()
    copies.wait_whole()


def test_group_whose_coordinator_has_a_damaged_log_gets_its_offsets_from_another(tmp_path) -> None:
    settings = {**QUICK, "offsets.topic.num.partitions": "1"}
    partition = TopicPartition(TOPIC, 0)
    with ClusterProcesses(data_directory=tmp_path, settings=settings) as cluster:
        with Admin(cluster.bootstrap) as admin:
            admin.create_topics([NewTopic(TOPIC, partitions=1, replication_factor=3)])
            admin.alter_group_offsets("billing", {partition: 7})
            (offsets,) = admin.describe_topics(["__consumer_offsets"])
        leader = offsets.partitions[0].leader
        successor = next(each for each in offsets.partitions[0].replicas if each != leader)
        cluster.brokers[successor].stop()  # or it has the batch in memory for a moment
        (log,) = (cluster.directory_of(successor) / "__consumer_offsets-0").glob("*.log")
        with log.open("r+b") as file:
            file.seek(log.read_bytes().index(b"billing"))
            file.write(b"c")
        cluster.brokers[successor].start()
        asyncio.run(wait_healed(cluster.bootstrap, "__consumer_offsets"))

        cluster.brokers[leader].stop()

        with Admin(cluster.bootstrap) as admin:
            assert admin.group_offsets("billing")[partition].offset == 7
        assert "is damaged" in cluster.brokers[successor].stderr()
