"""What is counted twice, or not at all, is noticed."""

from collections import Counter

import pytest

from compat.exactly_once.words import mistakes

EXPECTED = Counter({"whale": 3, "sea": 1})


def test_words_that_are_counted_once_each_are_right() -> None:
    assert mistakes({"whale": [1, 2, 3], "sea": [1]}, EXPECTED) == ""


@pytest.mark.parametrize(
    "counted",
    [
        {"whale": [1, 2, 2, 3], "sea": [1]},
        {"whale": [1, 3], "sea": [1]},
        {"whale": [2, 1, 3], "sea": [1]},
        {"whale": [1, 2, 3, 4], "sea": [1]},
        {"whale": [1, 2, 3], "sea": [1], "ship": [1]},
    ],
)
def test_a_word_that_is_counted_twice_or_never_is_noticed(counted: dict[str, list[int]]) -> None:
    assert mistakes(counted, EXPECTED).startswith("1 words are counted wrong")


def test_a_word_that_is_missing_is_noticed() -> None:
    assert mistakes({"whale": [1, 2, 3]}, EXPECTED).endswith("and 1 are missing")
