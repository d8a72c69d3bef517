"""An erased key is absent for reads, conditions, histories and listings; the others stay."""

import pytest

from ottla.model.keys import ABSENT
from tests.cluster.serving.keys.leading import KeyPair
from tests.support.erasures import erase, reach_of


@pytest.fixture
async def pair():
    pair = KeyPair()
    yield pair
    await pair.stop()


async def erased(node, **selection):
    async def discard(partition):
        await node.indexes.of(partition).forget_erased()

    keys = selection.pop("keys", ())
    reach = reach_of(node.partition, **selection)
    await erase(node.world, reach, keys=keys, discard_index=discard)


@pytest.mark.extended
@pytest.mark.parametrize("is_indexed", [True, False])
async def test_erased_key_is_absent_and_can_be_created_again(pair, is_indexed):
    node = await pair.open()
    for key in (b"ada", b"bob", b"ada"):
        await node.put(key, b"v")
    assert await node.get(b"ada") == (2, b"v")
    if is_indexed:
        assert await node.listed() == [b"ada", b"bob"]

    await erased(node, keys=[b"ada"])

    assert await node.put(b"ada", b"new", if_offset=ABSENT) == 3
    assert (await node.history(b"ada"), await node.get(b"bob")) == (([3], False), (1, b"v"))


async def test_erased_range_of_a_table_does_not_revive_an_older_value(pair):
    node = await pair.open(cleanup_policy="compact")
    for value in (b"good", b"bad"):
        await node.put(b"ada", value)
    assert await node.get(b"ada") == (1, b"bad")

    await erased(node, start_offset=1)

    assert (await node.get(b"ada"), await node.listed()) == (None, [])
