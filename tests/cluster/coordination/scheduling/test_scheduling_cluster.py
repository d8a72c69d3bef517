"""Whole brokers in virtual time: retries, fail-over, clock jumps and an unavailable target."""

import cProfile
import pstats

import pytest

from ottla.cluster.api.services import PartitionToAppend
from ottla.cluster.serving.forwarding.copy_gate import HOLD_MS
from ottla.common.record.batch import HEADER_BYTES, split_batches, with_header
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.compression import Codec
from ottla.common.record.reader import iterate_records
from ottla.model.erasure_requests import ErasureRequest, OffsetRange
from ottla.model.errors import (
    MessageTooLargeError,
    OffsetOutOfRangeError,
    OttlaError,
    OutOfOrderSequenceError,
)
from ottla.model.ids import TopicPartition
from ottla.model.topic_names import SCHEDULED_RECORDS
from simulation.checks.checker import read_whole_log
from tests.cluster.serving.subscribe.test_subscriptions_between_brokers import do
from tests.simulation.small_cluster import running_cluster

LOG = TopicPartition(SCHEDULED_RECORDS, 0)
YEAR_MS = 365 * 86_400_000


@pytest.fixture
def cluster():
    with running_cluster() as made:
        process = made.machines[0].process
        process.run("create", lambda: process.spawn(process.broker.wired.scheduler.create_topic()))
        made.wait(500)
        yield made


def leader_of(cluster, partition=LOG):
    return cluster.machines[cluster.image.partition(partition).leader]


def schedule(
    cluster, target, values, *, delay_ms=0, due_ms=None, sequence=0, key=None, is_keyed=False
):
    """Send one batch of an idempotent producer, and return its result."""
    process, results = leader_of(cluster).process, []
    builder = BatchBuilder(producer_id=7, producer_epoch=0, base_sequence=sequence)
    headers = [
        ("schedule.topic", target.topic.encode()),
        ("schedule.partition", b"%d" % target.partition),
        ("schedule.not.before", b"%d" % due_ms)
        if due_ms
        else ("schedule.delay.ms", b"%d" % delay_ms),
    ]
    for value in values:
        keyed = [*headers, ("schedule.key", value)] if is_keyed else headers
        builder.append(key=key, value=value, headers=keyed, timestamp_ms=1)

    async def produce():
        pending = await process.broker.services.produce.prepare_and_begin(
            [PartitionToAppend(LOG, split_batches(builder.build()))], acks=-1, timeout_ms=5_000
        )
        results.extend(await pending.wait())

    process.run("produce", lambda: process.spawn(produce()))
    cluster.until(lambda: results, 5_000)
    return results[0]


def delivered(cluster, target):
    log = leader_of(cluster, target).process.partition(target).log
    return [record.value for batch in read_whole_log(log) for record in iterate_records(batch)]


@pytest.mark.extended
def test_a_large_batch_that_is_retried_at_the_next_leader_is_delivered_once(cluster):
    target, values = TopicPartition("web", 0), [b"%d" % n + bytes(1_500) for n in range(20)]
    schedule(cluster, target, values, delay_ms=6_000)
    first = leader_of(cluster)
    first.kill(power=False)
    cluster.until(lambda: cluster.image.partition(LOG).leader not in (first.id, -1), 5_000)
    cluster.wait(200)
    assert not isinstance(schedule(cluster, target, values, delay_ms=0), Exception)
    assert delivered(cluster, target) == []
    cluster.until(lambda: delivered(cluster, target), 7_000)
    cluster.wait(300)
    assert delivered(cluster, target) == values


@pytest.mark.extended
def test_a_batch_does_not_overtake_its_producers_first(cluster):
    target = TopicPartition("web", 0)
    assert schedule(cluster, target, [b"second"], delay_ms=0, sequence=1).retriable
    assert schedule(cluster, target, [b"first"], delay_ms=0).base_offset == 0


def test_a_batch_that_was_overtaken_is_not_mistaken_for_a_retry(cluster):
    target = TopicPartition("web", 0)
    for _attempt in range(2):
        schedule(cluster, target, [b"second"], delay_ms=0, sequence=1)
    assert isinstance(schedule(cluster, target, [b"first"], delay_ms=0), OutOfOrderSequenceError)


@pytest.mark.extended
def test_a_deposed_leader_does_not_deliver_what_was_cancelled_at_its_successor(cluster):
    deposed = leader_of(cluster)
    other = next(each for each in cluster.machines if each is not deposed)
    (target,) = cluster.led_by(other, "lone")
    schedule(cluster, target, [b"first"], delay_ms=0)  # opens the stream to the target's leader
    schedule(cluster, target, [b"cancelled"], delay_ms=7_000, sequence=1, key=b"a")
    due_ms = cluster.world.now_ms + 7_000
    deposed.process.pause()
    cluster.until(lambda: cluster.image.partition(LOG).leader not in (deposed.id, -1), 6_000)
    cluster.wait(200)
    schedule(cluster, target, [None], delay_ms=0, sequence=2, key=b"a")
    cluster.world.run_until(due_ms + 100)
    deposed.process.resume()
    cluster.wait(500)
    assert delivered(cluster, target) == [b"first"]


@pytest.mark.extended
@pytest.mark.parametrize("fails_over", [False, True])
def test_an_erased_record_is_no_longer_pending_and_is_never_delivered(cluster, fails_over):
    target = TopicPartition("web", 0)
    for sequence, key in enumerate([b"ada", b"bob"]):
        schedule(cluster, target, [key], delay_ms=12_000, sequence=sequence, is_keyed=True)
    process = leader_of(cluster).process
    request = ErasureRequest(erasure_id="e", topics=("web",), keys=(b"ada",))

    process.run("erase", lambda: process.spawn(process.broker.services.erasures.erase(request)))
    cluster.wait(2_000)
    if fails_over:
        leader_of(cluster).kill(power=True)
    cluster.wait(6_000)
    assert leader_of(cluster).process.broker.wired.scheduler.sample().pending == 1
    cluster.wait(6_000)

    assert delivered(cluster, target) == [b"bob"]


def erase(cluster, **selection):
    """Return a list that gets the error, or ``None``."""
    process, results = leader_of(cluster).process, []
    request = ErasureRequest(erasure_id="e", topics=("web",), **selection)

    async def start():
        try:
            results.append(await process.broker.services.erasures.erase(request))
        except OttlaError as error:
            results.append(error)

    process.run("erase", lambda: process.spawn(start()))
    return results


@pytest.mark.extended
@pytest.mark.parametrize("number", [0, 1])
def test_a_record_that_is_due_while_its_erasure_starts_does_not_survive(cluster, number):
    target, clock = TopicPartition("web", number), leader_of(cluster).process.clock
    first_ms = clock.wall_ms() + 3_000
    for each in range(20):
        due_ms, pair = first_ms + 50 * each, [b"ada", b"bob"]
        schedule(cluster, target, pair, due_ms=due_ms, sequence=2 * each, is_keyed=True)
    cluster.until(lambda: delivered(cluster, target), 4_000)

    results = erase(cluster, keys=(b"ada",))
    cluster.wait(6)  # The broker has caught up, and the erasure is not committed yet.
    for machine in cluster.machines:
        machine.stall(("ottla-raft",), for_ms=400)
    cluster.wait(5_000)

    assert results == [None]
    assert delivered(cluster, target) == [b"bob"] * 20


def test_deliveries_continue_after_an_erasure_that_was_not_recorded(cluster):
    target = TopicPartition("web", 0)
    results = erase(cluster, offsets=(OffsetRange(partition=0, start_offset=5),))
    cluster.until(lambda: results, 1_000)
    assert isinstance(results[0], OffsetOutOfRangeError)

    schedule(cluster, target, [b"v"])

    cluster.until(lambda: delivered(cluster, target), HOLD_MS + 2_000)


def is_done(cluster):
    process, pages = leader_of(cluster).process, []

    async def describe():
        pages.append(await process.broker.services.erasures.describe())

    process.run("describe", lambda: process.spawn(describe()))
    cluster.until(lambda: pages, 4_000)
    return pages[0].erasures[0].is_done


def test_no_file_has_a_delivered_record_when_the_erasure_of_its_offset_is_done(cluster):
    target = TopicPartition("web", 0)
    schedule(cluster, target, [b"<erased>"])
    schedule(cluster, target, [b"<pending>"], delay_ms=YEAR_MS // 365, sequence=1)
    cluster.until(lambda: delivered(cluster, target), 1_000)

    results = erase(cluster, offsets=(OffsetRange(partition=0),))
    cluster.until(lambda: results, 1_000)
    cluster.until(lambda: is_done(cluster), 30_000)

    for machine in cluster.machines:
        stored = b"".join(content for _, content in machine.disk.stored_files())
        assert (b"<erased>" in stored, b"<pending>" in stored) == (False, True)


def calls_until_a_delivery_after_a_restart(cluster, sequence):
    target, profile = TopicPartition("web", 0), cProfile.Profile()
    before = len(delivered(cluster, target))
    schedule(cluster, target, [b"due"], delay_ms=2_000, sequence=sequence)
    for machine in cluster.machines:
        machine.kill(power=False)
    with profile:
        for machine in cluster.machines:
            machine.start()
        cluster.wait(12_000)
    assert len(delivered(cluster, target)) == before + 1
    return pstats.Stats(profile).total_calls


@pytest.mark.slow
def test_finished_erasures_add_little_work_to_a_start_and_a_delivery(cluster):
    keys = [b"%d" % number for number in range(2_000)]
    schedule(cluster, TopicPartition("web", 0), keys, delay_ms=YEAR_MS // 365, is_keyed=True)
    without = calls_until_a_delivery_after_a_restart(cluster, len(keys))
    for number in range(50):
        request = ErasureRequest(erasure_id=f"e{number}", topics=("web",), keys=(keys[number],))
        do(cluster, 0, lambda services, request=request: services.erasures.erase(request))
    cluster.wait(20_000)

    assert calls_until_a_delivery_after_a_restart(cluster, len(keys) + 1) < 1.2 * without


def set_clocks(cluster, step_ms):
    for machine in cluster.machines:
        machine.process.clock.wall_offset_ms += step_ms


@pytest.mark.extended
def test_one_clock_that_is_ahead_delivers_nothing_early(cluster):
    target = TopicPartition("web", 0)
    schedule(cluster, target, [b"v"], delay_ms=3_000)
    leader_of(cluster).process.clock.wall_offset_ms += YEAR_MS
    cluster.wait(2_500)
    assert delivered(cluster, target) == []
    cluster.until(lambda: delivered(cluster, target), 1_000)


@pytest.mark.extended
def test_clocks_that_are_set_back_postpone_a_due_time_but_not_a_delay(cluster):
    target, due_ms = TopicPartition("web", 0), leader_of(cluster).process.clock.wall_ms() + 4_000
    schedule(cluster, target, [b"at"], due_ms=due_ms)
    schedule(cluster, target, [b"after"], delay_ms=4_000, sequence=1)
    set_clocks(cluster, -YEAR_MS)
    cluster.wait(3_500)
    assert delivered(cluster, target) == []
    cluster.until(lambda: delivered(cluster, target), 5_000)
    assert delivered(cluster, target) == [b"after"]
    set_clocks(cluster, YEAR_MS)
    cluster.until(lambda: b"at" in delivered(cluster, target), 4_000)


def test_the_next_leader_ends_a_delay_that_was_counted_from_a_wrong_time(cluster):
    target, first = TopicPartition("web", 0), leader_of(cluster)
    set_clocks(cluster, YEAR_MS)
    cluster.wait(3_000)
    schedule(cluster, target, [b"v"], delay_ms=4_000)
    set_clocks(cluster, -YEAR_MS)
    cluster.wait(3_000)
    first.kill(power=False)
    cluster.until(lambda: cluster.image.partition(LOG).leader not in (first.id, -1), 5_000)
    cluster.until(lambda: delivered(cluster, target), 5_000)


@pytest.mark.slow
def test_an_unavailable_target_delays_no_other_and_gets_its_records_later(cluster):
    here = leader_of(cluster)
    other = next(each for each in cluster.machines if each is not here)
    (unavailable,), (available,) = cluster.led_by(other, "lone"), cluster.led_by(here, "lone")
    other.kill(power=False)
    cluster.wait(4_000)
    values = [b"%d" % number for number in range(20)]
    for number, value in enumerate(values):
        schedule(cluster, unavailable, [value], delay_ms=0, sequence=number)
    schedule(cluster, available, [b"v"], delay_ms=0, sequence=20)
    cluster.until(lambda: delivered(cluster, available), 100)
    cluster.wait(20_000)
    other.start()
    cluster.wait(5_000)
    assert sorted(delivered(cluster, unavailable)) == sorted(values)


def test_batch_that_cannot_be_decompressed_within_the_limit_is_rejected(cluster):
    builder = BatchBuilder(Codec.GZIP)
    builder.append(key=None, value=bytes(1_000), timestamp_ms=1)
    (whole,) = split_batches(builder.build())

    results = cluster.produce(
        LOG, bytes(with_header(whole.header, whole.view[HEADER_BYTES:-12]).view)
    )
    cluster.until(lambda: results, 5_000)

    assert isinstance(results[0], MessageTooLargeError)
    assert leader_of(cluster).process.partition(LOG).log.log_end_offset == 0
