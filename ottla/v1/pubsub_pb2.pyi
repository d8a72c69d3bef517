from ottla.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class PublishRequest(_message.Message):
    __slots__ = ("topic", "records", "publisher", "sequence", "timeout_ms", "partition", "partition_count")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    PUBLISHER_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    PARTITION_COUNT_FIELD_NUMBER: _ClassVar[int]
    topic: str
    records: _containers.RepeatedCompositeFieldContainer[_types_pb2.Record]
    publisher: str
    sequence: int
    timeout_ms: int
    partition: int
    partition_count: int
    def __init__(self, topic: _Optional[str] = ..., records: _Optional[_Iterable[_Union[_types_pb2.Record, _Mapping]]] = ..., publisher: _Optional[str] = ..., sequence: _Optional[int] = ..., timeout_ms: _Optional[int] = ..., partition: _Optional[int] = ..., partition_count: _Optional[int] = ...) -> None: ...

class PublishResponse(_message.Message):
    __slots__ = ("records", "sequence", "partition_count")
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_COUNT_FIELD_NUMBER: _ClassVar[int]
    records: _containers.RepeatedCompositeFieldContainer[PublishedRecord]
    sequence: int
    partition_count: int
    def __init__(self, records: _Optional[_Iterable[_Union[PublishedRecord, _Mapping]]] = ..., sequence: _Optional[int] = ..., partition_count: _Optional[int] = ...) -> None: ...

class PublishedRecord(_message.Message):
    __slots__ = ("partition", "offset")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    partition: int
    offset: int
    def __init__(self, partition: _Optional[int] = ..., offset: _Optional[int] = ...) -> None: ...
