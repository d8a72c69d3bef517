"""What recurs is done at whole multiples of its interval."""

import pytest

from ottla.common.runtime.intervals import beat_after_s


@pytest.mark.parametrize("began_s", [100.0, 100.2, 100.9])
def test_waits_end_together_whenever_they_began(began_s):
    assert began_s + beat_after_s(began_s, 1.0) == pytest.approx(101.0)


def test_timer_that_rang_early_does_not_ring_twice():
    assert beat_after_s(100.999, 1.0) == pytest.approx(1.001)


def test_no_wait_is_much_longer_than_the_interval():
    assert max(beat_after_s(now_ms / 1000, 0.5) for now_ms in range(2_000)) <= 0.53
