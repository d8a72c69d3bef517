"""A topic of JSON becomes a table, exactly once; a bad record stops only that table."""

from decimal import Decimal

import pytest

pytestmark = pytest.mark.slow  # needs PostgreSQL


def test_each_record_of_an_ordinary_topic_is_one_row_despite_restarts(task):
    task.send("page-views", {"url": "/"}, b"ann")
    task.start().run()
    task.send("page-views", {"url": "/"}, b"ann")

    assert task.start().run().rows("page_views", "_offset, _key, url") == [
        (0, "ann", "/"),
        (1, "ann", "/"),
    ]


@pytest.mark.parametrize(
    ("keys", "definition"),
    [((b"a", b"b"), "_key* text, n bigint"), (({"id": 1}, {"id": 2}), "id* bigint, n bigint")],
)
def test_compacted_topic_has_one_row_per_key(task, keys, definition):
    task.create("stock", "compact")
    for key, value in ((0, {"n": 1}), (1, {"n": 2}), (0, {"n": 3}), (1, None)):
        task.send("stock", value, keys[key])

    assert (task.start().run().columns("stock"), task.rows("stock", "n")) == (definition, [(3,)])


def test_chosen_key_identifies_rows_and_each_record_is_a_whole_row(task):
    task.send("orders", {"id": 1, "note": "first"})
    task.send("orders", {"id": 2})
    task.start(key=["id"], schema="other").run()
    task.send("orders", {"id": 1})
    task.send("orders", None, b"2")

    assert task.run().rows("other.orders") == [(1, None)]


def test_columns_are_added_and_widened_without_rounding(task):
    task.send("t", {"id": 1, "n": 1})
    task.start(key=["id"]).run()
    task.send("t", b'{"id": 2, "n": 0.12345678901234567891, "more": {"a": [1]}}')

    assert task.run().rows("t") == [
        (1, 1, None),
        (2, Decimal("0.12345678901234567891"), {"a": [1]}),
    ]


def test_declared_types_are_used(task):
    header = {"ottla.types": b'{"at":"timestamptz","sum":"decimal(8,2)","days":["date"]}'}
    task.send("t", {"id": 1, "at": "2026-01-31T00:00:00Z"}, headers=header)

    assert task.start(key=["id"]).run().columns("t") == (
        "id* bigint, at timestamp with time zone, sum numeric(8,2), days date[]"
    )


@pytest.mark.parametrize(
    ("bad", "reason"),
    [
        ({"id": 2, "name": "a\0b"}, "cannot be converted to text"),
        ({"id": "two"}, "invalid input syntax for type bigint"),
        ({"name": "nobody"}, "null value in column"),
        ({"id": 2, "n" * 64: 1}, "is not a name"),
        (b"\xff", "is not JSON"),
        (b'{"id": 2, "a": ' + b"[" * 100_000, "it is nested too deeply"),
    ],
    ids=["NUL", "type", "no key", "long name", "binary", "deep"],
)
def test_bad_record_stops_only_its_table_until_the_statement_skips_it(task, bad, reason):
    for value in ({"id": 1, "name": "ann"}, bad, {"id": 3}):
        task.send("t", value)
    task.send("others", {"id": 1})

    problem = task.start(key=["id"]).run().problems()["t"]

    assert "the record at offset 1 of partition 0 was rejected" in problem
    assert reason in problem
    assert (task.rows("t", "id"), task.rows("others")) == ([(1,)], [(1,)])

    task.sql(problem.partition("in the destination: ")[2])

    assert (task.run().rows("t", "id"), task.problems()) == ([(1,), (3,)], {})


def test_loading_continues_when_the_table_accepts_the_record(task):
    task.sql("CREATE TABLE t (id int PRIMARY KEY, name varchar(1))")
    task.send("t", {"id": 1, "name": "ann"})
    assert "value too long" in task.start().run().problems()["t"]

    task.sql("ALTER TABLE t ALTER name TYPE text")

    assert (task.run().rows("t"), task.problems()) == ([(1, "ann")], {})


def test_loader_continues_from_the_offsets_of_a_destination_that_went_back(task):
    task.send("t", {"id": 1})
    task.start(key=["id"]).run()
    task.sql("""DELETE FROM t; UPDATE ottla.loads SET offsets = '{}';
        SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity
        WHERE application_name = 'ottla-loader'""")
    task.send("t", {"id": 2})

    assert task.run().rows("t") == [(1,), (2,)]


def test_topic_that_was_created_again_is_not_continued_at_the_old_offsets(task):
    task.send("t", {"id": 1})
    task.start(key=["id"]).run().create("t")
    task.send("t", {"id": 2})
    assert "rename or drop table" in task.run().problems()["t"]

    task.sql("ALTER TABLE t RENAME TO former")

    assert (task.run().rows("t"), task.problems()) == ([(2,)], {})


def test_two_topics_do_not_share_a_table(task):
    task.send("a-b", {"id": 1})
    task.send("a.b", {"id": 2})

    assert "has filled table" in task.start(key=["id"]).run().problems()["a.b"]
