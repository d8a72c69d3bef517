from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class GetLogEndsRequest(_message.Message):
    __slots__ = ("broker_id", "partitions", "erasure_id")
    class Partition(_message.Message):
        __slots__ = ("topic_id", "partition")
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        topic_id: bytes
        partition: int
        def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ...) -> None: ...
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    ERASURE_ID_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    partitions: _containers.RepeatedCompositeFieldContainer[GetLogEndsRequest.Partition]
    erasure_id: str
    def __init__(self, broker_id: _Optional[int] = ..., partitions: _Optional[_Iterable[_Union[GetLogEndsRequest.Partition, _Mapping]]] = ..., erasure_id: _Optional[str] = ...) -> None: ...

class GetLogEndsResponse(_message.Message):
    __slots__ = ("ends",)
    class End(_message.Message):
        __slots__ = ("topic_id", "partition", "leader_epoch", "end_offset")
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        END_OFFSET_FIELD_NUMBER: _ClassVar[int]
        topic_id: bytes
        partition: int
        leader_epoch: int
        end_offset: int
        def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., end_offset: _Optional[int] = ...) -> None: ...
    ENDS_FIELD_NUMBER: _ClassVar[int]
    ends: _containers.RepeatedCompositeFieldContainer[GetLogEndsResponse.End]
    def __init__(self, ends: _Optional[_Iterable[_Union[GetLogEndsResponse.End, _Mapping]]] = ...) -> None: ...

class ListHoldingsRequest(_message.Message):
    __slots__ = ("broker_id", "erasure_ids")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    ERASURE_IDS_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    erasure_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, broker_id: _Optional[int] = ..., erasure_ids: _Optional[_Iterable[str]] = ...) -> None: ...

class ListHoldingsResponse(_message.Message):
    __slots__ = ("broker_id", "holdings")
    class Holding(_message.Message):
        __slots__ = ("erasure_id", "place", "topic", "partition", "reason")
        ERASURE_ID_FIELD_NUMBER: _ClassVar[int]
        PLACE_FIELD_NUMBER: _ClassVar[int]
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        REASON_FIELD_NUMBER: _ClassVar[int]
        erasure_id: str
        place: int
        topic: str
        partition: int
        reason: str
        def __init__(self, erasure_id: _Optional[str] = ..., place: _Optional[int] = ..., topic: _Optional[str] = ..., partition: _Optional[int] = ..., reason: _Optional[str] = ...) -> None: ...
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    HOLDINGS_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    holdings: _containers.RepeatedCompositeFieldContainer[ListHoldingsResponse.Holding]
    def __init__(self, broker_id: _Optional[int] = ..., holdings: _Optional[_Iterable[_Union[ListHoldingsResponse.Holding, _Mapping]]] = ...) -> None: ...
