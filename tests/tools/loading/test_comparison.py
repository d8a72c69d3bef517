"""A comparison names exactly the rows that differ, and none that the copy only lags behind in."""

from random import Random

import pytest

from ottla.common.postgresql.shapes import Field, Shape
from ottla.common.record.captured_tables import ROW_ID
from ottla.tools.loading import destination
from ottla.tools.loading.comparison import Comparison

pytestmark = pytest.mark.slow  # needs PostgreSQL

TYPES = {"id": "integer", "part": "text", "at": "timestamp with time zone", "note": "text"}
SYNC = "DELETE FROM other.t; INSERT INTO other.t SELECT id, part::text, at, note FROM public.t"


@pytest.fixture
def comparison(task):
    """The source's ``part`` is an enum, and the sessions have different settings."""
    task.sql(f"""CREATE SCHEMA other; CREATE TYPE part AS ENUM ('z', 'a');
        CREATE TABLE public.t (id int, part part, at timestamptz, note text);
        CREATE TABLE other.t (id int, part text, at timestamptz, note text);
        INSERT INTO public.t SELECT n, 'z', now(), n FROM generate_series(1, 500) n; {SYNC}""")
    first, second = (destination.connect({"conninfo": task.address}) for _ in range(2))
    with first, second:
        second.execute("SET TimeZone = 'Asia/Kolkata'; SET DateStyle = German")

        def made(catch_up=lambda: None, key=("id", "part"), **more):
            columns = tuple(Field(n, *each) for n, each in enumerate(TYPES.items(), 1))
            shape = Shape(schema="public", name="t", columns=columns, key=key, **more)
            return Comparison(first, second, "other.t", shape, catch_up)

        yield made


def found(outcome):
    return {(each.kind, each.key.get("id")) for each in outcome.differences}


@pytest.mark.parametrize("seed", range(3))
def test_rows_that_differ_are_those_that_were_changed_in_the_copy(task, comparison, seed):
    changed, null, missing, extra = Random(seed).sample(range(1, 501), 4)
    task.sql(f"""UPDATE other.t SET at = at + interval '1 microsecond' WHERE id = {changed};
        UPDATE other.t SET note = NULL WHERE id = {null}; DELETE FROM other.t WHERE id = {missing};
        INSERT INTO other.t VALUES ({extra}, 'no label')""")

    outcome = comparison().run()

    kinds = {changed: "changed", null: "changed", missing: "missing", extra: "extra"}
    assert (outcome.rows, found(outcome)) == (500, {(x, str(n)) for n, x in kinds.items()})


def test_rows_that_the_copy_catches_up_with_are_equal(task, comparison):
    task.sql("""UPDATE public.t SET note = '' WHERE id = 1; DELETE FROM public.t WHERE id = 2;
        INSERT INTO public.t VALUES (0, 'a')""")

    assert not comparison(lambda: task.sql(SYNC)).run().differences


def test_row_that_keeps_changing_is_not_taken_for_wrong(task, comparison):
    write = "UPDATE public.t SET note = note || '.' WHERE id = 1"
    task.sql(write)

    outcome = comparison(lambda: task.sql(f"{write}; {SYNC}; {write}")).run()

    assert (outcome.differences, outcome.undecided) == ([], 1)


def test_masked_column_is_not_compared(task, comparison):
    task.sql("UPDATE other.t SET note = '***'")

    assert not comparison(masked=("note",)).run().differences


def test_equal_rows_of_a_table_without_a_key_are_counted(task, comparison):
    task.sql("INSERT INTO public.t SELECT * FROM public.t WHERE id = 7")

    assert found(comparison(key=(ROW_ID,)).run()) == {("missing", None)}


def test_copy_of_a_dropped_table_must_be_empty(task, comparison):
    task.sql("DROP TABLE public.t; DELETE FROM other.t WHERE id > 1")

    assert found(comparison().run()) == {("extra", "1")}


def test_only_extra_rows_are_deleted(task, comparison):
    task.sql("INSERT INTO other.t VALUES (0, 'a'); UPDATE other.t SET note = '' WHERE id = 1")
    compared = comparison()
    compared.run()

    compared.delete_extra_rows()

    assert found(compared.run()) == {("changed", "1")}
