"""The kind of work of each gRPC method. A stream schedules the tasks that it starts itself."""

from typing import Final

from ottla.common.runtime.scheduler import Work

_METHODS: Final = {
    Work.CONTROL: (
        "Groups/Heartbeat",
        "Groups/TrackConnection",
        "ShareGroups/Heartbeat",
        "ShareGroups/Consume",
        # These tell a saturated broker from a hung one. Listing replicas continues as bulk work.
        "Cluster/DescribeCluster",
        "Cluster/DescribeBroker",
    ),
    Work.WRITE: (
        "Log/Produce",
        "Log/ProduceStream",
        "Log/InitProducerId",
        "PubSub/Publish",
        "PubSub/PublishStream",
        "Keys/AppendIf",
        "Keys/KeyStream",
        "Groups/CommitOffsets",
        "Transactions/InitProducer",
        "Transactions/End",
        "Backups/SettleTransactions",  # transactions wait for it
    ),
    Work.READ: (
        "Log/Fetch",
        "Log/FetchStream",
        "PubSub/Subscribe",
        "Keys/ReadKeys",
        "Keys/WaitForKeys",
    ),
    Work.REQUEST: (
        "Cluster/GetMetadata",
        "Cluster/WatchMetadata",
        "Contracts/GetContract",
        "Groups/FindCoordinator",
        "Groups/FetchOffsets",
        "Keys/ListKeys",
        "Keys/ReadHistory",
        "Log/ListOffsets",
        "Transactions/FindCoordinator",
    ),
}

WORK_BY_METHOD: Final = {
    "/grpc.health.v1.Health/Check": Work.CONTROL,
    **{f"/ottla.v1.{method}": work for work, methods in _METHODS.items() for method in methods},
}
"""The others administer or describe the cluster, which is bulk work."""
