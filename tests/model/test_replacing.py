"""One ``replace`` for dataclasses and structs."""

from dataclasses import dataclass

import pytest
from msgspec import Struct

from ottla.model.replacing import replace


@dataclass(frozen=True)
class Outside:
    low: int
    high: int

    def __post_init__(self):
        assert self.low <= self.high


class Inside(Struct, frozen=True):
    low: int
    high: int

    def __post_init__(self):
        assert self.low <= self.high


pytestmark = pytest.mark.parametrize("kind", [Outside, Inside])


def test_only_the_copy_is_changed(kind):
    value = kind(1, 2)

    assert (replace(value, high=3), value) == (kind(1, 3), kind(1, 2))


def test_copy_is_checked_like_a_new_value(kind):
    with pytest.raises(AssertionError):
        replace(kind(1, 2), low=3)
