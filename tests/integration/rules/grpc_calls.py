"""gRPC, as a client in any language calls it."""

import grpc
from google.protobuf.message import Message

from ottla.common.security.passwords import credential_for
from ottla.model.acls import Operation, ResourceType
from ottla.model.users import ScramMechanism
from tests.integration.access.grpc_rows import open_call
from tests.integration.access.secured_broker import PASSWORD, USER
from tests.integration.rules.interface import Interface, RejectedError


class Grpc(Interface):
    name = "grpc"

    async def call(self, method, /, **fields):
        """Call a unary method, and return a response that has no error."""
        try:
            response = await open_call(self.site, method, **fields)
        except grpc.aio.AioRpcError as error:
            raise RejectedError(error.details()) from error
        for message in _errors(response):
            raise RejectedError(message)
        return response

    async def create_topic(self, name, *, replicas):
        topic = {"name": name, "replication_factor": replicas}
        await self.call("Topics.CreateTopics", topics=[topic])

    async def create_topic_with_configs(self, name, configs):
        await self.call("Topics.CreateTopics", topics=[{"name": name, "configs": configs}])

    async def set_topic_config(self, topic, key, value):
        await self._set({"type": "TOPIC", "name": topic}, key, value)

    async def set_default(self, key, value):
        await self._set({"type": "BROKER"}, key, value)

    async def _set(self, resource, key, value):
        changed = {"resource": resource, "changes": [{"key": key, "value": value}]}
        await self.call("Configs.AlterConfigs", resources=[changed])

    async def add_partitions(self, topic, total):
        await self.call("Topics.CreatePartitions", topics=[{"name": topic, "partitions": total}])

    async def delete_topic(self, topic):
        await self.call("Topics.DeleteTopics", names=[topic])

    async def write(self, topic, key, value):
        record = {"key": key and key.encode(), "value": value and value.encode()}
        await self.call("PubSub.Publish", topic=topic, records=[record])

    async def add_acl(self, acl):
        await self.call("AccessControl.CreateAcls", acls=[acl._asdict()])

    async def test_access(self, topic):
        await self.call(
            "AccessControl.TestAccess",
            principal=f"User:{USER}",
            operation=Operation.READ,
            resource_type=ResourceType.TOPIC,
            name=topic,
        )

    async def set_quota(self, user, key, value):
        await self.call("AccessControl.AlterQuotas", owner={"user": user}, set={key: value})

    async def add_user(self, name):
        mechanism = ScramMechanism(1)
        credential = credential_for(PASSWORD, mechanism)._asdict()
        change = {"user": name, "mechanism": mechanism, "credential": credential}
        await self.call("AccessControl.AlterUsers", changes=[change])

    async def delete_user(self, name):
        changes = [{"user": name, "mechanism": each} for each in ScramMechanism]
        await self.call("AccessControl.AlterUsers", changes=changes)


def _errors(message):
    for field, value in message.ListFields():
        for each in value if field.is_repeated else [value]:
            if isinstance(each, Message):
                yield from [each.message] if field.message_type.name == "Error" else _errors(each)
