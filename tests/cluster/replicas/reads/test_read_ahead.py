"""What was read ahead is handed out only while a read of the log would give the same."""

import pytest

from ottla.cluster.api.services import PartitionToFetch
from ottla.cluster.replicas.reads.read_ahead import ReadAhead
from ottla.cluster.replicas.reads.reading import ConsumerReader
from tests.cluster.replicas.replication.following import turns
from tests.cluster.world import until
from tests.support.batches import batch

ROOM = 700_000
"""For two batches."""
END = 5


@pytest.fixture
async def partition(world):
    for number in range(END):
        await world.appended(batch(bytes([number]) * 300_000))
    return world.partition()


def read(partition, offset):
    return partition.log.read(offset, max_bytes=ROOM, end_offset=END)


async def after_first_read(partition, **limits):
    ahead = ReadAhead(**{"kept_ms": 60_000, **limits})
    ahead.go_on(partition, read(partition, 0), max_bytes=ROOM, end=END)
    await turns()
    return ahead


async def test_next_read_is_ready(partition):
    ahead = await after_first_read(partition)

    assert ahead.take(partition, 2, max_bytes=ROOM, end=END) == read(partition, 2)


@pytest.mark.parametrize(("max_bytes", "end"), [(ROOM // 2, END), (ROOM, 3)])
async def test_reader_with_less_room_or_an_earlier_end_gets_none_of_it(partition, max_bytes, end):
    ahead = await after_first_read(partition)

    assert ahead.take(partition, 2, max_bytes=max_bytes, end=end) is None


async def test_records_that_were_deleted_since_are_not_handed_out(partition):
    ahead = await after_first_read(partition)

    partition.delete_records_before(3)

    assert ahead.take(partition, 2, max_bytes=ROOM, end=END) is None


async def test_records_that_were_truncated_since_are_not_handed_out(partition):
    ahead = await after_first_read(partition)

    partition.log.truncate_to(3, now_ms=0)

    assert ahead.take(partition, 2, max_bytes=ROOM, end=END) is None


async def test_log_of_a_deleted_topic_is_not_read(world, partition):
    ahead, first = ReadAhead(), read(partition, 0)
    await world.delete_topic("web")

    ahead.go_on(partition, first, max_bytes=ROOM, end=END)
    await turns()

    assert ahead.take(partition, 2, max_bytes=ROOM, end=END) is None


async def test_nothing_is_read_beyond_the_memory_for_it(partition):
    ahead = await after_first_read(partition, bytes_max=ROOM - 1)

    assert ahead.take(partition, 2, max_bytes=ROOM, end=END) is None


async def test_what_nobody_asks_for_gives_its_memory_back(partition):
    ahead = await after_first_read(partition, bytes_max=ROOM, kept_ms=1)

    await until(lambda: ahead.room_bytes == ROOM)

    assert ahead.take(partition, 2, max_bytes=ROOM, end=END) is None


async def test_thread_reads_ahead_from_the_disk(world, partition):
    ahead, first = ReadAhead(kept_ms=60_000), read(partition, 0)
    world.make_cold(partition.log.directory / f"{0:020d}.log")

    ahead.go_on(partition, first, max_bytes=ROOM, end=END, threads=world.readers)
    await ahead.on_thread(partition, 2)

    assert ahead.take(partition, 2, max_bytes=ROOM, end=END) == read(partition, 2)


@pytest.mark.parametrize("is_cold", [False, True])
async def test_consumer_stays_with_the_threads_once_it_has_waited_for_the_disk(
    world, partition, is_cold
):
    reader = ConsumerReader(world.replicas, readers=world.readers)
    requested = PartitionToFetch(partition.topic_partition, 0)
    if is_cold:
        world.make_cold(partition.log.directory / f"{0:020d}.log")
    for offset in (0, 1):
        await reader.read(requested, offset, ROOM // 2, minimum_one=True)

    assert (reader._ahead.on_thread(partition, 2) is not None) == is_cold
