"""Call every gRPC method that 0.3.0 added, with generated stubs."""

import queue

import grpc
from harness import broker, until

from ottla.client.blocking import Admin
from ottla.v1 import backups_pb2 as backups, backups_pb2_grpc, cluster_pb2 as cluster, cluster_pb2_grpc
from ottla.v1 import groups_pb2, groups_pb2_grpc, pubsub_pb2 as pubsub, pubsub_pb2_grpc
from ottla.v1 import share_groups_pb2 as share, share_groups_pb2_grpc


def is_rejected(method, request):
    """Whether a method exists, and rejects a request for what is missing."""
    try:
        method(request, timeout=60)
    except grpc.RpcError as error:
        return error.code() not in (grpc.StatusCode.UNIMPLEMENTED, grpc.StatusCode.DEADLINE_EXCEEDED)
    return False


def stream(method, first):
    requests = queue.Queue()
    requests.put(first)
    return requests, method(iter(requests.get, None), timeout=120)


def received(responses, count):
    records = []
    while len(records) < count:
        records += next(responses).records
    return records


def publish_and_subscribe(stub, admin):
    request = pubsub.PublishRequest(topic="jobs", records=[{"key": b"k", "value": b"one"}], publisher="till", sequence=1)
    first, again = stub.Publish(request, timeout=60), stub.Publish(request, timeout=60)
    assert (first.records[0].offset, again.records[0].offset, first.duplicate, again.duplicate) == (0, 0, False, True)
    (streamed,) = stub.PublishStream(iter([pubsub.PublishRequest(topic="jobs", records=[{"value": b"two"}])]), timeout=60)
    assert streamed.records[0].offset == 1
    for options in ({}, {"group": "readers"}, {"group": "jobs", "queue": True}):
        start = {} if "queue" in options else {"earliest": True}
        requests, responses = stream(stub.Subscribe, pubsub.SubscribeRequest(topic="jobs", **start, **options))
        one, two = received(responses, 2)
        assert (one.key, one.value, two.value, two.offset) == (b"k", b"one", b"two", 1)
        if "queue" in options:
            requests.put(pubsub.SubscribeRequest(ack=[one.ack_id], reject=[two.ack_id], reason="no"))
            until(lambda: admin.describe_queue("jobs").dead == 1)
        elif options:
            requests.put(pubsub.SubscribeRequest(ack=[one.ack_id, two.ack_id]))
            until(lambda: [at.offset for at in admin.group_offsets("readers").values()] == [2])
        requests.put(None)
        responses.cancel()


def share_groups(stub):
    place = {"topic": "jobs", "partition": 0}
    altered = stub.AlterOffsets(share.AlterShareOffsetsRequest(group_id="g", partitions=[place | {"start_offset": 1}]), timeout=60)
    assert not altered.partitions[0].error.code
    member = {"group_id": "g", "member_id": "m"}
    stub.Heartbeat(share.ShareHeartbeatRequest(**member, topics=["jobs"]), timeout=60)
    assert stub.Describe(share.DescribeShareGroupRequest(group_id="g"), timeout=60).members[0].member_id == "m"
    requests, responses = stream(stub.Consume, share.ShareConsumeRequest(**member, structured=True, add=[place], max_records_held=10))
    assert next(r for response in responses for p in response.partitions for r in p.records).value == b"two"
    asked = {"group_id": "g", "partitions": [place]}
    assert stub.DescribeDelivery(share.DescribeDeliveryRequest(**asked), timeout=60).partitions[0].locked == 1
    accepted = place | {"ranges": [{"first_offset": 1, "end_offset": 2, "type": "ACCEPT"}]}
    requests.put(share.ShareConsumeRequest(acknowledgements=[accepted], correlation_id=1))
    until(lambda: stub.DescribeOffsets(share.DescribeShareOffsetsRequest(**asked), timeout=60).partitions[0].start_offset == 2)
    requests.put(None)
    responses.cancel()
    stub.Heartbeat(share.ShareHeartbeatRequest(**member, member_epoch=-1), timeout=60)
    assert not stub.DeleteOffsets(share.DeleteShareOffsetsRequest(group_id="g", topics=["jobs"]), timeout=60).topics[0].error.code


def administration(channel):
    stub = cluster_pb2_grpc.ClusterStub(channel)
    stub.StartMoves(cluster.StartMovesRequest(goal={"kind": "REBALANCE", "at_once": 1}), timeout=60)
    stub.CancelMoves(cluster.CancelMovesRequest(), timeout=60)
    assert not stub.DescribeMoves(cluster.DescribeMovesRequest(), timeout=60).moves
    assert is_rejected(stub.AddVoter, cluster.AddVoterRequest(broker_id=9))
    assert is_rejected(stub.RemoveVoter, cluster.RemoveVoterRequest(broker_id=0))
    removal = groups_pb2.RemoveMembersRequest(group_id="readers", instance_ids=["missing"])
    assert groups_pb2_grpc.GroupsStub(channel).RemoveMembers(removal, timeout=60).members[0].error.code
    stub = backups_pb2_grpc.BackupsStub(channel)
    settled = stub.SettleTransactions(backups.SettleTransactionsRequest(), timeout=60)
    assert settled.now_ms > 0
    assert stub.ExportMetadata(backups.ExportMetadataRequest(min_metadata_offset=settled.metadata_offset), timeout=60).snapshot
    assert is_rejected(stub.RestoreBatches, backups.RestoreBatchesRequest(topic="jobs"))


if __name__ == "__main__":
    with broker() as ready, Admin(ready["grpc"]) as client, grpc.insecure_channel(ready["grpc"]) as connection:
        client.create_queue("jobs", partitions=1)
        publish_and_subscribe(pubsub_pb2_grpc.PubSubStub(connection), client)
        share_groups(share_groups_pb2_grpc.ShareGroupsStub(connection))
        administration(connection)
    print("done")
