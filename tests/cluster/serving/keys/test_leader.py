"""Reads by key and conditional appends are linearizable at a leader with a real follower."""

import asyncio

import pytest

from ottla.cluster.api.keys import HistoryRange
from ottla.cluster.serving.keys.admission import KeyAdmission
from ottla.cluster.serving.keys.leader import LeaderLimits
from ottla.cluster.serving.keys.leader_partition import IDLE_MS
from ottla.common.record.compression import Codec
from ottla.common.record.key_hash import partition_for_key
from ottla.common.runtime.decoding import INLINE_BYTES_MAX
from ottla.model.errors import (
    ConcurrentTransactionsError,
    ConflictError,
    InvalidRecordError,
    MessageTooLargeError,
    NotEnoughReplicasError,
    NotLeaderOrFollowerError,
    OffsetNotAvailableError,
    OutOfOrderSequenceError,
    RequestTimedOutError,
    ThrottlingQuotaExceededError,
)
from ottla.model.keys import ABSENT
from tests.cluster.serving.keys.leading import LAG_OFFSETS, KeyPair, request, started
from tests.cluster.world import ME, OTHER, BusyReaders, until
from tests.support.batches import TIMESTAMP_MS, batch


@pytest.fixture
async def pair():
    pair = KeyPair()
    yield pair
    await pair.stop()


@pytest.fixture
async def node(pair):
    return await pair.open()


async def conflict_of(appending):
    with pytest.raises(ConflictError) as raised:
        await appending
    return raised.value.key, raised.value.offset


# --- Conditions ---


@pytest.mark.parametrize("tail_records_max", [0, 1, 100])
async def test_a_key_is_created_replaced_and_deleted_with_any_tail(pair, tail_records_max):
    node = await pair.open(LeaderLimits(tail_records_max=tail_records_max))
    assert await node.put(b"a", b"1", ABSENT) == 0
    assert await node.put(b"b", b"2", ABSENT) == 1
    assert await conflict_of(node.put(b"a", b"x", ABSENT)) == (b"a", 0)
    assert await node.append(request((b"a", b"3"), (b"a", b"4")), {b"a": 0, b"b": 1}) == (2, False)
    assert await node.get(b"a") == (3, b"4")
    assert await node.put(b"a", None, 3) == 4
    assert await node.get(b"a") is None
    assert await conflict_of(node.put(b"a", b"x", 4)) == (b"a", ABSENT)
    assert await node.put(b"a", b"5", ABSENT) == 5


async def test_one_of_many_concurrent_appends_wins(node):
    puts = [node.put(b"a", b"%d" % each, ABSENT) for each in range(20)]
    results = await asyncio.gather(*puts, return_exceptions=True)
    assert [each for each in results if not isinstance(each, ConflictError)] == [0]


async def test_an_uncommitted_write_decides_reads_and_conflicts_only_once_committed(pair, node):
    pair.two.disk.hold()
    node.write(b"a", b"1")
    reading, putting = await started(node.get(b"a")), await started(node.put(b"a", b"2", ABSENT))
    assert await node.get(b"other") is None
    assert (reading.done(), putting.done()) == (False, False)
    pair.two.disk.let_go()
    assert await reading == (0, b"1")
    assert await conflict_of(putting) == (b"a", 0)


async def test_a_write_during_the_lookup_in_the_index_is_a_conflict(node):
    busy = BusyReaders(node.thread)
    node.indexes.of(node.partition).rebuild("a test")
    putting = await started(node.put(b"a", b"2", ABSENT))
    node.write(b"a", b"1")
    busy.end()
    assert await conflict_of(putting) == (b"a", 0)


async def test_an_append_without_conditions_does_not_hide_an_earlier_write(node):
    node.write(b"a", b"1")
    await node.put(b"b", b"2")
    assert await node.get(b"a") == (0, b"1")


@pytest.mark.extended
async def test_an_append_obeys_the_topics_compression_and_size_limit(pair):
    node = await pair.open(compression_type="zstd", max_message_bytes="200")
    with pytest.raises(MessageTooLargeError):
        await node.put(b"a", bytes(range(256)), ABSENT)
    await node.put(b"a", bytes(1_000), ABSENT)
    assert await node.get(b"a") == (0, bytes(1_000))


# --- Leadership ---


async def test_a_deposed_leader_responds_to_no_read_and_reports_no_conflict(pair, node):
    await node.put(b"a", b"old")
    await pair.change(leader=OTHER, in_sync_replicas=(OTHER,), to=(pair.two,))
    works = node.get(b"a"), node.history(b"a"), node.put(b"a", b"x", 1), node.wait({b"a": ABSENT})
    calls = [await started(each) for each in works]
    assert not any(each.done() for each in calls)
    await pair.put()
    for each in calls:
        with pytest.raises(NotLeaderOrFollowerError):
            await each


async def test_an_echo_from_before_a_read_does_not_confirm_it(pair, node):
    pair.pipe.delivers.clear()
    early = await started(node.get(b"a"))
    await pair.change(leader=OTHER, in_sync_replicas=(OTHER,), to=(pair.two,))
    late = await started(node.get(b"a"))
    pair.pipe.delivers.set()
    assert await early is None
    assert not (await started(late)).done()
    late.cancel()


async def test_concurrent_reads_of_all_partitions_share_one_probe(pair):
    await pair.open(partitions=3)
    partitions = [pair.one.partition("orders", number) for number in range(3)]
    await until(lambda: all(each.followers for each in partitions))
    pair.pipe.requests.clear()
    await asyncio.gather(*map(pair.one.streams.confirmations.confirm, partitions * 5))
    assert sum(bool(each.echoed_probe) for each in pair.pipe.requests) == 1


async def test_a_read_is_confirmed_on_the_next_stream_if_its_probe_is_lost(pair, node):
    pair.pipe.delivers.clear()
    reading = await started(node.get(b"a"))
    pair.pipe.cancel()
    assert await reading is None


async def test_a_read_continues_when_a_silent_follower_leaves_the_in_sync_set(pair):
    node = await pair.open(min_insync_replicas="1")
    await pair.two.disconnect()
    with pytest.raises(OffsetNotAvailableError, match="has waited 1 ms"):
        await node.get(b"a", timeout_ms=1)
    reading = await started(node.get(b"a"))
    await pair.change(in_sync_replicas=(ME,))
    assert await reading is None


async def test_reads_fail_below_min_insync_replicas(pair):
    node = await pair.open(min_insync_replicas="2")
    await pair.two.disconnect()
    await pair.change(in_sync_replicas=(ME,))
    with pytest.raises(NotEnoughReplicasError):
        await node.get(b"a", timeout_ms=10)


async def test_a_truncated_record_is_absent_when_its_broker_leads_again(pair, node):
    await pair.two.disconnect()
    lost = await started(node.put(b"a", b"lost", ABSENT))
    reading = await started(node.get(b"a"))
    await pair.change(leader=OTHER)
    await asyncio.gather(lost, reading, return_exceptions=True)
    assert await pair.second.put(b"b", b"kept") == 0
    pair.two.connected.set()
    await pair.change(leader=ME)
    assert (await node.get(b"a"), await node.get(b"b")) == (None, (0, b"kept"))


# --- Repeats ---


async def test_concurrent_attempts_of_one_request_are_appended_once(node):
    sent = request((b"a", b"1"))
    results = await asyncio.gather(*(node.append(sent, {b"a": ABSENT}) for _ in range(2)))
    assert sorted(results) == [(0, False), (0, True)]


@pytest.mark.extended
async def test_the_next_leader_recognizes_an_append_that_was_in_doubt(pair, node):
    pair.pipe.delivers.clear()
    sent = request((b"a", b"1"))
    attempt = await started(node.append(sent, {b"a": ABSENT}))
    await until(lambda: pair.two.log_end("orders") == 1)
    await pair.change(leader=OTHER)
    with pytest.raises(RequestTimedOutError, match="may still be committed"):
        await attempt
    assert await pair.second.put(b"a", b"2", 0) == 1
    assert await pair.second.append(sent, {b"a": ABSENT}) == (0, True)


@pytest.mark.parametrize("number", [4, 5])
async def test_other_records_with_an_old_number_are_rejected(node, number):
    await node.append(request((b"a", b"1"), name="app", number=5), {})
    with pytest.raises(OutOfOrderSequenceError):
        await node.append(request((b"a", b"2"), name="app", number=number), {b"a": 0})


async def test_a_repeat_of_removed_records_is_recognized_by_its_timestamp(node):
    sent = request((b"a", b"1"), name="app")
    await node.append(sent, {b"a": ABSENT})
    node.partition.delete_records_before(1)
    assert await node.append(sent, {b"a": ABSENT}) == (0, True)
    with pytest.raises(OutOfOrderSequenceError):
        await node.append(request((b"a", b"1"), name="app", timestamp_ms=TIMESTAMP_MS + 1), {})


# --- Transactions ---


@pytest.mark.parametrize(("aborted", "expected"), [(False, (1, b"new")), (True, (0, b"old"))])
async def test_a_read_waits_for_its_keys_transaction_but_not_for_later_ones(
    node, aborted, expected
):
    await node.put(b"a", b"old")
    node.write(b"a", b"new", transaction=7)
    reading = await started(node.get(b"a"))
    node.write(b"a", b"later", transaction=8)
    node.end(7, aborted=aborted)
    assert await reading == expected


async def test_an_open_transaction_does_not_delay_other_keys(node):
    node.write(b"a", b"1", transaction=7)
    assert await node.put(b"b", b"2", ABSENT) == 1
    assert await node.get(b"b") == (1, b"2")


async def test_a_condition_holds_after_its_keys_transaction_is_aborted(node):
    node.write(b"a", b"1", transaction=7)
    putting = await started(node.put(b"a", b"2", ABSENT))
    with pytest.raises(ConcurrentTransactionsError, match=r"producer 7, .* since offset 0"):
        await node.get(b"a", timeout_ms=1)
    node.end(7, aborted=True)
    assert await putting == 2


# --- Expiry ---


async def test_an_expired_key_is_absent_only_when_no_replica_could_revive_it(pair, node):
    await node.put(b"a", b"1")
    busy = BusyReaders(pair.two.log_thread)
    node.partition.log.delete_records_before(1)
    reading = await started(node.get(b"a"))
    assert not reading.done()
    busy.end()
    assert await reading is None
    assert node.partition.leader.low_watermark == 1


async def test_a_committed_append_succeeds_although_the_leadership_ends_before_its_response(
    pair, node
):
    await node.put(b"a", b"1")
    busy = BusyReaders(pair.two.log_thread)
    node.partition.log.delete_records_before(1)
    putting = await started(node.put(b"a", b"2", ABSENT))
    await until(lambda: node.partition.high_watermark == 2)
    await pair.change(leader=OTHER, to=(pair.one,))
    busy.end()
    assert await putting == 1


async def test_a_read_looks_again_if_its_record_vanishes(pair, node):
    await node.put(b"a", b"1")
    pair.pipe.delivers.clear()
    reading = await started(node.get(b"a"))
    node.write(b"a", b"2")
    node.partition.delete_records_before(1)
    pair.pipe.delivers.set()
    assert await reading == (1, b"2")


# --- History and sizes ---


async def test_history_is_paged_in_both_directions_from_the_log_start(node):
    await node.append(request((b"a", b"0"), (b"b", b"1"), (b"a", b"2"), (b"a", None)), {})
    await node.put(b"a", b"4")
    assert await node.history(b"a", limit=4) == ([0, 2, 3, 4], False)
    assert await node.history(b"a", after=0, limit=2) == ([2, 3], True)
    assert await node.history(b"a", before=4, newest_first=True) == ([3, 2, 0], False)
    assert await node.history(b"a", max_bytes=1) == ([0], True)
    assert await node.history(b"c") == ([], False)
    node.partition.delete_records_before(3)
    assert await node.history(b"a") == ([3, 4], False)


@pytest.mark.parametrize("codec", [Codec.NONE, Codec.ZSTD])
async def test_a_response_from_a_large_batch_stops_at_its_size(node, codec):
    keys = [b"%d" % each for each in range(300)]
    await node.append(request(*((key, bytes(1_000)) for key in keys), codec=codec), {})
    found = await node.keys.get(node.at(), [*keys[200:], b"none"], max_bytes=1_500)
    offsets = {key: record and record.offset for key, record in found.items()}
    assert offsets == {b"200": 200, b"201": 201, b"none": None}


@pytest.mark.extended
@pytest.mark.parametrize("is_history", [False, True])
async def test_a_slow_read_returns_what_it_has_before_its_deadline(node, is_history):
    for key in b"a", b"b":  # in batches that only a thread reads
        await node.append(request((b"a", b""), (key, bytes(2 * INLINE_BYTES_MAX))), {})
    await node.put(b"a", b"last")
    await node.history(b"a")
    busy, at = BusyReaders(node.world.readers), node.at(timeout_ms=1_000)
    asyncio.get_running_loop().call_later(0.6, busy.end)
    if is_history:
        page, has_more = await node.keys.history(at, HistoryRange(b"a"), max_bytes=1 << 30)
        assert ([each.offset for each in page], has_more) == ([0, 1], True)
    else:
        assert list(await node.keys.get(at, [b"a", b"b"], max_bytes=1 << 30)) == [b"b"]


# --- Waiting ---


@pytest.mark.parametrize("tail_records_max", [0, 100])
async def test_a_wait_returns_only_the_key_that_changed(pair, tail_records_max):
    node = await pair.open(LeaderLimits(tail_records_max=tail_records_max))
    await node.put(b"a", b"1")
    waiting = await started(node.wait({b"a": 0, b"b": ABSENT}))
    await node.put(b"other", b"2")
    node.write(b"b", b"3")
    assert await waiting == {b"b": b"3"}


async def test_a_wait_without_a_change_returns_nothing(node):
    assert await node.wait({b"a": ABSENT}, wait_ms=1) == {}


async def test_a_wait_ends_when_its_key_expires(node):
    await node.put(b"a", b"1")
    waiting = await started(node.wait({b"a": 0}))
    node.partition.delete_records_before(1)
    assert await waiting == {b"a": None}


async def test_a_wait_fails_when_the_leadership_ends(pair, node):
    waiting = await started(node.wait({b"a": ABSENT}))
    await pair.change(leader=OTHER)
    with pytest.raises(NotLeaderOrFollowerError):
        await waiting


async def test_waits_are_limited_and_leave_capacity_for_the_writes_that_end_them(pair):
    node = await pair.open(LeaderLimits(keys_max=14))
    waiting = await started(node.wait({b"a": ABSENT}))
    with pytest.raises(ThrottlingQuotaExceededError):
        await node.wait({b"b": ABSENT})
    await node.put(b"a", b"1")
    assert await waiting == await node.wait({b"a": ABSENT}) == {b"a": b"1"}


async def test_an_idle_partition_keeps_no_task_and_no_watch(pair, node):
    await node.put(b"a", b"1")
    await started(asyncio.sleep(0))
    pair.one.clock.passed_ms += IDLE_MS
    pair.one.waiters.reads.expire_due()
    await until(lambda: node.tasks.names == ("indexes",))
    assert not pair.one.waiters.reads.armed
    assert await node.get(b"a") == (0, b"1")


# --- Unconditional writers ---


async def test_produce_rejects_null_and_misplaced_keys(pair):
    await pair.open(partitions=2)
    right = partition_for_key(b"a", 2)
    for key, number, remedy in (None, 0, "a key"), (b"a", 1 - right, "partitioner=murmur2_random"):
        error = await pair.one.append(batch(key=key), name="orders", number=number)
        assert isinstance(error, InvalidRecordError)
        assert remedy in str(error)
    assert (await pair.one.appended(batch(key=b"a"), name="orders", number=right)).base_offset == 0


async def test_a_writer_waits_for_an_index_that_lags_and_is_then_told_to_retry(pair, node):
    await node.append(request(*[(b"a", b"")] * (LAG_OFFSETS + 1)), {})
    busy = BusyReaders(node.thread)
    node.indexes.of(node.partition).rebuild("a test")
    writing = await started(pair.one.appended(batch(key=b"a"), name="orders"))
    impatient = KeyAdmission(node.indexes, pair.one.metadata, wait_max_ms=1)
    with pytest.raises(NotEnoughReplicasError, match="key index of orders-0"):
        await impatient.admit(node.partition, None)
    assert pair.one.log_end("orders") == LAG_OFFSETS + 1
    busy.end()
    await writing
