"""A published table is whole, reliable, and of one commit on one machine, even if Ottla loses."""

import shutil
import sys
from collections import defaultdict

import pytest

from benchmarks.hosts import degraded
from benchmarks.keys.rows import FOR_MANUAL as KEYS
from benchmarks.load.tool import BenchmarkError
from benchmarks.manual import pages, pieces
from benchmarks.manual.rows import MANUAL, README
from benchmarks.manual.tables import Column, Origin, Row, Table, UnpublishableError, with_block
from benchmarks.peers.results import KAFKA, OTTLA, SYNCED_KAFKA, Results, Round
from compat.installation import ROOT
from ottla.model.replacing import replace

HERE = Origin("abc", "a server")
BEGIN, END = "<!-- begin: a -->", "<!-- end: a -->"
TABLE = Table(
    "a",
    [Column("ours", OTTLA), Column("theirs", KAFKA)],
    [Row("rate", "waiting", "waiting", "records/s"), Row("time", "lone", "lone", "p50")],
)


def measured(work, system, value=123, **fields):
    fields = HERE._asdict() | {"version": "1.0"} | fields
    return Round(work=work, system=system, figures=defaultdict(lambda: value), **fields)


def rounds_of(*tables):
    cells = {
        (row.work, column.system)
        for table in tables
        for row in table.rows
        for column in table.columns
        if column not in row.without
    }
    return [measured(*cell) for cell in sorted(cells)]


def changed(rounds, work, system, **fields):
    return [
        replace(each, **fields) if (each.work, each.system) == (work, system) else each
        for each in rounds
    ]


def compared(ours, theirs):
    values = {OTTLA: ours, KAFKA: theirs}
    return [measured(each.work, each.system, values[each.system]) for each in rounds_of(TABLE)]


@pytest.fixture
def root(tmp_path):
    (tmp_path / "docs").mkdir()
    for name in pages.PAGES:
        shutil.copy(ROOT / name, tmp_path / name)
    return tmp_path


def write(root, rounds):
    drawn = set()
    problems = pages.write(root, rounds, HERE, lambda own, _: drawn.update(e.work for e in own))
    return problems, drawn


def test_one_line_under_a_table_names_the_commit_the_versions_and_the_machine():
    assert TABLE.text(compared(3_000, 1), HERE).splitlines()[2:] == [
        "| rate | 3,000 | 1 |",
        "| time | 3,000 | 1 |",
        "",
        "Ottla 1.0 at commit `abc`, beside Apache Kafka 1.0. Machine: a server.",
    ]


def test_figure_is_the_median_and_range_of_the_rounds_without_doubts():
    rounds = [*compared(4, 1), *compared(5, 1), *compared(9, 1)]
    rounds.append(measured("waiting", OTTLA, 1, doubts=["busy"]))

    assert "| rate | 5† (4–9) | 1 |" in TABLE.text(rounds, HERE)  # noqa: RUF001


def test_summary_marks_the_winner_whoever_it_is():
    text = replace(TABLE, is_summary=True).text(compared(3, 1), HERE)

    assert "| rate | **3** | 1 |\n| time | 3 | **1** |" in text


def test_table_of_one_earlier_commit_can_be_written():
    assert "commit `abc`" in TABLE.text(rounds_of(TABLE), Origin("def", "a laptop"))


@pytest.mark.parametrize("system", [OTTLA, KAFKA])
@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"commit": "def"}, "is of another commit or machine"),
        ({"machine": "a laptop"}, "is of another commit or machine"),
        ({"commit": None}, "is of a modified checkout"),
        ({"doubts": ["busy"]}, "is unreliable, because busy"),
    ],
)
def test_one_flawed_figure_prevents_its_table(system, fields, reason):
    rounds = changed(rounds_of(TABLE), "lone", system, **fields)

    with pytest.raises(UnpublishableError, match=f"not written: lone on {system} {reason}$"):
        TABLE.text(rounds, HERE)


def test_one_missing_figure_prevents_its_table():
    with pytest.raises(UnpublishableError, match=f"not written: lone on {KAFKA} is missing$"):
        TABLE.text(rounds_of(TABLE)[1:], HERE)


def test_table_of_a_modified_checkout_is_not_written():
    rounds = [replace(each, commit=None) for each in rounds_of(TABLE)]

    with pytest.raises(UnpublishableError, match="modified checkout"):
        TABLE.text(rounds, Origin(None, HERE.machine))


def test_pages_have_a_place_for_every_table(root):
    problems, _ = write(root, rounds_of(*MANUAL))

    lines = sum((root / name).read_text().count("at commit `abc`") for name in pages.PAGES)
    assert (problems, lines) == ([], len(MANUAL) + 1)


def test_page_has_a_place_for_the_table_of_keys():
    page, text = (ROOT / "docs" / "benchmarks.md").read_text(), KEYS.text(rounds_of(KEYS), HERE)

    assert "Ottla 1.0 at commit `abc`, beside NATS" in with_block(page, KEYS.marker, text)


def test_table_that_is_not_written_names_the_piece_to_repeat(root):
    problems, _ = write(root, changed(rounds_of(*MANUAL), "secured-lone", KAFKA, doubts=["cold"]))

    assert [each.rpartition("; ")[2] for each in problems] == [
        "repeat with `make bench-manual ONLY=secured`"
    ]


def test_other_tables_are_written_if_one_is_not(root):
    write(root, changed(rounds_of(*MANUAL), "light", SYNCED_KAFKA, doubts=["busy"]))

    assert (root / "docs/benchmarks.md").read_text().count("at commit `abc`") == len(MANUAL) - 1


def test_plot_is_drawn_only_with_its_table(root):
    _, drawn = write(root, changed(rounds_of(*MANUAL), "24 brokers", OTTLA, doubts=["busy"]))

    assert drawn == {"disk-100ms, kafka", "link-200ms, kafka"}


def test_pieces_measure_exactly_the_scenarios_of_the_tables():
    measured_scenarios = [name for each in pieces.PIECES.values() for name in each.scenarios]

    assert sorted(measured_scenarios) == sorted({r.scenario for t in MANUAL for r in t.rows})


def test_first_four_pieces_fill_the_readme():
    needed = pieces.by_piece({row.scenario for row in README.rows})

    assert list(needed) == list(pieces.PIECES)[:4]


def test_no_published_figure_is_unreliable():
    assert [name for name in pages.PAGES if "‡" in (ROOT / name).read_text()] == []


def test_only_what_is_between_the_markers_is_replaced():
    page = with_block(f"above\n{BEGIN}\nold\n{END}\nbelow\n", "a", "new\n")

    assert page == f"above\n{BEGIN}\n\nnew\n\n{END}\nbelow\n"


@pytest.mark.parametrize("page", ["", BEGIN, END, END + BEGIN])
def test_page_with_broken_markers_is_rejected(page):
    with pytest.raises(BenchmarkError, match="the page needs"):
        with_block(page, "a", "new\n")


def test_plot_counts_time_from_the_onset():
    found = Round(work="", system=OTTLA, figures={"curve from s": -0.1}, curve=[5, 400, 300])

    assert degraded.due_times_s(found) == pytest.approx([-0.1, 0, 0.1])


@pytest.mark.parametrize(
    ("fields", "is_finished", "due"),
    [
        pytest.param({}, True, ["degraded"], id="finished"),
        pytest.param({}, False, ["degraded", "zones"], id="interrupted"),
        pytest.param({"commit": "def"}, True, ["degraded", "zones"], id="another commit"),
        pytest.param({"machine": "a laptop"}, True, ["degraded", "zones"], id="another machine"),
        pytest.param({"doubts": ["busy"]}, True, ["degraded", "zones"], id="unreliable"),
    ],
)
def test_piece_resumes_with_what_lacks_a_reliable_figure(tmp_path, fields, is_finished, due):
    results = Results(tmp_path / "hosts")
    for each in rounds_of(*(table for table in MANUAL if table.marker == "zones")):
        results.add("zones", replace(each, figures={}, **fields))
    results.mark("zones", is_finished=is_finished)

    assert pieces.due(tmp_path, HERE)["hosts"] == due


@pytest.mark.parametrize(
    ("program", "limit_s", "status"),
    [("exit(77)", 60, 77), ("__import__('signal').pause()", 0.1, 1)],
)
def test_piece_reports_its_status_within_its_time(tmp_path, program, limit_s, status):
    assert pieces.run([sys.executable, "-c", program], tmp_path, limit_s=limit_s) == status
