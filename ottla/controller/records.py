"""Encodes the records of the metadata log, and defines their results.

A *record* states one fact; a *batch* is the records of one proposal, which apply together or not
at all. ``metadata_record.proto`` is the format. The functions here make records;
:mod:`ottla.controller.state` is the only place that reads them.

Bytes that cannot be decoded are not a caller's error: they are already in the log, and replicas
that guessed their meaning could diverge. So they fail an assertion, which stops the node before its
state can differ from the others'. A record from a newer version stops it too, with an error that
says so.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import asdict
from enum import Enum
from typing import Final
from uuid import UUID

from google.protobuf.message import DecodeError, Message
from msgspec import Struct

from ottla.model.acls import Acl, Operation, PatternType, Permission, ResourceType
from ottla.model.data_protection import DataProtection
from ottla.model.demotion import Demotion, DemotionCause
from ottla.model.ids import (
    BrokerEpoch,
    BrokerId,
    ControllerEpoch,
    LeaderEpoch,
    MetadataOffset,
    PartitionEpoch,
    ProducerId,
    TopicId,
)
from ottla.model.image import (
    BrokerImage,
    BrokerListener,
    Growth,
    GrpcEndpoint,
    PartitionImage,
    QuotaEntity,
    RegistryUrl,
)
from ottla.model.metadata_levels import FIRST_LEVEL, METADATA_FEATURE, VERSIONS
from ottla.model.moves import MoveGoal, MoveGoalKind
from ottla.model.server_plan import ServerPlan
from ottla.model.users import ScramCredential, ScramMechanism, UserMechanism
from ottla.v1 import metadata_record_pb2 as pb
from ottla.v1 import types_pb2

NO_BASE_VERSION: Final = 0
"""The base of an election, which depends on no state. Every other batch has a base above it."""

# --- Records --------------------------------------------------------------------


def cluster_created(cluster_id: str) -> pb.MetadataRecord:
    """The cluster has its identity; there is one such record in a log."""
    return pb.MetadataRecord(cluster_created=pb.ClusterCreated(cluster_id=cluster_id))


def voters_changed(
    broker_ids: Iterable[BrokerId], directories: Mapping[BrokerId, bytes]
) -> pb.MetadataRecord:
    """Record that these brokers are the voters, with their directories where those are known."""
    voters = [
        pb.VoterAdmitted(broker_id=each, directory_id=directories.get(each, b""))
        for each in sorted(broker_ids)
    ]
    return pb.MetadataRecord(voters_changed=pb.VotersChanged(voters=voters))


def voter_admitted(broker_id: BrokerId, directory_id: bytes) -> pb.MetadataRecord:
    """The voter's memory is in this data directory, and in no other that it may have had."""
    return pb.MetadataRecord(
        voter_admitted=pb.VoterAdmitted(broker_id=broker_id, directory_id=directory_id)
    )


def controller_elected(broker_id: BrokerId, epoch: ControllerEpoch) -> pb.MetadataRecord:
    """``broker_id`` is the controller in ``epoch``, the Raft term in which it leads."""
    return pb.MetadataRecord(
        controller_elected=pb.ControllerElected(broker_id=broker_id, controller_epoch=epoch)
    )


def broker_registered(broker: BrokerImage, *, clean_shutdown: bool) -> pb.MetadataRecord:
    """``broker`` is in the cluster. A new broker epoch begins fenced, whatever ``fenced`` is."""
    return pb.MetadataRecord(
        broker_registered=pb.BrokerRegistered(
            broker_id=broker.broker_id,
            broker_epoch=broker.broker_epoch,
            host=broker.host,
            grpc_port=broker.grpc_port,
            rack=broker.rack,
            incarnation_id=broker.incarnation_id,
            clean_shutdown=clean_shutdown,
            directory_id=broker.directory_id,
            previous_epoch=broker.previous_epoch,
            reports_logs=broker.reports_logs,
            listeners=(
                pb.BrokerRegistered.Listener(
                    name=listener.name,
                    host=listener.host,
                    port=listener.port,
                    security_protocol=listener.security_protocol,
                    any_address=listener.any_address,
                )
                for listener in broker.listeners
            ),
            metadata_level=broker.metadata_level,
            version=broker.version,
            grpc_listeners=(
                pb.BrokerRegistered.GrpcListener(name=name, host=host, port=port)
                for name, host, port in broker.grpc_listeners
            ),
            certificate_ends_at_ms=broker.certificate_ends_at_ms,
            registry_urls=(
                pb.BrokerRegistered.RegistryUrl(listener=listener, url=url)
                for listener, url in broker.registry_urls
            ),
        )
    )


def broker_fencing_changed(
    broker_id: BrokerId, broker_epoch: BrokerEpoch, *, fenced: bool
) -> pb.MetadataRecord:
    """The broker stops serving (fenced), or begins to."""
    return pb.MetadataRecord(
        broker_fencing_changed=pb.BrokerFencingChanged(
            broker_id=broker_id, broker_epoch=broker_epoch, fenced=fenced
        )
    )


def broker_shutting_down(broker_id: BrokerId, broker_epoch: BrokerEpoch) -> pb.MetadataRecord:
    """The broker is stopping in good order, until it is fenced or registers again."""
    return pb.MetadataRecord(
        broker_shutting_down=pb.BrokerShuttingDown(broker_id=broker_id, broker_epoch=broker_epoch)
    )


def broker_demotion_changed(broker_id: BrokerId, demotion: Demotion | None) -> pb.MetadataRecord:
    """The broker is demoted, or reinstated."""
    record = pb.BrokerDemotionChanged(broker_id=broker_id)
    if demotion is not None:
        record.demotion.cause = demotion.cause.value
        record.demotion.reason = demotion.reason
        record.demotion.since_ms = demotion.since_ms
        record.demotion.probation_ms = demotion.probation_ms
    return pb.MetadataRecord(broker_demotion_changed=record)


def demotion_in(record: pb.BrokerDemotionChanged) -> Demotion | None:
    """Return what :func:`broker_demotion_changed` was given."""
    if not record.HasField("demotion"):
        return None
    demotion = record.demotion
    return Demotion(
        cause=DemotionCause(demotion.cause),
        reason=demotion.reason,
        since_ms=demotion.since_ms,
        probation_ms=demotion.probation_ms,
    )


def broker_draining_changed(broker_id: BrokerId, *, draining: bool) -> pb.MetadataRecord:
    """The broker gets no new replicas any more (draining), or may again."""
    return pb.MetadataRecord(
        broker_draining_changed=pb.BrokerDrainingChanged(broker_id=broker_id, draining=draining)
    )


def move_goal_changed(goal: MoveGoal, *, removed: bool = False) -> pb.MetadataRecord:
    """The goal replaces the one with its key; or, ``removed``, there is none with that key."""
    return pb.MetadataRecord(
        move_goal_changed=pb.MoveGoalChanged(
            kind=goal.kind,
            brokers=goal.brokers,
            topic=goal.topic,
            replication_factor=goal.replication_factor,
            at_once=goal.at_once,
            absent_brokers=goal.absent_brokers,
            has_started=goal.has_started,
            removed=removed,
        )
    )


def data_protection_changed(protection: DataProtection) -> pb.MetadataRecord:
    """Return the record that replaces what every broker must provide."""
    return pb.MetadataRecord(data_protection_changed=pb.DataProtectionChanged(**asdict(protection)))


def server_plan_recorded(plan: ServerPlan) -> pb.MetadataRecord:
    """Return the record that replaces the plan of ``ottla server``."""
    recorded = pb.ServerPlanRecorded(
        revision=plan.revision,
        installed_on=plan.installed_on,
        has_ancestors=plan.has_ancestors,
        removed_servers=plan.removed_servers,
    )
    return pb.MetadataRecord(server_plan_recorded=recorded)


def server_plan_in(record: pb.ServerPlanRecorded) -> ServerPlan:
    """Return the plan that a record has."""
    return ServerPlan(
        revision=record.revision,
        installed_on=record.installed_on,
        has_ancestors=record.has_ancestors,
        removed_servers=tuple(record.removed_servers),
    )


def broker_unregistered(broker_id: BrokerId) -> pb.MetadataRecord:
    """The broker, and its settings, are not part of the cluster any more."""
    return pb.MetadataRecord(broker_unregistered=pb.BrokerUnregistered(broker_id=broker_id))


def broker_config_changed(
    broker_id: BrokerId | None, key: str, value: str | None
) -> pb.MetadataRecord:
    """The setting is ``value`` on one broker, or by default on all; ``None``: not set there."""
    return pb.MetadataRecord(
        broker_config_changed=pb.BrokerConfigChanged(broker_id=broker_id, key=key, value=value)
    )


def group_config_changed(group_id: str, key: str, value: str | None) -> pb.MetadataRecord:
    """The group's setting ``key`` is ``value``; ``None``: it has none of its own any more."""
    return pb.MetadataRecord(
        group_config_changed=pb.GroupConfigChanged(group_id=group_id, key=key, value=value)
    )


def topic_grown(topic_id: TopicId, growth: Growth) -> pb.MetadataRecord:
    """Return the record that notes an addition of partitions."""
    return pb.MetadataRecord(topic_grown=pb.TopicGrown(topic_id=topic_id.bytes, **asdict(growth)))


def topic_created(name: str, topic_id: TopicId) -> pb.MetadataRecord:
    """A topic without partitions exists; :func:`partition_changed` gives it some."""
    return pb.MetadataRecord(topic_created=pb.TopicCreated(name=name, topic_id=topic_id.bytes))


def partition_changed(
    topic_id: TopicId, number: int, partition: PartitionImage
) -> pb.MetadataRecord:
    """Partition ``number`` becomes ``partition``; the next free number adds one."""
    return pb.MetadataRecord(
        partition_changed=pb.PartitionChanged(
            topic_id=topic_id.bytes,
            partition=number,
            replicas=partition.replicas,
            in_sync_replicas=partition.in_sync_replicas,
            eligible_leader_replicas=partition.eligible_leader_replicas,
            leader=partition.leader,
            leader_epoch=partition.leader_epoch,
            partition_epoch=partition.partition_epoch,
            adding_replicas=partition.adding_replicas,
            removing_replicas=partition.removing_replicas,
            unclean_epoch=partition.unclean_epoch,
            uncounted_holders=partition.uncounted_holders,
            deleted_before=partition.deleted_before,
            creation_number=partition.creation_number,
            indexing_replicas=partition.indexing_replicas,
        )
    )


def topic_deleted(topic_id: TopicId) -> pb.MetadataRecord:
    """The topic, its partitions and its settings are gone."""
    return pb.MetadataRecord(topic_deleted=pb.TopicDeleted(topic_id=topic_id.bytes))


def topic_config_changed(topic_id: TopicId, key: str, value: str | None) -> pb.MetadataRecord:
    """The topic's setting ``key`` is ``value``; ``None``: it has none of its own any more."""
    return pb.MetadataRecord(
        topic_config_changed=pb.TopicConfigChanged(topic_id=topic_id.bytes, key=key, value=value)
    )


def producer_ids_allocated(
    broker_id: BrokerId, broker_epoch: BrokerEpoch, *, next_producer_id: ProducerId
) -> pb.MetadataRecord:
    """A broker took the producer ids below ``next_producer_id`` that were still free."""
    return pb.MetadataRecord(
        producer_ids_allocated=pb.ProducerIdsAllocated(
            broker_id=broker_id, broker_epoch=broker_epoch, next_producer_id=next_producer_id
        )
    )


def client_quota_changed(entity: QuotaEntity, key: str, value: float | None) -> pb.MetadataRecord:
    """The entity's quota ``key`` is ``value``; ``None``: it has none any more."""
    return pb.MetadataRecord(
        client_quota_changed=pb.ClientQuotaChanged(
            user=entity.user,
            client_id=entity.client_id,
            ip=entity.ip,
            topic_prefix=entity.topic_prefix,
            key=key,
            value=value,
        )
    )


def acl_changed(acl: Acl, *, removed: bool = False) -> pb.MetadataRecord:
    """A rule of access control holds; or, ``removed``, it does not any more."""
    return pb.MetadataRecord(
        acl_changed=pb.AclChanged(acl=types_pb2.Acl(**acl._asdict()), removed=removed)
    )


def scram_credential_changed(
    of: UserMechanism, credential: ScramCredential | None
) -> pb.MetadataRecord:
    """The user proves its password with ``credential``; ``None``: not by that mechanism."""
    changed = pb.ScramCredentialChanged(user=of.user, mechanism=of.mechanism)
    if credential is not None:
        changed.credential.CopyFrom(types_pb2.ScramCredential(**credential._asdict()))
    return pb.MetadataRecord(scram_credential_changed=changed)


def feature_level(name: str, level: int) -> pb.MetadataRecord:
    """Record that from here on the log may hold what ``level`` of feature ``name`` brings."""
    needs_version = VERSIONS.get(level, "") if name == METADATA_FEATURE else ""
    return pb.MetadataRecord(
        feature_level=pb.FeatureLevel(name=name, level=level, needs_version=needs_version)
    )


# --- Levels -----------------------------------------------------------------------


def level_needed(record: pb.MetadataRecord, written_from: Mapping[str, int]) -> int:
    """Return the level from which the record may be written, by a table like ``WRITTEN_FROM``."""
    if record.WhichOneof("kind") not in {path.partition(".")[0] for path in written_from}:
        return FIRST_LEVEL
    return max(written_from.get(path, FIRST_LEVEL) for path in _paths(record))


def _paths(message: Message, prefix: str = "") -> Iterator[str]:
    """Name what is set in a message, and in those that are in it."""
    for field, value in message.ListFields():
        path = f"{prefix}{field.name}"
        yield path
        if field.message_type is not None:
            for each in [value] if isinstance(value, Message) else value:
                yield from _paths(each, f"{path}.")


# --- And back ---------------------------------------------------------------------


def broker_in(record: pb.BrokerRegistered) -> BrokerImage:
    """Return the broker that the record registers: fenced, and nothing else known of it."""
    return BrokerImage(
        broker_id=BrokerId(record.broker_id),
        broker_epoch=BrokerEpoch(record.broker_epoch),
        host=record.host,
        grpc_port=record.grpc_port,
        rack=record.rack,
        incarnation_id=record.incarnation_id,
        fenced=True,
        listeners=tuple(
            BrokerListener(
                name=listener.name,
                host=listener.host,
                port=listener.port,
                security_protocol=listener.security_protocol,
                any_address=listener.any_address,
            )
            for listener in record.listeners
        ),
        grpc_listeners=tuple(
            GrpcEndpoint(listener.name, listener.host, listener.port)
            for listener in record.grpc_listeners
        ),
        certificate_ends_at_ms=record.certificate_ends_at_ms,
        registry_urls=tuple(RegistryUrl(one.listener, one.url) for one in record.registry_urls),
        directory_id=record.directory_id,
        metadata_level=record.metadata_level or FIRST_LEVEL,
        version=record.version,
        previous_epoch=BrokerEpoch(record.previous_epoch),
        reports_logs=record.reports_logs,
    )


def partition_in(record: pb.PartitionChanged) -> PartitionImage:
    """Return the partition that the record describes."""
    return PartitionImage(
        replicas=tuple(map(BrokerId, record.replicas)),
        in_sync_replicas=tuple(map(BrokerId, record.in_sync_replicas)),
        eligible_leader_replicas=tuple(map(BrokerId, record.eligible_leader_replicas)),
        leader=BrokerId(record.leader),
        leader_epoch=LeaderEpoch(record.leader_epoch),
        partition_epoch=PartitionEpoch(record.partition_epoch),
        adding_replicas=tuple(map(BrokerId, record.adding_replicas)),
        removing_replicas=tuple(map(BrokerId, record.removing_replicas)),
        unclean_epoch=LeaderEpoch(record.unclean_epoch),
        uncounted_holders=tuple(map(BrokerId, record.uncounted_holders)),
        deleted_before=record.deleted_before,
        creation_number=record.creation_number,
        indexing_replicas=tuple(map(BrokerId, record.indexing_replicas)),
    )


def move_goal_in(record: pb.MoveGoalChanged) -> MoveGoal:
    """Return the goal that the record sets or removes."""
    return MoveGoal(
        MoveGoalKind(record.kind),
        brokers=tuple(record.brokers),
        topic=record.topic,
        replication_factor=record.replication_factor,
        at_once=record.at_once,
        absent_brokers=tuple(record.absent_brokers),
        has_started=record.has_started,
    )


def quota_entity_in(record: pb.ClientQuotaChanged) -> QuotaEntity:
    """Return whose quota the record changes."""
    return QuotaEntity(
        user=record.user if record.HasField("user") else None,
        client_id=record.client_id if record.HasField("client_id") else None,
        ip=record.ip if record.HasField("ip") else None,
        topic_prefix=record.topic_prefix if record.HasField("topic_prefix") else None,
    )


def acl_in(record: types_pb2.Acl) -> Acl:
    """Return the rule of a record."""
    return Acl(
        resource_type=ResourceType(record.resource_type),
        name=record.name,
        pattern_type=PatternType(record.pattern_type),
        principal=record.principal,
        host=record.host,
        operation=Operation(record.operation),
        permission=Permission(record.permission),
    )


def credential_in(
    record: pb.ScramCredentialChanged,
) -> tuple[UserMechanism, ScramCredential | None]:
    """Return whose credential it is, and the credential if there still is one."""
    of = UserMechanism(record.user, ScramMechanism(record.mechanism))
    if not record.HasField("credential"):
        return of, None
    found = record.credential
    return of, ScramCredential(found.salt, found.stored_key, found.server_key, found.iterations)


def topic_id_in(content: bytes) -> TopicId:
    """Return the topic id that 16 bytes of a record stand for."""
    assert len(content) == _TOPIC_ID_BYTES, content
    return TopicId(UUID(bytes=content))


_TOPIC_ID_BYTES = 16

# --- Batches ------------------------------------------------------------------------


def encode_batch(
    records: Iterable[pb.MetadataRecord],
    *,
    controller_epoch: ControllerEpoch,
    base_version: int,
    client_id: int,
    sequence: int,
) -> bytes:
    """Return the entry to propose; the fields are those of ``MetadataBatch``."""
    batch = pb.MetadataBatch(
        controller_epoch=controller_epoch,
        records=records,
        client_id=client_id,
        sequence=sequence,
        base_version=base_version,
    )
    return batch.SerializeToString()


def encode_election(
    broker_id: BrokerId, epoch: ControllerEpoch, *, client_id: int, sequence: int
) -> bytes:
    """Return the entry that a node proposes first when it leads in Raft term ``epoch``.

    Once it is applied *here* and answered ``APPLIED``, and the term is still ``epoch``, the node
    is the controller: it has seen everything that earlier controllers did, and nothing of theirs
    can follow.
    """
    return encode_batch(
        (controller_elected(broker_id, epoch),),
        controller_epoch=epoch,
        base_version=NO_BASE_VERSION,
        client_id=client_id,
        sequence=sequence,
    )


def decode_batch(entry: bytes) -> pb.MetadataBatch:
    """Return the batch in an entry; anything else in the log stops the node."""
    batch = pb.MetadataBatch()
    try:
        batch.ParseFromString(entry)
    except DecodeError as error:
        raise AssertionError(
            f"an entry of {len(entry)} bytes is not a batch of metadata records: {error}"
        ) from error
    return batch


# --- Answers ------------------------------------------------------------------------


class AnswerOutcome(Enum):
    """What became of a batch that was applied."""

    APPLIED = pb.MetadataAnswer.APPLIED
    """The batch's records are part of the state."""
    NOT_CONTROLLER = pb.MetadataAnswer.NOT_CONTROLLER
    """Nothing changed, and never will: its proposer is not the controller elected last."""
    CONFLICT = pb.MetadataAnswer.CONFLICT
    """Nothing changed: the state is not the one it was decided on. Decide again."""


class MetadataAnswer(Struct, frozen=True, kw_only=True):
    """What ``apply`` returns to the proposer of a batch."""

    outcome: AnswerOutcome
    version: int
    """The version of the state after the batch."""
    metadata_offset: MetadataOffset
    """Where the batch is in the log: images from here on show it."""

    def encode(self) -> bytes:
        """Return the bytes that travel through the engine."""
        answer = pb.MetadataAnswer(
            outcome=self.outcome.value,
            version=self.version,
            metadata_offset=self.metadata_offset,
        )
        return answer.SerializeToString()

    @classmethod
    def decode(cls, content: bytes) -> MetadataAnswer:
        """Read what :meth:`encode` wrote."""
        answer = pb.MetadataAnswer.FromString(content)
        return cls(
            outcome=AnswerOutcome(answer.outcome),
            version=answer.version,
            metadata_offset=MetadataOffset(answer.metadata_offset),
        )
