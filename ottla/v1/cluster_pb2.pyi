from ottla.v1 import topics_pb2 as _topics_pb2
from ottla.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Broker(_message.Message):
    __slots__ = ("id", "host", "port", "rack", "fenced", "shutting_down", "draining", "version", "certificate_ends_at_ms", "schema_registry_url", "demotion")
    ID_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    RACK_FIELD_NUMBER: _ClassVar[int]
    FENCED_FIELD_NUMBER: _ClassVar[int]
    SHUTTING_DOWN_FIELD_NUMBER: _ClassVar[int]
    DRAINING_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    CERTIFICATE_ENDS_AT_MS_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_REGISTRY_URL_FIELD_NUMBER: _ClassVar[int]
    DEMOTION_FIELD_NUMBER: _ClassVar[int]
    id: int
    host: str
    port: int
    rack: str
    fenced: bool
    shutting_down: bool
    draining: bool
    version: str
    certificate_ends_at_ms: int
    schema_registry_url: str
    demotion: Demotion
    def __init__(self, id: _Optional[int] = ..., host: _Optional[str] = ..., port: _Optional[int] = ..., rack: _Optional[str] = ..., fenced: _Optional[bool] = ..., shutting_down: _Optional[bool] = ..., draining: _Optional[bool] = ..., version: _Optional[str] = ..., certificate_ends_at_ms: _Optional[int] = ..., schema_registry_url: _Optional[str] = ..., demotion: _Optional[_Union[Demotion, _Mapping]] = ...) -> None: ...

class Demotion(_message.Message):
    __slots__ = ("cause", "reason", "since_ms", "probation_ms")
    class Cause(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        UNSPECIFIED: _ClassVar[Demotion.Cause]
        OPERATOR: _ClassVar[Demotion.Cause]
        DISK: _ClassVar[Demotion.Cause]
        LINK: _ClassVar[Demotion.Cause]
        PROCESSOR: _ClassVar[Demotion.Cause]
        CLOCK: _ClassVar[Demotion.Cause]
    UNSPECIFIED: Demotion.Cause
    OPERATOR: Demotion.Cause
    DISK: Demotion.Cause
    LINK: Demotion.Cause
    PROCESSOR: Demotion.Cause
    CLOCK: Demotion.Cause
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    SINCE_MS_FIELD_NUMBER: _ClassVar[int]
    PROBATION_MS_FIELD_NUMBER: _ClassVar[int]
    cause: Demotion.Cause
    reason: str
    since_ms: int
    probation_ms: int
    def __init__(self, cause: _Optional[_Union[Demotion.Cause, str]] = ..., reason: _Optional[str] = ..., since_ms: _Optional[int] = ..., probation_ms: _Optional[int] = ...) -> None: ...

class GetMetadataRequest(_message.Message):
    __slots__ = ("topics", "allow_auto_creation")
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    ALLOW_AUTO_CREATION_FIELD_NUMBER: _ClassVar[int]
    topics: _containers.RepeatedScalarFieldContainer[str]
    allow_auto_creation: bool
    def __init__(self, topics: _Optional[_Iterable[str]] = ..., allow_auto_creation: _Optional[bool] = ...) -> None: ...

class GetMetadataResponse(_message.Message):
    __slots__ = ("cluster_id", "controller_id", "brokers", "topics", "metadata_offset", "now_ms", "has_controller")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    CONTROLLER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKERS_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    METADATA_OFFSET_FIELD_NUMBER: _ClassVar[int]
    NOW_MS_FIELD_NUMBER: _ClassVar[int]
    HAS_CONTROLLER_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    controller_id: int
    brokers: _containers.RepeatedCompositeFieldContainer[Broker]
    topics: _containers.RepeatedCompositeFieldContainer[_topics_pb2.DescribeTopicsResponse.Topic]
    metadata_offset: int
    now_ms: int
    has_controller: bool
    def __init__(self, cluster_id: _Optional[str] = ..., controller_id: _Optional[int] = ..., brokers: _Optional[_Iterable[_Union[Broker, _Mapping]]] = ..., topics: _Optional[_Iterable[_Union[_topics_pb2.DescribeTopicsResponse.Topic, _Mapping]]] = ..., metadata_offset: _Optional[int] = ..., now_ms: _Optional[int] = ..., has_controller: _Optional[bool] = ...) -> None: ...

class DescribeClusterRequest(_message.Message):
    __slots__ = ("only_cluster_id", "without_counts")
    ONLY_CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    WITHOUT_COUNTS_FIELD_NUMBER: _ClassVar[int]
    only_cluster_id: bool
    without_counts: bool
    def __init__(self, only_cluster_id: _Optional[bool] = ..., without_counts: _Optional[bool] = ...) -> None: ...

class DescribeClusterResponse(_message.Message):
    __slots__ = ("cluster_id", "controller_id", "brokers", "topics", "partitions", "under_replicated_partitions", "offline_partitions", "metadata_offset", "metadata_level", "latest_metadata_level", "now_ms", "has_controller", "server_plan")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    CONTROLLER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKERS_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    UNDER_REPLICATED_PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    OFFLINE_PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    METADATA_OFFSET_FIELD_NUMBER: _ClassVar[int]
    METADATA_LEVEL_FIELD_NUMBER: _ClassVar[int]
    LATEST_METADATA_LEVEL_FIELD_NUMBER: _ClassVar[int]
    NOW_MS_FIELD_NUMBER: _ClassVar[int]
    HAS_CONTROLLER_FIELD_NUMBER: _ClassVar[int]
    SERVER_PLAN_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    controller_id: int
    brokers: _containers.RepeatedCompositeFieldContainer[Broker]
    topics: int
    partitions: int
    under_replicated_partitions: int
    offline_partitions: int
    metadata_offset: int
    metadata_level: int
    latest_metadata_level: int
    now_ms: int
    has_controller: bool
    server_plan: ServerPlan
    def __init__(self, cluster_id: _Optional[str] = ..., controller_id: _Optional[int] = ..., brokers: _Optional[_Iterable[_Union[Broker, _Mapping]]] = ..., topics: _Optional[int] = ..., partitions: _Optional[int] = ..., under_replicated_partitions: _Optional[int] = ..., offline_partitions: _Optional[int] = ..., metadata_offset: _Optional[int] = ..., metadata_level: _Optional[int] = ..., latest_metadata_level: _Optional[int] = ..., now_ms: _Optional[int] = ..., has_controller: _Optional[bool] = ..., server_plan: _Optional[_Union[ServerPlan, _Mapping]] = ...) -> None: ...

class DescribeBrokerRequest(_message.Message):
    __slots__ = ("without_partitions", "with_history")
    WITHOUT_PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    WITH_HISTORY_FIELD_NUMBER: _ClassVar[int]
    without_partitions: bool
    with_history: bool
    def __init__(self, without_partitions: _Optional[bool] = ..., with_history: _Optional[bool] = ...) -> None: ...

class DescribeBrokerResponse(_message.Message):
    __slots__ = ("id", "version", "started_at_ms", "log_directories", "produced_bytes", "fetched_bytes", "machine", "kafka_listeners", "history", "load", "archive_description_error", "confirmation", "delays", "producers", "coordinator_memory_ratio", "link_failures")
    class History(_message.Message):
        __slots__ = ("age_ms", "produced_bytes", "fetched_bytes")
        AGE_MS_FIELD_NUMBER: _ClassVar[int]
        PRODUCED_BYTES_FIELD_NUMBER: _ClassVar[int]
        FETCHED_BYTES_FIELD_NUMBER: _ClassVar[int]
        age_ms: _containers.RepeatedScalarFieldContainer[int]
        produced_bytes: _containers.RepeatedScalarFieldContainer[int]
        fetched_bytes: _containers.RepeatedScalarFieldContainer[int]
        def __init__(self, age_ms: _Optional[_Iterable[int]] = ..., produced_bytes: _Optional[_Iterable[int]] = ..., fetched_bytes: _Optional[_Iterable[int]] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    STARTED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    LOG_DIRECTORIES_FIELD_NUMBER: _ClassVar[int]
    PRODUCED_BYTES_FIELD_NUMBER: _ClassVar[int]
    FETCHED_BYTES_FIELD_NUMBER: _ClassVar[int]
    MACHINE_FIELD_NUMBER: _ClassVar[int]
    KAFKA_LISTENERS_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    LOAD_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_DESCRIPTION_ERROR_FIELD_NUMBER: _ClassVar[int]
    CONFIRMATION_FIELD_NUMBER: _ClassVar[int]
    DELAYS_FIELD_NUMBER: _ClassVar[int]
    PRODUCERS_FIELD_NUMBER: _ClassVar[int]
    COORDINATOR_MEMORY_RATIO_FIELD_NUMBER: _ClassVar[int]
    LINK_FAILURES_FIELD_NUMBER: _ClassVar[int]
    id: int
    version: str
    started_at_ms: int
    log_directories: _containers.RepeatedCompositeFieldContainer[LogDirectory]
    produced_bytes: int
    fetched_bytes: int
    machine: Machine
    kafka_listeners: _containers.RepeatedCompositeFieldContainer[KafkaListener]
    history: DescribeBrokerResponse.History
    load: BrokerLoad
    archive_description_error: str
    confirmation: Confirmation
    delays: Delays
    producers: ProducerMemory
    coordinator_memory_ratio: float
    link_failures: _containers.RepeatedCompositeFieldContainer[LinkFailure]
    def __init__(self, id: _Optional[int] = ..., version: _Optional[str] = ..., started_at_ms: _Optional[int] = ..., log_directories: _Optional[_Iterable[_Union[LogDirectory, _Mapping]]] = ..., produced_bytes: _Optional[int] = ..., fetched_bytes: _Optional[int] = ..., machine: _Optional[_Union[Machine, _Mapping]] = ..., kafka_listeners: _Optional[_Iterable[_Union[KafkaListener, _Mapping]]] = ..., history: _Optional[_Union[DescribeBrokerResponse.History, _Mapping]] = ..., load: _Optional[_Union[BrokerLoad, _Mapping]] = ..., archive_description_error: _Optional[str] = ..., confirmation: _Optional[_Union[Confirmation, _Mapping]] = ..., delays: _Optional[_Union[Delays, _Mapping]] = ..., producers: _Optional[_Union[ProducerMemory, _Mapping]] = ..., coordinator_memory_ratio: _Optional[float] = ..., link_failures: _Optional[_Iterable[_Union[LinkFailure, _Mapping]]] = ...) -> None: ...

class LinkFailure(_message.Message):
    __slots__ = ("leader_id", "reason", "stops_replication")
    LEADER_ID_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    STOPS_REPLICATION_FIELD_NUMBER: _ClassVar[int]
    leader_id: int
    reason: str
    stops_replication: bool
    def __init__(self, leader_id: _Optional[int] = ..., reason: _Optional[str] = ..., stops_replication: _Optional[bool] = ...) -> None: ...

class ProducerMemory(_message.Message):
    __slots__ = ("states", "states_max", "evicted", "idle_ms", "creators")
    class ProducerCreator(_message.Message):
        __slots__ = ("principal", "client_id", "host", "states")
        PRINCIPAL_FIELD_NUMBER: _ClassVar[int]
        CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
        HOST_FIELD_NUMBER: _ClassVar[int]
        STATES_FIELD_NUMBER: _ClassVar[int]
        principal: str
        client_id: str
        host: str
        states: int
        def __init__(self, principal: _Optional[str] = ..., client_id: _Optional[str] = ..., host: _Optional[str] = ..., states: _Optional[int] = ...) -> None: ...
    STATES_FIELD_NUMBER: _ClassVar[int]
    STATES_MAX_FIELD_NUMBER: _ClassVar[int]
    EVICTED_FIELD_NUMBER: _ClassVar[int]
    IDLE_MS_FIELD_NUMBER: _ClassVar[int]
    CREATORS_FIELD_NUMBER: _ClassVar[int]
    states: int
    states_max: int
    evicted: int
    idle_ms: int
    creators: _containers.RepeatedCompositeFieldContainer[ProducerMemory.ProducerCreator]
    def __init__(self, states: _Optional[int] = ..., states_max: _Optional[int] = ..., evicted: _Optional[int] = ..., idle_ms: _Optional[int] = ..., creators: _Optional[_Iterable[_Union[ProducerMemory.ProducerCreator, _Mapping]]] = ...) -> None: ...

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

class Confirmation(_message.Message):
    __slots__ = ("is_confirmed", "clock_ahead_ms", "jumped_by_ms", "postponed_ms", "replaced_settings")
    class ReplacedSettingsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    IS_CONFIRMED_FIELD_NUMBER: _ClassVar[int]
    CLOCK_AHEAD_MS_FIELD_NUMBER: _ClassVar[int]
    JUMPED_BY_MS_FIELD_NUMBER: _ClassVar[int]
    POSTPONED_MS_FIELD_NUMBER: _ClassVar[int]
    REPLACED_SETTINGS_FIELD_NUMBER: _ClassVar[int]
    is_confirmed: bool
    clock_ahead_ms: int
    jumped_by_ms: int
    postponed_ms: int
    replaced_settings: _containers.ScalarMap[str, str]
    def __init__(self, is_confirmed: _Optional[bool] = ..., clock_ahead_ms: _Optional[int] = ..., jumped_by_ms: _Optional[int] = ..., postponed_ms: _Optional[int] = ..., replaced_settings: _Optional[_Mapping[str, str]] = ...) -> None: ...

class BrokerLoad(_message.Message):
    __slots__ = ("busy_share", "cpu_wait_share", "bulk_share", "live_wait_ms", "clients", "round_share")
    class ClientCost(_message.Message):
        __slots__ = ("principal", "client_id", "host", "hosts", "share")
        PRINCIPAL_FIELD_NUMBER: _ClassVar[int]
        CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
        HOST_FIELD_NUMBER: _ClassVar[int]
        HOSTS_FIELD_NUMBER: _ClassVar[int]
        SHARE_FIELD_NUMBER: _ClassVar[int]
        principal: str
        client_id: str
        host: str
        hosts: int
        share: float
        def __init__(self, principal: _Optional[str] = ..., client_id: _Optional[str] = ..., host: _Optional[str] = ..., hosts: _Optional[int] = ..., share: _Optional[float] = ...) -> None: ...
    BUSY_SHARE_FIELD_NUMBER: _ClassVar[int]
    CPU_WAIT_SHARE_FIELD_NUMBER: _ClassVar[int]
    BULK_SHARE_FIELD_NUMBER: _ClassVar[int]
    LIVE_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    CLIENTS_FIELD_NUMBER: _ClassVar[int]
    ROUND_SHARE_FIELD_NUMBER: _ClassVar[int]
    busy_share: float
    cpu_wait_share: float
    bulk_share: float
    live_wait_ms: float
    clients: _containers.RepeatedCompositeFieldContainer[BrokerLoad.ClientCost]
    round_share: float
    def __init__(self, busy_share: _Optional[float] = ..., cpu_wait_share: _Optional[float] = ..., bulk_share: _Optional[float] = ..., live_wait_ms: _Optional[float] = ..., clients: _Optional[_Iterable[_Union[BrokerLoad.ClientCost, _Mapping]]] = ..., round_share: _Optional[float] = ...) -> None: ...

class Machine(_message.Message):
    __slots__ = ("now_ms", "machine_id", "open_files", "open_files_max", "memory_bytes", "available_memory_bytes", "swap_bytes", "used_swap_bytes", "disk", "file_system", "disk_growth_bytes_per_hour", "disk_reserved_bytes", "disk_inodes", "free_disk_inodes", "is_interpreted")
    NOW_MS_FIELD_NUMBER: _ClassVar[int]
    MACHINE_ID_FIELD_NUMBER: _ClassVar[int]
    OPEN_FILES_FIELD_NUMBER: _ClassVar[int]
    OPEN_FILES_MAX_FIELD_NUMBER: _ClassVar[int]
    MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    AVAILABLE_MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    SWAP_BYTES_FIELD_NUMBER: _ClassVar[int]
    USED_SWAP_BYTES_FIELD_NUMBER: _ClassVar[int]
    DISK_FIELD_NUMBER: _ClassVar[int]
    FILE_SYSTEM_FIELD_NUMBER: _ClassVar[int]
    DISK_GROWTH_BYTES_PER_HOUR_FIELD_NUMBER: _ClassVar[int]
    DISK_RESERVED_BYTES_FIELD_NUMBER: _ClassVar[int]
    DISK_INODES_FIELD_NUMBER: _ClassVar[int]
    FREE_DISK_INODES_FIELD_NUMBER: _ClassVar[int]
    IS_INTERPRETED_FIELD_NUMBER: _ClassVar[int]
    now_ms: int
    machine_id: str
    open_files: int
    open_files_max: int
    memory_bytes: int
    available_memory_bytes: int
    swap_bytes: int
    used_swap_bytes: int
    disk: str
    file_system: str
    disk_growth_bytes_per_hour: int
    disk_reserved_bytes: int
    disk_inodes: int
    free_disk_inodes: int
    is_interpreted: bool
    def __init__(self, now_ms: _Optional[int] = ..., machine_id: _Optional[str] = ..., open_files: _Optional[int] = ..., open_files_max: _Optional[int] = ..., memory_bytes: _Optional[int] = ..., available_memory_bytes: _Optional[int] = ..., swap_bytes: _Optional[int] = ..., used_swap_bytes: _Optional[int] = ..., disk: _Optional[str] = ..., file_system: _Optional[str] = ..., disk_growth_bytes_per_hour: _Optional[int] = ..., disk_reserved_bytes: _Optional[int] = ..., disk_inodes: _Optional[int] = ..., free_disk_inodes: _Optional[int] = ..., is_interpreted: _Optional[bool] = ...) -> None: ...

class KafkaListener(_message.Message):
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

class LogDirectory(_message.Message):
    __slots__ = ("path", "error", "total_bytes", "usable_bytes", "partitions", "full", "kept_truncations", "stalled", "contents", "stray_directories", "damaged_files", "latest_damage", "damaged_partitions")
    PATH_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    TOTAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    USABLE_BYTES_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    FULL_FIELD_NUMBER: _ClassVar[int]
    KEPT_TRUNCATIONS_FIELD_NUMBER: _ClassVar[int]
    STALLED_FIELD_NUMBER: _ClassVar[int]
    CONTENTS_FIELD_NUMBER: _ClassVar[int]
    STRAY_DIRECTORIES_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_FILES_FIELD_NUMBER: _ClassVar[int]
    LATEST_DAMAGE_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    path: str
    error: _types_pb2.Error
    total_bytes: int
    usable_bytes: int
    partitions: _containers.RepeatedCompositeFieldContainer[HostedPartition]
    full: bool
    kept_truncations: _containers.RepeatedCompositeFieldContainer[KeptTruncation]
    stalled: bool
    contents: DirectoryContents
    stray_directories: _containers.RepeatedScalarFieldContainer[str]
    damaged_files: int
    latest_damage: str
    damaged_partitions: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, path: _Optional[str] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ..., total_bytes: _Optional[int] = ..., usable_bytes: _Optional[int] = ..., partitions: _Optional[_Iterable[_Union[HostedPartition, _Mapping]]] = ..., full: _Optional[bool] = ..., kept_truncations: _Optional[_Iterable[_Union[KeptTruncation, _Mapping]]] = ..., stalled: _Optional[bool] = ..., contents: _Optional[_Union[DirectoryContents, _Mapping]] = ..., stray_directories: _Optional[_Iterable[str]] = ..., damaged_files: _Optional[int] = ..., latest_damage: _Optional[str] = ..., damaged_partitions: _Optional[_Iterable[str]] = ...) -> None: ...

class DirectoryContents(_message.Message):
    __slots__ = ("live_bytes", "deleted_bytes", "kept_bytes", "archive_cache_bytes", "files")
    LIVE_BYTES_FIELD_NUMBER: _ClassVar[int]
    DELETED_BYTES_FIELD_NUMBER: _ClassVar[int]
    KEPT_BYTES_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_CACHE_BYTES_FIELD_NUMBER: _ClassVar[int]
    FILES_FIELD_NUMBER: _ClassVar[int]
    live_bytes: int
    deleted_bytes: int
    kept_bytes: int
    archive_cache_bytes: int
    files: int
    def __init__(self, live_bytes: _Optional[int] = ..., deleted_bytes: _Optional[int] = ..., kept_bytes: _Optional[int] = ..., archive_cache_bytes: _Optional[int] = ..., files: _Optional[int] = ...) -> None: ...

class KeptTruncation(_message.Message):
    __slots__ = ("path", "partition", "first_offset", "size_bytes")
    PATH_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    FIRST_OFFSET_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    path: str
    partition: str
    first_offset: int
    size_bytes: int
    def __init__(self, path: _Optional[str] = ..., partition: _Optional[str] = ..., first_offset: _Optional[int] = ..., size_bytes: _Optional[int] = ...) -> None: ...

class HostedPartition(_message.Message):
    __slots__ = ("topic", "partition", "size_bytes", "segments", "log_start_offset", "log_end_offset", "durable_end_offset", "high_watermark", "compaction", "archive", "key_index", "size_limit", "mirror")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    SEGMENTS_FIELD_NUMBER: _ClassVar[int]
    LOG_START_OFFSET_FIELD_NUMBER: _ClassVar[int]
    LOG_END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    DURABLE_END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    HIGH_WATERMARK_FIELD_NUMBER: _ClassVar[int]
    COMPACTION_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_FIELD_NUMBER: _ClassVar[int]
    KEY_INDEX_FIELD_NUMBER: _ClassVar[int]
    SIZE_LIMIT_FIELD_NUMBER: _ClassVar[int]
    MIRROR_FIELD_NUMBER: _ClassVar[int]
    topic: str
    partition: int
    size_bytes: int
    segments: int
    log_start_offset: int
    log_end_offset: int
    durable_end_offset: int
    high_watermark: int
    compaction: CompactionProgress
    archive: _topics_pb2.ArchiveStatus
    key_index: KeyIndexStatus
    size_limit: _topics_pb2.SizeLimitStatus
    mirror: _topics_pb2.MirrorStatus
    def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., size_bytes: _Optional[int] = ..., segments: _Optional[int] = ..., log_start_offset: _Optional[int] = ..., log_end_offset: _Optional[int] = ..., durable_end_offset: _Optional[int] = ..., high_watermark: _Optional[int] = ..., compaction: _Optional[_Union[CompactionProgress, _Mapping]] = ..., archive: _Optional[_Union[_topics_pb2.ArchiveStatus, _Mapping]] = ..., key_index: _Optional[_Union[KeyIndexStatus, _Mapping]] = ..., size_limit: _Optional[_Union[_topics_pb2.SizeLimitStatus, _Mapping]] = ..., mirror: _Optional[_Union[_topics_pb2.MirrorStatus, _Mapping]] = ...) -> None: ...

class KeyIndexStatus(_message.Message):
    __slots__ = ("checkpoint_offset", "end_offset", "size_bytes", "failure")
    CHECKPOINT_OFFSET_FIELD_NUMBER: _ClassVar[int]
    END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    checkpoint_offset: int
    end_offset: int
    size_bytes: int
    failure: str
    def __init__(self, checkpoint_offset: _Optional[int] = ..., end_offset: _Optional[int] = ..., size_bytes: _Optional[int] = ..., failure: _Optional[str] = ...) -> None: ...

class CompactionProgress(_message.Message):
    __slots__ = ("clean_bytes", "cleanable_bytes", "finished_at_ms")
    CLEAN_BYTES_FIELD_NUMBER: _ClassVar[int]
    CLEANABLE_BYTES_FIELD_NUMBER: _ClassVar[int]
    FINISHED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    clean_bytes: int
    cleanable_bytes: int
    finished_at_ms: int
    def __init__(self, clean_bytes: _Optional[int] = ..., cleanable_bytes: _Optional[int] = ..., finished_at_ms: _Optional[int] = ...) -> None: ...

class ListLogEventsRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListLogEventsResponse(_message.Message):
    __slots__ = ("broker_id", "events")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    events: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, broker_id: _Optional[int] = ..., events: _Optional[_Iterable[str]] = ...) -> None: ...

class ListRecentChangesRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListRecentChangesResponse(_message.Message):
    __slots__ = ("changes",)
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        UNSPECIFIED: _ClassVar[ListRecentChangesResponse.Kind]
        CONTROLLER_ELECTED: _ClassVar[ListRecentChangesResponse.Kind]
        BROKER_CAME: _ClassVar[ListRecentChangesResponse.Kind]
        BROKER_WENT: _ClassVar[ListRecentChangesResponse.Kind]
        BROKER_FORGOTTEN: _ClassVar[ListRecentChangesResponse.Kind]
        TOPICS_CREATED: _ClassVar[ListRecentChangesResponse.Kind]
        TOPICS_DELETED: _ClassVar[ListRecentChangesResponse.Kind]
        LEADERS_ELECTED: _ClassVar[ListRecentChangesResponse.Kind]
        LEADERS_LOST: _ClassVar[ListRecentChangesResponse.Kind]
        REPLICAS_LOST: _ClassVar[ListRecentChangesResponse.Kind]
        REPLICAS_RESTORED: _ClassVar[ListRecentChangesResponse.Kind]
        TOPIC_CONFIG: _ClassVar[ListRecentChangesResponse.Kind]
        BROKER_CONFIG: _ClassVar[ListRecentChangesResponse.Kind]
        BROKER_DEMOTED: _ClassVar[ListRecentChangesResponse.Kind]
        BROKER_REINSTATED: _ClassVar[ListRecentChangesResponse.Kind]
    UNSPECIFIED: ListRecentChangesResponse.Kind
    CONTROLLER_ELECTED: ListRecentChangesResponse.Kind
    BROKER_CAME: ListRecentChangesResponse.Kind
    BROKER_WENT: ListRecentChangesResponse.Kind
    BROKER_FORGOTTEN: ListRecentChangesResponse.Kind
    TOPICS_CREATED: ListRecentChangesResponse.Kind
    TOPICS_DELETED: ListRecentChangesResponse.Kind
    LEADERS_ELECTED: ListRecentChangesResponse.Kind
    LEADERS_LOST: ListRecentChangesResponse.Kind
    REPLICAS_LOST: ListRecentChangesResponse.Kind
    REPLICAS_RESTORED: ListRecentChangesResponse.Kind
    TOPIC_CONFIG: ListRecentChangesResponse.Kind
    BROKER_CONFIG: ListRecentChangesResponse.Kind
    BROKER_DEMOTED: ListRecentChangesResponse.Kind
    BROKER_REINSTATED: ListRecentChangesResponse.Kind
    class Topic(_message.Message):
        __slots__ = ("name", "partitions")
        NAME_FIELD_NUMBER: _ClassVar[int]
        PARTITIONS_FIELD_NUMBER: _ClassVar[int]
        name: str
        partitions: int
        def __init__(self, name: _Optional[str] = ..., partitions: _Optional[int] = ...) -> None: ...
    class Change(_message.Message):
        __slots__ = ("at_ms", "kind", "broker_id", "topics", "more_topics", "key", "value", "demotion")
        AT_MS_FIELD_NUMBER: _ClassVar[int]
        KIND_FIELD_NUMBER: _ClassVar[int]
        BROKER_ID_FIELD_NUMBER: _ClassVar[int]
        TOPICS_FIELD_NUMBER: _ClassVar[int]
        MORE_TOPICS_FIELD_NUMBER: _ClassVar[int]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        DEMOTION_FIELD_NUMBER: _ClassVar[int]
        at_ms: int
        kind: ListRecentChangesResponse.Kind
        broker_id: int
        topics: _containers.RepeatedCompositeFieldContainer[ListRecentChangesResponse.Topic]
        more_topics: int
        key: str
        value: str
        demotion: Demotion
        def __init__(self, at_ms: _Optional[int] = ..., kind: _Optional[_Union[ListRecentChangesResponse.Kind, str]] = ..., broker_id: _Optional[int] = ..., topics: _Optional[_Iterable[_Union[ListRecentChangesResponse.Topic, _Mapping]]] = ..., more_topics: _Optional[int] = ..., key: _Optional[str] = ..., value: _Optional[str] = ..., demotion: _Optional[_Union[Demotion, _Mapping]] = ...) -> None: ...
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    changes: _containers.RepeatedCompositeFieldContainer[ListRecentChangesResponse.Change]
    def __init__(self, changes: _Optional[_Iterable[_Union[ListRecentChangesResponse.Change, _Mapping]]] = ...) -> None: ...

class WatchMetadataRequest(_message.Message):
    __slots__ = ("topics",)
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    topics: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, topics: _Optional[_Iterable[str]] = ...) -> None: ...

class WatchMetadataResponse(_message.Message):
    __slots__ = ("metadata", "deleted_topics")
    METADATA_FIELD_NUMBER: _ClassVar[int]
    DELETED_TOPICS_FIELD_NUMBER: _ClassVar[int]
    metadata: GetMetadataResponse
    deleted_topics: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, metadata: _Optional[_Union[GetMetadataResponse, _Mapping]] = ..., deleted_topics: _Optional[_Iterable[str]] = ...) -> None: ...

class DescribeQuorumRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class DescribeQuorumResponse(_message.Message):
    __slots__ = ("leader_id", "term", "applied_index", "nodes")
    class Node(_message.Message):
        __slots__ = ("id", "voter", "connected", "wiped", "offered_directory_id", "metadata_offset")
        ID_FIELD_NUMBER: _ClassVar[int]
        VOTER_FIELD_NUMBER: _ClassVar[int]
        CONNECTED_FIELD_NUMBER: _ClassVar[int]
        WIPED_FIELD_NUMBER: _ClassVar[int]
        OFFERED_DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
        METADATA_OFFSET_FIELD_NUMBER: _ClassVar[int]
        id: int
        voter: bool
        connected: bool
        wiped: bool
        offered_directory_id: bytes
        metadata_offset: int
        def __init__(self, id: _Optional[int] = ..., voter: _Optional[bool] = ..., connected: _Optional[bool] = ..., wiped: _Optional[bool] = ..., offered_directory_id: _Optional[bytes] = ..., metadata_offset: _Optional[int] = ...) -> None: ...
    LEADER_ID_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    leader_id: int
    term: int
    applied_index: int
    nodes: _containers.RepeatedCompositeFieldContainer[DescribeQuorumResponse.Node]
    def __init__(self, leader_id: _Optional[int] = ..., term: _Optional[int] = ..., applied_index: _Optional[int] = ..., nodes: _Optional[_Iterable[_Union[DescribeQuorumResponse.Node, _Mapping]]] = ...) -> None: ...

class TopicPartitionName(_message.Message):
    __slots__ = ("topic", "partition")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    topic: str
    partition: int
    def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ...) -> None: ...

class ReassignRequest(_message.Message):
    __slots__ = ("partitions",)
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
    partitions: _containers.RepeatedCompositeFieldContainer[ReassignRequest.Partition]
    def __init__(self, partitions: _Optional[_Iterable[_Union[ReassignRequest.Partition, _Mapping]]] = ...) -> None: ...

class PlanRebalancingRequest(_message.Message):
    __slots__ = ("draining",)
    DRAINING_FIELD_NUMBER: _ClassVar[int]
    draining: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, draining: _Optional[_Iterable[int]] = ...) -> None: ...

class PlanRebalancingResponse(_message.Message):
    __slots__ = ("moves",)
    class Move(_message.Message):
        __slots__ = ("topic", "partition", "replicas_before", "replicas")
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        REPLICAS_BEFORE_FIELD_NUMBER: _ClassVar[int]
        REPLICAS_FIELD_NUMBER: _ClassVar[int]
        topic: str
        partition: int
        replicas_before: _containers.RepeatedScalarFieldContainer[int]
        replicas: _containers.RepeatedScalarFieldContainer[int]
        def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., replicas_before: _Optional[_Iterable[int]] = ..., replicas: _Optional[_Iterable[int]] = ...) -> None: ...
    MOVES_FIELD_NUMBER: _ClassVar[int]
    moves: _containers.RepeatedCompositeFieldContainer[PlanRebalancingResponse.Move]
    def __init__(self, moves: _Optional[_Iterable[_Union[PlanRebalancingResponse.Move, _Mapping]]] = ...) -> None: ...

class MoveGoal(_message.Message):
    __slots__ = ("kind", "brokers", "topic", "replication_factor", "at_once", "absent_brokers", "has_started")
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        UNSPECIFIED: _ClassVar[MoveGoal.Kind]
        REPLICATION_FACTOR: _ClassVar[MoveGoal.Kind]
        GROW: _ClassVar[MoveGoal.Kind]
        DRAIN: _ClassVar[MoveGoal.Kind]
        REBALANCE: _ClassVar[MoveGoal.Kind]
        FILL: _ClassVar[MoveGoal.Kind]
    UNSPECIFIED: MoveGoal.Kind
    REPLICATION_FACTOR: MoveGoal.Kind
    GROW: MoveGoal.Kind
    DRAIN: MoveGoal.Kind
    REBALANCE: MoveGoal.Kind
    FILL: MoveGoal.Kind
    KIND_FIELD_NUMBER: _ClassVar[int]
    BROKERS_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    REPLICATION_FACTOR_FIELD_NUMBER: _ClassVar[int]
    AT_ONCE_FIELD_NUMBER: _ClassVar[int]
    ABSENT_BROKERS_FIELD_NUMBER: _ClassVar[int]
    HAS_STARTED_FIELD_NUMBER: _ClassVar[int]
    kind: MoveGoal.Kind
    brokers: _containers.RepeatedScalarFieldContainer[int]
    topic: str
    replication_factor: int
    at_once: int
    absent_brokers: _containers.RepeatedScalarFieldContainer[int]
    has_started: bool
    def __init__(self, kind: _Optional[_Union[MoveGoal.Kind, str]] = ..., brokers: _Optional[_Iterable[int]] = ..., topic: _Optional[str] = ..., replication_factor: _Optional[int] = ..., at_once: _Optional[int] = ..., absent_brokers: _Optional[_Iterable[int]] = ..., has_started: _Optional[bool] = ...) -> None: ...

class StartMovesRequest(_message.Message):
    __slots__ = ("goal",)
    GOAL_FIELD_NUMBER: _ClassVar[int]
    goal: MoveGoal
    def __init__(self, goal: _Optional[_Union[MoveGoal, _Mapping]] = ...) -> None: ...

class StartMovesResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class DescribeMovesRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class DescribeMovesResponse(_message.Message):
    __slots__ = ("goals", "moves", "metadata_offset")
    class Goal(_message.Message):
        __slots__ = ("goal", "waiting_partitions", "problem")
        GOAL_FIELD_NUMBER: _ClassVar[int]
        WAITING_PARTITIONS_FIELD_NUMBER: _ClassVar[int]
        PROBLEM_FIELD_NUMBER: _ClassVar[int]
        goal: MoveGoal
        waiting_partitions: int
        problem: str
        def __init__(self, goal: _Optional[_Union[MoveGoal, _Mapping]] = ..., waiting_partitions: _Optional[int] = ..., problem: _Optional[str] = ...) -> None: ...
    class Move(_message.Message):
        __slots__ = ("topic", "partition", "replicas_before", "replicas", "copied_bytes", "total_bytes", "problem")
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        REPLICAS_BEFORE_FIELD_NUMBER: _ClassVar[int]
        REPLICAS_FIELD_NUMBER: _ClassVar[int]
        COPIED_BYTES_FIELD_NUMBER: _ClassVar[int]
        TOTAL_BYTES_FIELD_NUMBER: _ClassVar[int]
        PROBLEM_FIELD_NUMBER: _ClassVar[int]
        topic: str
        partition: int
        replicas_before: _containers.RepeatedScalarFieldContainer[int]
        replicas: _containers.RepeatedScalarFieldContainer[int]
        copied_bytes: int
        total_bytes: int
        problem: str
        def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., replicas_before: _Optional[_Iterable[int]] = ..., replicas: _Optional[_Iterable[int]] = ..., copied_bytes: _Optional[int] = ..., total_bytes: _Optional[int] = ..., problem: _Optional[str] = ...) -> None: ...
    GOALS_FIELD_NUMBER: _ClassVar[int]
    MOVES_FIELD_NUMBER: _ClassVar[int]
    METADATA_OFFSET_FIELD_NUMBER: _ClassVar[int]
    goals: _containers.RepeatedCompositeFieldContainer[DescribeMovesResponse.Goal]
    moves: _containers.RepeatedCompositeFieldContainer[DescribeMovesResponse.Move]
    metadata_offset: int
    def __init__(self, goals: _Optional[_Iterable[_Union[DescribeMovesResponse.Goal, _Mapping]]] = ..., moves: _Optional[_Iterable[_Union[DescribeMovesResponse.Move, _Mapping]]] = ..., metadata_offset: _Optional[int] = ...) -> None: ...

class CancelMovesRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class CancelMovesResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ElectLeadersRequest(_message.Message):
    __slots__ = ("partitions", "unclean", "leader")
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    UNCLEAN_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    partitions: _containers.RepeatedCompositeFieldContainer[TopicPartitionName]
    unclean: bool
    leader: int
    def __init__(self, partitions: _Optional[_Iterable[_Union[TopicPartitionName, _Mapping]]] = ..., unclean: _Optional[bool] = ..., leader: _Optional[int] = ...) -> None: ...

class ListReportedLogsRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListReportedLogsResponse(_message.Message):
    __slots__ = ("logs",)
    class Condition(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        UNSPECIFIED: _ClassVar[ListReportedLogsResponse.Condition]
        COMPLETE: _ClassVar[ListReportedLogsResponse.Condition]
        RECOVERED: _ClassVar[ListReportedLogsResponse.Condition]
        SUSPECT: _ClassVar[ListReportedLogsResponse.Condition]
        DAMAGED: _ClassVar[ListReportedLogsResponse.Condition]
    UNSPECIFIED: ListReportedLogsResponse.Condition
    COMPLETE: ListReportedLogsResponse.Condition
    RECOVERED: ListReportedLogsResponse.Condition
    SUSPECT: ListReportedLogsResponse.Condition
    DAMAGED: ListReportedLogsResponse.Condition
    class Log(_message.Message):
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
        condition: ListReportedLogsResponse.Condition
        def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., broker_id: _Optional[int] = ..., end_offset: _Optional[int] = ..., high_watermark: _Optional[int] = ..., condition: _Optional[_Union[ListReportedLogsResponse.Condition, str]] = ...) -> None: ...
    LOGS_FIELD_NUMBER: _ClassVar[int]
    logs: _containers.RepeatedCompositeFieldContainer[ListReportedLogsResponse.Log]
    def __init__(self, logs: _Optional[_Iterable[_Union[ListReportedLogsResponse.Log, _Mapping]]] = ...) -> None: ...

class PartitionResultsResponse(_message.Message):
    __slots__ = ("results",)
    class Result(_message.Message):
        __slots__ = ("topic", "partition", "error")
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        ERROR_FIELD_NUMBER: _ClassVar[int]
        topic: str
        partition: int
        error: _types_pb2.Error
        def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ...) -> None: ...
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedCompositeFieldContainer[PartitionResultsResponse.Result]
    def __init__(self, results: _Optional[_Iterable[_Union[PartitionResultsResponse.Result, _Mapping]]] = ...) -> None: ...

class SetDrainingRequest(_message.Message):
    __slots__ = ("broker_id", "draining")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    DRAINING_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    draining: bool
    def __init__(self, broker_id: _Optional[int] = ..., draining: _Optional[bool] = ...) -> None: ...

class SetDrainingResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class SetDemotedRequest(_message.Message):
    __slots__ = ("broker_id", "demoted")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    DEMOTED_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    demoted: bool
    def __init__(self, broker_id: _Optional[int] = ..., demoted: _Optional[bool] = ...) -> None: ...

class SetDemotedResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class UnregisterBrokerRequest(_message.Message):
    __slots__ = ("broker_id",)
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    def __init__(self, broker_id: _Optional[int] = ...) -> None: ...

class UnregisterBrokerResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ServerPlan(_message.Message):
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

class RecordServerPlanRequest(_message.Message):
    __slots__ = ("plan", "replaces_revision")
    PLAN_FIELD_NUMBER: _ClassVar[int]
    REPLACES_REVISION_FIELD_NUMBER: _ClassVar[int]
    plan: ServerPlan
    replaces_revision: int
    def __init__(self, plan: _Optional[_Union[ServerPlan, _Mapping]] = ..., replaces_revision: _Optional[int] = ...) -> None: ...

class RecordServerPlanResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ReadmitVoterRequest(_message.Message):
    __slots__ = ("broker_id", "directory_id")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    directory_id: bytes
    def __init__(self, broker_id: _Optional[int] = ..., directory_id: _Optional[bytes] = ...) -> None: ...

class ReadmitVoterResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class AddVoterRequest(_message.Message):
    __slots__ = ("broker_id",)
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    def __init__(self, broker_id: _Optional[int] = ...) -> None: ...

class AddVoterResponse(_message.Message):
    __slots__ = ("voters",)
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    voters: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, voters: _Optional[_Iterable[int]] = ...) -> None: ...

class RemoveVoterRequest(_message.Message):
    __slots__ = ("broker_id",)
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    def __init__(self, broker_id: _Optional[int] = ...) -> None: ...

class RemoveVoterResponse(_message.Message):
    __slots__ = ("voters",)
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    voters: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, voters: _Optional[_Iterable[int]] = ...) -> None: ...

class RaiseMetadataLevelRequest(_message.Message):
    __slots__ = ("level", "validate_only")
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    level: int
    validate_only: bool
    def __init__(self, level: _Optional[int] = ..., validate_only: _Optional[bool] = ...) -> None: ...

class RaiseMetadataLevelResponse(_message.Message):
    __slots__ = ("level",)
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    level: int
    def __init__(self, level: _Optional[int] = ...) -> None: ...
