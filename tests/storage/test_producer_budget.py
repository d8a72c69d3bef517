"""The producers of all logs stay within one budget, also at a restart and after a truncation."""

import sys

import pytest

from ottla.common.record.batch import RecordBatch
from ottla.model.ids import LeaderEpoch, Offset, TopicPartition
from ottla.storage.log.producer_budget import (
    LATEST_PRODUCERS_KEPT,
    PRODUCER_STATE_BYTES,
    LogProducers,
    ProducerBudget,
)
from ottla.storage.log.producer_state import ProducerStates
from ottla.storage.log_config import LogConfig
from simulation.machines.disk import SimulatedDisk
from tests.storage.data_directories import TOPIC, WALL_MS, WEB, claim, started, stop
from tests.storage.test_producer_state import DAY_MS, batch
from tests.support.batches import batch as raw_batch


def budget_of(states):
    return ProducerBudget(states * PRODUCER_STATE_BYTES)


def written(producers, *, is_restored=False, **options):
    """Return a log's states, in which each producer has appended at the time of its id."""
    states = ProducerStates(expiration_ms=DAY_MS, **options)
    for each in producers:
        states.append(batch(0, producer=each, at_ms=each), now_ms=None if is_restored else each)
    return states


def evict(states_max, *logs):
    list(budget_of(states_max).evict([LogProducers(each) for each in logs], lambda: WALL_MS))


def known(*logs):
    return sorted(entry.producer_id for states in logs for entry in states.entries())


def test_nothing_is_evicted_within_the_budget():
    states = written(range(1, 161))

    evict(160, states)

    assert len(states) == 160


@pytest.mark.parametrize("is_restored", [False, True])
def test_longest_idle_producers_of_all_logs_are_evicted_first(is_restored):
    logs = [written(range(first, 1001, 2), is_restored=is_restored) for first in (1, 2)]

    evict(160, *logs)

    assert known(*logs) == list(range(851, 1001))


def test_open_transaction_is_never_evicted():
    states = written([])
    states.append(batch(0, producer=1, transactional=True), now_ms=1)
    states.append(batch(0, producer=2), now_ms=2)

    evict(0, states)

    assert known(states) == [1]


def test_flood_in_one_log_leaves_the_latest_producers_of_another():
    quiet, flooded = written(range(1, 51)), written(range(100, 1000))

    evict(160, quiet, flooded)

    assert known(quiet) == list(range(51 - LATEST_PRODUCERS_KEPT, 51))


def test_budget_holds_with_more_logs_than_can_keep_their_latest_producers():
    logs = [written(range(1, 21)) for _ in range(40)]

    evict(160, *logs)

    assert len(known(*logs)) <= 160


def test_evicted_producer_continues_with_its_next_batch():
    states = written([1])

    evict(0, states)

    assert not states.knows(1)
    assert states.check(batch(1, producer=1)) is None


def test_producer_that_appends_during_an_eviction_stays():
    states = written(range(1, 201))
    steps = budget_of(160).evict([LogProducers(states)], lambda: WALL_MS)
    next(steps)

    states.append(batch(1, producer=1), now_ms=500)
    list(steps)

    assert states.check(batch(1, producer=1)) is not None


def test_log_that_becomes_unusable_during_an_eviction_is_left_alone():
    states, usable = written(range(1, 201)), [True]
    steps = budget_of(160).evict([LogProducers(states, lambda: bool(usable))], lambda: WALL_MS)
    next(steps)

    usable.clear()
    list(steps)

    assert len(states) == 200


def test_timestamp_in_the_future_does_not_protect_the_producers_after_it():
    stale = written([2 * WALL_MS, *range(1, 200)], is_restored=True)
    active = written(range(1000, 1100))

    evict(160, stale, active)

    assert len(active) == 100


def test_check_for_expiry_does_not_make_restored_producers_the_newest():
    restored, active = written(range(1, 200), is_restored=True), written(range(1000, 1100))
    restored.expire(5000)

    evict(160, restored, active)

    assert len(active) == 100


def test_eviction_frees_the_table_of_a_log():
    states = written(range(1, 5000))

    evict(16, states)

    assert sys.getsizeof(states._producers) < 5000


def test_evictions_at_the_limit_of_a_partition_are_reported_once():
    states = written(range(1, 6), producers_max=3)

    assert states.take_early_evictions(10) == (2, 2)
    assert states.take_early_evictions(10) is None


def test_eviction_of_expired_producers_is_not_early():
    assert written(range(1, 6), producers_max=3).take_early_evictions(2 * DAY_MS) is None


def produce(log, producers):
    for each in producers:
        sent = raw_batch(producer_id=each, producer_epoch=0, sequence=0, timestamp_ms=each)
        log.append([RecordBatch.at(sent)], leader_epoch=LeaderEpoch(0), now_ms=each)


@pytest.mark.parametrize("is_clean", [False, True])
def test_budget_holds_after_each_log_that_a_restart_opens(is_clean):
    disk = SimulatedDisk(seed=1)
    manager = started(disk)
    for number in range(4):
        log = manager.create(TopicPartition("web", number), TOPIC, LogConfig(), wall_ms=0)
        produce(log, range(1 + number, 401, 4))
        log.flush()
    stop(manager) if is_clean else manager.abandon()
    manager, counts = claim(disk), []
    manager.producer_budget = budget_of(160)

    def remembered():
        return known(*(log.producer_states for log in manager.logs.values()))

    manager.open_all(
        lambda _: LogConfig(), wall_ms=WALL_MS, opened=lambda *_: counts.append(len(remembered()))
    )

    assert max(counts) <= 160
    assert remembered() == list(range(251, 401))


def test_truncation_does_not_bring_evicted_producers_back():
    log = started(SimulatedDisk(seed=1)).create(WEB, TOPIC, LogConfig(), wall_ms=0)
    produce(log, range(1, 101))
    evict(16, log.producer_states)

    log.truncate_to(Offset(99), now_ms=WALL_MS)

    assert known(log.producer_states) == list(range(86, 100))
