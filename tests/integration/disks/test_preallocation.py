"""What xfs preallocates for a growing segment does not use up the reserve."""

from contextlib import closing

import pytest

from ottla.client import NewTopic, TopicPartition
from ottla.client.blocking import Admin, Producer
from ottla.common.runtime.posix import PosixFileSystem
from ottla.testing.broker_process import BrokerProcess
from tests.support.loop_disk import MIB, LoopDisk
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(60)]

PREALLOCATED_BYTES = 14 * MIB
"""About half of the reserve."""


@pytest.fixture
def disk(tmp_path):
    with LoopDisk(tmp_path / "disk", "xfs", free_bytes=150 * MIB) as disk:
        yield disk


def grow(path, append):
    """Append until xfs has preallocated much; return how much."""
    while True:
        append(bytes(MIB // 2))
        status = path.stat()
        if (extra_bytes := status.st_blocks * 512 - status.st_size) >= PREALLOCATED_BYTES:
            return extra_bytes
        if status.st_size > 70 * MIB:
            pytest.skip("this xfs preallocates little")


def test_space_that_counts_as_free_can_be_written_to_another_file(disk):
    files = PosixFileSystem()
    with (
        closing(files.open(disk.directory / "first", create=True)) as first,
        closing(files.open(disk.directory / "second", create=True)) as second,
    ):
        extra_bytes = grow(first.path, lambda content: first.append([content]))
        disk.fill(leave_bytes=MIB)
        free_bytes, _ = files.usable_bytes(disk.directory)
        assert free_bytes == pytest.approx(extra_bytes + MIB, abs=MIB)

        for _ in range(free_bytes // MIB - 2):
            second.append([bytes(MIB)])

        assert files.usable_bytes(disk.directory)[0] < 4 * MIB


def test_group_commits_while_most_of_the_reserve_is_preallocated(disk):
    data, web = disk.directory / "data", TopicPartition("web", 0)
    with (
        BrokerProcess(data_directory=data) as broker,
        Admin(broker.grpc_address) as admin,
        Producer(broker.grpc_address) as producer,
    ):
        admin.create_topics([NewTopic(web.topic, 1)])
        producer.send_and_wait(web.topic, b"first")
        (segment,) = data.glob("**/web-0/*.log")
        grow(segment, lambda content: producer.send_and_wait(web.topic, content))
        disk.fill(leave_bytes=3 * MIB)
        wait_until(lambda: "is full" in broker.stderr())

        admin.alter_group_offsets("billing", {web: 1})

        assert admin.group_offsets("billing")[web].offset == 1


def test_start_releases_what_a_power_cut_left_preallocated(disk):
    data = disk.directory / "data"
    with BrokerProcess(data_directory=data) as broker:
        with Admin(broker.grpc_address) as admin, Producer(broker.grpc_address) as producer:
            admin.create_topics([NewTopic("web", 1)])
            producer.send_and_wait("web", b"first")
            (segment,) = data.glob("**/web-0/*.log")
            grow(segment, lambda content: producer.send_and_wait("web", content))
        disk.fill(leave_bytes=3 * MIB)
        disk.cut_power()
        broker.kill()
        disk.restore_power()
        before = segment.stat()
        assert before.st_blocks * 512 - before.st_size >= PREALLOCATED_BYTES

        broker.start()

        assert disk.free_bytes >= PREALLOCATED_BYTES
        assert segment.stat().st_size == before.st_size
