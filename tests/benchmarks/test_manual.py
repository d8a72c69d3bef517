"""The manual shows finished measurements of one commit, wins and losses alike, in 3,000 words."""

import re
import sys
from collections import defaultdict

import pytest

from benchmarks.load.tool import BenchmarkError
from benchmarks.manual import pieces
from benchmarks.manual.sections import README_ROWS, ROWS, filled_page, filled_readme
from benchmarks.peers import page
from benchmarks.peers.page import Heading
from benchmarks.peers.results import KAFKA, NATS, OTTLA, SYNCED_KAFKA, Round
from benchmarks.sharing import tables
from benchmarks.sharing.catalogue import NEIGHBOURS, neighbour_work, overload_work
from compat.installation import ROOT

PAGE = (ROOT / "docs" / "benchmarks.md").read_text()
README = (ROOT / "README.md").read_text()
WORDS_MAX = 3_000
KEYS_WORDS = 230
"""Its table and method, and a footnote."""

PIECE = """
import json, signal, sys
with open(sys.argv[-1] + "/start.jsonl", "w") as file:
    print(json.dumps(dict(work="start", system="Ottla", figures={}, commit="abc")), file=file)
"""


def measured(work, system, value=123, names=(), commit="abc", **fields):
    figures = defaultdict(lambda: value, dict.fromkeys(names, value))
    origin = {"version": "1.0", "date": "2026-01-02", "commit": commit}
    return Round(work=work, system=system, figures=figures, **origin, **fields)


def all_rounds():
    for heading, rows in ROWS.items():
        nats = [] if heading in (Heading.LATENCY, Heading.THROUGHPUT) else [NATS]
        for system in (OTTLA, KAFKA, SYNCED_KAFKA, *nats):
            yield from (measured(row.work, system) for row in rows * 2)
    names = ",".join(re.findall(r"--neighbours (\S+)", " ".join(pieces.PIECES.values()))).split(",")
    beside = ("p50", "end-to-end p99", "write / alone", "p99 / alone", "added CPU %", "own rate")
    for name in {*names, *(NEIGHBOURS[each].cluster.value for each in names)}:
        for probe, system in (("kafka", OTTLA), ("ottla", OTTLA), ("kafka", KAFKA)):
            yield measured(neighbour_work(name, probe), system, names=beside, doubts=["busy"])
    overloaded = [name for row in tables._OVERLOAD_ROWS.values() for name in row]
    yield from (measured(work, OTTLA, names=overloaded) for work in tables.OVERLOAD_WORKS)
    yield measured(overload_work("rollout"), KAFKA, names=overloaded)


@pytest.fixture(scope="module")
def full_page():
    text = filled_page(PAGE, list(all_rounds()))
    return page.with_report(text, page.KEYS, "word " * KEYS_WORDS)


def test_page_is_within_its_limit():
    assert len(PAGE.split()) <= WORDS_MAX


def test_page_is_within_its_limit_with_every_table(full_page):
    assert len(full_page.split()) <= WORDS_MAX


def test_full_page_has_each_section_once_and_in_order(full_page):
    headings = re.findall(r"(?m)^## (.*)", full_page)

    assert [each for each in headings if each in list(Heading)] == list(Heading)


def test_section_names_its_commit_and_a_different_machine():
    text = filled_page(PAGE, [measured("start", OTTLA, machine="a laptop")])

    assert "Commit `abc`, 2026-01-02, a laptop." in text


@pytest.mark.parametrize("fill", [filled_page, filled_readme])
def test_rounds_of_two_commits_are_rejected(fill):
    with pytest.raises(BenchmarkError, match="2 commits"):
        fill("", [measured("start", OTTLA), measured("idle", OTTLA, commit="def")])


def readme_with(**kafka):
    systems = ((OTTLA, 3, {}), (KAFKA, 1, kafka), (SYNCED_KAFKA, 2, {}))
    rounds = [measured(row.work, *each[:2], **each[2]) for row in README_ROWS for each in systems]
    return filled_readme(README, rounds)


@pytest.mark.parametrize("row", ["MB/s | **3** | 1 | 2 |", "latency, ms | 3 | **1** | 2 |"])
def test_readme_marks_the_winner_whoever_it_is(row):
    assert row in readme_with()


def test_readme_claims_no_win_over_a_cold_jvm():
    assert "MB/s | 3 | 1‡ | 2 |" in readme_with(doubts=["cold"])


def test_readme_needs_all_its_rows():
    with pytest.raises(BenchmarkError, match="first measure lone"):
        filled_readme(README, [measured("start", OTTLA)])


@pytest.mark.parametrize(
    ("ending", "commit", "limit_s", "status_and_rounds"),
    [
        pytest.param("", "abc", 60, (0, 1), id="finished"),
        pytest.param("sys.exit(77)", "abc", 60, (77, 0), id="a peer is missing"),
        pytest.param("", "def", 60, (1, 0), id="the checkout changed"),
        pytest.param("signal.pause()", "abc", 0.1, (1, 0), id="too slow"),
    ],
)
def test_only_finished_pieces_count(tmp_path, ending, commit, limit_s, status_and_rounds):
    command = [sys.executable, "-Sc", PIECE + ending]

    status = pieces.run(command, tmp_path / "failover", commit, limit_s=limit_s)

    assert (status, len(pieces.finished_rounds(tmp_path))) == status_and_rounds
