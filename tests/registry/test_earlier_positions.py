"""A Protobuf text that version 0.3.0 stored keeps its id, and the positions of its messages."""

import base64

from google.protobuf.descriptor_pb2 import FileDescriptorProto

from ottla.client.schemas.copy_plan import plan_copy
from ottla.client.schemas.copying import RegistryCopy
from ottla.client.schemas.registry import SchemaRegistry
from ottla.model.replacing import replace
from ottla.schemas.checks import InProcessSchemaChecker
from ottla.schemas.model import Identity
from tests.registry.served import BrokerWithoutProcesses, served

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


async def serialized(api, schema_id):
    return (await api.ok("GET", f"/schemas/ids/{schema_id}?format=serialized"))["schema"]


async def nested(api, schema_id):
    file = FileDescriptorProto.FromString(base64.b64decode(await serialized(api, schema_id)))
    return [one.name for one in file.message_type[0].nested_type]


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
