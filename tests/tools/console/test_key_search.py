"""The search for a key uses the key index where that gives the result, and otherwise scans."""

import html
import re
from urllib.parse import parse_qsl

import pytest

from tests.tools.console.test_pages import COMPACTED, produce

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

INDEXED = {"key.index": "true"}


async def path_with(site, key, count, settings=INDEXED):
    topic = await site.topic(2, **settings)
    await produce(site, topic, *({"key": key, "value": b"state-%d" % n} for n in range(count)))
    return f"/topics/{topic}/records"


async def search(site, path, **query):
    """Return the states that are listed, and whether they come from the index."""
    text = await site.text(path, **query)
    return list(map(int, re.findall(r"state ?-(\d+)", text))), "from the key index" in text


async def test_history_is_listed_newest_first_in_pages(site):
    path = await path_with(site, b"\xff", 52)
    older = re.search(r'rel="next" href=".*?\?(.*?)"', (await site.get(path, key="0xff")).text)

    assert await search(site, path, key="0xff") == (list(range(51, 1, -1)), True)
    assert await search(site, path, **dict(parse_qsl(html.unescape(older[1])))) == ([1, 0], True)


async def test_compacted_topic_shows_the_current_record_and_scans_on_request(site):
    path = await path_with(site, b"k", 2, INDEXED | COMPACTED)

    assert await search(site, path, key="k") == ([1], True)
    assert await search(site, path, key="k", scan="1") == ([1, 0], False)


async def test_absent_key_comes_with_an_example_as_text(site):
    path = await path_with(site, b"<b>7", 1)

    assert "look like <b>7" in await site.text(path, key="8")


async def test_further_condition_key_with_a_schema_and_plain_topic_are_scanned(site):
    indexed, plain = await path_with(site, b"k", 1), await path_with(site, b"k", 1, {})
    framed = await path_with(site, b"\0\0\0\0\1\2k", 1)

    assert await search(site, indexed, key="k", header="missing") == ([], False)
    assert await search(site, plain, key="k") == ([0], False)
    assert await search(site, framed, key="k") == ([], False)
