"""No record of a topic ever has the value of a masked column."""

# ruff: noqa: F811 -- the fixtures are imported
import hashlib
from contextlib import nullcontext

import pytest

pytestmark = [
    pytest.mark.streams,
    pytest.mark.slow,
    pytest.mark.integration,
    pytest.mark.timeout(300),
]
pytest.importorskip("quixstreams")
pytest.importorskip("psycopg")

from tests.streams.source_database import server, source  # noqa: E402, F401

STARS = "--set=column.mask.with.3.chars="
HASH = "--set=column.mask.hash.v2.SHA-256.with.salt.pepper="
LARGE = "(SELECT string_agg(md5(id || ' ' || n), '') FROM generate_series(1, 300) n)"


def hashed(text):
    return hashlib.sha256(f"pepper{text}".encode()).hexdigest()


def everything(source, *tables):
    messages = [each for table in tables for each in source.messages(table)]
    return repr([(each.key(), each.value(), each.headers()) for each in messages])


def test_unchanged_large_values_are_masked_like_others(source):
    source.sql(f"""CREATE TABLE notes (id int PRIMARY KEY, n int, cut text, hash text, stars jsonb);
        INSERT INTO notes SELECT id, 0, {LARGE}, {LARGE}, to_jsonb({LARGE})
        FROM generate_series(1, 2) id""")
    cut = "--set=column.truncate.to.40.chars=public.notes.cut"
    source.add("--wait", cut, f"{HASH}public.notes.hash", f"{STARS}public.notes.stars")

    source.sql("UPDATE notes SET n = 1; INSERT INTO notes VALUES (9)")

    expected = [
        {"id": key, "n": n, "cut": text[:40], "hash": hashed(text), "stars": "***"}
        for n in (0, 1)
        for key, text in source.sql("SELECT id, cut FROM notes WHERE id < 9 ORDER BY id")
    ]
    assert [row for _, row in source.records("notes", 9)][:-1] == expected


def test_keys_numbers_and_short_columns_get_whole_hashes(source):
    source.sql("""CREATE TABLE users (mail text PRIMARY KEY, pin int, sex varchar(1));
        INSERT INTO users VALUES ('secret1', 7, 'ü')""")
    source.add("--wait", f"{HASH}public.users.(mail|pin|sex)")

    source.sql("UPDATE users SET mail = 'secret2'")

    row = {"mail": hashed("secret2"), "pin": hashed("7"), "sex": hashed("ü")}
    source.until(lambda: source.rows("users") == [row])
    assert "secret" not in everything(source, "users")


def test_earlier_rows_and_tombstones_of_whole_events_are_masked(source):
    source.sql("""CREATE TABLE users (mail text PRIMARY KEY, phone text);
        ALTER TABLE users REPLICA IDENTITY FULL; INSERT INTO users VALUES ('secret1', 'secret')""")
    masks = (f"{HASH}public.users.mail", f"{STARS}public.users.phone")
    source.add("--wait", "--set=transforms=", *masks)

    source.sql("UPDATE users SET mail = 'secret2'; DELETE FROM users")

    source.until(lambda: source.rows("users") == [])
    assert "secret" not in everything(source, "users")


@pytest.mark.parametrize("is_stopped", [False, True])
def test_masks_and_exclusions_follow_renamed_columns_and_tables(source, is_stopped):
    source.sql("""CREATE TABLE users (id int PRIMARY KEY, phone text, pin text, note text);
        INSERT INTO users VALUES (1, 'secret', 'secret', 'public');
        CREATE TABLE vault (id int PRIMARY KEY)""")
    excluded = ("--set=column.exclude.list=public.users.pin", "--exclude-table=vault")
    source.add("--wait", f"{STARS}public.users.phone", *excluded)

    with source.stopped() if is_stopped else nullcontext():
        for renaming in (
            "note TO spare",
            "phone TO note",
            "note TO mobile",
            "spare TO note",
            "pin TO code",
        ):
            source.sql(f"ALTER TABLE users RENAME {renaming}; UPDATE users SET id = 1")
        source.sql("""ALTER TABLE users RENAME TO people; UPDATE people SET id = 2;
            ALTER TABLE vault RENAME TO safe""")

    source.until(
        lambda: [(each["id"], each["mobile"]) for each in source.rows("people")] == [(2, "***")]
    )
    assert "secret" not in everything(source, "users", "people")
    source.until_warned("safe is not copied: it was excluded as public.vault")


def test_replace_keeps_a_mask_until_it_is_named(source):
    source.sql("""CREATE TABLE users (id int PRIMARY KEY, phone text);
        INSERT INTO users VALUES (1, 'secret')""")
    source.add("--wait", f"{STARS}public.users.phone")
    source.sql("ALTER TABLE users RENAME phone TO mobile")

    assert "keeps its masks for public.users.phone" in source.add("--replace")
    source.connect("snapshot", source.name)
    assert "secret" not in everything(source, "users")

    source.add("--replace", "--unmask", "public.users.phone")
    source.until(lambda: source.rows("users") == [{"id": 1, "mobile": "secret"}])


def test_table_that_is_replaced_without_its_masked_column_stops(source):
    source.sql("CREATE TABLE users (id int PRIMARY KEY, phone text)")
    source.add("--wait", f"{STARS}public.users.phone")

    source.sql("""DROP TABLE users; CREATE TABLE users (id int PRIMARY KEY, mobile text);
        INSERT INTO users VALUES (1, 'secret')""")
    source.until_warned("--unmask 'public.users.phone'")
    source.add("--replace", "--unmask=public.users.phone", f"{STARS}public.users.mobile")

    source.until(lambda: source.rows("users") == [{"id": 1, "mobile": "***"}])
    assert "secret" not in everything(source, "users")


def test_mask_that_would_hide_nothing_is_rejected(source):
    source.sql("CREATE TABLE users (id int PRIMARY KEY, phone text)")

    assert "users.phone matches no column" in source.add(f"{STARS}users.phone", status=1)
    assert "id in its primary key" in source.add(f"{STARS}public.users.id", status=1)
    assert "is not a mask" in source.add(
        "--set=column.mask.with.chars=public.users.phone", status=1
    )
    assert source.left() == []
