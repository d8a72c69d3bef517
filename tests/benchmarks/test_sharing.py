"""A tenant that ends or stalls fails its row, and losses and unfinished writes are never hidden."""

import os
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from benchmarks.load.tenants import observers
from benchmarks.load.tenants.process import running
from benchmarks.load.tenants.target import Target
from benchmarks.load.tool import BenchmarkError
from benchmarks.peers import page
from benchmarks.peers.bench import Bench
from benchmarks.peers.results import OTTLA, Results, Round
from benchmarks.sharing import cores, tables
from benchmarks.sharing.catalogue import SHAPES
from benchmarks.sharing.choices import Choices
from benchmarks.sharing.neighbours import Progress, rate_of_flow, rate_of_steps, relative_to_alone
from benchmarks.sharing.overload import failures_of, run_shape, write_figures
from benchmarks.sharing.site import started
from benchmarks.systems.ottla_brokers import Ottla
from benchmarks.systems.system import addresses_of
from compat.verdict import NotAvailableError
from ottla.client.blocking import Admin
from tests.benchmarks import fake_tenants

NOTHING = Progress(done=0, done_at_s=0)


def tenant_of(work, directories):
    return running([sys.executable], work, Target(kafka=""), directories.mktemp("tenant"))


@pytest.fixture(scope="module")
def stalled(tmp_path_factory):
    with tenant_of(fake_tenants.stall, tmp_path_factory) as tenant:
        tenant.wait_until_ready()
        yield tenant


@pytest.fixture(scope="module")
def crashed(tmp_path_factory):
    with tenant_of(fake_tenants.crash, tmp_path_factory) as tenant:
        with pytest.raises(BenchmarkError, match="ended"):
            tenant.wait_until(lambda: False, "crash")
        yield tenant


@pytest.mark.integration
class TestTenants:
    def test_neighbour_that_worked_only_before_the_window_fails(self, stalled):
        with pytest.raises(BenchmarkError, match="stall did no work in 6 s"):
            rate_of_flow(stalled, Progress(5, 1), Progress(5, 1), 6)

    def test_neighbour_that_worked_and_then_crashed_fails_with_its_error(self, crashed):
        with pytest.raises(BenchmarkError, match="lost the broker"):
            rate_of_flow(crashed, NOTHING, Progress(5, 1), 6)

    def test_neighbour_that_never_finishes_its_step_fails(self, stalled):
        with pytest.raises(BenchmarkError, match="did not finish a step"):
            rate_of_steps(stalled, NOTHING, NOTHING, patience_s=0)

    def test_overload_reports_crashed_and_stalled_clients(self, crashed, stalled):
        failures = [each.partition(":")[0] for each in failures_of([stalled, crashed])]

        assert failures == ["crash ended with status 1", "stall did no work"]


def test_latency_is_divided_by_that_alone_and_cpu_is_subtracted():
    alone = {"p50": 2, "end-to-end p99": 5, "CPU %": 20}
    beside = {"p50": 6, "end-to-end p99": 50, "CPU %": 65}

    found = relative_to_alone(beside, alone)

    assert found == {"write / alone": 3, "p99 / alone": 10, "added CPU %": 45}


def test_write_counts_in_the_phase_in_which_it_was_due_even_if_it_never_completes():
    lines = ["9", "9 9.25", "11", "12", "12 13", "19", "19 22", "25", "25 29", "31", "31 31.5"]

    assert write_figures(observers.writes_in(lines), begin_s=10, end_s=20, now_s=33) == {
        "median write ms": 3_000,
        "slowest write ms": 22_000,
        "writes unacknowledged": 1,
        "median ms before": 250,
        "median ms 10 s after": 500,
    }


def rounds_of(work, *figures):
    return [Round(work=work, system=OTTLA, figures=each) for each in figures]


def test_neighbour_misses_its_goal_if_either_probe_does():
    rounds = rounds_of("beside idle", {"write / alone": 2, "p99 / alone": 4})
    slower = rounds_of("beside idle, ottla.client", {"write / alone": 1, "p99 / alone": 4.5})

    assert tables.neighbours_table(rounds).endswith("| 2 / 4 | met |\n")
    assert "**missed**: p99 / alone" in tables.neighbours_table(rounds + slower)


def test_report_has_only_the_measured_rows_and_columns():
    rounds = rounds_of("beside bulk", {"p50": 2.04, "end-to-end p99": 19.4, "own rate": 250_000})

    assert tables.neighbours_table(rounds).splitlines() == [
        "| neighbour | Ottla, ms | neighbour's rate | goals: 2 / 4 × alone |",  # noqa: RUF001
        "| --- | --: | --: | --: |",
        "| `bulk`: an import | 2 / 19 | 250 k records/s | met |",
    ]


def test_live_readers_that_fall_behind_are_shown():
    rounds = rounds_of("beside fanout", {"own rate": 1_500, "delivered %": 25})

    assert "only 25 % of the records" in tables.neighbours_table(rounds)


def test_session_lost_in_one_round_of_three_misses_the_goal():
    rounds = rounds_of("overload fivefold", *({"sessions lost": each} for each in (0, 1, 0)))

    assert "**missed**: sessions lost" in tables.overload_table(rounds)


def test_latency_that_stays_high_after_the_load_misses_the_goal():
    rounds = rounds_of("overload fivefold", {"median ms before": 8, "median ms 10 s after": 90})

    assert "**missed**: median ms 10 s after" in tables.overload_table(rounds)


@pytest.mark.parametrize("own", [page.NEIGHBOURS, page.OVERLOAD])
def test_works_belong_to_no_other_part_of_the_report(own):
    rounds = [Round(work=work, system=OTTLA, figures={}) for work in own.own_works]

    assert [part for part in page.PARTS if part.select(rounds)] == [own]


def pause_until_its_session_expires(system):
    """Pause a broker that is not the controller, once the overload's consumers have joined."""
    with Admin(addresses_of(system.peer_ports)) as admin:
        system.wait_until(lambda: len(admin.list_groups()) > 1, "consumers join")
        pid = system.pids[admin.describe_cluster().controller_id - 1]
    os.kill(pid, signal.SIGSTOP)
    time.sleep(6)
    os.kill(pid, signal.SIGCONT)


@pytest.mark.slow
@pytest.mark.integration
@pytest.mark.timeout(180)
def test_overload_shows_the_lost_session_and_shrunk_sets_of_a_paused_broker(tmp_path):
    bench = Bench(
        directory=tmp_path,
        results=Results(tmp_path),
        kinds=[Ottla],
        rounds=1,
        scale=0.1,
        warm_up_max_s=0,
        choices=Choices(crowd=0.01),
    )
    try:
        cores.for_brokers()
        system = Ottla(tmp_path, 3)
    except NotAvailableError as error:
        pytest.skip(str(error))

    with started(bench, system, teams=2) as site, ThreadPoolExecutor() as pool:
        fault = pool.submit(pause_until_its_session_expires, system)
        figures, _ = run_shape(bench, site, SHAPES["rollout"])
        fault.result()

    assert figures["sessions lost"] >= 1
    assert figures["in-sync sets shrunk"] >= 36
    assert min(figures["slowest write ms"], figures["slowest write ms, ottla.client"]) > 1_000
