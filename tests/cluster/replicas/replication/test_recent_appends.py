"""What followers are sent from memory is what the log has, and that memory is bounded."""

import pytest

from ottla.cluster.replicas.partitions.recent_appends import RecentAppends
from ottla.common.record.batch import split_batches
from ottla.model.limits import TAIL_APPEND_BYTES_MAX
from tests.cluster.world import IdleProgress
from tests.support.batches import batch


def of_producer(producer_id, sequence):
    return batch(producer_id=producer_id, producer_epoch=0, sequence=sequence)


@pytest.mark.parametrize("timestamps", ["CreateTime", "LogAppendTime"])
@pytest.mark.parametrize(
    "second",
    [
        batch(b"a", b"b") + batch(b"c"),
        of_producer(7, 0) + of_producer(7, 1),
        of_producer(8, 0) + of_producer(7, 0),
        batch(bytes(range(256)) * 400),
    ],
    ids=["new", "first repeated", "last repeated", "large"],
)
async def test_follower_is_sent_the_bytes_of_the_log(leading, timestamps, second):
    await leading.put_orders(message_timestamp_type=timestamps)
    follower = leading.follower()
    follower.begin(0)
    await follower.heard(lambda: follower.entries)

    for batches in (of_producer(7, 0), second):
        await leading.appended(batches, name="orders", acks=1)

    log = leading.partition("orders").log
    await follower.has(log.log_end_offset)
    stored = log.read(0, max_bytes=1 << 20, end_offset=log.log_end_offset).records
    assert b"".join(each.records for each in follower.entries) == stored


def keeping(count, **limits):
    recent = RecentAppends(**limits)
    for offset in range(count):
        batches = split_batches(batch(bytes(10_000)))
        recent.add("first", batches, offsets=range(offset, offset + 1), leader_epoch=0, takers=2)
    return recent


def test_append_is_let_go_when_every_follower_has_taken_it():
    recent = keeping(3)

    ends = [recent.take("first", 0, max_bytes=1 << 20).next_offset for _ in range(2)]

    assert (ends, recent.size_bytes) == ([3, 3], 0)


def test_no_more_is_taken_than_fits():
    assert keeping(3).take("first", 0, max_bytes=25_000).next_offset == 2


def test_oldest_append_makes_room():
    recent = keeping(3, bytes_max=25_000)

    assert recent.take("first", 0, max_bytes=1 << 20) is None
    assert recent.take("first", 1, max_bytes=1 << 20).next_offset == 3


def test_later_leadership_finds_nothing_of_an_earlier_one():
    assert keeping(1).take("second", 0, max_bytes=1 << 20) is None


@pytest.mark.parametrize(("batches_in_request", "is_copied"), [(1, False), (3, True)])
def test_large_batch_is_copied_only_where_it_would_hold_much_more(batches_in_request, is_copied):
    recent, request = RecentAppends(), batch(bytes(100_000)) * batches_in_request
    first = split_batches(request)[:1]

    recent.add("first", first, offsets=range(1), leader_epoch=0, takers=2)

    kept = recent.take("first", 0, max_bytes=1 << 20).records.buffers[-1]
    assert (memoryview(kept).obj is not request) == is_copied


async def test_large_first_batch_of_a_log_is_sent_from_memory(world):
    world.partition().followers[IdleProgress()] = None

    await world.appended(batch(bytes(TAIL_APPEND_BYTES_MAX)))

    assert world.partition().take_recent(0, max_bytes=1 << 20) is not None
