"""A search says how many records match, and a list that follows a topic marks what it lacks."""

import html
import re
import time
from urllib.parse import parse_qsl, urlsplit

import pytest

from ottla.client import NewTopic, Producer, TopicPartition
from ottla.tools.console.records import RECORDS_FOLLOWED
from tests.integration.access.secured_broker import TOPIC, rule
from tests.support.polling import until
from tests.tools.console.browser import visit
from tests.tools.console.test_download import topic_with

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

FOLLOW = r'href="([^"]*)" data-follow'
NEXT = r'rel="next" href="([^"]*)"'
GAP = r'href="([^"]*)"[^>]*>Show this gap'


def offsets(page):
    return [int(each) for each in re.findall(r'data-open href="[^"]*/(\d+)"', page.text)]


async def click(site, page, pattern, **more):
    link = urlsplit(html.unescape(re.search(pattern, page.text)[1]))
    return await site.get(link.path, **dict(parse_qsl(link.query)), **more)


async def all_offsets(site, page):
    found = offsets(page)
    while re.search(NEXT, page.text):
        page = await click(site, page, NEXT)
        found += offsets(page)
    return found


async def append(site, topic, count):
    async with Producer(site.address) as producer:
        for _ in range(count):
            await producer.send(topic, b"x")


@pytest.mark.parametrize("begin", ["", "start"])
async def test_every_page_of_a_search_says_how_many_records_match(site, begin):
    topic = await topic_with(site, *[b"hit", b"miss"] * 120, partitions=2)

    first = await site.get(f"/topics/{topic}/records", find="hit", **{"from": begin})
    second = await click(site, first, NEXT)

    assert [">120 records match. 240 of 240" in each.text for each in (first, second)] == [True] * 2


@pytest.mark.parametrize("begin", ["", "start"])
@pytest.mark.parametrize(
    ("asked", "matches"),
    [({"find": "& co"}, 50_000), ({"field": "shop.id=3"}, 5_000), ({"until": "1d"}, 0)],
)
async def test_search_of_50_000_records_takes_under_two_seconds_of_cpu(site, begin, asked, matches):
    value = rb'{"n": %d, "shop": {"id": %d, "name": "Smith \u0026 Co"}}'
    topic = await topic_with(site, *(value % (n, n % 10) for n in range(50_000)), partitions=3)
    await site.get(f"/topics/{topic}/records")  # compiles the templates

    began_s = time.process_time()
    page = await site.get(f"/topics/{topic}/records", **asked, **{"from": begin})
    while "50,000 of 50,000" not in page.text:
        page = await click(site, page, NEXT, count="1")

    assert time.process_time() - began_s < 2
    assert (f">{matches:,} records match." if matches else "No record matches") in page.text


@pytest.mark.parametrize("begin", ["", "start"])
async def test_search_of_single_record_batches_lists_each_match_once(site, begin):
    topic, hits = await site.topic(), [*range(100), *range(105, 300, 7)]
    async with Producer(site.address, linger_ms=0) as producer:
        for offset in range(300):
            await producer.send_and_wait(topic, (b"hit" if offset in hits else b"miss").ljust(300))

    page = await site.get(f"/topics/{topic}/records", find="hit", **{"from": begin})

    assert f">{len(hits)} records match. 300 of 300" in page.text
    assert await all_offsets(site, page) == sorted(hits, reverse=not begin)


async def test_pages_of_a_search_count_back_from_the_same_moment(site):
    topic, hour_ms = await site.topic(), 3_600_000
    began_ms = time.time_ns() // 1_000_000 - hour_ms
    async with Producer(site.address) as producer:
        for _ in range(60):
            await producer.send(topic, b"x", timestamp_ms=began_ms - 1)

    page = await site.get(f"/topics/{topic}/records", now=str(began_ms), **{"from": "1m"})

    assert await all_offsets(site, page) == list(range(60))


async def test_search_until_now_has_the_records_so_far(site):
    topic = await topic_with(site, b"x")

    assert offsets(await site.get(f"/topics/{topic}/records", until="now")) == [0]


async def test_following_waits_for_an_open_transaction_and_says_so(site):
    topic = await site.topic()
    async with Producer(site.address, transactional_id=topic) as producer, producer.transaction():
        await producer.send_and_wait(topic, b"slow")
        await append(site, topic, 1)
        page = await click(site, await site.get(f"/topics/{topic}/records"), FOLLOW)
        assert (offsets(page), "hides up to 2 records" in page.text) == ([], True)

    async def followed():
        return offsets(await click(site, page, FOLLOW))

    assert await until(followed, interval_s=0.05) == [1, 0]


async def test_gap_in_a_followed_list_links_to_exactly_the_missing_records(site):
    topic = await topic_with(site, b"old")
    page = await site.get(f"/topics/{topic}/records")
    await append(site, topic, RECORDS_FOLLOWED + 70)

    page = await click(site, page, FOLLOW)
    missing = await all_offsets(site, await click(site, page, GAP))

    assert "Up to 70 records arrived too fast" in page.text
    assert offsets(page) + missing == list(range(RECORDS_FOLLOWED + 70, 0, -1))


async def test_records_that_are_deleted_before_they_are_followed_leave_a_mark(site):
    topic = await site.topic()
    page = await site.get(f"/topics/{topic}/records")
    await append(site, topic, 5)
    await site.admin.delete_records({TopicPartition(topic, 0): 3})

    page = await click(site, page, FOLLOW)

    assert (offsets(page), "Up to 3 records had been deleted" in page.text) == ([4, 3], True)


async def test_older_page_cannot_be_followed(site):
    """New records would stand directly above old ones."""
    topic = await topic_with(site, *[b"x"] * 60)

    older = await click(site, await site.get(f"/topics/{topic}/records"), NEXT)

    assert "data-follow" not in older.text


@pytest.mark.parametrize("link", [FOLLOW, NEXT])
async def test_list_does_not_continue_in_a_recreated_topic(site, link):
    topic = await topic_with(site, *[b"x"] * 60)
    page = await site.get(f"/topics/{topic}/records")
    await site.admin.delete_topics([topic])
    await site.admin.create_topics([NewTopic(topic, 1)])

    assert "deleted and recreated" in (await click(site, page, link)).text


@pytest.mark.parametrize(("offset", "step", "end"), [(4, "next", "last"), (0, "previous", "first")])
async def test_step_beyond_the_end_stays_on_the_record(site, offset, step, end):
    topic = await site.transactions(True, True)  # noqa: FBT003

    text = await site.text(f"/topics/{topic}/records/0/{offset}", step=step)

    assert f"offset {offset}" in text
    assert f"This is the {end} record" in text


async def test_command_of_an_aborted_record_prints_that_record(site):
    topic = await site.transactions(False, True)  # noqa: FBT003

    texts = [await site.text(f"/topics/{topic}/records/0/{offset}") for offset in (0, 3)]

    assert ["--read-uncommitted" in each for each in texts] == [True, False]


@pytest.mark.parametrize("path", ["records", "records.csv", "records/0/0"])
@pytest.mark.parametrize(("right", "is_allowed"), [("read topic", True), ("describe topic", False)])
async def test_search_needs_the_right_to_read_and_no_other(site, path, right, is_allowed):
    await site.set_rules(rule(right))

    reply = await visit(
        site.console,
        "GET",
        f"/topics/{TOPIC}/{path}",
        {"find": "content", "from": "1h"},
        authorization=site.authorization,
    )

    assert (reply.status == 200, "of a record" in reply.text) == (is_allowed, is_allowed)
