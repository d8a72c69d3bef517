"""The latest records are the same in memory and through files, and need little memory."""

import random

import pyarrow as pa
import pytest

from ottla.tables.latest import latest_of


def table_of(keys, values):
    return pa.table({"_key": pa.array(keys, pa.large_binary()), "_value": values})


@pytest.mark.parametrize("held_bytes", [1, 8_000, 10**9])
def test_each_key_keeps_its_last_record_in_order(held_bytes):
    chance = random.Random(1)
    keys = chance.choices([None, b"", *(b"k" * 60 + b"x" * n for n in range(30))], k=500)
    history = (table_of(keys[at : at + 50], range(at, at + 50)) for at in range(0, 500, 50))

    found = pa.concat_tables(latest_of(history, held_bytes))["_value"].to_pylist()

    assert found == [n for n, key in enumerate(keys) if key is None or key not in keys[n + 1 :]]


@pytest.mark.extended
def test_records_beyond_the_limit_are_not_held():
    before = pa.total_allocated_bytes()
    history = (table_of([b"%d" % n], [bytes(100_000)]) for n in range(100))

    held = [pa.total_allocated_bytes() - before for _ in latest_of(history, 500_000)]

    assert (len(held), max(held) < 1_000_000) == (100, True)
