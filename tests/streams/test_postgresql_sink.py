"""A table is as its topic says, however often records are delivered."""

import sys
from contextlib import closing
from pathlib import Path

import pytest

pytestmark = pytest.mark.streams
pytest.importorskip("quixstreams")
pytest.importorskip("psycopg")

from ottla.streams.patient_sink import RefusedError  # noqa: E402
from ottla.streams.postgresql import NoPrimaryKeyError, PostgreSQLSink  # noqa: E402

sys.path.append(str(Path(__file__).parents[2] / "examples" / "cdc"))
from database import NotAvailableError, postgres  # noqa: E402

ANN = {"id": 1, "name": "ann", "born": "1990-02-03", "tags": ["a"]}


@pytest.fixture(scope="module")
def server():
    try:
        with postgres() as database:
            yield database
    except NotAvailableError as error:
        pytest.skip(str(error))


@pytest.fixture
def table(server):
    server.run("""
        DROP TABLE IF EXISTS people;
        CREATE TABLE people (id int PRIMARY KEY, name text, born date, tags jsonb DEFAULT '[]')""")
    return server


def deliver(database, *records, table="people", first_offset=0, **options):
    """Have a program deliver keys and values, or values alone."""
    with closing(PostgreSQLSink(database.address, table, **options)) as sink:
        for offset, record in enumerate(records, first_offset):
            key, value = record if isinstance(record, tuple) else (None, record)
            sink.add(value, key, 1, [], "t", 0, offset)
        sink.flush()


def rows(table):
    return table.run("SELECT * FROM people ORDER BY id").splitlines()


def test_a_record_that_is_delivered_by_two_programs_is_one_row(table):
    for _ in range(2):
        deliver(table, ANN, {**ANN, "id": 2, "name": None})
    assert rows(table) == ['1|ann|1990-02-03|["a"]', '2||1990-02-03|["a"]']


def test_a_later_record_changes_the_row_and_leaves_alone_what_it_does_not_name(table):
    deliver(table, ANN, table="public.people")
    deliver(table, {"id": 1, "name": "bea"}, {"id": 1, "tags": []}, first_offset=1)
    assert rows(table) == ["1|bea|1990-02-03|[]"]


def test_a_record_without_a_value_deletes_the_row_of_its_key(table):
    deliver(table, ANN, {"id": 2}, ({"id": 1}, None), ({"id": 2}, None), {"id": 2, "name": "new"})
    assert rows(table) == ["2|new||[]"]


@pytest.mark.parametrize("value", [{"id": "one"}, {"id": None}, {"name": "nobody"}, [1], "text"])
def test_a_record_that_is_no_row_is_refused_alone(table, value):
    refused = []
    put_aside = lambda record, _: refused.append(record.offset)  # noqa: E731
    deliver(table, {"id": 1}, value, {"id": 3}, on_refused=put_aside)
    assert [row[0] for row in rows(table)] == ["1", "3"]
    assert refused == [1]


def test_without_somewhere_to_put_it_a_refused_record_ends_the_program(table):
    with pytest.raises(RefusedError, match="primary key"):
        deliver(table, {"name": "nobody"})


def test_a_table_without_a_primary_key_is_not_written_to(table):
    table.run("ALTER TABLE people DROP CONSTRAINT people_pkey")
    with pytest.raises(NoPrimaryKeyError):
        deliver(table, ANN)
