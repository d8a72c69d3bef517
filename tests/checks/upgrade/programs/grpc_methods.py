"""Call every method of the gRPC API, as a client of another language does, against three brokers.

python grpc_methods.py GRPC
"""

import sys
import time

import grpc

from ottla.v1 import cluster_pb2 as cluster
from ottla.v1 import (
    cluster_pb2_grpc,
    configs_pb2_grpc,
    groups_pb2_grpc,
    log_pb2_grpc,
    topics_pb2_grpc,
)
from ottla.v1 import configs_pb2 as configs
from ottla.v1 import groups_pb2 as groups
from ottla.v1 import log_pb2 as log
from ottla.v1 import topics_pb2 as topics

WAIT = {"timeout": 60}
RAW = {"topic": "raw", "partition": 0}


def refused(call, request):
    try:
        call(request, **WAIT)
    except grpc.RpcError as error:
        return error.code().name
    raise AssertionError("not refused")


def ok(*results):
    assert results and not any(result.error.code for result in results), results


def manage_topics(channel):
    """Topics and their settings; any broker answers."""
    stub = topics_pb2_grpc.TopicsStub(channel)
    new = {
        "name": "raw",
        "partitions": 1,
        "replication_factor": 3,
        "configs": {"segment.ms": "9999999"},
    }
    ok(*stub.CreateTopics(topics.CreateTopicsRequest(topics=[new]), **WAIT).topics)
    grown = topics.CreatePartitionsRequest(topics=[{"name": "raw", "partitions": 2}])
    ok(*stub.CreatePartitions(grown, **WAIT).topics)
    (topic,) = stub.DescribeTopics(topics.DescribeTopicsRequest(names=["raw"]), **WAIT).topics
    assert len(topic.partitions) == 2 and len(topic.topic_id) == 16
    stub = configs_pb2_grpc.ConfigsStub(channel)
    resource = {"type": configs.ConfigResource.TOPIC, "name": "raw"}
    change = {"resource": resource, "changes": [{"key": "retention.ms", "value": "-1"}]}
    ok(*stub.AlterConfigs(configs.AlterConfigsRequest(resources=[change]), **WAIT).resources)
    asked = configs.DescribeConfigsRequest(
        resources=[{"resource": resource, "keys": ["retention.ms"]}]
    )
    (described,) = stub.DescribeConfigs(asked, **WAIT).resources
    assert [entry.value for entry in described.entries] == ["-1"]


def look_at_cluster(channel):
    """The cluster; returns where the leader of the topic is."""
    stub = cluster_pb2_grpc.ClusterStub(channel)
    metadata = stub.GetMetadata(cluster.GetMetadataRequest(topics=["raw"]), **WAIT)
    watched = stub.WatchMetadata(cluster.WatchMetadataRequest(topics=["raw"]), **WAIT)
    assert next(iter(watched)).metadata.cluster_id == metadata.cluster_id
    watched.cancel()
    assert stub.DescribeCluster(cluster.DescribeClusterRequest(), **WAIT).topics >= 1
    assert stub.DescribeBroker(cluster.DescribeBrokerRequest(), **WAIT).version
    assert len(stub.DescribeQuorum(cluster.DescribeQuorumRequest(), **WAIT).nodes) == 3
    stub.PlanRebalancing(cluster.PlanRebalancingRequest(draining=[2]), **WAIT)
    replicas = metadata.topics[0].partitions[0].replicas
    moved = cluster.ReassignRequest(partitions=[{**RAW, "replicas": replicas}])
    ok(*stub.Reassign(moved, **WAIT).results)
    stub.ElectLeaders(cluster.ElectLeadersRequest(partitions=[RAW]), **WAIT)
    stub.SetDraining(cluster.SetDrainingRequest(broker_id=2, draining=True), **WAIT)
    stub.SetDraining(cluster.SetDrainingRequest(broker_id=2, draining=False), **WAIT)
    request = cluster.UnregisterBrokerRequest(broker_id=77)
    assert refused(stub.UnregisterBroker, request) == "NOT_FOUND"
    request = cluster.ReadmitVoterRequest(broker_id=77, directory_id=b"d" * 16)
    assert refused(stub.ReadmitVoter, request) == "INVALID_ARGUMENT"


def leader(channel):
    stub = cluster_pb2_grpc.ClusterStub(channel)
    for _ in range(600):
        metadata = stub.GetMetadata(cluster.GetMetadataRequest(topics=["raw"]), **WAIT)
        for broker in metadata.brokers:
            if broker.id == metadata.topics[0].partitions[0].leader:
                return f"{broker.host}:{broker.port}"
        time.sleep(0.1)
    raise AssertionError("no leader")


def write_and_read(channel):
    """Records, in plain messages; the leader answers."""
    stub = log_pb2_grpc.LogStub(channel)
    assert stub.InitProducerId(log.InitProducerIdRequest(), **WAIT).producer_id >= 0
    record = {"key": b"k", "value": b"v", "timestamp_ms": 1_700_000_000_000}
    request = log.ProduceRequest(acks=-1, partitions=[{**RAW, "records": [record]}])
    (appended,) = stub.Produce(request, **WAIT).partitions
    ok(appended)
    assert (appended.base_offset, appended.end_offset) == (0, 1)
    (answer,) = stub.ProduceStream(iter([request]), **WAIT)
    assert answer.partitions[0].base_offset == 1
    wanted = log.FetchRequest(partitions=[{**RAW, "offset": 0}], structured=True)
    (fetched,) = stub.Fetch(wanted, **WAIT).partitions
    assert [(r.key, r.value) for r in fetched.records] == [(b"k", b"v")] * 2
    ask = log.FetchStreamRequest(
        partitions=[{**RAW, "offset": 1}], credit_bytes=1_000_000, structured=True
    )
    stream = stub.FetchStream(iter([ask]), **WAIT)
    assert next(iter(stream)).partitions[0].next_offset == 2
    stream.cancel()
    for position, offset in (({"latest": True}, 2), ({"timestamp_ms": 1}, 0)):
        request = log.ListOffsetsRequest(partitions=[{**RAW, **position}])
        assert stub.ListOffsets(request, **WAIT).partitions[0].offset == offset
    deleted = log.DeleteRecordsRequest(partitions=[{**RAW, "before_offset": 1}])
    assert stub.DeleteRecords(deleted, **WAIT).partitions[0].log_start_offset == 1


def coordinator(channel):
    stub = groups_pb2_grpc.GroupsStub(channel)
    for _ in range(600):
        try:
            found = stub.FindCoordinator(groups.FindCoordinatorRequest(group_id="g"), **WAIT)
        except grpc.RpcError as error:
            assert error.code().name == "UNAVAILABLE", error
            time.sleep(0.1)
        else:
            return f"{found.host}:{found.port}"
    raise AssertionError("no coordinator")


def be_a_member(channel):
    """A group; its coordinator answers."""
    stub = groups_pb2_grpc.GroupsStub(channel)
    beat = groups.GroupHeartbeatRequest(
        group_id="g",
        member_id="member-of-a-program",
        subscription={"topics": ["raw"]},
        owned={},
        rebalance_timeout_ms=60_000,
        client_id="program",
    )
    for _ in range(600):
        try:
            joined = stub.Heartbeat(beat, **WAIT)
        except grpc.RpcError as error:
            assert error.code().name == "UNAVAILABLE", error
            time.sleep(0.1)
        else:
            break
    assert joined.member_epoch > 0
    commit = groups.CommitOffsetsRequest(
        group_id="g",
        member_id=joined.member_id,
        member_epoch=joined.member_epoch,
        partitions=[{**RAW, "offset": 2, "metadata": "m"}],
    )
    ok(*stub.CommitOffsets(commit, **WAIT).partitions)
    asked = groups.FetchOffsetsRequest(group_id="g", partitions=[RAW])
    assert stub.FetchOffsets(asked, **WAIT).partitions[0].offset == 2
    described = stub.DescribeGroup(groups.DescribeGroupRequest(group_id="g"), **WAIT)
    assert [member.client_id for member in described.members] == ["program"]
    assert "g" in [g.group_id for g in stub.ListGroups(groups.ListGroupsRequest(), **WAIT).groups]
    beat.member_epoch = -1  # it leaves
    stub.Heartbeat(beat, **WAIT)
    ok(
        *stub.DeleteOffsets(
            groups.DeleteOffsetsRequest(group_id="g", partitions=[RAW]), **WAIT
        ).partitions
    )
    stub.DeleteGroup(groups.DeleteGroupRequest(group_id="g"), **WAIT)


def main(servers):
    first = servers.partition(",")[0]
    with grpc.insecure_channel(first) as channel:
        manage_topics(channel)
        look_at_cluster(channel)
        with grpc.insecure_channel(leader(channel)) as at_leader:
            write_and_read(at_leader)
        with grpc.insecure_channel(coordinator(channel)) as at_coordinator:
            be_a_member(at_coordinator)
        stub = topics_pb2_grpc.TopicsStub(channel)
        ok(*stub.DeleteTopics(topics.DeleteTopicsRequest(names=["raw"]), **WAIT).topics)


if __name__ == "__main__":
    main(sys.argv[1])
    print("done")
