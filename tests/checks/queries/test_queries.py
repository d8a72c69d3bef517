"""A sample of the generated queries is answered rightly, and the judge detects wrong answers."""

import pyarrow as pa
import pytest

from ottla.testing.cluster_processes import ClusterProcesses
from ottla.testing.forked_brokers import launch
from tests.checks.queries.answering import answer
from tests.checks.queries.clauses import Query
from tests.checks.queries.judge import (
    DIFFERENT,
    DOUBTED,
    NO_REMEDY,
    REFUSED,
    RIGHT,
    Answer,
    Case,
    Judge,
    change,
)
from tests.checks.queries.sources import TABLES
from tests.tables.topics import Topics


@pytest.fixture(scope="module")
def judge():
    return Judge(seed=1)


@pytest.fixture(scope="module")
def bootstrap(judge):
    with ClusterProcesses(size=1, launcher=launch) as cluster:
        with Topics(cluster.bootstrap) as topics:
            for table in TABLES:
                topics.new(judge.source.records(table), name=table)
        yield cluster.bootstrap


@pytest.mark.extended
@pytest.mark.integration
@pytest.mark.parametrize("number", range(24))
def test_answer_is_that_of_duckdb_on_the_source(judge, bootstrap, number):
    case, is_typed = judge.case(number), number % 6 == 5

    found = Answer(**answer(bootstrap, case.query.text, is_typed))

    verdict, reason = judge.verdict(case, found, is_typed=is_typed)
    assert verdict in {RIGHT, DOUBTED}, f"{case.query.text}: {reason}"


UNCLEAR = "column version is text; cast it"
SPELLINGS = "in column price, '9.50' and '9.5' are equal as values; specify its type"


def case_of(text, values):
    rows = [[each] for each in values]
    return Case(0, Query(text, [], "order by" in text), rows, [rows])


def answer_of(values):
    return Answer(0, pa.table({"x": values}))


@pytest.mark.parametrize(
    ("text", "found", "is_typed", "verdict"),
    [
        ("select price", answer_of(["10.00", "9.50"]), False, RIGHT),
        ("select price", answer_of(["10.00", "9.50"]), True, DIFFERENT),
        ("select price order by 1", answer_of([10, 9.5]), True, DIFFERENT),
        ("select version", answer_of([9.5]), True, DIFFERENT),
        ("select price", Answer(0, failure=UNCLEAR), True, REFUSED),
        ("select version", Answer(0, failure=UNCLEAR), True, DOUBTED),
        ("select version", Answer(0, failure=f"{UNCLEAR}\n{SPELLINGS}"), True, REFUSED),
        ("select price = ratio", Answer(0, failure=SPELLINGS), False, DOUBTED),
        ("select price", Answer(0, failure=SPELLINGS), False, REFUSED),
        ("select price", Answer(0, failure="it is text; cast it"), True, REFUSED),
        ("select price", Answer(0, failure="Binder Error"), True, NO_REMEDY),
    ],
)
def test_verdict_depends_on_values_order_and_doubts(judge, text, found, is_typed, verdict):
    assert judge.verdict(case_of(text, [9.5, 10.0]), found, is_typed=is_typed)[0] == verdict


@pytest.mark.parametrize("after", [["9.5"], [9.5]])
def test_other_spelling_or_type_than_the_base_is_a_change(after):
    assert change(case_of("select price", [9.5]), answer_of(["9.50"]), answer_of(after))
