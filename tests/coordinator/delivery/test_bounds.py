"""The delivery state machine at the edges of its rules: reclaiming, loading, grace and counts."""

import pytest

from ottla.common.config.brokers.share_settings import RECORD_LOCKS_MAX, RETRY_BACKOFF_MAX_MS
from ottla.coordinator.delivery.acknowledgements import (
    ACKNOWLEDGED_RANGES_MAX,
    check_acknowledgements,
)
from ottla.coordinator.delivery.history import HISTORY_MS, MINUTE_MS, AttemptHistory
from ottla.coordinator.delivery.machine import (
    GRACE_CHECK_INTERVAL_MS,
    LOCK_CHECK_INTERVAL_MIN_MS,
    DeadRange,
)
from ottla.coordinator.delivery.spans import Holder
from ottla.model.errors import InvalidRequestError
from ottla.model.jobs import DeliveryState, JobRange, MinuteCounts
from ottla.model.share_delivery import RETRY_AFTER_MAX_MS, Acknowledgement, AcknowledgeType, Reclaim
from ottla.model.share_state import RecordState, StoredRange
from tests.coordinator.delivery.test_machine import WALL_AHEAD_MS, acknowledge, machine_with, take

GAP, ACCEPT, RELEASE, REJECT, RENEW, RETURN = AcknowledgeType
AVAILABLE, FINISHED = RecordState.AVAILABLE, RecordState.ACKNOWLEDGED


def reclaim(machine, holder, first, end, kind=RENEW, *, attempt=1, now_ms=0, **options):
    """Return the offsets that are reported as not held."""
    reclaimed = Acknowledgement(first, end, kind, reclaim=Reclaim(b"", 0, attempt))
    options = {"has_records": lambda _: True, **options}
    rejected = machine.acknowledge(holder, [reclaimed], now_ms, **options)
    return [n for each in rejected for n in range(each.first_offset, each.end_offset)]


def listed(machine, state, first=0, limit=9):
    return machine.ranges(state, first, limit, wall_ahead_ms=1_000)


def changes(machine):
    return machine.take_changes(now_ms=0, wall_ms=WALL_AHEAD_MS)


def test_acknowledgements_may_touch_each_limit():
    adjacent = [Acknowledgement(n, n + 1, GAP) for n in range(ACKNOWLEDGED_RANGES_MAX)]
    waits = [Acknowledgement(0, 1, RETURN, 0), Acknowledgement(1, 2, RELEASE, RETRY_AFTER_MAX_MS)]

    assert check_acknowledgements(adjacent) is check_acknowledgements(waits) is None


@pytest.mark.parametrize(
    ("ranges", "problem"),
    [
        ([Acknowledgement(-1, 1, ACCEPT)], "negative"),
        ([Acknowledgement(0, 1, -1)], "type -1"),
        ([Acknowledgement(0, 5, ACCEPT), Acknowledgement(4, 6, ACCEPT)], "includes offset 4;"),
    ],
)
def test_acknowledgements_just_beyond_a_limit_are_rejected(ranges, problem):
    with pytest.raises(InvalidRequestError, match=problem):
        check_acknowledgements(ranges)


def test_history_has_no_idle_minutes_and_frees_those_of_yesterday():
    history = AttemptHistory()
    for wall_ms in (0, MINUTE_MS, HISTORY_MS):
        history.add("mail", 1, 1, wall_ms=wall_ms)
        history.add("mail", 0, 1, wall_ms=wall_ms)
    history.add("mail", 0, 0, wall_ms=HISTORY_MS + MINUTE_MS)

    assert history.of("mail", wall_ms=0) == [MinuteCounts(n, 1, 2) for n in (MINUTE_MS, HISTORY_MS)]


# --- Reclaiming ---


def test_reclaimed_records_are_locked_in_their_attempt_and_earlier_ones_wait():
    machine, holder = machine_with(delivery_count_limit=3), Holder()
    holder.name = "ann"

    assert reclaim(machine, holder, 2, 4, attempt=9, now_ms=5) == []

    assert listed(machine, DeliveryState.RUNNING) == [JobRange(2, 4, 3, "ann", 1_005)]
    assert listed(machine, DeliveryState.WAITING) == [JobRange(0, 2)]


@pytest.mark.parametrize(("attempt", "rejected"), [(2, [0]), (3, [])])
@pytest.mark.parametrize("not_before_ms", [0, WALL_AHEAD_MS + 1])
def test_attempt_that_has_ended_cannot_be_reclaimed(attempt, rejected, not_before_ms):
    machine = machine_with(StoredRange(0, 1, AVAILABLE, 2, not_before_ms))

    assert reclaim(machine, Holder(), 0, 1, attempt=attempt) == rejected


@pytest.mark.parametrize(("kind", "rejected"), [(RENEW, [1, 2]), (ACCEPT, [1]), (RELEASE, [])])
def test_reclaimed_outcome_is_rejected_only_if_it_is_not_the_stored_one(kind, rejected):
    machine = machine_with(StoredRange(2, 3, FINISHED))
    take(machine, Holder())

    assert reclaim(machine, Holder(), 1, 4, kind, attempt=2) == rejected
    assert machine.acknowledged[kind] == 1


def test_rejection_of_a_reclaim_names_only_its_own_offsets():
    machine = machine_with()
    take(machine, Holder(), 5)

    assert reclaim(machine, Holder(), 1, 2, ACCEPT) == [1]


def test_reclaim_of_other_records_changes_nothing_also_for_their_holder():
    machine, holder = machine_with(), Holder()
    take(machine, holder, 1)

    assert reclaim(machine, holder, 0, 1, ACCEPT, has_records=lambda _: False) == [0]
    assert machine.locked_records == 1


@pytest.mark.parametrize(
    ("end", "locked"), [(RECORD_LOCKS_MAX, RECORD_LOCKS_MAX), (RECORD_LOCKS_MAX + 1, 1)]
)
def test_reclaimed_locks_are_bounded(end, locked):
    machine, holder = machine_with(), Holder()
    take(machine, holder, 1)

    assert len(reclaim(machine, holder, 1, end)) == end - locked
    assert machine.locked_records == locked


# --- Loading and storing ---


@pytest.mark.parametrize(
    ("left_ms", "deadline_ms"),
    [(0, None), (1, 6), (RETRY_BACKOFF_MAX_MS, 5 + RETRY_BACKOFF_MAX_MS)],
)
def test_stored_back_off_continues(left_ms, deadline_ms):
    stored = StoredRange(0, 1, AVAILABLE, 1, WALL_AHEAD_MS + 5 + left_ms)

    assert machine_with(stored, now_ms=5).next_deadline_ms == deadline_ms


def test_back_off_that_a_wrong_clock_has_stored_is_the_longest_of_the_group():
    stored = StoredRange(0, 1, AVAILABLE, 1, WALL_AHEAD_MS + 2 * RETRY_BACKOFF_MAX_MS)
    machine = machine_with(stored, now_ms=5)

    assert machine.next_deadline_ms == 5 + machine.settings.retry_backoff_max_ms


@pytest.mark.parametrize(("count", "not_before_ms", "suspects"), [(3, 0, 1), (2, 0, 0), (3, 1, 0)])
def test_loaded_record_is_a_suspect_if_its_late_attempt_was_not_acknowledged(
    count, not_before_ms, suspects
):
    machine, holder = machine_with(StoredRange(0, 1, AVAILABLE, count, not_before_ms)), Holder()

    take(machine, holder)

    assert holder.suspects == suspects


def test_stored_ranges_before_the_start_are_ignored():
    ranges = StoredRange(0, 2, AVAILABLE, 1), StoredRange(2, 4, AVAILABLE, 1)

    for start in (2, 3):
        assert take(machine_with(*ranges, start=start), Holder()) == (start, 4, 2)


def test_truncation_shortens_unfinished_ranges_and_does_nothing_at_their_end():
    machine = machine_with(StoredRange(0, 5, AVAILABLE, 1))
    machine.truncate(5)
    assert not machine.has_changes

    machine.truncate(3)

    assert (machine.ready_records, changes(machine)) == (3, [StoredRange(3, 5, AVAILABLE)])


def test_only_changed_offsets_are_stored_and_adjacent_ones_together():
    machine, holder = machine_with(), Holder()
    take(machine, holder, 9)
    for offset in (1, 2, 4):
        acknowledge(machine, holder, offset, offset + 1, ACCEPT)

    assert changes(machine) == [StoredRange(1, 3, FINISHED), StoredRange(4, 5, FINISHED)]
    assert changes(machine) == []


def test_back_off_that_was_ended_early_is_stored_for_that_record_alone():
    machine = machine_with(StoredRange(0, 3, AVAILABLE, 1, WALL_AHEAD_MS + 9))

    assert machine.end_backoff(1)

    assert changes(machine) == [StoredRange(1, 2, AVAILABLE, 1)]
    assert listed(machine, DeliveryState.RETRYING, 0, 1) == [JobRange(0, 1, 1, due_ms=1_009)]


def test_running_attempt_is_not_stored_as_used():
    machine, holder = machine_with(), Holder()
    take(machine, holder, 1)
    acknowledge(machine, holder, 0, 1, RELEASE)
    take(machine, holder, 1)

    assert changes(machine) == [StoredRange(0, 1, AVAILABLE, 1)]


# --- Outcomes ---


@pytest.mark.parametrize(
    ("kind", "details", "cause"),
    [
        (REJECT, {}, "rejected by the consumer"),
        (REJECT, {"traceback": "frame"}, "rejected by the consumer"),
        (RELEASE, {}, "released at the limit of delivery attempts"),
    ],
)
def test_dead_letter_without_a_reason_says_what_happened(kind, details, cause):
    machine, holder = machine_with(delivery_count_limit=1, dead_letter_topic="dlq.a"), Holder()
    take(machine, holder, 1)

    acknowledge(machine, holder, 0, 1, kind, **details)

    assert machine.dead_ranges() == [DeadRange(0, 1, 1, cause)]


def test_listing_begins_within_a_range_and_shows_the_traceback():
    machine, holder = machine_with(), Holder()
    take(machine, holder, 3)
    acknowledge(machine, holder, 0, 3, RELEASE, reason="bad", traceback="frame")

    assert listed(machine, DeliveryState.WAITING, 1) == [JobRange(1, 3, 1, last_error="bad\nframe")]


def test_outcomes_are_counted_by_records_and_attempts_are_reported_once():
    machine, holder = machine_with(start=1, lock_duration_ms=10), Holder()
    take(machine, holder, 31)
    for first, kind in ((1, ACCEPT), (2, RELEASE), (4, REJECT), (8, GAP)):
        acknowledge(machine, holder, first, 2 * first, kind)

    assert machine.tick(10) == [holder]
    assert (machine.acknowledged, machine.expired_records) == ([8, 1, 2, 4, 0, 0], 16)
    assert [machine.take_attempts() for _ in range(2)] == [(1, 22), (0, 0)]


def test_deleted_records_are_counted_and_locked_ones_stay():
    machine, holder = machine_with(), Holder()
    take(machine, holder, 1)

    for offset in (3, 3, 4):
        machine.delete_before(offset)

    assert (machine.deleted_records, machine.start_offset, machine.is_held_by(holder)) == (
        3,
        0,
        True,
    )


def test_cancelling_nothing_passes_over_nothing():
    machine = machine_with()

    assert (machine.cancel([]), machine.fresh_offset) == (0, 0)


@pytest.mark.parametrize(
    ("limit", "count", "size", "is_isolated"),
    [
        (2, 1, 16, False),
        (3, 1, 16, False),
        (3, 2, 1, True),
        (4, 2, 8, True),
        (7, 3, 16, False),
        (7, 5, 4, True),
        (20, 15, 1, True),
    ],
)
def test_released_records_are_halved_as_in_kafka(limit, count, size, is_isolated):
    machine = machine_with(
        StoredRange(1, 17, AVAILABLE, count, 1), start=1, delivery_count_limit=limit
    )

    assert machine.offer(99, with_suspects=False) == (1, 1 + size, is_isolated)


def test_offer_ends_at_the_given_offset():
    machine = machine_with(StoredRange(0, 5, AVAILABLE, 1))

    assert [machine.offer(end, with_suspects=True) for end in (0, 2)] == [None, (0, 2, False)]


def test_released_suspect_is_none_any_more():
    machine, holder = machine_with(StoredRange(0, 1, AVAILABLE, 3)), Holder()
    take(machine, holder, end=1)

    acknowledge(machine, holder, 0, 1, RELEASE)

    assert machine.offer(1, with_suspects=False)


# --- Time ---


def test_next_deadline_is_the_earliest_of_locks_and_back_offs():
    machine, holder = machine_with(lock_duration_ms=100), Holder()
    take(machine, holder, 2)
    take(machine, holder, 1, now_ms=1)
    acknowledge(machine, holder, 0, 1, RELEASE, retry_after_ms=300)
    acknowledge(machine, holder, 1, 2, RELEASE, retry_after_ms=50)
    deadlines = []

    while (deadline_ms := machine.next_deadline_ms) is not None:
        deadlines.append(deadline_ms)
        machine.tick(deadline_ms)

    assert deadlines == [50, 100, 100 + LOCK_CHECK_INTERVAL_MIN_MS, 300]


@pytest.mark.parametrize(
    ("grace_ms", "longest_ms", "expiry_ms"),
    [(900, 5_000, 1_000), (9_000, 1_000, 1_000), (900, 50, 100)],
)
def test_grace_does_not_take_a_lock_beyond_the_longest_duration(grace_ms, longest_ms, expiry_ms):
    for now_ms, is_held in ((expiry_ms - 1, True), (expiry_ms, False)):
        machine, holder = (
            machine_with(lock_duration_ms=100, lock_duration_max_ms=longest_ms),
            Holder(),
        )
        holder.lock_grace_ms = grace_ms
        take(machine, holder)

        machine.tick(now_ms)

        assert machine.is_held_by(holder) is is_held


def test_lock_in_its_grace_is_checked_at_intervals():
    machine, holder = machine_with(lock_duration_ms=100), Holder()
    holder.lock_grace_ms = 9_000
    take(machine, holder)

    machine.tick(100)

    assert machine.next_deadline_ms == 100 + GRACE_CHECK_INTERVAL_MS
