"""Every acquired offset is accounted for, and credit and prefetch follow the free slots."""

import pytest

from ottla.client import TopicPartition
from ottla.client.worker.credit import divide
from ottla.client.worker.delivery import ACCEPTED, Origin, released
from ottla.client.worker.locks import Locks
from ottla.client.worker.prefetch import JOBS_MAX, Prefetch
from ottla.common.record.batch import RecordBatch, restamped
from ottla.common.record.builder import BatchBuilder
from ottla.model.limits import MIB
from ottla.v1.share_groups_pb2 import (
    Acknowledgement,
    AcquiredRange,
    PartitionAcquired,
    ShareConsumeRequest,
)

PARTITION = TopicPartition("jobs", 0)


def four_jobs():
    builder = BatchBuilder()
    for _ in range(4):
        builder.append(key=None, value=b"job", timestamp_ms=0)
    return builder.build()


BATCH = four_jobs()


def written_in(leader_epoch):
    return b"".join(restamped(RecordBatch.at(BATCH), base_offset=0, leader_epoch=leader_epoch))


def acquire(locks, first_offset, end_offset, batches=BATCH, topic_id=b"id"):
    ranges = [AcquiredRange(first_offset=first_offset, end_offset=end_offset, delivery_count=1)]
    acquired = PartitionAcquired(topic="jobs", batches=batches, acquired=ranges)
    return locks.acquire(acquired, 3, 0, Origin(topic_id))


def sent(locks):
    request = ShareConsumeRequest()
    locks.write_into(request)
    ranges = [each for partition in request.acknowledgements for each in partition.ranges]
    return [(each.first_offset, each.end_offset, each.type) for each in ranges]


def test_only_acquired_records_are_delivered_and_missing_offsets_are_gaps():
    locks = Locks()

    assert [each.record.offset for each in acquire(locks, 2, 6)] == [2, 3]
    assert sent(locks) == [(4, 6, Acknowledgement.GAP)]


@pytest.mark.parametrize("damaged", [BATCH[:-1] + b"\xff", BATCH[:-1]])
def test_records_of_a_damaged_batch_are_released_and_not_taken_for_gaps(damaged):
    locks = Locks()

    assert acquire(locks, 0, 4, damaged) == []
    assert sent(locks) == [(0, 4, Acknowledgement.RELEASE)]


def test_outcome_replaces_an_unsent_renewal():
    locks = Locks()
    deliveries = acquire(locks, 0, 4)
    locks.renew()
    locks.settle(deliveries[2], ACCEPTED)
    locks.settle(deliveries[1], ACCEPTED)

    renew, accept = Acknowledgement.RENEW, Acknowledgement.ACCEPT
    assert sent(locks) == [(0, 1, renew), (1, 3, accept), (3, 4, renew)]


def test_rejection_of_an_earlier_lock_does_not_end_the_current_one():
    locks, ranges = Locks(), [AcquiredRange(first_offset=0, end_offset=1)]
    (delivery,) = acquire(locks, 0, 1)
    sent(locks)
    acquire(locks, 0, 1)

    locks.confirmed(PARTITION, ranges, request=1)
    assert delivery.is_locked
    locks.confirmed(PARTITION, ranges, request=2)
    assert (delivery.is_locked, locks.count) == (False, 0)


def test_next_stream_reclaims_held_records_and_repeats_only_unconfirmed_outcomes():
    old, new, request = Locks(), Locks(), ShareConsumeRequest()
    for delivery in acquire(old, 0, 4)[:2]:
        old.settle(delivery, ACCEPTED)
        sent(old)
    old.confirmed(PARTITION, [], request=1)
    new.reclaim(old.take(PARTITION))
    new.write_into(request)

    ranges = request.acknowledgements[0].ranges
    assert [(each.first_offset, each.end_offset, each.type) for each in ranges] == [
        (1, 2, Acknowledgement.ACCEPT),
        (2, 4, Acknowledgement.RENEW),
    ]
    assert {(each.reclaim.topic_id, each.reclaim.delivery_count) for each in ranges} == {(b"id", 1)}
    assert (old.count, new.count) == (0, 2)


def test_reclaimed_lock_is_in_doubt_until_the_new_leader_confirms_or_rejects_it():
    old, new = Locks(), Locks()
    kept, lost = acquire(old, 0, 2)
    new.reclaim(old.take(PARTITION))
    sent(new)
    assert (kept.is_locked, kept.is_confirmed) == (True, False)

    new.confirmed(PARTITION, [AcquiredRange(first_offset=1, end_offset=2)], request=1)
    assert (kept.is_locked, kept.is_confirmed) == (True, True)
    assert (lost.is_locked, lost.is_confirmed) == (False, False)


@pytest.mark.parametrize(("topic_id", "leader_epoch"), [(b"created again", 1), (b"id", 2)])
def test_running_job_does_not_take_the_lock_of_another_record_at_its_offset(topic_id, leader_epoch):
    locks = Locks()
    (running,) = acquire(locks, 0, 1, written_in(1))
    (other,) = acquire(locks, 0, 1, written_in(leader_epoch), topic_id)

    assert (running.is_locked, locks.holds(other), locks.count) == (False, True, 1)


@pytest.mark.parametrize(
    ("free", "current", "has_waited", "expected"),
    [
        (0, [1, 1, 1], True, [0, 0, 0]),
        (8, [0, 0, 0], False, [3, 3, 2]),
        (1, [0, 0, 0], False, [1, 0, 0]),
        (1, [0, 0, 5], False, [1, 0, 1]),
        (1, [1, 0, 0], True, [1, 1, 1]),
    ],
)
def test_credit(free, current, has_waited, expected):
    assert divide(free, current, has_waited=has_waited) == expected


@pytest.mark.parametrize(
    ("count", "duration_ms", "size_bytes", "expected"),
    [(1000, 0.01, 100, JOBS_MAX), (1000, 1000, 100, 0), (1, 0.01, 100, 1), (1000, 0.01, MIB, 32)],
)
def test_prefetch(count, duration_ms, size_bytes, expected):
    prefetch = Prefetch(slots=8)
    for _ in range(count):
        prefetch.finished(duration_ms, size_bytes)

    assert prefetch.jobs == expected


def test_prefetch_recovers_soon_after_one_long_job():
    prefetch = Prefetch(slots=1)
    for duration_ms in [60_000] + [0.01] * 99:
        prefetch.finished(duration_ms, 100)

    assert prefetch.jobs > 40


@pytest.mark.parametrize(("is_moving", "expected"), [(True, JOBS_MAX // 2), (False, 0)])
def test_stall_halves_the_prefetch_only_while_jobs_still_finish(is_moving, expected):
    prefetch = Prefetch(slots=1)
    for _ in range(1000):
        prefetch.finished(0.01, 100)
    prefetch.stalled(is_moving=is_moving)

    assert prefetch.jobs == expected


@pytest.mark.parametrize(("outcome", "may_linger"), [(ACCEPTED, True), (released("no"), False)])
def test_only_accepted_records_may_be_stored_later(outcome, may_linger):
    locks, request = Locks(), ShareConsumeRequest()
    locks.settle(acquire(locks, 0, 1)[0], outcome)
    locks.write_into(request)

    assert request.may_linger == may_linger


def test_records_of_a_partition_that_has_moved_are_returned_without_a_delivery():
    locks, ranges = Locks(), [AcquiredRange(first_offset=1, end_offset=3, delivery_count=1)]

    locks.give_back(PartitionAcquired(topic="jobs", batches=BATCH, acquired=ranges))

    assert (sent(locks), locks.count) == ([(1, 3, Acknowledgement.RETURN)], 0)
