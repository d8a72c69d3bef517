"""No more is held in memory for a slow follower than two partitions have to send."""

import asyncio
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from ottla.cluster.replicas.replication.send_queue import FOLLOW_COLD_READS_MAX, ColdReads
from tests.cluster.world import until


class Copy:
    """As much of a copy as has to do with the disk."""

    cold_read: asyncio.Future | None = None
    is_removed = False

    @property
    def is_reading(self) -> bool:
        return self.cold_read is not None and not self.cold_read.done()

    def read_cold(self, *, max_bytes: int) -> bytes:
        return bytes(max_bytes)


class Reading:
    """Ten copies that need the disk."""

    def __init__(self, readers: ThreadPoolExecutor) -> None:
        self.read: list[Copy] = []
        self.copies = [Copy() for _ in range(10)]
        self.reads = ColdReads(readers=readers, was_read=self.read.append)
        for copy in self.copies:
            self.reads.add(copy)

    @property
    def begun(self) -> int:
        return sum(copy.cold_read is not None for copy in self.copies)


@pytest.fixture
def readers() -> Iterator[ThreadPoolExecutor]:
    with ThreadPoolExecutor(1) as readers:
        yield readers


async def test_what_was_read_keeps_its_place_until_it_is_sent(readers: ThreadPoolExecutor) -> None:
    reading = Reading(readers)

    await until(lambda: len(reading.read) == FOLLOW_COLD_READS_MAX)
    assert reading.begun == FOLLOW_COLD_READS_MAX

    reading.reads.release(reading.read[0])
    assert reading.begun == FOLLOW_COLD_READS_MAX + 1


async def test_copy_that_is_removed_while_it_is_read_gives_its_place_back(
    readers: ThreadPoolExecutor,
) -> None:
    reading = Reading(readers)
    for copy in reading.copies[:9]:
        copy.is_removed = True
        reading.reads.release(copy)

    await until(lambda: reading.read == [reading.copies[9]])
