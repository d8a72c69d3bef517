"""The report of `make bench-peers` says what the rounds showed, and which cannot be trusted."""

from itertools import permutations

import pytest

from benchmarks.load.tool import BenchmarkError
from benchmarks.peers.curve import summarize
from benchmarks.peers.ordinary import SECURED_WORKS, WORKS
from benchmarks.peers.page import (
    BULK,
    KEYS,
    ORDINARY,
    PARTS,
    SECURED,
    Heading,
    report,
    why_not_publishable,
    with_report,
    with_section,
)
from benchmarks.peers.results import KAFKA, OTTLA, Results, Round
from benchmarks.peers.table import SECTIONS, table
from benchmarks.report import percentile
from ottla.model.replacing import replace

BEGIN, END = "<!-- begin: make bench-keys DOCS=1 -->", "<!-- end: make bench-keys DOCS=1 -->"


def produced(rate, system=OTTLA, work="three produce 100", doubts=()):
    return Round(work=work, system=system, figures={"records/s": rate}, doubts=doubts)


def last_row(*rounds, with_goals=True):
    line = table(rounds, SECTIONS, with_goals=with_goals).splitlines()[-1]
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


def test_manual_has_no_goals():
    assert last_row(produced(2), produced(1, KAFKA), with_goals=False) == ["2", "1", "2.00"]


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


def test_only_what_is_between_the_markers_is_replaced():
    page = with_report(f"above\n{BEGIN}\nold\n{END}\nbelow\n", KEYS, "new\n")

    assert page == f"above\n{BEGIN}\n\nnew\n\n{END}\nbelow\n"


def test_page_without_markers_gets_the_report_once():
    assert with_report(with_report("above\n", KEYS, "new\n"), KEYS, "new\n").count("new") == 1


@pytest.mark.parametrize("page", [BEGIN, END, END + BEGIN])
def test_page_with_broken_markers_is_refused(page):
    with pytest.raises(BenchmarkError, match="the page needs"):
        with_report(page, KEYS, "new\n")


@pytest.mark.parametrize(
    "order", list(permutations([Heading.LATENCY, Heading.KEYS, Heading.OVERLOAD]))
)
def test_sections_get_their_places_in_whatever_order_they_are_written(order):
    page = f"# Title\n\nintroduction\n\n## {Heading.BACKUPS}\n"
    for heading in order:
        page = with_section(page, heading, heading.name, "figures\n")

    headings = [line[3:] for line in page.splitlines() if line.startswith("## ")]
    assert headings == [Heading.LATENCY, Heading.KEYS, Heading.OVERLOAD, Heading.BACKUPS]


def test_new_figures_of_one_part_leave_the_other_parts():
    page = with_report(with_section("above\n", Heading.BULK, "bulk", "rates\n"), KEYS, "stale\n")

    assert with_report(page, KEYS, "fresh\n") == page.replace("stale", "fresh")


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
    text = report(BULK, measured_at("abc1234", None), {}, with_goals=False)

    assert "at an unknown commit on 2026-01-02 and at commit `abc1234` on 2026-01-02" in text


def test_rounds_of_one_commit_may_be_published():
    assert why_not_publishable(measured_at("abc1234", "abc1234")) is None


@pytest.mark.parametrize("commits", [(), (None,), ("abc1234", None), ("abc1234", "def5678")])
def test_rounds_of_a_modified_checkout_or_of_two_commits_are_not_published(commits):
    assert why_not_publishable(measured_at(*commits))


def test_percentile_is_the_nearest_rank():
    assert [percentile(range(1, 1001), each) for each in (50, 99.9, 100)] == [500, 999, 1000]
