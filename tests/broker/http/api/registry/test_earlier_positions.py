"""A registered Protobuf text keeps its id and the positions of its messages, also from 0.3.0."""

import base64

import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass

from ottla.client import Consumer, Producer
from ottla.client.schemas.copy_plan import plan_copy
from ottla.client.schemas.copying import RegistryCopy
from ottla.client.schemas.registry import SchemaRegistry
from ottla.common.schemas import checks
from ottla.common.schemas.model import Identity
from ottla.model.errors import OttlaError
from ottla.model.replacing import replace
from tests.broker.http.api.registry.served import (
    BrokerWithoutProcesses,
    InProcessSchemaChecker,
    served,
)
from tests.common.schemas.formats import protobuf

TEXT = 'syntax = "proto3"; message Outer { map<string, string> labels = 1; message First {} }'
EARLIER, NOW = ["LabelsEntry", "First"], ["First", "LabelsEntry"]


class CheckerBeforeUpgrade(InProcessSchemaChecker):
    """Identifies its first schema as version 0.3.0 did."""

    is_upgraded = False

    async def identify(self, schema, *, normalize=False):
        identity = await super().identify(schema, normalize=normalize)
        was_upgraded, self.is_upgraded = self.is_upgraded, True
        former = identity.former_fingerprint
        return identity if was_upgraded else Identity(schema.schema.text, former, former)


class UpgradedBroker(BrokerWithoutProcesses):
    def _surroundings(self):
        return replace(super()._surroundings(), schema_checker=CheckerBeforeUpgrade)


def body(text):
    return {"schemaType": "PROTOBUF", "schema": text}


def first_class(text):
    """Return the class that protoc generates for ``Outer.First``."""
    compiled = checks.serialize(replace(protobuf(text), is_stored=True))
    file = DescriptorPool().AddSerializedFile(base64.b64decode(compiled))
    return GetMessageClass(file.message_types_by_name["Outer"].nested_types_by_name["First"])


async def serialized(api, schema_id):
    return (await api.ok("GET", f"/schemas/ids/{schema_id}?format=serialized"))["schema"]


async def nested(api, schema_id):
    file = FileDescriptorProto.FromString(base64.b64decode(await serialized(api, schema_id)))
    return [one.name for one in file.message_type[0].nested_type]


@pytest.mark.extended
async def test_every_spelling_finds_the_earlier_id_which_new_subjects_do_not_share():
    async with served(kind=UpgradedBroker) as api:
        earlier = await api.register("old", body(TEXT))

        for spelling in (TEXT, f"{TEXT} // a comment", await serialized(api, earlier)):
            assert await api.register("old", body(spelling)) == earlier
        assert await nested(api, earlier) == EARLIER
        assert await nested(api, await api.register("new", body(TEXT))) == NOW


async def test_copy_keeps_the_positions():
    async with served(kind=UpgradedBroker) as source, served() as target:
        earlier = await source.register("old", body(TEXT))
        clients = [SchemaRegistry(one.broker.addresses.schema_registry) for one in (source, target)]

        plan = await plan_copy(*clients, prefix="", progress=str)
        await RegistryCopy(clients[1], plan, str).run()

        assert await nested(target, earlier) == EARLIER
        again = await plan_copy(*clients, prefix="", progress=str)
        assert (again.imports, again.conflicts) == ([], [])


@pytest.mark.parametrize(
    ("kind", "path"), [(UpgradedBroker, b"\4\0\2"), (BrokerWithoutProcesses, b"\4\0\0")]
)
async def test_producer_of_a_generated_class_uses_the_registered_text(kind, path):
    async with served(kind=kind) as api:
        schema_id = await api.register("money-value", body(TEXT))
        address = str(api.broker.addresses.grpc)

        async with Producer(address, value_schema="protobuf") as producer:
            await producer.send_and_wait("money", first_class(TEXT)())

        async with Consumer(
            "money", bootstrap_servers=address, auto_offset_reset="earliest"
        ) as consumer:
            assert (await consumer.getone()).value == schema_id.to_bytes(5) + path


async def test_sibling_at_the_position_of_a_generated_class_is_not_read_as_that_class():
    text = TEXT.replace("message First {}", "message First {} message Second {}")
    async with served() as api:
        schema_id = await api.register("money-value", body(text))
        address = str(api.broker.addresses.grpc)
        async with Producer(address) as producer:
            for position in (b"\0", b"\2"):
                await producer.send_and_wait(
                    "money", schema_id.to_bytes(5) + b"\4\0" + position, partition=0
                )

        async with Consumer(
            "money",
            bootstrap_servers=address,
            auto_offset_reset="earliest",
            value_type=first_class(text),
        ) as consumer:
            assert (await consumer.getone()).offset == 0
            with pytest.raises(OttlaError, match="Second"):
                await consumer.getone()
