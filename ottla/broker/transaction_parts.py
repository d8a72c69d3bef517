"""Wires a broker's transaction coordinator and its writer of transaction markers.

A leader asks a coordinator whether a partition is part of a transaction, and a coordinator asks
leaders to write markers. Either side may be this broker.
"""

import asyncio
from collections.abc import Callable
from functools import partial

from msgspec import Struct

from ottla.broker.control_wiring import ControlParts
from ottla.broker.group_parts import SHORTENED_AT_ONCE_MAX, offsets_topic
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import ProducerIdsService, TopicsService
from ottla.cluster.api.transactions import TransactionMarkersService
from ottla.cluster.coordination.coordinator.coordinator_topic import (
    TRANSACTION_TOPIC_CREATED,
    TRANSACTION_TOPIC_NOT_CREATED,
    CoordinatorTopic,
    CoordinatorTopicConfig,
)
from ottla.cluster.coordination.coordinator.log import GroupLog, GroupLogContext
from ottla.cluster.coordination.coordinator.pending import WaitingRequests
from ottla.cluster.coordination.coordinator.shard import ShardContext
from ottla.cluster.coordination.coordinator.shards import CoordinatorShards
from ottla.cluster.coordination.transactions.markers import MarkerWriter
from ottla.cluster.coordination.transactions.service import BrokerTransactionsService
from ottla.cluster.coordination.transactions.shard import HostedTransactions
from ottla.cluster.coordination.transactions.transaction_markers import (
    BrokerTransactionMarkersService,
    GroupTransactions,
)
from ottla.cluster.coordination.transactions.transaction_verification import TransactionVerifier
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.rpc.transaction_markers import BrokerTransactionCoordinators, RemoteMarkers
from ottla.cluster.rpc.transaction_markers_servicer import TransactionMarkersServicer
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.coordinator.memory import CoordinatorMemory
from ottla.coordinator.transactions.shard import TransactionShard
from ottla.model.ids import BrokerId
from ottla.model.image import BrokerImage
from ottla.model.limits import GROUP_LOGS_READ_AT_ONCE_MAX
from ottla.model.topic_names import TRANSACTION_STATE

TransactionShards = CoordinatorShards[HostedTransactions]


class TransactionParts(Struct, frozen=True, kw_only=True):
    """The parts of one broker that deal with transactions."""

    shards: TransactionShards
    service: BrokerTransactionsService
    verifier: TransactionVerifier
    markers: BrokerTransactionMarkersService
    writer: MarkerWriter

    def servicer(self) -> TransactionMarkersServicer:
        """Return what other brokers call."""
        return TransactionMarkersServicer(self.markers, self.service)


def wire_transactions(
    config: BrokerConfig,
    control: ControlParts,
    *,
    replicas: ReplicaManager,
    groups: GroupTransactions,
    topics: TopicsService,
    producer_ids: ProducerIdsService,
    log_context: GroupLogContext,
    address_of: Callable[[BrokerImage], Address],
    memory: CoordinatorMemory,
    machine: type[TransactionShard] = TransactionShard,
) -> TransactionParts:
    """Make what coordinates transactions, and what ends them in this broker's partitions."""
    metadata, broker_id, clock = control.metadata, control.broker_id, log_context.clock

    def address_by_id(wanted: BrokerId) -> Address:
        return address_of(metadata.broker(wanted))

    coordinators = BrokerTransactionCoordinators(
        lambda: parts.service, control.channels, address_by_id, broker_id=broker_id
    )
    verifier = TransactionVerifier(coordinators)
    markers = BrokerTransactionMarkersService(
        replicas,
        image=lambda: metadata.image,
        groups=groups,
        verifier=verifier,
        commits=log_context.commits,
        clock=clock,
    )
    remote = RemoteMarkers(
        control.channels,
        address_by_id,
        broker_id=broker_id,
        incarnation_id=control.incarnation_id,
    )

    def markers_at(leader: BrokerId) -> TransactionMarkersService:
        return markers if leader == broker_id else remote.at(leader)

    writer = MarkerWriter(metadata, markers_at=markers_at, clock=clock)
    expiration_ms = partial(control.settings.number, "transactional.id.expiration.ms")
    new_machine = partial(machine, config.transactions.coordinator, expiration_ms, memory)
    shards = _shards(config, control, replicas, log_context, writer, new_machine=new_machine)
    service = BrokerTransactionsService(
        shards,
        metadata,
        topic=_topic(config, metadata, topics),
        offsets_topic=offsets_topic(config, metadata=metadata, topics=topics),
        producer_ids=producer_ids,
        lease=control.lease,
        clock=clock,
    )
    parts = TransactionParts(
        shards=shards, service=service, verifier=verifier, markers=markers, writer=writer
    )
    return parts


def _shards(
    config: BrokerConfig,
    control: ControlParts,
    replicas: ReplicaManager,
    log_context: GroupLogContext,
    writer: MarkerWriter,
    *,
    new_machine: Callable[[], TransactionShard],
) -> TransactionShards:
    metadata = control.metadata
    context = ShardContext(
        new_machine=new_machine,
        waiting=WaitingRequests(),
        clock=log_context.clock,
        image=lambda: metadata.image,
        lease=control.lease,
        may_read=asyncio.Semaphore(GROUP_LOGS_READ_AT_ONCE_MAX),
        may_shorten=asyncio.Semaphore(SHORTENED_AT_ONCE_MAX),
        commit_timeout_ms=config.groups.offsets_commit_timeout_ms,
        coordinated="transactional id",
    )

    def new_shard(partition: Partition) -> HostedTransactions:
        return HostedTransactions(GroupLog(partition, log_context), context, writer)

    return CoordinatorShards(
        broker_id=control.broker_id,
        metadata=metadata,
        partitions=replicas,
        topic=TRANSACTION_STATE,
        new_shard=new_shard,
        catch_up=control.catch_up.attempt,
    )


def _topic(
    config: BrokerConfig, metadata: MetadataCache, topics: TopicsService
) -> CoordinatorTopic:
    topic = CoordinatorTopicConfig(
        name=TRANSACTION_STATE,
        first="transactional producer",
        partitions=config.transactions.topic_partitions,
        replication_factor=config.transactions.topic_replication_factor,
        segment_bytes=config.transactions.topic_segment_bytes,
        min_isr=config.transactions.topic_min_isr,
        voters=len(config.quorum.ids(config.node.node_id)),
        created=TRANSACTION_TOPIC_CREATED,
        not_created=TRANSACTION_TOPIC_NOT_CREATED,
    )
    return CoordinatorTopic(topics, metadata, topic)
