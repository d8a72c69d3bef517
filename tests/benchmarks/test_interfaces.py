"""The benchmark of interfaces notices wrong records, judges its goals, and invents no figure."""

import pytest

from benchmarks.interfaces import choosing, inputs
from benchmarks.interfaces.catalogue import BASE, FRANZ, OTTLA, WORKLOADS, Entrant, Row
from benchmarks.interfaces.inputs import Record, Tally
from benchmarks.interfaces.report import Report
from benchmarks.load.tool import BenchmarkError

FIRST = Record(b"a", b'{"id":1}', [("source", b"web")])
SECOND = Record(b"b", b'{"id":2}', [])
OURS, BASES = Entrant(OTTLA, "http"), Entrant(BASE, "http")


def verdicts(workload, row, rounds):
    report = Report({workload: [row]}, "the base")
    for entrant, values in rounds.items():
        report.rounds[workload, entrant] = [{WORKLOADS[workload].unit: each} for each in values]
    return [(each.measured, each.is_met) for each in report.verdicts()]


def complete_report():
    report = Report({}, "the base")
    for name, workload in WORKLOADS.items():
        for row in workload.rows:
            for entrant in row.entrants:
                report.rounds[name, entrant] = [{workload.unit: 7}]
    return report


def test_tally_does_not_depend_on_the_order_of_records():
    assert Tally.of([FIRST, SECOND]) == Tally.of([SECOND]).plus(Tally.of([FIRST]))


@pytest.mark.parametrize(
    "other",
    [SECOND, FIRST._replace(key=b"c"), FIRST._replace(value=b"1"), FIRST._replace(headers=[])],
)
def test_tally_differs_if_a_record_is_repeated_or_changed(other):
    assert Tally.of([other, SECOND]) != Tally.of([FIRST, SECOND])


def test_saved_records_are_loaded_unchanged(tmp_path):
    inputs.save(tmp_path / "input", [FIRST, SECOND])

    assert inputs.load(tmp_path / "input") == [FIRST, SECOND]


def test_ratio_is_the_median_of_the_ratios_within_rounds():
    rounds = {OURS: [130, 260, 100], BASES: [100, 200, 300]}

    assert verdicts("waiting", Row("http", over_base=1.2), rounds) == [("1.30", True)]


def test_longer_time_than_the_base_misses_the_goal():
    assert verdicts("lone", Row("http"), {OURS: [2.0], BASES: [1.0]}) == [("0.50", False)]


def test_goal_has_no_verdict_without_its_peer():
    row = Row("http", [FRANZ], over_peers=1.2)

    assert verdicts("waiting", row, {OURS: [9], BASES: [9]}) == [("1.00", True), ("", None)]


def test_ratio_to_a_jvm_that_was_still_compiling_is_marked():
    report = Report({"waiting": [Row("http", [FRANZ], over_peers=1.2)]}, "the base")
    report.rounds["waiting", OURS] = [{"records/s": 200, "compiling": 0}]
    report.rounds["waiting", FRANZ] = [{"records/s": 100, "compiling": 0.3}]

    assert list(report.verdicts())[-1].measured == "2.00 †"


def test_whole_run_has_every_figure_of_the_manuals_table():
    assert "| HTTP | 7 / 7 |" in choosing.section("abc", complete_report(), complete_report())


def test_manuals_table_is_not_written_if_a_figure_is_missing():
    secured = complete_report()
    del secured.rounds["bulk", OURS]

    with pytest.raises(BenchmarkError, match=r"needs bulk\.http"):
        choosing.section("abc", complete_report(), secured)
