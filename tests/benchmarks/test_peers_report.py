"""The report of `make bench-peers` says what the rounds showed, and which cannot be trusted."""

import pytest

from benchmarks.peers.curve import summarize
from benchmarks.peers.ordinary import SECURED_WORKS, WORKS
from benchmarks.peers.page import BULK, ORDINARY, PARTS, SECURED, report
from benchmarks.peers.results import KAFKA, OTTLA, Results, Round
from benchmarks.peers.table import SECTIONS, table
from benchmarks.report import percentile
from ottla.model.replacing import replace


def produced(rate, system=OTTLA, work="three produce 100", doubts=()):
    return Round(work=work, system=system, figures={"records/s": rate}, doubts=doubts)


def last_row(*rounds):
    line = table(rounds, SECTIONS).splitlines()[-1]
    return [cell.strip() for cell in line.split("|")[2:-1]]


def rates_in(directory):
    return [each.figures["records/s"] for each in Results(directory).read()]


def test_row_has_median_range_ratio_and_goal():
    row = last_row(produced(1e6), produced(9e6), produced(2e6), produced(5e5, KAFKA))

    assert row == ["2 M (1 M – 9 M)", "500 k", "4.00", "≥ 1.6 ×: met"]  # noqa: RUF001


def test_longer_latency_misses_its_goal():
    rounds = [
        Round(work="one-by-one", system=system, figures=dict.fromkeys(("p50", "p99", "p99.9"), ms))
        for system, ms in ((OTTLA, 2), (KAFKA, 1))
    ]

    assert "missed" in last_row(*rounds)[-1]


def test_doubted_round_is_left_out_and_marked():
    assert last_row(produced(100), produced(1, doubts=["busy"]))[0] == "100 †"


def test_figure_of_doubted_rounds_alone_is_marked_and_so_is_its_ratio():
    assert last_row(produced(4), produced(2, KAFKA, doubts=["cold"]))[:3] == ["4", "2 ‡", "2.00 ‡"]


def test_doubted_figure_meets_no_goal():
    assert last_row(produced(4), produced(2, KAFKA, doubts=["cold"]))[-1].endswith("unknown")


def test_write_caching_is_compared_with_the_default_of_the_others():
    assert last_row(produced(6, work="three cached 100"), produced(2, KAFKA))[2] == "3.00"


def test_scenario_that_is_run_again_replaces_only_its_own_rounds(tmp_path):
    first, second = Results(tmp_path), Results(tmp_path)
    first.add("one", produced(1))
    first.add("three", produced(2))
    second.add("three", produced(3))
    second.add("three", produced(4))

    assert rates_in(tmp_path) == [1, 3, 4]


def test_round_that_was_written_in_part_is_not_read(tmp_path):
    Results(tmp_path).add("one", produced(1))
    with (tmp_path / "one.jsonl").open("a") as file:
        file.write('{"work": "on')

    assert rates_in(tmp_path) == [1]


@pytest.mark.parametrize(("works", "own"), [(WORKS, ORDINARY), (SECURED_WORKS, SECURED)])
def test_every_ordinary_work_is_in_its_own_part_alone(works, own):
    rounds = [produced(1, work=work) for work in works]

    assert own.select(rounds) == rounds
    assert [part for part in PARTS if part.select(rounds)] == [own]


def test_summary_of_the_curve_shows_a_collapse_under_overload():
    steps = [
        {"records/s": rate, "MB": megabytes, "p50": 2, "p99": 10}
        for rate, megabytes in ((100, 50), (400, 60), (100, 180))
    ]

    assert summarize(steps, {"p50": 4, "p99": 50}) == {
        "best records/s": 400,
        "held %": 25,
        "memory %": 300,
        "recovered p50 %": 200,
        "recovered p99 %": 500,
    }


def measured_at(*commits):
    return [replace(produced(1), commit=commit, date="2026-01-02") for commit in commits]


def test_report_names_the_commit_of_every_round():
    text = report(BULK, measured_at("abc1234", None), {})

    assert "at an unknown commit on 2026-01-02 and at commit `abc1234` on 2026-01-02" in text


def test_percentile_is_the_nearest_rank():
    assert [percentile(range(1, 1001), each) for each in (50, 99.9, 100)] == [500, 999, 1000]
