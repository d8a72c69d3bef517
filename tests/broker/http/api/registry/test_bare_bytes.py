"""Only the id that an earlier release gave the schema "bytes" has records with a length."""

import hashlib
from uuid import UUID

import pytest
import pytest_asyncio
from pydantic import RootModel

from ottla.client import Producer
from ottla.client.admin.key_sample import recent_record
from ottla.client.schemas.registry import SchemaRegistry
from ottla.common.schemas.checks import identify
from ottla.common.schemas.model import ResolvedSchema, Schema, SchemaType
from tests.broker.http.api.registry.served import unique

pytestmark = pytest.mark.asyncio(loop_scope="module")

BYTES = '"bytes"'
AMBIGUOUS = b"\4ab"


async def imported(api, subject, schema_id, guid):
    await api.ok("PUT", f"/mode/{subject}", {"mode": "IMPORT"})
    await api.register(subject, {"schema": BYTES, "id": schema_id, "guid": str(guid)})
    await api.ok("PUT", f"/mode/{subject}", {"mode": "READWRITE"})
    return schema_id


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def earlier_id(api):
    """The subject "earlier" has the schema as earlier releases stored it."""
    fingerprint = identify(ResolvedSchema(Schema(SchemaType.AVRO, BYTES))).fingerprint
    guid = UUID(bytes=hashlib.sha256(fingerprint.encode()).digest()[:16])
    return await imported(api, "earlier", 100, guid)


async def codec(api, schema_id):
    return await SchemaRegistry(api.broker.addresses.schema_registry).codec(schema_id)


async def test_earlier_id_keeps_its_reading_and_its_subject_keeps_the_id(api, earlier_id):
    assert (await codec(api, earlier_id)).decode(AMBIGUOUS) == b"ab"
    for spelling in (BYTES, '{"type": "bytes"}', f" {BYTES}"):
        assert await api.register("earlier", {"schema": spelling}) == earlier_id


@pytest.mark.parametrize("text", [BYTES, '{"type": "bytes", "doc": "a file"}'])
async def test_new_subject_reads_and_writes_bare_bytes(api, earlier_id, text):
    schema_id = await api.register(unique(), {"schema": text})
    found = await codec(api, schema_id)

    assert schema_id != earlier_id
    assert found.decode(AMBIGUOUS) == found.writer(bytes)(AMBIGUOUS) == AMBIGUOUS


async def test_schema_from_another_registry_has_bare_bytes(api):
    schema_id = await imported(api, unique(), 5_000, UUID(int=7))

    assert (await codec(api, schema_id)).decode(AMBIGUOUS) == AMBIGUOUS


async def test_producer_writes_bare_bytes_by_the_contract(api):
    topic = unique()
    await api.register(f"{topic}-value", {"schema": BYTES})

    async with Producer(str(api.broker.addresses.grpc)) as producer:
        await producer.send_and_wait(topic, "BGFi")  # base64, as in JSON

    assert (await recent_record(api.admin, topic)).value[5:] == AMBIGUOUS


async def test_producer_writes_bare_bytes_by_a_class_of_its_own(api):
    topic = unique()

    async with Producer(str(api.broker.addresses.grpc), value_schema="avro") as producer:
        await producer.send_and_wait(topic, RootModel[bytes](AMBIGUOUS))

    assert (await recent_record(api.admin, topic)).value[5:] == AMBIGUOUS
