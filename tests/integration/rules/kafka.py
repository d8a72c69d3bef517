"""Kafka's protocol, with each request in the newest version that names topics by name."""

import time

from compat.rights.messages import filled, leaves
from ottla.common.wire.messages.alter_user_scram_credentials import ScramCredentialDeletion
from ottla.common.wire.messages.create_topics import CreatableTopicConfig
from ottla.common.wire.messages.incremental_alter_configs import AlterableConfig
from ottla.model.users import ScramMechanism
from tests.integration.access.kafka_rows import request_class
from tests.integration.access.secured_broker import exchange
from tests.integration.rules.interface import Interface, RejectedError
from tests.support.batches import batch

_TOPIC, _BROKER = 2, 4


class Kafka(Interface):
    name = "kafka"
    lacks = frozenset({"test_access"})

    def request(self, key, version, /, **values):
        """Return a request with these fields at any depth; a list gets one element."""
        return filled(request_class(key), version, {"timeout_ms": 10_000, **values})

    async def send(self, request, version):
        """Return a response that has no error."""
        connection = await self.site.connect()
        assert (await self.site.log_in(connection)).error_code == 0
        response = await exchange(connection, request, version)
        connection.writer.close()
        fields = list(leaves(response))
        if any(value for path, value in fields if path.endswith("error_code")):
            messages = (value for path, value in fields if path.endswith("error_message"))
            raise RejectedError("; ".join(filter(None, messages)))
        return response

    async def call(self, key, version, /, **values):
        return await self.send(self.request(key, version, **values), version)

    async def create_topic(self, name, *, replicas):
        await self.create_topic_with_configs(name, {}, replicas)

    async def create_topic_with_configs(self, name, configs, replicas=0):
        values = {"name": name, "num_partitions": 1, "replication_factor": replicas or -1}
        request = self.request("CREATE_TOPICS", 7, **values)
        given = [CreatableTopicConfig(name=key, value=value) for key, value in configs.items()]
        request.topics[0].configs = given
        await self.send(request, 7)

    async def set_topic_config(self, topic, key, value):
        await self._set(key, value, resource_type=_TOPIC, resource_name=topic)

    async def set_default(self, key, value):
        await self._set(key, value, resource_type=_BROKER, resource_name="")

    async def _set(self, key, value, **resource):
        request = self.request("INCREMENTAL_ALTER_CONFIGS", 1, **resource)
        request.resources[0].configs = [AlterableConfig(name=key, value=value)]
        await self.send(request, 1)

    async def add_partitions(self, topic, total):
        request = self.request("CREATE_PARTITIONS", 3, name=topic, count=total)
        request.topics[0].assignments = None
        await self.send(request, 3)

    async def delete_topic(self, topic):
        await self.call("DELETE_TOPICS", 5, topic_names=topic)

    async def write(self, topic, key, value):
        """A Kafka client chooses the partition itself; this one takes the first."""
        now_ms = int(time.time() * 1000)
        records = batch(value and value.encode(), key=key and key.encode(), timestamp_ms=now_ms)
        await self.call("PRODUCE", 12, name=topic, acks=-1, records=records)

    async def add_acl(self, acl):
        await self.call(
            *("CREATE_ACLS", 3),
            resource_type=acl.resource_type,
            resource_name=acl.name,
            resource_pattern_type=acl.pattern_type,
            principal=acl.principal,
            host=acl.host,
            operation=acl.operation,
            permission_type=acl.permission,
        )

    async def set_quota(self, user, key, value):
        values = {"entity_type": "user", "entity_name": user, "key": key, "value": value}
        await self.call("ALTER_CLIENT_QUOTAS", 1, **values)

    async def add_user(self, name):
        secret = {"mechanism": 1, "iterations": 4096, "salt": b"s", "salted_password": bytes(32)}
        await self.call("ALTER_USER_SCRAM_CREDENTIALS", 0, name=name, deletions=[], **secret)

    async def delete_user(self, name):
        request = self.request("ALTER_USER_SCRAM_CREDENTIALS", 0, upsertions=[])
        request.deletions = [
            ScramCredentialDeletion(name=name, mechanism=each) for each in ScramMechanism
        ]
        await self.send(request, 0)
