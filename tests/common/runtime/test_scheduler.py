"""The scheduler keeps iterations short, and shares the loop among kinds of work and clients."""

import asyncio
import gc
import itertools
import random
import weakref
from collections import Counter
from contextlib import suppress

import pytest
import uvloop

from ottla.common.runtime.scheduler import (
    ALLOWANCES,
    CLIENT,
    COSTED_CLIENTS_MAX,
    OTHERS,
    PAUSE_MAX_S,
    SLICE_S,
    Client,
    Scheduler,
    Work,
    give_way,
    in_slices,
    paced,
    running_scheduler,
    scheduled,
    turn,
)
from simulation.loop import let_pass, now_ms, run_in_virtual_time

MS = 0.001


class Machine:
    """An event loop on which time passes only when work is done."""

    def __init__(self, runner):
        self.now_s = 0.0
        self.used_s = Counter()
        self.run = runner.run
        self.loop = runner.get_loop()
        self.scheduler = Scheduler(self.loop, lambda: self.now_s)

    def work(self, seconds):
        self.now_s += seconds
        self.used_s[CLIENT.get().client_id] += seconds

    def start(self, name, work, function, *arguments):
        async def serve():
            CLIENT.set(Client("", name, ""))
            return await scheduled(function(*arguments), work)

        return self.loop.create_task(serve())

    def flood(self, name, work, step_s=MS, connections=20):
        async def requests():
            while True:
                self.work(step_s)
                await asyncio.sleep(0)

        for _ in range(connections):
            self.start(name, work, requests)

    def pass_time(self, seconds, unscheduled_s=0.0):
        """Return the longest iteration."""

        async def watch():
            end_s, longest_s = self.now_s + seconds, 0.0
            while (before_s := self.now_s) < end_s:
                self.now_s += unscheduled_s
                await asyncio.sleep(0)
                longest_s = max(longest_s, self.now_s - before_s)
            return longest_s

        return self.run(watch())

    def wait_of(self, name, work):
        async def request(sent_s):
            return self.now_s - sent_s

        return self.loop.run_until_complete(self.start(name, work, request, self.now_s))


@pytest.fixture(
    params=[asyncio.SelectorEventLoop, uvloop.new_event_loop], ids=["asyncio", "uvloop"]
)
def machine(request):
    with asyncio.Runner(loop_factory=request.param) as runner:
        yield Machine(runner)


def test_request_on_an_idle_loop_runs_without_returning_to_the_loop(machine):
    order = []

    async def request():
        order.append("request")

    async def scenario():
        machine.loop.call_soon(order.append, "next iteration")
        await scheduled(request(), Work.READ)

    machine.run(scenario())
    assert order[0] == "request"


@pytest.mark.extended
def test_iterations_stay_short_when_every_lane_is_flooded(machine):
    for work in Work:
        machine.flood(work.value, work, connections=200)
    assert machine.pass_time(1) < 25 * MS


@pytest.mark.parametrize("crowd", [Work.CONTROL, Work.READ, Work.REQUEST, Work.BULK])
def test_write_does_not_wait_for_a_crowd_of_other_requests(machine, crowd):
    for number in range(200):
        machine.flood(f"app-{number}", crowd, connections=1)
    machine.pass_time(0.05)
    assert machine.wait_of("app-0", Work.WRITE) < 2 * MS


def test_light_client_passes_the_many_connections_of_a_heavy_one(machine):
    machine.flood("heavy", Work.READ, connections=200)
    machine.pass_time(0.05)
    assert machine.wait_of("light", Work.READ) < 3 * MS


def test_clients_get_equal_time_whatever_their_requests_cost(machine):
    machine.flood("large", Work.READ, 10 * MS)
    machine.flood("small", Work.READ, MS)
    machine.pass_time(1)
    assert machine.used_s["large"] == pytest.approx(machine.used_s["small"], rel=0.1)


@pytest.mark.parametrize("unscheduled_s", [0, 20 * MS])
def test_every_lane_gets_its_share_of_a_busy_loop(machine, unscheduled_s):
    for work in Work:
        machine.flood(work.value, work, connections=50)
    machine.pass_time(1, unscheduled_s)
    for work, allowance in ALLOWANCES.items():
        assert machine.used_s[work.value] > allowance.share * 0.7


def test_client_that_keeps_changing_its_name_does_not_starve_another(machine):
    names = map(str, itertools.count())

    async def renaming():
        while True:
            machine.work(MS)
            CLIENT.set(Client("", next(names), ""))
            await asyncio.sleep(0)

    for _ in range(4):
        machine.start("", Work.READ, renaming)
    machine.flood("steady", Work.READ, connections=1)
    machine.pass_time(0.5)
    assert machine.used_s["steady"] > 10 * MS


def test_pause_of_the_process_is_not_held_against_the_client_that_was_running(machine):
    async def paused():
        machine.now_s += 60

    machine.flood("other", Work.READ)
    machine.loop.run_until_complete(machine.start("unlucky", Work.READ, paused))
    assert machine.wait_of("unlucky", Work.READ) < 0.1


def test_long_request_continues_as_bulk_work_in_slices(machine):
    async def listing():
        async for _ in paced(itertools.count()):
            machine.work(SLICE_S / 10)

    machine.start("lister", Work.REQUEST, listing)
    assert machine.pass_time(0.1) < 2.5 * SLICE_S
    assert machine.scheduler.lanes[Work.BULK].used_s > 0.09


def test_lone_bulk_work_does_not_spin_the_loop_to_repay_its_debt(machine):
    async def work():
        for _ in range(10):
            await turn(Work.BULK)
            machine.work(10 * MS)

    async def count_iterations():
        working, count = asyncio.create_task(work()), 0
        while not working.done():
            count += 1
            await asyncio.sleep(0)
        return count

    assert machine.run(count_iterations()) < 30


def test_pause_holds_back_bulk_work_but_not_writes():
    async def scenario():
        scheduler, served = running_scheduler(), {}
        for work in (Work.BULK, Work.WRITE):
            scheduler.lanes[work].queue(lambda work=work: served.update({work: now_ms()}))
        scheduler.pause()
        await let_pass(10)
        return served

    assert run_in_virtual_time(scenario()) == {Work.WRITE: 0, Work.BULK: PAUSE_MAX_S * 1000}


def test_consecutive_pauses_leave_most_of_the_time_to_waiting_turns(machine):
    async def sync_all_the_time():
        while machine.now_s < 0.3:
            machine.scheduler.pause()
            before_s = machine.now_s
            for _ in range(4):
                await asyncio.sleep(0)
            machine.now_s = max(machine.now_s, before_s + MS)
            machine.scheduler.resume()

    machine.flood("reader", Work.BULK)
    machine.run(sync_all_the_time())
    assert machine.used_s["reader"] > 0.6 * machine.now_s


@pytest.mark.parametrize("gap_ms", [1, 3, 5])
@pytest.mark.parametrize("first_ms", [1, 2])
def test_next_pause_is_granted_in_full_after_twice_the_length_of_the_last(first_ms, gap_ms):
    async def scenario():
        loop, served_ms = asyncio.get_running_loop(), []
        scheduler = Scheduler(loop, loop.time)
        for paused_ms in (first_ms, 10):
            scheduler.lanes[Work.BULK].queue(lambda: served_ms.append(now_ms()))
            scheduler.pause()
            await let_pass(paused_ms)
            scheduler.resume()
            await let_pass(gap_ms)
        return served_ms

    second_ms = PAUSE_MAX_S * 1000 * (gap_ms > 2 * first_ms)
    assert run_in_virtual_time(scenario()) == [first_ms, first_ms + gap_ms + second_ms]


def test_computation_takes_a_turn_per_slice_and_returns_its_result(machine):
    def steps():
        for _ in range(21):
            machine.work(SLICE_S * 0.3)
            yield
        return "result"

    assert machine.run(in_slices(steps())) == "result"
    assert machine.scheduler.lanes[Work.BULK].turns == 6


def test_giving_way_within_a_slice_takes_no_further_turn(machine):
    async def scenario():
        for _ in range(5):
            await give_way()
            machine.work(SLICE_S / 10)

    machine.run(scenario())
    assert machine.scheduler.lanes[Work.BULK].turns == 1


def test_cancellation_reaches_a_request_that_waits_for_its_turn(machine):
    woken, events = asyncio.Event(), []

    async def request():
        try:
            await woken.wait()
            events.append("served")
        finally:
            events.append("cleaned up")

    task = machine.start("app", Work.READ, request)
    machine.flood("app", Work.READ, connections=100)
    machine.pass_time(5 * MS)
    woken.set()
    machine.pass_time(5 * MS)
    task.cancel()
    machine.pass_time(0.2)
    assert task.cancelled()
    assert events == ["cleaned up"]


def test_failed_request_is_freed_without_a_garbage_collection(machine):
    payloads = weakref.WeakSet()

    def failing():
        future = machine.loop.create_future()
        machine.loop.call_soon(future.set_exception, KeyError)
        return future

    async def request():
        payloads.add(payload := asyncio.Event())
        await failing()
        return payload

    async def scenario():
        with suppress(KeyError):
            await scheduled(request(), Work.READ)

    gc.disable()
    try:
        machine.run(scenario())
        assert not payloads
    finally:
        gc.enable()


def test_step_that_raises_does_not_stop_the_lane(machine):
    errors = []
    machine.loop.set_exception_handler(lambda _, context: errors.append(context["exception"]))
    machine.scheduler.lanes[Work.READ].queue([].pop)
    machine.run(turn(Work.READ))
    assert [type(error) for error in errors] == [IndexError]


def test_costs_name_each_client_once(machine):
    machine.flood("app", Work.READ)
    machine.pass_time(0.1)
    assert machine.scheduler.take_costs() == {Client("", "app", ""): pytest.approx(machine.now_s)}
    assert machine.scheduler.take_costs() == {}


def test_costs_of_too_many_clients_are_counted_together(machine):
    async def scenario():
        for number in range(COSTED_CLIENTS_MAX + 5):
            CLIENT.set(Client("", str(number), ""))
            machine.scheduler.lanes[Work.READ].run(lambda: machine.work(1))

    machine.run(scenario())
    assert machine.scheduler.take_costs()[OTHERS] == 5


@pytest.mark.parametrize("seed", range(5))
def test_lane_saves_up_no_time_for_a_later_burst(machine, seed):
    chance = random.Random(seed)
    work, iteration_s = chance.choice(list(Work)), chance.choice([1, 5, 20]) * MS
    allowance = ALLOWANCES[work]
    granted_s = allowance.fixed_s + allowance.share * iteration_s
    lane = machine.scheduler.lanes[work]

    for _ in range(200):
        for _ in range(chance.choice([0, 0, 0, 0, 1, 30])):
            lane.queue(lambda: machine.work(chance.uniform(0, granted_s / 4)))
        before_s = machine.now_s
        lane.serve(1, iteration_s)

        assert machine.now_s - before_s <= granted_s * 1.25
        assert not (lane.is_free and lane.waiting)
        assert not lane.waiting or machine.now_s - before_s >= granted_s * 0.75


def writes_that_wait(machine, writes_per_iteration):
    """Return how many writes of a tenth of the allowance find their lane closed."""
    lane, write_s = machine.scheduler.lanes[Work.WRITE], ALLOWANCES[Work.WRITE].fixed_s / 10.5

    async def write():
        waiting = 0
        for count in writes_per_iteration:
            for _ in range(count):
                if lane.is_free:
                    lane.run(lambda: machine.work(write_s))
                else:
                    waiting += 1
            await asyncio.sleep(0)
        return waiting

    return machine.run(write())


def test_writes_of_light_iterations_never_wait(machine):
    assert writes_that_wait(machine, [1, 7, 2, 4] * 20) == 0


def test_light_iterations_do_not_raise_the_allowance_of_a_heavy_one(machine):
    assert writes_that_wait(machine, [4] * 20 + [30]) == 30 - 11
