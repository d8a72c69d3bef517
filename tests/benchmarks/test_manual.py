"""The manual shows finished and reliable measurements, wins and losses alike, with commits."""

import random
import re
import sys
from collections import defaultdict

import pytest

from benchmarks.hosts import degraded
from benchmarks.load.tool import BenchmarkError
from benchmarks.manual import pieces
from benchmarks.manual.rows import README_ROWS, ROWS
from benchmarks.manual.sections import filled_page, filled_readme
from benchmarks.peers.page import Heading
from benchmarks.peers.results import KAFKA, NATS, OTTLA, SYNCED_KAFKA, Results, Round
from benchmarks.sharing import tables
from benchmarks.sharing.catalogue import NEIGHBOURS, neighbour_work, overload_work
from compat.installation import ROOT

PAGE = (ROOT / "docs" / "benchmarks.md").read_text()
README = (ROOT / "README.md").read_text()
EMPTY_PAGE = "Measured on a server, beside version 1.0.\n"
EMPTY_README = "<!-- begin: performance --><!-- end: performance -->"
COMPARED = (OTTLA, KAFKA, SYNCED_KAFKA)
BULK = "three produce 1000"


def measured(work, system, value=123, names=(), commit="abc", **fields):
    figures = defaultdict(lambda: value, dict.fromkeys(names, value))
    return Round(work=work, system=system, figures=figures, commit=commit, **fields)


def compared(work, *values, doubted=(), commit="abc"):
    return [
        measured(work, system, value, commit=commit, doubts=["busy"] * (system in doubted))
        for system, value in zip(COMPARED, values, strict=True)
    ]


def readme_of(*runs):
    text = EMPTY_PAGE
    for rounds in runs:
        text = filled_page(text, rounds)
    return filled_readme(EMPTY_README, text)


def all_rounds():
    for heading, rows in ROWS.items():
        nats = [NATS] if heading in (Heading.BULK, Heading.QUEUES, Heading.OPERATION) else []
        for system in (*COMPARED, *nats):
            yield from (measured(row.work, system) for row in rows)
    arguments = " ".join(each.arguments for each in pieces.PIECES.values())
    names = ",".join(re.findall(r"--neighbours (\S+)", arguments)).split(",")
    beside = ("p50", "end-to-end p99", "write / alone", "p99 / alone", "added CPU %", "own rate")
    for name in {*names, *(NEIGHBOURS[each].cluster.value for each in names)}:
        for probe, system in (("kafka", OTTLA), ("ottla", OTTLA), ("kafka", KAFKA)):
            yield measured(neighbour_work(name, probe), system, names=beside)
    overloaded = [name for row in tables._OVERLOAD_ROWS.values() for name in row]
    yield from (measured(work, OTTLA, names=overloaded) for work in tables.OVERLOAD_WORKS)
    yield measured(overload_work("rollout"), KAFKA, names=overloaded)


def test_page_is_what_the_generator_writes():
    assert filled_page(PAGE, []) == PAGE


def test_readme_repeats_the_page():
    assert filled_readme(README, PAGE) == README


def test_no_published_figure_is_unreliable():
    assert "‡" not in PAGE + README


def test_full_page_has_each_section_once_and_in_order():
    headings = re.findall(r"(?m)^## (.*)", filled_page(PAGE, list(all_rounds())))

    assert [each for each in headings if each in list(Heading)] == list(Heading)


def test_readme_can_have_all_its_rows():
    lines = readme_of(list(all_rounds())).splitlines()

    titles = [line.split("|")[1].strip() for line in lines if line.startswith("|")]
    assert titles[2:] == [row.title for row in README_ROWS]


@pytest.mark.parametrize("seed", range(5))
def test_every_row_shows_its_last_reliable_run_and_that_commit(seed):
    chance, text, last = random.Random(seed), EMPTY_PAGE, {}
    works = sorted({row.work for rows in ROWS.values() for row in rows})
    for run in range(1, 7):
        rounds = []
        for work in chance.sample(works, 8):
            doubted = chance.choice([(), (), [OTTLA], [KAFKA]])
            rounds += compared(work, run, run, run, doubted=doubted, commit=f"c{run}")
            last |= {} if doubted else {work: run}
        text = filled_page(text, rounds)

    shown = [line for line in text.splitlines() if re.search(r"`c\d` \|$", line)]
    rows = [row for heading in Heading for row in ROWS.get(heading, ()) if row.work in last]
    assert shown == [
        "| {0} | {1} | {1} | {1} | `c{1}` |".format(row.title, last[row.work]) for row in rows
    ]


def test_row_that_the_generator_lacks_is_not_dropped_silently():
    with pytest.raises(BenchmarkError, match='lacks "take-over, s"'):
        filled_page(PAGE.replace("| fail-over, s", "| take-over, s"), [])


def test_row_names_a_machine_and_a_version_that_the_introduction_lacks():
    usual = measured("start", OTTLA, machine="a server", version="0.9")
    other = measured("start", KAFKA, machine="a laptop", version="2.0")

    assert "| `abc`, Apache Kafka 2.0, a laptop |" in filled_page(EMPTY_PAGE, [usual, other])


@pytest.mark.parametrize(("commit", "reason"), [("def", "2 commits"), (None, "modified checkout")])
def test_row_is_of_one_commit(commit, reason):
    with pytest.raises(BenchmarkError, match=reason):
        filled_page(PAGE, [measured("start", OTTLA), measured("start", KAFKA, commit=commit)])


@pytest.mark.parametrize(
    ("work", "row"), [(BULK, "MB/s | **3,000** | 1 | 2 |"), ("lone", "ms | 3,000 | **1** | 2 |")]
)
def test_readme_marks_the_winner_whoever_it_is(work, row):
    assert row in readme_of(compared(work, 3_000, 1, 2))


def test_readme_has_the_median_of_the_rounds_without_doubts():
    runs = [compared(BULK, rate, 1, 2) for rate in (4, 5, 9)] + [
        compared(BULK, 1, 1, 1, doubted=COMPARED)
    ]

    assert "MB/s | **5** | 1 | 2 |" in readme_of([each for run in runs for each in run])


@pytest.mark.parametrize("doubted", [OTTLA, KAFKA])
def test_unreliable_win_is_left_out(doubted):
    assert "MB/s" not in readme_of(compared(BULK, 3, 1, 2, doubted=[doubted]))


@pytest.mark.parametrize("doubted", COMPARED)
def test_unreliable_loss_must_be_measured_again(doubted):
    with pytest.raises(BenchmarkError, match=f"{BULK} is an unreliable loss"):
        readme_of(compared(BULK, 1, 3, 2, doubted=[doubted]))


def test_unreliable_run_leaves_the_earlier_loss():
    runs = compared(BULK, 1, 3, 2), compared(BULK, 4, 6, 5, doubted=[KAFKA])

    assert "MB/s | 1 | **3** | 2 |" in readme_of(*runs)


def test_loss_is_published_without_the_unreliable_figure_of_a_slower_system():
    assert "MB/s | 2 | **3** |\n" in readme_of(compared(BULK, 2, 3, 1, doubted=[SYNCED_KAFKA]))


def test_section_with_an_unreliable_figure_stays_as_it_is():
    doubted = measured(overload_work("rollout"), OTTLA, names=["jobs/s"], doubts=["busy"])

    assert filled_page(PAGE, [doubted]) == PAGE


def test_plot_counts_time_from_the_onset():
    found = Round(work="", system=OTTLA, figures={"curve from s": -0.1}, curve=[5, 400, 300])

    assert degraded.due_times_s(found) == pytest.approx([-0.1, 0, 0.1])


@pytest.mark.parametrize(
    ("fields", "is_finished", "due_and_rounds"),
    [
        pytest.param({}, True, (["zones"], 1), id="finished"),
        pytest.param({}, False, (["degraded", "zones"], 0), id="interrupted"),
        pytest.param({"commit": "def"}, True, (["degraded", "zones"], 1), id="another commit"),
        pytest.param({"doubts": ["busy"]}, True, (["degraded", "zones"], 1), id="unreliable"),
    ],
)
def test_piece_resumes_with_what_lacks_a_reliable_figure(
    tmp_path, fields, is_finished, due_and_rounds
):
    results = Results(tmp_path / "hosts")
    results.add(
        "degraded, a work", Round(work="", system=OTTLA, figures={}, **{"commit": "abc"} | fields)
    )
    results.mark("degraded", is_finished=is_finished)

    found = pieces.due(tmp_path, "hosts", "abc"), len(pieces.finished_rounds(tmp_path))

    assert found == due_and_rounds


@pytest.mark.parametrize(
    ("program", "limit_s", "status"),
    [("exit(77)", 60, 77), ("__import__('signal').pause()", 0.1, 1)],
)
def test_piece_reports_its_status_within_its_time(tmp_path, program, limit_s, status):
    assert pieces.run([sys.executable, "-c", program], tmp_path, limit_s=limit_s) == status
