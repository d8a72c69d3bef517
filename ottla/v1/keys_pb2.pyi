from ottla.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class KeyVersion(_message.Message):
    __slots__ = ("key", "offset", "absent")
    KEY_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    ABSENT_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    offset: int
    absent: bool
    def __init__(self, key: _Optional[bytes] = ..., offset: _Optional[int] = ..., absent: _Optional[bool] = ...) -> None: ...

class ReadKeysRequest(_message.Message):
    __slots__ = ("topic", "incarnation", "timeout_ms", "keys")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    topic: str
    incarnation: str
    timeout_ms: int
    keys: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, topic: _Optional[str] = ..., incarnation: _Optional[str] = ..., timeout_ms: _Optional[int] = ..., keys: _Optional[_Iterable[bytes]] = ...) -> None: ...

class WaitForKeysRequest(_message.Message):
    __slots__ = ("topic", "incarnation", "timeout_ms", "after", "wait_ms")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    topic: str
    incarnation: str
    timeout_ms: int
    after: _containers.RepeatedCompositeFieldContainer[KeyVersion]
    wait_ms: int
    def __init__(self, topic: _Optional[str] = ..., incarnation: _Optional[str] = ..., timeout_ms: _Optional[int] = ..., after: _Optional[_Iterable[_Union[KeyVersion, _Mapping]]] = ..., wait_ms: _Optional[int] = ...) -> None: ...

class KeyStates(_message.Message):
    __slots__ = ("incarnation", "states")
    class State(_message.Message):
        __slots__ = ("key", "partition", "record")
        KEY_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        RECORD_FIELD_NUMBER: _ClassVar[int]
        key: bytes
        partition: int
        record: _types_pb2.Record
        def __init__(self, key: _Optional[bytes] = ..., partition: _Optional[int] = ..., record: _Optional[_Union[_types_pb2.Record, _Mapping]] = ...) -> None: ...
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    STATES_FIELD_NUMBER: _ClassVar[int]
    incarnation: str
    states: _containers.RepeatedCompositeFieldContainer[KeyStates.State]
    def __init__(self, incarnation: _Optional[str] = ..., states: _Optional[_Iterable[_Union[KeyStates.State, _Mapping]]] = ...) -> None: ...

class ReadHistoryRequest(_message.Message):
    __slots__ = ("topic", "incarnation", "timeout_ms", "key", "after", "before", "newest_first", "limit")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    NEWEST_FIRST_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    topic: str
    incarnation: str
    timeout_ms: int
    key: bytes
    after: int
    before: int
    newest_first: bool
    limit: int
    def __init__(self, topic: _Optional[str] = ..., incarnation: _Optional[str] = ..., timeout_ms: _Optional[int] = ..., key: _Optional[bytes] = ..., after: _Optional[int] = ..., before: _Optional[int] = ..., newest_first: _Optional[bool] = ..., limit: _Optional[int] = ...) -> None: ...

class ReadHistoryResponse(_message.Message):
    __slots__ = ("incarnation", "partition", "records", "has_more")
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    HAS_MORE_FIELD_NUMBER: _ClassVar[int]
    incarnation: str
    partition: int
    records: _containers.RepeatedCompositeFieldContainer[_types_pb2.Record]
    has_more: bool
    def __init__(self, incarnation: _Optional[str] = ..., partition: _Optional[int] = ..., records: _Optional[_Iterable[_Union[_types_pb2.Record, _Mapping]]] = ..., has_more: _Optional[bool] = ...) -> None: ...

class ListKeysRequest(_message.Message):
    __slots__ = ("topic", "timeout_ms", "cursor", "limit")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    topic: str
    timeout_ms: int
    cursor: str
    limit: int
    def __init__(self, topic: _Optional[str] = ..., timeout_ms: _Optional[int] = ..., cursor: _Optional[str] = ..., limit: _Optional[int] = ...) -> None: ...

class ListKeysResponse(_message.Message):
    __slots__ = ("keys", "cursor")
    KEYS_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedScalarFieldContainer[bytes]
    cursor: str
    def __init__(self, keys: _Optional[_Iterable[bytes]] = ..., cursor: _Optional[str] = ...) -> None: ...

class AppendIfRequest(_message.Message):
    __slots__ = ("topic", "incarnation", "timeout_ms", "records", "conditions", "publisher", "sequence")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    CONDITIONS_FIELD_NUMBER: _ClassVar[int]
    PUBLISHER_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    topic: str
    incarnation: str
    timeout_ms: int
    records: _containers.RepeatedCompositeFieldContainer[_types_pb2.Record]
    conditions: _containers.RepeatedCompositeFieldContainer[KeyVersion]
    publisher: str
    sequence: int
    def __init__(self, topic: _Optional[str] = ..., incarnation: _Optional[str] = ..., timeout_ms: _Optional[int] = ..., records: _Optional[_Iterable[_Union[_types_pb2.Record, _Mapping]]] = ..., conditions: _Optional[_Iterable[_Union[KeyVersion, _Mapping]]] = ..., publisher: _Optional[str] = ..., sequence: _Optional[int] = ...) -> None: ...

class AppendIfResponse(_message.Message):
    __slots__ = ("written", "conflict")
    class Written(_message.Message):
        __slots__ = ("incarnation", "partition", "first_offset", "last_offset", "duplicate")
        INCARNATION_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        FIRST_OFFSET_FIELD_NUMBER: _ClassVar[int]
        LAST_OFFSET_FIELD_NUMBER: _ClassVar[int]
        DUPLICATE_FIELD_NUMBER: _ClassVar[int]
        incarnation: str
        partition: int
        first_offset: int
        last_offset: int
        duplicate: bool
        def __init__(self, incarnation: _Optional[str] = ..., partition: _Optional[int] = ..., first_offset: _Optional[int] = ..., last_offset: _Optional[int] = ..., duplicate: _Optional[bool] = ...) -> None: ...
    class Conflict(_message.Message):
        __slots__ = ("current", "permanent", "incarnation")
        CURRENT_FIELD_NUMBER: _ClassVar[int]
        PERMANENT_FIELD_NUMBER: _ClassVar[int]
        INCARNATION_FIELD_NUMBER: _ClassVar[int]
        current: KeyVersion
        permanent: bool
        incarnation: str
        def __init__(self, current: _Optional[_Union[KeyVersion, _Mapping]] = ..., permanent: _Optional[bool] = ..., incarnation: _Optional[str] = ...) -> None: ...
    WRITTEN_FIELD_NUMBER: _ClassVar[int]
    CONFLICT_FIELD_NUMBER: _ClassVar[int]
    written: AppendIfResponse.Written
    conflict: AppendIfResponse.Conflict
    def __init__(self, written: _Optional[_Union[AppendIfResponse.Written, _Mapping]] = ..., conflict: _Optional[_Union[AppendIfResponse.Conflict, _Mapping]] = ...) -> None: ...

class KeyCalls(_message.Message):
    __slots__ = ("calls",)
    class Call(_message.Message):
        __slots__ = ("number", "read", "wait", "history", "append", "cancel")
        NUMBER_FIELD_NUMBER: _ClassVar[int]
        READ_FIELD_NUMBER: _ClassVar[int]
        WAIT_FIELD_NUMBER: _ClassVar[int]
        HISTORY_FIELD_NUMBER: _ClassVar[int]
        APPEND_FIELD_NUMBER: _ClassVar[int]
        CANCEL_FIELD_NUMBER: _ClassVar[int]
        number: int
        read: ReadKeysRequest
        wait: WaitForKeysRequest
        history: ReadHistoryRequest
        append: AppendIfRequest
        cancel: bool
        def __init__(self, number: _Optional[int] = ..., read: _Optional[_Union[ReadKeysRequest, _Mapping]] = ..., wait: _Optional[_Union[WaitForKeysRequest, _Mapping]] = ..., history: _Optional[_Union[ReadHistoryRequest, _Mapping]] = ..., append: _Optional[_Union[AppendIfRequest, _Mapping]] = ..., cancel: _Optional[bool] = ...) -> None: ...
    CALLS_FIELD_NUMBER: _ClassVar[int]
    calls: _containers.RepeatedCompositeFieldContainer[KeyCalls.Call]
    def __init__(self, calls: _Optional[_Iterable[_Union[KeyCalls.Call, _Mapping]]] = ...) -> None: ...

class KeyReplies(_message.Message):
    __slots__ = ("replies",)
    class Reply(_message.Message):
        __slots__ = ("number", "read", "wait", "history", "append", "error")
        NUMBER_FIELD_NUMBER: _ClassVar[int]
        READ_FIELD_NUMBER: _ClassVar[int]
        WAIT_FIELD_NUMBER: _ClassVar[int]
        HISTORY_FIELD_NUMBER: _ClassVar[int]
        APPEND_FIELD_NUMBER: _ClassVar[int]
        ERROR_FIELD_NUMBER: _ClassVar[int]
        number: int
        read: KeyStates
        wait: KeyStates
        history: ReadHistoryResponse
        append: AppendIfResponse
        error: _types_pb2.Error
        def __init__(self, number: _Optional[int] = ..., read: _Optional[_Union[KeyStates, _Mapping]] = ..., wait: _Optional[_Union[KeyStates, _Mapping]] = ..., history: _Optional[_Union[ReadHistoryResponse, _Mapping]] = ..., append: _Optional[_Union[AppendIfResponse, _Mapping]] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ...) -> None: ...
    REPLIES_FIELD_NUMBER: _ClassVar[int]
    replies: _containers.RepeatedCompositeFieldContainer[KeyReplies.Reply]
    def __init__(self, replies: _Optional[_Iterable[_Union[KeyReplies.Reply, _Mapping]]] = ...) -> None: ...
