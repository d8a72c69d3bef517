"""New settings of a connector lose no mask unless the user names it."""

import pytest

from ottla.tools.connect.errors import ConnectError
from ottla.tools.connect.masks import with_earlier_masks

STARS, HASH = "column.mask.with.3.chars", "column.mask.hash.v2.SHA-256.with.salt.x"
TRANSFORM = {
    "transforms": "row, hide",
    "transforms.hide.type": "org.apache.kafka.connect.transforms.MaskField$Value",
}


@pytest.mark.parametrize(
    "key", [STARS, HASH, "column.truncate.to.9.chars", "column.exclude.list", "column.include.list"]
)
def test_mask_that_is_not_repeated_or_is_emptied_is_kept(key):
    for after in ({}, {key: ""}):
        assert with_earlier_masks({key: "a.b.c", "other": "1"}, after, ())[0] == {key: "a.b.c"}


def test_column_that_is_missing_from_a_repeated_mask_is_kept():
    result = with_earlier_masks({STARS: "a.b.c, a.b.d"}, {STARS: "a.b.e,a.b.c"}, ())

    assert result == ({STARS: "a.b.e,a.b.c,a.b.d"}, ["a.b.d"])


def test_column_may_get_another_mask():
    assert with_earlier_masks({STARS: "a.b.c"}, {HASH: "a.b.c"}, ()) == ({HASH: "a.b.c"}, [])


def test_only_the_named_mask_is_removed():
    assert with_earlier_masks({STARS: "a.b.c,a.b.d"}, {}, ["a.b.c"])[0] == {STARS: "a.b.d"}


def test_unknown_mask_is_rejected_with_the_known_ones():
    with pytest.raises(ConnectError, match=r"--unmask c names no mask; .* a\.b\.c"):
        with_earlier_masks({STARS: "a.b.c"}, {}, ["c"])


def test_transform_that_hides_columns_is_removed_only_by_name():
    with pytest.raises(ConnectError, match="--unmask hide"):
        with_earlier_masks(TRANSFORM, {**TRANSFORM, "transforms": "row"}, ())

    assert with_earlier_masks(TRANSFORM, TRANSFORM, ()) == (TRANSFORM, [])
    assert with_earlier_masks(TRANSFORM, {}, ["hide"]) == ({}, [])
