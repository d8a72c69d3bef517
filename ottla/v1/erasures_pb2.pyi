from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ErasedOffsets(_message.Message):
    __slots__ = ("partition", "start_offset", "end_offset")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    START_OFFSET_FIELD_NUMBER: _ClassVar[int]
    END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    partition: int
    start_offset: int
    end_offset: int
    def __init__(self, partition: _Optional[int] = ..., start_offset: _Optional[int] = ..., end_offset: _Optional[int] = ...) -> None: ...

class ErasureReaders(_message.Message):
    __slots__ = ("groups",)
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    groups: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, groups: _Optional[_Iterable[str]] = ...) -> None: ...

class EraseRequest(_message.Message):
    __slots__ = ("erasure_id", "topics", "keys", "offsets", "from_ms", "until_ms", "topic_ids", "records", "readers", "selections")
    class Keys(_message.Message):
        __slots__ = ("keys",)
        KEYS_FIELD_NUMBER: _ClassVar[int]
        keys: _containers.RepeatedScalarFieldContainer[bytes]
        def __init__(self, keys: _Optional[_Iterable[bytes]] = ...) -> None: ...
    class Offsets(_message.Message):
        __slots__ = ("ranges",)
        RANGES_FIELD_NUMBER: _ClassVar[int]
        ranges: _containers.RepeatedCompositeFieldContainer[ErasedOffsets]
        def __init__(self, ranges: _Optional[_Iterable[_Union[ErasedOffsets, _Mapping]]] = ...) -> None: ...
    class Selection(_message.Message):
        __slots__ = ("topic", "keys", "path", "values")
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        KEYS_FIELD_NUMBER: _ClassVar[int]
        PATH_FIELD_NUMBER: _ClassVar[int]
        VALUES_FIELD_NUMBER: _ClassVar[int]
        topic: str
        keys: _containers.RepeatedScalarFieldContainer[bytes]
        path: str
        values: _containers.RepeatedScalarFieldContainer[str]
        def __init__(self, topic: _Optional[str] = ..., keys: _Optional[_Iterable[bytes]] = ..., path: _Optional[str] = ..., values: _Optional[_Iterable[str]] = ...) -> None: ...
    ERASURE_ID_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    OFFSETS_FIELD_NUMBER: _ClassVar[int]
    FROM_MS_FIELD_NUMBER: _ClassVar[int]
    UNTIL_MS_FIELD_NUMBER: _ClassVar[int]
    TOPIC_IDS_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    READERS_FIELD_NUMBER: _ClassVar[int]
    SELECTIONS_FIELD_NUMBER: _ClassVar[int]
    erasure_id: str
    topics: _containers.RepeatedScalarFieldContainer[str]
    keys: EraseRequest.Keys
    offsets: EraseRequest.Offsets
    from_ms: int
    until_ms: int
    topic_ids: _containers.RepeatedScalarFieldContainer[bytes]
    records: int
    readers: ErasureReaders
    selections: _containers.RepeatedCompositeFieldContainer[EraseRequest.Selection]
    def __init__(self, erasure_id: _Optional[str] = ..., topics: _Optional[_Iterable[str]] = ..., keys: _Optional[_Union[EraseRequest.Keys, _Mapping]] = ..., offsets: _Optional[_Union[EraseRequest.Offsets, _Mapping]] = ..., from_ms: _Optional[int] = ..., until_ms: _Optional[int] = ..., topic_ids: _Optional[_Iterable[bytes]] = ..., records: _Optional[int] = ..., readers: _Optional[_Union[ErasureReaders, _Mapping]] = ..., selections: _Optional[_Iterable[_Union[EraseRequest.Selection, _Mapping]]] = ...) -> None: ...

class EraseResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class DescribeErasuresRequest(_message.Message):
    __slots__ = ("erasure_ids", "after_id")
    ERASURE_IDS_FIELD_NUMBER: _ClassVar[int]
    AFTER_ID_FIELD_NUMBER: _ClassVar[int]
    erasure_ids: _containers.RepeatedScalarFieldContainer[str]
    after_id: str
    def __init__(self, erasure_ids: _Optional[_Iterable[str]] = ..., after_id: _Optional[str] = ...) -> None: ...

class ErasureHolder(_message.Message):
    __slots__ = ("kind", "broker_id", "topic", "partition", "reason", "name")
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        KIND_UNSPECIFIED: _ClassVar[ErasureHolder.Kind]
        KIND_UNAVAILABLE_BROKER: _ClassVar[ErasureHolder.Kind]
        KIND_REPLICA: _ClassVar[ErasureHolder.Kind]
        KIND_JOURNAL: _ClassVar[ErasureHolder.Kind]
        KIND_KEPT_DIRECTORY: _ClassVar[ErasureHolder.Kind]
        KIND_ARCHIVE: _ClassVar[ErasureHolder.Kind]
        KIND_BACKUPS: _ClassVar[ErasureHolder.Kind]
        KIND_LOADER: _ClassVar[ErasureHolder.Kind]
        KIND_APPLICATION: _ClassVar[ErasureHolder.Kind]
    KIND_UNSPECIFIED: ErasureHolder.Kind
    KIND_UNAVAILABLE_BROKER: ErasureHolder.Kind
    KIND_REPLICA: ErasureHolder.Kind
    KIND_JOURNAL: ErasureHolder.Kind
    KIND_KEPT_DIRECTORY: ErasureHolder.Kind
    KIND_ARCHIVE: ErasureHolder.Kind
    KIND_BACKUPS: ErasureHolder.Kind
    KIND_LOADER: ErasureHolder.Kind
    KIND_APPLICATION: ErasureHolder.Kind
    KIND_FIELD_NUMBER: _ClassVar[int]
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    kind: ErasureHolder.Kind
    broker_id: int
    topic: str
    partition: int
    reason: str
    name: str
    def __init__(self, kind: _Optional[_Union[ErasureHolder.Kind, str]] = ..., broker_id: _Optional[int] = ..., topic: _Optional[str] = ..., partition: _Optional[int] = ..., reason: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...

class ErasureStatus(_message.Message):
    __slots__ = ("erasure_id", "requested_at_ms", "user", "topics", "key_count", "from_ms", "until_ms", "records", "readers", "holders", "is_done", "confirmed_by")
    class Topic(_message.Message):
        __slots__ = ("name", "topic_id", "offsets", "path", "count")
        NAME_FIELD_NUMBER: _ClassVar[int]
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        OFFSETS_FIELD_NUMBER: _ClassVar[int]
        PATH_FIELD_NUMBER: _ClassVar[int]
        COUNT_FIELD_NUMBER: _ClassVar[int]
        name: str
        topic_id: bytes
        offsets: _containers.RepeatedCompositeFieldContainer[ErasedOffsets]
        path: str
        count: int
        def __init__(self, name: _Optional[str] = ..., topic_id: _Optional[bytes] = ..., offsets: _Optional[_Iterable[_Union[ErasedOffsets, _Mapping]]] = ..., path: _Optional[str] = ..., count: _Optional[int] = ...) -> None: ...
    ERASURE_ID_FIELD_NUMBER: _ClassVar[int]
    REQUESTED_AT_MS_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    KEY_COUNT_FIELD_NUMBER: _ClassVar[int]
    FROM_MS_FIELD_NUMBER: _ClassVar[int]
    UNTIL_MS_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    READERS_FIELD_NUMBER: _ClassVar[int]
    HOLDERS_FIELD_NUMBER: _ClassVar[int]
    IS_DONE_FIELD_NUMBER: _ClassVar[int]
    CONFIRMED_BY_FIELD_NUMBER: _ClassVar[int]
    erasure_id: str
    requested_at_ms: int
    user: str
    topics: _containers.RepeatedCompositeFieldContainer[ErasureStatus.Topic]
    key_count: int
    from_ms: int
    until_ms: int
    records: int
    readers: ErasureReaders
    holders: _containers.RepeatedCompositeFieldContainer[ErasureHolder]
    is_done: bool
    confirmed_by: _containers.RepeatedCompositeFieldContainer[ErasureHolder]
    def __init__(self, erasure_id: _Optional[str] = ..., requested_at_ms: _Optional[int] = ..., user: _Optional[str] = ..., topics: _Optional[_Iterable[_Union[ErasureStatus.Topic, _Mapping]]] = ..., key_count: _Optional[int] = ..., from_ms: _Optional[int] = ..., until_ms: _Optional[int] = ..., records: _Optional[int] = ..., readers: _Optional[_Union[ErasureReaders, _Mapping]] = ..., holders: _Optional[_Iterable[_Union[ErasureHolder, _Mapping]]] = ..., is_done: _Optional[bool] = ..., confirmed_by: _Optional[_Iterable[_Union[ErasureHolder, _Mapping]]] = ...) -> None: ...

class DescribeErasuresResponse(_message.Message):
    __slots__ = ("erasures", "has_more")
    ERASURES_FIELD_NUMBER: _ClassVar[int]
    HAS_MORE_FIELD_NUMBER: _ClassVar[int]
    erasures: _containers.RepeatedCompositeFieldContainer[ErasureStatus]
    has_more: bool
    def __init__(self, erasures: _Optional[_Iterable[_Union[ErasureStatus, _Mapping]]] = ..., has_more: _Optional[bool] = ...) -> None: ...

class ReportCopyRequest(_message.Message):
    __slots__ = ("copy", "cluster_id", "first")
    class Copy(_message.Message):
        __slots__ = ("copy_id", "kind", "name", "topics", "erasures_applied")
        class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
            __slots__ = ()
            KIND_UNSPECIFIED: _ClassVar[ReportCopyRequest.Copy.Kind]
            KIND_BACKUPS: _ClassVar[ReportCopyRequest.Copy.Kind]
            KIND_LOADER: _ClassVar[ReportCopyRequest.Copy.Kind]
            KIND_APPLICATION: _ClassVar[ReportCopyRequest.Copy.Kind]
        KIND_UNSPECIFIED: ReportCopyRequest.Copy.Kind
        KIND_BACKUPS: ReportCopyRequest.Copy.Kind
        KIND_LOADER: ReportCopyRequest.Copy.Kind
        KIND_APPLICATION: ReportCopyRequest.Copy.Kind
        COPY_ID_FIELD_NUMBER: _ClassVar[int]
        KIND_FIELD_NUMBER: _ClassVar[int]
        NAME_FIELD_NUMBER: _ClassVar[int]
        TOPICS_FIELD_NUMBER: _ClassVar[int]
        ERASURES_APPLIED_FIELD_NUMBER: _ClassVar[int]
        copy_id: str
        kind: ReportCopyRequest.Copy.Kind
        name: str
        topics: _containers.RepeatedScalarFieldContainer[str]
        erasures_applied: int
        def __init__(self, copy_id: _Optional[str] = ..., kind: _Optional[_Union[ReportCopyRequest.Copy.Kind, str]] = ..., name: _Optional[str] = ..., topics: _Optional[_Iterable[str]] = ..., erasures_applied: _Optional[int] = ...) -> None: ...
    COPY_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    FIRST_FIELD_NUMBER: _ClassVar[int]
    copy: ReportCopyRequest.Copy
    cluster_id: str
    first: int
    def __init__(self, copy: _Optional[_Union[ReportCopyRequest.Copy, _Mapping]] = ..., cluster_id: _Optional[str] = ..., first: _Optional[int] = ...) -> None: ...

class ReportCopyResponse(_message.Message):
    __slots__ = ("erasures", "end", "has_more", "cluster_id")
    ERASURES_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    HAS_MORE_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    erasures: _containers.RepeatedScalarFieldContainer[bytes]
    end: int
    has_more: bool
    cluster_id: str
    def __init__(self, erasures: _Optional[_Iterable[bytes]] = ..., end: _Optional[int] = ..., has_more: _Optional[bool] = ..., cluster_id: _Optional[str] = ...) -> None: ...

class ForgetCopiesRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class ForgetCopiesResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RepeatErasureRequest(_message.Message):
    __slots__ = ("erasure_id", "topics", "repeat_id")
    ERASURE_ID_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    REPEAT_ID_FIELD_NUMBER: _ClassVar[int]
    erasure_id: str
    topics: _containers.RepeatedScalarFieldContainer[str]
    repeat_id: str
    def __init__(self, erasure_id: _Optional[str] = ..., topics: _Optional[_Iterable[str]] = ..., repeat_id: _Optional[str] = ...) -> None: ...

class RepeatErasureResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class CheckOriginRequest(_message.Message):
    __slots__ = ("origin",)
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    origin: bytes
    def __init__(self, origin: _Optional[bytes] = ...) -> None: ...

class CheckOriginResponse(_message.Message):
    __slots__ = ("erased",)
    ERASED_FIELD_NUMBER: _ClassVar[int]
    erased: bool
    def __init__(self, erased: _Optional[bool] = ...) -> None: ...
