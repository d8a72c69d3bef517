"""The delivery state machine with several ranges at once, and with as many as it may keep."""

import pytest

from ottla.coordinator.delivery.machine import PASSED_SPANS_MAX, RETRYING_RECORDS_MAX
from ottla.coordinator.delivery.spans import Holder
from ottla.model.errors import PolicyViolationError
from ottla.model.jobs import DeliveryState
from ottla.model.share_delivery import Acknowledgement, AcknowledgeType, AcquiredRange, Reclaim
from ottla.model.share_state import RecordState, StoredRange
from tests.coordinator.delivery.test_bounds import changes, listed, reclaim
from tests.coordinator.delivery.test_machine import WALL_AHEAD_MS, acknowledge, machine_with, take

GAP, ACCEPT, RELEASE, REJECT, RENEW, RETURN = AcknowledgeType
AVAILABLE, FINISHED = RecordState.AVAILABLE, RecordState.ACKNOWLEDGED


def test_each_range_of_a_request_is_applied_or_rejected_by_itself():
    machine, holder, other = machine_with(), Holder(), Holder()
    for each in (other, other, other, holder, other, holder, holder):
        take(machine, each, 1)
    reclaimed = Reclaim(b"", 0, 1)
    ranges = [
        Acknowledgement(0, 1, ACCEPT, reclaim=reclaimed),
        Acknowledgement(1, 2, ACCEPT, reclaim=reclaimed),
        Acknowledgement(2, 5, ACCEPT),
        Acknowledgement(5, 7, ACCEPT),
    ]

    rejected = machine.acknowledge(holder, ranges, 0, has_records=lambda each: each is ranges[1])

    assert rejected == [AcquiredRange(n, n + 1, 0) for n in (0, 1, 2, 4)]
    assert (machine.acknowledged[ACCEPT], holder.records) == (3, 0)


def test_gap_is_never_missing_and_hides_no_later_range():
    ranges = [Acknowledgement(0, 1, GAP), Acknowledgement(1, 2, ACCEPT)]

    assert machine_with().not_held(Holder(), ranges) == [AcquiredRange(1, 2, 0)]


def test_all_expired_locks_are_counted_and_a_first_attempt_makes_no_suspect():
    machine, holder = machine_with(lock_duration_ms=10), Holder()
    for count in (2, 3):
        take(machine, holder, count)

    machine.tick(10)

    assert (machine.expired_records, take(machine, holder), holder.suspects) == (5, (0, 2, 2), 0)


@pytest.mark.parametrize("counts", [(3, 1), (1, 3)])
def test_suspects_and_other_records_are_offered_in_the_order_of_their_offsets(counts):
    machine = machine_with(*(StoredRange(n, n + 1, AVAILABLE, counts[n]) for n in range(2)))

    assert take(machine, Holder()) == (0, 1, counts[0] + 1)


def test_times_are_listed_and_stored_as_those_of_the_wall_clock():
    machine, holder = machine_with(), Holder()
    take(machine, holder, 2, now_ms=5)
    acknowledge(machine, holder, 1, 2, RELEASE, now_ms=7, retry_after_ms=100)

    (stored,) = machine.take_changes(now_ms=9, wall_ms=WALL_AHEAD_MS + 9)

    assert stored.not_before_ms == WALL_AHEAD_MS + 107
    assert listed(machine, DeliveryState.RUNNING)[0].since_ms == 1_005


def test_failed_write_is_repeated_together_with_later_changes():
    machine, holder = machine_with(), Holder()
    take(machine, holder, 4)
    acknowledge(machine, holder, 1, 2, ACCEPT)
    failed = changes(machine)
    acknowledge(machine, holder, 3, 4, ACCEPT)

    machine.not_stored(failed)

    assert changes(machine) == [StoredRange(1, 2, FINISHED), StoredRange(3, 4, FINISHED)]


def test_deletion_of_only_locked_records_leaves_nothing_to_store():
    machine = machine_with()
    take(machine, Holder(), 2)

    machine.delete_before(2)

    assert not machine.has_changes


def test_reclaim_is_rejected_when_the_state_has_the_most_ranges():
    count = RETRYING_RECORDS_MAX - 1
    machine = machine_with(*(StoredRange(n, n + 1, AVAILABLE, 1) for n in range(count)))

    rejected = [reclaim(machine, Holder(), n, n + 1) for n in (count, count + 1)]

    assert rejected == [[], [count + 1]]


def test_only_delivered_records_can_be_cancelled_at_the_limit_of_passed_ranges():
    machine, holder = machine_with(), Holder()
    take(machine, holder, 2)
    acknowledge(machine, holder, 0, 2, RELEASE)
    machine.cancel(range(3, 2 * PASSED_SPANS_MAX + 2, 2))
    fresh = machine.fresh_offset

    for offsets in ([4], [0, 4], [fresh], [fresh + 1]):
        with pytest.raises(PolicyViolationError, match=f"into {PASSED_SPANS_MAX} ranges"):
            machine.cancel(offsets)
    assert machine.cancel([1, 3]) == 1
