"""Wires the service that delivers records to share groups."""

from functools import partial

from ottla.broker.access_parts import authorizer_of
from ottla.broker.wiring import BrokerParts, address_of
from ottla.cluster.api.gate import Gate
from ottla.cluster.coordination.delivery.backlogs import QueueBacklogs
from ottla.cluster.coordination.delivery.context import DeliveryContext
from ottla.cluster.coordination.delivery.retention import QueueRetention
from ottla.cluster.coordination.delivery.service import BrokerDeliveryService
from ottla.cluster.coordination.delivery.windows import WindowCache
from ottla.cluster.replicas.reads.reading import ConsumerReader
from ottla.cluster.rpc.disks import measure_disk
from ottla.cluster.serving.access.dead_letters import copy_refusal
from ottla.cluster.serving.services.offsets import BrokerOffsetsService
from ottla.cluster.serving.subscribe.queue_setup import create_dead_letter_topic
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.config.brokers.share_settings import CREATES_DEAD_LETTER_TOPICS
from ottla.common.runtime.memory import memory_budget


def wire_delivery(parts: BrokerParts, config: BrokerConfig, gate: Gate) -> BrokerDeliveryService:
    """Make the service; the caller runs it."""
    control = parts.control
    clock = control.surroundings.clock
    authorizer = authorizer_of(config, control.metadata)

    def holds_lease() -> bool:
        return control.lease.is_held

    context = DeliveryContext(
        settings=config.groups.coordinator.share,
        metadata=control.metadata,
        partitions=parts.replicas,
        holds_lease=holds_lease,
        reads=parts.waiters.reads,
        reader=ConsumerReader(parts.replicas, readers=parts.readers, holds_lease=holds_lease),
        offsets=BrokerOffsetsService(
            parts.replicas,
            deletions=parts.waiters.deletions,
            clock=clock,
            readers=parts.readers,
            remove_later=parts.maintenance.remove_later,
        ),
        windows=WindowCache(memory_budget().share_cache_bytes),
        unfinished_bytes_max=memory_budget().unfinished_bytes,
        threads=parts.readers,
        store=parts.coordinators.share_state,
        forwarder=parts.forwarding.forwarder,
        clock=clock,
        confirmed=control.settings.number,
        copy_refusal=None if authorizer is None else partial(copy_refusal, authorizer),
        create_dead_letter_topic=partial(_create_dead_letter_topic, parts),
        machine=control.surroundings.delivery,
    )
    service = BrokerDeliveryService(context, gate)
    parts.erasures.holdings.add(service.holdings)
    parts.maintenance.retention_guard = QueueRetention(
        service, parts.coordinators.shares.ask_unread
    )
    confirmed = control.settings.number
    parts.maintenance.reclaimer.confirmed_reserve_bytes = lambda: (
        confirmed("log.disk.reserve.bytes") * confirmed("brokers.per.machine")
    )
    parts.maintenance.reclaimer.measure_peer = lambda broker, partitions: measure_disk(
        control.channels, address_of(config, broker), partitions, caller=control.broker_id
    )
    parts.replicas.size_limits.backlogs = QueueBacklogs(service)
    return service


async def _create_dead_letter_topic(parts: BrokerParts, name: str) -> None:
    control = parts.control
    settings = control.metadata.image.settings_of_broker(control.broker_id, control.settings.values)
    if settings.get(CREATES_DEAD_LETTER_TOPICS) == "true":
        await create_dead_letter_topic(parts.coordinators.topics, name, replication_factor=None)
