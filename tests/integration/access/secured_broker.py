"""A whole broker in this process that enforces rules, with one user whose rights a test sets.

The user keeps its connections while its rights change, as real clients do.
"""

import asyncio
import itertools
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from typing import Any

import grpc

from ottla.broker.lifecycle import Broker
from ottla.cli.server.console import console_of
from ottla.client import Admin, NewTopic, Producer
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.wire.messages.alter_share_group_offsets import (
    AlterShareGroupOffsetsRequest,
    AlterShareGroupOffsetsRequestPartition,
    AlterShareGroupOffsetsRequestTopic,
)
from ottla.common.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from ottla.common.wire.messages.sasl_authenticate import SaslAuthenticateRequest
from ottla.common.wire.messages.sasl_handshake import SaslHandshakeRequest
from ottla.common.wire.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from ottla.model.acls import Acl, AclFilter, Operation, PatternType, Permission, ResourceType
from ottla.model.errors import UnknownTopicOrPartitionError
from ottla.model.ids import TopicPartition
from tests.broker.kafka.network.servers import Client
from tests.cluster.world import SlowDisk
from tests.integration.access.rights import Holding
from tests.tools.console.browser import basic, visit

USER, PASSWORD = "ann", "correct horse"
TOPIC, GROUP, TRANSACTIONAL_ID = "orders", "billing", "checkout"
"""Rights are on these prefixes. Each also exists under exactly that name."""
MISSING_TOPIC, MISSING_GROUP = f"{TOPIC}-missing", f"{GROUP}-missing"
DOOMED_TOPIC = f"{TOPIC}-doomed"
ACTIVE_GROUP = f"{GROUP}-active"
SHARE_GROUP, ACTIVE_SHARE_GROUP = f"{GROUP}-share", f"{GROUP}-share-active"
SECRET = "the content of a record"
KEY, INDEXED = b"key", {"key.index": "true"}
CONNECTOR = "inventory"

NAMES = {"topic": TOPIC, "group": GROUP, "transactional_id": TRANSACTIONAL_ID}
OTHER_NAMES = {"topic": GROUP, "group": TRANSACTIONAL_ID, "transactional_id": TOPIC}

SETTINGS = {
    "grpc.listen": "127.0.0.1:0",
    "http.listen": "127.0.0.1:0",
    "listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0",
    "log.dir": "/data/broker-0",
    "num.partitions": "1",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "group.initial.rebalance.delay.ms": "0",
    "auto.create.topics.enable": "true",
    "authorizer.enable": "true",
    "super.users": "User:ANONYMOUS",
}


def rule(right: str, name: str = "", **changes: Any) -> Acl:
    """Return a rule that gives the user a right."""
    operation, resource = right.split()
    is_cluster = resource == "cluster"
    return Acl(
        ResourceType[resource.upper()],
        "kafka-cluster" if is_cluster else name or NAMES[resource],
        PatternType.LITERAL if is_cluster else PatternType.PREFIXED,
        f"User:{USER}",
        "*",
        Operation[operation.upper()],
        Permission.ALLOW,
    )._replace(**changes)


async def exchange(client: Client, request: Any, version: int) -> Any:
    client.send(request, version)
    return (await client.receive(request.API_KEY, version))[1]


class SecuredBroker:
    """``admin`` and ``admin_kafka`` belong to a super user; the other clients to the user."""

    def __init__(self, settings: dict[str, str]) -> None:
        self.config = broker_config({**SETTINGS, **settings})
        self.broker = Broker(self.config, file_system=SlowDisk(seed=0))
        self.console = console_of(self.config, self.broker)
        self.authorization = basic(USER, PASSWORD)
        self._numbers = itertools.count()
        self._connections: list[Client] = []
        self._built: tuple[object, bytes] = (None, b"")
        self.restored: dict[bytes, int] = {}
        """The next offset to restore, by topic id."""

    async def start(self) -> None:
        self.address = address = await self._launch()
        self.channel = grpc.aio.insecure_channel(address, [("grpc.max_receive_message_length", -1)])
        self.admin = Admin(address)
        await self.admin.start()
        await self.admin.set_password(USER, PASSWORD)
        self.topic_id = await self.create_topic(TOPIC)
        async with (
            Producer(address, transactional_id=TRANSACTIONAL_ID) as producer,
            producer.transaction(),
        ):
            await producer.send_and_wait(TOPIC, SECRET.encode())
        await self.admin.alter_group_offsets(GROUP, {TopicPartition(TOPIC, 0): 0})
        self.admin_kafka = await self.connect("PLAINTEXT")
        await self.create_share_group(SHARE_GROUP, TOPIC)
        self.kafka = await self.connect()
        assert (await self.log_in(self.kafka)).error_code == 0

    async def stop(self) -> None:
        for connection in self._connections:
            connection.writer.close()
        await self.admin.stop()
        await self.channel.close(None)
        await self._halt()

    async def _launch(self) -> str:
        addresses = await self.broker.start()
        self.http_port = self.broker.http_address.port
        self.kafka_ports = {name: address.port for name, address in addresses.kafka.items()}
        return str(addresses.grpc)

    async def _halt(self) -> None:
        await self.broker.stop()

    async def visit(self, method: str, path: str, fields: dict[str, str]) -> tuple[int, str]:
        """Return the status and the text of a console page."""
        reply = await visit(self.console, method, path, fields, authorization=self.authorization)
        return reply.status, reply.text

    async def connect(self, listener: str = "SASL_PLAINTEXT") -> Client:
        port = self.kafka_ports[listener]
        self._connections.append(Client(*await asyncio.open_connection("127.0.0.1", port)))
        return self._connections[-1]

    async def log_in(self, client: Client, user: str = USER, password: str = PASSWORD) -> Any:
        await exchange(client, SaslHandshakeRequest(mechanism="PLAIN"), 1)
        proof = f"\0{user}\0{password}".encode()
        return await exchange(client, SaslAuthenticateRequest(auth_bytes=proof), 2)

    async def grant(self, held: Holding) -> None:
        """Replace all rules."""
        names = OTHER_NAMES if held.on_other_names else NAMES
        await self.set_rules(
            *(rule(right, names.get(right.split()[1], "")) for right in held.allowed),
            *(rule(right, permission=Permission.DENY) for right in held.denied),
        )

    async def set_rules(self, *rules: Acl) -> None:
        await self.admin.delete_acls(AclFilter())
        if rules:
            await self.admin.create_acls(rules)

    @asynccontextmanager
    async def also(self, *rules: Acl) -> AsyncIterator[None]:
        """Add rules for a while."""
        await self.admin.create_acls(rules)
        try:
            yield
        finally:
            for each in rules:
                await self.admin.delete_acls(
                    AclFilter(each.resource_type, each.name, each.pattern_type)
                )

    def built(self, key: object, build: Callable[[], bytes]) -> bytes:
        """Return a large request, which is built once while it is sent repeatedly."""
        if self._built[0] is not key:
            self._built = key, build()
        return self._built[1]

    async def store(self, topic: str, value: bytes, headers: Any = (), key: Any = None) -> None:
        """Write a record as a super user."""
        async with Producer(self.address) as producer:
            await producer.send_and_wait(topic, value, key=key, headers=headers)

    def unused_topic_name(self) -> str:
        return f"{TOPIC}-{next(self._numbers)}"

    async def create_topic(self, name: str, configs: Mapping[str, str] | None = None) -> Any:
        await self.admin.create_topics([NewTopic(name, partitions=1, configs=configs or {})])
        return (await self.admin.describe_topics([name]))[0].topic_id

    async def has_topic(self, name: str) -> bool:
        try:
            await self.admin.describe_topics([name])
        except UnknownTopicOrPartitionError:
            return False
        return True

    async def topic_like(self, name: str, configs: Mapping[str, str]) -> str:
        """Return a topic with the rights of ``name``. If it is indexed, ``KEY`` has the secret."""
        name = "-".join([name, *configs])
        if not await self.has_topic(name):
            await self.create_topic(name, configs)
            if configs == INDEXED:
                await self.store(name, SECRET.encode(), key=KEY)
        return name

    async def create_doomed_topic(self) -> None:
        """Create ``DOOMED_TOPIC`` unless it exists."""
        if not await self.has_topic(DOOMED_TOPIC):
            await self.create_topic(DOOMED_TOPIC)

    async def was_created(self, name: str) -> bool:
        """Return whether a topic exists, and delete it."""
        exists = await self.has_topic(name)
        if exists:
            await self.admin.delete_topics([name])
        return exists

    async def create_share_group(self, group: str, name: str) -> None:
        """Have a share group start at the first record of a topic."""
        topic = AlterShareGroupOffsetsRequestTopic(
            topic_name=name, partitions=[AlterShareGroupOffsetsRequestPartition()]
        )
        request = AlterShareGroupOffsetsRequest(group_id=group, topics=[topic])
        client = await self.connect("PLAINTEXT")
        assert (await exchange(client, request, 0)).error_code == 0
        client.writer.close()

    async def join_share_group(self) -> None:
        """Give ``ACTIVE_SHARE_GROUP`` a member that subscribes to the topic."""
        request = ShareGroupHeartbeatRequest(
            group_id=ACTIVE_SHARE_GROUP, member_id="member", subscribed_topic_names=[TOPIC]
        )
        assert (await exchange(self.admin_kafka, request, 1)).error_code == 0

    async def join_active_group(self) -> None:
        """Give ``ACTIVE_GROUP`` a member that is assigned the topic."""
        request = ConsumerGroupHeartbeatRequest(
            group_id=ACTIVE_GROUP,
            member_id="member",
            member_epoch=0,
            rebalance_timeout_ms=60_000,
            subscribed_topic_names=[TOPIC],
            topic_partitions=[],
        )
        response = await exchange(self.admin_kafka, request, 1)
        assert response.assignment.topic_partitions, response
