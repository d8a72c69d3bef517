"""A broker is saturated by live work, also on a shared core, and never by bulk work or a burst."""

import asyncio

import pytest

from ottla.common.metrics.exposition import page
from ottla.common.metrics.load import LoadMeter, ThreadTimes
from ottla.common.metrics.registry import BrokerMetrics
from ottla.common.runtime.scheduler import Scheduler, Work, work_for
from ottla.model.load import NOT_LOGGED_IN, BrokerLoad, ClientCost, applications_of


class Loop:
    def __init__(self):
        self.now_s = self.worked_s = self.cpu_wait_s = 0.0
        self.registry = []
        self.scheduler = Scheduler(asyncio.get_running_loop(), lambda: self.worked_s)
        self.meter = LoadMeter(self.registry, lambda: ThreadTimes(self.worked_s, self.cpu_wait_s))
        self.meter.sample(self.scheduler, 0)

    def run(
        self, seconds, *, share, work=Work.WRITE, cpu_wait_share=0, client=("User:ann", "app", "")
    ):
        def step():
            self.worked_s += 2 * share

        work_for(*client)
        for _ in range(seconds // 2):
            self.scheduler.lanes[work].run(step)
            self.cpu_wait_s += 2 * cpu_wait_share
            self.now_s += 2
            self.meter.sample(self.scheduler, self.now_s)

    async def lines(self):
        return (await page(self.registry, None, shows_names=True)).decode().splitlines()


@pytest.mark.parametrize(
    ("seconds", "load", "expected"),
    [
        (10, {"share": 0.9}, True),
        (10, {"share": 0.3, "cpu_wait_share": 0.6}, True),
        (10, {"share": 0.8}, False),
        (10, {"share": 1, "work": Work.BULK}, False),
        (4, {"share": 1}, False),
    ],
    ids=["full", "shared core", "busy", "bulk", "burst"],
)
async def test_description_and_metric_agree_on_saturation(seconds, load, expected):
    loop = Loop()

    loop.run(seconds, **load)

    assert (await loop.meter.describe()).is_saturated is expected
    assert f"ottla_broker_is_saturated {expected:.1f}" in await loop.lines()


@pytest.mark.parametrize(
    ("writes", "round_bytes", "expected"),
    [(1, 500, False), (50, 500, True), (1, 1_000_000, True)],
    ids=["one record per round", "many records per round", "large rounds"],
)
async def test_full_loop_is_saturated_unless_more_load_would_merge_its_rounds(
    writes, round_bytes, expected
):
    loop = Loop()
    for _ in range(5):
        loop.meter.round_written(round_bytes)
        for _ in range(writes - 1):
            loop.scheduler.lanes[Work.WRITE].run(int)
        loop.worked_s += 1.6  # outside turns
        loop.run(2, share=0.2)

    load = await loop.meter.describe()

    assert (load.busy_share, load.is_saturated) == (pytest.approx(1), expected)
    assert f"ottla_broker_load_ratio {float(load.needed_share)}" in await loop.lines()


async def test_small_rounds_do_not_hide_the_time_of_requests():
    loop = Loop()
    for _ in range(1_000):
        loop.meter.round_written(500)

    loop.run(10, share=0.9, work=Work.READ)

    assert (await loop.meter.describe()).is_saturated


@pytest.mark.slow
async def test_saturated_broker_is_scraped_even_if_it_has_no_time_to_sample():
    metrics, loop = BrokerMetrics(version="", node_id=0), Loop()
    metrics.sample_with(asyncio.Event().wait)
    loop.meter = metrics.load

    loop.run(12, share=1)

    assert b"ottla_broker_is_saturated 1.0" in await metrics.render()


def test_long_waits_are_saturation_only_in_a_busy_loop():
    assert BrokerLoad(busy_share=1, bulk_share=0.3, live_wait_ms=10).is_saturated
    assert not BrokerLoad(busy_share=0.2, live_wait_ms=100).is_saturated
    assert not BrokerLoad(busy_share=0.6, bulk_share=0.46, live_wait_ms=100).is_saturated


async def test_waits_are_counted_by_class():
    loop = Loop()
    lane = loop.scheduler.lanes[Work.READ]
    lane.queue(lambda: None)
    loop.run(2, share=0.25, work=Work.BULK)
    await asyncio.sleep(0)
    loop.run(2, share=0, work=Work.BULK)

    assert (await loop.meter.describe()).live_wait_ms == 500
    assert {
        'ottla_scheduler_waited_seconds_total{class="live"} 0.5',
        'ottla_scheduler_used_seconds_total{class="bulk"} 0.5',
        "ottla_event_loop_busy_seconds_total 0.5",
    } <= set(await loop.lines())


async def test_clients_are_ranked_by_their_recent_cost_on_all_hosts():
    loop = Loop()

    loop.run(20, share=1, client=("User:ann", "gone", "a"))
    loop.run(4, share=0.5, client=("User:ann", "shop", "a"))
    loop.run(2, share=0.5, client=("User:bob", "web", "b"))
    loop.run(4, share=0.375, client=("User:bob", "web", "c"))

    assert (await loop.meter.describe()).clients == (
        ClientCost(principal="User:bob", client_id="web", host="c", hosts=2, share=0.25),
        ClientCost(principal="User:ann", client_id="shop", host="a", hosts=1, share=0.2),
    )


async def test_time_before_a_login_is_charged_to_the_user_of_that_client():
    loop = Loop()

    loop.run(4, share=0.5, client=(NOT_LOGGED_IN, "shop", "a"))
    loop.run(2, share=0.25, client=("User:ann", "shop", "a"))

    assert (await loop.meter.describe()).clients == (
        ClientCost(principal="User:ann", client_id="shop", host="a", hosts=1, share=0.25),
    )


@pytest.mark.parametrize(("share", "is_listed"), [(0.01, False), (0.5, True)])
async def test_handshakes_count_as_a_client_only_in_a_flood(share, is_listed):
    loop = Loop()

    loop.run(10, share=share, client=(NOT_LOGGED_IN, "", "a"))

    assert bool(applications_of(await loop.meter.describe())) == is_listed
