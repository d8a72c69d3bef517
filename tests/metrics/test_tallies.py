"""Tallies give the page that the library's own counters and histograms give."""

import random

from prometheus_client import CollectorRegistry, Counter, Histogram, generate_latest

from ottla.metrics.registry import LATENCY_BUCKETS_SECONDS
from ottla.metrics.tallies import Distributions, Tallies


def page(counter_class, histogram_class):
    registry, chance = CollectorRegistry(), random.Random(1)
    counter = counter_class("things_total", "Things.", ["topic"], registry=registry)
    histogram = histogram_class(
        "took_seconds", "Times.", ["method"], buckets=LATENCY_BUCKETS_SECONDS, registry=registry
    )
    for seconds in (0, 31, *LATENCY_BUCKETS_SECONDS, *(chance.expovariate(50) for _ in range(200))):
        counter.labels(chance.choice(["web", 'a"b\n', "gone"])).inc(chance.randrange(10**9))
        histogram.labels(chance.choice(["Produce", "Fetch"])).observe(seconds)
    counter.remove("gone")
    return [line for line in generate_latest(registry).splitlines() if b"_created" not in line]


def test_page_is_the_same_line_by_line():
    assert page(Tallies, Distributions) == page(Counter, Histogram)
