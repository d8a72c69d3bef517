"""Queries and imports recognise the same numbers, times and booleans in text."""

import random
import re
from functools import partial

import pyarrow as pa
import pytest

from ottla.cli.failure import CommandError
from ottla.cli.records.cells import CellFormat, Cells
from ottla.cli.records.csv_types import CsvTypes
from ottla.tables.evidence import Evidence

SPELLINGS = [
    ["7", "950", "0", "-12", "12000"],
    ["17.1", "17.10", "9.5", "0.125", "12E3", "1234.567"],
    ["1.200", "12.500", "950"],
    ["1.234", "-12.345", "7"],
    ["true", "false", "TRUE"],
    ["2026-01-31", "2025-12-01"],
    ["2026-01-31T12:00:00Z", "2026-01-31T13:00:00+01:00"],
    ["10:30", "10:30:00", "23:59:59.5"],
]
STRANGERS = ["", "NA", "n/a", r"\N", "-", "007", "few", "9,50", "12 000,00", "$5", "2.5"]
REGIONAL = [
    "12 000,00", "12\xa0000,00", "1'234.50", "1.200.000", "12,34,567.00", "1234567,89", "(1,200)",
    "120,00-", "1,5E+03", "12,50 €", "CHF 1'200", "-$5", "02-Feb-2026", "2 February 2026",
    "2. März 2026", "Feb 2, 2026", "February 2nd, 2026", "02FEB2026", "Feb-26", "31.12.25",
    "31-12-25", "2026.01.31", "31.12.2025, 10:30", "1/31/2026 10:30 PM", "2026-01-31 10:30 PM",
    "Mon, 02 Feb 2026 10:30:00 GMT", "02/Feb/2026:10:30:00 +0100", "10:30 PM", "9:05am", "10h30",
]  # fmt: skip


def evidence_of(texts, told=None):
    evidence = Evidence(told)
    evidence.watch_spellings()
    for text in texts:  # what one value shows must last
        evidence.add(pa.array([text]), str)
    return evidence


DOUBT = "doubt"


def verdict_of_query(texts):
    evidence = evidence_of(texts)
    has_two_spellings = evidence.is_undeclared_number and evidence.two_spellings
    if evidence.type is None:
        return DOUBT if evidence.obstacle else "text"
    return DOUBT if evidence.assumptions or has_two_spellings else evidence.type.family


def verdict_of_import(texts):
    spelling = CellFormat(is_typed=True, texts=("id",))  # which declares the times
    found = CsvTypes(spelling)
    observe = partial(found.observe, "a.csv", converter=Cells(spelling, {}, delimiter=","))
    for line, text in enumerate(texts):
        observe(line, {"id": "", "x": text})
    try:
        found.columns()
    except CommandError:
        return DOUBT
    return re.search(r"x \((\w+)\)", " ".join(found.notes()))[1].replace("timestamptz", "date")


@pytest.mark.extended
def test_query_and_import_give_generated_columns_the_same_verdict():
    draw, kinds = random.Random(1), set()
    for _ in range(80):
        texts = draw.choices(draw.choice(SPELLINGS), k=3) + draw.sample(
            STRANGERS, draw.randrange(2)
        )
        draw.shuffle(texts)

        verdict = verdict_of_query(texts)

        # An import sends a column that is not numbers as it is, and a query may have to sort it.
        other = verdict_of_import(texts)
        assert verdict == other or {verdict, other} == {DOUBT, "text"}, texts
        kinds.add(verdict)
    assert kinds == {"boolean", "date", "number", "time", DOUBT}


@pytest.mark.parametrize(
    ("texts", "verdict"),
    [
        (["1.200", "950"], DOUBT),
        (["1.200", "950", "2.5"], "number"),
        (["1.200", "950", "0.125"], "number"),
        (["1.200", "12.500"], DOUBT),
        (["1.234", "950"], DOUBT),
        (["99", "NA"], "number"),
        (["99", "-"], DOUBT),
        (["NA"], "text"),
    ],
)
def test_point_and_missing_value_are_judged_by_the_whole_column(texts, verdict):
    assert verdict_of_query(texts) == verdict_of_import(texts) == verdict


def test_many_layouts_of_text_do_not_hide_the_numbers_among_them():
    evidence = Evidence()

    evidence.add(pa.array([*map(str, range(300)), *("x" * n for n in range(1, 200))]), str)

    assert evidence.obstacle == "'x' (300) is not a number"


def test_specified_type_settles_the_point():
    evidence = evidence_of(["1.200", "950"], told="double")

    assert (evidence.type.name, evidence.assumptions) == ("double", {})


@pytest.mark.parametrize("text", REGIONAL)
def test_regional_format_stays_text_with_the_reason(text):
    assert evidence_of([text]).obstacle == f"{text!r} (0) is not in a standard format"
