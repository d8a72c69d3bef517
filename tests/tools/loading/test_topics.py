"""A topic of JSON becomes a table, exactly once."""

from decimal import Decimal
from hashlib import sha256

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


def test_names_that_postgresql_cannot_have_are_shortened_and_get_a_hash(task):
    topic, long = "t" * 64, "é" * 40
    task.send(topic, {"xmin": 1, "": 2, "a\0": 3, long + "1": 4, long + "2": 5, "_key": 6}, b"k")
    table = "t" * 54 + "_" + sha256(topic.encode()).hexdigest()[:8]

    assert task.start().run().rows(table)[0][3:] == ("k", 1, 2, 3, 4, 5, 6)
    assert f"xmin_{sha256(b'xmin').hexdigest()[:8]} bigint" in task.columns(table)


def test_erasure_finds_a_field_under_the_name_of_its_column(task):
    for number in (1, 2):
        task.send("t", {"n": number, "xmin": number})
    task.start().run().erase("t", where="xmin=1")

    assert task.run().rows("t", "n") == [(2,)]


@pytest.mark.parametrize(
    ("key", "value"), [({"id": 1, "line": 2}, {"n": 2}), ({"id": 2}, {"id": 1, "n": 2})]
)
def test_other_key_of_a_compacted_topic_does_not_replace_a_row(task, key, value):
    task.create("stock", "compact")
    task.send("stock", {"n": 1}, {"id": 1})
    task.send("stock", value, key)

    assert (task.start().run().rows("stock"), [*task.letters("stock")]) == ([(1, 1)], [1])


def test_compacted_topic_is_loaded_again_if_tombstones_may_have_expired(task):
    task.create("stock", "compact")
    for number in (1, 2):
        task.send("stock", {"n": number}, {"id": number})
    task.start().run().logs["stock", 0][0] = None
    task.sql("""INSERT INTO stock VALUES (9, 9);
        UPDATE ottla.loads SET followed_at = now() - interval '2 days'""")

    assert task.start().run().rows("stock") == [(2, 2), (9, 9)]


@pytest.mark.parametrize("erases", [False, True])
def test_stopped_topic_is_loaded_again_if_tombstones_may_have_expired(task, erases):
    task.create("stock", "compact")
    for number in (1, 2):
        task.send("stock", {"n": number}, {"id": number})
    task.start().run().logs["stock", 0][0] = None
    task.sql("UPDATE ottla.loads SET problem = 'full', followed_at = now() - interval '2 days'")
    if erases:
        task.erase("stock", from_replicas=False, key={"id": 7})

    assert task.start().run().run().rows("stock") == [(2, 2)]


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


def test_records_that_were_fetched_from_a_deleted_topic_are_not_loaded_as_its_successors(task):
    task.sql("CREATE TABLE t (id int)")
    task.send("t", {"id": 1})
    task.start().run().positions["t", 0] = 0
    task.fetched["t", 0] = task.logs["t", 0]
    task.create("t")
    task.send("t", {"id": 2})
    task.sql("DROP TABLE t")

    assert task.run().rows("t", "id") == [(2,)]


def test_two_topics_do_not_share_a_table(task):
    task.send("a-b", {"id": 1})
    task.send("a.b", {"id": 2})

    assert "has filled table" in task.start(key=["id"]).run().problems()["a.b"]
