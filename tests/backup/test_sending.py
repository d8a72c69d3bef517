"""A topic's restore keeps two requests in flight, and its log gets them in order."""

import asyncio

import pytest

from ottla.backup.restore_topic import REQUESTS_IN_FLIGHT_MAX, send_in_order
from ottla.model.errors import OffsetOutOfRangeError, PolicyViolationError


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
