"""Shared values are computed once, and are kept only briefly and within their limit."""

import asyncio

import pytest

from ottla.common.runtime.sharing import RECENT_KEPT_S, Recent, encoded_once, joined_once
from tests.support.virtual_time import in_virtual_time


@in_virtual_time
async def test_values_expire():
    recent = Recent(10_000)
    for _ in range(2):
        recent.put("key", "value", 1)
        assert recent.get("key") == "value"
        await asyncio.sleep(RECENT_KEPT_S * 1.1)
        assert recent.get("key") is None


async def test_values_stay_within_the_limit():
    recent = Recent(10_000)

    for key, size_bytes in enumerate((6_000, 6_000, 20_000)):
        recent.put(key, "value", size_bytes)

    assert list(map(recent.get, range(3))) == [None, "value", None]


def test_each_format_is_encoded_once():
    encodings, numbers = {}, iter(range(9))

    assert [encoded_once(encodings, form, next, numbers) for form in "abab"] == [0, 1, 0, 1]


async def test_readers_continue_the_pieces_of_one_that_was_cancelled():
    encodings, pieces = {}, [b"%d," % number for number in range(1_000)]
    first = asyncio.create_task(joined_once(encodings, "text", iter(pieces)))
    await asyncio.sleep(0)
    assert first.cancel()

    joined = await asyncio.gather(*(joined_once(encodings, "text", iter(())) for _ in range(3)))

    assert joined == [b"".join(pieces)] * 3


async def test_no_reader_gets_a_part_of_the_pieces_after_a_failure():
    encodings, pieces = {}, (b"%d" % (1 // number) for number in (1, 0, 1))

    for error in (ZeroDivisionError, AssertionError):
        with pytest.raises(error):
            await joined_once(encodings, "text", pieces)
