"""The figures of a probe hide neither a stall nor a failure."""

import time

import pytest

from benchmarks.hosts.site import Requests


class Probe:
    name = "probe"

    def __init__(self, *lines):
        self._lines = ["0.5", "0.5 1.0", *lines]

    def check_alive(self):
        pass

    def output(self):
        return self._lines


def test_latency_counts_from_the_due_time_of_requests_in_the_period():
    requests = Requests(Probe("2.0", "3.0", "4.0", "3.0 3.1", "2.0 7.0", "4.0 13.0"))

    assert requests.latency_ms(100, 0, 4) == pytest.approx(5_000)


def test_unfinished_request_counts_until_now():
    due_s = time.monotonic() - 20
    requests = Requests(Probe(str(due_s)))

    assert requests.latency_ms(50, 0, due_s + 1) >= 20_000
    assert (requests.unfinished(0, due_s + 1), requests.finished()) == (1, [0.5])


def test_request_that_is_delivered_twice_finishes_at_the_first_delivery():
    requests = Requests(Probe("2.0", "2.0 2.5", "2.0 9.0"))

    assert requests.latency_ms(100, 0, 3) == pytest.approx(500)
