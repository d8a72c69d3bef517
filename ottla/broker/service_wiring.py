"""Builds the services that the servers call, from the parts of a broker."""

from functools import partial

from ottla import __version__
from ottla.broker.access_parts import authorizer_of, markers_for_clients
from ottla.broker.contract_parts import wire_contracts
from ottla.broker.control_wiring import ControlParts
from ottla.broker.group_parts import (
    groups_service,
    lag_measure,
)
from ottla.broker.key_service_parts import with_keys
from ottla.broker.move_parts import disk_meter, wire_moves
from ottla.broker.publish_parts import with_publish
from ottla.broker.scheduling_parts import schedule_intake
from ottla.broker.schema_parts import SchemaParts
from ottla.broker.wiring import BrokerParts, address_of
from ottla.cluster.api.gate import Gate
from ottla.cluster.api.services import ProduceService, Services
from ottla.cluster.coordination.delivery.service import BrokerDeliveryService
from ottla.cluster.quorum.controller.deletions import record_deletions
from ottla.cluster.quorum.controller.replica_moves import MeasureDisks, ReplicaMoves
from ottla.cluster.quorum.controller.spreading import Spreading
from ottla.cluster.replicas.reads.reading import ReadReplicas
from ottla.cluster.rpc.probes import get_standing
from ottla.cluster.serving.access.authorizer import Authorizer
from ottla.cluster.serving.access.service import BrokerAccessService, authorized
from ottla.cluster.serving.contracts.learning import Contracts
from ottla.cluster.serving.publish.service import Following
from ottla.cluster.serving.services.administration import BrokerAdministrationService
from ottla.cluster.serving.services.archives import BrokerArchivesService
from ottla.cluster.serving.services.backups import BrokerBackupsService
from ottla.cluster.serving.services.client_rates import QuotaWindows
from ottla.cluster.serving.services.cluster import BrokerClusterService
from ottla.cluster.serving.services.configs import BrokerConfigsService
from ottla.cluster.serving.services.fetch import BrokerFetchService
from ottla.cluster.serving.services.jobs import BrokerJobsService
from ottla.cluster.serving.services.offsets import BrokerOffsetsService
from ottla.cluster.serving.services.produce import BrokerProduceService
from ottla.cluster.serving.services.quotas import BrokerQuotasService
from ottla.cluster.serving.services.throttled_topics import ThrottledTopicsService
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.metrics.history import History
from ottla.common.runtime.clock import BrokerClock
from ottla.common.tracing.switch import find_tracer
from ottla.controller.staleness import NoResponse, Standing
from ottla.model.image import BrokerImage
from ottla.model.replacing import replace


def services(
    parts: BrokerParts,
    config: BrokerConfig,
    delivery: BrokerDeliveryService,
    schemas: SchemaParts,
    *,
    gate: Gate,
    clock: BrokerClock,
) -> Services:
    """Put in front of the parts the services that the servers call."""
    control, coordinators = parts.control, parts.coordinators
    authorizer = authorizer_of(config, control.metadata)
    quotas = _quotas(config, control, clock, authorizer)
    topics = ThrottledTopicsService(coordinators.topics, quotas, control.metadata)
    contracts = wire_contracts(parts)
    served = Services(
        produce=_produce(parts, config, authorizer, contracts, clock),
        fetch=_fetch(parts, gate, clock),
        offsets=_offsets(parts, clock),
        producer_ids=coordinators.producer_ids,
        topics=topics,
        configs=BrokerConfigsService(control.controller, control.metadata, config),
        cluster=_cluster(parts, config, topics, clock),
        administration=BrokerAdministrationService(
            control.controller,
            control.quorum,
            metadata=control.metadata,
            measure=_disk_meter(parts, config),
            workers=parts.readers,
        ),
        groups=groups_service(
            config,
            coordinators.groups,
            metadata=control.metadata,
            topics=topics,
            lease=control.lease,
            verifier=coordinators.transactions.verifier,
            measure=lag_measure(control, parts.replicas, partial(address_of, config)),
            losses=coordinators.losses,
        ),
        delivery=delivery,
        jobs=BrokerJobsService(delivery, parts.scheduler, control.catch_up),
        transactions=coordinators.transactions.service,
        markers=markers_for_clients(config, coordinators.transactions.markers),
        quotas=quotas,
        access=_access(control, config, authorizer),
        history=History(clock.now_ms),
    )
    served = _with_data_protection(parts, served, clock)
    served = parts.subscriptions.add_to(served, gate, config.groups.coordinator)
    if authorizer is not None:
        served = authorized(served, authorizer, auto_create_topics=config.topics.auto_create)
    parts.subscriptions.queues.services = served
    served = schemas.add_contracts_to(served, contracts, control)
    return _with_writers(parts, served, gate, Following(contracts.decided, schemas.encode))


def _with_writers(
    parts: BrokerParts, served: Services, gate: Gate, following: Following
) -> Services:
    control, count_publisher = parts.control, parts.description.producers.published
    served = with_keys(
        served,
        control,
        parts.subscriptions,
        gate=gate,
        leader=lambda: parts.key_leader.local(parts.forwarding.gate),
        settings_of=parts.settings_of,
        count_publisher=count_publisher,
    )
    forwarder, settings_of = parts.forwarding.forwarder, parts.settings_of
    return with_publish(
        served,
        control,
        forwarder,
        settings_of,
        count_publisher=count_publisher,
        following=following,
    )


def _produce(
    parts: BrokerParts,
    config: BrokerConfig,
    authorizer: Authorizer | None,
    contracts: Contracts,
    clock: BrokerClock,
) -> ProduceService:
    # The broker that forwards scheduled records has checked its caller's rights.
    forwarded = schedule_intake(config, parts.scheduler, parts.control, None, contracts)
    parts.key_leader.produce.intake = forwarded
    produce = BrokerProduceService(
        parts.replicas,
        commits=parts.waiters.commits,
        clock=clock,
        verifier=parts.coordinators.transactions.verifier,
        intake=schedule_intake(config, parts.scheduler, parts.control, authorizer, contracts),
        catch_up=parts.control.catch_up,
        admit_keys=parts.key_leader.admit,
    )
    tracer = find_tracer(service_name="ottla")
    if tracer is None:
        return produce
    from ottla.cluster.serving.services.traced import TracedProduceService  # noqa: PLC0415 -- an extra

    return TracedProduceService(produce, tracer, broker_id=parts.broker_id)


def _fetch(parts: BrokerParts, gate: Gate, clock: BrokerClock) -> BrokerFetchService:
    control = parts.control
    return BrokerFetchService(
        parts.replicas,
        reads=parts.waiters.reads,
        readers=parts.readers,
        clock=clock,
        gate=gate,
        replicas=ReadReplicas(control.metadata, broker_id=parts.broker_id),
        holds_lease=lambda: control.lease.is_held,
    )


def _cluster(
    parts: BrokerParts, config: BrokerConfig, topics: ThrottledTopicsService, clock: BrokerClock
) -> BrokerClusterService:
    control = parts.control
    return BrokerClusterService(
        control.metadata,
        topics,
        parts.description,
        broker_id=parts.broker_id,
        version=__version__,
        wall_ms=clock.wall_ms,
        auto_create_topics=config.topics.auto_create,
        load=parts.description.load,
        machine=parts.description.machine,
        lost_leaders=parts.fetcher.lost_leaders,
        link_failures=parts.fetcher.link_failures,
        archive_description_error=lambda: parts.archive.describer.problem,
        confirmation=control.views.confirmation,
        delays=control.delays.medians,
        coordinator_memory_ratio=lambda: parts.coordinators.memory.used_share,
        create_scheduled_records=parts.scheduler.create_topic,
    )


def _offsets(parts: BrokerParts, clock: BrokerClock) -> BrokerOffsetsService:
    return BrokerOffsetsService(
        parts.replicas,
        deletions=parts.waiters.deletions,
        clock=clock,
        readers=parts.readers,
        remove_later=parts.maintenance.remove_later,
        delete_archived=parts.archive.archiver.advance_start,
        describe_deletion=parts.archive.describer.describe_now,
        record_deletions=partial(record_deletions, parts.control.controller),
    )


def _with_data_protection(parts: BrokerParts, served: Services, clock: BrokerClock) -> Services:
    archives = BrokerArchivesService(
        parts.replicas, parts.archive.repairer, served.access, parts.readers
    )
    erasures = parts.erasures.service(served.access, parts.readers)
    backups = _backups(parts, served, clock)
    return replace(served, archives=archives, backups=backups, erasures=erasures)


def _backups(parts: BrokerParts, served: Services, clock: BrokerClock) -> BrokerBackupsService:
    return BrokerBackupsService(
        parts.replicas,
        transactions=parts.coordinators.transactions.shards,
        metadata=parts.control.metadata,
        catch_up=parts.control.catch_up,
        state=lambda: parts.control.machine.state,
        settings_of=parts.settings_of,
        access=served.access,
        quotas=served.quotas,
        commits=parts.waiters.commits,
        workers=parts.readers,
        clock=clock,
    )


def _quotas(
    config: BrokerConfig, control: ControlParts, clock: BrokerClock, authorizer: Authorizer | None
) -> BrokerQuotasService:
    windows = QuotaWindows(samples=config.quotas.window_count, size_ms=config.quotas.window_ms)
    may_write = None if authorizer is None else authorizer.may_write
    return BrokerQuotasService(control.metadata, windows=windows, clock=clock, may_write=may_write)


def replica_moves(parts: BrokerParts, config: BrokerConfig) -> ReplicaMoves:
    """Return the loop that moves replicas while this broker is the controller."""
    return wire_moves(parts.control, _disk_meter(parts, config), parts.readers)


def _disk_meter(parts: BrokerParts, config: BrokerConfig) -> MeasureDisks:
    return disk_meter(parts.control, parts.description, partial(address_of, config))


def _access(
    control: ControlParts, config: BrokerConfig, authorizer: Authorizer | None
) -> BrokerAccessService:
    async def ask(peer: BrokerImage) -> Standing | NoResponse:
        return await get_standing(control.quorum_channels, address_of(config, peer), peer.broker_id)

    timeout_ms = config.replication.session_timeout_ms
    spreading = Spreading(control.broker_id, control.metadata, ask, session_timeout_ms=timeout_ms)
    return BrokerAccessService(control.controller, control.metadata, authorizer, spreading)
