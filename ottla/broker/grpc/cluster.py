"""``ottla.v1.Cluster``: brokers, leaders and the metadata quorum."""

from typing import TYPE_CHECKING

from ottla.broker.grpc.calls import Calls
from ottla.broker.grpc.metadata_watch import serve_watch
from ottla.broker.grpc.topics import add_topics
from ottla.cluster.api.services import MetadataChange, Services, TopicDescription
from ottla.common.grpc.errors import to_message
from ottla.common.grpc.mapping import message_of, value_of
from ottla.common.grpc.moves import goal_in
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.scheduler import Work, paced
from ottla.controller.requests import (
    CancelMoves,
    DescribeMoves,
    ListReportedLogs,
    ReadmitVoter,
    Reassignment,
    RecordServerPlan,
    SetDemotion,
    SetDraining,
    SetFeatureLevel,
    StartMoves,
    UnregisterBroker,
)
from ottla.model.administration import QuorumNode, RecentChange
from ottla.model.demotion import Demotion, DemotionCause
from ottla.model.errors import OttlaError, Result
from ottla.model.ids import BrokerId, TopicPartition
from ottla.model.image import BrokerImage, ClusterImage
from ottla.model.metadata_levels import LATEST_LEVEL, METADATA_FEATURE
from ottla.model.replica_health import is_under_replicated
from ottla.v1 import cluster_pb2, cluster_pb2_grpc

if TYPE_CHECKING:
    from collections.abc import Iterable

    from ottla.broker.grpc.metadata_watch import WatchContext
    from ottla.common.grpc.errors import Context


class ClusterServicer(cluster_pb2_grpc.ClusterServicer):
    """Translates; see ``proto/ottla/v1/cluster.proto`` for what each method means."""

    def __init__(
        self, services: Services, clock: Clock, calls: Calls, *, listener: str = ""
    ) -> None:
        """Serve clients of ``listener``, with the addresses of that name."""
        self._cluster = services.cluster
        self._administration = services.administration
        self._history = services.history
        self._clock = clock
        self._calls = calls
        self._listener = listener

    async def GetMetadata(
        self, request: cluster_pb2.GetMetadataRequest, context: Context
    ) -> cluster_pb2.GetMetadataResponse:
        async with self._calls.call("GetMetadata", context):
            topics = await self._cluster.metadata(
                list(request.topics), allow_auto_creation=request.allow_auto_creation
            )
            response = await self._metadata(self._cluster.image, topics)
            response.now_ms = self._clock.wall_ms()
            response.has_controller = self._calls.has_controller()
            return response

    async def DescribeCluster(
        self, request: cluster_pb2.DescribeClusterRequest, context: Context
    ) -> cluster_pb2.DescribeClusterResponse:
        async with self._calls.call("DescribeCluster", context):
            image = self._cluster.image
            if request.only_cluster_id:
                return cluster_pb2.DescribeClusterResponse(cluster_id=image.cluster_id)
            response = cluster_pb2.DescribeClusterResponse(
                cluster_id=image.cluster_id,
                controller_id=image.controller_id,
                brokers=self._brokers(image),
                metadata_offset=image.metadata_offset,
                metadata_level=image.metadata_level,
                latest_metadata_level=LATEST_LEVEL,
                now_ms=self._clock.wall_ms(),
                has_controller=self._calls.has_controller(),
            )
            if image.server_plan is not None:
                response.server_plan.CopyFrom(message_of(cluster_pb2.ServerPlan, image.server_plan))
            if not request.without_counts:
                partitions = [part for topic in image.topics.values() for part in topic.partitions]
                response.topics, response.partitions = len(image.topics), len(partitions)
                response.under_replicated_partitions = sum(
                    [is_under_replicated(part) async for part in paced(partitions, Work.CONTROL)]
                )
                response.offline_partitions = self._cluster.offline_partitions()
            return response

    async def DescribeBroker(
        self, request: cluster_pb2.DescribeBrokerRequest, context: Context
    ) -> cluster_pb2.DescribeBrokerResponse:
        async with self._calls.call("DescribeBroker", context):
            broker = await self._cluster.describe_broker(
                with_partitions=not request.without_partitions
            )
            response = message_of(
                cluster_pb2.DescribeBrokerResponse,
                broker,
                log_directories=[
                    message_of(cluster_pb2.LogDirectory, each, partitions=())
                    for each in broker.log_directories
                ],
                history=self._traffic() if request.with_history else None,
            )
            for message, each in zip(response.log_directories, broker.log_directories, strict=True):
                async for partition in paced(each.partitions):
                    message.partitions.append(message_of(cluster_pb2.HostedPartition, partition))
            return response

    def _traffic(self) -> cluster_pb2.DescribeBrokerResponse.History:
        samples = self._history.traffic()
        return cluster_pb2.DescribeBrokerResponse.History(
            age_ms=[each.age_ms for each in samples],
            produced_bytes=[each.produced_bytes for each in samples],
            fetched_bytes=[each.fetched_bytes for each in samples],
        )

    async def WatchMetadata(  # type: ignore[override]  # writes through the context
        self, request: cluster_pb2.WatchMetadataRequest, context: WatchContext
    ) -> None:
        async with self._calls.stream("WatchMetadata", context) as call:
            changes = self._cluster.watch(list(request.topics))
            await serve_watch(changes, self._change, context, call.end)

    async def ListLogEvents(
        self, _: cluster_pb2.ListLogEventsRequest, context: Context
    ) -> cluster_pb2.ListLogEventsResponse:
        async with self._calls.call("ListLogEvents", context):
            events = self._cluster.log_events()
            broker_id = (await self._cluster.describe_broker(with_partitions=False)).broker_id
            return cluster_pb2.ListLogEventsResponse(broker_id=broker_id, events=events)

    async def ListRecentChanges(
        self, _: cluster_pb2.ListRecentChangesRequest, context: Context
    ) -> cluster_pb2.ListRecentChangesResponse:
        async with self._calls.call("ListRecentChanges", context):
            changes = self._cluster.recent_changes()
            return cluster_pb2.ListRecentChangesResponse(changes=map(_recent_change, changes))

    async def DescribeQuorum(
        self, request: cluster_pb2.DescribeQuorumRequest, context: Context
    ) -> cluster_pb2.DescribeQuorumResponse:
        del request
        async with self._calls.call("DescribeQuorum", context):
            quorum = self._administration.describe_quorum()
            positions: dict[int, int] = {
                each.broker_id: each.metadata_offset for each in quorum.positions
            }
            return cluster_pb2.DescribeQuorumResponse(
                leader_id=quorum.leader_id,
                term=quorum.term,
                applied_index=quorum.applied_index,
                nodes=[_quorum_node(node, positions.get(node.broker_id)) for node in quorum.nodes],
            )

    async def Reassign(
        self, request: cluster_pb2.ReassignRequest, context: Context
    ) -> cluster_pb2.PartitionResultsResponse:
        async with self._calls.call("Reassign", context):
            partitions = [value_of(Reassignment, each) for each in request.partitions]
            return _partition_results(await self._administration.reassign(partitions))

    async def PlanRebalancing(
        self, request: cluster_pb2.PlanRebalancingRequest, context: Context
    ) -> cluster_pb2.PlanRebalancingResponse:
        async with self._calls.call("PlanRebalancing", context):
            moves = await self._administration.plan_rebalancing(
                list(map(BrokerId, request.draining))
            )
            return cluster_pb2.PlanRebalancingResponse(
                moves=[message_of(cluster_pb2.PlanRebalancingResponse.Move, each) for each in moves]
            )

    async def StartMoves(
        self, request: cluster_pb2.StartMovesRequest, context: Context
    ) -> cluster_pb2.StartMovesResponse:
        async with self._calls.call("StartMoves", context):
            await self._administration.submit(StartMoves(goal=goal_in(request.goal)))
            return cluster_pb2.StartMovesResponse()

    async def DescribeMoves(
        self, _: cluster_pb2.DescribeMovesRequest, context: Context
    ) -> cluster_pb2.DescribeMovesResponse:
        async with self._calls.call("DescribeMoves", context):
            moves = await self._administration.submit(DescribeMoves())
            return message_of(cluster_pb2.DescribeMovesResponse, moves)

    async def CancelMoves(
        self, _: cluster_pb2.CancelMovesRequest, context: Context
    ) -> cluster_pb2.CancelMovesResponse:
        async with self._calls.call("CancelMoves", context):
            await self._administration.submit(CancelMoves())
            return cluster_pb2.CancelMovesResponse()

    async def ElectLeaders(
        self, request: cluster_pb2.ElectLeadersRequest, context: Context
    ) -> cluster_pb2.PartitionResultsResponse:
        async with self._calls.call("ElectLeaders", context):
            return _partition_results(
                await self._administration.elect_leaders(
                    [TopicPartition(part.topic, part.partition) for part in request.partitions],
                    unclean=request.unclean,
                    leader=BrokerId(request.leader) if request.HasField("leader") else None,
                )
            )

    async def ListReportedLogs(
        self, _: cluster_pb2.ListReportedLogsRequest, context: Context
    ) -> cluster_pb2.ListReportedLogsResponse:
        async with self._calls.call("ListReportedLogs", context):
            logs = await self._administration.submit(ListReportedLogs())
            return cluster_pb2.ListReportedLogsResponse(
                logs=[message_of(cluster_pb2.ListReportedLogsResponse.Log, each) for each in logs]
            )

    async def SetDraining(
        self, request: cluster_pb2.SetDrainingRequest, context: Context
    ) -> cluster_pb2.SetDrainingResponse:
        async with self._calls.call("SetDraining", context):
            await self._administration.submit(value_of(SetDraining, request))
            return cluster_pb2.SetDrainingResponse()

    async def SetDemoted(
        self, request: cluster_pb2.SetDemotedRequest, context: Context
    ) -> cluster_pb2.SetDemotedResponse:
        async with self._calls.call("SetDemoted", context):
            demotion = Demotion(cause=DemotionCause.OPERATOR) if request.demoted else None
            await self._administration.submit(
                SetDemotion(broker_id=BrokerId(request.broker_id), demotion=demotion)
            )
            return cluster_pb2.SetDemotedResponse()

    async def UnregisterBroker(
        self, request: cluster_pb2.UnregisterBrokerRequest, context: Context
    ) -> cluster_pb2.UnregisterBrokerResponse:
        async with self._calls.call("UnregisterBroker", context):
            await self._administration.submit(value_of(UnregisterBroker, request))
            return cluster_pb2.UnregisterBrokerResponse()

    async def RecordServerPlan(
        self, request: cluster_pb2.RecordServerPlanRequest, context: Context
    ) -> cluster_pb2.RecordServerPlanResponse:
        async with self._calls.call("RecordServerPlan", context):
            await self._administration.submit(value_of(RecordServerPlan, request))
            return cluster_pb2.RecordServerPlanResponse()

    async def ReadmitVoter(
        self, request: cluster_pb2.ReadmitVoterRequest, context: Context
    ) -> cluster_pb2.ReadmitVoterResponse:
        async with self._calls.call("ReadmitVoter", context):
            await self._administration.submit(value_of(ReadmitVoter, request))
            return cluster_pb2.ReadmitVoterResponse()

    async def AddVoter(
        self, request: cluster_pb2.AddVoterRequest, context: Context
    ) -> cluster_pb2.AddVoterResponse:
        async with self._calls.call("AddVoter", context):
            voters = await self._administration.add_voter(BrokerId(request.broker_id))
            return cluster_pb2.AddVoterResponse(voters=voters)

    async def RemoveVoter(
        self, request: cluster_pb2.RemoveVoterRequest, context: Context
    ) -> cluster_pb2.RemoveVoterResponse:
        async with self._calls.call("RemoveVoter", context):
            voters = await self._administration.remove_voter(BrokerId(request.broker_id))
            return cluster_pb2.RemoveVoterResponse(voters=voters)

    async def RaiseMetadataLevel(
        self, request: cluster_pb2.RaiseMetadataLevelRequest, context: Context
    ) -> cluster_pb2.RaiseMetadataLevelResponse:
        async with self._calls.call("RaiseMetadataLevel", context):
            level = request.level or LATEST_LEVEL
            await self._administration.submit(
                SetFeatureLevel(
                    name=METADATA_FEATURE, level=level, validate_only=request.validate_only
                )
            )
            return cluster_pb2.RaiseMetadataLevelResponse(level=level)

    async def _metadata(
        self, image: ClusterImage, topics: Iterable[tuple[str, Result[TopicDescription]]]
    ) -> cluster_pb2.GetMetadataResponse:
        response = cluster_pb2.GetMetadataResponse(
            cluster_id=image.cluster_id,
            controller_id=image.controller_id,
            brokers=self._brokers(image),
            metadata_offset=image.metadata_offset,
        )
        await add_topics(response.topics.add, topics, Work.REQUEST)
        return response

    async def _change(self, change: MetadataChange) -> cluster_pb2.WatchMetadataResponse:
        return cluster_pb2.WatchMetadataResponse(
            metadata=await self._metadata(change.image, change.topics),
            deleted_topics=change.deleted_topics,
        )

    def _brokers(self, image: ClusterImage) -> Iterable[cluster_pb2.Broker]:
        return [_broker(broker, self._listener) for broker in image.brokers.values()]


def _recent_change(change: RecentChange) -> cluster_pb2.ListRecentChangesResponse.Change:
    topics = [
        cluster_pb2.ListRecentChangesResponse.Topic(name=name, partitions=partitions)
        for name, partitions in change.topics
    ]
    return message_of(cluster_pb2.ListRecentChangesResponse.Change, change, topics=topics)


def _quorum_node(
    node: QuorumNode, metadata_offset: int | None
) -> cluster_pb2.DescribeQuorumResponse.Node:
    return message_of(
        cluster_pb2.DescribeQuorumResponse.Node,
        node,
        wiped=bool(node.offered_directory_id),
        metadata_offset=metadata_offset,
    )


def _partition_results(
    results: Iterable[tuple[TopicPartition, Result[None]]],
) -> cluster_pb2.PartitionResultsResponse:
    response = cluster_pb2.PartitionResultsResponse()
    for topic_partition, result in results:
        answer = response.results.add(
            topic=topic_partition.topic, partition=topic_partition.partition
        )
        if isinstance(result, OttlaError):
            answer.error.CopyFrom(to_message(result))
    return response


def _broker(broker: BrokerImage, listener: str) -> cluster_pb2.Broker:
    _, host, port = broker.grpc_endpoint(listener)
    return cluster_pb2.Broker(
        id=broker.broker_id,
        host=host,
        port=port,
        rack=broker.rack,
        fenced=broker.fenced,
        shutting_down=broker.shutting_down,
        draining=broker.draining,
        demotion=message_of(cluster_pb2.Demotion, broker.demotion) if broker.demotion else None,
        version=broker.version,
        certificate_ends_at_ms=broker.certificate_ends_at_ms,
        schema_registry_url=broker.registry_url(listener),
    )
