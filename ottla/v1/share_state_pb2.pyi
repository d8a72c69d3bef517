from ottla.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ShareStateRange(_message.Message):
    __slots__ = ("first_offset", "end_offset", "state", "delivery_count", "not_before_ms", "cause")
    FIRST_OFFSET_FIELD_NUMBER: _ClassVar[int]
    END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_COUNT_FIELD_NUMBER: _ClassVar[int]
    NOT_BEFORE_MS_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    first_offset: int
    end_offset: int
    state: int
    delivery_count: int
    not_before_ms: int
    cause: str
    def __init__(self, first_offset: _Optional[int] = ..., end_offset: _Optional[int] = ..., state: _Optional[int] = ..., delivery_count: _Optional[int] = ..., not_before_ms: _Optional[int] = ..., cause: _Optional[str] = ...) -> None: ...

class ReadShareStateRequest(_message.Message):
    __slots__ = ("broker_id", "group_id", "partitions", "reader_id", "read_number")
    class EpochStart(_message.Message):
        __slots__ = ("leader_epoch", "start_offset")
        LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        START_OFFSET_FIELD_NUMBER: _ClassVar[int]
        leader_epoch: int
        start_offset: int
        def __init__(self, leader_epoch: _Optional[int] = ..., start_offset: _Optional[int] = ...) -> None: ...
    class Partition(_message.Message):
        __slots__ = ("topic_id", "partition", "leader_epoch", "history")
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        HISTORY_FIELD_NUMBER: _ClassVar[int]
        topic_id: bytes
        partition: int
        leader_epoch: int
        history: _containers.RepeatedCompositeFieldContainer[ReadShareStateRequest.EpochStart]
        def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., history: _Optional[_Iterable[_Union[ReadShareStateRequest.EpochStart, _Mapping]]] = ...) -> None: ...
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    READER_ID_FIELD_NUMBER: _ClassVar[int]
    READ_NUMBER_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    group_id: str
    partitions: _containers.RepeatedCompositeFieldContainer[ReadShareStateRequest.Partition]
    reader_id: bytes
    read_number: int
    def __init__(self, broker_id: _Optional[int] = ..., group_id: _Optional[str] = ..., partitions: _Optional[_Iterable[_Union[ReadShareStateRequest.Partition, _Mapping]]] = ..., reader_id: _Optional[bytes] = ..., read_number: _Optional[int] = ...) -> None: ...

class ReadShareStateResponse(_message.Message):
    __slots__ = ("error", "partitions")
    class Partition(_message.Message):
        __slots__ = ("error", "state_epoch", "start_offset", "ranges", "dead_records", "members", "lists_members", "erasures_applied")
        ERROR_FIELD_NUMBER: _ClassVar[int]
        STATE_EPOCH_FIELD_NUMBER: _ClassVar[int]
        START_OFFSET_FIELD_NUMBER: _ClassVar[int]
        RANGES_FIELD_NUMBER: _ClassVar[int]
        DEAD_RECORDS_FIELD_NUMBER: _ClassVar[int]
        MEMBERS_FIELD_NUMBER: _ClassVar[int]
        LISTS_MEMBERS_FIELD_NUMBER: _ClassVar[int]
        ERASURES_APPLIED_FIELD_NUMBER: _ClassVar[int]
        error: _types_pb2.Error
        state_epoch: int
        start_offset: int
        ranges: _containers.RepeatedCompositeFieldContainer[ShareStateRange]
        dead_records: int
        members: _containers.RepeatedScalarFieldContainer[str]
        lists_members: bool
        erasures_applied: int
        def __init__(self, error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ..., state_epoch: _Optional[int] = ..., start_offset: _Optional[int] = ..., ranges: _Optional[_Iterable[_Union[ShareStateRange, _Mapping]]] = ..., dead_records: _Optional[int] = ..., members: _Optional[_Iterable[str]] = ..., lists_members: _Optional[bool] = ..., erasures_applied: _Optional[int] = ...) -> None: ...
    ERROR_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    error: _types_pb2.Error
    partitions: _containers.RepeatedCompositeFieldContainer[ReadShareStateResponse.Partition]
    def __init__(self, error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ..., partitions: _Optional[_Iterable[_Union[ReadShareStateResponse.Partition, _Mapping]]] = ...) -> None: ...

class WriteShareStateRequest(_message.Message):
    __slots__ = ("broker_id", "group_id", "partitions")
    class Partition(_message.Message):
        __slots__ = ("topic_id", "partition", "leader_epoch", "state_epoch", "sequence", "start_offset", "ranges", "dead_records", "erasures_applied")
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        STATE_EPOCH_FIELD_NUMBER: _ClassVar[int]
        SEQUENCE_FIELD_NUMBER: _ClassVar[int]
        START_OFFSET_FIELD_NUMBER: _ClassVar[int]
        RANGES_FIELD_NUMBER: _ClassVar[int]
        DEAD_RECORDS_FIELD_NUMBER: _ClassVar[int]
        ERASURES_APPLIED_FIELD_NUMBER: _ClassVar[int]
        topic_id: bytes
        partition: int
        leader_epoch: int
        state_epoch: int
        sequence: int
        start_offset: int
        ranges: _containers.RepeatedCompositeFieldContainer[ShareStateRange]
        dead_records: int
        erasures_applied: int
        def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., state_epoch: _Optional[int] = ..., sequence: _Optional[int] = ..., start_offset: _Optional[int] = ..., ranges: _Optional[_Iterable[_Union[ShareStateRange, _Mapping]]] = ..., dead_records: _Optional[int] = ..., erasures_applied: _Optional[int] = ...) -> None: ...
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    group_id: str
    partitions: _containers.RepeatedCompositeFieldContainer[WriteShareStateRequest.Partition]
    def __init__(self, broker_id: _Optional[int] = ..., group_id: _Optional[str] = ..., partitions: _Optional[_Iterable[_Union[WriteShareStateRequest.Partition, _Mapping]]] = ...) -> None: ...

class WriteShareStateResponse(_message.Message):
    __slots__ = ("error", "partitions")
    class Partition(_message.Message):
        __slots__ = ("error",)
        ERROR_FIELD_NUMBER: _ClassVar[int]
        error: _types_pb2.Error
        def __init__(self, error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ...) -> None: ...
    ERROR_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    error: _types_pb2.Error
    partitions: _containers.RepeatedCompositeFieldContainer[WriteShareStateResponse.Partition]
    def __init__(self, error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ..., partitions: _Optional[_Iterable[_Union[WriteShareStateResponse.Partition, _Mapping]]] = ...) -> None: ...
