"""Wires a broker's group coordinator."""

import asyncio
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple
from uuid import uuid4

from ottla.broker.control_wiring import ControlParts
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import TopicsService
from ottla.cluster.api.share_state import ShareStateStore
from ottla.cluster.coordination.coordinator.coordinator_topic import (
    CoordinatorTopic,
    CoordinatorTopicConfig,
)
from ottla.cluster.coordination.coordinator.lags import Measure
from ottla.cluster.coordination.coordinator.log import GroupLogContext
from ottla.cluster.coordination.coordinator.loss_watch import LossWatch
from ottla.cluster.coordination.coordinator.pending import WaitingRequests
from ottla.cluster.coordination.coordinator.service import BrokerGroupsService
from ottla.cluster.coordination.coordinator.shard import ShardContext
from ottla.cluster.coordination.coordinator.shards import GroupShards
from ottla.cluster.coordination.coordinator.share_state import BrokerShareStateStore
from ottla.cluster.coordination.coordinator.unread import AskCoordinator, Unread, unread_here
from ottla.cluster.coordination.transactions.transaction_verification import TransactionVerifier
from ottla.cluster.quorum.agreement.settings import ConfirmedSettings
from ottla.cluster.quorum.controller.catch_up import MetadataCatchUp
from ottla.cluster.quorum.controller.lease import Lease
from ottla.cluster.replicas.partitions.lag_meter import Lag, LagMeter, Position
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.rpc.lags import measure_remotely
from ottla.cluster.rpc.share_state import RemoteShareState, ShareStateServicer
from ottla.cluster.rpc.unread import UnreadRecordsServicer, find_unread_remotely
from ottla.cluster.serving.forwarding.copy_gate import CopyGate
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.coordinator.memory import CoordinatorMemory
from ottla.coordinator.shard import GroupShard
from ottla.coordinator.topic_history import TopicHistory
from ottla.model.ids import BrokerId
from ottla.model.image import BrokerImage
from ottla.model.limits import GROUP_LOGS_READ_AT_ONCE_MAX

SHORTENED_AT_ONCE_MAX: Final = 1
"""Group logs that are rewritten at the same time: it is never urgent."""


def wire_groups(
    config: BrokerConfig,
    *,
    metadata: MetadataCache,
    partitions: ReplicaManager,
    log_context: GroupLogContext,
    lease: Lease,
    catch_up: MetadataCatchUp,
    confirmed: ConfirmedSettings,
    memory: CoordinatorMemory,
    copies: CopyGate,
    machine: type[GroupShard] = GroupShard,
) -> GroupShards:
    """Make what coordinates groups while it runs."""
    settings = config.groups.coordinator
    return GroupShards(
        broker_id=config.node.node_id,
        metadata=metadata,
        partitions=partitions,
        log_context=log_context,
        catch_up=catch_up.attempt,
        shard_context=ShardContext(
            new_machine=partial(
                machine,
                settings,
                new_member_id=new_member_id,
                history=TopicHistory(),
                memory=memory,
                may_copy=copies.is_open,
                confirmed_retention_ms=lambda: (
                    60_000 * confirmed.number("offsets.retention.minutes")
                ),
            ),
            waiting=WaitingRequests(),
            clock=log_context.clock,
            image=lambda: metadata.image,
            lease=lease,
            may_read=asyncio.Semaphore(GROUP_LOGS_READ_AT_ONCE_MAX),
            may_shorten=asyncio.Semaphore(SHORTENED_AT_ONCE_MAX),
            commit_timeout_ms=config.groups.offsets_commit_timeout_ms,
        ),
    )


def groups_service(
    config: BrokerConfig,
    shards: GroupShards,
    *,
    metadata: MetadataCache,
    topics: TopicsService,
    lease: Lease,
    verifier: TransactionVerifier,
    measure: Measure,
    losses: LossWatch,
) -> BrokerGroupsService:
    """Return the service that both servers call."""
    topic = offsets_topic(config, metadata=metadata, topics=topics)
    return BrokerGroupsService(
        shards, metadata, topic, lease, verifier, measure=measure, losses=losses
    )


class ShareStateParts(NamedTuple):
    """Both ends of the stored state of share groups."""

    store: ShareStateStore
    """The store of share state for the partitions that this broker leads."""
    servicer: ShareStateServicer
    """The servicer that offers share state to the leaders on other brokers."""
    ask_unread: AskCoordinator
    unread_servicer: UnreadRecordsServicer


def wire_share_state(
    config: BrokerConfig,
    control: ControlParts,
    shards: GroupShards,
    *,
    topics: TopicsService,
    address_of: Callable[[BrokerImage], Address],
) -> ShareStateParts:
    """Connect the leaders of partitions with the coordinators of share groups."""
    metadata = control.metadata

    def address_by_id(wanted: BrokerId) -> Address:
        return address_of(metadata.broker(wanted))

    topic = offsets_topic(config, metadata=metadata, topics=topics)
    groups = BrokerGroupsService(shards, metadata, topic, control.lease)
    store = BrokerShareStateStore(
        groups,
        RemoteShareState(control.channels, address_by_id, broker_id=control.broker_id),
        broker_id=control.broker_id,
        incarnation_id=control.incarnation_id,
    )

    async def find_unread(names: Collection[str]) -> Unread:
        return await unread_here(shards.shards, names, metadata.image)

    async def ask_unread(broker_id: BrokerId, names: Collection[str]) -> Unread:
        if broker_id == control.broker_id:
            return await find_unread(names)
        if (broker := metadata.image.brokers.get(broker_id)) is None:
            return Unread()
        address = address_of(broker)
        return await find_unread_remotely(control.channels, address, names, asker=control.broker_id)

    return ShareStateParts(
        store, ShareStateServicer(groups), ask_unread, UnreadRecordsServicer(find_unread)
    )


def lag_measure(
    control: ControlParts, partitions: ReplicaManager, address_of: Callable[[BrokerImage], Address]
) -> Measure:
    """Return a function that measures lags on this broker or another."""
    meter = LagMeter(partitions.by_topic_id, control.surroundings.clock)

    async def measure(broker_id: BrokerId, positions: Sequence[Position]) -> Mapping[Position, Lag]:
        if broker_id == control.broker_id:
            return await meter.measure(positions)
        broker = control.metadata.image.brokers.get(broker_id)
        if broker is None:
            return {}
        address = address_of(broker)
        return await measure_remotely(control.channels, address, positions, asker=control.broker_id)

    return measure


def offsets_topic(
    config: BrokerConfig, *, metadata: MetadataCache, topics: TopicsService
) -> CoordinatorTopic:
    """Make what makes ``__consumer_offsets``."""
    topic = CoordinatorTopicConfig(
        partitions=config.groups.topic_partitions,
        replication_factor=config.groups.topic_replication_factor,
        segment_bytes=config.groups.topic_segment_bytes,
        voters=len(config.quorum.ids(config.node.node_id)),
    )
    return CoordinatorTopic(topics, metadata, topic)


def new_member_id(prefix: str) -> str:
    """Return a unique id, beginning as Kafka's do."""
    return f"{prefix}-{uuid4()}" if prefix else str(uuid4())
