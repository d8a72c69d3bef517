"""Uses of a broker that really change something; most rows of ``tests/integration/access`` only
validate."""

import itertools

from ottla.client import NewTopic, Producer
from ottla.model.acls import AclFilter, PatternType, ResourceType
from ottla.model.administration import (
    ConfigChange,
    ConfigOperation,
    ConfigResource,
    ConfigResourceType,
)
from ottla.model.ids import TopicPartition
from ottla.model.image import QuotaEntity
from tests.broker.http.api.registry.served import avro
from tests.integration.access.grpc_rows import call, open_call
from tests.integration.access.kafka_rows import error_codes, send
from tests.integration.access.secured_broker import (
    GROUP,
    PASSWORD,
    TOPIC,
    TRANSACTIONAL_ID,
    USER,
    rule,
)
from tests.integration.access.test_schema_registry import ask
from tests.integration.costs.others import send_all
from tests.tools.console.browser import basic

_NUMBERS = itertools.count()


def new(prefix):
    return f"{prefix}-new-{next(_NUMBERS)}"


async def delete_group(broker, group):
    """``Admin.delete_group`` would first list all topics, to find a stream application's state."""
    await send_all(broker.kafka, "DELETE_GROUPS", 2, [{"groups_names": group}])


async def life_of_a_topic(broker):
    """The dot makes the controller look for a name that metrics would confuse with it."""
    name = new(f"{TOPIC}.topic")
    await broker.admin.create_topics([NewTopic(name, partitions=1)])
    await broker.admin.create_partitions({name: 2})
    await broker.admin.alter_configs(
        {ConfigResource.topic(name): [ConfigChange("retention.ms", "60000")]}
    )
    await broker.admin.delete_topics([name])


async def watched_change(broker):
    watch = open_call(broker, "Cluster.WatchMetadata", topics=[name := new(TOPIC)])
    try:
        await watch.read()
        await broker.admin.create_topics([NewTopic(name, partitions=1)])
        await watch.read()
        await broker.admin.delete_topics([name])
    finally:
        watch.cancel()


async def life_of_a_rule(broker):
    added = rule("read topic", new("rule"), principal=f"User:{new('user')}")
    await broker.admin.create_acls([added])
    assert await broker.admin.list_acls(AclFilter(principal=added.principal)) == [added]
    assert await broker.admin.list_acls(AclFilter(name=added.name)) == [added]
    assert await broker.admin.delete_acls(AclFilter(*added)) == [added]


async def rules_of_a_group(broker):
    assert await broker.admin.list_acls(AclFilter(ResourceType.GROUP, GROUP, PatternType.MATCH))


async def life_of_a_user(broker):
    """The user has no rules, so the broker finds none that lets it write."""
    name = new("user")
    await broker.admin.set_password(name, PASSWORD)
    client = await broker.connect()
    assert (await broker.log_in(client, name)).error_code == 0
    client.writer.close()
    await call(broker, "Log.InitProducerId", authorization=basic(name, PASSWORD))
    await send(broker, "DESCRIBE_USER_SCRAM_CREDENTIALS", 0, name=name)
    changes = [{"user": name, "mechanism": mechanism} for mechanism in (1, 2)]
    await call(broker, "AccessControl.AlterUsers", changes=changes)


async def life_of_quotas(broker):
    for entity, key in (
        (QuotaEntity(user=new("user")), "producer_byte_rate"),
        (QuotaEntity(topic_prefix=new(TOPIC)), "producer_byte_rate"),
        (QuotaEntity(ip="192.0.2.1"), "connection_creation_rate"),
    ):
        await broker.admin.alter_quotas(entity, {key: 1000})
        await broker.admin.alter_quotas(entity, {key: None})


async def quotas_of_a_user(broker):
    response = await send(broker, "DESCRIBE_CLIENT_QUOTAS", 1, entity_type="user", match=USER)
    assert not any(error_codes(response))


async def settings_of_a_group(broker):
    group = ConfigResource(ConfigResourceType.GROUP, new(GROUP))
    key = "share.record.lock.duration.ms"
    for change in (ConfigChange(key, "20000"), ConfigChange(key, operation=ConfigOperation.DELETE)):
        await broker.admin.alter_configs({group: [change]})


async def life_of_offsets(broker):
    group = new(GROUP)
    await broker.admin.alter_group_offsets(group, {TopicPartition(TOPIC, 0): 0})
    await broker.admin.group_offsets(group)
    await delete_group(broker, group)


async def life_of_a_member(broker, key, **values):
    member = {"group_id": new(GROUP), "member_id": "member", "rebalance_timeout_ms": 60_000}
    await send_all(broker.kafka, key, 1, [member | values])
    await send_all(broker.kafka, key, 1, [member | {"member_epoch": -1, "topic_partitions": None}])
    await delete_group(broker, member["group_id"])


async def life_of_a_consumer(broker):
    await life_of_a_member(
        broker, "CONSUMER_GROUP_HEARTBEAT", subscribed_topic_names=TOPIC, topic_partitions=[]
    )


async def life_of_a_share_consumer(broker):
    await life_of_a_member(broker, "SHARE_GROUP_HEARTBEAT", subscribed_topic_names=TOPIC)


async def life_of_a_classic_member(broker):
    group = {"group_id": new(GROUP), "protocol_type": "other", "rebalance_timeout_ms": 60_000}
    (joined,) = await send_all(broker.kafka, "JOIN_GROUP", 3, [group])
    member = group | {"member_id": joined.member_id, "generation_id": joined.generation_id}
    for key in ("SYNC_GROUP", "HEARTBEAT", "OFFSET_COMMIT", "LEAVE_GROUP"):
        values = member | {"generation_id_or_member_epoch": joined.generation_id}
        await send_all(broker.kafka, key, 2, [values])
    await delete_group(broker, group["group_id"])


async def transaction(broker):
    options = {"username": USER, "password": PASSWORD, "transactional_id": new(TRANSACTIONAL_ID)}
    async with Producer(broker.address, **options) as producer, producer.transaction():
        await producer.send_and_wait(TOPIC, b"1")
        await producer.send_offsets_to_transaction({TopicPartition(TOPIC, 0): 0}, GROUP)


async def life_of_a_schema(broker):
    subject = f"{new(TOPIC)}-value"
    body = avro(f"field{next(_NUMBERS)}")
    for method, path, content in (
        ("POST", "/versions", body),
        ("POST", "", body),
        ("GET", "/versions/1", None),
        ("GET", "/versions/1/referencedby", None),
        ("DELETE", "", None),
        ("DELETE", "?permanent=true", None),
    ):
        status, reply = await ask(broker, method, f"/subjects/{subject}{path}", content)
        assert status == 200, reply


USES = {
    use.__name__.replace("_", " "): use
    for use in (
        life_of_a_topic,
        watched_change,
        life_of_a_rule,
        rules_of_a_group,
        life_of_a_user,
        life_of_quotas,
        quotas_of_a_user,
        settings_of_a_group,
        life_of_offsets,
        life_of_a_consumer,
        life_of_a_share_consumer,
        life_of_a_classic_member,
        transaction,
        life_of_a_schema,
    )
}
