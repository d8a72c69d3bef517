"""A shared map behaves like a dictionary, and a change leaves earlier copies as they were."""

from hypothesis import given, settings
from hypothesis import strategies as st

from ottla.model.shared_map import SharedMap

CHANGES = st.dictionaries(st.integers(0, 300), st.none() | st.integers(), max_size=20)


@settings(max_examples=20, deadline=None)
@given(st.lists(CHANGES, max_size=6))
def test_every_copy_equals_the_dictionary_of_its_time(history):
    pairs = [(SharedMap(), {})]
    for changes in history:
        shared, plain = pairs[-1]
        changed = {key: value for key, value in (plain | changes).items() if value is not None}
        pairs.append((shared.changed(changes), changed))

    for shared, plain in pairs:
        assert (dict(shared), len(shared)) == (plain, len(plain))
        assert sorted(shared.pairs()) == sorted(plain.items())
        assert all(shared.find(key) == plain.get(key) for key in range(301))
