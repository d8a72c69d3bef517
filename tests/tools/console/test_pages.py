"""The console finds, shows and changes the records and groups of a broker."""

import html
import re
import time
from urllib.parse import parse_qsl, unquote, urlsplit

import pytest

from ottla.client import Consumer, Producer
from ottla.client.partitioners import crc32_partitioner
from ottla.common.record.key_hash import partition_for_key
from ottla.model.ids import TopicPartition
from tests.integration.access.secured_broker import CONNECTOR

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

COMPACTED = {"cleanup.policy": "compact"}
PARTITIONS = range(6)


async def produce(site, topic, *records):
    async with Producer(site.address) as producer:
        for record in records:
            await producer.send_and_wait(topic, **{"value": b"x", **record})


async def partition_written(site, reply):
    return int(re.search(r", partition (\d+), offset", await site.after(reply))[1])


async def test_overview_leads_with_a_group_that_is_behind_and_a_failed_connector(site):
    topic = await site.transactions(True)  # noqa: FBT003
    site.worker.answer("POST", "/connectors", {"name": CONNECTOR, "config": {"name": CONNECTOR}})
    site.worker.fail(CONNECTOR, "java.lang.IllegalStateException: no table")
    options = {"group_id": "late", "auto_offset_reset": "earliest", "enable_auto_commit": False}
    async with Consumer(topic, bootstrap_servers=site.address, **options) as consumer:
        await anext(consumer)
        findings = (await site.text("/")).partition("produced")[0]
        groups = await site.text("/groups")
        group = await site.text("/groups/late")
        consumer.rewind()

    assert f"Connector {CONNECTOR} has failed" in findings
    assert "Group late is" in findings
    assert "topics late behind 2 " in groups
    assert " 127.0.0.1" in group
    assert "/127.0.0.1" not in group


async def test_same_topic_means_the_same_partition_and_a_key_can_be_deleted(site):
    topic = await site.topic(6, **COMPACTED)
    elsewhere = (partition_for_key(b"\xff", 6) + 1) % 6
    await produce(site, topic, {"key": b"\xff", "partition": elsewhere})
    record = f"/topics/{topic}/records/{elsewhere}"

    assert "Delete this key" in await site.text(f"{record}/0")
    assert (
        await partition_written(site, await site.post(f"{record}/0/again", to=topic)) == elsewhere
    )
    await site.post(f"{record}/0/again", to=topic, tombstone="1")
    assert "Value null" in await site.text(f"{record}/2")


async def test_new_key_follows_the_hash_that_the_topic_was_written_with(site):
    topic, keys = await site.topic(6), [b"key-%d" % number for number in range(9)]
    *written, new = ({"key": k, "partition": crc32_partitioner(k, PARTITIONS, ())} for k in keys)
    assert new["partition"] != partition_for_key(new["key"], 6)
    await produce(site, topic, *written)

    reply = await site.post(f"/topics/{topic}/records", key=new["key"].decode())

    assert await partition_written(site, reply) == new["partition"]


async def test_compacted_topic_is_not_offered_for_emptying(site):
    topic = await site.topic(**COMPACTED)
    await produce(site, topic, {"key": b"k"})

    assert "Empty…" not in await site.text(f"/topics/{topic}")
    assert (await site.get(f"/topics/{topic}/empty")).status == 400


async def test_search_ignores_case_unless_told_otherwise(site):
    topic = await site.topic()
    await produce(site, topic, {"value": b"Ann.Lee"})

    assert (
        "<mark>Ann.Lee</mark>" in (await site.get(f"/topics/{topic}/records", find="ann.lee")).text
    )
    assert "No record matches" in await site.text(f"/topics/{topic}/records", find="ann", case="1")


@pytest.mark.parametrize("begin", ["", "start"])
async def test_search_ends_at_a_time_also_if_timestamps_are_out_of_order(site, begin):
    topic, now_ms = await site.topic(), int(time.time() * 1000)
    ages = (9_000_000, 0, 8_000_000, 0)
    await produce(site, topic, *({"timestamp_ms": now_ms - age_ms} for age_ms in ages))

    page = await site.get(f"/topics/{topic}/records", until="1h", **{"from": begin})

    assert sorted(re.findall(r'/records/0/(\d+)"', page.text)) == ["0", "2"]


@pytest.mark.parametrize(("offset", "step", "found"), [(1, "next", 3), (3, "previous", 1)])
async def test_neighbour_of_a_record_is_not_a_marker(site, offset, step, found):
    topic = await site.transactions(True, True)  # noqa: FBT003

    assert f"offset {found}" in await site.text(f"/topics/{topic}/records/0/{offset}", step=step)


@pytest.mark.parametrize("name", [".", "..", "a/../b", "two\nlines", "<b>&"])
async def test_link_to_a_group_leads_to_that_group(site, name):
    topic = await site.topic()
    await site.admin.alter_group_offsets(name, {TopicPartition(topic, 0): 0})

    listed = (await site.get(f"/topics/{topic}/groups")).text
    link = urlsplit(html.unescape(re.search(r'class="name"><a href="(.*?)"', listed)[1]))
    page = await site.get(unquote(link.path), **dict(parse_qsl(link.query)))

    assert ".." not in link.path
    assert f"</a> {html.escape(name)}</h1>" in page.text
