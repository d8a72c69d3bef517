from ottla.v1 import groups_pb2 as _groups_pb2
from ottla.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class JobAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    JOB_ACTION_UNSPECIFIED: _ClassVar[JobAction]
    JOB_ACTION_CANCEL: _ClassVar[JobAction]
    JOB_ACTION_RUN_NOW: _ClassVar[JobAction]
    JOB_ACTION_PURGE: _ClassVar[JobAction]
JOB_ACTION_UNSPECIFIED: JobAction
JOB_ACTION_CANCEL: JobAction
JOB_ACTION_RUN_NOW: JobAction
JOB_ACTION_PURGE: JobAction

class ShareHeartbeatRequest(_message.Message):
    __slots__ = ("group_id", "member_id", "member_epoch", "rack", "topics", "client_id", "max_wait_ms")
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    MEMBER_ID_FIELD_NUMBER: _ClassVar[int]
    MEMBER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    RACK_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MAX_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    group_id: str
    member_id: str
    member_epoch: int
    rack: str
    topics: _containers.RepeatedScalarFieldContainer[str]
    client_id: str
    max_wait_ms: int
    def __init__(self, group_id: _Optional[str] = ..., member_id: _Optional[str] = ..., member_epoch: _Optional[int] = ..., rack: _Optional[str] = ..., topics: _Optional[_Iterable[str]] = ..., client_id: _Optional[str] = ..., max_wait_ms: _Optional[int] = ...) -> None: ...

class SharePartition(_message.Message):
    __slots__ = ("topic", "partition")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    topic: str
    partition: int
    def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ...) -> None: ...

class Acknowledgement(_message.Message):
    __slots__ = ("first_offset", "end_offset", "type", "retry_after_ms", "reason", "traceback", "reclaim", "no_retry")
    class Type(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        GAP: _ClassVar[Acknowledgement.Type]
        ACCEPT: _ClassVar[Acknowledgement.Type]
        RELEASE: _ClassVar[Acknowledgement.Type]
        REJECT: _ClassVar[Acknowledgement.Type]
        RENEW: _ClassVar[Acknowledgement.Type]
        RETURN: _ClassVar[Acknowledgement.Type]
    GAP: Acknowledgement.Type
    ACCEPT: Acknowledgement.Type
    RELEASE: Acknowledgement.Type
    REJECT: Acknowledgement.Type
    RENEW: Acknowledgement.Type
    RETURN: Acknowledgement.Type
    FIRST_OFFSET_FIELD_NUMBER: _ClassVar[int]
    END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    RETRY_AFTER_MS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    TRACEBACK_FIELD_NUMBER: _ClassVar[int]
    RECLAIM_FIELD_NUMBER: _ClassVar[int]
    NO_RETRY_FIELD_NUMBER: _ClassVar[int]
    first_offset: int
    end_offset: int
    type: Acknowledgement.Type
    retry_after_ms: int
    reason: str
    traceback: str
    reclaim: Reclaim
    no_retry: bool
    def __init__(self, first_offset: _Optional[int] = ..., end_offset: _Optional[int] = ..., type: _Optional[_Union[Acknowledgement.Type, str]] = ..., retry_after_ms: _Optional[int] = ..., reason: _Optional[str] = ..., traceback: _Optional[str] = ..., reclaim: _Optional[_Union[Reclaim, _Mapping]] = ..., no_retry: _Optional[bool] = ...) -> None: ...

class Reclaim(_message.Message):
    __slots__ = ("topic_id", "leader_epoch", "delivery_count")
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_COUNT_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    leader_epoch: int
    delivery_count: int
    def __init__(self, topic_id: _Optional[bytes] = ..., leader_epoch: _Optional[int] = ..., delivery_count: _Optional[int] = ...) -> None: ...

class PartitionAcknowledgements(_message.Message):
    __slots__ = ("topic", "partition", "ranges")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    RANGES_FIELD_NUMBER: _ClassVar[int]
    topic: str
    partition: int
    ranges: _containers.RepeatedCompositeFieldContainer[Acknowledgement]
    def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., ranges: _Optional[_Iterable[_Union[Acknowledgement, _Mapping]]] = ...) -> None: ...

class ShareConsumeRequest(_message.Message):
    __slots__ = ("group_id", "member_id", "structured", "add", "remove", "max_records_held", "acknowledgements", "correlation_id", "lock_grace_ms", "may_linger")
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    MEMBER_ID_FIELD_NUMBER: _ClassVar[int]
    STRUCTURED_FIELD_NUMBER: _ClassVar[int]
    ADD_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    MAX_RECORDS_HELD_FIELD_NUMBER: _ClassVar[int]
    ACKNOWLEDGEMENTS_FIELD_NUMBER: _ClassVar[int]
    CORRELATION_ID_FIELD_NUMBER: _ClassVar[int]
    LOCK_GRACE_MS_FIELD_NUMBER: _ClassVar[int]
    MAY_LINGER_FIELD_NUMBER: _ClassVar[int]
    group_id: str
    member_id: str
    structured: bool
    add: _containers.RepeatedCompositeFieldContainer[SharePartition]
    remove: _containers.RepeatedCompositeFieldContainer[SharePartition]
    max_records_held: int
    acknowledgements: _containers.RepeatedCompositeFieldContainer[PartitionAcknowledgements]
    correlation_id: int
    lock_grace_ms: int
    may_linger: bool
    def __init__(self, group_id: _Optional[str] = ..., member_id: _Optional[str] = ..., structured: _Optional[bool] = ..., add: _Optional[_Iterable[_Union[SharePartition, _Mapping]]] = ..., remove: _Optional[_Iterable[_Union[SharePartition, _Mapping]]] = ..., max_records_held: _Optional[int] = ..., acknowledgements: _Optional[_Iterable[_Union[PartitionAcknowledgements, _Mapping]]] = ..., correlation_id: _Optional[int] = ..., lock_grace_ms: _Optional[int] = ..., may_linger: _Optional[bool] = ...) -> None: ...

class AcquiredRange(_message.Message):
    __slots__ = ("first_offset", "end_offset", "delivery_count")
    FIRST_OFFSET_FIELD_NUMBER: _ClassVar[int]
    END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_COUNT_FIELD_NUMBER: _ClassVar[int]
    first_offset: int
    end_offset: int
    delivery_count: int
    def __init__(self, first_offset: _Optional[int] = ..., end_offset: _Optional[int] = ..., delivery_count: _Optional[int] = ...) -> None: ...

class PartitionAcquired(_message.Message):
    __slots__ = ("topic", "partition", "error", "batches", "records", "acquired")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    BATCHES_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    ACQUIRED_FIELD_NUMBER: _ClassVar[int]
    topic: str
    partition: int
    error: _types_pb2.Error
    batches: bytes
    records: _containers.RepeatedCompositeFieldContainer[_types_pb2.Record]
    acquired: _containers.RepeatedCompositeFieldContainer[AcquiredRange]
    def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ..., batches: _Optional[bytes] = ..., records: _Optional[_Iterable[_Union[_types_pb2.Record, _Mapping]]] = ..., acquired: _Optional[_Iterable[_Union[AcquiredRange, _Mapping]]] = ...) -> None: ...

class PartitionAcknowledged(_message.Message):
    __slots__ = ("topic", "partition", "error", "rejected")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    REJECTED_FIELD_NUMBER: _ClassVar[int]
    topic: str
    partition: int
    error: _types_pb2.Error
    rejected: _containers.RepeatedCompositeFieldContainer[AcquiredRange]
    def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ..., rejected: _Optional[_Iterable[_Union[AcquiredRange, _Mapping]]] = ...) -> None: ...

class AcknowledgementResults(_message.Message):
    __slots__ = ("correlation_id", "partitions")
    CORRELATION_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    correlation_id: int
    partitions: _containers.RepeatedCompositeFieldContainer[PartitionAcknowledged]
    def __init__(self, correlation_id: _Optional[int] = ..., partitions: _Optional[_Iterable[_Union[PartitionAcknowledged, _Mapping]]] = ...) -> None: ...

class ShareConsumeResponse(_message.Message):
    __slots__ = ("partitions", "results", "lock_duration_ms", "delivery_count_limit")
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    LOCK_DURATION_MS_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_COUNT_LIMIT_FIELD_NUMBER: _ClassVar[int]
    partitions: _containers.RepeatedCompositeFieldContainer[PartitionAcquired]
    results: _containers.RepeatedCompositeFieldContainer[AcknowledgementResults]
    lock_duration_ms: int
    delivery_count_limit: int
    def __init__(self, partitions: _Optional[_Iterable[_Union[PartitionAcquired, _Mapping]]] = ..., results: _Optional[_Iterable[_Union[AcknowledgementResults, _Mapping]]] = ..., lock_duration_ms: _Optional[int] = ..., delivery_count_limit: _Optional[int] = ...) -> None: ...

class DescribeShareGroupRequest(_message.Message):
    __slots__ = ("group_id",)
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    group_id: str
    def __init__(self, group_id: _Optional[str] = ...) -> None: ...

class DescribeShareGroupResponse(_message.Message):
    __slots__ = ("group_id", "state", "group_epoch", "members")
    class Member(_message.Message):
        __slots__ = ("member_id", "member_epoch", "client_id", "client_host", "rack", "topics", "assignment")
        MEMBER_ID_FIELD_NUMBER: _ClassVar[int]
        MEMBER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
        CLIENT_HOST_FIELD_NUMBER: _ClassVar[int]
        RACK_FIELD_NUMBER: _ClassVar[int]
        TOPICS_FIELD_NUMBER: _ClassVar[int]
        ASSIGNMENT_FIELD_NUMBER: _ClassVar[int]
        member_id: str
        member_epoch: int
        client_id: str
        client_host: str
        rack: str
        topics: _containers.RepeatedScalarFieldContainer[str]
        assignment: _groups_pb2.GroupAssignment
        def __init__(self, member_id: _Optional[str] = ..., member_epoch: _Optional[int] = ..., client_id: _Optional[str] = ..., client_host: _Optional[str] = ..., rack: _Optional[str] = ..., topics: _Optional[_Iterable[str]] = ..., assignment: _Optional[_Union[_groups_pb2.GroupAssignment, _Mapping]] = ...) -> None: ...
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    GROUP_EPOCH_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    group_id: str
    state: str
    group_epoch: int
    members: _containers.RepeatedCompositeFieldContainer[DescribeShareGroupResponse.Member]
    def __init__(self, group_id: _Optional[str] = ..., state: _Optional[str] = ..., group_epoch: _Optional[int] = ..., members: _Optional[_Iterable[_Union[DescribeShareGroupResponse.Member, _Mapping]]] = ...) -> None: ...

class DescribeShareOffsetsRequest(_message.Message):
    __slots__ = ("group_id", "partitions")
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    group_id: str
    partitions: _containers.RepeatedCompositeFieldContainer[SharePartition]
    def __init__(self, group_id: _Optional[str] = ..., partitions: _Optional[_Iterable[_Union[SharePartition, _Mapping]]] = ...) -> None: ...

class DescribeShareOffsetsResponse(_message.Message):
    __slots__ = ("partitions",)
    class Partition(_message.Message):
        __slots__ = ("topic", "partition", "error", "start_offset", "lag")
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        ERROR_FIELD_NUMBER: _ClassVar[int]
        START_OFFSET_FIELD_NUMBER: _ClassVar[int]
        LAG_FIELD_NUMBER: _ClassVar[int]
        topic: str
        partition: int
        error: _types_pb2.Error
        start_offset: int
        lag: int
        def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ..., start_offset: _Optional[int] = ..., lag: _Optional[int] = ...) -> None: ...
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    partitions: _containers.RepeatedCompositeFieldContainer[DescribeShareOffsetsResponse.Partition]
    def __init__(self, partitions: _Optional[_Iterable[_Union[DescribeShareOffsetsResponse.Partition, _Mapping]]] = ...) -> None: ...

class DescribeDeliveryRequest(_message.Message):
    __slots__ = ("group_id", "partitions")
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    group_id: str
    partitions: _containers.RepeatedCompositeFieldContainer[SharePartition]
    def __init__(self, group_id: _Optional[str] = ..., partitions: _Optional[_Iterable[_Union[SharePartition, _Mapping]]] = ...) -> None: ...

class DescribeDeliveryResponse(_message.Message):
    __slots__ = ("partitions",)
    class Partition(_message.Message):
        __slots__ = ("topic", "partition", "error", "start_offset", "waiting", "locked", "retrying", "archiving", "archiving_error", "dead", "oldest_timestamp_ms", "blocked", "end_offset")
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        ERROR_FIELD_NUMBER: _ClassVar[int]
        START_OFFSET_FIELD_NUMBER: _ClassVar[int]
        WAITING_FIELD_NUMBER: _ClassVar[int]
        LOCKED_FIELD_NUMBER: _ClassVar[int]
        RETRYING_FIELD_NUMBER: _ClassVar[int]
        ARCHIVING_FIELD_NUMBER: _ClassVar[int]
        ARCHIVING_ERROR_FIELD_NUMBER: _ClassVar[int]
        DEAD_FIELD_NUMBER: _ClassVar[int]
        OLDEST_TIMESTAMP_MS_FIELD_NUMBER: _ClassVar[int]
        BLOCKED_FIELD_NUMBER: _ClassVar[int]
        END_OFFSET_FIELD_NUMBER: _ClassVar[int]
        topic: str
        partition: int
        error: _types_pb2.Error
        start_offset: int
        waiting: int
        locked: int
        retrying: int
        archiving: int
        archiving_error: str
        dead: int
        oldest_timestamp_ms: int
        blocked: int
        end_offset: int
        def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ..., start_offset: _Optional[int] = ..., waiting: _Optional[int] = ..., locked: _Optional[int] = ..., retrying: _Optional[int] = ..., archiving: _Optional[int] = ..., archiving_error: _Optional[str] = ..., dead: _Optional[int] = ..., oldest_timestamp_ms: _Optional[int] = ..., blocked: _Optional[int] = ..., end_offset: _Optional[int] = ...) -> None: ...
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    partitions: _containers.RepeatedCompositeFieldContainer[DescribeDeliveryResponse.Partition]
    def __init__(self, partitions: _Optional[_Iterable[_Union[DescribeDeliveryResponse.Partition, _Mapping]]] = ...) -> None: ...

class AlterShareOffsetsRequest(_message.Message):
    __slots__ = ("group_id", "partitions")
    class Partition(_message.Message):
        __slots__ = ("topic", "partition", "start_offset")
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        START_OFFSET_FIELD_NUMBER: _ClassVar[int]
        topic: str
        partition: int
        start_offset: int
        def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., start_offset: _Optional[int] = ...) -> None: ...
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    group_id: str
    partitions: _containers.RepeatedCompositeFieldContainer[AlterShareOffsetsRequest.Partition]
    def __init__(self, group_id: _Optional[str] = ..., partitions: _Optional[_Iterable[_Union[AlterShareOffsetsRequest.Partition, _Mapping]]] = ...) -> None: ...

class AlterShareOffsetsResponse(_message.Message):
    __slots__ = ("partitions",)
    class Partition(_message.Message):
        __slots__ = ("topic", "partition", "error")
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        ERROR_FIELD_NUMBER: _ClassVar[int]
        topic: str
        partition: int
        error: _types_pb2.Error
        def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ...) -> None: ...
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    partitions: _containers.RepeatedCompositeFieldContainer[AlterShareOffsetsResponse.Partition]
    def __init__(self, partitions: _Optional[_Iterable[_Union[AlterShareOffsetsResponse.Partition, _Mapping]]] = ...) -> None: ...

class DeleteShareOffsetsRequest(_message.Message):
    __slots__ = ("group_id", "topics")
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    group_id: str
    topics: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, group_id: _Optional[str] = ..., topics: _Optional[_Iterable[str]] = ...) -> None: ...

class DeleteShareOffsetsResponse(_message.Message):
    __slots__ = ("topics",)
    class Topic(_message.Message):
        __slots__ = ("topic", "error")
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        ERROR_FIELD_NUMBER: _ClassVar[int]
        topic: str
        error: _types_pb2.Error
        def __init__(self, topic: _Optional[str] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ...) -> None: ...
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    topics: _containers.RepeatedCompositeFieldContainer[DeleteShareOffsetsResponse.Topic]
    def __init__(self, topics: _Optional[_Iterable[_Union[DeleteShareOffsetsResponse.Topic, _Mapping]]] = ...) -> None: ...

class ListJobsRequest(_message.Message):
    __slots__ = ("group_id", "topic", "partition", "state", "first_offset", "limit")
    class State(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        STATE_UNSPECIFIED: _ClassVar[ListJobsRequest.State]
        WAITING: _ClassVar[ListJobsRequest.State]
        RUNNING: _ClassVar[ListJobsRequest.State]
        RETRYING: _ClassVar[ListJobsRequest.State]
    STATE_UNSPECIFIED: ListJobsRequest.State
    WAITING: ListJobsRequest.State
    RUNNING: ListJobsRequest.State
    RETRYING: ListJobsRequest.State
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    FIRST_OFFSET_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    group_id: str
    topic: str
    partition: int
    state: ListJobsRequest.State
    first_offset: int
    limit: int
    def __init__(self, group_id: _Optional[str] = ..., topic: _Optional[str] = ..., partition: _Optional[int] = ..., state: _Optional[_Union[ListJobsRequest.State, str]] = ..., first_offset: _Optional[int] = ..., limit: _Optional[int] = ...) -> None: ...

class ListJobsResponse(_message.Message):
    __slots__ = ("ranges",)
    class Range(_message.Message):
        __slots__ = ("first_offset", "end_offset", "attempts", "member_id", "since_ms", "due_ms", "last_error")
        FIRST_OFFSET_FIELD_NUMBER: _ClassVar[int]
        END_OFFSET_FIELD_NUMBER: _ClassVar[int]
        ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
        MEMBER_ID_FIELD_NUMBER: _ClassVar[int]
        SINCE_MS_FIELD_NUMBER: _ClassVar[int]
        DUE_MS_FIELD_NUMBER: _ClassVar[int]
        LAST_ERROR_FIELD_NUMBER: _ClassVar[int]
        first_offset: int
        end_offset: int
        attempts: int
        member_id: str
        since_ms: int
        due_ms: int
        last_error: str
        def __init__(self, first_offset: _Optional[int] = ..., end_offset: _Optional[int] = ..., attempts: _Optional[int] = ..., member_id: _Optional[str] = ..., since_ms: _Optional[int] = ..., due_ms: _Optional[int] = ..., last_error: _Optional[str] = ...) -> None: ...
    RANGES_FIELD_NUMBER: _ClassVar[int]
    ranges: _containers.RepeatedCompositeFieldContainer[ListJobsResponse.Range]
    def __init__(self, ranges: _Optional[_Iterable[_Union[ListJobsResponse.Range, _Mapping]]] = ...) -> None: ...

class ChangeJobsRequest(_message.Message):
    __slots__ = ("group_id", "topic", "partition", "action", "offsets", "end_offset")
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    OFFSETS_FIELD_NUMBER: _ClassVar[int]
    END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    group_id: str
    topic: str
    partition: int
    action: JobAction
    offsets: _containers.RepeatedScalarFieldContainer[int]
    end_offset: int
    def __init__(self, group_id: _Optional[str] = ..., topic: _Optional[str] = ..., partition: _Optional[int] = ..., action: _Optional[_Union[JobAction, str]] = ..., offsets: _Optional[_Iterable[int]] = ..., end_offset: _Optional[int] = ...) -> None: ...

class ChangeJobsResponse(_message.Message):
    __slots__ = ("count",)
    COUNT_FIELD_NUMBER: _ClassVar[int]
    count: int
    def __init__(self, count: _Optional[int] = ...) -> None: ...

class DescribeJobHistoryRequest(_message.Message):
    __slots__ = ("group_id", "topic")
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    group_id: str
    topic: str
    def __init__(self, group_id: _Optional[str] = ..., topic: _Optional[str] = ...) -> None: ...

class DescribeJobHistoryResponse(_message.Message):
    __slots__ = ("minutes",)
    class Minute(_message.Message):
        __slots__ = ("start_ms", "finished", "failed")
        START_MS_FIELD_NUMBER: _ClassVar[int]
        FINISHED_FIELD_NUMBER: _ClassVar[int]
        FAILED_FIELD_NUMBER: _ClassVar[int]
        start_ms: int
        finished: int
        failed: int
        def __init__(self, start_ms: _Optional[int] = ..., finished: _Optional[int] = ..., failed: _Optional[int] = ...) -> None: ...
    MINUTES_FIELD_NUMBER: _ClassVar[int]
    minutes: _containers.RepeatedCompositeFieldContainer[DescribeJobHistoryResponse.Minute]
    def __init__(self, minutes: _Optional[_Iterable[_Union[DescribeJobHistoryResponse.Minute, _Mapping]]] = ...) -> None: ...

class ListScheduledRequest(_message.Message):
    __slots__ = ("topic", "cursor", "limit", "schedule_ids", "before_offset")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_IDS_FIELD_NUMBER: _ClassVar[int]
    BEFORE_OFFSET_FIELD_NUMBER: _ClassVar[int]
    topic: str
    cursor: bytes
    limit: int
    schedule_ids: _containers.RepeatedScalarFieldContainer[bytes]
    before_offset: int
    def __init__(self, topic: _Optional[str] = ..., cursor: _Optional[bytes] = ..., limit: _Optional[int] = ..., schedule_ids: _Optional[_Iterable[bytes]] = ..., before_offset: _Optional[int] = ...) -> None: ...

class ListScheduledResponse(_message.Message):
    __slots__ = ("redirect_to", "total", "records", "next_cursor", "end_offset")
    class Scheduled(_message.Message):
        __slots__ = ("schedule_id", "due_ms", "key", "value", "headers")
        SCHEDULE_ID_FIELD_NUMBER: _ClassVar[int]
        DUE_MS_FIELD_NUMBER: _ClassVar[int]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        HEADERS_FIELD_NUMBER: _ClassVar[int]
        schedule_id: bytes
        due_ms: int
        key: bytes
        value: bytes
        headers: _containers.RepeatedCompositeFieldContainer[_types_pb2.Header]
        def __init__(self, schedule_id: _Optional[bytes] = ..., due_ms: _Optional[int] = ..., key: _Optional[bytes] = ..., value: _Optional[bytes] = ..., headers: _Optional[_Iterable[_Union[_types_pb2.Header, _Mapping]]] = ...) -> None: ...
    REDIRECT_TO_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    NEXT_CURSOR_FIELD_NUMBER: _ClassVar[int]
    END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    redirect_to: int
    total: int
    records: _containers.RepeatedCompositeFieldContainer[ListScheduledResponse.Scheduled]
    next_cursor: bytes
    end_offset: int
    def __init__(self, redirect_to: _Optional[int] = ..., total: _Optional[int] = ..., records: _Optional[_Iterable[_Union[ListScheduledResponse.Scheduled, _Mapping]]] = ..., next_cursor: _Optional[bytes] = ..., end_offset: _Optional[int] = ...) -> None: ...

class ChangeScheduledRequest(_message.Message):
    __slots__ = ("topic", "action", "schedule_ids", "before_offset")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_IDS_FIELD_NUMBER: _ClassVar[int]
    BEFORE_OFFSET_FIELD_NUMBER: _ClassVar[int]
    topic: str
    action: JobAction
    schedule_ids: _containers.RepeatedScalarFieldContainer[bytes]
    before_offset: int
    def __init__(self, topic: _Optional[str] = ..., action: _Optional[_Union[JobAction, str]] = ..., schedule_ids: _Optional[_Iterable[bytes]] = ..., before_offset: _Optional[int] = ...) -> None: ...

class ChangeScheduledResponse(_message.Message):
    __slots__ = ("redirect_to", "count", "resume_before")
    REDIRECT_TO_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    RESUME_BEFORE_FIELD_NUMBER: _ClassVar[int]
    redirect_to: int
    count: int
    resume_before: int
    def __init__(self, redirect_to: _Optional[int] = ..., count: _Optional[int] = ..., resume_before: _Optional[int] = ...) -> None: ...
