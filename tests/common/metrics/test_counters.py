"""Our counters, gauges and histograms give the same page as those of the library."""

import random

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram, generate_latest

from ottla.common.metrics import counters
from ottla.common.metrics.exposition import page
from ottla.common.metrics.registry import LATENCY_BUCKETS_SECONDS


def filled(registry, counter_class, gauge_class, histogram_class):
    chance = random.Random(1)
    counter = counter_class("things_total", "Things.", ["topic"], registry=registry)
    gauge = gauge_class("open", "Open ones.", ["kind"], registry=registry)
    histogram = histogram_class(
        "took_seconds", "Times.", ["method"], buckets=LATENCY_BUCKETS_SECONDS, registry=registry
    )
    for seconds in (0, 31, *LATENCY_BUCKETS_SECONDS, *(chance.expovariate(50) for _ in range(200))):
        counter.labels(chance.choice(["web", 'a"b\n\\{0}é', "gone"])).inc(chance.randrange(10**9))
        chance.choice([gauge.labels("counted").inc, gauge.labels("counted").dec])()
        gauge.labels("set").set(seconds)
        histogram.labels(chance.choice(["Produce", "Fetch"])).observe(seconds)
    gauge.labels("flag").set(True)
    counter.remove("gone")
    return registry


def lines(text, *, without):
    return [line for line in text.splitlines() if without not in line]


async def test_page_is_the_same_line_by_line():
    ours = await page(
        filled([], counters.Counter, counters.Gauge, counters.Histogram), None, shows_names=True
    )
    theirs = generate_latest(filled(CollectorRegistry(), Counter, Gauge, Histogram))

    assert lines(ours.partition(b"# HELP ottla_unchecked")[0], without=b"process_") == lines(
        theirs, without=b"_created"
    )
