"""The output of a load becomes figures per record, and a load that fails gives none."""

import pytest

from benchmarks.load.programs import run_producer_performance, run_windowed, run_windowed_rounds
from benchmarks.load.tool import BenchmarkError

JAVA_OUTPUT = """\
40 records sent, 8.0 records/sec (0.01 MB/sec), 9.1 ms avg latency, 30.0 ms max latency.
100 records sent, 12.5 records/sec (0.01 MB/sec), 8.20 ms avg latency, 30.00 ms max latency, \
7 ms 50th, 20 ms 95th, 25 ms 99th, 30 ms 99.9th."""


def printing(text):
    return ["sh", "-c", 'echo "$0"', text]


def clock(*readings_s):
    return iter(readings_s).__next__


def test_cpu_time_between_the_edges_of_the_window_is_divided_by_its_records():
    load = printing('begin\nend\n{"count": 1000, "seconds": 2, "client s": 0.5, "p50": 3}')

    figures = run_windowed(load, clock(10, 11))

    assert figures == {"records/s": 500, "p50": 3, "brokers us": 1_000, "client us": 500}


def test_each_round_gets_the_cpu_time_of_its_own_window_and_not_that_of_a_warm_up():
    window = "begin\nend\n"
    one_round = window + '{"count": 1000, "seconds": 2, "client s": 0.5}\n'

    rounds = run_windowed_rounds(printing(window + one_round * 2), clock(0, 9, 10, 11, 20, 23))

    assert [figures["brokers us"] for figures in rounds] == [1_000, 3_000]


def test_round_without_a_window_keeps_its_figures():
    assert run_windowed_rounds(printing('{"p99": 7}'), clock()) == [{"p99": 7}]


def test_failed_load_gives_its_error_and_no_figures():
    with pytest.raises(BenchmarkError, match="status 1: could not produce"):
        run_windowed(["sh", "-c", "echo begin; echo could not produce >&2; exit 1"], clock(0))


def test_java_figures_are_those_of_the_summary_and_not_of_a_progress_line():
    figures = run_producer_performance(printing(JAVA_OUTPUT), 100, clock(1, 2))

    assert (figures["records/s"], figures["p99"], figures["brokers us"]) == (12.5, 25, 10_000)


def test_java_load_that_lost_records_gives_no_figures():
    with pytest.raises(BenchmarkError, match="did not send 101 records"):
        run_producer_performance(printing(JAVA_OUTPUT), 101, clock(1, 2))
