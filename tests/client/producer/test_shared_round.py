"""After a response, a producer's streams wait for the other brokers, but only briefly."""

import math
from types import SimpleNamespace

from ottla.client.producer.shared_round import ROUND_TRIPS_MAX, SharedRound
from simulation.loop import let_pass, now_ms, run_in_virtual_time


class Stream:
    """Has one request in flight."""

    def __init__(self):
        self.unanswered = [SimpleNamespace(was_awaited=False)]
        self.woken_ms = []

    def wake_writer(self):
        self.woken_ms.append(now_ms())


def with_three_streams(test):
    def run():
        streams = [Stream() for _ in range(3)]
        run_in_virtual_time(test(SharedRound(streams), streams))

    return run


@with_three_streams
async def test_all_streams_continue_with_the_last_response(shared, streams):
    for stream in streams:
        await let_pass(3)
        shared.responded(stream.unanswered.pop(), wait_max_ms=20)
    await let_pass(100)
    assert [stream.woken_ms for stream in streams] == [[9]] * 3


@with_three_streams
async def test_wait_for_a_slow_broker_is_bounded(shared, streams):
    shared.responded(streams[0].unanswered.pop(), wait_max_ms=20)
    await let_pass(100)
    assert streams[0].woken_ms == [20]


@with_three_streams
async def test_slow_request_is_awaited_only_once(shared, streams):
    answered = streams[0].unanswered.pop()
    shared.responded(answered, wait_max_ms=20)
    await let_pass(21)
    shared.responded(answered, wait_max_ms=20)
    assert shared.holds_above_ms == math.inf


@with_three_streams
async def test_stream_to_a_much_faster_broker_is_not_held(shared, streams):
    shared.responded(streams[0].unanswered.pop(), wait_max_ms=5 * ROUND_TRIPS_MAX)
    assert shared.holds_above_ms == 5


@with_three_streams
async def test_response_for_which_no_task_waited_holds_nothing(shared, streams):
    shared.responded(streams[0].unanswered.pop(), wait_max_ms=0)
    assert shared.holds_above_ms == math.inf
