"""A record of an ordinary topic that cannot be loaded is set aside, and can be tried again."""

import pytest

from ottla.common.postgresql.failures import EXCESS_MAX

pytestmark = pytest.mark.slow  # needs PostgreSQL

RESEND = "UPDATE ottla.dead_letters SET is_resent = true"


@pytest.mark.parametrize(
    ("bad", "reason"),
    [
        ({"id": 2, "name": "a\0b"}, "cannot be converted to text"),
        ({"id": "02"}, """its field 'id' is "02", which a column of type bigint does not store"""),
        ({"name": "nobody"}, "has no field 'id' for the primary key"),
        (b"\xff", "is not JSON"),
        (b'{"id": 2, "n": 1e999999999999999999999}', ""),
        (b'{"id": 2, "a": ' + b"[" * 100_000, "it is nested too deeply"),
    ],
    ids=["NUL", "type", "no key", "binary", "exponent", "deep"],
)
def test_bad_record_becomes_one_letter_with_its_reason_and_the_rest_is_loaded(task, bad, reason):
    for value in ({"id": 1, "name": "ann"}, bad, {"id": 3}):
        task.send("t", value)

    task.start(key=["id"]).run().start(key=["id"]).run()

    assert (task.rows("t", "id"), task.problems(), [*task.letters("t")]) == ([(1,), (3,)], {}, [1])
    assert reason in task.letters("t")[1][1]


def test_resent_letter_is_loaded_as_its_own_record_once_the_table_accepts_it(task):
    for zip_code in (12345, "01234"):
        task.send("t", {"zip": zip_code})
    task.start().run().sql(RESEND)
    assert [*task.run().letters("t")] == [1]

    task.sql(f"ALTER TABLE t ALTER zip TYPE text; {RESEND}")

    assert task.run().rows("t", "_offset, zip") == [(0, "12345"), (1, "01234")]
    assert not task.letters("t")


@pytest.mark.parametrize("poll_records", [1, 1000])
@pytest.mark.parametrize("later", [{"id": 1, "n": 3}, None], ids=["replaced", "deleted"])
def test_letter_goes_when_a_later_record_has_its_row(task, later, poll_records):
    for number, value in ((1, 1), (1, "x"), (2, "x")):
        task.send("t", {"id": number, "n": value})
    task.send("t", later, b"1")

    assert [*task.start(key=["id"]).run(poll_records).letters("t")] == [2]


def test_resent_letter_does_not_remove_a_later_one_of_its_row(task):
    task.sql("CREATE TABLE t (id int PRIMARY KEY, name varchar(1))")
    for name in ("ab", "abc"):
        task.send("t", {"id": 1, "name": name})
    task.start().run().sql(f"ALTER TABLE t ALTER name TYPE varchar(2); {RESEND}")

    assert (task.run().rows("t"), [*task.letters("t")]) == ([(1, "ab")], [1])


@pytest.mark.parametrize("poll_records", [1, 1000])
def test_table_stops_if_most_records_fail_and_stays_so_after_a_restart(task, poll_records):
    for number in range(200):
        task.send("t", b"bad" if number % 3 else {"id": number})

    letters = task.start().run(poll_records).letters("t")

    assert "so were most records before it" in task.problems()["t"]
    assert task.start().run().letters("t") == letters
    assert EXCESS_MAX <= len(letters) < 3 * EXCESS_MAX


def test_table_continues_if_a_third_of_its_records_fail(task):
    for number in range(300):
        task.send("t", {"id": number} if number % 3 else b"bad")

    assert (len(task.start().run().letters("t")), task.problems()) == (100, {})


def test_resumed_table_passes_one_run_of_failures_and_stops_at_the_next(task):
    for value in (*[b"bad"] * 50, *[{"id": 1}] * EXCESS_MAX, *[b"bad"] * 50):
        task.send("t", value)
    task.start().run().sql("UPDATE ottla.loads SET is_resumed = true")

    assert len(task.run().letters("t")) == 50 + EXCESS_MAX - 1
    assert task.problems().keys() == {"t"}


def test_change_of_a_captured_table_is_never_set_aside(task, captured):
    users = captured(1, "1 id integer", "2 name text").write(1, "ann")
    task.run().sql("ALTER TABLE users ADD CHECK (id < 2)")
    users.write(2, "bea")

    assert "violates check constraint" in task.run().problems()[users.topic]
    assert not task.letters(users.topic)


@pytest.mark.parametrize("has_table", [True, False])
def test_erasure_removes_only_the_letters_of_its_records(task, has_table):
    if has_table:
        task.send("t", {"id": 1})
    for key in (b"ann", b"bea"):
        task.send("t", b"bad " + key, key)
    task.start().run().erase("t", key=b"ann")

    assert [value for value, _ in task.run().letters("t").values()] == [b"bad bea"]
    assert task.cluster.holders() == []


def test_letters_go_with_their_table(task):
    task.send("t", {"id": 1})
    task.send("t", b"bad")
    task.start().run().sql("DROP TABLE t")
    task.logs["t", 0][1] = None

    assert (task.run().rows("t", "id"), task.letters("t")) == ([(1,)], {})
