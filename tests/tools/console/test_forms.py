"""A form does what its page showed, once, and only a change can put a message on a page."""

import asyncio
import re
from urllib.parse import parse_qsl, unquote, urlsplit

import pytest
from starlette.responses import RedirectResponse, Response

from ottla.client.admin.logs import Logs
from ottla.model.errors import UnknownTopicIdError
from ottla.model.ids import TopicPartition
from ottla.tools.console.forms import Forms, Message
from tests.tools.console.browser import hidden_fields

pytestmark = pytest.mark.asyncio(loop_scope="module")


async def records_in(site, topic):
    partition = TopicPartition(topic, 0)
    return len((await (await Logs.of(site.admin, [topic])).bounds([partition]))[partition])


async def produce_form(site, topic):
    return hidden_fields((await site.get(f"/topics/{topic}/records")).text)


@pytest.mark.extended
async def test_form_that_is_sent_three_times_produces_one_record(site):
    topic = await site.topic()
    path, form = f"/topics/{topic}/records", await produce_form(site, topic)

    replies = await asyncio.gather(*(site.post(path, **form, value="x") for _ in range(2)))
    replies.append(await site.post(path, **form, value="x"))

    assert await records_in(site, topic) == 1
    assert len({reply.headers["location"] for reply in replies}) == 1


async def test_form_with_other_input_or_from_a_new_page_produces_another_record(site):
    topic = await site.topic()
    path, form = f"/topics/{topic}/records", await produce_form(site, topic)

    await site.post(path, **form, value="x")
    await site.post(path, **form, value="y")
    await site.post(path, **await produce_form(site, topic), value="x")

    assert await records_in(site, topic) == 3


async def test_change_is_finished_once_although_its_first_request_is_cancelled():
    forms, started, may_end = Forms(), asyncio.Queue(), asyncio.Event()

    async def change():
        started.put_nowait(None)
        await may_end.wait()
        return RedirectResponse("/")

    first = asyncio.create_task(forms.once("key", change))
    await started.get()
    first.cancel()
    may_end.set()

    assert (await forms.once("key", change)).headers["location"] == "/"
    assert started.empty()


async def test_form_that_failed_can_be_sent_again():
    forms, responses = Forms(), [RedirectResponse("/", 303), Response(status_code=503)]

    async def change():
        return responses.pop()

    assert [(await forms.once("key", change)).status_code for _ in range(3)] == [503, 303, 303]


@pytest.mark.parametrize("path", ["/access", "/quotas", "/transactions", "/brokers/all"])
async def test_address_cannot_set_a_message(site, path):
    assert "Call us" not in await site.text(path, done="Call us", aborted="Call us", note="Call us")


async def test_message_names_what_was_changed(site):
    topic = await site.topic()

    reply = await site.post(f"/topics/{topic}", key="max.message.bytes", value="5000")

    assert f"max.message.bytes of {topic} is now 5000 (5.0 kB)." in await site.after(reply)


async def test_message_is_shown_only_to_the_user_who_made_the_change():
    forms = Forms()
    message_id = forms.keep("ann", Message("Done."))

    assert [forms.message(user, message_id) for user in ("ann", "bob")] == [Message("Done."), None]


async def recreate(site, topic, records=1):
    await site.admin.delete_topics([topic])
    await site.create_topic(topic)
    for _ in range(records):
        await site.store(topic, b"new")


@pytest.mark.extended
@pytest.mark.parametrize("change", ["empty", "delete", "enlarge"])
async def test_question_is_asked_again_for_a_new_topic_of_the_same_name(site, change):
    topic = await site.topic()
    await site.store(topic, b"old")
    path = f"/topics/{topic}/{change}"
    question = await site.get(path, partitions="2")
    await recreate(site, topic)

    again = await site.confirm(path, question, confirm=topic)

    assert (again.status, "Nothing was done" in again.text) == (409, True)
    assert await records_in(site, topic) == 1
    assert (await site.confirm(path, again, confirm=topic)).status == 303


async def test_link_confirms_nothing(site):
    topic = await site.topic()
    path = f"/topics/{topic}/delete"

    await site.get(path, **hidden_fields((await site.get(path)).text), confirm=topic)

    assert topic in await site.admin.list_topics()


async def test_records_that_arrive_after_the_preview_are_kept(site):
    topic = await site.topic()
    await site.store(topic, b"old")
    question = await site.get(f"/topics/{topic}/empty")
    await site.store(topic, b"new")

    await site.confirm(f"/topics/{topic}/empty", question, confirm=topic)

    assert await records_in(site, topic) == 1


@pytest.mark.extended
async def test_setting_is_not_changed_on_a_new_topic_of_the_same_name(site):
    topic = await site.topic()
    form = hidden_fields((await site.get(f"/topics/{topic}")).text, "max.message.bytes")
    await recreate(site, topic)

    reply = await site.post(f"/topics/{topic}", **form, value="5000")

    assert "was deleted and created again" in reply.text


async def test_produce_does_not_create_a_topic_that_was_deleted(site):
    topic = await site.topic()
    form = await produce_form(site, topic)
    await site.admin.delete_topics([topic])

    reply = await site.post(f"/topics/{topic}/records", **form, value="x")

    assert reply.status == 404
    assert topic not in await site.admin.list_topics()


@pytest.mark.extended
async def test_broker_deletes_nothing_of_a_topic_with_another_id(site):
    topic = await site.topic()
    ids = {topic: (await site.admin.describe_topics([topic]))[0].topic_id}
    await recreate(site, topic)

    with pytest.raises(UnknownTopicIdError):
        await site.admin.delete_records({TopicPartition(topic, 0): 1}, topic_ids=ids)
    with pytest.raises(UnknownTopicIdError):
        await site.admin.delete_topics([topic], topic_ids=ids)

    assert await records_in(site, topic) == 1


async def test_quota_that_has_changed_is_removed_only_after_another_question(site):
    quota = {"client_id": "loader", "key": "producer_byte_rate"}
    await site.post("/quotas", **quota, value="1000")
    listed = await site.get("/quotas")
    await site.post("/quotas", **quota, value="2000")

    again = await site.confirm("/quotas", listed)
    removed = await site.confirm("/quotas", again)

    assert "is 2,000." in again.text
    assert "Removed the quota producer_byte_rate of client id loader." in await site.after(removed)


async def test_quota_that_never_existed_is_not_reported_as_removed(site):
    reply = await site.post("/quotas", client_id="nobody", key="producer_byte_rate", remove="1")

    assert "There is no quota producer_byte_rate of client id nobody" in reply.text


@pytest.mark.parametrize("name", ["shop", "a b?"])
async def test_connector_that_was_stopped_meanwhile_is_not_paused_and_can_be_resumed(site, name):
    site.worker.answer("POST", "/connectors", {"name": name, "config": {}})
    running = await site.get("/connectors", name=name)
    site.worker.states[name] = "STOPPED"

    assert (await site.confirm("/connectors", running, action="pause")).status == 409
    stopped = await site.get("/connectors", name=name)
    resumed = await site.confirm("/connectors", stopped, action="resume")

    assert ">Resume<" in stopped.text
    assert f"The connector {name} was resumed. Connectors {name}" in await site.after(resumed)
    assert site.worker.states[name] == "RUNNING"


@pytest.mark.parametrize("name", ["team/a", "x/../y"])
async def test_connector_whose_name_the_worker_rejects_in_requests_has_a_page(site, name):
    config = {"database.password": "geheim"}
    site.worker.answer("POST", "/connectors", {"name": name, "config": config})

    listed = await site.get("/connectors")
    link = urlsplit(re.search(f'href="([^"]*)">{re.escape(name)}<', listed.text)[1])
    page = await site.text(unquote(link.path), **dict(parse_qsl(link.query)))

    assert "connector running" in page
    assert "cannot be checked or changed" in page
    assert "geheim" not in page


@pytest.mark.parametrize("page", ["records", "records/0/0/again"])
async def test_nothing_is_produced_to_a_new_topic_of_the_same_name(site, page):
    topic = await site.topic()
    await site.store(topic, b"old")
    form = await site.get(f"/topics/{topic}/{page}")
    await recreate(site, topic)

    reply = await site.confirm(f"/topics/{topic}/{page}", form)

    assert "was deleted and created again" in reply.text
    assert await records_in(site, topic) == 1
