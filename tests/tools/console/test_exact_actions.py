"""An action does what its page showed, and a setting that is confirmed has its effect."""

import html
import json
import time

import pytest

from ottla.client import Producer, TopicPartition
from ottla.client.admin.resets import Target, plan_reset
from ottla.model.acls import Permission
from ottla.model.administration import ConfigResource
from ottla.model.image import QuotaEntity
from tests.integration.access.secured_broker import rule
from tests.tools.console.browser import hidden_fields, visit

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

RATE = "producer_byte_rate"


async def with_times(site, *times_ms):
    topic = await site.topic()
    async with Producer(site.address) as producer:
        for each in times_ms:
            await producer.send(topic, b"x", timestamp_ms=each)
    return topic


async def schedule(site, queue, value):
    async with Producer(site.address) as producer:
        await producer.send(queue, value, delay=3600, schedule_id="report")


async def test_reset_by_time_ignores_the_markers_of_transactions(site):
    topic = await site.topic()
    async with Producer(site.address, transactional_id=topic) as producer:
        for at_ms in (1000, 2000, 3000):
            async with producer.transaction():
                await producer.send(topic, b"x", timestamp_ms=at_ms)

    plan = await plan_reset(site.admin, topic, Target("time", 2500), [TopicPartition(topic, 0)])

    assert [each.new for each in plan.changes] == [4]


async def test_deletion_by_time_says_how_many_older_records_remain(site):
    topic = await with_times(site, *[1] * 5, int(time.time() * 1000), *[1] * 15)
    path = f"/topics/{topic}/empty"

    question = await site.get(path, before="1d")
    done = await site.after(await site.confirm(path, question, confirm=topic))

    assert "deletes 5 records" in question.text
    assert "keeps 15 older records" in done
    assert "ottla erase" in done


async def test_older_records_after_a_recent_first_one_are_not_denied(site):
    topic = await with_times(site, int(time.time() * 1000), 1, 1)

    assert "keeps 2 older records" in await site.text(f"/topics/{topic}/empty", before="1d")


async def test_cancel_does_not_take_the_replacement_of_the_job_that_it_showed(site):
    await site.admin.create_queue("reports", partitions=1)
    await schedule(site, "reports", b"the first")
    question = await site.post("/jobs", queue="reports", action="cancel", ids="scheduled:report")
    await schedule(site, "reports", b"the second")

    again = await site.confirm("/jobs", question)

    assert ("the first" in question.text, "the second" in again.text) == (True, True)
    assert await site.admin.count_scheduled("reports") == 1


async def test_button_of_a_list_does_not_run_the_replacement_of_its_job(site):
    await site.admin.create_queue("digests", partitions=1)
    await schedule(site, "digests", b"the first")
    listed = await site.get("/jobs", queue="digests", state="scheduled")
    await schedule(site, "digests", b"the second")

    reply = await site.post("/jobs", **hidden_fields(listed.text) | {"action": "run-now"})

    assert "was replaced" in await site.after(reply)


async def test_job_is_found_by_text_behind_escapes(site):
    await site.admin.create_queue("letters", partitions=1)
    await site.store("letters", json.dumps({"to": json.dumps({"name": "Müller"})}).encode())

    found = await site.admin.list_jobs("letters", "waiting", search="müller")

    assert len(found.jobs) == 1


async def test_spaces_are_part_of_a_key(site):
    topic = await site.topic()
    for key in (b"ann", b"ann "):
        await site.store(topic, b"value of <%b>" % key, key=key)

    page = html.unescape((await site.get(f"/topics/{topic}/records.jsonl", key="ann ")).text)

    assert ("<ann >" in page, "<ann>" in page) == (True, False)


@pytest.mark.parametrize(("asked", "count"), [({}, 1), ({"scan": 1}, 3)])
async def test_download_has_the_records_of_its_list(site, asked, count):
    topic = await site.topic(**{"key.index": "true", "cleanup.policy": "compact"})
    for value in (b"1", b"2", b"3"):
        await site.store(topic, value, key=b"ann")

    listed = await site.get(f"/topics/{topic}/records", key="ann", **asked)
    file = await site.get(f"/topics/{topic}/records.jsonl", key="ann", **asked)

    assert (listed.text.count("data-open"), len(file.text.splitlines())) == (count, count)
    assert ("records.jsonl?key=ann&amp;scan=1" in listed.text) == bool(asked)


@pytest.mark.parametrize(
    ("key", "value", "stake"),
    [
        ("default.replication.factor", "9", "no topic could be created"),
        ("message.max.bytes", "10", "rejected as too large"),
    ],
)
async def test_setting_that_stops_the_cluster_asks_first(site, key, value, stake):
    reply = await site.post("/brokers/all", key=key, value=value)

    assert (reply.status, stake in reply.text) == (409, True)


async def test_setting_without_effect_is_marked(site):
    done = await site.after(await site.post("/brokers/all", key="num.io.threads", value="16"))

    assert "is now 16. It has no effect in Ottla." in done
    assert "num.io.threads set for all brokers no effect in Ottla" in done


async def test_duration_is_echoed_with_its_unit(site):
    topic = await site.topic()

    reply = await site.post(f"/topics/{topic}", key="retention.ms", value="30 days")

    assert "is now 2592000000 (30 d" in await site.after(reply)


async def test_retention_of_a_compacted_topic_applies(site):
    question = await site.get("/new-topic", name="prices", compact="1", retention="2 days")
    await site.confirm("/new-topic", question)

    resource = ConfigResource.topic("prices")
    keys = ["cleanup.policy", "retention.ms"]
    entries = (await site.admin.describe_configs([resource], keys=keys))[resource]
    assert [each.value for each in entries] == ["compact,delete", "172800000"]


async def test_quota_that_another_overrides_is_marked(site):
    await site.post("/quotas", user="*", key=RATE, value="10MB/s")

    done = await site.after(await site.post("/quotas", client_id="slow", key=RATE, value="20kB"))
    await site.admin.alter_quotas(QuotaEntity(""), {RATE: None})

    assert f"it has no effect, because the {RATE} of user * takes precedence" in done
    assert "client id slow Has no effect" in done


async def test_password_of_an_existing_user_is_replaced_only_on_request(site):
    await site.admin.set_password("carl", "old")

    refused = await site.post("/access/users", name="carl", password="new")
    accepted = await site.post("/access/users", name="carl", password="new", replaces="1")

    assert "user carl exists" in refused.text.lower()
    assert accepted.status == 303


async def test_password_must_be_repeated_correctly(site):
    reply = await site.post("/access/users", name="dora", password="one", repeated="other")

    assert "repeated password differs" in reply.text


async def test_removed_user_leaves_no_rule_and_no_quota(site):
    await site.admin.set_password("eve", "x")
    await site.set_rules(rule("read topic", principal="User:eve", permission=Permission.DENY))
    await site.admin.alter_quotas(QuotaEntity("eve", "app"), {RATE: 1000})

    path = "/access/remove-user"
    await site.confirm(path, await site.get(path, name="eve"))

    assert not await site.admin.list_acls()
    assert QuotaEntity("eve", "app") not in await site.admin.list_quotas()


async def test_administrator_is_asked_before_removing_their_own_last_right(site):
    await site.set_rules(rule("all cluster"))
    form = {"user": "ann", "operation": "all", "type": "cluster", "remove": "1"}

    status, page = await site.visit("POST", "/access/rules", form)

    assert (status, "could no longer change rules" in page) == (409, True)


async def test_form_grants_and_takes_back_the_rules_that_it_shows(site):
    await site.set_rules()
    path, wishes = "/access/rights", {"user": "ann", "consume": "orders, sales", "group": "billing"}

    question = await site.get(path, **wishes)
    await site.confirm(path, question)
    granted = await site.admin.list_acls()
    await site.confirm(path, await site.get(path, **wishes, revoke="1"))

    assert [str(each) in question.text for each in granted] == [True] * 3
    assert not await site.admin.list_acls()


async def test_login_returns_to_the_page_that_was_asked_for_and_to_no_other_site(site):
    async def target(asked):
        reply = await visit(
            site.console, "GET", "/login", {"next": asked}, authorization=site.authorization
        )
        return reply.headers["location"]

    assert await target("/topics?find=a") == "/topics?find=a"
    assert await target("//other.example/") == "/"
