"""Counts agree with their nouns, and durations show their two largest units."""

import pytest

from ottla.model.wording import counted, duration, plural


@pytest.mark.parametrize(
    ("count", "text"), [(0, "0 batches"), (1, "1 batch"), (1_200, "1,200 batches")]
)
def test_noun_agrees_with_its_count(count, text):
    assert counted(count, "batch", "batches") == text


def test_regular_plural_need_not_be_given():
    assert plural(2, "broker") == "brokers"


@pytest.mark.parametrize(
    ("duration_ms", "text"),
    [
        (-5_000, "0 s"),
        (0, "0 s"),
        (250.7, "250 ms"),
        (59_999, "59 s"),
        (90_000, "1 min 30 s"),
        (4_500_000, "1 h 15 min"),
        (3_605_000, "1 h"),
        (604_800_000, "7 d"),
    ],
)
def test_duration_shows_its_largest_unit_and_the_next(duration_ms, text):
    assert duration(duration_ms) == text
