"""A client notices that its clock differs from the brokers', and that either has been set."""

import pytest

from ottla.client.brokers_time import CLOCK_TOLERANCE_MS, READING_LIFETIME_MS, BrokersTime

BROKER_MS = 1_800_000_000_000


class Machine:
    def __init__(self, ahead_ms):
        self.now_ms, self.ahead_ms = 0, ahead_ms
        self.time = BrokersTime(
            now_ms=lambda: self.now_ms, wall_ms=lambda: BROKER_MS + self.now_ms + self.ahead_ms
        )


@pytest.mark.parametrize(
    ("ahead_ms", "error_ms"),
    [(CLOCK_TOLERANCE_MS, 0), (-CLOCK_TOLERANCE_MS, 0), (60_000, 60_000), (-60_000, -60_000)],
)
def test_only_a_clock_beyond_the_tolerance_is_corrected(ahead_ms, error_ms):
    machine = Machine(ahead_ms)
    machine.time.received(BROKER_MS)
    machine.now_ms += 3_600_000
    assert (machine.time.error_ms, machine.time.is_outdated) == (error_ms, bool(error_ms))


def test_the_local_clock_is_used_with_brokers_that_report_no_time():
    machine = Machine(60_000)
    machine.time.received(0)
    assert machine.time.error_ms == 0


def test_the_time_is_requested_again_after_the_local_clock_has_jumped():
    machine = Machine(0)
    machine.time.received(BROKER_MS)
    machine.now_ms, machine.ahead_ms = READING_LIFETIME_MS + 1, 60_000
    assert machine.time.is_outdated
    machine.time.requested()
    assert not machine.time.is_outdated
