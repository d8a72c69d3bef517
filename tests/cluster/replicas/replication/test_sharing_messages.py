"""Replicas in sync and replicas that catch up share messages, and neither starves the other."""

import asyncio
from types import SimpleNamespace

import pytest

from ottla.cluster.replicas.replication.catch_up_slices import (
    BATCH_COST_BYTES,
    SLICE_BYTES,
    CatchUpSlices,
)
from ottla.cluster.replicas.replication.send_progress import SendProgress
from ottla.cluster.replicas.replication.send_queue import (
    CATCH_UP_BURST_MESSAGES,
    CATCH_UP_PAUSE_MS,
    FOLLOW_PARTITIONS_PER_MESSAGE_MAX,
    GATHER_MS_MAX,
    ColdReads,
    SendQueue,
)
from ottla.cluster.replicas.replication.throttle import ByteRate
from ottla.model.limits import FOLLOW_MESSAGE_BYTES_MAX, MIB
from ottla.replication.leader import IsrMember
from ottla.v1.replication_pb2 import FollowPartition
from simulation.loop import let_pass, run_in_virtual_time
from tests.cluster.world import OTHER
from tests.support.batches import batch

WHOLE = SimpleNamespace(bytes_max=lambda: FOLLOW_MESSAGE_BYTES_MAX, sent=lambda _: None)


class Replica:
    """A partition with batches of one size to send."""

    is_queued = is_reading = is_removed = holds_read = has_updates = False
    awaited = frozenset()

    def __init__(self, name, *, batch_bytes, batches=1_000):
        self.name = name
        self.is_catching_up = name == "catching up"
        self.batch_bytes = batch_bytes
        self.next_offset = 0
        self.fetch = SimpleNamespace(fetch_offset=0)
        log = SimpleNamespace(log_end_offset=batches * batch_bytes)  # an offset per byte
        self.leadership = SimpleNamespace(awaited=self.awaited)
        self.partition = SimpleNamespace(
            log=log, directory=SimpleNamespace(written_bytes=0), leadership=self.leadership
        )

    @property
    def has_more(self):
        return self.partition.log.log_end_offset > self.next_offset

    def decide_is_catching_up(self):
        return self.is_catching_up

    def read(self, *, max_bytes, minimum_one):
        batches = max(max_bytes // self.batch_bytes, minimum_one)
        left_bytes = self.partition.log.log_end_offset - self.next_offset
        return SimpleNamespace(size_bytes=min(batches * self.batch_bytes, left_bytes))

    def put(self, response, read):
        self.has_updates = False
        size_bytes = 0 if read is None else read.size_bytes
        self.next_offset = self.fetch.fetch_offset = self.next_offset + size_bytes
        response.append((self.name, size_bytes))


def messages(*replicas, credit_bytes=3 * FOLLOW_MESSAGE_BYTES_MAX, rate=None, slices=WHOLE):
    """What is sent within a second, as lists of names and sizes."""
    sent = []

    async def send(queue):
        while True:
            sent.append(await queue.next_response())

    async def scenario():
        queue = SendQueue(
            send=None, readers=None, failed=None, catch_up_rate=ByteRate(), slices=slices
        )
        queue.limit_catch_up(rate)
        queue.grant(credit_bytes)
        for replica in replicas:
            queue.changes.add(replica)
        sending = asyncio.create_task(send(queue))
        await let_pass(1_000)
        sending.cancel()

    run_in_virtual_time(scenario())
    return sent


def test_quarter_of_each_message_is_left_to_replicas_that_catch_up():
    sent = messages(Replica("catching up", batch_bytes=MIB), Replica("in sync", batch_bytes=MIB))

    assert sent == [[("in sync", 3 * MIB), ("catching up", MIB)]] * 3


def test_batch_that_exceeds_the_quarter_comes_first_in_the_next_message():
    sent = messages(
        Replica("catching up", batch_bytes=3 * MIB),
        Replica("in sync", batch_bytes=MIB),
        credit_bytes=10 * MIB,
    )

    first = [("in sync", 3 * MIB)]
    assert sent == [first, [("catching up", 3 * MIB), ("in sync", MIB)], first]


def test_busy_partitions_get_equal_turns():
    sent = messages(Replica("a", batch_bytes=MIB), Replica("b", batch_bytes=MIB))

    assert sent == [[("a", 2 * MIB), ("b", 2 * MIB)]] * 3


def test_message_has_a_bounded_number_of_partitions():
    count = FOLLOW_PARTITIONS_PER_MESSAGE_MAX + 1

    sent = messages(*(Replica("a", batch_bytes=1, batches=1) for _ in range(count)))

    assert [len(message) for message in sent] == [count - 1, 1]


def test_rate_limits_only_replicas_that_catch_up():
    sent = messages(
        Replica("catching up", batch_bytes=100),
        Replica("in sync", batch_bytes=MIB, batches=8),
        rate=9_999,
    )

    def total(wanted):
        return sum(size for message in sent for name, size in message if name == wanted)

    assert total("in sync") == 8 * MIB
    assert 9_000 <= total("catching up") <= 11_000


def test_any_positive_credit_begins_a_message():
    assert messages(Replica("a", batch_bytes=5, batches=1), credit_bytes=1) == [[("a", 5)]]


def test_empty_queue_keeps_its_writer_waiting():
    async def scenario():
        queue = SendQueue(
            send=None, readers=None, failed=None, catch_up_rate=ByteRate(), slices=WHOLE
        )
        waiting = asyncio.create_task(queue.next_response())
        await let_pass(1_000)
        return not waiting.done()

    assert run_in_virtual_time(scenario())


async def test_removed_partition_is_not_read_from_the_disk():
    replica = Replica("a", batch_bytes=1)
    replica.is_removed, replica.cold_read = True, None

    ColdReads(readers=None, was_read=None).add(replica)

    assert replica.cold_read is None


def test_setting_a_rate_again_does_not_cancel_a_debt():
    rate = ByteRate()
    rate.limit(1_000, now_s=0)
    rate.spend(5_000)

    rate.limit(1_000, now_s=1)

    assert rate.available(now_s=1) == 0


def test_no_rate_means_no_wait():
    assert ByteRate().wait_s() == 0


def test_message_has_a_bounded_number_of_high_watermarks():
    replicas = [
        Replica("a", batch_bytes=1, batches=0) for _ in range(FOLLOW_PARTITIONS_PER_MESSAGE_MAX + 1)
    ]
    for replica in replicas:
        replica.has_updates = True

    assert [len(message) for message in messages(*replicas)] == [len(replicas) - 1, 1]


async def test_replica_that_catches_up_gets_less_than_twice_an_oversized_batch(world):
    for _ in range(3):
        await world.appended()
    requested = FollowPartition(catching_up=True)
    progress = SendProgress(
        world.partition(),
        requested,
        IsrMember(OTHER, 1),
        changes=None,
        updates=None,
        sent_rounds=None,
    )
    progress.leadership = world.partition().leader

    read = progress.read(max_bytes=len(batch()) - 1, minimum_one=True)

    assert len(read.records) == len(batch())


@pytest.mark.parametrize(
    ("lacking_bytes", "is_first", "is_sent"), [(0, False, True), (1, False, False), (1, True, True)]
)
async def test_read_from_the_disk_is_sent_if_it_fits_or_is_first_in_its_message(
    world, lacking_bytes, is_first, is_sent
):
    await world.appended()
    progress = SendProgress(
        world.partition(),
        FollowPartition(),
        IsrMember(OTHER, 1),
        changes=None,
        updates=None,
        sent_rounds=None,
    )
    progress.leadership = world.partition().leader
    progress.cold_read = asyncio.Future()
    progress.cold_read.set_result(progress.read_cold(max_bytes=MIB))

    read = progress.read(max_bytes=len(batch()) - lacking_bytes, minimum_one=is_first)

    assert len(read.records) == (len(batch()) if is_sent else 0)
    assert progress.holds_read is not is_sent


def slices_of(replica, **options):
    sent = messages(replica, slices=CatchUpSlices(), **options)
    return [message[0][1] for message in sent]


def test_small_batches_catch_up_in_messages_of_few_batches():
    sizes = slices_of(Replica("catching up", batch_bytes=256))

    assert sum(sizes) == 256_000
    assert max(sizes) // 256 <= SLICE_BYTES // BATCH_COST_BYTES


def test_large_batches_catch_up_in_messages_of_nearly_a_slice():
    sizes = slices_of(Replica("catching up", batch_bytes=MIB // 8))

    assert SLICE_BYTES * 3 // 4 < sizes[-1] <= SLICE_BYTES


def test_replica_gains_on_a_producer_that_writes_more_than_a_slice_per_message():
    slices, replica = CatchUpSlices(), Replica("catching up", batch_bytes=256)
    slices.sent(replica)

    replica.partition.directory.written_bytes += SLICE_BYTES

    assert slices.bytes_max() > 2 * SLICE_BYTES


def test_unacknowledged_slices_are_sent_in_bursts():
    class Silent(Replica):
        def put(self, response, read):
            super().put(response, read)
            self.fetch.fetch_offset = 0

    sizes = slices_of(Silent("catching up", batch_bytes=256, batches=10**6), credit_bytes=32 * MIB)

    burst_ms = (CATCH_UP_BURST_MESSAGES - 1) * CATCH_UP_PAUSE_MS + GATHER_MS_MAX
    assert len(sizes) == pytest.approx(CATCH_UP_BURST_MESSAGES * 1_000 / burst_ms, rel=0.05)
