"""A search is bounded, because its text becomes a cached regular expression."""

from collections import defaultdict

import pytest

from ottla.model.errors import InvalidRequestError
from ottla.tools.console.selection import SEARCHED_CHARACTERS_MAX, filter_of


@pytest.mark.parametrize("parameter", ["find", "field"])
def test_overlong_search_is_rejected_with_its_length(parameter):
    longest = "x" * SEARCHED_CHARACTERS_MAX
    assert filter_of(defaultdict(str, {parameter: longest}), 0)

    with pytest.raises(InvalidRequestError, match="1001 characters"):
        filter_of(defaultdict(str, {parameter: longest + "x"}), 0)
