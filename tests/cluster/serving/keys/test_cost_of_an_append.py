"""Concurrent conditional appends share messages, thread hand-overs and lookups in the index.

Times are too noisy to hold, so this counts calls of Python functions at a leader and its follower.
"""

import asyncio
import gc
import sys
from collections import Counter

import pytest

from ottla.cluster.serving.keys.append_groups import MEMBERS_MAX
from ottla.model.keys import ABSENT
from tests.cluster.serving.keys.leading import KeyPair, request

APPENDS = 4 * MEMBERS_MAX
WAVES = 5

PER_APPEND_MAX = {
    "Pipe.send": 0.1,  # messages from the follower
    "Pipe._hear": 0.1,  # messages to the follower
    "ThreadPoolExecutor.submit": 0.15,
    "IndexStore.latest": 0.15,
    "Partition.append": 0.1,
    "Timeout.__aenter__": 0.2,
}
CALLS_PER_APPEND_MAX = 166
"""Of all functions: 144, with those of the event loop and the test."""


@pytest.fixture
async def pair():
    pair = KeyPair()
    yield pair
    await pair.stop()


async def calls_of_wave(node, wave):
    keys = [b"%d-%d" % (wave, each) for each in range(APPENDS)]
    appends = [node.append(request((key, bytes(100))), {key: ABSENT}) for key in keys]
    calls = Counter()

    def count(frame, event, _argument):
        if event == "call":
            calls.update(("all", frame.f_code.co_qualname))

    gc.disable()
    sys.setprofile(count)
    try:
        await asyncio.gather(*appends)
    finally:
        sys.setprofile(None)
        gc.enable()
    return calls


@pytest.mark.extended
async def test_appends_that_need_the_index_file_share_their_steps(pair):
    node = await pair.open()
    await node.put(b"old", b"")
    index = node.indexes.of(node.partition)
    await index.reach(1)
    await index.flush()

    waves = [await calls_of_wave(node, wave) for wave in range(WAVES)]

    least = {name: min(each[name] for each in waves) / APPENDS for name in ("all", *PER_APPEND_MAX)}
    assert least.pop("all") <= CALLS_PER_APPEND_MAX
    assert {name: n for name, n in least.items() if not 0 < n <= PER_APPEND_MAX[name]} == {}
