from ottla.v1 import groups_pb2 as _groups_pb2
from ottla.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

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
    __slots__ = ("first_offset", "end_offset", "type", "retry_after_ms", "reason")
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
    first_offset: int
    end_offset: int
    type: Acknowledgement.Type
    retry_after_ms: int
    reason: str
    def __init__(self, first_offset: _Optional[int] = ..., end_offset: _Optional[int] = ..., type: _Optional[_Union[Acknowledgement.Type, str]] = ..., retry_after_ms: _Optional[int] = ..., reason: _Optional[str] = ...) -> None: ...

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
    __slots__ = ("group_id", "member_id", "structured", "add", "remove", "max_records_held", "acknowledgements", "correlation_id")
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    MEMBER_ID_FIELD_NUMBER: _ClassVar[int]
    STRUCTURED_FIELD_NUMBER: _ClassVar[int]
    ADD_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    MAX_RECORDS_HELD_FIELD_NUMBER: _ClassVar[int]
    ACKNOWLEDGEMENTS_FIELD_NUMBER: _ClassVar[int]
    CORRELATION_ID_FIELD_NUMBER: _ClassVar[int]
    group_id: str
    member_id: str
    structured: bool
    add: _containers.RepeatedCompositeFieldContainer[SharePartition]
    remove: _containers.RepeatedCompositeFieldContainer[SharePartition]
    max_records_held: int
    acknowledgements: _containers.RepeatedCompositeFieldContainer[PartitionAcknowledgements]
    correlation_id: int
    def __init__(self, group_id: _Optional[str] = ..., member_id: _Optional[str] = ..., structured: _Optional[bool] = ..., add: _Optional[_Iterable[_Union[SharePartition, _Mapping]]] = ..., remove: _Optional[_Iterable[_Union[SharePartition, _Mapping]]] = ..., max_records_held: _Optional[int] = ..., acknowledgements: _Optional[_Iterable[_Union[PartitionAcknowledgements, _Mapping]]] = ..., correlation_id: _Optional[int] = ...) -> None: ...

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
        __slots__ = ("topic", "partition", "error", "start_offset", "waiting", "locked", "retrying", "archiving", "archiving_error", "dead", "oldest_timestamp_ms")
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
        def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ..., start_offset: _Optional[int] = ..., waiting: _Optional[int] = ..., locked: _Optional[int] = ..., retrying: _Optional[int] = ..., archiving: _Optional[int] = ..., archiving_error: _Optional[str] = ..., dead: _Optional[int] = ..., oldest_timestamp_ms: _Optional[int] = ...) -> None: ...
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
