"""The lists of all Kafka requests that are served, with their handlers."""

import secrets
from collections.abc import Callable, Mapping
from typing import Final

from ottla.broker.kafka.admin.alter_client_quotas import AlterClientQuotasHandler
from ottla.broker.kafka.admin.alter_configs import (
    AlterConfigsHandler,
    IncrementalAlterConfigsHandler,
)
from ottla.broker.kafka.admin.alter_partition_reassignments import (
    AlterPartitionReassignmentsHandler,
)
from ottla.broker.kafka.admin.create_partitions import CreatePartitionsHandler
from ottla.broker.kafka.admin.create_topics import CreateTopicsHandler
from ottla.broker.kafka.admin.delete_topics import DeleteTopicsHandler
from ottla.broker.kafka.admin.describe_client_quotas import DescribeClientQuotasHandler
from ottla.broker.kafka.admin.describe_configs import DescribeConfigsHandler
from ottla.broker.kafka.admin.describe_quorum import DescribeQuorumHandler
from ottla.broker.kafka.admin.elect_leaders import ElectLeadersHandler
from ottla.broker.kafka.admin.list_config_resources import ListConfigResourcesHandler
from ottla.broker.kafka.admin.list_partition_reassignments import ListPartitionReassignmentsHandler
from ottla.broker.kafka.admin.log_dirs import AlterReplicaLogDirsHandler, DescribeLogDirsHandler
from ottla.broker.kafka.admin.raft_voters import AddRaftVoterHandler, RemoveRaftVoterHandler
from ottla.broker.kafka.admin.unregister_broker import UnregisterBrokerHandler
from ottla.broker.kafka.admin.update_features import UpdateFeaturesHandler
from ottla.broker.kafka.authorized_operations import Rights
from ottla.broker.kafka.data.current_leaders import AddressOf, Cluster, CurrentLeaders
from ottla.broker.kafka.data.delete_records import DeleteRecordsHandler
from ottla.broker.kafka.data.describe_producers import DescribeProducersHandler
from ottla.broker.kafka.data.fetch import FetchHandler
from ottla.broker.kafka.data.fetch_sessions import FetchSessions
from ottla.broker.kafka.data.init_producer_id import InitProducerIdHandler
from ottla.broker.kafka.data.list_offsets import ListOffsetsHandler
from ottla.broker.kafka.data.offset_for_leader_epoch import OffsetForLeaderEpochHandler
from ottla.broker.kafka.data.produce import ProduceHandler
from ottla.broker.kafka.data.share_acknowledge import ShareAcknowledgeHandler
from ottla.broker.kafka.data.share_fetch import ShareFetchHandler
from ottla.broker.kafka.data.share_sessions import ShareSessions
from ottla.broker.kafka.data.write_txn_markers import WriteTxnMarkersHandler
from ottla.broker.kafka.groups.consumer_group_describe import ConsumerGroupDescribeHandler
from ottla.broker.kafka.groups.consumer_group_heartbeat import ConsumerGroupHeartbeatHandler
from ottla.broker.kafka.groups.delete_groups import DeleteGroupsHandler
from ottla.broker.kafka.groups.describe_groups import DescribeGroupsHandler
from ottla.broker.kafka.groups.find_coordinator import FindCoordinatorHandler
from ottla.broker.kafka.groups.heartbeat import HeartbeatHandler
from ottla.broker.kafka.groups.join_group import JoinGroupHandler
from ottla.broker.kafka.groups.leave_group import LeaveGroupHandler
from ottla.broker.kafka.groups.list_groups import ListGroupsHandler
from ottla.broker.kafka.groups.offset_commit import OffsetCommitHandler
from ottla.broker.kafka.groups.offset_delete import OffsetDeleteHandler
from ottla.broker.kafka.groups.offset_fetch import OffsetFetchHandler
from ottla.broker.kafka.groups.share_group_describe import ShareGroupDescribeHandler
from ottla.broker.kafka.groups.share_group_heartbeat import ShareGroupHeartbeatHandler
from ottla.broker.kafka.groups.share_group_offsets import (
    AlterShareGroupOffsetsHandler,
    DeleteShareGroupOffsetsHandler,
    DescribeShareGroupOffsetsHandler,
)
from ottla.broker.kafka.groups.sync_group import SyncGroupHandler
from ottla.broker.kafka.groups.txn_offset_commit import TxnOffsetCommitHandler
from ottla.broker.kafka.handling import Connection, ServedApi, served
from ottla.broker.kafka.metadata.advertised import address_for
from ottla.broker.kafka.metadata.api_versions import (
    FIXED_FEATURES,
    ApiVersionsHandler,
    Feature,
    Features,
)
from ottla.broker.kafka.metadata.describe_cluster import DescribeClusterHandler
from ottla.broker.kafka.metadata.describe_topic_partitions import DescribeTopicPartitionsHandler
from ottla.broker.kafka.metadata.metadata import MetadataHandler
from ottla.broker.kafka.security.acls import (
    CreateAclsHandler,
    DeleteAclsHandler,
    DescribeAclsHandler,
)
from ottla.broker.kafka.security.sasl import SaslAuthenticateHandler, SaslHandshakeHandler
from ottla.broker.kafka.security.scram_credentials import (
    AlterUserScramCredentialsHandler,
    DescribeUserScramCredentialsHandler,
)
from ottla.broker.kafka.transactions.add_offsets_to_txn import AddOffsetsToTxnHandler
from ottla.broker.kafka.transactions.add_partitions_to_txn import AddPartitionsToTxnHandler
from ottla.broker.kafka.transactions.describe_transactions import DescribeTransactionsHandler
from ottla.broker.kafka.transactions.end_txn import EndTxnHandler
from ottla.broker.kafka.transactions.list_transactions import ListTransactionsHandler
from ottla.cluster.api.services import GroupsService, Services
from ottla.cluster.api.transactions import TransactionsService
from ottla.common.config.addresses import Address
from ottla.common.runtime.clock import Clock
from ottla.controller.state import SUPPORTED_FEATURES
from ottla.model.ids import BrokerId
from ottla.model.image import BrokerImage

_SESSION_ID_MAX: Final = 2**31 - 1


def all_apis(
    services: Services,
    *,
    broker_id: BrokerId,
    feature_levels: Callable[[], Mapping[str, int]],
    fetch_bytes_max: int,
    clock: Clock,
) -> list[ServedApi]:
    """Put everything in front of the services that clients of Kafka may ask for.

    ``feature_levels`` are those in force in the cluster, by name, and ``fetch_bytes_max`` is the
    setting ``fetch.max.bytes``.
    """

    def address_of(broker: BrokerImage, connection: Connection) -> Address | None:
        own = services.cluster.image.brokers.get(broker_id)
        return address_for(broker, connection, own)

    apis = [
        *data_apis(services, address_of=address_of, clock=clock, fetch_bytes_max=fetch_bytes_max),
        *metadata_apis(services, address_of),
        *admin_apis(services),
        *group_apis(services, address_of=address_of),
        *transaction_apis(services.transactions),
    ]

    def features() -> Features:
        levels = feature_levels()
        by_name = {
            name: Feature(1, highest, levels.get(name, 0))
            for name, highest in SUPPORTED_FEATURES.items()
        }
        by_name |= {name: Feature(0, level, level) for name, level in FIXED_FEATURES.items()}
        return Features(services.cluster.image.metadata_offset, by_name)

    versions = ApiVersionsHandler(
        apis, features, identity=lambda: (services.cluster.image.cluster_id, broker_id)
    )
    return [*apis, versions.api]


def data_apis(
    services: Services, *, address_of: AddressOf, clock: Clock, fetch_bytes_max: int
) -> list[ServedApi]:
    """Put handlers in front of the services.

    ``address_of`` says where a client reaches a broker, and ``fetch_bytes_max`` is the setting
    ``fetch.max.bytes``.
    """
    leaders = CurrentLeaders(services.cluster, address_of)
    fetch = FetchHandler(
        services.fetch,
        services.cluster,
        leaders,
        services.quotas,
        sessions=FetchSessions(new_id=lambda: 1 + secrets.randbelow(_SESSION_ID_MAX)),
        response_bytes_max=fetch_bytes_max,
        clock=clock,
    )
    shares = ShareSessions(services.delivery)
    return served(
        ProduceHandler(
            services.produce,
            services.cluster,
            leaders,
            services.quotas,
            brokers=services.cluster,
            clock=clock,
        ),
        fetch,
        ShareFetchHandler(
            shares, services.cluster, leaders, services.quotas, response_bytes_max=fetch_bytes_max
        ),
        ShareAcknowledgeHandler(shares, services.cluster, leaders),
        ListOffsetsHandler(services.offsets),
        DeleteRecordsHandler(services.offsets),
        InitProducerIdHandler(services.producer_ids, services.transactions),
        OffsetForLeaderEpochHandler(services.offsets),
        DescribeProducersHandler(services.produce),
        WriteTxnMarkersHandler(services.markers),
    )


def metadata_apis(services: Services, address_of: AddressOf) -> list[ServedApi]:
    """Return what serves these requests; clients reach brokers where ``address_of`` says."""
    cluster = services.cluster
    return served(
        MetadataHandler(cluster, address_of, services.access),
        DescribeClusterHandler(cluster, address_of, services.access),
        DescribeTopicPartitionsHandler(cluster, address_of, services.access),
    )


def admin_apis(services: Services) -> list[ServedApi]:
    """Return what serves these requests."""
    return served(
        CreateTopicsHandler(services),
        DeleteTopicsHandler(services),
        CreatePartitionsHandler(services),
        DescribeConfigsHandler(services),
        AlterConfigsHandler(services),
        IncrementalAlterConfigsHandler(services),
        ListConfigResourcesHandler(services),
        DescribeLogDirsHandler(services),
        AlterReplicaLogDirsHandler(services),
        ElectLeadersHandler(services),
        AlterPartitionReassignmentsHandler(services),
        ListPartitionReassignmentsHandler(services),
        DescribeQuorumHandler(services),
        AddRaftVoterHandler(services),
        RemoveRaftVoterHandler(services),
        UpdateFeaturesHandler(services),
        UnregisterBrokerHandler(services),
        DescribeClientQuotasHandler(services),
        AlterClientQuotasHandler(services),
        DescribeUserScramCredentialsHandler(services),
        AlterUserScramCredentialsHandler(services),
        DescribeAclsHandler(services),
        CreateAclsHandler(services),
        DeleteAclsHandler(services),
        SaslHandshakeHandler(),
        SaslAuthenticateHandler(),
    )


def group_apis(services: Services, *, address_of: AddressOf) -> list[ServedApi]:
    """Return what serves these requests; clients reach brokers where ``address_of`` says."""
    return group_handlers(
        services.groups,
        services.transactions,
        services.cluster,
        address_of,
        rights=services.access,
    )


def group_handlers(
    groups: GroupsService,
    transactions: TransactionsService,
    cluster: Cluster,
    address_of: AddressOf,
    *,
    rights: Rights | None = None,
) -> list[ServedApi]:
    """The same, in front of the services that are needed."""
    return served(
        FindCoordinatorHandler(groups, transactions, cluster, address_of),
        JoinGroupHandler(groups),
        SyncGroupHandler(groups),
        HeartbeatHandler(groups),
        LeaveGroupHandler(groups),
        ConsumerGroupHeartbeatHandler(groups),
        OffsetCommitHandler(groups, cluster),
        TxnOffsetCommitHandler(groups, cluster),
        OffsetFetchHandler(groups, cluster),
        OffsetDeleteHandler(groups),
        ListGroupsHandler(groups),
        DescribeGroupsHandler(groups, rights),
        ConsumerGroupDescribeHandler(groups, cluster, rights),
        DeleteGroupsHandler(groups),
        ShareGroupHeartbeatHandler(groups),
        ShareGroupDescribeHandler(groups, cluster, rights),
        DescribeShareGroupOffsetsHandler(groups, cluster),
        AlterShareGroupOffsetsHandler(groups, cluster),
        DeleteShareGroupOffsetsHandler(groups, cluster),
    )


def transaction_apis(transactions: TransactionsService) -> list[ServedApi]:
    """Return what serves these requests."""
    return served(
        AddPartitionsToTxnHandler(transactions),
        AddOffsetsToTxnHandler(transactions),
        EndTxnHandler(transactions),
        DescribeTransactionsHandler(transactions),
        ListTransactionsHandler(transactions),
    )
