"""A form does what its page showed, once, and only a change can put a message on a page."""

from __future__ import annotations

import asyncio

import pytest
from starlette.responses import RedirectResponse, Response

from ottla.client.admin.logs import Logs
from ottla.console.forms import Forms, Message
from ottla.model.ids import TopicPartition
from tests.console.browser import hidden_fields

pytestmark = pytest.mark.asyncio(loop_scope="module")


async def records_in(site, topic):
    partition = TopicPartition(topic, 0)
    return len((await (await Logs.of(site.admin, [topic])).bounds([partition]))[partition])


async def produce_form(site, topic):
    return hidden_fields((await site.get(f"/topics/{topic}/records")).text)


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

    assert f"max.message.bytes of {topic} is now 5000." in await site.after(reply)


async def test_message_is_shown_only_to_the_user_who_made_the_change():
    forms = Forms()
    message_id = forms.keep("ann", Message("Done."))

    assert [forms.message(user, message_id) for user in ("ann", "bob")] == [Message("Done."), None]
