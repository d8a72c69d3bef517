"""Call every gRPC method that 0.4.0 added, with generated stubs."""

import grpc
from harness import broker, until

from ottla.client.blocking import Admin, Producer
from ottla.v1 import cluster_pb2, cluster_pb2_grpc, share_groups_pb2 as share, share_groups_pb2_grpc

QUEUE = {"group_id": "jobs", "topic": "jobs"}

if __name__ == "__main__":
    with broker() as ready, Admin(ready["grpc"]) as admin, Producer(ready["grpc"]) as producer:
        admin.create_queue("jobs", partitions=1)
        admin.purge_queue("jobs")  # creates the group
        producer.send_and_wait("jobs", b"now")
        producer.send_and_wait("jobs", b"later", delay=3600, schedule_id="a")
        until(lambda: admin.count_scheduled("jobs") and admin.list_jobs("jobs", "waiting").jobs)
        with grpc.insecure_channel(ready["grpc"]) as channel:
            stub, cancel = share_groups_pb2_grpc.ShareGroupsStub(channel), share.JOB_ACTION_CANCEL
            (waiting,) = stub.ListJobs(share.ListJobsRequest(**QUEUE, state="WAITING", limit=9), timeout=60).ranges
            assert (waiting.first_offset, waiting.end_offset) == (0, 1)
            assert not stub.DescribeJobHistory(share.DescribeJobHistoryRequest(**QUEUE), timeout=60).minutes
            assert stub.ChangeJobs(share.ChangeJobsRequest(**QUEUE, action=cancel, offsets=[0]), timeout=60).count == 1
            (later,) = stub.ListScheduled(share.ListScheduledRequest(topic="jobs", limit=9), timeout=60).records
            request = share.ChangeScheduledRequest(topic="jobs", action=cancel, schedule_ids=[later.schedule_id])
            assert later.value == b"later" and stub.ChangeScheduled(request, timeout=60).count == 1
            assert cluster_pb2_grpc.ClusterStub(channel).ListLogEvents(cluster_pb2.ListLogEventsRequest(), timeout=60).events
    print("done")
