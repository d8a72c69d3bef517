"""A loader removes exactly the rows of erased records, and confirms an erasure only then."""

import re
from contextlib import contextmanager

import pytest

pytestmark = pytest.mark.slow  # needs PostgreSQL

ORDERS = ("1 id integer", "2 customer text")
SELECTIONS = {
    "key": {"key": {"id": 2}},
    "typed key": {"key": b"2"},
    "field": {"where": "customer=bea"},
    "field of the key": {"where": "id=2"},
    "times": {"from_ms": 2000, "until_ms": 3000},
    "offsets": {"offsets": range(1, 2)},
}
KINDS = ["captured", "compacted", "--key", "events", "own events"]


class Orders:
    """A topic of one kind, whose table is ``orders``."""

    def __init__(self, task, captured, kind):
        self.task, self.kind, self.topic = task, kind, "orders"
        self.options = {"key": ["id"]} if kind == "--key" else {}
        if kind == "captured":
            self.source = captured(1, *ORDERS, name="orders").describe()
            self.topic, self.options = self.source.topic, {"connector": "shop"}
        else:
            task.create("orders", "compact" if kind == "compacted" else "delete")
        if kind == "own events":
            task.sql(
                "CREATE TABLE orders (_partition int, _offset int, "
                "PRIMARY KEY (_partition, _offset))"
            )
        self.restart()
        for number, name in enumerate(("ann", "bea", "cy"), 1):
            self.write(number, name, at_ms=1000 * number)

    def restart(self):
        return self.task.start(**self.options)

    def write(self, number, name, at_ms=9000):
        if self.kind == "captured":
            self.source.write(number, name, at_ms=at_ms)
        else:
            self.task.send("orders", {"id": number, "customer": name}, {"id": number}, at_ms=at_ms)

    def erase(self, **selection):
        self.task.erase(self.topic, **selection)

    def loaded(self):
        return [name for (name,) in self.task.run().rows("orders", "customer")]


@pytest.fixture
def orders(task, captured):
    return lambda kind="captured": Orders(task, captured, kind)


@contextmanager
def restored_afterwards(task):
    tables = ("orders", "ottla.loads", "ottla.origins")
    for number, table in enumerate(tables):
        task.sql(f"CREATE TEMPORARY TABLE dump_{number} AS TABLE {table}")
    yield
    for number, table in enumerate(tables):
        task.sql(f"TRUNCATE {table}; INSERT INTO {table} TABLE dump_{number}")


def as_of_0_8_0(task):
    task.stop()
    task.sql("""DROP TABLE ottla.origins, ottla.loaders, ottla.dead_letters;
        ALTER TABLE ottla.loads DROP table_id, DROP created_ms, DROP untracked, DROP cluster_id,
        DROP erasures_applied, DROP has_erasures, DROP is_copying, DROP excess_failures,
        DROP is_resumed""")
    task.cluster.copies.clear()


@pytest.mark.parametrize("selection", SELECTIONS.values(), ids=SELECTIONS)
@pytest.mark.parametrize("kind", KINDS)
def test_row_goes_although_the_topic_no_longer_has_its_record(task, orders, kind, selection):
    source = orders(kind)
    source.loaded()
    source.erase(**selection)
    assert task.cluster.holders() == ["load"]

    assert (source.loaded(), task.cluster.holders()) == (["ann", "cy"], [])
    assert len(task.rows("ottla.origins")) == (0 if kind == "events" else 2)


@pytest.mark.parametrize("selection", SELECTIONS.values(), ids=SELECTIONS)
@pytest.mark.parametrize("kind", KINDS)
def test_row_that_was_written_after_the_erasure_stays(task, orders, kind, selection):
    source = orders(kind)
    source.loaded()
    task.cluster.is_available = False
    source.erase(**selection)
    source.write(2, "bea", at_ms=2000)
    source.loaded()
    task.cluster.is_available = True
    task.run()

    assert (source.loaded(), task.cluster.holders()) == (["ann", "bea", "cy"], [])


@pytest.mark.parametrize("selection", [it for n, it in SELECTIONS.items() if n != "typed key"])
@pytest.mark.parametrize("kind", ["captured", "events"])
def test_erased_record_that_the_replicas_still_have_is_not_loaded(orders, kind, selection):
    source = orders(kind)
    source.erase(from_replicas=False, **selection)

    assert source.loaded() == ["ann", "cy"]


def test_record_that_has_reused_an_erased_offset_is_loaded(task, orders):
    source = orders("events")
    source.erase(from_replicas=False, offsets=range(3))
    task.cluster.epoch_ends["orders", 0, 0] = 2

    assert source.loaded() == ["cy"]


def test_restored_destination_loses_the_row_again(task, orders):
    source = orders()
    source.loaded()
    with restored_afterwards(task):
        source.erase(key={"id": 2})
        source.loaded()

    assert source.loaded() == ["ann", "cy"]


def test_count_of_another_cluster_means_nothing(task, orders):
    source = orders()
    task.cluster.erase("other", task.topic_ids[source.topic], [0], is_compacted=False, key=b"1")
    source.loaded()
    task.cluster.id, task.cluster.erasures = "second", []
    source.erase(key={"id": 2})

    assert source.loaded() == ["ann", "cy"]


def test_row_goes_by_the_key_of_its_record_and_not_by_its_own(task):
    task.start(key=["id"])
    task.send("orders", {"id": 7}, key=b"1")
    task.send("orders", {"id": 1}, key=b"7")
    task.send("orders", {"id": 2})
    task.run().erase("orders", key=b"7")

    assert task.run().rows("orders") == [(2,), (7,)]


@pytest.mark.parametrize(
    ("selection", "left"), [({"key": {"id": 2}}, ["ann", "cy"]), ({"offsets": range(3)}, None)]
)
def test_table_of_an_earlier_topic_is_reached_unless_by_offsets(task, orders, selection, left):
    source = orders("events")
    before = source.loaded()
    task.create("orders")
    source.erase(**selection)

    assert (source.loaded(), task.cluster.holders()) == (left or before, [])


def test_erasure_of_an_earlier_topic_spares_the_table_of_a_later_one(task):
    task.start().create("orders")
    task.erase("orders", key=b"7", requested_at_ms=1)
    task.cluster.is_available = False
    task.create("orders")
    task.send("orders", {"n": 1}, key=b"7")
    task.run().cluster.is_available = True

    assert task.run().run().rows("orders", "n") == [(1,)]


@pytest.mark.parametrize("is_readable", [True, False])
def test_table_of_a_former_topic_is_reached_if_that_may_be_read(task, orders, is_readable):
    source = orders("events")
    source.loaded()
    source.erase(key={"id": 2})
    task.cluster.unreadable = set() if is_readable else {"orders"}
    del task.topics["orders"]
    task.send("visits", {"n": 1})
    source.restart()

    assert ("bea" not in source.loaded(), task.rows("visits", "n")) == (is_readable, [(1,)])


@pytest.mark.parametrize(
    ("kind", "sent", "typed"),
    [
        ("numeric(6,2)", "12.30", "12.30"),
        ("date", "2026-01-31Z", "2026-01-31Z"),
        ("timestamp with time zone", "2026-01-31T00:30:00.000000Z", "2026-01-31T00:30:00.000000Z"),
        ("bytea", "AAH/", "AAH/"),
        ("boolean", True, "true"),
    ],
)
def test_field_is_found_in_a_column_that_spells_it_differently(task, captured, kind, sent, typed):
    table = captured(1, "1 id integer", f"2 x {kind}").write(1, sent).write(2, None)
    task.run().erase(table.topic, where=f"x={typed}")

    assert task.run().rows("users", "id") == [(2,)]


def test_nested_field_is_found_in_json(task):
    task.start().send("orders", {"n": 1, "to": [{"id": 7}, {"id": 8}]})
    task.send("orders", {"n": 2, "to": [{"id": 9, "zip": 8}]})
    task.run().erase("orders", where="to.id=8")

    assert task.run().rows("orders", "n") == [(2,)]


def test_composite_and_text_keys_are_followed_through_updates_and_deletions(task, captured):
    table = captured(1, "1 id text", "2 at timestamp with time zone", key=("id", "at"))
    for name in "abc":
        table.write(name, "2026-01-31T00:30:00Z")
    task.run()
    table.write("a", "2026-01-31T00:30:00Z", at_ms=5000).delete(id="c", at="2026-01-31T00:30:00Z")
    assert len(task.run().rows("ottla.origins")) == 2
    task.erase(table.topic, until_ms=2000)

    assert task.run().rows("users", "id") == [("a",)]


def test_erasure_is_not_confirmed_while_a_row_cannot_be_deleted(task, orders):
    source = orders()
    source.loaded()
    task.sql("CREATE TABLE notes (id int REFERENCES orders); INSERT INTO notes VALUES (2)")
    source.erase(key={"id": 2})
    source.loaded()
    assert (task.cluster.holders(), list(task.problems())) == (["load"], [source.topic])
    task.sql("DROP TABLE notes")

    assert (source.loaded(), task.cluster.holders(), task.problems()) == (["ann", "cy"], [], {})


def test_erasure_removes_the_problem_that_quotes_its_record(task, orders, caplog):
    source = orders("captured")
    source.loaded()
    task.sql("ALTER TABLE orders ADD CHECK (id < 4)")
    source.write(4, "secret")
    assert "secret" in str(task.run().problems())
    source.erase(key={"id": 4})

    assert (task.run().problems(), "secret" in caplog.text) == ({}, False)


def test_origins_of_a_dropped_table_go_with_the_next_erasure(task, orders):
    source = orders("compacted")
    source.loaded()
    task.sql("DROP TABLE orders")
    source.erase(key={"id": 2})

    assert (task.run().rows("ottla.origins"), task.cluster.holders()) == ([], [])


def test_restarted_loader_waits_for_the_erasures(task, orders):
    source = orders()
    source.loaded()
    source.write(4, "dan")
    task.cluster.is_available = False
    source.restart()
    assert "dan" not in source.loaded()
    task.cluster.is_available = True
    task.run()

    assert ("dan" in source.loaded(), len(task.cluster.copies)) == (True, 1)


@pytest.mark.parametrize(
    "selection", [it for n, it in SELECTIONS.items() if "key" in n or n == "field"]
)
@pytest.mark.parametrize("kind", ["captured", "compacted", "events"])
def test_row_that_0_8_0_loaded_is_found_by_its_columns(task, orders, kind, selection):
    source = orders(kind)
    source.loaded()
    as_of_0_8_0(task)
    source.erase(**selection)
    source.restart()

    assert source.loaded() == ["ann", "cy"]


def test_row_that_0_8_0_loaded_after_an_erasure_is_loaded_again(task, orders):
    source = orders()
    source.loaded()
    source.erase(key={"id": 2})
    source.write(2, "new")
    source.loaded()
    as_of_0_8_0(task)
    source.restart()

    assert source.loaded() == ["ann", "cy", "new"]


def test_range_reloads_the_rows_that_0_8_0_loaded_from_a_compacted_topic(task, orders):
    source = orders()
    source.loaded()
    as_of_0_8_0(task)
    source.erase(from_replicas=False, **SELECTIONS["times"])
    source.restart()

    assert source.loaded() == ["ann", "cy"]


def test_range_stops_a_table_of_0_8_0_that_its_topic_cannot_refill(task, orders):
    source = orders("--key")
    source.loaded()
    as_of_0_8_0(task)
    source.erase(**SELECTIONS["times"])
    source.restart()
    assert (len(source.loaded()), task.cluster.holders()) == (3, ["load"])
    task.sql(re.search("UPDATE .*", task.problems()["orders"])[0])
    source.write(4, "dan")

    assert (len(source.loaded()), task.cluster.holders(), task.problems()) == (4, [], {})
