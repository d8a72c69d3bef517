"""A wrong wall clock neither aborts a transaction early nor lets it hang, and so with ids."""

import pytest

from ottla.common.config.brokers.transaction_settings import TransactionSettings
from ottla.coordinator.stored_time import ClockReading
from ottla.coordinator.transactions.shard import UNCONFIRMED_RETRY_MS, TransactionShard
from ottla.model.errors import TransactionalIdNotFoundError
from ottla.model.transactions import TransactionState
from tests.coordinator.transactions.coordinator import MINUTE_MS, PAY, Coordinator

YEAR_MS = 365 * 24 * 60 * MINUTE_MS


def read_clock(coordinator, *, ahead_ms=0, is_confirmed=True):
    wall_ms = coordinator.now_ms + ahead_ms
    confirmed_ms = wall_ms if is_confirmed else 0
    reading = ClockReading(wall_ms=wall_ms, confirmed_ms=confirmed_ms, expiry_ms=confirmed_ms)
    coordinator.shard.clock_read(reading, coordinator.now_ms)
    coordinator.wait(0)


def fail_over(coordinator, *, ahead_ms):
    coordinator.now_ms += ahead_ms
    coordinator.fail_over()


def assert_aborts_in(coordinator, time_ms):
    coordinator.wait(time_ms - 1)
    assert coordinator.state() is TransactionState.ONGOING
    coordinator.wait(1)
    assert coordinator.state() is TransactionState.PREPARE_ABORT


def assert_expires_in(coordinator, time_ms):
    coordinator.wait(time_ms - 1)
    assert coordinator.state() is TransactionState.EMPTY
    coordinator.wait(UNCONFIRMED_RETRY_MS)
    with pytest.raises(TransactionalIdNotFoundError):
        coordinator.state()


@pytest.mark.parametrize("step_ms", [YEAR_MS, -YEAR_MS])
def test_a_jump_neither_shortens_nor_stretches_the_timeout(step_ms):
    coordinator = Coordinator()
    coordinator.add(producer := coordinator.init())
    coordinator.wait(1_000)
    read_clock(coordinator, ahead_ms=step_ms)
    coordinator.add(producer, PAY)
    assert_aborts_in(coordinator, MINUTE_MS - 1_000)


def test_a_transaction_that_began_while_the_clock_was_behind_keeps_its_age():
    coordinator = Coordinator()
    coordinator.add(coordinator.init())
    coordinator.wait(1_000)
    read_clock(coordinator, ahead_ms=YEAR_MS)
    fail_over(coordinator, ahead_ms=YEAR_MS)
    assert_aborts_in(coordinator, MINUTE_MS - 1_000)


def test_a_successor_with_an_unconfirmed_clock_waits_for_the_whole_timeout():
    coordinator = Coordinator()
    coordinator.add(coordinator.init())
    fail_over(coordinator, ahead_ms=YEAR_MS)
    read_clock(coordinator, is_confirmed=False)
    assert_aborts_in(coordinator, MINUTE_MS)


def test_an_id_expires_soon_after_its_time_is_confirmed():
    coordinator = Coordinator()
    coordinator.init()
    fail_over(coordinator, ahead_ms=YEAR_MS)
    read_clock(coordinator, is_confirmed=False)
    coordinator.wait(MINUTE_MS)
    read_clock(coordinator)
    assert_expires_in(coordinator, UNCONFIRMED_RETRY_MS)


@pytest.mark.parametrize("step_ms", [YEAR_MS, -YEAR_MS])
def test_an_id_that_was_used_under_a_wrong_clock_has_its_usual_lifetime(step_ms):
    coordinator = Coordinator()
    coordinator.init()
    read_clock(coordinator, ahead_ms=step_ms)
    fail_over(coordinator, ahead_ms=step_ms)
    assert_expires_in(coordinator, coordinator.settings.id_expiration_ms)


def test_an_id_expires_only_by_a_setting_that_peers_confirm():
    coordinator, confirmed_ms = Coordinator(), [YEAR_MS]
    settings = TransactionSettings(id_expiration_ms=1)
    coordinator.shard = TransactionShard(settings, lambda: confirmed_ms[0])
    coordinator.init()
    coordinator.wait(MINUTE_MS)
    confirmed_ms[0] = 1
    assert_expires_in(coordinator, UNCONFIRMED_RETRY_MS)
