"""With more groups, queues, topics or transactions than a page has, the last one is checked too."""

import asyncio
import re
import time
from contextlib import AsyncExitStack

import pytest

from ottla.cli.doctor.run import report
from ottla.client import Admin, ConfigChange, ConfigResource, NewTopic, Producer
from ottla.client.admin.pages import PAGE_ITEMS
from ottla.client.admin.queue_readers import other_readers
from ottla.common.runtime.bounded_map import for_each
from ottla.model.ids import TopicPartition
from ottla.model.limits import TOPICS_PER_REQUEST_MAX
from ottla.tools.connect.worker import DEFAULTS
from ottla.tools.console import access
from ottla.tools.console.groups import PARTITIONS_SHOWN
from ottla.tools.health.checks import examine
from ottla.tools.health.collect import Collector
from ottla.tools.health.connector_facts import collect_connect
from tests.integration.access.secured_broker import PASSWORD, TOPIC, USER, rule

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module"), pytest.mark.timeout(300)]


async def many(count, make):
    await for_each([f"many-{number:04}" for number in range(count)], make, at_once=32)


async def old_record(site, topic):
    async with Producer(site.address) as producer:
        await producer.send_and_wait(topic, b"x", timestamp_ms=int(time.time() - 3600) * 1000)


async def eventually(site, path, words, **query):
    """Return a page once the checks that it waits for have finished."""
    async with asyncio.timeout(60):
        while words not in (text := await site.text(path, **query)):  # noqa: ASYNC110
            await asyncio.sleep(0.1)
    return text


async def test_last_of_many_groups_is_reported_everywhere(site):
    quiet, late = TopicPartition(await site.topic(), 0), TopicPartition(await site.topic(), 0)
    await old_record(site, late.topic)
    await many(3 * PAGE_ITEMS, lambda name: site.admin.alter_group_offsets(name, {quiet: 0}))
    await site.admin.alter_group_offsets("zz-last", {late: 0})

    facts = await Collector(site.admin).collect()

    assert ("zz-last" in facts.backlogs, facts.has_all_readers, facts.unseen) == (True, True, ())
    assert await other_readers(site.admin, "queue", [late.topic]) == ["zz-last"]
    await eventually(site, "/groups", "zz-last")
    await eventually(site, f"/topics/{late.topic}/groups", "zz-last")
    await eventually(site, "/", "zz-last")


async def test_last_of_many_queues_is_reported(site):
    await many(PAGE_ITEMS, lambda name: site.admin.create_queue(f"q-{name}", partitions=1))
    await site.admin.create_queue("zz-queue", partitions=1)
    await old_record(site, "zz-queue")

    facts = await Collector(site.admin).collect()

    assert [each.queue for each in examine(facts) if "waiting record" in each.problem] == [
        "zz-queue"
    ]
    await eventually(site, "/queues", "zz-queue")


async def test_settings_of_the_last_of_many_topics_are_checked(site):
    await site.admin.create_topics([NewTopic(f"t-{n}", 1) for n in range(TOPICS_PER_REQUEST_MAX)])
    await site.admin.create_topics([NewTopic("zz-topic", 1)])
    change = ConfigChange("retention.ms", "1000")
    await site.admin.alter_configs({ConfigResource.topic("zz-topic"): [change]})

    facts = await Collector(site.admin).collect()

    assert facts.topic_settings["zz-topic"]["retention.ms"] == "1000"


async def test_last_of_many_open_transactions_is_checked(site):
    topic = await site.topic()
    async with AsyncExitStack() as stack:

        async def begin(name):
            producer = Producer(site.address, transactional_id=name, transaction_timeout_ms=600_000)
            await stack.enter_async_context(producer)
            await producer.begin_transaction()
            stack.push_async_callback(producer.abort_transaction)
            await producer.send_and_wait(topic, b"x")

        await many(PAGE_ITEMS, begin)
        await begin("zz-transaction")

        facts = await Collector(site.admin).collect()
        page = await site.text("/transactions", skip=str(PAGE_ITEMS))

    assert facts.transactions[-1].transactional_id == "zz-transaction"
    assert "zz-transaction Ongoing" in page and "Abort" in page  # noqa: PT018


async def test_hidden_settings_of_one_topic_do_not_hide_the_others_and_are_no_warning(site):
    await site.admin.create_topics([NewTopic(f"{TOPIC}-open", 1)])
    await site.set_rules(rule("describe topic"), rule("describe_configs topic", f"{TOPIC}-open"))

    async with Admin(site.address, username=USER, password=PASSWORD) as admin:
        facts = await Collector(admin).collect()

    assert list(facts.topic_settings) == [f"{TOPIC}-open"]
    assert any(f"not seen: settings of topic {TOPIC}:" in line for line in report(facts, []))
    assert not facts.unchecked


async def test_failed_connector_is_found_behind_many_later_states_of_another(site):
    topic = DEFAULTS["status.storage.topic"]
    await site.admin.create_topics([NewTopic(topic, 1)])
    async with Producer(site.address) as producer:
        await producer.send(topic, b'{"state": "FAILED"}', key=b"status-connector-quiet")
        for _ in range(10_001):
            await producer.send(topic, b'{"state": "RUNNING"}', key=b"status-connector-noisy")
    topics = await site.admin.describe_topics([topic])

    facts = await collect_connect(site.admin, topics, [], worker="", has_workers=False)

    assert facts.recorded_as_failed == ["quiet"]


async def test_pages_of_a_wide_group_and_queue_keep_the_partition_that_waited_longest(site):
    await site.admin.create_queue("wide", partitions=PARTITIONS_SHOWN + 1)
    partitions = [TopicPartition("wide", number) for number in range(PARTITIONS_SHOWN + 1)]
    async with Producer(site.address) as producer:
        for each in 2 * partitions[:-1]:
            await producer.send("wide", b"x", partition=each.partition)
        await producer.send("wide", b"x", partition=PARTITIONS_SHOWN, timestamp_ms=1)
    await site.admin.alter_group_offsets("wide-readers", dict.fromkeys(partitions, 0))

    for path in ("/groups/wide-readers", "/queues/wide"):
        text = await site.text(path)
        assert re.search(rf"wide\W+{PARTITIONS_SHOWN}\b", text)
        assert "The 500 of 501 partitions that most need attention" in text


async def test_last_of_many_rules_is_shown_if_it_cannot_match(site):
    rules = [rule("read topic", f"topic-{number}") for number in range(access.ROWS)]
    await site.set_rules(*rules)
    unmatchable = rule("read topic", "zz", principal="User:zz", host="zz.example")
    await site.admin.create_acls([unmatchable], force=True)

    assert "zz.example" in await site.text("/access")
