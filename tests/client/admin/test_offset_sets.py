"""Sets of offsets, kept as ranges, behave like plain sets and survive their text form."""

import random

import pytest

from ottla.client.admin.offset_sets import OffsetSet, Span
from ottla.model.errors import InvalidRequestError


def plain(offsets):
    return [(each.partition, at) for each in offsets for at in range(*each[1:])]


def some_set(rng):
    starts = [(rng.randrange(3), rng.randrange(20)) for _ in range(rng.randrange(6))]
    return OffsetSet(Span(number, at, at + rng.randrange(8)) for number, at in starts)


def test_operations_match_those_of_plain_sets():
    rng = random.Random(1)
    for _ in range(300):
        one, other = some_set(rng), some_set(rng)
        left, right = set(plain(one)), set(plain(other))

        assert plain(one | other) == sorted(left | right)
        assert plain(one & other) == sorted(left & right)
        assert plain(one - other) == sorted(left - right)
        assert plain(one.part(3, 5)) == sorted(left)[3:8]
        assert (one.count, list(OffsetSet.parse(one.texts()))) == (len(left), list(one))


def test_adjacent_ids_become_one_range():
    assert OffsetSet.parse(["4", "2:17", "1-3"]).texts() == ["1-4", "2:17"]


def test_single_id_is_not_split_into_digits():
    assert OffsetSet.parse("17").texts() == ["17"]


@pytest.mark.parametrize("text", ["", "x", "-1", "9-3", "1:", "9" * 19])
def test_invalid_id_is_rejected(text):
    with pytest.raises(InvalidRequestError, match="not the id of a dead letter"):
        OffsetSet.parse([text])
