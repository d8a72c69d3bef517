"""When a leader's appends reach its followers and consumers, and which are kept in memory."""

import pytest

from ottla.model.errors import DiskFullError, NotEnoughReplicasError
from ottla.model.limits import TAIL_APPEND_BYTES_MAX
from ottla.replication.leader import (
    FollowerFetched,
    IsrCommitted,
    LocalAppended,
    LocalDurable,
    RoundAcknowledged,
    Tick,
)
from simulation.loop import let_pass, now_ms
from tests.cluster.replicas.partitions.lone_partition import DEPOSED, LonePartition
from tests.cluster.replicas.rounds.test_round_steps import Follower
from tests.cluster.world import ME, OTHER, UPTIME_MS, IdleProgress
from tests.storage.test_held_appends import sized
from tests.storage.world import NOW_MS, batch
from tests.support.virtual_time import in_virtual_time

CACHING = {"write_caching": "true"}


def leading(**configs):
    lone = LonePartition(high_watermark=3, **configs)
    lone.lead()
    return lone


def recent(lone, offset):
    taken = lone.partition.take_recent(offset, max_bytes=1 << 20)
    return taken and taken.next_offset


@in_virtual_time
async def test_leader_with_too_few_in_sync_replicas_rejects_only_acks_all():
    lone = LonePartition(min_insync_replicas=2)
    lone.lead(isr=(ME,))

    with pytest.raises(NotEnoughReplicasError):
        lone.append(acks=-1)

    assert lone.append(acks=1).base_offset == 3


@in_virtual_time
async def test_append_counts_its_bytes_and_is_rejected_by_a_full_directory():
    lone = leading()
    lone.append(sized(100), sized(120))
    assert lone.context.directory.written_bytes == 220

    lone.context.directory.fail(DiskFullError("full"))

    with pytest.raises(DiskFullError):
        lone.append()
    assert lone.log.log_end_offset == 5


@pytest.mark.parametrize(("wall_ms", "expected_ms"), [(None, NOW_MS), (NOW_MS + 7, NOW_MS + 7)])
@in_virtual_time
async def test_log_append_time_is_that_of_the_caller_or_else_of_the_clock(wall_ms, expected_ms):
    lone = leading(message_timestamp_type="LogAppendTime")

    appended = lone.partition.append([batch()], acks=1, wall_ms=wall_ms)

    assert appended.log_append_time_ms == expected_ms


@pytest.mark.parametrize(
    ("size_bytes", "configs", "waits"),
    [
        (TAIL_APPEND_BYTES_MAX, {}, True),
        (TAIL_APPEND_BYTES_MAX + 1, {}, False),
        (100, CACHING, False),
    ],
)
@in_virtual_time
async def test_only_appends_in_the_tail_wait_for_the_next_round(size_bytes, configs, waits):
    lone = leading(**configs)
    lone.hold_rounds()
    stream = lone.stream()

    lone.append(sized(size_bytes))

    assert (lone.partition.leader.log_end_offset, bool(stream)) == (3 if waits else 4, not waits)


@pytest.mark.parametrize(
    ("configs", "streams", "is_kept"),
    [
        (CACHING, 2, True),
        (CACHING, 0, False),
        ({}, 1, False),
        (CACHING | {"message_timestamp_type": "LogAppendTime"}, 1, False),
    ],
)
@in_virtual_time
async def test_append_outside_the_tail_is_kept_for_each_stream_unless_it_was_restamped(
    configs, streams, is_kept
):
    lone = leading(**configs)
    for _ in range(streams):
        lone.stream()

    lone.append()

    assert [recent(lone, 3) for _ in range(3)] == ([4, 4, None] if is_kept else [None] * 3)


@pytest.mark.parametrize(
    "outdate",
    [lambda log: log.delete_records_before(4), lambda log: log.roll(now_ms=NOW_MS)],
)
@in_virtual_time
async def test_recent_append_is_not_used_once_it_is_deleted_or_its_segment_is_closed(outdate):
    lone = leading(**CACHING)
    lone.stream()
    lone.append()

    outdate(lone.log)
    lone.append()

    assert (recent(lone, 3), recent(lone, 4)) == (None, 5)


@in_virtual_time
async def test_streams_are_notified_of_an_append_but_not_of_its_sync_or_its_retry():
    lone = leading()
    stream = lone.stream()
    lone.append(batch(producer=7))
    assert stream
    stream.clear()

    lone.partition.sync()
    await let_pass(1)
    retry = lone.append(batch(producer=7))

    assert (lone.log.durable_end_offset, retry.duplicate, stream) == (4, True, {})


@in_virtual_time
async def test_sync_that_overtakes_a_round_offers_its_records_to_the_followers():
    lone = leading()
    lone.hold_rounds()
    stream = lone.stream()
    lone.append()
    lone.log.write_behind()

    lone.partition.flushed(lone.log.flush())

    state = lone.partition.leader.statistics()
    assert (state.log_end_offset, state.durable_end_offset, len(stream)) == (4, 4, 1)


@in_virtual_time
async def test_round_of_a_deposed_leader_is_offered_to_no_follower():
    lone = leading()
    lone.partition.resign(DEPOSED)
    stream = lone.stream()

    lone.partition.replicate()

    assert not stream


@in_virtual_time
async def test_consumer_is_woken_by_the_commit_and_not_by_the_append():
    lone = leading()
    consumer = lone.consumer()
    lone.append()
    await let_pass(1)
    assert not consumer.is_woken

    lone.follower_fetches(4)

    assert consumer.is_woken


@in_virtual_time
async def test_appends_and_syncs_are_stepped_with_the_time_of_the_previous_step():
    lone = leading()
    await let_pass(9)
    lone.partition.step_leader(Tick(), UPTIME_MS + 5)

    lone.append()
    await let_pass(1)

    assert lone.partition.leader.steps[-3:] == [(Tick, 5), (LocalAppended, 5), (LocalDurable, 5)]


class JoiningStream(IdleProgress):
    """The stream of a follower that takes the parts of rounds."""

    is_removed = False

    def __init__(self, lone):
        super().__init__()
        self.parts, self._epoch = [], lone.partition.leader.leader_epoch
        lone.partition.followers[self] = None
        lone.site.rounds.add_follower(Follower(OTHER))
        self.fetch = FollowerFetched(OTHER, 1, self._epoch, 0)

    def join(self, part):
        self.parts.append(part)
        return True

    def acknowledge(self):
        part = self.parts.pop(0)
        self.fetch.fetch_offset = part.batches.next_offset
        part.responded(UPTIME_MS + now_ms())


@pytest.mark.parametrize("is_journal_last", [False, True])
@in_virtual_time
async def test_partition_is_stepped_once_per_round_by_its_last_response(is_journal_last):
    lone = leading()
    stream, leader = JoiningStream(lone), lone.partition.leader
    await let_pass(1)
    leader.steps.clear()
    lone.site.writer.is_held = is_journal_last

    lone.append()
    await let_pass(5)
    stream.acknowledge()
    assert (leader.high_watermark < 4) == is_journal_last
    lone.site.writer.resume()
    await let_pass(1)

    assert (leader.steps, leader.high_watermark) == ([(RoundAcknowledged, 6)], 4)


@in_virtual_time
async def test_round_is_committed_without_a_follower_that_has_left_the_in_sync_set():
    lone = leading()
    JoiningStream(lone)
    lone.append()
    await let_pass(1)

    leader = lone.partition.leader
    lone.partition.step_leader(
        IsrCommitted(isr=frozenset({ME}), partition_epoch=leader.partition_epoch + 1)
    )

    assert leader.high_watermark == 4
