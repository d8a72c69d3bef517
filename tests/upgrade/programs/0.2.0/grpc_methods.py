"""Call every gRPC method that 0.2.0 added, as a client in another language does."""

import base64
import hashlib
import hmac

import grpc
from harness import WITH_RULES, broker, until

from ottla.client import NewTopic
from ottla.client.blocking import Admin
from ottla.v1 import access_pb2 as access
from ottla.v1 import access_pb2_grpc, cluster_pb2_grpc, groups_pb2_grpc, transactions_pb2_grpc
from ottla.v1 import cluster_pb2 as cluster
from ottla.v1 import groups_pb2 as groups
from ottla.v1 import transactions_pb2 as transactions

WAIT = {"timeout": 60}


def ok(*results):
    assert results and not any(result.error.code for result in results), results


def once_loaded(call, request):
    """Retry while a coordinator loads, or completes the transaction before."""

    def attempt():
        try:
            return [call(request, **WAIT)]
        except grpc.RpcError as error:
            print(error.code(), error.details())
            return None

    return until(attempt)[0]


def transact(channel):
    stub, named = transactions_pb2_grpc.TransactionsStub(channel), {"transactional_id": "raw"}
    offsets = groups_pb2_grpc.GroupsStub(channel)
    found = once_loaded(stub.FindCoordinator, transactions.FindTransactionCoordinatorRequest(**named))
    assert found.broker_id == 0
    once_loaded(offsets.FindCoordinator, groups.FindCoordinatorRequest(group_id="g"))
    producer = once_loaded(stub.InitProducer, transactions.InitTransactionalProducerRequest(timeout_ms=50_000, **named))
    describe = transactions.DescribeTransactionRequest(**named)
    for outcome in ("CompleteCommit", "CompleteAbort"):
        commit = groups.CommitOffsetsRequest(
            group_id="g",
            member_epoch=-1,
            partitions=[{"topic": "web", "partition": 0, "offset": 1}],
            transaction={"producer_id": producer.producer_id, "producer_epoch": producer.producer_epoch, **named},
        )
        until(lambda: not once_loaded(offsets.CommitOffsets, commit).partitions[0].error.code)
        (listed,) = stub.List(transactions.ListTransactionsRequest(states=["Ongoing"]), **WAIT).transactions
        assert (listed.transactional_id, listed.producer_id) == ("raw", producer.producer_id)
        if outcome == "CompleteCommit":
            end = transactions.EndTransactionRequest(producer=producer, commit=True, **named)
            producer = stub.End(end, **WAIT)
        else:
            stub.Abort(transactions.AbortTransactionRequest(**named), **WAIT)
        until(lambda: stub.Describe(describe, **WAIT).state == outcome)


def control_access(channel):
    stub = access_pb2_grpc.AccessControlStub(channel)
    salted = hashlib.pbkdf2_hmac("sha256", b"secret", b"salt" * 4, 4096)
    credential = {
        "salt": b"salt" * 4,
        "iterations": 4096,
        "stored_key": hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest(),
        "server_key": hmac.digest(salted, b"Server Key", "sha256"),
    }
    change = {"user": "ann", "mechanism": 1, "credential": credential}
    ok(*stub.AlterUsers(access.AlterUsersRequest(changes=[change]), **WAIT).results)
    (user,) = stub.ListUsers(access.ListUsersRequest(), **WAIT).users
    assert (user.name, user.mechanisms) == ("ann", ["SCRAM-SHA-256"])
    cluster_ = {"resource_type": 4, "name": "kafka-cluster", "principal": "User:ann", "host": "*", "operation": 8}
    rule = cluster_ | {"pattern_type": 3, "permission": 3}
    ok(*stub.CreateAcls(access.CreateAclsRequest(acls=[rule]), **WAIT).results)
    login = [("authorization", "Basic " + base64.b64encode(b"ann:secret").decode())]
    listed = stub.ListAcls(access.ListAclsRequest(filter=rule), metadata=login, **WAIT)
    assert listed.enforced and len(listed.acls) == 1
    verdict = stub.TestAccess(access.TestAccessRequest(**cluster_), **WAIT)
    assert verdict.allowed and verdict.reason and verdict.acl == listed.acls[0]
    (deleted,) = stub.DeleteAcls(access.DeleteAclsRequest(filters=[rule]), **WAIT).results
    assert deleted.acls == listed.acls
    owner, values = {"topic_prefix": "logs."}, {"producer_byte_rate": 1e6}
    stub.AlterQuotas(access.AlterQuotasRequest(owner=owner, set=values), **WAIT)
    (quota,) = stub.ListQuotas(access.ListQuotasRequest(), **WAIT).quotas
    assert (quota.owner.topic_prefix, dict(quota.values)) == ("logs.", values)
    stub.AlterQuotas(access.AlterQuotasRequest(owner=owner, remove=list(values)), **WAIT)
    assert not stub.ListQuotas(access.ListQuotasRequest(), **WAIT).quotas


def ask_cluster(channel):
    stub = cluster_pb2_grpc.ClusterStub(channel)
    changes = stub.ListRecentChanges(cluster.ListRecentChangesRequest(), **WAIT).changes
    assert cluster.ListRecentChangesResponse.TOPICS_CREATED in {change.kind for change in changes}
    assert not stub.ListReportedLogs(cluster.ListReportedLogsRequest(), **WAIT).logs
    assert stub.RaiseMetadataLevel(cluster.RaiseMetadataLevelRequest(validate_only=True), **WAIT).level >= 2


if __name__ == "__main__":
    with broker(WITH_RULES) as ready, grpc.insecure_channel(ready["grpc"]) as shared:
        with Admin(ready["grpc"]) as admin:
            admin.create_topics([NewTopic("web", 1, 1)])
        transact(shared)
        control_access(shared)
        ask_cluster(shared)
    print("done")
