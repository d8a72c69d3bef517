"""Wires a broker's scheduler, and the intake through which clients reach it."""

from functools import partial
from typing import Final

from ottla.broker.control_wiring import ControlParts
from ottla.cluster.api.forwarding import Forwarder
from ottla.cluster.coordination.coordinator.coordinator_topic import (
    CoordinatorTopic,
    CoordinatorTopicConfig,
    TopicCreator,
)
from ottla.cluster.coordination.coordinator.log import GroupLogContext
from ottla.cluster.coordination.scheduling.intake import Intake
from ottla.cluster.coordination.scheduling.schedule import ScheduleContext
from ottla.cluster.coordination.scheduling.scheduler import Scheduler, Targets
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.replicas.partitions.settings import SettingsOf
from ottla.cluster.serving.access.authorizer import Authorizer
from ottla.cluster.serving.access.dead_letters import record_refusal
from ottla.cluster.serving.contracts.learning import Contracts
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.record.builder import Headers
from ottla.common.runtime.logging import Event, Severity
from ottla.model.acls import Operation
from ottla.model.errors import OttlaError
from ottla.model.limits import MIB
from ottla.model.topic_names import SCHEDULED_RECORDS

TOPIC_CREATED: Final = Event("scheduled.topic_created")
TOPIC_NOT_CREATED: Final = Event("scheduled.topic_not_created", Severity.WARNING)

SEGMENT_BYTES: Final = 16 * MIB
"""Small, because a new leader must read the active segment, which is never compacted."""

TOMBSTONE_RETENTION_MS: Final = 600_000
"""Longer than a leader takes to load the log, which must see each record's tombstone."""

COMPACTION_LAG_MAX_MS: Final = 86_400_000
"""How long a delivered or cancelled record may stay on disk. A quiet log would keep it for ever."""


def wire_scheduler(
    config: BrokerConfig,
    control: ControlParts,
    replicas: ReplicaManager,
    *,
    topics: TopicCreator,
    forwarder: Forwarder,
    settings_of: SettingsOf,
    log_context: GroupLogContext,
) -> Scheduler:
    """Make the scheduler. Its topic is replicated like ``__transaction_state``."""
    topic = CoordinatorTopicConfig(
        name=SCHEDULED_RECORDS,
        first="scheduled record",
        partitions=1,
        replication_factor=config.transactions.topic_replication_factor,
        min_isr=config.transactions.topic_min_isr,
        segment_bytes=SEGMENT_BYTES,
        more_configs={
            "delete.retention.ms": str(TOMBSTONE_RETENTION_MS),
            "min.compaction.lag.ms": "0",  # the brokers' default may exceed the maximum
            "max.compaction.lag.ms": str(COMPACTION_LAG_MAX_MS),
        },
        voters=len(config.quorum.ids(config.node.node_id)),
        created=TOPIC_CREATED,
        not_created=TOPIC_NOT_CREATED,
    )
    context = ScheduleContext(
        log=log_context,
        forwarder=forwarder,
        target_of=Targets(control.metadata, settings_of).of,
        random_bytes=partial(control.surroundings.random.randbytes, 16),
        erasures=control.metadata.erasures,
    )
    created = CoordinatorTopic(topics, control.metadata, topic)
    return Scheduler(control.metadata, replicas, created, context)


def schedule_intake(
    config: BrokerConfig,
    scheduler: Scheduler,
    control: ControlParts,
    authorizer: Authorizer | None,
    contracts: Contracts,
) -> Intake:
    """Make the intake, which checks each record's target with ``authorizer``."""

    def write_denial(topic: str, headers: Headers) -> OttlaError | None:
        if authorizer is None:
            return None
        if authorizer.may_write(topic):
            return record_refusal(authorizer, topic, headers)
        return authorizer.refusal_of_topic(Operation.WRITE, topic)

    return Intake(
        scheduler,
        control.metadata,
        control.catch_up,
        pending_max=config.scheduled_records_max,
        write_denial=write_denial,
        decide=contracts.decided,
    )
