"""The copy of a captured table follows its migrations, in whatever order partitions are read."""

import random
from decimal import Decimal

import pytest

pytestmark = pytest.mark.slow  # needs PostgreSQL

USERS = ("1 id integer", "2 name text")


def test_table_is_created_with_the_types_and_the_key_of_its_source(task, captured):
    columns = ("1 a uuid", "2 id bigint", "3 total numeric(12,2)", "4 tags text[]", "5 x nowhere")
    captured(1, *columns, key=("id", "a")).write("0" * 32, 1, "1.50", ["t"], "x")

    assert task.run().columns("users") == (
        "a* uuid, id* bigint, total numeric(12,2), tags text[], x text"
    )
    assert task.rows("users", "id, total, tags") == [(1, Decimal("1.50"), ["t"])]


def test_empty_table_is_created_and_altered_by_its_description(task, captured):
    captured(1, *USERS).describe()
    task.run()
    captured(2, *USERS, "3 age smallint").describe()

    assert task.run().columns("users") == "id* integer, name text, age smallint"


def test_type_in_a_header_is_never_run_as_sql(task, captured):
    captured(1, "1 id integer", "2 name text); CREATE TABLE evil (x int").write(1, "ann")

    assert task.run().columns("users") == "id* integer, name text"


@pytest.mark.parametrize(
    ("columns", "definition", "row"),
    [
        ((*USERS, "3 age integer"), "id* integer, name text, age integer", (1, "7", None)),
        (("1 id integer",), "id* integer", (1,)),
        (("1 id integer", "2 nick text"), "id* integer, nick text", (1, "7")),
        (("1 id integer", "3 name text"), "id* integer, name text", (1, None)),
        (("1 id bigint", "2 name text"), "id* bigint, name text", (1, "7")),
        (("1 id integer", "2 name integer"), "id* integer, name integer", (1, 7)),
        (("1 id integer", "2 name uuid"), "id* integer, name uuid", (1, None)),
    ],
    ids=["added", "dropped", "renamed", "replaced", "wider", "converted", "not convertible"],
)
def test_table_is_altered_in_place(task, captured, columns, definition, row):
    captured(1, *USERS).write(1, "7")
    task.run()
    captured(2, *columns).describe()

    assert (task.run().columns("users"), task.rows("users")) == (definition, [row])


def test_columns_may_swap_their_names(task, captured):
    captured(1, "1 id integer", "2 a text", "3 b text").write(1, "a", "b")
    task.run()
    captured(2, "1 id integer", "2 b text", "3 a text").describe()

    assert task.run().rows("users", "a, b") == [("b", "a")]


def test_varchar_widens_without_a_new_version(task, captured):
    captured(1, "1 id integer", "2 name character varying(3)").write(1, "ann")
    task.run()
    captured(1, "1 id integer", "2 name character varying(9)").write(2, "beatrice")

    assert task.run().rows("users") == [(1, "ann"), (2, "beatrice")]


@pytest.mark.parametrize(
    ("before", "old", "after", "new"),
    [
        ("id integer", 7, "id text", "7"),
        ("id text", "7", "id integer", 7),
        ("id numeric(4,1)", "7.0", "id numeric(5,2)", "7.00"),
        ("id date", "2026-01-31Z", "id timestamp without time zone", "2026-01-31T00:00:00Z"),
        ("id integer", 7, "number integer", 7),
    ],
)
def test_tombstone_of_an_old_key_does_not_delete_the_row_under_its_new_key(
    task, captured, *, before, old, after, new
):
    captured(1, f"1 {before}").write(old)
    task.run()
    captured(2, f"1 {after}", key=(after.split()[0],)).write(new).delete(id=old)

    assert (len(task.run().rows("users")), task.problems()) == (1, {})


def test_row_from_the_middle_of_a_migration_is_skipped(task, captured):
    captured(2, *USERS).write("no number", "ann", is_superseded=True).write(1, "ann")

    assert task.run().rows("users") == [(1, "ann")]


def test_rows_of_an_earlier_release_are_loaded_by_the_description(task, captured):
    task.send("shop.public.users", {"id": 1, "former": "ann"}, {"id": 1})
    task.send("shop.public.users", {"id": 1, "name": "ann"}, {"id": 1})
    assert "has not described its table" in task.run().problems()["shop.public.users"]

    captured(1, *USERS).describe({0: 1})

    assert (task.run().rows("users"), task.problems()) == ([(1, "ann")], {})


def test_column_of_a_user_survives_migrations(task, captured):
    captured(1, *USERS).write(1, "ann")
    task.run().sql("ALTER TABLE users ADD note text DEFAULT 'mine'")
    captured(2, "1 id integer").write(1)

    assert task.run().rows("users") == [(1, "mine")]


def test_view_that_blocks_a_migration_stops_only_its_table_until_it_is_dropped(task, captured):
    captured(1, *USERS).write(1, "ann")
    task.run().sql("CREATE VIEW names AS SELECT name FROM users")
    captured(2, "1 id integer").write(1).write(2)
    captured(1, "1 id integer", name="orders").write(1)

    assert "view names depends on column name" in task.run().problems()["shop.public.users"]
    assert task.rows("orders") == [(1,)]

    task.sql("DROP VIEW names")

    assert (task.run().rows("users"), task.problems()) == ([(1,), (2,)], {})


def test_table_that_has_other_rows_is_left_alone(task, captured):
    task.sql("CREATE TABLE users (id int PRIMARY KEY); INSERT INTO users VALUES (1)")
    captured(1, *USERS).describe().delete(id=1)

    assert "already has rows" in task.run().problems()["shop.public.users"]
    assert task.rows("users") == [(1,)]


def test_table_is_loaded_again_if_tombstones_may_have_expired(task, captured):
    users = captured(1, *USERS).write(1, "ann").write(2, "bea")
    task.run().sql("UPDATE ottla.loads SET followed_at = now() - interval '25 hours'")
    task.logs[users.topic, 0][0] = task.logs[users.topic, 0][1]  # compaction has removed row 1

    assert task.start(connector="shop").run().rows("users") == [(2, "bea")]


def test_short_retention_of_tombstones_does_not_reload_a_table_that_is_followed(task, captured):
    users = captured(1, *USERS).write(1, "ann")
    task.topics[users.topic].delete_retention_ms = 0
    task.run().sql("UPDATE users SET name = 'kept'")

    assert task.run().rows("users") == [(1, "kept")]


@pytest.mark.parametrize("seed", range(8))
def test_copy_equals_its_source_after_random_migrations_and_from_the_start(task, captured, seed):
    chance = random.Random(seed)
    columns, rows = {1: ("id", "integer")}, {}

    def value(kind):
        return chance.randrange(100) if kind != "text" else chance.choice("abc")

    for version in range(1, 10):
        number = chance.choice([*columns, version + 1])
        unused = min({*"abcdefghijk"} - {name for name, _ in columns.values()})
        if number > 1:
            columns[number] = (unused, chance.choice(["integer", "bigint", "text"]))
            if chance.random() < 0.3:
                del columns[number]
        table = captured(version, *(f"{n} {name} {kind}" for n, (name, kind) in columns.items()))
        table.describe()
        for key in {*rows, chance.randrange(9), chance.randrange(9)}:
            rows[key] = (key, *(value(kind) for _, kind in [*columns.values()][1:]))
            table.write(*rows[key], partition=key % 2)
        del rows[gone := chance.choice([*rows])]
        table.delete(gone % 2, id=gone)
        if chance.random() < 0.4:
            task.start(connector="shop").run(chance.randint(1, 9))
    names = ", ".join(name for name, _ in columns.values())

    assert task.run().rows("users", names) == sorted(rows.values())
    assert task.columns("users").count(",") == len(columns) - 1

    task.sql("DROP TABLE users")

    assert task.run(chance.randint(3, 9)).rows("users") == sorted(rows.values())
