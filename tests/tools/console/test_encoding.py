"""The form for a new record encodes by the topic's schema."""

import pytest

from ottla.client import Consumer, TopicPartition
from ottla.common.schemas.codec.framing import prefix_of
from ottla.common.schemas.model import Schema, SchemaType
from tests.common.schemas.examples import record
from tests.integration.access.secured_broker import rule
from tests.tools.console.browser import basic, visit
from tests.tools.console.test_forms import produce_form

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest.mark.slow
async def test_json_is_encoded_and_other_text_is_rejected_unless_it_is_sent_unchanged(site):
    topic = await site.topic()
    schema = Schema(SchemaType.AVRO, record(age="int").text)
    await site.admin.set_password("ann", "ann's password")
    await site.admin.create_acls([rule("all topic", topic, principal="User:ann")])
    found = await site.broker.schemas.register(f"{topic}-value", schema)

    async def send(**fields):
        form = await produce_form(site, topic)
        path, login = f"/topics/{topic}/records", basic("ann", "ann's password")
        return (await visit(site.console, "POST", path, form | fields, authorization=login)).status

    statuses = [
        await send(value="plain"),
        await send(value='{"age": 1}'),
        await send(value="plain", unchanged="1"),
    ]

    assert statuses == [400, 303, 303]
    async with Consumer(bootstrap_servers=site.address, auto_offset_reset="earliest") as consumer:
        consumer.assign([TopicPartition(topic, 0)])
        values = [(await consumer.getone()).value for _ in range(2)]
    assert values == [prefix_of(found.registered.schema_id) + b"\2", b"plain"]


@pytest.mark.slow
async def test_user_whom_the_registry_rejects_cannot_add_text_to_a_topic_with_a_schema(site):
    topic = await site.topic()
    await site.broker.schemas.register(f"{topic}-value", Schema(SchemaType.AVRO, '"int"'))

    reply = await site.post(
        f"/topics/{topic}/records", **await produce_form(site, topic), value="x"
    )

    assert reply.status == 400
