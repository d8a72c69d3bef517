"""The forms for settings show a preview of what a value would delete."""

import pytest

from ottla.client import Producer
from ottla.client.admin.queue_creation import own_configs
from ottla.model.administration import ConfigResource
from tests.tools.console.site import hidden_fields

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]


async def write(site, topic):
    async with Producer(site.address) as producer:
        await producer.send_and_wait(topic, b"x")


async def settings_of(site, topic):
    return await own_configs(site.admin, ConfigResource.topic(topic))


@pytest.mark.parametrize(
    ("key", "value", "words"),
    [("retention.ms", "2", "deletes 1 record of"), ("cleanup.policy", "compact", "Compacting 1")],
)
async def test_setting_that_deletes_is_changed_only_after_its_preview(site, key, value, words):
    topic = await site.topic()
    await write(site, topic)

    question = await site.post(f"/topics/{topic}", key=key, value=value)
    assert (words in question.text, await settings_of(site, topic)) == (True, {})

    await site.confirm(f"/topics/{topic}", question)
    assert await settings_of(site, topic) == {key: value}


async def test_confirmation_holds_only_for_the_previewed_value(site):
    topic = await site.topic()
    await write(site, topic)
    question = await site.post(f"/topics/{topic}", key="retention.ms", value="1m")

    again = await site.post(f"/topics/{topic}", **hidden_fields(question.text) | {"value": "2"})

    assert (again.status, await settings_of(site, topic)) == (409, {})


@pytest.mark.parametrize("path", ["/brokers/all", "/brokers/0"])
async def test_default_retention_that_deletes_gets_a_preview(site, path):
    await write(site, await site.topic())

    question = await site.post(path, key="log.retention.ms", value="7")

    assert (question.status, "(7 ms) permanently deletes" in question.text) == (409, True)


async def test_retention_with_a_unit_that_deletes_nothing_is_set_at_once(site):
    topic = await site.topic()
    await write(site, topic)

    await site.post(f"/topics/{topic}", key="retention.ms", value="2d")

    assert await settings_of(site, topic) == {"retention.ms": "172800000"}


async def test_more_in_sync_replicas_than_there_are_is_rejected(site):
    for path in (f"/topics/{await site.topic()}", "/brokers/all"):
        reply = await site.post(path, key="min.insync.replicas", value="9")

        assert (reply.status, "cannot be 9" in reply.text) == (400, True)
