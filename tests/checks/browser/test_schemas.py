"""A record with a schema opens decoded, and leads to its bytes, its schema and its history."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest

from ottla.client.blocking import Producer
from ottla.client.schemas.registry import SchemaRegistry
from ottla.common.schemas.codec.framing import prefix_of
from tests.common.schemas.examples import OPTIONAL, record

pytestmark = [pytest.mark.browser, pytest.mark.timeout(180)]


def test_record_leads_to_its_bytes_and_to_the_changes_of_its_schema(page, cluster):
    topic, registry = cluster.topic("people" * 12), SchemaRegistry(cluster.schema_registry_url)
    with ThreadPoolExecutor(1) as thread:  # Playwright occupies this thread's event loop
        for schema in (record(name="string"), record(name="string", note=OPTIONAL)):
            registering = registry.register(f"{topic}-value", schema)
            schema_id = thread.submit(asyncio.run, registering).result()
    with Producer(cluster.grpc) as producer:
        producer.send(topic, prefix_of(schema_id) + b"\6ann\0")

    page.goto(f"/topics/{topic}/records?field=name=ann")
    page.get_by_role("cell", name='"ann"').click()
    for form, text in (("bytes", "06 61 6e 6e 00"), ("schema", '"fields"')):
        page.get_by_role("link", name=form, exact=True).click()
        page.get_by_label("Value", exact=True).get_by_text(text).wait_for()
    page.get_by_role("link", name=f"AVRO schema {schema_id}").click()
    page.get_by_role("link", name="version 2 of").click()
    page.locator("ins", has_text='"note"').wait_for()

    page.set_viewport_size({"width": 400, "height": 800})
    assert page.evaluate("document.documentElement.scrollWidth") == 400
