"""The question before a deletion mentions scheduled records unless there are known to be none."""

import pytest

from ottla.tools.stakes.deletions import scheduled_text


@pytest.mark.parametrize(
    ("count", "text"), [(0, ""), (2, "2 scheduled records"), (None, "any scheduled records")]
)
def test_only_a_count_of_zero_is_left_out(count, text):
    assert scheduled_text(count) == text
