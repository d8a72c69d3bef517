"""A shared map behaves like a dictionary, leaves earlier copies as they were, and knows changes."""

from itertools import permutations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ottla.model.shared_map import CHANGES_REMEMBERED_MAX, SharedMap, changed_keys

KEYS = range(30)
CHANGES = st.dictionaries(st.sampled_from(KEYS), st.none() | st.integers(0, 3), max_size=6)
HISTORIES = st.lists(CHANGES, max_size=8)
FIRST = dict.fromkeys(range(20, 120), 0)
"""Large enough for several changes before a merge."""


def copies(history):
    pairs = [(SharedMap(FIRST), FIRST)]
    for changes in history:
        shared, plain = pairs[-1]
        changed = {key: value for key, value in (plain | changes).items() if value is not None}
        pairs.append((shared.changed(changes), changed))
    return pairs


@pytest.mark.extended
@settings(max_examples=30, deadline=None)
@given(HISTORIES)
def test_every_copy_equals_the_dictionary_of_its_time(history):
    for shared, plain in copies(history):
        assert [shared.get(key) for key in KEYS] == [plain.get(key) for key in KEYS]
        assert [shared[key] for key in KEYS if key in shared] == [
            plain[key] for key in KEYS if key in plain
        ]
        assert len(shared) == len(plain)
        assert dict(shared.items()) == plain


@pytest.mark.extended
@settings(max_examples=30, deadline=None)
@given(HISTORIES)
def test_changed_keys_are_those_in_which_any_two_copies_differ(history):
    for (before, old), (after, new) in permutations(copies(history), 2):
        expected = [key for key in KEYS if old.get(key) != new.get(key)]
        assert sorted(changed_keys(before, after)) == expected


def test_changes_that_are_no_longer_remembered_are_found_too():
    keys = range(1000, 1001 + CHANGES_REMEMBERED_MAX)
    (first, _), *_, (last, _) = copies([{key: 1} for key in keys])

    assert changed_keys(first, last) == list(keys)
