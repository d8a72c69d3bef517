"""The asyncio client and the blocking client."""

import asyncio

from ottla import client
from ottla.client import NewTopic, blocking
from ottla.model.acls import Operation, ResourceType
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.errors import OttlaError
from ottla.model.image import QuotaEntity
from tests.integration.access.secured_broker import PASSWORD, USER
from tests.integration.rules.interface import Interface, RejectedError


class AsyncClient(Interface):
    name, clients = "asyncio", client

    async def call(self, method, *arguments, **options):
        """Call a method of one of ``clients``."""
        try:
            return await self._run(method, *arguments, **options)
        except OttlaError as error:
            raise RejectedError(str(error)) from error

    async def _run(self, method, *arguments, **options):
        return await method(*arguments, **options)

    async def connect(self, kind, *arguments, **options):
        """Return a started client of a class."""
        login = {"bootstrap_servers": self.site.address, "username": USER, "password": PASSWORD}
        await self.call((new := kind(*arguments, **login, **options)).start)
        return new

    async def start(self):
        self.admin = await self.connect(self.clients.Admin)

    async def stop(self):
        await self.call(self.admin.stop)

    async def create_topic(self, name, *, replicas):
        await self.call(self.admin.create_topics, [NewTopic(name, replication_factor=replicas)])

    async def create_topic_with_configs(self, name, configs):
        await self.call(self.admin.create_topics, [NewTopic(name, configs=configs)])

    async def set_topic_config(self, topic, key, value):
        await self._set(ConfigResource.topic(topic), key, value)

    async def set_default(self, key, value):
        await self._set(ConfigResource.all_brokers(), key, value)

    async def _set(self, resource, key, value):
        await self.call(self.admin.alter_configs, {resource: [ConfigChange(key, value)]})

    async def add_partitions(self, topic, total):
        await self.call(self.admin.create_partitions, {topic: total})

    async def delete_topic(self, topic):
        await self.call(self.admin.delete_topics, [topic])

    async def write(self, topic, key, value):
        producer = await self.connect(self.clients.Producer)
        try:
            await self.call(producer.send_and_wait, topic, value, key=key)
        finally:
            await self.call(producer.stop)

    async def add_acl(self, acl):
        await self.call(self.admin.create_acls, [acl])

    async def test_access(self, topic):
        question = f"User:{USER}", Operation.READ, ResourceType.TOPIC, topic
        await self.call(self.admin.test_access, *question)

    async def set_quota(self, user, key, value):
        await self.call(self.admin.alter_quotas, QuotaEntity(user=user), {key: value})

    async def add_user(self, name):
        await self.call(self.admin.set_password, name, PASSWORD)

    async def delete_user(self, name):
        await self.call(self.admin.delete_user, name)


class BlockingClient(AsyncClient):
    name, clients = "blocking", blocking

    async def _run(self, method, *arguments, **options):
        return await asyncio.to_thread(method, *arguments, **options)
