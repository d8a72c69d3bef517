"""However the wall clock jumps, a timestamp follows it, and never becomes older than it is."""

import random

import pytest

from ottla.coordinator.stored_time import (
    CLOCK_JUMP_MIN_MS,
    FUTURE_TIMESTAMPS_KEPT_MS,
    ClockReading,
    StoredTime,
)

HOUR_MS = 3_600_000
YEAR_MS = 365 * 24 * HOUR_MS
START_MS = 1_700_000_000_000


class Shard:
    """Its timestamps are by the time at which each was written."""

    def __init__(self):
        self.now_ms, self.error_ms = START_MS, 0
        self.timestamps_ms = {}
        self.time = StoredTime()
        self.time.loaded(self.now_ms)

    @property
    def wall_ms(self):
        return self.now_ms + self.error_ms

    def wait(self, duration_ms, *, jump_ms=0, is_confirmed=True):
        """Return the number of timestamps that were then due for a correction."""
        self.now_ms += duration_ms
        self.error_ms += jump_ms
        confirmed_ms = self.wall_ms * is_confirmed
        reading = ClockReading(
            wall_ms=self.wall_ms, confirmed_ms=confirmed_ms, expiry_ms=confirmed_ms // 2
        )
        self.time.follow(reading, self.now_ms, self.timestamps_ms.keys)
        corrections = list(self.time.corrections())
        for key, correction in corrections:
            self.timestamps_ms[key] = correction.of(self.timestamps_ms[key])
        return len(corrections)

    def write(self):
        self.timestamps_ms[self.now_ms] = self.time.timestamp_ms(self.now_ms)

    def ages_ms(self):
        return {
            written_ms: self.wall_ms - self.time.plausible_ms(timestamp_ms, self.now_ms)
            for written_ms, timestamp_ms in self.timestamps_ms.items()
        }


@pytest.mark.parametrize("seed", range(10))
def test_timestamps_keep_their_age_through_jumps_ahead(seed):
    chance, shard = random.Random(seed), Shard()
    for _ in range(20):
        shard.write()
        jump_ms = chance.choice([0, CLOCK_JUMP_MIN_MS, HOUR_MS, YEAR_MS])
        shard.wait(chance.randrange(1, HOUR_MS), jump_ms=jump_ms)

        assert shard.ages_ms() == {each: shard.now_ms - each for each in shard.timestamps_ms}


@pytest.mark.parametrize("seed", range(10))
def test_times_follow_the_clock_and_no_timestamp_is_older_than_its_record(seed):
    chance, shard = random.Random(seed), Shard()
    for _ in range(30):
        shard.write()
        jump_ms = chance.choice([0, 0, CLOCK_JUMP_MIN_MS, HOUR_MS]) * chance.choice([1, -1])
        is_confirmed = chance.random() < 0.8
        shard.wait(chance.randrange(1, 4 * HOUR_MS), jump_ms=jump_ms, is_confirmed=is_confirmed)

        time, now_ms, confirmed_ms = shard.time, shard.now_ms, shard.wall_ms * is_confirmed
        assert time.timestamp_ms(now_ms) == shard.wall_ms
        assert (time.confirmed_ms(now_ms), time.expiry_ms(now_ms)) == (
            confirmed_ms,
            confirmed_ms // 2,
        )
        assert all(0 <= age_ms <= now_ms - at_ms for at_ms, age_ms in shard.ages_ms().items())


def test_future_timestamps_are_overwritten_once_per_jump_back_by_a_steady_confirmed_clock():
    shard = Shard()
    for _ in range(3):
        shard.write()
        shard.wait(HOUR_MS, jump_ms=-YEAR_MS)
        set_back_ms = shard.wall_ms

        assert not shard.wait(FUTURE_TIMESTAMPS_KEPT_MS - 1)
        assert not shard.wait(1, is_confirmed=False)
        assert shard.wait(0)
        assert not shard.wait(HOUR_MS)
        assert set(shard.timestamps_ms.values()) == {set_back_ms}
