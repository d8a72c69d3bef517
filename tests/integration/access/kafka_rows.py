"""The rights that each request of Kafka's protocol requires, as in Apache Kafka 4.

Each request is sent in its oldest and its newest version. Most are harmless when they are allowed:
they only validate, or fail later for another reason, such as an unknown member.
"""

import importlib
from collections.abc import Callable, Iterator
from typing import Any
from uuid import UUID

from compat.rights.messages import filled
from ottla.common.config.brokers.share_settings import DEAD_LETTER_TOPIC
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.api_versions import ApiVersionsRequest
from ottla.common.wire.messages.catalogue import APIS
from ottla.common.wire.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from ottla.common.wire.schema import Message
from tests.integration.access.rights import NO_RIGHT, Row
from tests.integration.access.secured_broker import (
    ACTIVE_GROUP,
    ACTIVE_SHARE_GROUP,
    DOOMED_TOPIC,
    GROUP,
    MISSING_GROUP,
    MISSING_TOPIC,
    SECRET,
    SHARE_GROUP,
    TOPIC,
    TRANSACTIONAL_ID,
    SecuredBroker,
    exchange,
)
from tests.support.batches import batch as raw_batch

REJECTIONS = {"topic": 29, "group": 30, "cluster": 31, "transactional_id": 53}
UNKNOWN_PRODUCER, UNKNOWN_BROKER = 4711, 99


def batch(**options: Any) -> bytes:
    return raw_batch(b"x", **options)


TRANSACTIONAL_BATCH = batch(
    producer_id=UNKNOWN_PRODUCER, producer_epoch=0, sequence=0, transactional=True
)

VALUES = {
    **dict.fromkeys(("name", "topic", "topic_name", "topic_names", "resource_name"), TOPIC),
    **dict.fromkeys(("group_id", "group_ids"), GROUP),
    **dict.fromkeys(
        ("transactional_id", "transactional_ids", "v3_and_below_transactional_id"), TRANSACTIONAL_ID
    ),
    **dict.fromkeys(("partitions", "partition_indexes"), 0),
    **dict.fromkeys(("timeout_ms", "session_timeout_ms", "transaction_timeout_ms"), 10_000),
    **dict.fromkeys(("resource_type", "resource_type_filter"), 2),
    **dict.fromkeys(("pattern_type_filter", "resource_pattern_type"), 3),
    **dict.fromkeys(("operation", "permission_type"), 3),
    "validate_only": True,
    "allow_auto_topic_creation": False,
    "acks": -1,
    "records": batch(),
    "partition_max_bytes": 1000,
}
"""By field name; other fields keep their defaults, and a list of structures gets one element."""


def error_codes(message: Any) -> Iterator[int]:
    for field in message.FIELDS:
        value = getattr(message, field.name)
        for each in value if isinstance(value, list) else [value]:
            if isinstance(each, Message):
                yield from error_codes(each)
            elif field.name in {"error_code", "partition_error_code"}:
                yield each


_versions: dict[str, range] = {}


async def served_versions(broker: SecuredBroker) -> dict[str, range]:
    """Return the versions of each request that the broker advertises."""
    if not _versions:
        for api in (await exchange(broker.admin_kafka, ApiVersionsRequest(), 0)).api_keys:
            _versions[ApiKey(api.api_key).name] = range(api.min_version, api.max_version + 1)
    return _versions


def request_class(key: str) -> Any:
    api = APIS[ApiKey[key]]
    return getattr(
        importlib.import_module(f"ottla.common.wire.messages.{api.module}"), f"{api.name}Request"
    )


async def send(broker: SecuredBroker, key: str, version: int, /, **values: Any) -> Any:
    """Send a request as the user; return the response."""
    request = filled(request_class(key), version, {**VALUES, "topic_id": broker.topic_id, **values})
    return await exchange(broker.kafka, request, version)


def is_accepted(response: Any, requires: str) -> bool:
    codes = set(error_codes(response))
    rejections = codes & set(REJECTIONS.values())
    fitting = {code for resource, code in REJECTIONS.items() if f" {resource}" in requires}
    assert rejections <= fitting, response
    return not rejections


def row(
    key: str,
    requires: str,
    variant: str = "",
    /,
    *,
    versions: tuple[int, ...] = (),
    shows: str = "",
    before: Callable[[SecuredBroker], Any] | None = None,
    **values: Any,
) -> Row:
    """With ``shows``, the request counts as served if the response contains that text."""

    async def is_served(broker: SecuredBroker) -> bool:
        if before is not None:
            await before(broker)
        served = (await served_versions(broker))[key]
        outcomes = set()
        for version in versions or {served[0], served[-1]}:
            response = await send(broker, key, version, **values)
            outcomes.add(shows in repr(response) if shows else is_accepted(response, requires))
        assert len(outcomes) == 1, f"the versions of {key} {variant} disagree"
        return outcomes.pop()

    return Row(key, requires, is_served, variant)


async def fetches_records(broker: SecuredBroker) -> bool:
    response = await send(broker, "FETCH", 12)
    return SECRET.encode() in bytes(response.responses[0].partitions[0].records or b"")


async def acknowledges_in_session(broker: SecuredBroker) -> bool:
    member = {"group_id": SHARE_GROUP, "member_id": "member"}
    await send(broker, "SHARE_FETCH", 2, topics=[], **member)
    response = await send(
        broker, "SHARE_ACKNOWLEDGE", 2, share_session_epoch=-1, acknowledge_types=1, **member
    )
    return is_accepted(response, "read group and read topic")


async def creates_by_metadata(broker: SecuredBroker) -> bool:
    name = broker.unused_topic_name()
    await send(broker, "METADATA", 9, name=name, allow_auto_topic_creation=True)
    return await broker.was_created(name)


async def deletes_by_id(broker: SecuredBroker) -> bool:
    name = f"{TOPIC}-to-delete"
    if not await broker.has_topic(name):
        await broker.create_topic(name)
    (topic,) = await broker.admin.describe_topics([name])
    await send(broker, "DELETE_TOPICS", 6, name=None, topic_id=topic.topic_id)
    return not await broker.has_topic(name)


def config_rows(key: str, operation: str) -> list[Row]:
    return [
        row(key, f"{operation} topic", "of a topic"),
        row(key, f"{operation} cluster", "of a broker", resource_type=4, resource_name="0"),
        row(key, f"{operation} group", "of a group", resource_type=32, resource_name=GROUP),
    ]


NAME_DEAD_LETTER_TOPIC = "alter_configs group and write topic"


async def names_dead_letter_topic(broker: SecuredBroker) -> bool:
    setting = AlterableConfig(name=DEAD_LETTER_TOPIC, value=f" {TOPIC}")
    resource = AlterConfigsResource(resource_type=32, resource_name=GROUP, configs=[setting])
    request = IncrementalAlterConfigsRequest(resources=[resource], validate_only=True)
    return is_accepted(await exchange(broker.kafka, request, 1), NAME_DEAD_LETTER_TOPIC)


NO_ID = UUID(int=0)
CREATE = "create topic or create cluster"
AUTO_CREATE = "describe topic and create topic or describe topic and create cluster"
MEMBER = {"member_id": "stranger", "generation_id": 1}
NEW_TOPIC = {"name": MISSING_TOPIC, "num_partitions": 1, "replication_factor": 1}

KAFKA_ROWS = [
    # Records
    row("PRODUCE", "write topic", versions=(3, 13), transactional_id=None),
    row("PRODUCE", "write topic and write transactional_id", "in a transaction",
        versions=(3, 12), records=TRANSACTIONAL_BATCH),
    row("FETCH", "read topic"),
    Row("FETCH", "read topic", fetches_records, "returns records"),
    row("LIST_OFFSETS", "describe topic"),
    row("OFFSET_FOR_LEADER_EPOCH", "describe topic or cluster_action cluster"),
    row("DELETE_RECORDS", "delete topic"),
    row("DESCRIBE_PRODUCERS", "read topic"),
    row("INIT_PRODUCER_ID", "write topic or idempotent_write cluster",
        transactional_id=None)._replace(on_any_name=True),
    # Transactions
    row("INIT_PRODUCER_ID", "write transactional_id", "transactional"),
    row("FIND_COORDINATOR", "describe transactional_id", "of a transaction", versions=(1, 6),
        key_type=1, key=TRANSACTIONAL_ID, coordinator_keys=TRANSACTIONAL_ID),
    row("ADD_PARTITIONS_TO_TXN", "write transactional_id and write topic",
        v3_and_below_producer_id=UNKNOWN_PRODUCER),
    row("ADD_OFFSETS_TO_TXN", "write transactional_id and read group",
        producer_id=UNKNOWN_PRODUCER),
    row("TXN_OFFSET_COMMIT", "write transactional_id and read group and read topic",
        versions=(0, 5), producer_id=UNKNOWN_PRODUCER),
    row("END_TXN", "write transactional_id", producer_id=UNKNOWN_PRODUCER),
    row("WRITE_TXN_MARKERS", "alter cluster or cluster_action cluster", name=MISSING_TOPIC),
    row("DESCRIBE_TRANSACTIONS", "describe transactional_id"),
    row("LIST_TRANSACTIONS", "describe transactional_id", shows=TRANSACTIONAL_ID),
    # Groups
    row("FIND_COORDINATOR", "describe group", "of a group", key=GROUP, coordinator_keys=GROUP),
    row("JOIN_GROUP", "read group", protocol_type="consumer", **MEMBER),
    row("SYNC_GROUP", "read group", protocol_type="consumer", protocol_name="range", **MEMBER),
    row("HEARTBEAT", "read group", **MEMBER),
    row("LEAVE_GROUP", "read group", **MEMBER),
    row("CONSUMER_GROUP_HEARTBEAT", "read group",
        member_id="stranger", member_epoch=1, topic_partitions=None),
    row("CONSUMER_GROUP_HEARTBEAT", "read group and describe topic", "that subscribes",
        member_id="stranger", member_epoch=1, topic_partitions=None, subscribed_topic_names=TOPIC),
    row("OFFSET_COMMIT", "read group and read topic"),
    row("OFFSET_FETCH", "describe group and describe topic"),
    row("OFFSET_FETCH", "describe group and describe topic", "of all topics",
        versions=(2, 9), topics=None, shows=TOPIC),
    row("OFFSET_DELETE", "delete group and read topic", name=MISSING_TOPIC),
    row("DESCRIBE_GROUPS", "describe group", groups=GROUP),
    # Kafka's manual lists read for this request; its brokers check describe.
    row("CONSUMER_GROUP_DESCRIBE", "describe group"),
    row("CONSUMER_GROUP_DESCRIBE", "describe group and describe topic", "with an assignment",
        group_ids=ACTIVE_GROUP, before=SecuredBroker.join_active_group),
    row("LIST_GROUPS", "describe group or describe cluster", shows=GROUP),
    row("DELETE_GROUPS", "delete group", groups_names=MISSING_GROUP),
    row("SHARE_GROUP_HEARTBEAT", "read group", member_id="stranger", member_epoch=1),
    row("SHARE_GROUP_HEARTBEAT", "read group and describe topic", "that subscribes",
        member_id="stranger", member_epoch=1, subscribed_topic_names=TOPIC),
    row("SHARE_GROUP_DESCRIBE", "describe group", group_ids=SHARE_GROUP),
    row("SHARE_GROUP_DESCRIBE", "describe group and describe topic", "with a member",
        group_ids=ACTIVE_SHARE_GROUP, before=SecuredBroker.join_share_group),
    row("DESCRIBE_SHARE_GROUP_OFFSETS", "describe group and describe topic", group_id=SHARE_GROUP),
    row("DESCRIBE_SHARE_GROUP_OFFSETS", "describe group and describe topic", "of all topics",
        group_id=SHARE_GROUP, topics=None, shows=TOPIC),
    row("ALTER_SHARE_GROUP_OFFSETS", "read group and read topic", group_id=SHARE_GROUP),
    row("DELETE_SHARE_GROUP_OFFSETS", "delete group and read topic",
        group_id=SHARE_GROUP, topic_name=MISSING_TOPIC),
    row("SHARE_FETCH", "read group and read topic", group_id=SHARE_GROUP, member_id="member",
        acknowledgement_batches=[], max_records=1, max_bytes=1000),
    row("SHARE_ACKNOWLEDGE", "read group", "without a session", share_session_epoch=1,
        group_id=SHARE_GROUP, member_id="stranger"),
    Row("SHARE_ACKNOWLEDGE", "read group and read topic", acknowledges_in_session),
    # Topics and settings
    row("METADATA", "describe topic", "by name", topic_id=NO_ID),
    row("METADATA", "describe topic", "by id", versions=(12,), name=None),
    row("METADATA", "describe topic", "of all topics", versions=(1, 13), topics=None, shows=TOPIC),
    Row("METADATA", AUTO_CREATE, creates_by_metadata, "creates a topic"),
    row("DESCRIBE_TOPIC_PARTITIONS", "describe topic"),
    row("DESCRIBE_TOPIC_PARTITIONS", "describe topic", "of all topics", topics=[], shows=TOPIC),
    row("CREATE_TOPICS", CREATE, **NEW_TOPIC),
    row("CREATE_TOPICS",
        "create topic and describe_configs topic or create cluster and describe_configs topic",
        "returns settings", versions=(5, 7), shows="retention.ms", **NEW_TOPIC),
    row("CREATE_PARTITIONS", "alter topic", count=2),
    row("DELETE_TOPICS", "delete topic", versions=(1,), before=SecuredBroker.create_doomed_topic,
        name=DOOMED_TOPIC, topic_names=DOOMED_TOPIC, topic_id=NO_ID),
    row("DELETE_TOPICS", "describe topic", "that is missing",
        name=MISSING_TOPIC, topic_names=MISSING_TOPIC, topic_id=NO_ID),
    Row("DELETE_TOPICS", "delete topic", deletes_by_id, "by id"),
    *config_rows("DESCRIBE_CONFIGS", "describe_configs"),
    *config_rows("ALTER_CONFIGS", "alter_configs"),
    *config_rows("INCREMENTAL_ALTER_CONFIGS", "alter_configs"),
    Row("INCREMENTAL_ALTER_CONFIGS", NAME_DEAD_LETTER_TOPIC, names_dead_letter_topic,
        "of a dead-letter topic"),
    row("DESCRIBE_CONFIGS", "describe_configs cluster", "of client metrics", resource_type=16),
    row("LIST_CONFIG_RESOURCES", "describe_configs cluster"),
    row("LIST_CONFIG_RESOURCES", "describe_configs cluster", "names", versions=(1,), shows=TOPIC),
    # The cluster. Kafka's manual lists describe for DescribeCluster and cluster_action for
    # ElectLeaders; its brokers check nothing and alter.
    row("DESCRIBE_CLUSTER", NO_RIGHT),
    row("ELECT_LEADERS", "alter cluster"),
    row("ELECT_LEADERS", "alter cluster", "of nothing", versions=(2,), topic_partitions=[]),
    row("ALTER_PARTITION_REASSIGNMENTS", "alter cluster", replicas=None),
    row("LIST_PARTITION_REASSIGNMENTS", "describe cluster"),
    row("DESCRIBE_LOG_DIRS", "describe cluster", versions=(3, 5)),
    row("DESCRIBE_LOG_DIRS", "describe cluster", "without an error code",
        versions=(1,), shows="/data"),
    row("ALTER_REPLICA_LOG_DIRS", "alter cluster"),
    row("DESCRIBE_QUORUM", "describe cluster", topic_name="__cluster_metadata"),
    row("UPDATE_FEATURES", "alter cluster", feature="metadata.version", max_version_level=1),
    row("UPDATE_FEATURES", "alter cluster", "unchanged",
        feature="group.version", max_version_level=1),
    row("ADD_RAFT_VOTER", "alter cluster", voter_id=UNKNOWN_BROKER, cluster_id=None),
    row("REMOVE_RAFT_VOTER", "alter cluster", voter_id=UNKNOWN_BROKER, cluster_id=None),
    row("UNREGISTER_BROKER", "alter cluster", broker_id=UNKNOWN_BROKER),
    # Users, rules and quotas
    row("DESCRIBE_CLIENT_QUOTAS", "describe_configs cluster", components=[]),
    row("ALTER_CLIENT_QUOTAS", "alter_configs cluster",
        entity_type="user", entity_name="bob", key="producer_byte_rate", value=1e6),
    row("DESCRIBE_USER_SCRAM_CREDENTIALS", "describe cluster"),
    row("ALTER_USER_SCRAM_CREDENTIALS", "alter cluster", name="bob", mechanism=1, upsertions=[]),
    row("DESCRIBE_ACLS", "describe cluster"),
    row("CREATE_ACLS", "alter cluster", principal="User:bob", host="*"),
    row("DELETE_ACLS", "alter cluster", principal_filter="User:bob"),
    row("API_VERSIONS", NO_RIGHT, client_software_name="test", client_software_version="1"),
]  # fmt: skip

BEFORE_LOGIN = {"SASL_HANDSHAKE", "SASL_AUTHENTICATE"}
"""These establish who the user is; ``test_logins.py`` has them."""
