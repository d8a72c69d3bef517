from ottla.v1 import cluster_pb2 as _cluster_pb2
from ottla.v1 import metadata_record_pb2 as _metadata_record_pb2
from ottla.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class SessionHeartbeat(_message.Message):
    __slots__ = ("broker_id", "broker_epoch", "metadata_offset", "view", "accepts_summary")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    METADATA_OFFSET_FIELD_NUMBER: _ClassVar[int]
    VIEW_FIELD_NUMBER: _ClassVar[int]
    ACCEPTS_SUMMARY_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    metadata_offset: int
    view: BrokerView
    accepts_summary: bool
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ..., metadata_offset: _Optional[int] = ..., view: _Optional[_Union[BrokerView, _Mapping]] = ..., accepts_summary: _Optional[bool] = ...) -> None: ...

class BrokerView(_message.Message):
    __slots__ = ("broker_id", "clock_ms", "is_confirmed", "settings", "delays")
    class SettingsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    class Delays(_message.Message):
        __slots__ = ("number", "disk_ms", "loop_ms", "links_ms", "is_busy", "written_bytes_per_second", "clock_ahead_ms", "is_disk_full", "has_disk_failed", "is_starved")
        class LinksMsEntry(_message.Message):
            __slots__ = ("key", "value")
            KEY_FIELD_NUMBER: _ClassVar[int]
            VALUE_FIELD_NUMBER: _ClassVar[int]
            key: int
            value: int
            def __init__(self, key: _Optional[int] = ..., value: _Optional[int] = ...) -> None: ...
        NUMBER_FIELD_NUMBER: _ClassVar[int]
        DISK_MS_FIELD_NUMBER: _ClassVar[int]
        LOOP_MS_FIELD_NUMBER: _ClassVar[int]
        LINKS_MS_FIELD_NUMBER: _ClassVar[int]
        IS_BUSY_FIELD_NUMBER: _ClassVar[int]
        WRITTEN_BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
        CLOCK_AHEAD_MS_FIELD_NUMBER: _ClassVar[int]
        IS_DISK_FULL_FIELD_NUMBER: _ClassVar[int]
        HAS_DISK_FAILED_FIELD_NUMBER: _ClassVar[int]
        IS_STARVED_FIELD_NUMBER: _ClassVar[int]
        number: int
        disk_ms: int
        loop_ms: int
        links_ms: _containers.ScalarMap[int, int]
        is_busy: bool
        written_bytes_per_second: int
        clock_ahead_ms: int
        is_disk_full: bool
        has_disk_failed: bool
        is_starved: bool
        def __init__(self, number: _Optional[int] = ..., disk_ms: _Optional[int] = ..., loop_ms: _Optional[int] = ..., links_ms: _Optional[_Mapping[int, int]] = ..., is_busy: _Optional[bool] = ..., written_bytes_per_second: _Optional[int] = ..., clock_ahead_ms: _Optional[int] = ..., is_disk_full: _Optional[bool] = ..., has_disk_failed: _Optional[bool] = ..., is_starved: _Optional[bool] = ...) -> None: ...
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    CLOCK_MS_FIELD_NUMBER: _ClassVar[int]
    IS_CONFIRMED_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    DELAYS_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    clock_ms: int
    is_confirmed: bool
    settings: _containers.ScalarMap[str, str]
    delays: BrokerView.Delays
    def __init__(self, broker_id: _Optional[int] = ..., clock_ms: _Optional[int] = ..., is_confirmed: _Optional[bool] = ..., settings: _Optional[_Mapping[str, str]] = ..., delays: _Optional[_Union[BrokerView.Delays, _Mapping]] = ...) -> None: ...

class SessionAnswer(_message.Message):
    __slots__ = ("controller_epoch", "metadata_offset", "fenced", "error", "controller_id", "positions", "monotonic_ms", "views", "summary")
    class Position(_message.Message):
        __slots__ = ("broker_id", "metadata_offset", "heard_at_ms", "caught_up_at_ms")
        BROKER_ID_FIELD_NUMBER: _ClassVar[int]
        METADATA_OFFSET_FIELD_NUMBER: _ClassVar[int]
        HEARD_AT_MS_FIELD_NUMBER: _ClassVar[int]
        CAUGHT_UP_AT_MS_FIELD_NUMBER: _ClassVar[int]
        broker_id: int
        metadata_offset: int
        heard_at_ms: int
        caught_up_at_ms: int
        def __init__(self, broker_id: _Optional[int] = ..., metadata_offset: _Optional[int] = ..., heard_at_ms: _Optional[int] = ..., caught_up_at_ms: _Optional[int] = ...) -> None: ...
    class Summary(_message.Message):
        __slots__ = ("view_groups", "position_groups", "is_any_slow")
        VIEW_GROUPS_FIELD_NUMBER: _ClassVar[int]
        POSITION_GROUPS_FIELD_NUMBER: _ClassVar[int]
        IS_ANY_SLOW_FIELD_NUMBER: _ClassVar[int]
        view_groups: _containers.RepeatedCompositeFieldContainer[SessionAnswer.ViewGroup]
        position_groups: _containers.RepeatedCompositeFieldContainer[SessionAnswer.PositionGroup]
        is_any_slow: bool
        def __init__(self, view_groups: _Optional[_Iterable[_Union[SessionAnswer.ViewGroup, _Mapping]]] = ..., position_groups: _Optional[_Iterable[_Union[SessionAnswer.PositionGroup, _Mapping]]] = ..., is_any_slow: _Optional[bool] = ...) -> None: ...
    class ViewGroup(_message.Message):
        __slots__ = ("id_ranges", "view")
        ID_RANGES_FIELD_NUMBER: _ClassVar[int]
        VIEW_FIELD_NUMBER: _ClassVar[int]
        id_ranges: _containers.RepeatedScalarFieldContainer[int]
        view: BrokerView
        def __init__(self, id_ranges: _Optional[_Iterable[int]] = ..., view: _Optional[_Union[BrokerView, _Mapping]] = ...) -> None: ...
    class PositionGroup(_message.Message):
        __slots__ = ("id_ranges", "position")
        ID_RANGES_FIELD_NUMBER: _ClassVar[int]
        POSITION_FIELD_NUMBER: _ClassVar[int]
        id_ranges: _containers.RepeatedScalarFieldContainer[int]
        position: SessionAnswer.Position
        def __init__(self, id_ranges: _Optional[_Iterable[int]] = ..., position: _Optional[_Union[SessionAnswer.Position, _Mapping]] = ...) -> None: ...
    CONTROLLER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    METADATA_OFFSET_FIELD_NUMBER: _ClassVar[int]
    FENCED_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    CONTROLLER_ID_FIELD_NUMBER: _ClassVar[int]
    POSITIONS_FIELD_NUMBER: _ClassVar[int]
    MONOTONIC_MS_FIELD_NUMBER: _ClassVar[int]
    VIEWS_FIELD_NUMBER: _ClassVar[int]
    SUMMARY_FIELD_NUMBER: _ClassVar[int]
    controller_epoch: int
    metadata_offset: int
    fenced: bool
    error: _types_pb2.Error
    controller_id: int
    positions: _containers.RepeatedCompositeFieldContainer[SessionAnswer.Position]
    monotonic_ms: int
    views: _containers.RepeatedCompositeFieldContainer[BrokerView]
    summary: SessionAnswer.Summary
    def __init__(self, controller_epoch: _Optional[int] = ..., metadata_offset: _Optional[int] = ..., fenced: _Optional[bool] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ..., controller_id: _Optional[int] = ..., positions: _Optional[_Iterable[_Union[SessionAnswer.Position, _Mapping]]] = ..., monotonic_ms: _Optional[int] = ..., views: _Optional[_Iterable[_Union[BrokerView, _Mapping]]] = ..., summary: _Optional[_Union[SessionAnswer.Summary, _Mapping]] = ...) -> None: ...

class ControllerRequest(_message.Message):
    __slots__ = ("timeout_ms", "sender_id", "create_topics", "delete_topics", "create_partitions", "alter_topic_configs", "alter_broker_configs", "register_broker", "fence_broker", "unfence_broker", "begin_shutdown", "unregister_broker", "allocate_producer_ids", "set_feature_level", "alter_partitions", "reassign", "elect_leaders", "set_draining", "readmit_voter", "establish_cluster", "alter_client_quotas", "report_logs", "list_reported_logs", "start_moves", "cancel_moves", "describe_moves", "advance_moves", "alter_group_configs", "create_acls", "delete_acls", "alter_user_credentials", "record_data_protection", "add_voter", "remove_voter", "register_schema", "delete_schema_versions", "configure_registry", "reserve_schema_ids", "catch_up", "change_archive", "advance_archive_start", "renew_archive_claim", "record_deletions", "set_demotion", "record_server_plan", "record_erasure", "report_copy", "forget_copies")
    class ReportCopy(_message.Message):
        __slots__ = ("copy",)
        COPY_FIELD_NUMBER: _ClassVar[int]
        copy: _metadata_record_pb2.CopyReported
        def __init__(self, copy: _Optional[_Union[_metadata_record_pb2.CopyReported, _Mapping]] = ...) -> None: ...
    class ForgetCopies(_message.Message):
        __slots__ = ("copy_ids",)
        COPY_IDS_FIELD_NUMBER: _ClassVar[int]
        copy_ids: _containers.RepeatedScalarFieldContainer[str]
        def __init__(self, copy_ids: _Optional[_Iterable[str]] = ...) -> None: ...
    class RecordErasure(_message.Message):
        __slots__ = ("erasure", "asked_at_ms", "partition_count")
        ERASURE_FIELD_NUMBER: _ClassVar[int]
        ASKED_AT_MS_FIELD_NUMBER: _ClassVar[int]
        PARTITION_COUNT_FIELD_NUMBER: _ClassVar[int]
        erasure: _metadata_record_pb2.ErasureRecorded
        asked_at_ms: int
        partition_count: int
        def __init__(self, erasure: _Optional[_Union[_metadata_record_pb2.ErasureRecorded, _Mapping]] = ..., asked_at_ms: _Optional[int] = ..., partition_count: _Optional[int] = ...) -> None: ...
    class RecordDataProtection(_message.Message):
        __slots__ = ("protection",)
        class DataProtection(_message.Message):
            __slots__ = ("restricts_clients", "requires_logins", "enforces_rules")
            RESTRICTS_CLIENTS_FIELD_NUMBER: _ClassVar[int]
            REQUIRES_LOGINS_FIELD_NUMBER: _ClassVar[int]
            ENFORCES_RULES_FIELD_NUMBER: _ClassVar[int]
            restricts_clients: bool
            requires_logins: bool
            enforces_rules: bool
            def __init__(self, restricts_clients: _Optional[bool] = ..., requires_logins: _Optional[bool] = ..., enforces_rules: _Optional[bool] = ...) -> None: ...
        PROTECTION_FIELD_NUMBER: _ClassVar[int]
        protection: ControllerRequest.RecordDataProtection.DataProtection
        def __init__(self, protection: _Optional[_Union[ControllerRequest.RecordDataProtection.DataProtection, _Mapping]] = ...) -> None: ...
    class RecordDeletions(_message.Message):
        __slots__ = ("deletions",)
        class Deletion(_message.Message):
            __slots__ = ("topic_id", "partition", "leader_epoch", "offset")
            TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
            PARTITION_FIELD_NUMBER: _ClassVar[int]
            LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
            OFFSET_FIELD_NUMBER: _ClassVar[int]
            topic_id: bytes
            partition: int
            leader_epoch: int
            offset: int
            def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., offset: _Optional[int] = ...) -> None: ...
        DELETIONS_FIELD_NUMBER: _ClassVar[int]
        deletions: _containers.RepeatedCompositeFieldContainer[ControllerRequest.RecordDeletions.Deletion]
        def __init__(self, deletions: _Optional[_Iterable[_Union[ControllerRequest.RecordDeletions.Deletion, _Mapping]]] = ...) -> None: ...
    class ChangeArchive(_message.Message):
        __slots__ = ("topic_id", "partition", "leader_epoch", "archive")
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        ARCHIVE_FIELD_NUMBER: _ClassVar[int]
        topic_id: bytes
        partition: int
        leader_epoch: int
        archive: _metadata_record_pb2.Archive
        def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., archive: _Optional[_Union[_metadata_record_pb2.Archive, _Mapping]] = ...) -> None: ...
    class AdvanceArchiveStart(_message.Message):
        __slots__ = ("topic_id", "partition", "leader_epoch", "start_offset")
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        START_OFFSET_FIELD_NUMBER: _ClassVar[int]
        topic_id: bytes
        partition: int
        leader_epoch: int
        start_offset: int
        def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., start_offset: _Optional[int] = ...) -> None: ...
    class RenewArchiveClaim(_message.Message):
        __slots__ = ("prefix", "claim")
        PREFIX_FIELD_NUMBER: _ClassVar[int]
        CLAIM_FIELD_NUMBER: _ClassVar[int]
        prefix: str
        claim: str
        def __init__(self, prefix: _Optional[str] = ..., claim: _Optional[str] = ...) -> None: ...
    class CreateTopics(_message.Message):
        __slots__ = ("topics", "validate_only")
        class NewTopic(_message.Message):
            __slots__ = ("name", "partitions", "replication_factor", "configs", "assignments")
            class ConfigsEntry(_message.Message):
                __slots__ = ("key", "value")
                KEY_FIELD_NUMBER: _ClassVar[int]
                VALUE_FIELD_NUMBER: _ClassVar[int]
                key: str
                value: str
                def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
            NAME_FIELD_NUMBER: _ClassVar[int]
            PARTITIONS_FIELD_NUMBER: _ClassVar[int]
            REPLICATION_FACTOR_FIELD_NUMBER: _ClassVar[int]
            CONFIGS_FIELD_NUMBER: _ClassVar[int]
            ASSIGNMENTS_FIELD_NUMBER: _ClassVar[int]
            name: str
            partitions: int
            replication_factor: int
            configs: _containers.ScalarMap[str, str]
            assignments: _containers.RepeatedCompositeFieldContainer[ControllerRequest.CreateTopics.Assignment]
            def __init__(self, name: _Optional[str] = ..., partitions: _Optional[int] = ..., replication_factor: _Optional[int] = ..., configs: _Optional[_Mapping[str, str]] = ..., assignments: _Optional[_Iterable[_Union[ControllerRequest.CreateTopics.Assignment, _Mapping]]] = ...) -> None: ...
        class Assignment(_message.Message):
            __slots__ = ("partition", "replicas")
            PARTITION_FIELD_NUMBER: _ClassVar[int]
            REPLICAS_FIELD_NUMBER: _ClassVar[int]
            partition: int
            replicas: _containers.RepeatedScalarFieldContainer[int]
            def __init__(self, partition: _Optional[int] = ..., replicas: _Optional[_Iterable[int]] = ...) -> None: ...
        TOPICS_FIELD_NUMBER: _ClassVar[int]
        VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
        topics: _containers.RepeatedCompositeFieldContainer[ControllerRequest.CreateTopics.NewTopic]
        validate_only: bool
        def __init__(self, topics: _Optional[_Iterable[_Union[ControllerRequest.CreateTopics.NewTopic, _Mapping]]] = ..., validate_only: _Optional[bool] = ...) -> None: ...
    class DeleteTopics(_message.Message):
        __slots__ = ("names", "topic_ids")
        NAMES_FIELD_NUMBER: _ClassVar[int]
        TOPIC_IDS_FIELD_NUMBER: _ClassVar[int]
        names: _containers.RepeatedScalarFieldContainer[str]
        topic_ids: _containers.RepeatedScalarFieldContainer[bytes]
        def __init__(self, names: _Optional[_Iterable[str]] = ..., topic_ids: _Optional[_Iterable[bytes]] = ...) -> None: ...
    class CreatePartitions(_message.Message):
        __slots__ = ("topics", "validate_only")
        class Total(_message.Message):
            __slots__ = ("name", "partitions", "assignments")
            NAME_FIELD_NUMBER: _ClassVar[int]
            PARTITIONS_FIELD_NUMBER: _ClassVar[int]
            ASSIGNMENTS_FIELD_NUMBER: _ClassVar[int]
            name: str
            partitions: int
            assignments: ControllerRequest.CreatePartitions.Assignments
            def __init__(self, name: _Optional[str] = ..., partitions: _Optional[int] = ..., assignments: _Optional[_Union[ControllerRequest.CreatePartitions.Assignments, _Mapping]] = ...) -> None: ...
        class Assignments(_message.Message):
            __slots__ = ("partitions",)
            class Replicas(_message.Message):
                __slots__ = ("replicas",)
                REPLICAS_FIELD_NUMBER: _ClassVar[int]
                replicas: _containers.RepeatedScalarFieldContainer[int]
                def __init__(self, replicas: _Optional[_Iterable[int]] = ...) -> None: ...
            PARTITIONS_FIELD_NUMBER: _ClassVar[int]
            partitions: _containers.RepeatedCompositeFieldContainer[ControllerRequest.CreatePartitions.Assignments.Replicas]
            def __init__(self, partitions: _Optional[_Iterable[_Union[ControllerRequest.CreatePartitions.Assignments.Replicas, _Mapping]]] = ...) -> None: ...
        TOPICS_FIELD_NUMBER: _ClassVar[int]
        VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
        topics: _containers.RepeatedCompositeFieldContainer[ControllerRequest.CreatePartitions.Total]
        validate_only: bool
        def __init__(self, topics: _Optional[_Iterable[_Union[ControllerRequest.CreatePartitions.Total, _Mapping]]] = ..., validate_only: _Optional[bool] = ...) -> None: ...
    class AlterConfigs(_message.Message):
        __slots__ = ("resources", "validate_only")
        class Change(_message.Message):
            __slots__ = ("key", "operation", "value")
            KEY_FIELD_NUMBER: _ClassVar[int]
            OPERATION_FIELD_NUMBER: _ClassVar[int]
            VALUE_FIELD_NUMBER: _ClassVar[int]
            key: str
            operation: int
            value: str
            def __init__(self, key: _Optional[str] = ..., operation: _Optional[int] = ..., value: _Optional[str] = ...) -> None: ...
        class Resource(_message.Message):
            __slots__ = ("name", "changes", "replaces", "learned_from")
            NAME_FIELD_NUMBER: _ClassVar[int]
            CHANGES_FIELD_NUMBER: _ClassVar[int]
            REPLACES_FIELD_NUMBER: _ClassVar[int]
            LEARNED_FROM_FIELD_NUMBER: _ClassVar[int]
            name: str
            changes: _containers.RepeatedCompositeFieldContainer[ControllerRequest.AlterConfigs.Change]
            replaces: bool
            learned_from: bytes
            def __init__(self, name: _Optional[str] = ..., changes: _Optional[_Iterable[_Union[ControllerRequest.AlterConfigs.Change, _Mapping]]] = ..., replaces: _Optional[bool] = ..., learned_from: _Optional[bytes] = ...) -> None: ...
        RESOURCES_FIELD_NUMBER: _ClassVar[int]
        VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
        resources: _containers.RepeatedCompositeFieldContainer[ControllerRequest.AlterConfigs.Resource]
        validate_only: bool
        def __init__(self, resources: _Optional[_Iterable[_Union[ControllerRequest.AlterConfigs.Resource, _Mapping]]] = ..., validate_only: _Optional[bool] = ...) -> None: ...
    class RegisterBroker(_message.Message):
        __slots__ = ("cluster_id", "broker_id", "incarnation_id", "host", "grpc_port", "rack", "clean_shutdown", "directory_id", "voter", "listeners", "metadata_level", "version", "reports_logs", "grpc_listeners", "certificate_ends_at_ms", "copied_from", "replaces_epoch", "registry_urls")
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
        CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
        BROKER_ID_FIELD_NUMBER: _ClassVar[int]
        INCARNATION_ID_FIELD_NUMBER: _ClassVar[int]
        HOST_FIELD_NUMBER: _ClassVar[int]
        GRPC_PORT_FIELD_NUMBER: _ClassVar[int]
        RACK_FIELD_NUMBER: _ClassVar[int]
        CLEAN_SHUTDOWN_FIELD_NUMBER: _ClassVar[int]
        DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
        VOTER_FIELD_NUMBER: _ClassVar[int]
        LISTENERS_FIELD_NUMBER: _ClassVar[int]
        METADATA_LEVEL_FIELD_NUMBER: _ClassVar[int]
        VERSION_FIELD_NUMBER: _ClassVar[int]
        REPORTS_LOGS_FIELD_NUMBER: _ClassVar[int]
        GRPC_LISTENERS_FIELD_NUMBER: _ClassVar[int]
        CERTIFICATE_ENDS_AT_MS_FIELD_NUMBER: _ClassVar[int]
        COPIED_FROM_FIELD_NUMBER: _ClassVar[int]
        REPLACES_EPOCH_FIELD_NUMBER: _ClassVar[int]
        REGISTRY_URLS_FIELD_NUMBER: _ClassVar[int]
        cluster_id: str
        broker_id: int
        incarnation_id: bytes
        host: str
        grpc_port: int
        rack: str
        clean_shutdown: bool
        directory_id: bytes
        voter: bool
        listeners: _containers.RepeatedCompositeFieldContainer[ControllerRequest.RegisterBroker.Listener]
        metadata_level: int
        version: str
        reports_logs: bool
        grpc_listeners: _containers.RepeatedCompositeFieldContainer[ControllerRequest.RegisterBroker.GrpcListener]
        certificate_ends_at_ms: int
        copied_from: bytes
        replaces_epoch: int
        registry_urls: _containers.RepeatedCompositeFieldContainer[_metadata_record_pb2.BrokerRegistered.RegistryUrl]
        def __init__(self, cluster_id: _Optional[str] = ..., broker_id: _Optional[int] = ..., incarnation_id: _Optional[bytes] = ..., host: _Optional[str] = ..., grpc_port: _Optional[int] = ..., rack: _Optional[str] = ..., clean_shutdown: _Optional[bool] = ..., directory_id: _Optional[bytes] = ..., voter: _Optional[bool] = ..., listeners: _Optional[_Iterable[_Union[ControllerRequest.RegisterBroker.Listener, _Mapping]]] = ..., metadata_level: _Optional[int] = ..., version: _Optional[str] = ..., reports_logs: _Optional[bool] = ..., grpc_listeners: _Optional[_Iterable[_Union[ControllerRequest.RegisterBroker.GrpcListener, _Mapping]]] = ..., certificate_ends_at_ms: _Optional[int] = ..., copied_from: _Optional[bytes] = ..., replaces_epoch: _Optional[int] = ..., registry_urls: _Optional[_Iterable[_Union[_metadata_record_pb2.BrokerRegistered.RegistryUrl, _Mapping]]] = ...) -> None: ...
    class BrokerLife(_message.Message):
        __slots__ = ("broker_id", "broker_epoch")
        BROKER_ID_FIELD_NUMBER: _ClassVar[int]
        BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        broker_id: int
        broker_epoch: int
        def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ...) -> None: ...
    class UnregisterBroker(_message.Message):
        __slots__ = ("broker_id",)
        BROKER_ID_FIELD_NUMBER: _ClassVar[int]
        broker_id: int
        def __init__(self, broker_id: _Optional[int] = ...) -> None: ...
    class SetFeatureLevel(_message.Message):
        __slots__ = ("name", "level", "validate_only")
        NAME_FIELD_NUMBER: _ClassVar[int]
        LEVEL_FIELD_NUMBER: _ClassVar[int]
        VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
        name: str
        level: int
        validate_only: bool
        def __init__(self, name: _Optional[str] = ..., level: _Optional[int] = ..., validate_only: _Optional[bool] = ...) -> None: ...
    class AlterPartitions(_message.Message):
        __slots__ = ("broker_id", "broker_epoch", "partitions")
        BROKER_ID_FIELD_NUMBER: _ClassVar[int]
        BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        PARTITIONS_FIELD_NUMBER: _ClassVar[int]
        broker_id: int
        broker_epoch: int
        partitions: _containers.RepeatedCompositeFieldContainer[ControllerRequest.AlterPartition]
        def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ..., partitions: _Optional[_Iterable[_Union[ControllerRequest.AlterPartition, _Mapping]]] = ...) -> None: ...
    class AlterPartition(_message.Message):
        __slots__ = ("topic_id", "partition", "leader_epoch", "partition_epoch", "isr", "indexing_replicas")
        class Member(_message.Message):
            __slots__ = ("broker_id", "broker_epoch")
            BROKER_ID_FIELD_NUMBER: _ClassVar[int]
            BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
            broker_id: int
            broker_epoch: int
            def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ...) -> None: ...
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        PARTITION_EPOCH_FIELD_NUMBER: _ClassVar[int]
        ISR_FIELD_NUMBER: _ClassVar[int]
        INDEXING_REPLICAS_FIELD_NUMBER: _ClassVar[int]
        topic_id: bytes
        partition: int
        leader_epoch: int
        partition_epoch: int
        isr: _containers.RepeatedCompositeFieldContainer[ControllerRequest.AlterPartition.Member]
        indexing_replicas: _containers.RepeatedScalarFieldContainer[int]
        def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., partition_epoch: _Optional[int] = ..., isr: _Optional[_Iterable[_Union[ControllerRequest.AlterPartition.Member, _Mapping]]] = ..., indexing_replicas: _Optional[_Iterable[int]] = ...) -> None: ...
    class ReportLogs(_message.Message):
        __slots__ = ("broker_id", "broker_epoch", "logs")
        class Log(_message.Message):
            __slots__ = ("topic_id", "partition", "leader_epoch", "last_epoch", "end_offset", "high_watermark", "condition", "waited_ms", "start_offset", "stopped_end_offset", "stopped_last_epoch", "earlier_epochs")
            TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
            PARTITION_FIELD_NUMBER: _ClassVar[int]
            LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
            LAST_EPOCH_FIELD_NUMBER: _ClassVar[int]
            END_OFFSET_FIELD_NUMBER: _ClassVar[int]
            HIGH_WATERMARK_FIELD_NUMBER: _ClassVar[int]
            CONDITION_FIELD_NUMBER: _ClassVar[int]
            WAITED_MS_FIELD_NUMBER: _ClassVar[int]
            START_OFFSET_FIELD_NUMBER: _ClassVar[int]
            STOPPED_END_OFFSET_FIELD_NUMBER: _ClassVar[int]
            STOPPED_LAST_EPOCH_FIELD_NUMBER: _ClassVar[int]
            EARLIER_EPOCHS_FIELD_NUMBER: _ClassVar[int]
            topic_id: bytes
            partition: int
            leader_epoch: int
            last_epoch: int
            end_offset: int
            high_watermark: int
            condition: int
            waited_ms: int
            start_offset: int
            stopped_end_offset: int
            stopped_last_epoch: int
            earlier_epochs: _containers.RepeatedCompositeFieldContainer[ControllerRequest.ReportLogs.EarlierEpoch]
            def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., last_epoch: _Optional[int] = ..., end_offset: _Optional[int] = ..., high_watermark: _Optional[int] = ..., condition: _Optional[int] = ..., waited_ms: _Optional[int] = ..., start_offset: _Optional[int] = ..., stopped_end_offset: _Optional[int] = ..., stopped_last_epoch: _Optional[int] = ..., earlier_epochs: _Optional[_Iterable[_Union[ControllerRequest.ReportLogs.EarlierEpoch, _Mapping]]] = ...) -> None: ...
        class EarlierEpoch(_message.Message):
            __slots__ = ("epoch", "end_offset")
            EPOCH_FIELD_NUMBER: _ClassVar[int]
            END_OFFSET_FIELD_NUMBER: _ClassVar[int]
            epoch: int
            end_offset: int
            def __init__(self, epoch: _Optional[int] = ..., end_offset: _Optional[int] = ...) -> None: ...
        BROKER_ID_FIELD_NUMBER: _ClassVar[int]
        BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        LOGS_FIELD_NUMBER: _ClassVar[int]
        broker_id: int
        broker_epoch: int
        logs: _containers.RepeatedCompositeFieldContainer[ControllerRequest.ReportLogs.Log]
        def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ..., logs: _Optional[_Iterable[_Union[ControllerRequest.ReportLogs.Log, _Mapping]]] = ...) -> None: ...
    class ListReportedLogs(_message.Message):
        __slots__ = ()
        def __init__(self) -> None: ...
    class Reassign(_message.Message):
        __slots__ = ("partitions", "keeps_replication_factor")
        class Partition(_message.Message):
            __slots__ = ("topic", "partition", "replicas")
            TOPIC_FIELD_NUMBER: _ClassVar[int]
            PARTITION_FIELD_NUMBER: _ClassVar[int]
            REPLICAS_FIELD_NUMBER: _ClassVar[int]
            topic: str
            partition: int
            replicas: _containers.RepeatedScalarFieldContainer[int]
            def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., replicas: _Optional[_Iterable[int]] = ...) -> None: ...
        PARTITIONS_FIELD_NUMBER: _ClassVar[int]
        KEEPS_REPLICATION_FACTOR_FIELD_NUMBER: _ClassVar[int]
        partitions: _containers.RepeatedCompositeFieldContainer[ControllerRequest.Reassign.Partition]
        keeps_replication_factor: bool
        def __init__(self, partitions: _Optional[_Iterable[_Union[ControllerRequest.Reassign.Partition, _Mapping]]] = ..., keeps_replication_factor: _Optional[bool] = ...) -> None: ...
    class AdvanceMoves(_message.Message):
        __slots__ = ("goals", "moves", "started", "reached")
        GOALS_FIELD_NUMBER: _ClassVar[int]
        MOVES_FIELD_NUMBER: _ClassVar[int]
        STARTED_FIELD_NUMBER: _ClassVar[int]
        REACHED_FIELD_NUMBER: _ClassVar[int]
        goals: _containers.RepeatedCompositeFieldContainer[_cluster_pb2.MoveGoal]
        moves: _containers.RepeatedCompositeFieldContainer[_cluster_pb2.PlanRebalancingResponse.Move]
        started: _containers.RepeatedCompositeFieldContainer[_cluster_pb2.MoveGoal]
        reached: _containers.RepeatedCompositeFieldContainer[_cluster_pb2.MoveGoal]
        def __init__(self, goals: _Optional[_Iterable[_Union[_cluster_pb2.MoveGoal, _Mapping]]] = ..., moves: _Optional[_Iterable[_Union[_cluster_pb2.PlanRebalancingResponse.Move, _Mapping]]] = ..., started: _Optional[_Iterable[_Union[_cluster_pb2.MoveGoal, _Mapping]]] = ..., reached: _Optional[_Iterable[_Union[_cluster_pb2.MoveGoal, _Mapping]]] = ...) -> None: ...
    class ElectLeaders(_message.Message):
        __slots__ = ("partitions", "unclean", "all", "leader")
        class Partition(_message.Message):
            __slots__ = ("topic", "partition")
            TOPIC_FIELD_NUMBER: _ClassVar[int]
            PARTITION_FIELD_NUMBER: _ClassVar[int]
            topic: str
            partition: int
            def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ...) -> None: ...
        PARTITIONS_FIELD_NUMBER: _ClassVar[int]
        UNCLEAN_FIELD_NUMBER: _ClassVar[int]
        ALL_FIELD_NUMBER: _ClassVar[int]
        LEADER_FIELD_NUMBER: _ClassVar[int]
        partitions: _containers.RepeatedCompositeFieldContainer[ControllerRequest.ElectLeaders.Partition]
        unclean: bool
        all: bool
        leader: int
        def __init__(self, partitions: _Optional[_Iterable[_Union[ControllerRequest.ElectLeaders.Partition, _Mapping]]] = ..., unclean: _Optional[bool] = ..., all: _Optional[bool] = ..., leader: _Optional[int] = ...) -> None: ...
    class SetDemotion(_message.Message):
        __slots__ = ("broker_id", "demotion", "is_automatic")
        BROKER_ID_FIELD_NUMBER: _ClassVar[int]
        DEMOTION_FIELD_NUMBER: _ClassVar[int]
        IS_AUTOMATIC_FIELD_NUMBER: _ClassVar[int]
        broker_id: int
        demotion: _metadata_record_pb2.BrokerDemotionChanged.Demotion
        is_automatic: bool
        def __init__(self, broker_id: _Optional[int] = ..., demotion: _Optional[_Union[_metadata_record_pb2.BrokerDemotionChanged.Demotion, _Mapping]] = ..., is_automatic: _Optional[bool] = ...) -> None: ...
    class SetDraining(_message.Message):
        __slots__ = ("broker_id", "draining")
        BROKER_ID_FIELD_NUMBER: _ClassVar[int]
        DRAINING_FIELD_NUMBER: _ClassVar[int]
        broker_id: int
        draining: bool
        def __init__(self, broker_id: _Optional[int] = ..., draining: _Optional[bool] = ...) -> None: ...
    class ReadmitVoter(_message.Message):
        __slots__ = ("broker_id", "directory_id")
        BROKER_ID_FIELD_NUMBER: _ClassVar[int]
        DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
        broker_id: int
        directory_id: bytes
        def __init__(self, broker_id: _Optional[int] = ..., directory_id: _Optional[bytes] = ...) -> None: ...
    class ChangeVoter(_message.Message):
        __slots__ = ("broker_id",)
        BROKER_ID_FIELD_NUMBER: _ClassVar[int]
        broker_id: int
        def __init__(self, broker_id: _Optional[int] = ...) -> None: ...
    class EstablishCluster(_message.Message):
        __slots__ = ("cluster_id",)
        CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
        cluster_id: str
        def __init__(self, cluster_id: _Optional[str] = ...) -> None: ...
    class AlterClientQuotas(_message.Message):
        __slots__ = ("entities", "validate_only")
        class Change(_message.Message):
            __slots__ = ("key", "value")
            KEY_FIELD_NUMBER: _ClassVar[int]
            VALUE_FIELD_NUMBER: _ClassVar[int]
            key: str
            value: float
            def __init__(self, key: _Optional[str] = ..., value: _Optional[float] = ...) -> None: ...
        class Entity(_message.Message):
            __slots__ = ("entity", "changes")
            ENTITY_FIELD_NUMBER: _ClassVar[int]
            CHANGES_FIELD_NUMBER: _ClassVar[int]
            entity: QuotaEntity
            changes: _containers.RepeatedCompositeFieldContainer[ControllerRequest.AlterClientQuotas.Change]
            def __init__(self, entity: _Optional[_Union[QuotaEntity, _Mapping]] = ..., changes: _Optional[_Iterable[_Union[ControllerRequest.AlterClientQuotas.Change, _Mapping]]] = ...) -> None: ...
        ENTITIES_FIELD_NUMBER: _ClassVar[int]
        VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
        entities: _containers.RepeatedCompositeFieldContainer[ControllerRequest.AlterClientQuotas.Entity]
        validate_only: bool
        def __init__(self, entities: _Optional[_Iterable[_Union[ControllerRequest.AlterClientQuotas.Entity, _Mapping]]] = ..., validate_only: _Optional[bool] = ...) -> None: ...
    class RegisterSchema(_message.Message):
        __slots__ = ("subject", "schema", "reference_ids", "compatibility", "compared_ids", "schema_id", "version")
        SUBJECT_FIELD_NUMBER: _ClassVar[int]
        SCHEMA_FIELD_NUMBER: _ClassVar[int]
        REFERENCE_IDS_FIELD_NUMBER: _ClassVar[int]
        COMPATIBILITY_FIELD_NUMBER: _ClassVar[int]
        COMPARED_IDS_FIELD_NUMBER: _ClassVar[int]
        SCHEMA_ID_FIELD_NUMBER: _ClassVar[int]
        VERSION_FIELD_NUMBER: _ClassVar[int]
        subject: str
        schema: _metadata_record_pb2.SchemaAdded
        reference_ids: _containers.RepeatedScalarFieldContainer[int]
        compatibility: str
        compared_ids: _containers.RepeatedScalarFieldContainer[int]
        schema_id: int
        version: int
        def __init__(self, subject: _Optional[str] = ..., schema: _Optional[_Union[_metadata_record_pb2.SchemaAdded, _Mapping]] = ..., reference_ids: _Optional[_Iterable[int]] = ..., compatibility: _Optional[str] = ..., compared_ids: _Optional[_Iterable[int]] = ..., schema_id: _Optional[int] = ..., version: _Optional[int] = ...) -> None: ...
    class DeleteSchemaVersions(_message.Message):
        __slots__ = ("subject", "version", "permanent")
        SUBJECT_FIELD_NUMBER: _ClassVar[int]
        VERSION_FIELD_NUMBER: _ClassVar[int]
        PERMANENT_FIELD_NUMBER: _ClassVar[int]
        subject: str
        version: int
        permanent: bool
        def __init__(self, subject: _Optional[str] = ..., version: _Optional[int] = ..., permanent: _Optional[bool] = ...) -> None: ...
    class ConfigureRegistry(_message.Message):
        __slots__ = ("subject", "compatibility", "mode", "force")
        SUBJECT_FIELD_NUMBER: _ClassVar[int]
        COMPATIBILITY_FIELD_NUMBER: _ClassVar[int]
        MODE_FIELD_NUMBER: _ClassVar[int]
        FORCE_FIELD_NUMBER: _ClassVar[int]
        subject: str
        compatibility: str
        mode: str
        force: bool
        def __init__(self, subject: _Optional[str] = ..., compatibility: _Optional[str] = ..., mode: _Optional[str] = ..., force: _Optional[bool] = ...) -> None: ...
    class ReserveSchemaIds(_message.Message):
        __slots__ = ("next_id",)
        NEXT_ID_FIELD_NUMBER: _ClassVar[int]
        next_id: int
        def __init__(self, next_id: _Optional[int] = ...) -> None: ...
    class CatchUp(_message.Message):
        __slots__ = ()
        def __init__(self) -> None: ...
    class CreateAcls(_message.Message):
        __slots__ = ("acls",)
        ACLS_FIELD_NUMBER: _ClassVar[int]
        acls: _containers.RepeatedCompositeFieldContainer[_types_pb2.Acl]
        def __init__(self, acls: _Optional[_Iterable[_Union[_types_pb2.Acl, _Mapping]]] = ...) -> None: ...
    class DeleteAcls(_message.Message):
        __slots__ = ("filters",)
        FILTERS_FIELD_NUMBER: _ClassVar[int]
        filters: _containers.RepeatedCompositeFieldContainer[_types_pb2.AclFilter]
        def __init__(self, filters: _Optional[_Iterable[_Union[_types_pb2.AclFilter, _Mapping]]] = ...) -> None: ...
    class AlterUserCredentials(_message.Message):
        __slots__ = ("changes",)
        class Change(_message.Message):
            __slots__ = ("user", "mechanism", "credential")
            USER_FIELD_NUMBER: _ClassVar[int]
            MECHANISM_FIELD_NUMBER: _ClassVar[int]
            CREDENTIAL_FIELD_NUMBER: _ClassVar[int]
            user: str
            mechanism: int
            credential: _types_pb2.ScramCredential
            def __init__(self, user: _Optional[str] = ..., mechanism: _Optional[int] = ..., credential: _Optional[_Union[_types_pb2.ScramCredential, _Mapping]] = ...) -> None: ...
        CHANGES_FIELD_NUMBER: _ClassVar[int]
        changes: _containers.RepeatedCompositeFieldContainer[ControllerRequest.AlterUserCredentials.Change]
        def __init__(self, changes: _Optional[_Iterable[_Union[ControllerRequest.AlterUserCredentials.Change, _Mapping]]] = ...) -> None: ...
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    SENDER_ID_FIELD_NUMBER: _ClassVar[int]
    CREATE_TOPICS_FIELD_NUMBER: _ClassVar[int]
    DELETE_TOPICS_FIELD_NUMBER: _ClassVar[int]
    CREATE_PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    ALTER_TOPIC_CONFIGS_FIELD_NUMBER: _ClassVar[int]
    ALTER_BROKER_CONFIGS_FIELD_NUMBER: _ClassVar[int]
    REGISTER_BROKER_FIELD_NUMBER: _ClassVar[int]
    FENCE_BROKER_FIELD_NUMBER: _ClassVar[int]
    UNFENCE_BROKER_FIELD_NUMBER: _ClassVar[int]
    BEGIN_SHUTDOWN_FIELD_NUMBER: _ClassVar[int]
    UNREGISTER_BROKER_FIELD_NUMBER: _ClassVar[int]
    ALLOCATE_PRODUCER_IDS_FIELD_NUMBER: _ClassVar[int]
    SET_FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    ALTER_PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    REASSIGN_FIELD_NUMBER: _ClassVar[int]
    ELECT_LEADERS_FIELD_NUMBER: _ClassVar[int]
    SET_DRAINING_FIELD_NUMBER: _ClassVar[int]
    READMIT_VOTER_FIELD_NUMBER: _ClassVar[int]
    ESTABLISH_CLUSTER_FIELD_NUMBER: _ClassVar[int]
    ALTER_CLIENT_QUOTAS_FIELD_NUMBER: _ClassVar[int]
    REPORT_LOGS_FIELD_NUMBER: _ClassVar[int]
    LIST_REPORTED_LOGS_FIELD_NUMBER: _ClassVar[int]
    START_MOVES_FIELD_NUMBER: _ClassVar[int]
    CANCEL_MOVES_FIELD_NUMBER: _ClassVar[int]
    DESCRIBE_MOVES_FIELD_NUMBER: _ClassVar[int]
    ADVANCE_MOVES_FIELD_NUMBER: _ClassVar[int]
    ALTER_GROUP_CONFIGS_FIELD_NUMBER: _ClassVar[int]
    CREATE_ACLS_FIELD_NUMBER: _ClassVar[int]
    DELETE_ACLS_FIELD_NUMBER: _ClassVar[int]
    ALTER_USER_CREDENTIALS_FIELD_NUMBER: _ClassVar[int]
    RECORD_DATA_PROTECTION_FIELD_NUMBER: _ClassVar[int]
    ADD_VOTER_FIELD_NUMBER: _ClassVar[int]
    REMOVE_VOTER_FIELD_NUMBER: _ClassVar[int]
    REGISTER_SCHEMA_FIELD_NUMBER: _ClassVar[int]
    DELETE_SCHEMA_VERSIONS_FIELD_NUMBER: _ClassVar[int]
    CONFIGURE_REGISTRY_FIELD_NUMBER: _ClassVar[int]
    RESERVE_SCHEMA_IDS_FIELD_NUMBER: _ClassVar[int]
    CATCH_UP_FIELD_NUMBER: _ClassVar[int]
    CHANGE_ARCHIVE_FIELD_NUMBER: _ClassVar[int]
    ADVANCE_ARCHIVE_START_FIELD_NUMBER: _ClassVar[int]
    RENEW_ARCHIVE_CLAIM_FIELD_NUMBER: _ClassVar[int]
    RECORD_DELETIONS_FIELD_NUMBER: _ClassVar[int]
    SET_DEMOTION_FIELD_NUMBER: _ClassVar[int]
    RECORD_SERVER_PLAN_FIELD_NUMBER: _ClassVar[int]
    RECORD_ERASURE_FIELD_NUMBER: _ClassVar[int]
    REPORT_COPY_FIELD_NUMBER: _ClassVar[int]
    FORGET_COPIES_FIELD_NUMBER: _ClassVar[int]
    timeout_ms: int
    sender_id: int
    create_topics: ControllerRequest.CreateTopics
    delete_topics: ControllerRequest.DeleteTopics
    create_partitions: ControllerRequest.CreatePartitions
    alter_topic_configs: ControllerRequest.AlterConfigs
    alter_broker_configs: ControllerRequest.AlterConfigs
    register_broker: ControllerRequest.RegisterBroker
    fence_broker: ControllerRequest.BrokerLife
    unfence_broker: ControllerRequest.BrokerLife
    begin_shutdown: ControllerRequest.BrokerLife
    unregister_broker: ControllerRequest.UnregisterBroker
    allocate_producer_ids: ControllerRequest.BrokerLife
    set_feature_level: ControllerRequest.SetFeatureLevel
    alter_partitions: ControllerRequest.AlterPartitions
    reassign: ControllerRequest.Reassign
    elect_leaders: ControllerRequest.ElectLeaders
    set_draining: ControllerRequest.SetDraining
    readmit_voter: ControllerRequest.ReadmitVoter
    establish_cluster: ControllerRequest.EstablishCluster
    alter_client_quotas: ControllerRequest.AlterClientQuotas
    report_logs: ControllerRequest.ReportLogs
    list_reported_logs: ControllerRequest.ListReportedLogs
    start_moves: _cluster_pb2.StartMovesRequest
    cancel_moves: _cluster_pb2.CancelMovesRequest
    describe_moves: _cluster_pb2.DescribeMovesRequest
    advance_moves: ControllerRequest.AdvanceMoves
    alter_group_configs: ControllerRequest.AlterConfigs
    create_acls: ControllerRequest.CreateAcls
    delete_acls: ControllerRequest.DeleteAcls
    alter_user_credentials: ControllerRequest.AlterUserCredentials
    record_data_protection: ControllerRequest.RecordDataProtection
    add_voter: ControllerRequest.ChangeVoter
    remove_voter: ControllerRequest.ChangeVoter
    register_schema: ControllerRequest.RegisterSchema
    delete_schema_versions: ControllerRequest.DeleteSchemaVersions
    configure_registry: ControllerRequest.ConfigureRegistry
    reserve_schema_ids: ControllerRequest.ReserveSchemaIds
    catch_up: ControllerRequest.CatchUp
    change_archive: ControllerRequest.ChangeArchive
    advance_archive_start: ControllerRequest.AdvanceArchiveStart
    renew_archive_claim: ControllerRequest.RenewArchiveClaim
    record_deletions: ControllerRequest.RecordDeletions
    set_demotion: ControllerRequest.SetDemotion
    record_server_plan: _cluster_pb2.RecordServerPlanRequest
    record_erasure: ControllerRequest.RecordErasure
    report_copy: ControllerRequest.ReportCopy
    forget_copies: ControllerRequest.ForgetCopies
    def __init__(self, timeout_ms: _Optional[int] = ..., sender_id: _Optional[int] = ..., create_topics: _Optional[_Union[ControllerRequest.CreateTopics, _Mapping]] = ..., delete_topics: _Optional[_Union[ControllerRequest.DeleteTopics, _Mapping]] = ..., create_partitions: _Optional[_Union[ControllerRequest.CreatePartitions, _Mapping]] = ..., alter_topic_configs: _Optional[_Union[ControllerRequest.AlterConfigs, _Mapping]] = ..., alter_broker_configs: _Optional[_Union[ControllerRequest.AlterConfigs, _Mapping]] = ..., register_broker: _Optional[_Union[ControllerRequest.RegisterBroker, _Mapping]] = ..., fence_broker: _Optional[_Union[ControllerRequest.BrokerLife, _Mapping]] = ..., unfence_broker: _Optional[_Union[ControllerRequest.BrokerLife, _Mapping]] = ..., begin_shutdown: _Optional[_Union[ControllerRequest.BrokerLife, _Mapping]] = ..., unregister_broker: _Optional[_Union[ControllerRequest.UnregisterBroker, _Mapping]] = ..., allocate_producer_ids: _Optional[_Union[ControllerRequest.BrokerLife, _Mapping]] = ..., set_feature_level: _Optional[_Union[ControllerRequest.SetFeatureLevel, _Mapping]] = ..., alter_partitions: _Optional[_Union[ControllerRequest.AlterPartitions, _Mapping]] = ..., reassign: _Optional[_Union[ControllerRequest.Reassign, _Mapping]] = ..., elect_leaders: _Optional[_Union[ControllerRequest.ElectLeaders, _Mapping]] = ..., set_draining: _Optional[_Union[ControllerRequest.SetDraining, _Mapping]] = ..., readmit_voter: _Optional[_Union[ControllerRequest.ReadmitVoter, _Mapping]] = ..., establish_cluster: _Optional[_Union[ControllerRequest.EstablishCluster, _Mapping]] = ..., alter_client_quotas: _Optional[_Union[ControllerRequest.AlterClientQuotas, _Mapping]] = ..., report_logs: _Optional[_Union[ControllerRequest.ReportLogs, _Mapping]] = ..., list_reported_logs: _Optional[_Union[ControllerRequest.ListReportedLogs, _Mapping]] = ..., start_moves: _Optional[_Union[_cluster_pb2.StartMovesRequest, _Mapping]] = ..., cancel_moves: _Optional[_Union[_cluster_pb2.CancelMovesRequest, _Mapping]] = ..., describe_moves: _Optional[_Union[_cluster_pb2.DescribeMovesRequest, _Mapping]] = ..., advance_moves: _Optional[_Union[ControllerRequest.AdvanceMoves, _Mapping]] = ..., alter_group_configs: _Optional[_Union[ControllerRequest.AlterConfigs, _Mapping]] = ..., create_acls: _Optional[_Union[ControllerRequest.CreateAcls, _Mapping]] = ..., delete_acls: _Optional[_Union[ControllerRequest.DeleteAcls, _Mapping]] = ..., alter_user_credentials: _Optional[_Union[ControllerRequest.AlterUserCredentials, _Mapping]] = ..., record_data_protection: _Optional[_Union[ControllerRequest.RecordDataProtection, _Mapping]] = ..., add_voter: _Optional[_Union[ControllerRequest.ChangeVoter, _Mapping]] = ..., remove_voter: _Optional[_Union[ControllerRequest.ChangeVoter, _Mapping]] = ..., register_schema: _Optional[_Union[ControllerRequest.RegisterSchema, _Mapping]] = ..., delete_schema_versions: _Optional[_Union[ControllerRequest.DeleteSchemaVersions, _Mapping]] = ..., configure_registry: _Optional[_Union[ControllerRequest.ConfigureRegistry, _Mapping]] = ..., reserve_schema_ids: _Optional[_Union[ControllerRequest.ReserveSchemaIds, _Mapping]] = ..., catch_up: _Optional[_Union[ControllerRequest.CatchUp, _Mapping]] = ..., change_archive: _Optional[_Union[ControllerRequest.ChangeArchive, _Mapping]] = ..., advance_archive_start: _Optional[_Union[ControllerRequest.AdvanceArchiveStart, _Mapping]] = ..., renew_archive_claim: _Optional[_Union[ControllerRequest.RenewArchiveClaim, _Mapping]] = ..., record_deletions: _Optional[_Union[ControllerRequest.RecordDeletions, _Mapping]] = ..., set_demotion: _Optional[_Union[ControllerRequest.SetDemotion, _Mapping]] = ..., record_server_plan: _Optional[_Union[_cluster_pb2.RecordServerPlanRequest, _Mapping]] = ..., record_erasure: _Optional[_Union[ControllerRequest.RecordErasure, _Mapping]] = ..., report_copy: _Optional[_Union[ControllerRequest.ReportCopy, _Mapping]] = ..., forget_copies: _Optional[_Union[ControllerRequest.ForgetCopies, _Mapping]] = ...) -> None: ...

class QuotaEntity(_message.Message):
    __slots__ = ("user", "client_id", "ip", "topic_prefix")
    USER_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    IP_FIELD_NUMBER: _ClassVar[int]
    TOPIC_PREFIX_FIELD_NUMBER: _ClassVar[int]
    user: str
    client_id: str
    ip: str
    topic_prefix: str
    def __init__(self, user: _Optional[str] = ..., client_id: _Optional[str] = ..., ip: _Optional[str] = ..., topic_prefix: _Optional[str] = ...) -> None: ...

class ControllerResponse(_message.Message):
    __slots__ = ("metadata_offset", "results", "broker_epoch", "first_producer_id", "producer_id_count", "partitions_led", "cluster_id", "error", "controller_id", "logs", "registry", "moves")
    class RegistryResult(_message.Message):
        __slots__ = ("schema_id", "versions", "is_stale", "error_code", "message")
        SCHEMA_ID_FIELD_NUMBER: _ClassVar[int]
        VERSIONS_FIELD_NUMBER: _ClassVar[int]
        IS_STALE_FIELD_NUMBER: _ClassVar[int]
        ERROR_CODE_FIELD_NUMBER: _ClassVar[int]
        MESSAGE_FIELD_NUMBER: _ClassVar[int]
        schema_id: int
        versions: _containers.RepeatedScalarFieldContainer[int]
        is_stale: bool
        error_code: int
        message: str
        def __init__(self, schema_id: _Optional[int] = ..., versions: _Optional[_Iterable[int]] = ..., is_stale: _Optional[bool] = ..., error_code: _Optional[int] = ..., message: _Optional[str] = ...) -> None: ...
    class ReportedLog(_message.Message):
        __slots__ = ("topic", "partition", "broker_id", "end_offset", "high_watermark", "condition")
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        BROKER_ID_FIELD_NUMBER: _ClassVar[int]
        END_OFFSET_FIELD_NUMBER: _ClassVar[int]
        HIGH_WATERMARK_FIELD_NUMBER: _ClassVar[int]
        CONDITION_FIELD_NUMBER: _ClassVar[int]
        topic: str
        partition: int
        broker_id: int
        end_offset: int
        high_watermark: int
        condition: int
        def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., broker_id: _Optional[int] = ..., end_offset: _Optional[int] = ..., high_watermark: _Optional[int] = ..., condition: _Optional[int] = ...) -> None: ...
    class Result(_message.Message):
        __slots__ = ("name", "error", "topic_id", "partitions", "replication_factor", "configs", "partition", "entity", "acls")
        class ConfigsEntry(_message.Message):
            __slots__ = ("key", "value")
            KEY_FIELD_NUMBER: _ClassVar[int]
            VALUE_FIELD_NUMBER: _ClassVar[int]
            key: str
            value: str
            def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
        NAME_FIELD_NUMBER: _ClassVar[int]
        ERROR_FIELD_NUMBER: _ClassVar[int]
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        PARTITIONS_FIELD_NUMBER: _ClassVar[int]
        REPLICATION_FACTOR_FIELD_NUMBER: _ClassVar[int]
        CONFIGS_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        ENTITY_FIELD_NUMBER: _ClassVar[int]
        ACLS_FIELD_NUMBER: _ClassVar[int]
        name: str
        error: _types_pb2.Error
        topic_id: bytes
        partitions: int
        replication_factor: int
        configs: _containers.ScalarMap[str, str]
        partition: int
        entity: QuotaEntity
        acls: _containers.RepeatedCompositeFieldContainer[_types_pb2.Acl]
        def __init__(self, name: _Optional[str] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ..., topic_id: _Optional[bytes] = ..., partitions: _Optional[int] = ..., replication_factor: _Optional[int] = ..., configs: _Optional[_Mapping[str, str]] = ..., partition: _Optional[int] = ..., entity: _Optional[_Union[QuotaEntity, _Mapping]] = ..., acls: _Optional[_Iterable[_Union[_types_pb2.Acl, _Mapping]]] = ...) -> None: ...
    METADATA_OFFSET_FIELD_NUMBER: _ClassVar[int]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    FIRST_PRODUCER_ID_FIELD_NUMBER: _ClassVar[int]
    PRODUCER_ID_COUNT_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_LED_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    CONTROLLER_ID_FIELD_NUMBER: _ClassVar[int]
    LOGS_FIELD_NUMBER: _ClassVar[int]
    REGISTRY_FIELD_NUMBER: _ClassVar[int]
    MOVES_FIELD_NUMBER: _ClassVar[int]
    metadata_offset: int
    results: _containers.RepeatedCompositeFieldContainer[ControllerResponse.Result]
    broker_epoch: int
    first_producer_id: int
    producer_id_count: int
    partitions_led: int
    cluster_id: str
    error: _types_pb2.Error
    controller_id: int
    logs: _containers.RepeatedCompositeFieldContainer[ControllerResponse.ReportedLog]
    registry: ControllerResponse.RegistryResult
    moves: _cluster_pb2.DescribeMovesResponse
    def __init__(self, metadata_offset: _Optional[int] = ..., results: _Optional[_Iterable[_Union[ControllerResponse.Result, _Mapping]]] = ..., broker_epoch: _Optional[int] = ..., first_producer_id: _Optional[int] = ..., producer_id_count: _Optional[int] = ..., partitions_led: _Optional[int] = ..., cluster_id: _Optional[str] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ..., controller_id: _Optional[int] = ..., logs: _Optional[_Iterable[_Union[ControllerResponse.ReportedLog, _Mapping]]] = ..., registry: _Optional[_Union[ControllerResponse.RegistryResult, _Mapping]] = ..., moves: _Optional[_Union[_cluster_pb2.DescribeMovesResponse, _Mapping]] = ...) -> None: ...
