"""A topic's restore keeps two requests in flight, and its log gets them in order.

It retries throttled requests for a limited time.
"""

import asyncio

import pytest

from ottla.model.errors import (
    OffsetOutOfRangeError,
    PolicyViolationError,
    ThrottlingQuotaExceededError,
)
from ottla.tools.backup.errors import BackupError
from ottla.tools.backup.restore_topic import (
    REQUESTS_IN_FLIGHT_MAX,
    THROTTLED_MAX_MS,
    Throttling,
    send_in_order,
)


class Leader:
    """Appends numbers in order. Request N travels for ``delays[N]`` iterations of the loop."""

    def __init__(self, delays=None, rejects=None):
        self.log = []
        self.in_flight = self.in_flight_max = self.overtakings = 0
        self._delays = delays or {}
        self._rejects = rejects

    async def send(self, number):
        self.in_flight += 1
        self.in_flight_max = max(self.in_flight_max, self.in_flight)
        try:
            for _ in range(self._delays.get(number, 1)):
                await asyncio.sleep(0)
            if number == self._rejects:
                raise PolicyViolationError("rejected")
            if number != len(self.log):
                self.overtakings += 1
                raise OffsetOutOfRangeError("a hole")
            self.log.append(number)
        finally:
            self.in_flight -= 1

    async def restore(self, numbers):
        left = iter(numbers)

        async def next_request():
            return next(left, None)

        await send_in_order(next_request, self.send)


async def test_requests_overlap_up_to_the_bound():
    leader = Leader()

    await leader.restore(range(9))

    assert (leader.log, leader.in_flight_max) == ([*range(9)], REQUESTS_IN_FLIGHT_MAX)


@pytest.mark.parametrize("late", [0, 3])
async def test_request_that_overtakes_its_predecessor_is_sent_again(late):
    leader = Leader(delays={late: 20})

    await leader.restore(range(5))

    assert (leader.log, leader.overtakings) == ([*range(5)], 1)


@pytest.mark.parametrize("numbers", [[1], [0, 2, 3]])
async def test_hole_in_the_log_fails_the_restore(numbers):
    with pytest.raises(OffsetOutOfRangeError):
        await Leader().restore(numbers)


@pytest.mark.parametrize("delays", [{2: 20}, {3: 20}], ids=["overtaken", "in order"])
async def test_first_failure_is_raised_and_leaves_nothing_in_flight(delays):
    leader = Leader(delays=delays, rejects=2)

    with pytest.raises(PolicyViolationError):
        await leader.restore(range(9))

    assert (leader.log, leader.in_flight) == ([0, 1], 0)


class Quota:
    """Rejects a request until a given time. Each rejection takes a minute."""

    def __init__(self):
        self.now_ms = 0
        self._throttling = Throttling(lambda: self.now_ms)

    async def send(self, *, admitted_at_ms):
        async def attempt():
            await asyncio.sleep(0)
            if self.now_ms < admitted_at_ms:
                self.now_ms += 60_000
                raise ThrottlingQuotaExceededError("producer_byte_rate is used up")

        await self._throttling.retry(attempt)


async def test_restore_that_is_throttled_without_progress_fails_with_the_reason():
    quota = Quota()

    with pytest.raises(BackupError, match=r"15 minutes without progress \(producer_byte_rate"):
        await quota.send(admitted_at_ms=10 * THROTTLED_MAX_MS)

    assert quota.now_ms == 60_000 + THROTTLED_MAX_MS


async def test_throttled_request_is_retried_while_other_partitions_make_progress():
    quota = Quota()
    starved = asyncio.create_task(quota.send(admitted_at_ms=10 * THROTTLED_MAX_MS))

    while not starved.done():
        await quota.send(admitted_at_ms=quota.now_ms + THROTTLED_MAX_MS // 2)

    await starved
    assert quota.now_ms >= 10 * THROTTLED_MAX_MS
