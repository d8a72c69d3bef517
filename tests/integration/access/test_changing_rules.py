"""Rules apply to open connections and streams at once, and to each part of a request separately."""

import logging

import pytest

from ottla.client import Consumer, Producer
from ottla.common.wire.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnTopic,
)
from ottla.common.wire.messages.describe_acls import DescribeAclsRequest
from ottla.common.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from ottla.model.acls import AclFilter, Operation, PatternType, Permission, ResourceType
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.errors import TopicAuthorizationError
from ottla.v1.cluster_pb2 import ListRecentChangesResponse
from tests.integration.access import kafka_rows
from tests.integration.access.console_rows import CONSOLE_ROWS
from tests.integration.access.grpc_rows import APPEND, GRPC_ROWS, PARTITIONS, call, open_call
from tests.integration.access.kafka_rows import KAFKA_ROWS, NO_ID, batch, send
from tests.integration.access.rights import holding
from tests.integration.access.secured_broker import (
    GROUP,
    PASSWORD,
    TOPIC,
    TRANSACTIONAL_ID,
    USER,
    exchange,
    rule,
)

pytestmark = pytest.mark.asyncio(loop_scope="module")

ROWS = {row.name: row for row in (*KAFKA_ROWS, *GRPC_ROWS, *CONSOLE_ROWS)}
REMEMBERING = ["PRODUCE", "FETCH", "METADATA of all topics", "Log.Produce", "GET /topics"]
"""One row for each place that caches decisions."""

PRIVATE = "salaries"
REJECTED = 29


async def ensure_private_topic(broker):
    if PRIVATE not in await broker.admin.list_topics():
        await broker.create_topic(PRIVATE)


@pytest.mark.extended
@pytest.mark.parametrize("name", REMEMBERING)
async def test_denial_that_is_added_and_removed_applies_at_once_each_time(broker, name):
    denial = rule("all topic", permission=Permission.DENY)
    await broker.set_rules(rule("all topic"))

    for _ in range(2):
        assert await ROWS[name].is_served(broker)
        await broker.admin.create_acls([denial])
        assert [await ROWS[name].is_served(broker) for _ in range(2)] == [False, False]
        await broker.set_rules(rule("all topic"))


@pytest.mark.extended
@pytest.mark.parametrize(
    ("changes", "applies"),
    [
        ({"host": "127.0.0.1"}, True),
        ({"host": "127.0.0.2"}, False),
        ({"principal": "User:*"}, True),
        ({"principal": "User:an"}, False),
        ({"name": "*", "pattern_type": PatternType.LITERAL}, True),
        ({"name": TOPIC, "pattern_type": PatternType.LITERAL}, True),
        ({"name": TOPIC[:-1], "pattern_type": PatternType.LITERAL}, False),
        ({"name": TOPIC[:1]}, True),
        ({"name": TOPIC[1:]}, False),
        ({"name": TOPIC + "s"}, False),
    ],
    ids=str,
)
async def test_permission_and_denial_apply_to_what_they_name(broker, changes, applies):
    permission = rule("all topic")._replace(**changes)

    await broker.set_rules(permission)
    assert {await ROWS[name].is_served(broker) for name in REMEMBERING} == {applies}
    await broker.set_rules(rule("all topic"), permission._replace(permission=Permission.DENY))
    assert {await ROWS[name].is_served(broker) for name in REMEMBERING} == {not applies}


@pytest.mark.parametrize(
    "changes",
    [
        {"resource_type": ResourceType.GROUP},
        {"name": "other"},
        {"pattern_type": PatternType.LITERAL},
        {"principal": "User:bob"},
        {"host": "127.0.0.2"},
        {"operation": Operation.WRITE},
        {"permission": Permission.DENY},
    ],
    ids=lambda changes: next(iter(changes)),
)
async def test_filter_selects_the_rules_that_are_listed_and_deleted(broker, changes):
    kept = rule("read topic")
    selected = kept._replace(**changes)
    await broker.set_rules(kept, selected)

    assert await broker.admin.list_acls(AclFilter(**changes)) == [selected]
    await broker.admin.delete_acls(AclFilter(**changes))
    assert await broker.admin.list_acls() == [kept]


async def test_kafka_client_lists_only_the_rules_that_its_filter_selects(broker):
    await broker.set_rules(rule("read topic"), rule("read topic", principal="User:bob"))
    request = DescribeAclsRequest(
        resource_type_filter=ResourceType.ANY,
        resource_name_filter=None,
        pattern_type_filter=PatternType.ANY,
        principal_filter="User:bob",
        host_filter=None,
        operation=Operation.ANY,
        permission_type=Permission.ANY,
    )

    (resource,) = (await exchange(broker.admin_kafka, request, 3)).resources

    assert [acl.principal for acl in resource.acls] == ["User:bob"]


async def test_decision_for_one_user_is_not_reused_for_another(broker):
    await broker.set_rules()
    produce = kafka_rows.filled(
        kafka_rows.request_class("PRODUCE"), 9, {**kafka_rows.VALUES, "transactional_id": None}
    )

    for request in (produce, MetadataRequest(topics=None)):
        as_admin = await exchange(broker.admin_kafka, request, 9)
        assert TOPIC in repr(as_admin)
        assert not any(kafka_rows.error_codes(as_admin))
    assert not await ROWS["PRODUCE"].is_served(broker)
    assert not await ROWS["METADATA of all topics"].is_served(broker)


async def test_producer_id_is_rejected_if_every_writable_topic_is_denied(broker):
    await broker.set_rules(
        rule("write topic"), rule("write topic", "o", permission=Permission.DENY)
    )

    assert not await ROWS["INIT_PRODUCER_ID"].is_served(broker)


async def test_open_fetch_stream_delivers_nothing_after_read_is_revoked(broker):
    await broker.grant(holding("read topic", "write topic"))
    stream = open_call(broker, "Log.FetchStream", partitions=PARTITIONS, credit_bytes=1 << 20)
    assert (await stream.read()).partitions[0].batches

    await broker.grant(holding("write topic"))
    await call(broker, "Log.Produce", **APPEND)
    (partition,) = (await stream.read()).partitions
    stream.cancel()

    assert (partition.error.code, partition.batches) == (REJECTED, b"")


async def test_fetch_session_delivers_nothing_after_read_is_revoked(broker):
    await broker.grant(holding("read topic"))
    session_id = (await send(broker, "FETCH", 12, session_epoch=0)).session_id

    await broker.grant(holding("describe topic"))
    response = await send(broker, "FETCH", 12, session_id=session_id, session_epoch=1, topics=[])

    (partition,) = response.responses[0].partitions
    assert (partition.error_code, bytes(partition.records or b"")) == (REJECTED, b"")


@pytest.mark.parametrize("topics", [(TOPIC, PRIVATE), (PRIVATE, TOPIC)])
@pytest.mark.parametrize(
    ("method", "part", "fields"),
    [
        ("Log.Produce", {"batches": batch()}, {"acks": -1}),
        ("Log.Fetch", {}, {}),
        ("Log.ListOffsets", {"latest": True}, {}),
        ("Log.DeleteRecords", {}, {}),
        ("Groups.CommitOffsets", {}, {"group_id": GROUP}),
        ("Groups.FetchOffsets", {}, {"group_id": GROUP}),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
async def test_only_the_forbidden_topic_of_a_request_is_rejected(
    broker, method, part, fields, topics
):
    await ensure_private_topic(broker)
    await broker.grant(holding("all topic", "all group"))

    response = await call(
        broker, method, partitions=[{"topic": topic, **part} for topic in topics], **fields
    )

    codes = {each.topic: each.error.code for each in response.partitions}
    assert codes == {TOPIC: 0, PRIVATE: REJECTED}
    (private,) = await broker.admin.describe_topics([PRIVATE])
    assert private.partitions[0].high_watermark == 0
    assert PRIVATE not in {each.topic for each in await broker.admin.group_offsets(GROUP)}


async def test_one_forbidden_topic_rejects_a_whole_subscription(broker):
    await broker.grant(holding("all topic", "all group"))

    response = await send(
        broker, "CONSUMER_GROUP_HEARTBEAT", 1, subscribed_topic_names=[TOPIC, PRIVATE]
    )

    assert response.error_code == REJECTED


async def test_consumer_reports_a_subscription_that_is_rejected(broker):
    await broker.grant(holding("read group"))
    address, group = str(broker.broker.grpc_address), f"{GROUP}-rejected"

    with pytest.raises(TopicAuthorizationError, match=TOPIC):
        async with Consumer(
            TOPIC, bootstrap_servers=address, group_id=group, username=USER, password=PASSWORD
        ) as consumer:
            await consumer.getmany(timeout_ms=10_000)


async def test_one_forbidden_topic_keeps_all_partitions_out_of_a_transaction(broker):
    await ensure_private_topic(broker)
    await broker.grant(holding("all topic", "all transactional_id"))
    producer = await send(broker, "INIT_PRODUCER_ID", 2)
    request = AddPartitionsToTxnRequest(
        v3_and_below_transactional_id=TRANSACTIONAL_ID,
        v3_and_below_producer_id=producer.producer_id,
        v3_and_below_producer_epoch=producer.producer_epoch,
        v3_and_below_topics=[
            AddPartitionsToTxnTopic(name=name, partitions=[0]) for name in (TOPIC, PRIVATE)
        ],
    )

    response = await exchange(broker.kafka, request, 3)

    assert list(kafka_rows.error_codes(response)) == [0, 55, REJECTED]  # OPERATION_NOT_ATTEMPTED
    assert not (await broker.admin.describe_transaction(TRANSACTIONAL_ID)).partitions


@pytest.mark.extended
async def test_transaction_is_described_without_topics_that_the_user_may_not_describe(broker):
    await ensure_private_topic(broker)
    await broker.grant(holding("describe topic", "describe transactional_id"))
    name = f"{TRANSACTIONAL_ID}-open"
    await broker.create_topic("other")

    async with (
        Producer(str(broker.broker.grpc_address), transactional_id=name) as producer,
        producer.transaction(),
    ):
        for topic in (TOPIC, "other"):
            await producer.send_and_wait(topic, b"x")
        described = await call(broker, "Transactions.Describe", transactional_id=name)

    assert [each.topic for each in described.partitions] == [TOPIC]


async def test_metadata_request_creates_just_the_topics_that_the_user_may_create(broker):
    permitted, forbidden = f"{TOPIC}-permitted", f"{TOPIC}-forbidden"
    await broker.set_rules(rule("describe topic"), rule("create topic", permitted))
    topics = [MetadataRequestTopic(name=name) for name in (TOPIC, forbidden, permitted)]

    await exchange(broker.kafka, MetadataRequest(topics=topics, allow_auto_topic_creation=False), 9)
    assert not await broker.was_created(permitted)
    await exchange(broker.kafka, MetadataRequest(topics=topics, allow_auto_topic_creation=True), 9)
    assert [await broker.was_created(name) for name in (permitted, forbidden)] == [True, False]


async def test_deletion_by_id_does_not_name_a_topic_that_the_user_may_not_describe(broker):
    outcomes = []
    for held in (holding(), holding("describe topic")):
        await broker.grant(held)
        (result,) = (await send(broker, "DELETE_TOPICS", 6, name=None)).responses
        outcomes.append((result.error_code, result.name))

    assert outcomes == [(REJECTED, None), (REJECTED, TOPIC)]


async def test_metadata_watch_never_names_a_topic_that_the_user_may_not_describe(broker):
    await broker.grant(holding("describe topic"))
    visible = broker.unused_topic_name()
    for name in ("hidden", visible):
        await broker.create_topic(name)
    stream = open_call(broker, "Cluster.WatchMetadata")
    changes = [await stream.read()]

    for name in ("hidden", visible):
        await broker.admin.delete_topics([name])
    while visible not in changes[-1].deleted_topics:
        changes.append(await stream.read())
    stream.cancel()

    assert "hidden" not in str(changes)


async def test_recent_changes_of_settings_require_describe_configs(broker):
    # Without this, a change within a second of the topic's creation counts as part of that.
    await broker.grant(holding("describe cluster"))
    await call(broker, "Cluster.ListRecentChanges")
    await broker.admin.alter_configs(
        {
            ConfigResource.topic(TOPIC): [ConfigChange("retention.ms", "-1")],
            ConfigResource.all_brokers(): [ConfigChange("log.retention.ms", "-1")],
        }
    )

    for rights, expected in (
        (("describe topic", "describe cluster"), set()),
        (("describe_configs topic",), {"TOPIC_CONFIG"}),
        (("describe_configs cluster",), {"BROKER_CONFIG"}),
    ):
        await broker.grant(holding(*rights))
        changes = (await call(broker, "Cluster.ListRecentChanges")).changes
        kinds = {ListRecentChangesResponse.Kind.Name(change.kind) for change in changes}
        assert {kind for kind in kinds if kind.endswith("_CONFIG")} == expected


async def test_authorized_operations_are_those_of_the_user(broker):
    await broker.grant(holding("write topic", "read group", "alter cluster"))
    read, write, alter, describe = (1 << code for code in (3, 4, 7, 8))
    asked = dict.fromkeys(
        (f"include_{kind}authorized_operations" for kind in ("", "topic_", "cluster_")), True
    )

    metadata = await send(broker, "METADATA", 9, topic_id=NO_ID, **asked)
    cluster = await send(broker, "DESCRIBE_CLUSTER", 0, **asked)
    groups = await send(broker, "DESCRIBE_GROUPS", 5, groups=GROUP, **asked)

    assert metadata.topics[0].topic_authorized_operations == write | describe
    assert metadata.cluster_authorized_operations == alter | describe
    assert cluster.cluster_authorized_operations == alter | describe
    assert groups.groups[0].authorized_operations == read | describe


def logged(caplog, event):
    return [
        (each.ottla_fields["principal"], each.ottla_fields["operation"])
        for each in caplog.records
        if each.msg == event and each.ottla_fields["principal"] != "User:ANONYMOUS"
    ]


async def test_rejection_is_logged_once_until_the_rules_change(broker, caplog):
    caplog.set_level(logging.INFO, "ottla")

    for held in (holding("read topic"), holding("write topic")):
        await broker.grant(held)
        for _ in range(2):
            await ROWS["Log.DeleteRecords"].is_served(broker)

    assert logged(caplog, "access.denied") == [("User:ann", "delete")] * 2
    assert logged(caplog, "access.change_allowed") == []


async def test_allowed_changes_are_logged_and_reads_are_not(broker, caplog):
    caplog.set_level(logging.INFO, "ottla")
    await broker.grant(holding("read topic", "delete topic", "create cluster"))

    for name in ("Log.Fetch", "Log.DeleteRecords", "Topics.CreateTopics"):
        await ROWS[name].is_served(broker)

    assert logged(caplog, "access.change_allowed") == [
        ("User:ann", "delete"),
        ("User:ann", "create"),
    ]


async def test_appends_of_a_mirror_or_restore_are_not_logged_as_changes(broker, caplog):
    caplog.set_level(logging.INFO, "ottla")
    await broker.grant(holding("write topic", "alter_configs topic"))

    assert await ROWS["Backups.RestoreBatches"].is_served(broker)

    assert logged(caplog, "access.change_allowed") == []


async def test_changes_of_rules_and_passwords_are_logged(broker, caplog):
    caplog.set_level(logging.INFO, logger="ottla")

    await broker.admin.create_acls([rule("read topic", "audited")])
    await broker.admin.set_password("audited", "a password of some length")

    logged = " ".join(str(getattr(record, "ottla_fields", "")) for record in caplog.records)
    assert "added the rule" in logged
    assert "set a password" in logged


async def test_idle_subscription_ends_when_read_is_revoked(broker):
    await broker.set_rules(rule("read topic"))
    stream = open_call(broker, "PubSub.Subscribe", topic=TOPIC, latest=True)
    await stream.read()
    await broker.set_rules()
    assert (await stream.code()).name == "PERMISSION_DENIED"
