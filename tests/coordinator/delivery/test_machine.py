"""The delivery state machine: its rules one by one, and seeded runs against a per-record model."""

import random
from dataclasses import dataclass

import pytest

from ottla.common.config.brokers.share_settings import RECORD_LOCKS_MAX, ShareSettings
from ottla.coordinator.delivery.acknowledgements import check_acknowledgements
from ottla.coordinator.delivery.machine import (
    ARCHIVING_RECORDS_MAX,
    LOCK_CHECK_INTERVAL_MIN_MS,
    PASSED_SPANS_MAX,
    RETRYING_RECORDS_MAX,
    DeliveryMachine,
)
from ottla.coordinator.delivery.spans import Holder
from ottla.coordinator.share.partition_state import STORED_RANGES_MAX
from ottla.coordinator.share.ranges import merged
from ottla.model.errors import InvalidRequestError, PolicyViolationError
from ottla.model.jobs import DeliveryState
from ottla.model.share_delivery import RETRY_AFTER_MAX_MS, Acknowledgement, AcknowledgeType
from ottla.model.share_state import RecordState, ShareState, StoredRange
from tests.support.seeds import seeds

GAP, ACCEPT, RELEASE, REJECT, RENEW, RETURN = AcknowledgeType
WALL_AHEAD_MS = 1_700_000_000_000
LOG_END = 10**9


def machine_with(*ranges, start=0, now_ms=0, **settings):
    state = ShareState(1, start, ranges)
    return DeliveryMachine(
        state, ShareSettings(**settings), now_ms=now_ms, wall_ms=now_ms + WALL_AHEAD_MS
    )


def take(machine, holder, count=LOG_END, *, end=LOG_END, now_ms=0):
    offer = machine.offer(end, with_suspects=not holder.suspects)
    if offer is None:
        return None
    first = offer.first_offset
    taken = machine.acquire(holder, first, min(offer.end_offset, first + count), now_ms)
    return taken.first_offset, taken.end_offset, taken.delivery_count


def acknowledge(machine, holder, first, end, kind, *, now_ms=0, **details):
    return machine.acknowledge(holder, [Acknowledgement(first, end, kind, **details)], now_ms)


def test_one_slow_record_does_not_stall_its_partition_or_grow_the_state():
    machine, slow, fast, stored = machine_with(record_locks_max=100), Holder(), Holder(), []
    take(machine, slow, 1)
    for _ in range(200):
        first, end, _ = take(machine, fast)
        acknowledge(machine, fast, first, end, ACCEPT)
        stored = merged(stored, machine.take_changes(now_ms=0, wall_ms=0), machine.start_offset)
    assert (machine.start_offset, machine.fresh_offset, len(stored)) == (0, 1 + 200 * 99, 1)


def test_the_back_off_doubles_up_to_its_maximum():
    machine = machine_with(retry_backoff_ms=100, retry_backoff_max_ms=350, delivery_count_limit=9)
    holder, now_ms = Holder(), 0
    for wait_ms in (100, 200, 350, 350):
        assert take(machine, holder, end=1, now_ms=now_ms) is not None
        acknowledge(machine, holder, 0, 1, RELEASE, now_ms=now_ms)
        now_ms += wait_ms
        machine.tick(now_ms - 1)
        assert take(machine, holder, end=1) is None
        machine.tick(now_ms)


def test_records_in_back_off_block_new_ones_only_at_their_own_bound():
    machine, holder = machine_with(retry_backoff_ms=1, record_locks_max=2_000), Holder()
    while taken := take(machine, holder):
        acknowledge(machine, holder, *taken[:2], RELEASE)
    assert machine.retrying_records == RETRYING_RECORDS_MAX
    machine.tick(1)
    assert take(machine, holder) == (0, 2_000, 2)


def test_records_before_a_cancelled_one_obey_the_bound_of_retries():
    machine, holder = machine_with(retry_backoff_ms=1, record_locks_max=2_000), Holder()
    machine.cancel([1_000_000])
    while taken := take(machine, holder):
        acknowledge(machine, holder, *taken[:2], RELEASE)
    assert machine.retrying_records == RETRYING_RECORDS_MAX


def test_scattered_cancellations_are_bounded_but_a_retrying_record_can_still_be_cancelled():
    machine, holder = machine_with(retry_backoff_ms=1), Holder()
    take(machine, holder, 1)
    acknowledge(machine, holder, 0, 1, RELEASE)
    machine.cancel([LOG_END, *range(2, 2 * PASSED_SPANS_MAX, 2)])
    with pytest.raises(PolicyViolationError, match="purge"):
        machine.cancel([100_000])
    assert machine.cancel([0]) == 1


def test_a_back_off_that_was_ended_early_does_not_shorten_the_next_one():
    machine, holder = machine_with(retry_backoff_ms=100), Holder()
    for _ in range(2):
        machine.end_backoff(0)
        take(machine, holder, end=1)
        acknowledge(machine, holder, 0, 1, RELEASE)
    machine.tick(199)
    assert machine.retrying_records == 1


def test_the_next_leader_has_the_first_line_of_the_last_error():
    machine, holder = machine_with(retry_backoff_ms=100), Holder()
    take(machine, holder, 2)
    acknowledge(machine, holder, 0, 1, RELEASE, reason="KeyError: 'to'\nTraceback")
    acknowledge(machine, holder, 1, 2, RELEASE, reason="€" * 500)
    successor = machine_with(*machine.take_changes(now_ms=0, wall_ms=WALL_AHEAD_MS))
    ranges = successor.ranges(DeliveryState.RETRYING, 0, 10, wall_ahead_ms=0)
    assert [each.last_error for each in ranges] == ["KeyError: 'to'", "€" * 42]


def test_delivery_pauses_while_too_many_dead_letters_are_unwritten():
    machine, holder = machine_with(dead_letter_topic="dlq.a"), Holder()
    while taken := take(machine, holder):
        acknowledge(machine, holder, *taken[:2], REJECT, reason="x" * 5_000)
    assert machine.archiving_records == ARCHIVING_RECORDS_MAX
    assert len(machine.dead_ranges()[0].cause) == 1_000
    machine.archived(0, 1)
    assert take(machine, holder) is not None


def test_the_coordinator_can_store_the_largest_state():
    unfinished = RECORD_LOCKS_MAX + RETRYING_RECORDS_MAX + ARCHIVING_RECORDS_MAX
    assert 2 * unfinished <= STORED_RANGES_MAX


@pytest.mark.parametrize("limit", [2, 3, 5, 10])
@pytest.mark.parametrize("poison", [0, 17, 63])
def test_a_record_that_crashes_workers_takes_no_other_along(limit, poison):
    machine = machine_with(delivery_count_limit=limit, dead_letter_topic="dlq.a")
    while True:
        worker, held = Holder(), []
        while taken := take(machine, worker, end=64):
            held.append(taken[:2])
        if not held:
            break
        if not any(first <= poison < end for first, end in held):
            for first, end in held:
                acknowledge(machine, worker, first, end, ACCEPT)
        machine.release_all(worker, 0, counts_as_attempt=True)
    assert [(each.first_offset, each.end_offset) for each in machine.dead_ranges()] == [
        (poison, poison + 1)
    ]


def test_released_batches_are_halved_from_half_the_limit_on():
    machine, holder, sizes = machine_with(), Holder(), []
    for _ in range(5):
        first, end, _ = take(machine, holder, end=64)
        sizes.append(end - first)
        acknowledge(machine, holder, first, end, RELEASE)
    assert sizes == [64, 64, 64, 32, 1]


def test_state_beyond_the_end_of_the_log_is_forgotten_also_in_the_store():
    finished = StoredRange(5, 20, RecordState.ACKNOWLEDGED)
    machine = machine_with(finished)
    machine.truncate(8)
    stored = merged([finished], machine.take_changes(now_ms=0, wall_ms=0), machine.start_offset)
    for each in (machine, machine_with(*stored)):
        holder = Holder()
        assert [take(each, holder, end=10) for _ in range(2)] == [(0, 5, 1), (8, 10, 1)]


@pytest.mark.parametrize(
    ("ranges", "problem"),
    [
        ([Acknowledgement(3, 3, ACCEPT)], "empty"),
        ([Acknowledgement(3, 4, ACCEPT), Acknowledgement(0, 1, ACCEPT)], "ascending"),
        ([Acknowledgement(0, 1, 6)], "type 6"),
        ([Acknowledgement(0, 1, RELEASE, -1)], "retry_after_ms"),
        ([Acknowledgement(0, 1, RELEASE, RETRY_AFTER_MAX_MS + 1)], "scheduled record"),
        ([Acknowledgement(0, 1, ACCEPT)] * 20_001, "at most"),
    ],
)
def test_invalid_acknowledgements_are_rejected(ranges, problem):
    with pytest.raises(InvalidRequestError, match=problem):
        check_acknowledgements(ranges)


@dataclass
class Modelled:
    state: str = "waiting"
    count: int = 0
    holder: Holder | None = None
    deadline_ms: int = 0
    cause: str = ""


class Run:
    """Applies random events to the machine and to one object per record."""

    END = 120

    def __init__(self, seed):
        self.random = rng = random.Random(seed)
        self.settings = ShareSettings(
            lock_duration_ms=200,
            delivery_count_limit=rng.randint(1, 6),
            record_locks_max=rng.randint(5, 60),
            retry_backoff_ms=rng.choice((0, 40)),
            retry_backoff_max_ms=100,
            dead_letter_topic=rng.choice(("", "dlq.a")),
        )
        self.holders = [Holder() for _ in range(3)]
        self.records = [Modelled() for _ in range(self.END)]
        self.now_ms = self.dead = 0
        self.stored = ShareState(1, 0)
        self.load()

    def load(self):
        self.machine = DeliveryMachine(
            self.stored, self.settings, now_ms=self.now_ms, wall_ms=self.now_ms + WALL_AHEAD_MS
        )

    def in_state(self, state):
        return [offset for offset, each in enumerate(self.records) if each.state == state]

    def some_range(self):
        first = self.random.choice(self.in_state("locked") or [0])
        return first, min(self.END, first + self.random.randint(1, 6))

    def fail(self, record, cause, *, wait_ms=0, is_final=False):
        record.holder = None
        if is_final or record.count >= self.settings.delivery_count_limit:
            self.dead += 1
            record.state = "archiving" if self.settings.dead_letter_topic else "finished"
            record.cause = cause
        else:
            record.state = "retrying" if wait_ms else "waiting"
            record.deadline_ms = self.now_ms + wait_ms

    def give_back(self, record):
        record.state, record.holder, record.count = "waiting", None, record.count - 1

    def acquire(self):
        holder = self.random.choice(self.holders)
        had_suspects, waiting = holder.suspects, self.in_state("waiting")
        is_full = len(self.in_state("locked")) >= self.settings.record_locks_max
        count = self.random.randint(1, 15)
        taken = take(self.machine, holder, count, end=self.END, now_ms=self.now_ms)
        if not had_suspects:
            assert (taken and taken[0]) == (waiting[0] if waiting and not is_full else None)
        for record in self.records[taken[0] : taken[1]] if taken else ():
            assert (record.state, record.count + 1) == ("waiting", taken[2])
            record.state, record.holder, record.count = "locked", holder, taken[2]
            record.deadline_ms = self.now_ms + self.settings.lock_duration_ms

    def acknowledge(self):
        first, end = self.some_range()
        holder = self.records[first].holder or self.holders[0]
        kind, after_ms = self.random.choice(list(AcknowledgeType)), self.random.choice((None, 60))
        details = {"retry_after_ms": after_ms, "reason": f"at {self.now_ms}"}
        rejected = acknowledge(
            self.machine, holder, first, end, kind, now_ms=self.now_ms, **details
        )
        foreign = [n for n in range(first, end) if self.records[n].holder is not holder]
        named = [n for each in rejected for n in range(each.first_offset, each.end_offset)]
        assert named == ([] if kind is GAP else foreign)
        for record in [each for each in self.records[first:end] if each.holder is holder]:
            if kind in {GAP, ACCEPT}:
                record.state, record.holder = "finished", None
            elif kind is RENEW:
                record.deadline_ms = self.now_ms + self.settings.lock_duration_ms
            elif kind is RETURN:
                self.give_back(record)
            else:
                wait_ms = after_ms or min(self.settings.retry_backoff_ms << record.count - 1, 100)
                self.fail(record, details["reason"], wait_ms=wait_ms, is_final=kind is REJECT)

    def pass_time(self):
        self.now_ms += LOCK_CHECK_INTERVAL_MIN_MS * self.random.randint(1, 3)
        deadline_ms = self.machine.next_deadline_ms
        if deadline_ms is not None and deadline_ms <= self.now_ms:
            self.machine.tick(self.now_ms)
        for record in self.records:
            if record.deadline_ms <= self.now_ms and record.state == "retrying":
                record.state = "waiting"
            elif record.deadline_ms <= self.now_ms and record.state == "locked":
                self.fail(record, "lock expired")

    def end_session(self):
        holder, counts = self.random.choice(self.holders), self.random.random() < 0.7
        self.machine.release_all(holder, 0, counts_as_attempt=counts)
        for record in [each for each in self.records if each.holder is holder]:
            if counts:
                self.fail(record, "the consumer's session ended")
            else:
                self.give_back(record)

    def archive(self):
        first = self.random.choice(self.in_state("archiving") or [0])
        self.machine.archived(first, first + 3)
        for record in self.records[first : first + 3]:
            if record.state == "archiving":
                record.state = "finished"

    def delete(self):
        log_start = min(self.END, self.machine.start_offset + 3)
        self.machine.delete_before(log_start)
        for record in self.records[:log_start]:
            if record.state in {"waiting", "retrying"}:
                record.state = "finished"

    def cancel(self):
        offsets = self.random.sample(range(min(self.END, self.machine.fresh_offset + 10)), 3)
        self.cancelled(self.machine.cancel(offsets), [self.records[n] for n in offsets])

    def purge(self):
        end = min(self.END, self.machine.fresh_offset + 3)
        self.cancelled(self.machine.skip(self.machine.start_offset, end), self.records[:end])

    def cancelled(self, count, records):
        records = [each for each in records if each.state in {"waiting", "retrying"}]
        assert count == len(records)
        for record in records:
            record.state = "finished"

    def run_now(self):
        offset = self.random.choice([*self.in_state("retrying"), self.machine.start_offset % 100])
        record = self.records[offset]
        assert self.machine.end_backoff(offset) == (record.state == "retrying")
        if record.state == "retrying":
            record.state = "waiting"

    def listed(self, state):
        ranges = self.machine.ranges(state, 0, self.END, wall_ahead_ms=0)
        return [n for each in ranges for n in range(each.first_offset, each.end_offset)]

    def write(self, *, may_fail=True):
        machine = self.machine
        changes = machine.take_changes(now_ms=self.now_ms, wall_ms=self.now_ms + WALL_AHEAD_MS)
        outcome = self.random.choice(("stored", "lost", "unknown")) if may_fail else "stored"
        if outcome != "lost":
            ranges = merged(self.stored.ranges, changes, machine.start_offset)
            self.stored = ShareState(1, machine.start_offset, ranges, machine.dead_records)
        if outcome != "stored":
            machine.not_stored(changes)

    def change_leader(self):
        self.write(may_fail=False)
        self.holders = [Holder() for _ in range(3)]
        for offset in self.in_state("locked"):
            self.give_back(self.records[offset])
        self.load()

    def compare(self):
        machine = self.machine
        assert [len(self.in_state(each)) for each in ("waiting", "locked", "retrying")] == [
            machine.ready_records + self.END - machine.fresh_offset,
            machine.locked_records,
            machine.retrying_records,
        ]
        assert [self.listed(each) for each in DeliveryState] == [
            [n for n in self.in_state(each) if n < machine.fresh_offset]
            for each in ("waiting", "locked", "retrying")
        ]
        assert machine.locked_records <= self.settings.record_locks_max
        unfinished = [n for n, each in enumerate(self.records) if each.state != "finished"]
        assert (machine.start_offset, machine.dead_records) == (
            [*unfinished, self.END][0],
            self.dead,
        )
        assert [
            (offset, each.delivery_count, each.cause)
            for each in machine.dead_ranges()
            for offset in range(each.first_offset, each.end_offset)
        ] == [(n, self.records[n].count, self.records[n].cause) for n in self.in_state("archiving")]
        for holder in self.holders:
            assert holder.records == sum(each.holder is holder for each in self.records)
            assert 0 <= holder.suspects <= holder.records


@pytest.mark.parametrize("seed", seeds(300, quick=2))
def test_the_machine_agrees_with_a_model_of_single_records(seed):
    run = Run(seed)
    events = [run.acquire] * 6 + [run.acknowledge] * 6 + [run.pass_time, run.write] * 2
    events += [run.end_session, run.archive, run.delete, run.change_leader]
    events += [run.cancel, run.run_now, run.run_now, run.purge][: run.random.randint(0, 4)]
    for _ in range(250):
        run.random.choice(events)()
        run.compare()
