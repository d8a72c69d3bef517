"""The tail and the index together give a key's state, and the watermarks that it depends on."""

import pytest

from ottla.cluster.serving.keys.conditions import Observation
from ottla.cluster.serving.keys.tail import IndexLookup, KeyTail, TailLookup
from ottla.model.keys import ABSENT
from ottla.storage.keys.entries import Entry


def value(offset):
    return Entry(offset, is_deleted=False)


def tail_of(*batches):
    """Each letter is a key; a batch in upper case is in a transaction."""
    tail = KeyTail()
    for keys in batches:
        positions = [(key.encode(), 2 * at) for at, key in enumerate(keys.lower(), tail.end_offset)]
        tail.add(positions, end_offset=tail.end_offset + len(keys), is_transactional=keys.isupper())
    return tail


@pytest.mark.parametrize(
    ("batches", "expected"),
    [
        (["ab", "aa"], TailLookup({b"a": value(3), b"b": value(1)}, [], 0)),
        (["a", "C"], TailLookup({b"a": value(0)}, [b"b"], 0)),
        (["a", "BAC"], TailLookup({}, [b"a", b"b"], 3)),
        (["AB", "b"], TailLookup({b"b": value(2)}, [b"a"], 1)),
    ],
)
def test_the_last_record_of_a_key_decides_unless_it_is_in_a_transaction(batches, expected):
    assert tail_of(*batches).look_up([b"a", b"b"]) == expected


@pytest.mark.parametrize(
    ("offset", "expected", "end_offset", "keys"),
    [
        (2, TailLookup({b"a": value(3), b"b": value(2)}, [], 0), 5, 3),
        (3, TailLookup({b"a": value(3)}, [b"b"], 3), 5, 2),
        (4, TailLookup({b"a": value(3)}, [b"b"], 3), 5, 2),
        (5, TailLookup({}, [b"a", b"b"], 5), 5, 0),
        (9, TailLookup({}, [b"a", b"b"], 9), 9, 0),
    ],
)
def test_dropped_batches_are_left_to_the_index(offset, expected, end_offset, keys):
    tail = tail_of("abb", "ac")
    tail.drop_before(offset)
    assert (tail.look_up([b"a", b"b"]), tail.end_offset, len(tail)) == (expected, end_offset, keys)


@pytest.mark.parametrize(
    ("stored", "expected"),
    [
        (IndexLookup({b"a": value(1), b"b": None}, 5), {b"a": value(7), b"b": None}),
        (IndexLookup({b"b": None}, 4), None),
        (IndexLookup({b"a": None}, 5), None),
    ],
)
def test_the_index_completes_a_lookup_only_without_a_gap_before_the_tail(stored, expected):
    assert stored.completed(TailLookup({b"a": value(7)}, [b"b"], 5)) == expected


@pytest.mark.parametrize(
    ("entry", "expected"),
    [
        (value(5), Observation({b"key": 5}, high_watermark=6)),
        (Entry(5, is_deleted=True), Observation({b"key": ABSENT}, 6, deletions={b"key": 5})),
        (value(4), Observation({b"key": ABSENT}, low_watermark=5)),
        (None, Observation({b"key": ABSENT}, low_watermark=5)),
    ],
)
def test_a_record_needs_its_commit_and_an_expiry_the_low_watermark(entry, expected):
    assert Observation.of({b"key": b"digest"}, {b"digest": entry}, 5) == expected


def test_a_conflict_prefers_a_condition_that_can_never_hold_again():
    seen = Observation({b"a": 1, b"b": 2, b"c": ABSENT})
    assert seen.conflict({b"a": 1, b"c": ABSENT}) is None
    conflict = seen.conflict({b"a": ABSENT, b"b": 0})
    assert (conflict.key, conflict.offset) == (b"b", 2)
