"""The pages of groups, queues and transactions are true, and their forms do what they showed."""

import re
from contextlib import asynccontextmanager

import pytest

from ottla.cli.group.lag import partition_rows
from ottla.client import Consumer, NewTopic, Producer
from ottla.client.admin.transactions import abort_described
from ottla.model import dead_letters
from ottla.model.errors import InvalidTransactionStateError
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.tools.health.checks import examine
from ottla.tools.health.collect import Collector
from ottla.tools.health.group_watch import GroupWatch
from tests.integration.access.secured_broker import GROUP, TOPIC, rule
from tests.tools.console.browser import hidden_fields

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]


async def filled(site, *counts):
    """Return a topic with so many records in each partition; the last one has the oldest."""
    topic = await site.topic(len(counts))
    async with Producer(site.address) as producer:
        for partition, count in enumerate(counts):
            for offset in range(count):
                value = f"p{partition}-o{offset}"
                await producer.send(topic, value, partition=partition, timestamp_ms=9 - partition)
    return topic


async def commit(site, topic, offset, partition=0):
    await site.admin.alter_group_offsets(topic, {TopicPartition(topic, partition): offset})


async def committed(site, group):
    found = await site.admin.group_offsets(group)
    return {each.partition: at.offset for each, at in found.items()}


async def lags(site, group):
    """Return the lag according to the command, the page, the metrics and the doctor."""
    rows, _ = await partition_rows(site.admin, [group])
    page = re.search(r"records behind (\d+)", await site.text(f"/groups/{group}"))
    series = re.findall(
        rf'ottla_group_lag_records{{group="{group}".*}} (\S+)', await site.metrics()
    )
    unread = (await Collector(site.admin, watch=GroupWatch()).collect()).unread.get(group, {})
    return {
        sum(row.lag for row in rows),
        int(page[1]),
        sum(map(float, series)),
        unread.get(group, 0),
    }


async def findings(site, **about):
    found = examine(await Collector(site.admin, watch=GroupWatch()).collect())
    return [each for each in found if replace(each, **about) == each]


async def new_queue(site, name, *values, **options):
    await site.admin.create_queue(name, partitions=1)
    await send(site, name, *values, **options)
    return name


async def send(site, topic, *values, **options):
    async with Producer(site.address) as producer:
        for value in values:
            await producer.send(topic, value, **options)


async def add_letters(site, name, count):
    headers = {dead_letters.TOPIC: name, dead_letters.GROUP: name, dead_letters.PARTITION: "0"}
    for offset in range(count):
        await send(site, f"dlq.{name}", b"x", headers=headers | {dead_letters.OFFSET: str(offset)})


@asynccontextmanager
async def open_transaction(site, topic, **options):
    async with Producer(site.address, transactional_id=f"{topic}-till") as producer:
        await producer.begin_transaction()
        await producer.send_and_wait(topic, b"undecided", **options)
        yield producer
        await producer.commit_transaction()


async def test_partitions_without_a_commit_count_everywhere(site):
    topic = await filled(site, 5, 10, 15)
    await commit(site, topic, 5)

    assert await lags(site, topic) == {25}


async def test_reset_of_all_includes_partitions_without_a_commit(site):
    topic = await filled(site, 5, 10, 15)
    await commit(site, topic, 5)

    preview = await site.get("/reset-group", group=topic, to="end")
    await site.confirm("/reset-group", preview)

    assert "will skip 25 records" in preview.text
    assert await committed(site, topic) == {0: 5, 1: 10, 2: 15}


async def test_group_whose_consumer_left_without_a_commit_has_its_lag_everywhere(site):
    topic = await filled(site, 2)
    options = {"group_id": topic, "enable_auto_commit": False}
    async with Consumer(topic, bootstrap_servers=site.address, **options) as consumer:
        await anext(consumer)
        consumer.rewind()

    assert await lags(site, topic) == {2}
    assert "offset 0 p0-o0" in await site.text(f"/groups/{topic}")


async def test_reset_to_the_end_keeps_records_that_came_after_the_preview(site):
    topic = await filled(site, 2)
    await commit(site, topic, 0)
    preview = await site.get("/reset-group", group=topic, to="end")
    await send(site, topic, b"later")

    await site.confirm("/reset-group", preview)

    assert await committed(site, topic) == {0: 2}


async def test_reset_asks_again_if_the_topic_was_recreated(site):
    topic = await filled(site, 2)
    preview = await site.get("/reset-group", group=topic, topic=topic, to="end")
    await site.admin.delete_topics([topic])
    await site.admin.create_topics([NewTopic(topic, 1)])

    assert (await site.confirm("/reset-group", preview)).status == 409


async def test_value_that_a_reset_would_ignore_is_rejected(site):
    text = await site.text("/reset-group", group=GROUP, to="start", value="17")

    assert "'17' does not apply to the earliest offset" in text


async def test_group_that_has_reached_an_open_transaction_names_it_everywhere(site, capsys):
    topic = await site.topic()
    await commit(site, topic, 0)
    options = {"group_id": topic, "enable_auto_commit": False}
    async with (
        open_transaction(site, topic, timestamp_ms=1),
        Consumer(topic, bootstrap_servers=site.address, **options) as consumer,
    ):
        while not consumer.assignment():
            await consumer.getmany(timeout_ms=20)
        page = (await site.get(f"/groups/{topic}")).text
        await partition_rows(site.admin, [topic])
        (finding,) = await findings(site, group=topic)

    assert f'href="/transactions?find={topic}-till"' in page
    assert ">blocked<" in page
    assert f"for the open transaction of {topic}-till" in capsys.readouterr().err
    assert finding.transaction == f"{topic}-till"


async def test_group_with_records_before_an_open_transaction_does_not_wait(site):
    topic = await filled(site, 1)
    await commit(site, topic, 0)
    async with open_transaction(site, topic):
        assert "waits for" not in await site.text(f"/groups/{topic}")


async def test_hidden_topic_makes_a_lag_unknown_and_prevents_a_reset_of_all(site):
    group, hidden = f"{GROUP}-hidden", await filled(site, 3)
    await site.admin.alter_group_offsets(group, {TopicPartition(hidden, 0): 0})
    await site.set_rules(rule("read group"), rule("read topic"))

    _, page = await site.visit("GET", f"/groups/{group}", {})
    _, reset = await site.visit("GET", "/reset-group", {"group": group, "to": "end"})

    assert "leaves out topics that you may not describe" in page
    assert (">unknown<" in page, hidden in page) == (True, False)
    assert "not all its offsets can be reset" in reset


async def test_user_who_may_not_read_sees_the_lag_but_no_record(site):
    await site.set_rules(rule("describe group"), rule("describe topic"))

    status, page = await site.visit("GET", f"/groups/{GROUP}", {})

    assert (status, f"/topics/{TOPIC}/records/0/0" in page) == (200, True)
    assert "the content of a record" not in page


async def test_jobs_behind_an_open_transaction_are_blocked_everywhere(site):
    name = await new_queue(site, "held")
    async with open_transaction(site, name):
        await send(site, name, b"a", b"b", b"c")
        page, listed = await site.text(f"/queues/{name}"), await site.text("/queues", find=name)
        question = await site.post("/jobs", queue=name, action="purge")
        done = await site.after(await site.confirm("/jobs", question))
        (finding,) = await findings(site, queue=name)

    assert "3 jobs are blocked by the open transaction of held-till" in page
    assert "An open transaction blocks 3 jobs. blocked" in listed
    assert 'href="/transactions?find=held-till"' in question.text
    assert "Not purged: 3 jobs of queue held are blocked" in done
    assert finding.transaction == "held-till"


async def test_purge_keeps_the_jobs_that_came_after_its_question(site):
    name = await new_queue(site, "purged", b"a", b"b")
    await send(site, name, b"c", delay=3600)
    question = await site.post("/jobs", queue=name, action="purge")
    await send(site, name, b"later")
    await send(site, name, b"later", delay=3600)

    assert "Purged 3 jobs of queue purged." in await site.after(
        await site.confirm("/jobs", question)
    )
    for state in ("waiting", "scheduled"):
        assert [job.value for job in (await site.admin.list_jobs(name, state)).jobs] == [b"later"]


@pytest.mark.parametrize(("action", "status"), [("purge", 409), ("cancel", 400)])
async def test_form_does_not_change_a_recreated_queue(site, action, status):
    name = await new_queue(site, f"recreated-{action}", b"old")
    page = await site.get(
        "/jobs" if action == "cancel" else f"/queues/{name}", queue=name, state="waiting"
    )
    question = await site.post("/jobs", **hidden_fields(page.text, f'value="{action}"'))
    await site.admin.delete_queue(name)
    await new_queue(site, name, b"new")

    assert (await site.confirm("/jobs", question)).status == status
    assert (await site.admin.describe_queue(name)).waiting == 1


async def test_question_before_deleting_a_topic_names_its_scheduled_records(site):
    name = await new_queue(site, "delayed", {"task": "remind"}, delay=3600)

    question = await site.post(f"/topics/{name}/delete")

    assert "It also drops 1 scheduled record." in question.text


async def test_run_now_names_its_job(site):
    name = await new_queue(
        site,
        "named",
        {"task": "remind", "args": ["ada"], "kwargs": {}},
        delay=3600,
        schedule_id="inv-1",
    )
    page = await site.get("/jobs", queue=name, state="scheduled")

    done = await site.after(await site.post("/jobs", **hidden_fields(page.text, "run-now")))

    assert "Ended the wait of job scheduled:inv-1 of queue named, remind('ada')." in done


@pytest.mark.parametrize("limit", [1, 2, 50])
async def test_search_lists_the_job_with_that_id_first_and_then_the_others(site, limit):
    name, cursor, found = await new_queue(site, f"invoices-{limit}"), None, []
    for delay, schedule_id in enumerate(("inv-10", "other", "inv-1", "inv-11"), 3600):
        await send(site, name, b"x", delay=delay, schedule_id=schedule_id)

    while cursor or not found:
        page = await site.admin.list_jobs(
            name, "scheduled", search="inv-1", limit=limit, cursor=cursor
        )
        found, cursor = [*found, *(job.id for job in page.jobs)], page.next_cursor

    assert found == ["scheduled:inv-1", "scheduled:inv-10", "scheduled:inv-11"]


async def test_discard_counts_only_unresolved_letters_and_asks_again_if_they_change(site):
    name = await new_queue(site, "letters")
    await add_letters(site, name, 3)
    await site.admin.discard_dead_letters(name, ["0"])
    question = await site.post("/dead-letters", queue=name, action="discard", ids="0-2")
    await site.admin.discard_dead_letters(name, ["1"])

    again = await site.confirm("/dead-letters", question)
    done = await site.after(await site.confirm("/dead-letters", again))

    assert ("Discard 2 dead letters" in question.text, again.status) == (True, 409)
    assert "Discarded 1 dead letter of queue letters (2)." in done


async def test_queue_without_its_topic_is_not_healthy(site):
    name = await new_queue(site, "orphan", b"a")
    await site.admin.purge_queue(name)
    await site.admin.delete_topics([name])

    assert "status no topic waiting \N{EN DASH}" in await site.text(f"/queues/{name}")
    assert "no topic \N{EN DASH}" in await site.text("/queues", find=name)
    assert [each.problem for each in await findings(site, queue=name)] == [
        "The topic of queue orphan does not exist."
    ]


async def test_queue_that_the_user_may_not_count_is_not_empty(site):
    name = await new_queue(site, f"{GROUP}-jobs", b"a")
    await site.admin.run_jobs_now(name, [f"{name}:0:0"])  # creates the group
    await site.set_rules(rule("describe group"))

    _, page = await site.visit("GET", f"/queues/{name}", {})

    assert "The jobs cannot be counted." in page
    assert "You may not describe the settings" in page


async def test_abort_spares_the_next_transaction_of_the_producer(site):
    topic = await site.topic()
    async with open_transaction(site, topic) as producer:
        page = await site.get("/transactions", find=topic)
        await producer.commit_transaction()
        await producer.begin_transaction()
        await producer.send_and_wait(topic, b"next")

        assert "Nothing was done" in (await site.confirm("/transactions", page)).text


@pytest.mark.parametrize("field", ["producer_id", "producer_epoch", "started_at_ms"])
async def test_coordinator_aborts_only_the_transaction_that_was_described(site, field):
    topic = await site.topic()
    async with open_transaction(site, topic):
        found = await site.admin.describe_transaction(f"{topic}-till")

        with pytest.raises(InvalidTransactionStateError, match="another one is open"):
            await abort_described(site.admin, replace(found, **{field: getattr(found, field) + 1}))
