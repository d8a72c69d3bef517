from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class MeasureDiskRequest(_message.Message):
    __slots__ = ("broker_id", "partitions")
    class Partition(_message.Message):
        __slots__ = ("topic", "partition")
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        topic: str
        partition: int
        def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ...) -> None: ...
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    partitions: _containers.RepeatedCompositeFieldContainer[MeasureDiskRequest.Partition]
    def __init__(self, broker_id: _Optional[int] = ..., partitions: _Optional[_Iterable[_Union[MeasureDiskRequest.Partition, _Mapping]]] = ...) -> None: ...

class MeasureDiskResponse(_message.Message):
    __slots__ = ("usable_bytes", "total_bytes", "replicas", "withheld_bytes")
    class Replica(_message.Message):
        __slots__ = ("topic", "partition", "size_bytes", "end_offset")
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
        END_OFFSET_FIELD_NUMBER: _ClassVar[int]
        topic: str
        partition: int
        size_bytes: int
        end_offset: int
        def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., size_bytes: _Optional[int] = ..., end_offset: _Optional[int] = ...) -> None: ...
    USABLE_BYTES_FIELD_NUMBER: _ClassVar[int]
    TOTAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    WITHHELD_BYTES_FIELD_NUMBER: _ClassVar[int]
    usable_bytes: int
    total_bytes: int
    replicas: _containers.RepeatedCompositeFieldContainer[MeasureDiskResponse.Replica]
    withheld_bytes: int
    def __init__(self, usable_bytes: _Optional[int] = ..., total_bytes: _Optional[int] = ..., replicas: _Optional[_Iterable[_Union[MeasureDiskResponse.Replica, _Mapping]]] = ..., withheld_bytes: _Optional[int] = ...) -> None: ...
