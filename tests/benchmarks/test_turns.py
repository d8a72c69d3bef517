"""Scenarios share running brokers, and get spare rounds while a figure is unreliable."""

from contextlib import contextmanager
from functools import partial
from types import SimpleNamespace

import pytest

from benchmarks.peers.bench import Bench, doubts_about
from benchmarks.peers.results import Results


@pytest.fixture
def bench(tmp_path):
    options = {"rounds": 1, "spare_rounds": 2, "scale": 1, "warm_up_max_s": 0, "commit": None}
    return Bench(directory=tmp_path, results=Results(tmp_path), kinds=(), **options)


@pytest.mark.parametrize(("disturbed_turns", "turns"), [(0, "ab"), (2, "abba"), (9, "abbaab")])
def test_all_systems_take_spare_turns_until_each_has_a_reliable_round(
    bench, disturbed_turns, turns
):
    taken = ""
    for name in bench.turns("ab"):
        taken += name
        doubts = ["busy"] if name == "b" and len(taken) <= disturbed_turns else []
        bench.record("work", SimpleNamespace(name=name, version="", home=None), {}, doubts)

    assert taken == turns


@pytest.mark.parametrize(
    ("stolen_s", "written_mb", "is_doubted"),
    [
        pytest.param(50, 50_000, False, id="a hypervisor writes"),
        pytest.param(50, 0, True, id="a hypervisor does something else"),
        pytest.param(0, 50_000, True, id="another process"),
    ],
)
def test_only_a_hypervisors_work_for_the_disk_is_no_disturbance(stolen_s, written_mb, is_doubted):
    doubts = doubts_about(1, others_s=50, compiling_s=0, stolen_s=stolen_s, written_mb=written_mb)

    assert bool(doubts) is is_doubted


def test_brokers_run_until_another_setup_is_requested(bench):
    events = []

    @contextmanager
    def running(name):
        events.append(f"start {name}")
        yield
        events.append(f"stop {name}")

    for setup, kind in (("three", "a"), ("three", "b"), ("three", "a"), ("one", "a")):
        bench.keep(setup, kind, partial(running, kind))

    assert events == ["start a", "start b", "stop b", "stop a", "start a"]
