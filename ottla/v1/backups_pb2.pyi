from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class SettleTransactionsRequest(_message.Message):
    __slots__ = ("hold_ms",)
    HOLD_MS_FIELD_NUMBER: _ClassVar[int]
    hold_ms: int
    def __init__(self, hold_ms: _Optional[int] = ...) -> None: ...

class SettleTransactionsResponse(_message.Message):
    __slots__ = ("now_ms", "partitions", "metadata_offset", "has_settled_all")
    NOW_MS_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    METADATA_OFFSET_FIELD_NUMBER: _ClassVar[int]
    HAS_SETTLED_ALL_FIELD_NUMBER: _ClassVar[int]
    now_ms: int
    partitions: _containers.RepeatedScalarFieldContainer[int]
    metadata_offset: int
    has_settled_all: bool
    def __init__(self, now_ms: _Optional[int] = ..., partitions: _Optional[_Iterable[int]] = ..., metadata_offset: _Optional[int] = ..., has_settled_all: _Optional[bool] = ...) -> None: ...

class ExportMetadataRequest(_message.Message):
    __slots__ = ("min_metadata_offset", "max_metadata_level")
    MIN_METADATA_OFFSET_FIELD_NUMBER: _ClassVar[int]
    MAX_METADATA_LEVEL_FIELD_NUMBER: _ClassVar[int]
    min_metadata_offset: int
    max_metadata_level: int
    def __init__(self, min_metadata_offset: _Optional[int] = ..., max_metadata_level: _Optional[int] = ...) -> None: ...

class ExportMetadataResponse(_message.Message):
    __slots__ = ("snapshot", "compacted_topics")
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    COMPACTED_TOPICS_FIELD_NUMBER: _ClassVar[int]
    snapshot: bytes
    compacted_topics: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, snapshot: _Optional[bytes] = ..., compacted_topics: _Optional[_Iterable[str]] = ...) -> None: ...

class RestoreBatchesRequest(_message.Message):
    __slots__ = ("topic", "topic_id", "partition", "batches", "mirror")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    BATCHES_FIELD_NUMBER: _ClassVar[int]
    MIRROR_FIELD_NUMBER: _ClassVar[int]
    topic: str
    topic_id: bytes
    partition: int
    batches: bytes
    mirror: MirrorReport
    def __init__(self, topic: _Optional[str] = ..., topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., batches: _Optional[bytes] = ..., mirror: _Optional[_Union[MirrorReport, _Mapping]] = ...) -> None: ...

class MirrorReport(_message.Message):
    __slots__ = ("source_end_offset", "problem")
    SOURCE_END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    source_end_offset: int
    problem: str
    def __init__(self, source_end_offset: _Optional[int] = ..., problem: _Optional[str] = ...) -> None: ...

class RestoreBatchesResponse(_message.Message):
    __slots__ = ("end_offset",)
    END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    end_offset: int
    def __init__(self, end_offset: _Optional[int] = ...) -> None: ...
