"""The fake broker's view of the cluster: metadata, asked for or watched, and its administration."""

# ruff: noqa: N802 -- gRPC gives these methods their names and arguments

from collections.abc import AsyncIterator
from typing import Any

import grpc

from ottla.common.grpc.errors import abort
from ottla.model.errors import ElectionNotNeededError, InvalidRequestError, OttlaError, StorageError
from ottla.v1 import cluster_pb2, cluster_pb2_grpc
from tests.client.fake_admin import described


class FakeClusterService(cluster_pb2_grpc.ClusterServicer):
    """Metadata."""

    def __init__(self, broker: Any) -> None:
        self.broker = broker
        self.cluster = broker.cluster

    async def GetMetadata(
        self, request: cluster_pb2.GetMetadataRequest, context: Any
    ) -> cluster_pb2.GetMetadataResponse:
        self.cluster.calls["GetMetadata"] += 1
        self.cluster.calls[f"GetMetadata of {self.broker.id}"] += 1
        await self.broker.flow.wait()
        if self.cluster.auto_create and request.allow_auto_creation:
            for name in sorted(set(request.topics) - self.cluster.topics.keys()):
                self.cluster.create(name)
        return self.broker.describe(request.topics)

    async def WatchMetadata(
        self, request: cluster_pb2.WatchMetadataRequest, context: Any
    ) -> AsyncIterator[cluster_pb2.WatchMetadataResponse]:
        self.cluster.calls["WatchMetadata"] += 1
        if not self.cluster.can_watch:
            await context.abort(grpc.StatusCode.UNIMPLEMENTED, "never heard of it")
        names = list(request.topics) or sorted(self.cluster.topics)
        told: dict[str, bytes] = {}
        self.cluster.watched_at.append(self.broker.id)
        try:
            while True:
                await self.broker.flow.wait()
                changed = self.cluster.metadata_changed
                answer = cluster_pb2.WatchMetadataResponse(metadata=self.broker.describe(names))
                topics = list(answer.metadata.topics)
                del answer.metadata.topics[:]
                for topic in topics:
                    content = topic.SerializeToString(deterministic=True)
                    if told.get(topic.name) != content:
                        told[topic.name] = content
                        answer.metadata.topics.append(topic)
                if answer.metadata.topics:
                    self.cluster.changes_told += 1
                    yield answer
                await changed.wait()
        finally:
            self.cluster.watched_at.remove(self.broker.id)

    async def DescribeCluster(
        self, request: cluster_pb2.DescribeClusterRequest, context: Any
    ) -> cluster_pb2.DescribeClusterResponse:
        self.cluster.calls["DescribeCluster"] += 1
        self.cluster.calls[f"DescribeCluster of {self.broker.id}"] += 1
        await self.cluster.speaks.wait()
        await self.broker.flow.wait()
        return cluster_pb2.DescribeClusterResponse(
            cluster_id=self.cluster.cluster_id,
            controller_id=1,
            brokers=self.cluster.describe_brokers(),
            topics=len(self.cluster.topics),
            metadata_offset=self.cluster.metadata_offset,
            metadata_level=self.cluster.metadata_level,
            latest_metadata_level=2,
        )

    async def DescribeQuorum(
        self, request: cluster_pb2.DescribeQuorumRequest, context: Any
    ) -> cluster_pb2.DescribeQuorumResponse:
        quorum = cluster_pb2.DescribeQuorumResponse(leader_id=1, term=7, applied_index=42)
        quorum.nodes.add(id=2, voter=True, wiped=True, offered_directory_id=b"new")
        quorum.nodes.add(id=self.broker.id, voter=True, connected=True)
        return quorum

    async def Reassign(
        self, request: cluster_pb2.ReassignRequest, context: Any
    ) -> cluster_pb2.PartitionResultsResponse:
        response = cluster_pb2.PartitionResultsResponse()
        for requested in request.partitions:
            answer = response.results.add(topic=requested.topic, partition=requested.partition)
            try:
                moved = self.cluster.partition(requested.topic, requested.partition)
                moved.replicas = list(requested.replicas)
            except OttlaError as error:
                answer.error.CopyFrom(described(error))
        return response

    async def PlanRebalancing(
        self, request: cluster_pb2.PlanRebalancingRequest, context: Any
    ) -> cluster_pb2.PlanRebalancingResponse:
        response = cluster_pb2.PlanRebalancingResponse()
        response.moves.add(
            topic="web", partition=1, replicas_before=request.draining, replicas=[3, 2]
        )
        return response

    async def ElectLeaders(
        self, request: cluster_pb2.ElectLeadersRequest, context: Any
    ) -> cluster_pb2.PartitionResultsResponse:
        response = cluster_pb2.PartitionResultsResponse()
        requested = [(each.topic, each.partition) for each in request.partitions]
        for topic, number in requested or [("web", 0)]:
            answer = response.results.add(topic=topic, partition=number)
            try:
                self.cluster.partition(topic, number)
                if not request.unclean and number:
                    raise ElectionNotNeededError(f"{topic}-{number} is led as it should be")
            except OttlaError as error:
                answer.error.CopyFrom(described(error))
        return response

    async def SetDraining(
        self, request: cluster_pb2.SetDrainingRequest, context: Any
    ) -> cluster_pb2.SetDrainingResponse:
        self.cluster.changes.append(("draining", request.broker_id, request.draining))
        return cluster_pb2.SetDrainingResponse()

    async def StartMoves(self, request, context):
        """Reach at once the only goal that needs no move: draining an empty broker."""
        assert request.goal.kind == cluster_pb2.MoveGoal.DRAIN
        self.cluster.changes.append(("draining", request.goal.brokers[0], True))
        return cluster_pb2.StartMovesResponse()

    async def DescribeMoves(self, request, context):
        return cluster_pb2.DescribeMovesResponse()

    async def CancelMoves(self, request, context):
        return cluster_pb2.CancelMovesResponse()

    async def RaiseMetadataLevel(
        self, request: cluster_pb2.RaiseMetadataLevelRequest, context: Any
    ) -> cluster_pb2.RaiseMetadataLevelResponse:
        if not request.validate_only:
            self.cluster.changes.append(("raised", request.level))
            self.cluster.metadata_level = request.level
        return cluster_pb2.RaiseMetadataLevelResponse(level=request.level or 2)

    async def UnregisterBroker(
        self, request: cluster_pb2.UnregisterBrokerRequest, context: Any
    ) -> cluster_pb2.UnregisterBrokerResponse:
        self.cluster.changes.append(("unregistered", request.broker_id))
        return cluster_pb2.UnregisterBrokerResponse()

    async def ReadmitVoter(
        self, request: cluster_pb2.ReadmitVoterRequest, context: Any
    ) -> cluster_pb2.ReadmitVoterResponse:
        self.cluster.changes.append(("readmitted", request.broker_id, request.directory_id))
        return cluster_pb2.ReadmitVoterResponse()

    async def AddVoter(self, request, context):
        return cluster_pb2.AddVoterResponse(voters=self._change_voters("added", request.broker_id))

    async def RemoveVoter(self, request, context):
        if ("stays voter", request.broker_id) in self.cluster.changes:
            await abort(context, InvalidRequestError("no running majority"))
        voters = self._change_voters("removed", request.broker_id)
        return cluster_pb2.RemoveVoterResponse(voters=voters)

    def _change_voters(self, kind, broker_id):
        voters = {1, 2}
        for change in self.cluster.changes:
            if change[0] in {"added", "removed"}:
                voters ^= {change[1]}
        if (broker_id in voters) == (kind == "removed"):
            self.cluster.changes.append((kind, broker_id))
            voters ^= {broker_id}
        return sorted(voters)

    async def DescribeBroker(
        self, request: cluster_pb2.DescribeBrokerRequest, context: Any
    ) -> cluster_pb2.DescribeBrokerResponse:
        response = cluster_pb2.DescribeBrokerResponse(
            id=self.broker.id, version=self.broker.version, started_at_ms=5
        )
        directory = response.log_directories.add(path="/data", total_bytes=10, usable_bytes=3)
        directory.error.CopyFrom(described(StorageError("the disk is full")))
        for topic, partitions in self.cluster.topics.items():
            for number, partition in enumerate(partitions):
                directory.partitions.add(
                    topic=topic, partition=number, log_end_offset=partition.log_end_offset
                )
        return response
