from ottla.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class MetadataBatch(_message.Message):
    __slots__ = ("controller_epoch", "records", "client_id", "sequence", "base_version")
    CONTROLLER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    BASE_VERSION_FIELD_NUMBER: _ClassVar[int]
    controller_epoch: int
    records: _containers.RepeatedCompositeFieldContainer[MetadataRecord]
    client_id: int
    sequence: int
    base_version: int
    def __init__(self, controller_epoch: _Optional[int] = ..., records: _Optional[_Iterable[_Union[MetadataRecord, _Mapping]]] = ..., client_id: _Optional[int] = ..., sequence: _Optional[int] = ..., base_version: _Optional[int] = ...) -> None: ...

class MetadataAnswer(_message.Message):
    __slots__ = ("outcome", "version", "metadata_offset")
    class Outcome(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        UNSPECIFIED: _ClassVar[MetadataAnswer.Outcome]
        APPLIED: _ClassVar[MetadataAnswer.Outcome]
        NOT_CONTROLLER: _ClassVar[MetadataAnswer.Outcome]
        CONFLICT: _ClassVar[MetadataAnswer.Outcome]
    UNSPECIFIED: MetadataAnswer.Outcome
    APPLIED: MetadataAnswer.Outcome
    NOT_CONTROLLER: MetadataAnswer.Outcome
    CONFLICT: MetadataAnswer.Outcome
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    METADATA_OFFSET_FIELD_NUMBER: _ClassVar[int]
    outcome: MetadataAnswer.Outcome
    version: int
    metadata_offset: int
    def __init__(self, outcome: _Optional[_Union[MetadataAnswer.Outcome, str]] = ..., version: _Optional[int] = ..., metadata_offset: _Optional[int] = ...) -> None: ...

class MetadataRecord(_message.Message):
    __slots__ = ("controller_elected", "broker_registered", "broker_fencing_changed", "topic_created", "partition_changed", "topic_deleted", "topic_config_changed", "producer_ids_allocated", "feature_level", "cluster_created", "voter_admitted", "broker_shutting_down", "broker_draining_changed", "broker_unregistered", "broker_config_changed", "client_quota_changed", "move_goal_changed", "broker_demotion_changed", "server_plan_recorded", "topic_grown", "group_config_changed", "acl_changed", "scram_credential_changed", "data_protection_changed", "schema_added", "schema_retired", "schema_version_changed", "schema_settings_changed", "schema_ids_changed", "voters_changed", "archive_changed", "cluster_archive_changed", "erasure_recorded", "copy_reported", "copy_forgotten")
    CONTROLLER_ELECTED_FIELD_NUMBER: _ClassVar[int]
    BROKER_REGISTERED_FIELD_NUMBER: _ClassVar[int]
    BROKER_FENCING_CHANGED_FIELD_NUMBER: _ClassVar[int]
    TOPIC_CREATED_FIELD_NUMBER: _ClassVar[int]
    PARTITION_CHANGED_FIELD_NUMBER: _ClassVar[int]
    TOPIC_DELETED_FIELD_NUMBER: _ClassVar[int]
    TOPIC_CONFIG_CHANGED_FIELD_NUMBER: _ClassVar[int]
    PRODUCER_IDS_ALLOCATED_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_CREATED_FIELD_NUMBER: _ClassVar[int]
    VOTER_ADMITTED_FIELD_NUMBER: _ClassVar[int]
    BROKER_SHUTTING_DOWN_FIELD_NUMBER: _ClassVar[int]
    BROKER_DRAINING_CHANGED_FIELD_NUMBER: _ClassVar[int]
    BROKER_UNREGISTERED_FIELD_NUMBER: _ClassVar[int]
    BROKER_CONFIG_CHANGED_FIELD_NUMBER: _ClassVar[int]
    CLIENT_QUOTA_CHANGED_FIELD_NUMBER: _ClassVar[int]
    MOVE_GOAL_CHANGED_FIELD_NUMBER: _ClassVar[int]
    BROKER_DEMOTION_CHANGED_FIELD_NUMBER: _ClassVar[int]
    SERVER_PLAN_RECORDED_FIELD_NUMBER: _ClassVar[int]
    TOPIC_GROWN_FIELD_NUMBER: _ClassVar[int]
    GROUP_CONFIG_CHANGED_FIELD_NUMBER: _ClassVar[int]
    ACL_CHANGED_FIELD_NUMBER: _ClassVar[int]
    SCRAM_CREDENTIAL_CHANGED_FIELD_NUMBER: _ClassVar[int]
    DATA_PROTECTION_CHANGED_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_ADDED_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_RETIRED_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_VERSION_CHANGED_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_SETTINGS_CHANGED_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_IDS_CHANGED_FIELD_NUMBER: _ClassVar[int]
    VOTERS_CHANGED_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_CHANGED_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ARCHIVE_CHANGED_FIELD_NUMBER: _ClassVar[int]
    ERASURE_RECORDED_FIELD_NUMBER: _ClassVar[int]
    COPY_REPORTED_FIELD_NUMBER: _ClassVar[int]
    COPY_FORGOTTEN_FIELD_NUMBER: _ClassVar[int]
    controller_elected: ControllerElected
    broker_registered: BrokerRegistered
    broker_fencing_changed: BrokerFencingChanged
    topic_created: TopicCreated
    partition_changed: PartitionChanged
    topic_deleted: TopicDeleted
    topic_config_changed: TopicConfigChanged
    producer_ids_allocated: ProducerIdsAllocated
    feature_level: FeatureLevel
    cluster_created: ClusterCreated
    voter_admitted: VoterAdmitted
    broker_shutting_down: BrokerShuttingDown
    broker_draining_changed: BrokerDrainingChanged
    broker_unregistered: BrokerUnregistered
    broker_config_changed: BrokerConfigChanged
    client_quota_changed: ClientQuotaChanged
    move_goal_changed: MoveGoalChanged
    broker_demotion_changed: BrokerDemotionChanged
    server_plan_recorded: ServerPlanRecorded
    topic_grown: TopicGrown
    group_config_changed: GroupConfigChanged
    acl_changed: AclChanged
    scram_credential_changed: ScramCredentialChanged
    data_protection_changed: DataProtectionChanged
    schema_added: SchemaAdded
    schema_retired: SchemaRetired
    schema_version_changed: SchemaVersionChanged
    schema_settings_changed: SchemaSettingsChanged
    schema_ids_changed: SchemaIdsChanged
    voters_changed: VotersChanged
    archive_changed: ArchiveChanged
    cluster_archive_changed: ClusterArchiveChanged
    erasure_recorded: ErasureRecorded
    copy_reported: CopyReported
    copy_forgotten: CopyForgotten
    def __init__(self, controller_elected: _Optional[_Union[ControllerElected, _Mapping]] = ..., broker_registered: _Optional[_Union[BrokerRegistered, _Mapping]] = ..., broker_fencing_changed: _Optional[_Union[BrokerFencingChanged, _Mapping]] = ..., topic_created: _Optional[_Union[TopicCreated, _Mapping]] = ..., partition_changed: _Optional[_Union[PartitionChanged, _Mapping]] = ..., topic_deleted: _Optional[_Union[TopicDeleted, _Mapping]] = ..., topic_config_changed: _Optional[_Union[TopicConfigChanged, _Mapping]] = ..., producer_ids_allocated: _Optional[_Union[ProducerIdsAllocated, _Mapping]] = ..., feature_level: _Optional[_Union[FeatureLevel, _Mapping]] = ..., cluster_created: _Optional[_Union[ClusterCreated, _Mapping]] = ..., voter_admitted: _Optional[_Union[VoterAdmitted, _Mapping]] = ..., broker_shutting_down: _Optional[_Union[BrokerShuttingDown, _Mapping]] = ..., broker_draining_changed: _Optional[_Union[BrokerDrainingChanged, _Mapping]] = ..., broker_unregistered: _Optional[_Union[BrokerUnregistered, _Mapping]] = ..., broker_config_changed: _Optional[_Union[BrokerConfigChanged, _Mapping]] = ..., client_quota_changed: _Optional[_Union[ClientQuotaChanged, _Mapping]] = ..., move_goal_changed: _Optional[_Union[MoveGoalChanged, _Mapping]] = ..., broker_demotion_changed: _Optional[_Union[BrokerDemotionChanged, _Mapping]] = ..., server_plan_recorded: _Optional[_Union[ServerPlanRecorded, _Mapping]] = ..., topic_grown: _Optional[_Union[TopicGrown, _Mapping]] = ..., group_config_changed: _Optional[_Union[GroupConfigChanged, _Mapping]] = ..., acl_changed: _Optional[_Union[AclChanged, _Mapping]] = ..., scram_credential_changed: _Optional[_Union[ScramCredentialChanged, _Mapping]] = ..., data_protection_changed: _Optional[_Union[DataProtectionChanged, _Mapping]] = ..., schema_added: _Optional[_Union[SchemaAdded, _Mapping]] = ..., schema_retired: _Optional[_Union[SchemaRetired, _Mapping]] = ..., schema_version_changed: _Optional[_Union[SchemaVersionChanged, _Mapping]] = ..., schema_settings_changed: _Optional[_Union[SchemaSettingsChanged, _Mapping]] = ..., schema_ids_changed: _Optional[_Union[SchemaIdsChanged, _Mapping]] = ..., voters_changed: _Optional[_Union[VotersChanged, _Mapping]] = ..., archive_changed: _Optional[_Union[ArchiveChanged, _Mapping]] = ..., cluster_archive_changed: _Optional[_Union[ClusterArchiveChanged, _Mapping]] = ..., erasure_recorded: _Optional[_Union[ErasureRecorded, _Mapping]] = ..., copy_reported: _Optional[_Union[CopyReported, _Mapping]] = ..., copy_forgotten: _Optional[_Union[CopyForgotten, _Mapping]] = ...) -> None: ...

class ControllerElected(_message.Message):
    __slots__ = ("broker_id", "controller_epoch")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    CONTROLLER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    controller_epoch: int
    def __init__(self, broker_id: _Optional[int] = ..., controller_epoch: _Optional[int] = ...) -> None: ...

class BrokerRegistered(_message.Message):
    __slots__ = ("broker_id", "broker_epoch", "host", "grpc_port", "rack", "incarnation_id", "clean_shutdown", "directory_id", "listeners", "metadata_level", "version", "previous_epoch", "reports_logs", "grpc_listeners", "certificate_ends_at_ms", "registry_urls")
    class RegistryUrl(_message.Message):
        __slots__ = ("listener", "url")
        LISTENER_FIELD_NUMBER: _ClassVar[int]
        URL_FIELD_NUMBER: _ClassVar[int]
        listener: str
        url: str
        def __init__(self, listener: _Optional[str] = ..., url: _Optional[str] = ...) -> None: ...
    class GrpcListener(_message.Message):
        __slots__ = ("name", "host", "port")
        NAME_FIELD_NUMBER: _ClassVar[int]
        HOST_FIELD_NUMBER: _ClassVar[int]
        PORT_FIELD_NUMBER: _ClassVar[int]
        name: str
        host: str
        port: int
        def __init__(self, name: _Optional[str] = ..., host: _Optional[str] = ..., port: _Optional[int] = ...) -> None: ...
    class Listener(_message.Message):
        __slots__ = ("name", "host", "port", "security_protocol", "any_address")
        NAME_FIELD_NUMBER: _ClassVar[int]
        HOST_FIELD_NUMBER: _ClassVar[int]
        PORT_FIELD_NUMBER: _ClassVar[int]
        SECURITY_PROTOCOL_FIELD_NUMBER: _ClassVar[int]
        ANY_ADDRESS_FIELD_NUMBER: _ClassVar[int]
        name: str
        host: str
        port: int
        security_protocol: str
        any_address: bool
        def __init__(self, name: _Optional[str] = ..., host: _Optional[str] = ..., port: _Optional[int] = ..., security_protocol: _Optional[str] = ..., any_address: _Optional[bool] = ...) -> None: ...
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    GRPC_PORT_FIELD_NUMBER: _ClassVar[int]
    RACK_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_ID_FIELD_NUMBER: _ClassVar[int]
    CLEAN_SHUTDOWN_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
    LISTENERS_FIELD_NUMBER: _ClassVar[int]
    METADATA_LEVEL_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    PREVIOUS_EPOCH_FIELD_NUMBER: _ClassVar[int]
    REPORTS_LOGS_FIELD_NUMBER: _ClassVar[int]
    GRPC_LISTENERS_FIELD_NUMBER: _ClassVar[int]
    CERTIFICATE_ENDS_AT_MS_FIELD_NUMBER: _ClassVar[int]
    REGISTRY_URLS_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    host: str
    grpc_port: int
    rack: str
    incarnation_id: bytes
    clean_shutdown: bool
    directory_id: bytes
    listeners: _containers.RepeatedCompositeFieldContainer[BrokerRegistered.Listener]
    metadata_level: int
    version: str
    previous_epoch: int
    reports_logs: bool
    grpc_listeners: _containers.RepeatedCompositeFieldContainer[BrokerRegistered.GrpcListener]
    certificate_ends_at_ms: int
    registry_urls: _containers.RepeatedCompositeFieldContainer[BrokerRegistered.RegistryUrl]
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ..., host: _Optional[str] = ..., grpc_port: _Optional[int] = ..., rack: _Optional[str] = ..., incarnation_id: _Optional[bytes] = ..., clean_shutdown: _Optional[bool] = ..., directory_id: _Optional[bytes] = ..., listeners: _Optional[_Iterable[_Union[BrokerRegistered.Listener, _Mapping]]] = ..., metadata_level: _Optional[int] = ..., version: _Optional[str] = ..., previous_epoch: _Optional[int] = ..., reports_logs: _Optional[bool] = ..., grpc_listeners: _Optional[_Iterable[_Union[BrokerRegistered.GrpcListener, _Mapping]]] = ..., certificate_ends_at_ms: _Optional[int] = ..., registry_urls: _Optional[_Iterable[_Union[BrokerRegistered.RegistryUrl, _Mapping]]] = ...) -> None: ...

class BrokerFencingChanged(_message.Message):
    __slots__ = ("broker_id", "broker_epoch", "fenced")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    FENCED_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    fenced: bool
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ..., fenced: _Optional[bool] = ...) -> None: ...

class TopicCreated(_message.Message):
    __slots__ = ("name", "topic_id")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic_id: bytes
    def __init__(self, name: _Optional[str] = ..., topic_id: _Optional[bytes] = ...) -> None: ...

class TopicGrown(_message.Message):
    __slots__ = ("topic_id", "earlier_count", "at_ms")
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    EARLIER_COUNT_FIELD_NUMBER: _ClassVar[int]
    AT_MS_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    earlier_count: int
    at_ms: int
    def __init__(self, topic_id: _Optional[bytes] = ..., earlier_count: _Optional[int] = ..., at_ms: _Optional[int] = ...) -> None: ...

class PartitionChanged(_message.Message):
    __slots__ = ("topic_id", "partition", "replicas", "in_sync_replicas", "eligible_leader_replicas", "leader", "leader_epoch", "partition_epoch", "adding_replicas", "removing_replicas", "unclean_epoch", "uncounted_holders", "deleted_before", "creation_number", "indexing_replicas")
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    IN_SYNC_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    ELIGIBLE_LEADER_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    PARTITION_EPOCH_FIELD_NUMBER: _ClassVar[int]
    ADDING_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    REMOVING_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    UNCLEAN_EPOCH_FIELD_NUMBER: _ClassVar[int]
    UNCOUNTED_HOLDERS_FIELD_NUMBER: _ClassVar[int]
    DELETED_BEFORE_FIELD_NUMBER: _ClassVar[int]
    CREATION_NUMBER_FIELD_NUMBER: _ClassVar[int]
    INDEXING_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    partition: int
    replicas: _containers.RepeatedScalarFieldContainer[int]
    in_sync_replicas: _containers.RepeatedScalarFieldContainer[int]
    eligible_leader_replicas: _containers.RepeatedScalarFieldContainer[int]
    leader: int
    leader_epoch: int
    partition_epoch: int
    adding_replicas: _containers.RepeatedScalarFieldContainer[int]
    removing_replicas: _containers.RepeatedScalarFieldContainer[int]
    unclean_epoch: int
    uncounted_holders: _containers.RepeatedScalarFieldContainer[int]
    deleted_before: int
    creation_number: int
    indexing_replicas: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., replicas: _Optional[_Iterable[int]] = ..., in_sync_replicas: _Optional[_Iterable[int]] = ..., eligible_leader_replicas: _Optional[_Iterable[int]] = ..., leader: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., partition_epoch: _Optional[int] = ..., adding_replicas: _Optional[_Iterable[int]] = ..., removing_replicas: _Optional[_Iterable[int]] = ..., unclean_epoch: _Optional[int] = ..., uncounted_holders: _Optional[_Iterable[int]] = ..., deleted_before: _Optional[int] = ..., creation_number: _Optional[int] = ..., indexing_replicas: _Optional[_Iterable[int]] = ...) -> None: ...

class TopicDeleted(_message.Message):
    __slots__ = ("topic_id",)
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    def __init__(self, topic_id: _Optional[bytes] = ...) -> None: ...

class TopicConfigChanged(_message.Message):
    __slots__ = ("topic_id", "key", "value")
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    key: str
    value: str
    def __init__(self, topic_id: _Optional[bytes] = ..., key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...

class ProducerIdsAllocated(_message.Message):
    __slots__ = ("broker_id", "broker_epoch", "next_producer_id")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    NEXT_PRODUCER_ID_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    next_producer_id: int
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ..., next_producer_id: _Optional[int] = ...) -> None: ...

class ClusterCreated(_message.Message):
    __slots__ = ("cluster_id",)
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    def __init__(self, cluster_id: _Optional[str] = ...) -> None: ...

class VoterAdmitted(_message.Message):
    __slots__ = ("broker_id", "directory_id")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    directory_id: bytes
    def __init__(self, broker_id: _Optional[int] = ..., directory_id: _Optional[bytes] = ...) -> None: ...

class VotersChanged(_message.Message):
    __slots__ = ("voters",)
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    voters: _containers.RepeatedCompositeFieldContainer[VoterAdmitted]
    def __init__(self, voters: _Optional[_Iterable[_Union[VoterAdmitted, _Mapping]]] = ...) -> None: ...

class BrokerShuttingDown(_message.Message):
    __slots__ = ("broker_id", "broker_epoch")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ...) -> None: ...

class BrokerDemotionChanged(_message.Message):
    __slots__ = ("broker_id", "demotion")
    class Demotion(_message.Message):
        __slots__ = ("cause", "reason", "since_ms", "probation_ms")
        CAUSE_FIELD_NUMBER: _ClassVar[int]
        REASON_FIELD_NUMBER: _ClassVar[int]
        SINCE_MS_FIELD_NUMBER: _ClassVar[int]
        PROBATION_MS_FIELD_NUMBER: _ClassVar[int]
        cause: int
        reason: str
        since_ms: int
        probation_ms: int
        def __init__(self, cause: _Optional[int] = ..., reason: _Optional[str] = ..., since_ms: _Optional[int] = ..., probation_ms: _Optional[int] = ...) -> None: ...
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    DEMOTION_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    demotion: BrokerDemotionChanged.Demotion
    def __init__(self, broker_id: _Optional[int] = ..., demotion: _Optional[_Union[BrokerDemotionChanged.Demotion, _Mapping]] = ...) -> None: ...

class BrokerDrainingChanged(_message.Message):
    __slots__ = ("broker_id", "draining")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    DRAINING_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    draining: bool
    def __init__(self, broker_id: _Optional[int] = ..., draining: _Optional[bool] = ...) -> None: ...

class MoveGoalChanged(_message.Message):
    __slots__ = ("kind", "brokers", "topic", "replication_factor", "at_once", "absent_brokers", "has_started", "removed")
    KIND_FIELD_NUMBER: _ClassVar[int]
    BROKERS_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    REPLICATION_FACTOR_FIELD_NUMBER: _ClassVar[int]
    AT_ONCE_FIELD_NUMBER: _ClassVar[int]
    ABSENT_BROKERS_FIELD_NUMBER: _ClassVar[int]
    HAS_STARTED_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    kind: int
    brokers: _containers.RepeatedScalarFieldContainer[int]
    topic: str
    replication_factor: int
    at_once: int
    absent_brokers: _containers.RepeatedScalarFieldContainer[int]
    has_started: bool
    removed: bool
    def __init__(self, kind: _Optional[int] = ..., brokers: _Optional[_Iterable[int]] = ..., topic: _Optional[str] = ..., replication_factor: _Optional[int] = ..., at_once: _Optional[int] = ..., absent_brokers: _Optional[_Iterable[int]] = ..., has_started: _Optional[bool] = ..., removed: _Optional[bool] = ...) -> None: ...

class BrokerUnregistered(_message.Message):
    __slots__ = ("broker_id",)
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    def __init__(self, broker_id: _Optional[int] = ...) -> None: ...

class ServerPlanRecorded(_message.Message):
    __slots__ = ("revision", "installed_on", "has_ancestors", "removed_servers")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    INSTALLED_ON_FIELD_NUMBER: _ClassVar[int]
    HAS_ANCESTORS_FIELD_NUMBER: _ClassVar[int]
    REMOVED_SERVERS_FIELD_NUMBER: _ClassVar[int]
    revision: int
    installed_on: str
    has_ancestors: bool
    removed_servers: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, revision: _Optional[int] = ..., installed_on: _Optional[str] = ..., has_ancestors: _Optional[bool] = ..., removed_servers: _Optional[_Iterable[int]] = ...) -> None: ...

class DataProtectionChanged(_message.Message):
    __slots__ = ("restricts_clients", "requires_logins", "enforces_rules")
    RESTRICTS_CLIENTS_FIELD_NUMBER: _ClassVar[int]
    REQUIRES_LOGINS_FIELD_NUMBER: _ClassVar[int]
    ENFORCES_RULES_FIELD_NUMBER: _ClassVar[int]
    restricts_clients: bool
    requires_logins: bool
    enforces_rules: bool
    def __init__(self, restricts_clients: _Optional[bool] = ..., requires_logins: _Optional[bool] = ..., enforces_rules: _Optional[bool] = ...) -> None: ...

class BrokerConfigChanged(_message.Message):
    __slots__ = ("broker_id", "key", "value")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    key: str
    value: str
    def __init__(self, broker_id: _Optional[int] = ..., key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...

class GroupConfigChanged(_message.Message):
    __slots__ = ("group_id", "key", "value")
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    group_id: str
    key: str
    value: str
    def __init__(self, group_id: _Optional[str] = ..., key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...

class ClientQuotaChanged(_message.Message):
    __slots__ = ("user", "client_id", "key", "value", "ip", "topic_prefix")
    USER_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    IP_FIELD_NUMBER: _ClassVar[int]
    TOPIC_PREFIX_FIELD_NUMBER: _ClassVar[int]
    user: str
    client_id: str
    key: str
    value: float
    ip: str
    topic_prefix: str
    def __init__(self, user: _Optional[str] = ..., client_id: _Optional[str] = ..., key: _Optional[str] = ..., value: _Optional[float] = ..., ip: _Optional[str] = ..., topic_prefix: _Optional[str] = ...) -> None: ...

class AclChanged(_message.Message):
    __slots__ = ("acl", "removed")
    ACL_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    acl: _types_pb2.Acl
    removed: bool
    def __init__(self, acl: _Optional[_Union[_types_pb2.Acl, _Mapping]] = ..., removed: _Optional[bool] = ...) -> None: ...

class ScramCredentialChanged(_message.Message):
    __slots__ = ("user", "mechanism", "credential")
    USER_FIELD_NUMBER: _ClassVar[int]
    MECHANISM_FIELD_NUMBER: _ClassVar[int]
    CREDENTIAL_FIELD_NUMBER: _ClassVar[int]
    user: str
    mechanism: int
    credential: _types_pb2.ScramCredential
    def __init__(self, user: _Optional[str] = ..., mechanism: _Optional[int] = ..., credential: _Optional[_Union[_types_pb2.ScramCredential, _Mapping]] = ...) -> None: ...

class SchemaAdded(_message.Message):
    __slots__ = ("schema_id", "schema_type", "compressed_text", "size_bytes", "fingerprint", "normal_fingerprint", "references", "imported_guid")
    class Reference(_message.Message):
        __slots__ = ("name", "subject", "version")
        NAME_FIELD_NUMBER: _ClassVar[int]
        SUBJECT_FIELD_NUMBER: _ClassVar[int]
        VERSION_FIELD_NUMBER: _ClassVar[int]
        name: str
        subject: str
        version: int
        def __init__(self, name: _Optional[str] = ..., subject: _Optional[str] = ..., version: _Optional[int] = ...) -> None: ...
    SCHEMA_ID_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_TYPE_FIELD_NUMBER: _ClassVar[int]
    COMPRESSED_TEXT_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    NORMAL_FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    REFERENCES_FIELD_NUMBER: _ClassVar[int]
    IMPORTED_GUID_FIELD_NUMBER: _ClassVar[int]
    schema_id: int
    schema_type: str
    compressed_text: bytes
    size_bytes: int
    fingerprint: bytes
    normal_fingerprint: bytes
    references: _containers.RepeatedCompositeFieldContainer[SchemaAdded.Reference]
    imported_guid: bytes
    def __init__(self, schema_id: _Optional[int] = ..., schema_type: _Optional[str] = ..., compressed_text: _Optional[bytes] = ..., size_bytes: _Optional[int] = ..., fingerprint: _Optional[bytes] = ..., normal_fingerprint: _Optional[bytes] = ..., references: _Optional[_Iterable[_Union[SchemaAdded.Reference, _Mapping]]] = ..., imported_guid: _Optional[bytes] = ...) -> None: ...

class SchemaRetired(_message.Message):
    __slots__ = ("schema_id", "fingerprint")
    SCHEMA_ID_FIELD_NUMBER: _ClassVar[int]
    FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    schema_id: int
    fingerprint: bytes
    def __init__(self, schema_id: _Optional[int] = ..., fingerprint: _Optional[bytes] = ...) -> None: ...

class SchemaVersionChanged(_message.Message):
    __slots__ = ("subject", "version", "schema_id", "deleted")
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_ID_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    subject: str
    version: int
    schema_id: int
    deleted: bool
    def __init__(self, subject: _Optional[str] = ..., version: _Optional[int] = ..., schema_id: _Optional[int] = ..., deleted: _Optional[bool] = ...) -> None: ...

class SchemaSettingsChanged(_message.Message):
    __slots__ = ("subject", "compatibility", "mode")
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    COMPATIBILITY_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    subject: str
    compatibility: str
    mode: str
    def __init__(self, subject: _Optional[str] = ..., compatibility: _Optional[str] = ..., mode: _Optional[str] = ...) -> None: ...

class SchemaIdsChanged(_message.Message):
    __slots__ = ("next_id", "retired_below")
    NEXT_ID_FIELD_NUMBER: _ClassVar[int]
    RETIRED_BELOW_FIELD_NUMBER: _ClassVar[int]
    next_id: int
    retired_below: int
    def __init__(self, next_id: _Optional[int] = ..., retired_below: _Optional[int] = ...) -> None: ...

class FeatureLevel(_message.Message):
    __slots__ = ("name", "level", "needs_version")
    NAME_FIELD_NUMBER: _ClassVar[int]
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    NEEDS_VERSION_FIELD_NUMBER: _ClassVar[int]
    name: str
    level: int
    needs_version: str
    def __init__(self, name: _Optional[str] = ..., level: _Optional[int] = ..., needs_version: _Optional[str] = ...) -> None: ...

class MetadataSnapshot(_message.Message):
    __slots__ = ("metadata_offset", "records", "version", "applied", "deleted_topic_ids")
    class AppliedBatch(_message.Message):
        __slots__ = ("client_id", "sequence", "answer")
        CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
        SEQUENCE_FIELD_NUMBER: _ClassVar[int]
        ANSWER_FIELD_NUMBER: _ClassVar[int]
        client_id: int
        sequence: int
        answer: bytes
        def __init__(self, client_id: _Optional[int] = ..., sequence: _Optional[int] = ..., answer: _Optional[bytes] = ...) -> None: ...
    METADATA_OFFSET_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    DELETED_TOPIC_IDS_FIELD_NUMBER: _ClassVar[int]
    metadata_offset: int
    records: _containers.RepeatedCompositeFieldContainer[MetadataRecord]
    version: int
    applied: _containers.RepeatedCompositeFieldContainer[MetadataSnapshot.AppliedBatch]
    deleted_topic_ids: bytes
    def __init__(self, metadata_offset: _Optional[int] = ..., records: _Optional[_Iterable[_Union[MetadataRecord, _Mapping]]] = ..., version: _Optional[int] = ..., applied: _Optional[_Iterable[_Union[MetadataSnapshot.AppliedBatch, _Mapping]]] = ..., deleted_topic_ids: _Optional[bytes] = ...) -> None: ...

class Archive(_message.Message):
    __slots__ = ("version", "start_offset", "end_offset", "manifest", "epochs", "erasures_applied", "erasures_collected")
    class Entry(_message.Message):
        __slots__ = ("name", "size_bytes", "crc32c", "height", "start_offset", "end_offset", "records", "chunk_bytes", "max_timestamp_ms", "newest_ms", "first_record_ms")
        NAME_FIELD_NUMBER: _ClassVar[int]
        SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
        CRC32C_FIELD_NUMBER: _ClassVar[int]
        HEIGHT_FIELD_NUMBER: _ClassVar[int]
        START_OFFSET_FIELD_NUMBER: _ClassVar[int]
        END_OFFSET_FIELD_NUMBER: _ClassVar[int]
        RECORDS_FIELD_NUMBER: _ClassVar[int]
        CHUNK_BYTES_FIELD_NUMBER: _ClassVar[int]
        MAX_TIMESTAMP_MS_FIELD_NUMBER: _ClassVar[int]
        NEWEST_MS_FIELD_NUMBER: _ClassVar[int]
        FIRST_RECORD_MS_FIELD_NUMBER: _ClassVar[int]
        name: str
        size_bytes: int
        crc32c: int
        height: int
        start_offset: int
        end_offset: int
        records: int
        chunk_bytes: int
        max_timestamp_ms: int
        newest_ms: int
        first_record_ms: int
        def __init__(self, name: _Optional[str] = ..., size_bytes: _Optional[int] = ..., crc32c: _Optional[int] = ..., height: _Optional[int] = ..., start_offset: _Optional[int] = ..., end_offset: _Optional[int] = ..., records: _Optional[int] = ..., chunk_bytes: _Optional[int] = ..., max_timestamp_ms: _Optional[int] = ..., newest_ms: _Optional[int] = ..., first_record_ms: _Optional[int] = ...) -> None: ...
    class Epoch(_message.Message):
        __slots__ = ("epoch", "start_offset")
        EPOCH_FIELD_NUMBER: _ClassVar[int]
        START_OFFSET_FIELD_NUMBER: _ClassVar[int]
        epoch: int
        start_offset: int
        def __init__(self, epoch: _Optional[int] = ..., start_offset: _Optional[int] = ...) -> None: ...
    VERSION_FIELD_NUMBER: _ClassVar[int]
    START_OFFSET_FIELD_NUMBER: _ClassVar[int]
    END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    MANIFEST_FIELD_NUMBER: _ClassVar[int]
    EPOCHS_FIELD_NUMBER: _ClassVar[int]
    ERASURES_APPLIED_FIELD_NUMBER: _ClassVar[int]
    ERASURES_COLLECTED_FIELD_NUMBER: _ClassVar[int]
    version: int
    start_offset: int
    end_offset: int
    manifest: Archive.Entry
    epochs: _containers.RepeatedCompositeFieldContainer[Archive.Epoch]
    erasures_applied: int
    erasures_collected: int
    def __init__(self, version: _Optional[int] = ..., start_offset: _Optional[int] = ..., end_offset: _Optional[int] = ..., manifest: _Optional[_Union[Archive.Entry, _Mapping]] = ..., epochs: _Optional[_Iterable[_Union[Archive.Epoch, _Mapping]]] = ..., erasures_applied: _Optional[int] = ..., erasures_collected: _Optional[int] = ...) -> None: ...

class ArchiveChanged(_message.Message):
    __slots__ = ("topic_id", "partition", "archive")
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    partition: int
    archive: Archive
    def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., archive: _Optional[_Union[Archive, _Mapping]] = ...) -> None: ...

class ClusterArchiveChanged(_message.Message):
    __slots__ = ("prefix", "claims", "directory_ids")
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    CLAIMS_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_IDS_FIELD_NUMBER: _ClassVar[int]
    prefix: str
    claims: _containers.RepeatedScalarFieldContainer[str]
    directory_ids: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, prefix: _Optional[str] = ..., claims: _Optional[_Iterable[str]] = ..., directory_ids: _Optional[_Iterable[bytes]] = ...) -> None: ...

class ErasureRecorded(_message.Message):
    __slots__ = ("erasure_id", "topics", "requested_at_ms", "user", "salt", "key_digests", "from_ms", "until_ms", "records", "readers", "knows_readers", "identity_digests", "covers_namesakes", "parent_id", "has_offsets")
    class Partition(_message.Message):
        __slots__ = ("partition", "leader_epoch", "start_offset", "end_offset", "unclean_epoch")
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        START_OFFSET_FIELD_NUMBER: _ClassVar[int]
        END_OFFSET_FIELD_NUMBER: _ClassVar[int]
        UNCLEAN_EPOCH_FIELD_NUMBER: _ClassVar[int]
        partition: int
        leader_epoch: int
        start_offset: int
        end_offset: int
        unclean_epoch: int
        def __init__(self, partition: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., start_offset: _Optional[int] = ..., end_offset: _Optional[int] = ..., unclean_epoch: _Optional[int] = ...) -> None: ...
    class Selection(_message.Message):
        __slots__ = ("field", "digests", "identity_digests")
        FIELD_FIELD_NUMBER: _ClassVar[int]
        DIGESTS_FIELD_NUMBER: _ClassVar[int]
        IDENTITY_DIGESTS_FIELD_NUMBER: _ClassVar[int]
        field: str
        digests: bytes
        identity_digests: bytes
        def __init__(self, field: _Optional[str] = ..., digests: _Optional[bytes] = ..., identity_digests: _Optional[bytes] = ...) -> None: ...
    class Topic(_message.Message):
        __slots__ = ("topic_id", "name", "kind", "is_compacted", "partitions", "selection", "restore_source", "source_exists")
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        NAME_FIELD_NUMBER: _ClassVar[int]
        KIND_FIELD_NUMBER: _ClassVar[int]
        IS_COMPACTED_FIELD_NUMBER: _ClassVar[int]
        PARTITIONS_FIELD_NUMBER: _ClassVar[int]
        SELECTION_FIELD_NUMBER: _ClassVar[int]
        RESTORE_SOURCE_FIELD_NUMBER: _ClassVar[int]
        SOURCE_EXISTS_FIELD_NUMBER: _ClassVar[int]
        topic_id: bytes
        name: str
        kind: int
        is_compacted: bool
        partitions: _containers.RepeatedCompositeFieldContainer[ErasureRecorded.Partition]
        selection: ErasureRecorded.Selection
        restore_source: str
        source_exists: bool
        def __init__(self, topic_id: _Optional[bytes] = ..., name: _Optional[str] = ..., kind: _Optional[int] = ..., is_compacted: _Optional[bool] = ..., partitions: _Optional[_Iterable[_Union[ErasureRecorded.Partition, _Mapping]]] = ..., selection: _Optional[_Union[ErasureRecorded.Selection, _Mapping]] = ..., restore_source: _Optional[str] = ..., source_exists: _Optional[bool] = ...) -> None: ...
    ERASURE_ID_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    REQUESTED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    SALT_FIELD_NUMBER: _ClassVar[int]
    KEY_DIGESTS_FIELD_NUMBER: _ClassVar[int]
    FROM_MS_FIELD_NUMBER: _ClassVar[int]
    UNTIL_MS_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    READERS_FIELD_NUMBER: _ClassVar[int]
    KNOWS_READERS_FIELD_NUMBER: _ClassVar[int]
    IDENTITY_DIGESTS_FIELD_NUMBER: _ClassVar[int]
    COVERS_NAMESAKES_FIELD_NUMBER: _ClassVar[int]
    PARENT_ID_FIELD_NUMBER: _ClassVar[int]
    HAS_OFFSETS_FIELD_NUMBER: _ClassVar[int]
    erasure_id: str
    topics: _containers.RepeatedCompositeFieldContainer[ErasureRecorded.Topic]
    requested_at_ms: int
    user: str
    salt: bytes
    key_digests: bytes
    from_ms: int
    until_ms: int
    records: int
    readers: _containers.RepeatedScalarFieldContainer[str]
    knows_readers: bool
    identity_digests: bytes
    covers_namesakes: bool
    parent_id: str
    has_offsets: bool
    def __init__(self, erasure_id: _Optional[str] = ..., topics: _Optional[_Iterable[_Union[ErasureRecorded.Topic, _Mapping]]] = ..., requested_at_ms: _Optional[int] = ..., user: _Optional[str] = ..., salt: _Optional[bytes] = ..., key_digests: _Optional[bytes] = ..., from_ms: _Optional[int] = ..., until_ms: _Optional[int] = ..., records: _Optional[int] = ..., readers: _Optional[_Iterable[str]] = ..., knows_readers: _Optional[bool] = ..., identity_digests: _Optional[bytes] = ..., covers_namesakes: _Optional[bool] = ..., parent_id: _Optional[str] = ..., has_offsets: _Optional[bool] = ...) -> None: ...

class CopyReported(_message.Message):
    __slots__ = ("copy_id", "kind", "name", "topics", "erasures_applied")
    COPY_ID_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    ERASURES_APPLIED_FIELD_NUMBER: _ClassVar[int]
    copy_id: str
    kind: int
    name: str
    topics: _containers.RepeatedScalarFieldContainer[str]
    erasures_applied: int
    def __init__(self, copy_id: _Optional[str] = ..., kind: _Optional[int] = ..., name: _Optional[str] = ..., topics: _Optional[_Iterable[str]] = ..., erasures_applied: _Optional[int] = ...) -> None: ...

class CopyForgotten(_message.Message):
    __slots__ = ("copy_id",)
    COPY_ID_FIELD_NUMBER: _ClassVar[int]
    copy_id: str
    def __init__(self, copy_id: _Optional[str] = ...) -> None: ...
