"""The rights that each gRPC method requires: those of the Kafka request that does the same.

Methods without such a request follow the manual: describe on the cluster to look at brokers, and
alter on the cluster to change them or to abort another client's transaction.
"""

import importlib
import pkgutil
from collections.abc import Callable, Iterator
from typing import Any

import grpc
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

import ottla.v1
from ottla.common.erasing.origins import Origin
from ottla.model.topic_names import SCHEDULED_RECORDS
from ottla.v1 import share_groups_pb2, share_groups_pb2_grpc
from tests.integration.access.kafka_rows import (
    AUTO_CREATE,
    CREATE,
    REJECTIONS,
    TRANSACTIONAL_BATCH,
    UNKNOWN_BROKER,
    UNKNOWN_PRODUCER,
    batch,
)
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
    rule,
)

METHODS = {
    f"{service.name}.{method.name}": method
    for module in pkgutil.iter_modules(ottla.v1.__path__)
    if module.name.endswith("_pb2")
    for service in importlib.import_module(
        f"ottla.v1.{module.name}"
    ).DESCRIPTOR.services_by_name.values()
    for method in service.methods
}

BETWEEN_BROKERS = {
    "Controller.Session",
    "Controller.Submit",
    "Forwarding.Forward",
    "Disks.MeasureDisk",
    "ErasurePeers.GetLogEnds",
    "ErasurePeers.ListHoldings",
    "Lags.MeasureLags",
    "Probes.GetStanding",
    "Probes.ProbeLink",
    "Quorum.Link",
    "Replication.Follow",
    "ShareStates.ReadShareState",
    "ShareStates.WriteShareState",
    "SubscriptionRelay.Relay",
    "TransactionMarkers.AddPartitions",
    "TransactionMarkers.WriteMarkers",
    "UnreadRecords.FindUnread",
}
"""Brokers are not subject to rules."""


def open_call(broker: SecuredBroker, name: str, /, authorization: str = "", **fields: Any) -> Any:
    method = METHODS[name]
    request = GetMessageClass(method.input_type)(**fields)
    kind = "_".join(
        "stream" if streams else "unary"
        for streams in (method.client_streaming, method.server_streaming)
    )
    return getattr(broker.channel, kind)(
        f"/{method.containing_service.full_name}/{method.name}",
        request_serializer=type(request).SerializeToString,
        response_deserializer=GetMessageClass(method.output_type).FromString,
    )(
        iter([request]) if method.client_streaming else request,
        metadata=[("authorization", authorization or broker.authorization)],
        timeout=20,
    )


async def call(broker: SecuredBroker, name: str, /, **fields: Any) -> Any:
    """Call a method as the user; return the first response, or the status of a failure."""
    opened = open_call(broker, name, **fields)
    try:
        return await (opened.read() if METHODS[name].server_streaming else opened)
    except grpc.aio.AioRpcError as error:
        return error.code()
    finally:
        opened.cancel()


def error_codes(message: Message) -> Iterator[int]:
    for field, value in message.ListFields():
        for each in value if field.is_repeated else [value]:
            if isinstance(each, Message):
                yield from [each.code] if field.message_type.name == "Error" else error_codes(each)


def is_accepted(response: Any) -> bool:
    if isinstance(response, grpc.StatusCode):
        assert response.name not in {"UNAUTHENTICATED", "INTERNAL", "DEADLINE_EXCEEDED"}
        return response is not grpc.StatusCode.PERMISSION_DENIED
    return set(error_codes(response)).isdisjoint(REJECTIONS.values())


def row(
    name: str,
    requires: str,
    variant: str = "",
    /,
    *,
    shows: str = "",
    before: Callable[[SecuredBroker], Any] | None = None,
    **fields: Any,
) -> Row:
    """With ``shows``, the call counts as served if the response contains that text."""

    async def is_served(broker: SecuredBroker) -> bool:
        if before is not None:
            await before(broker)
        response = await call(broker, name, **fields)
        return shows in str(response) if shows else is_accepted(response)

    return Row(name, requires, is_served, variant)


async def cancels_scheduled(broker: SecuredBroker) -> bool:
    async with broker.also(rule("write topic", SCHEDULED_RECORDS)):
        fields = {"topic": TOPIC, "action": "JOB_ACTION_CANCEL", "schedule_ids": [b"missing"]}
        return is_accepted(await call(broker, "ShareGroups.ChangeScheduled", **fields))


async def consumes_records(broker: SecuredBroker) -> bool:
    stream = share_groups_pb2_grpc.ShareGroupsStub(broker.channel).Consume(
        metadata=[("authorization", broker.authorization)], timeout=20
    )
    request = share_groups_pb2.ShareConsumeRequest
    try:
        await stream.write(
            request(group_id=SHARE_GROUP, member_id="member", add=PARTITIONS, max_records_held=1)
        )
        (partition,) = (await stream.read()).partitions
        if partition.error.code:
            return False
        offset = partition.acquired[0].first_offset
        given_back = {"first_offset": offset, "end_offset": offset + 1, "type": "RETURN"}
        acknowledgements = [{"topic": TOPIC, "ranges": [given_back]}]
        await stream.write(request(max_records_held=0, acknowledgements=acknowledgements))
        await stream.read()
    except grpc.aio.AioRpcError as error:
        return is_accepted(error.code())
    finally:
        stream.cancel()
    return SECRET.encode() in partition.batches


async def creates_by_metadata(broker: SecuredBroker) -> bool:
    name = broker.unused_topic_name()
    await call(broker, "Cluster.GetMetadata", topics=[name], allow_auto_creation=True)
    return await broker.was_created(name)


async def creates_by_publishing(broker: SecuredBroker) -> bool:
    name = broker.unused_topic_name()
    await call(broker, "PubSub.Publish", topic=name, records=[{"value": b"1"}])
    return await broker.was_created(name)


def config_rows(name: str, operation: str, **fields: Any) -> list[Row]:
    kinds = (("topic", "TOPIC", TOPIC), ("cluster", "BROKER", "0"), ("group", "GROUP", GROUP))
    return [
        row(name, f"{operation} {resource}", kind,
            resources=[{"resource": {"type": kind, "name": named}}], **fields)
        for resource, kind, named in kinds
    ]  # fmt: skip


PARTITIONS = [{"topic": TOPIC}]
APPEND = {"acks": -1, "partitions": [{"topic": TOPIC, "batches": batch()}]}
APPEND_IN_TRANSACTION = {
    "acks": -1,
    "transactional_id": TRANSACTIONAL_ID,
    "partitions": [{"topic": TOPIC, "batches": TRANSACTIONAL_BATCH}],
}
TRANSACTION = {"transactional_id": TRANSACTIONAL_ID}
BOBS_RULE = {"resource_type": 2, "name": TOPIC, "pattern_type": 3, "principal": "User:bob",
             "host": "*", "operation": 3, "permission": 3}  # fmt: skip
STRANGER = {"group_id": GROUP, "member_id": "stranger", "member_epoch": 1}

GRPC_ROWS = [
    row("PubSub.Publish", "write topic", topic=TOPIC, records=[{"value": b"1"}]),
    row("PubSub.Subscribe", "read topic", topic=TOPIC),
    row("PubSub.Subscribe", "read topic and read group", "with a group",
        topic=TOPIC, group=ACTIVE_GROUP),
    row("PubSub.PublishStream", "write topic", topic=TOPIC, records=[{"value": b"1"}]),
    Row("PubSub.Publish", "write topic and create topic or write topic and create cluster",
        creates_by_publishing, "creates a topic"),

    row("Log.Produce", "write topic", **APPEND),
    row("Log.ProduceStream", "write topic", **APPEND),
    row("Log.Produce", "write topic and write transactional_id", "in a transaction",
        **APPEND_IN_TRANSACTION),
    row("Log.ProduceStream", "write topic and write transactional_id", "in a transaction",
        **APPEND_IN_TRANSACTION),
    row("Log.Fetch", "read topic", partitions=PARTITIONS),
    row("Log.Fetch", "read topic", "returns records", partitions=PARTITIONS, shows=SECRET),
    row("Log.FetchStream", "read topic", partitions=PARTITIONS, credit_bytes=1 << 20, shows=SECRET),
    row("Log.ListOffsets", "describe topic", partitions=[{"topic": TOPIC, "latest": True}]),
    row("Log.DeleteRecords", "delete topic", partitions=PARTITIONS),
    row("Log.InitProducerId", "write topic or idempotent_write cluster")._replace(on_any_name=True),

    row("Transactions.FindCoordinator", "describe transactional_id", **TRANSACTION),
    row("Transactions.InitProducer", "write transactional_id", timeout_ms=10_000, **TRANSACTION),
    row("Transactions.End", "write transactional_id",
        producer={"producer_id": UNKNOWN_PRODUCER}, **TRANSACTION),
    row("Transactions.List", "describe transactional_id", shows=TRANSACTIONAL_ID),
    row("Transactions.ListCommits", "read topic", topics=[TOPIC]),
    row("Transactions.Describe", "describe transactional_id", **TRANSACTION),
    row("Transactions.Abort", "alter cluster", **TRANSACTION),

    row("Groups.FindCoordinator", "describe group", group_id=GROUP),
    row("Groups.Heartbeat", "read group", **STRANGER),
    row("Groups.Heartbeat", "read group and describe topic", "that subscribes",
        subscription={"topics": [TOPIC]}, **STRANGER),
    row("Groups.TrackConnection", "read group", group_id=GROUP, member_id="stranger"),
    row("Groups.CommitOffsets", "read group and read topic", group_id=GROUP, partitions=PARTITIONS),
    row("Groups.CommitOffsets", "write transactional_id and read group and read topic",
        "in a transaction", group_id=GROUP, partitions=PARTITIONS,
        transaction={"producer_id": UNKNOWN_PRODUCER, **TRANSACTION}),
    row("Groups.FetchOffsets", "describe group and describe topic",
        group_id=GROUP, partitions=PARTITIONS),
    row("Groups.FetchOffsets", "describe group and describe topic", "of all topics",
        group_id=GROUP, shows=TOPIC),
    row("Groups.DeleteOffsets", "delete group and read topic",
        group_id=GROUP, partitions=[{"topic": MISSING_TOPIC}]),
    row("Groups.ListGroups", "describe group or describe cluster", shows=GROUP),
    row("Groups.DescribeGroup", "describe group", group_id=GROUP),
    row("Groups.DescribeGroup", "describe group and describe topic", "with an assignment",
        group_id=ACTIVE_GROUP, before=SecuredBroker.join_active_group),
    row("Groups.DeleteGroup", "delete group", group_id=MISSING_GROUP),
    row("Groups.RemoveMembers", "read group", group_id=GROUP, instance_ids=["gone"]),

    row("ShareGroups.Heartbeat", "read group", **STRANGER),
    row("ShareGroups.Heartbeat", "read group and describe topic", "that subscribes",
        topics=[TOPIC], **STRANGER),
    row("ShareGroups.Describe", "describe group", group_id=SHARE_GROUP),
    row("ShareGroups.Describe", "describe group and describe topic", "with a member",
        group_id=ACTIVE_SHARE_GROUP, before=SecuredBroker.join_share_group),
    row("ShareGroups.DescribeOffsets", "describe group and describe topic",
        group_id=SHARE_GROUP, partitions=PARTITIONS),
    row("ShareGroups.DescribeOffsets", "describe group and describe topic", "of all topics",
        group_id=SHARE_GROUP, shows=TOPIC),
    row("ShareGroups.Consume", "read group and read topic", "acknowledges",
        acknowledgements=[{"topic": TOPIC, "ranges": [{"end_offset": 1, "type": "ACCEPT"}]}],
        group_id=SHARE_GROUP, member_id="member"),
    Row("ShareGroups.Consume", "read group and read topic", consumes_records, "returns records"),
    row("ShareGroups.DescribeDelivery", "describe group and describe topic",
        group_id=SHARE_GROUP, partitions=PARTITIONS),
    row("ShareGroups.ListJobs", "describe group and read topic",
        group_id=SHARE_GROUP, topic=TOPIC, state="RUNNING", limit=1),
    row("ShareGroups.ChangeJobs", "read group and read topic",
        group_id=SHARE_GROUP, topic=TOPIC, action="JOB_ACTION_RUN_NOW"),
    row("ShareGroups.DescribeJobHistory", "describe group and describe topic",
        group_id=SHARE_GROUP, topic=TOPIC),
    row("ShareGroups.ListScheduled", "describe topic", "counts", topic=TOPIC),
    row("ShareGroups.ListScheduled", "read topic", topic=TOPIC, limit=1),
    Row("ShareGroups.ChangeScheduled", "read topic and write topic", cancels_scheduled),
    row("ShareGroups.AlterOffsets", "read group and read topic",
        group_id=SHARE_GROUP, partitions=PARTITIONS),
    row("ShareGroups.DeleteOffsets", "delete group and read topic",
        group_id=SHARE_GROUP, topics=[MISSING_TOPIC]),

    row("Topics.CreateTopics", CREATE, topics=[{"name": MISSING_TOPIC}], validate_only=True),
    row("Topics.CreateTopics", "create topic and delete topic or create cluster and delete topic",
        "replacing", topics=[{"name": MISSING_TOPIC, "configs": {"restore.replaces": "an-id"}}],
        validate_only=True),
    row("Topics.DeleteTopics", "delete topic", names=[DOOMED_TOPIC],
        before=SecuredBroker.create_doomed_topic),
    row("Topics.CreatePartitions", "alter topic",
        topics=[{"name": TOPIC, "partitions": 2}], validate_only=True),
    row("Contracts.GetContract", "describe topic", topic=TOPIC, of_keys=True, with_schema=True),
    row("Contracts.GetContract", "write topic", "new key", topic=TOPIC, of_keys=True,
        new_key={"form": 0}),
    row("Topics.DescribeTopics", "describe topic", names=[TOPIC]),
    row("Topics.DescribeTopics", "describe topic", "all", shows=TOPIC),
    *config_rows("Configs.DescribeConfigs", "describe_configs"),
    *config_rows("Configs.AlterConfigs", "alter_configs", validate_only=True),

    row("Cluster.GetMetadata", "describe topic", topics=[TOPIC]),
    row("Cluster.GetMetadata", "describe topic", "of all topics", shows=TOPIC),
    Row("Cluster.GetMetadata", AUTO_CREATE, creates_by_metadata, "creates a topic"),
    row("Cluster.WatchMetadata", "describe topic", topics=[TOPIC]),
    row("Cluster.WatchMetadata", "describe topic", "of all topics", shows=TOPIC),
    row("Cluster.DescribeCluster", NO_RIGHT),
    row("Cluster.DescribeCluster", "describe topic", "counts topics", shows="\ntopics:"),
    row("Cluster.ListRecentChanges", "describe topic", shows="TOPICS_CREATED"),
    row("Cluster.DescribeBroker", "describe cluster"),
    row("Cluster.ListLogEvents", "alter cluster"),
    row("Cluster.DescribeQuorum", "describe cluster"),
    row("Cluster.PlanRebalancing", "describe cluster"),
    row("Cluster.ListReportedLogs", "describe cluster"),
    row("Cluster.Reassign", "alter cluster", partitions=PARTITIONS),
    row("Cluster.ElectLeaders", "alter cluster", partitions=PARTITIONS),
    row("Cluster.StartMoves", "alter cluster", goal={"kind": "DRAIN", "brokers": [UNKNOWN_BROKER]}),
    row("Cluster.DescribeMoves", "describe cluster"),
    row("Cluster.CancelMoves", "alter cluster"),
    row("Cluster.SetDraining", "alter cluster", broker_id=UNKNOWN_BROKER),
    row("Cluster.SetDemoted", "alter cluster", broker_id=UNKNOWN_BROKER, demoted=True),
    row("Cluster.RecordServerPlan", "alter cluster"),
    row("Cluster.UnregisterBroker", "alter cluster", broker_id=UNKNOWN_BROKER),
    row("Cluster.ReadmitVoter", "alter cluster", broker_id=UNKNOWN_BROKER, directory_id=b"d" * 16),
    row("Cluster.AddVoter", "alter cluster", broker_id=UNKNOWN_BROKER),
    row("Cluster.RemoveVoter", "alter cluster", broker_id=UNKNOWN_BROKER),
    row("Cluster.RaiseMetadataLevel", "alter cluster", validate_only=True),

    row("Archives.CheckArchive", "describe cluster and describe topic", topic=TOPIC),
    row("Archives.CheckArchive", "alter cluster and describe topic", "repairing",
        topic=TOPIC, repairs=True),
    row("Archives.CheckArchive", "alter cluster and write topic", "supplying",
        topic=TOPIC, supplied={"offsets": {"end_offset": 1}}),
    row("Archives.CheckArchive", "alter cluster and delete topic", "giving up",
        topic=TOPIC, repairs=True, give_up={"end_offset": 1}),
    row("Archives.ReadReplica", "alter cluster and read topic", topic=TOPIC),

    row("Erasures.Erase", "delete topic", erasure_id="-", topics=[TOPIC], until_ms=1),
    row("Erasures.CheckOrigin", "read topic", origin=Origin(topic=TOPIC).header()[1]),
    row("Erasures.DescribeErasures", NO_RIGHT),
    row("Erasures.ReportCopy", "read topic",
        copy={"copy_id": "l" * 16, "kind": "KIND_LOADER", "name": "load", "topics": [TOPIC]}),
    row("Erasures.ForgetCopies", NO_RIGHT, name="unknown"),
    row("Erasures.RepeatErasure", "write topic", erasure_id="-", topics=[TOPIC], repeat_id="1"),

    row("Backups.SettleTransactions", "alter cluster"),
    row("Backups.ExportMetadata", "alter cluster"),
    row("Backups.RestoreBatches", "write topic and alter_configs topic", topic=TOPIC),

    row("AccessControl.CreateAcls", "alter cluster", acls=[BOBS_RULE]),
    row("AccessControl.DeleteAcls", "alter cluster", filters=[BOBS_RULE]),
    row("AccessControl.ListAcls", "describe cluster", filter=BOBS_RULE),
    row("AccessControl.TestAccess", "describe cluster",
        principal="User:bob", operation=3, resource_type=2),
    row("AccessControl.ListUsers", "describe cluster"),
    row("AccessControl.AlterUsers", "alter cluster", changes=[{"user": "bob", "mechanism": 1}]),
    row("AccessControl.ListQuotas", "describe_configs cluster"),
    row("AccessControl.AlterQuotas", "alter_configs cluster",
        owner={"user": "bob"}, remove=["producer_byte_rate"]),
]  # fmt: skip
