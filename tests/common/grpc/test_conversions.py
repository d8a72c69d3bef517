"""Every conversion that the source requests can be built: the value's fields fit the message's."""

import ast
import importlib
from operator import attrgetter
from pathlib import Path
from typing import get_type_hints

import pytest

import ottla
from ottla.client.admin import access, groups, transactions, values
from ottla.cluster.api.erasures import PartitionId
from ottla.cluster.api.transactions import TransactionListing
from ottla.cluster.quorum.controller.broker_sessions import Heartbeat, SessionAnswer
from ottla.cluster.serving.subscribe import calls
from ottla.common.grpc.mapping import conversion_of
from ottla.common.security.access import Verdict
from ottla.controller import requests
from ottla.coordinator.requests import GroupListing
from ottla.model import administration, erasure_requests, moves
from ottla.model.acls import Acl
from ottla.model.demotion import Demotion
from ottla.model.erasures import Erasure, Holding, PartitionReach
from ottla.model.external_copies import ExternalCopy, PendingErasures
from ottla.model.image import QuotaEntity
from ottla.model.mirroring import MirrorStatus
from ottla.model.server_plan import ServerPlan
from ottla.model.users import ScramCredential
from ottla.v1 import (
    access_pb2,
    cluster_pb2,
    configs_pb2,
    controller_pb2,
    erasure_peers_pb2,
    erasures_pb2,
    groups_pb2,
    metadata_record_pb2,
    topics_pb2,
    transactions_pb2,
    types_pb2,
)
from ottla.v1 import subscription_relay_pb2 as relay_pb2
from tests.support.outcomes import error_of

PACKAGE = Path(ottla.__file__).parent

MESSAGES_OF_VALUES = {
    Acl: types_pb2.Acl,
    Heartbeat: controller_pb2.SessionHeartbeat,
    QuotaEntity: access_pb2.QuotaOwner,
    ScramCredential: types_pb2.ScramCredential,
    SessionAnswer: controller_pb2.SessionAnswer,
    access.AccessVerdict: access_pb2.TestAccessResponse,
    administration.BrokerDescription: cluster_pb2.DescribeBrokerResponse,
    administration.ConfigEntry: configs_pb2.ConfigEntry,
    administration.PlannedMove: cluster_pb2.PlanRebalancingResponse.Move,
    administration.QuorumDescription: cluster_pb2.DescribeQuorumResponse,
    administration.QuorumNode: cluster_pb2.DescribeQuorumResponse.Node,
    administration.RecentChange: cluster_pb2.ListRecentChangesResponse.Change,
    Holding: erasure_peers_pb2.ListHoldingsResponse.Holding,
    Erasure: metadata_record_pb2.ErasureRecorded,
    ExternalCopy: erasures_pb2.ReportCopyRequest.Copy,
    PendingErasures: erasures_pb2.ReportCopyResponse,
    PartitionId: erasure_peers_pb2.GetLogEndsResponse.End,
    PartitionReach: erasure_peers_pb2.GetLogEndsResponse.End,
    erasure_requests.ErasurePage: erasures_pb2.DescribeErasuresResponse,
    erasure_requests.ErasureRequest: erasures_pb2.EraseRequest,
    groups.GroupDescription: groups_pb2.DescribeGroupResponse,
    groups.GroupListing: groups_pb2.ListGroupsResponse.Group,
    groups.GroupMemberDescription: groups_pb2.DescribeGroupResponse.Member,
    moves.GoalProgress: cluster_pb2.DescribeMovesResponse.Goal,
    moves.MoveGoal: cluster_pb2.MoveGoal,
    moves.MovesDescription: cluster_pb2.DescribeMovesResponse,
    requests.NewTopic: topics_pb2.NewTopic,
    requests.RecordServerPlan: cluster_pb2.RecordServerPlanRequest,
    requests.ReadmitVoter: cluster_pb2.ReadmitVoterRequest,
    requests.Reassignment: cluster_pb2.ReassignRequest.Partition,
    requests.SetDraining: cluster_pb2.SetDrainingRequest,
    requests.UnregisterBroker: cluster_pb2.UnregisterBrokerRequest,
    transactions.TransactionListing: transactions_pb2.TransactionListing,
    values.BrokerAddress: cluster_pb2.Broker,
    values.ClusterDescription: cluster_pb2.DescribeClusterResponse,
    values.CreatedTopic: topics_pb2.CreateTopicsResponse.Topic,
    values.MetadataChange: cluster_pb2.GetMetadataResponse,
    values.PartitionDescription: topics_pb2.PartitionDescription,
    values.ReportedLog: cluster_pb2.ListReportedLogsResponse.Log,
    values.TopicDescription: topics_pb2.DescribeTopicsResponse.Topic,
}
"""The message that each call of ``value_of`` reads."""

VALUES_OF_MESSAGES = {message: value for value, message in MESSAGES_OF_VALUES.items()} | {
    access_pb2.DeleteAclsResponse.Deleted: requests.AclResult,
    access_pb2.TestAccessResponse: Verdict,
    cluster_pb2.Demotion: Demotion,
    cluster_pb2.ServerPlan: ServerPlan,
    cluster_pb2.HostedPartition: administration.HostedPartition,
    cluster_pb2.ListReportedLogsResponse.Log: requests.ReportedLog,
    cluster_pb2.LogDirectory: administration.LogDirectory,
    groups_pb2.ListGroupsResponse.Group: GroupListing,
    cluster_pb2.KeyIndexStatus: administration.KeyIndexStatus,
    topics_pb2.ArchiveStatus: administration.ArchiveStatus,
    topics_pb2.MirrorStatus: MirrorStatus,
    topics_pb2.SizeLimitStatus: administration.SizeLimitStatus,
    transactions_pb2.TransactionListing: TransactionListing,
}
"""The value that each call of ``message_of`` converts."""


@pytest.fixture(scope="module")
def users():
    """The syntax tree of each module that imports the mapper."""
    return {
        ".".join(path.relative_to(PACKAGE.parent).with_suffix("").parts): ast.parse(text)
        for path in PACKAGE.rglob("*.py")
        if b"from ottla.common.grpc.mapping import" in (text := path.read_bytes())
    }


def calls_of(function, users):
    """Return the requested class and the given fields of each call."""
    found = [
        (
            attrgetter(ast.unparse(node.args[0]))(importlib.import_module(module)),
            [each.arg for each in node.keywords],
        )
        for module, tree in users.items()
        for node in ast.walk(tree)
        if isinstance(node, ast.Call) and getattr(node.func, "id", None) == function
    ]
    assert found
    return found


@pytest.mark.extended
def test_every_value_can_be_built_from_its_message(users):
    for kind, given in calls_of("value_of", users):
        assert kind in MESSAGES_OF_VALUES, "add the value and its message to the table"
        assert set(given) <= get_type_hints(kind).keys()
        conversion_of(kind, MESSAGES_OF_VALUES[kind].DESCRIPTOR, *given)


def test_every_message_can_be_built_from_its_value(users):
    for kind, given in calls_of("message_of", users):
        assert kind in VALUES_OF_MESSAGES, "add the message and its value to the table"
        assert set(given) <= set(kind.DESCRIPTOR.fields_by_name)
        conversion_of(VALUES_OF_MESSAGES[kind], kind.DESCRIPTOR, *given)


def test_every_relayed_call_fits_its_message():
    for field in relay_pb2.Relayed.DESCRIPTOR.oneofs_by_name["body"].fields:
        if field.name != "error":
            assert (
                error_of(conversion_of, getattr(calls, field.message_type.name), field.message_type)
                is None
            )
