from ottla.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class PublishRequest(_message.Message):
    __slots__ = ("topic", "records", "publisher", "sequence", "timeout_ms", "partition", "partition_count", "schema", "key_schema", "schedule")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    PUBLISHER_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    PARTITION_COUNT_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    KEY_SCHEMA_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    topic: str
    records: _containers.RepeatedCompositeFieldContainer[_types_pb2.Record]
    publisher: str
    sequence: int
    timeout_ms: int
    partition: int
    partition_count: int
    schema: bool
    key_schema: bool
    schedule: Schedule
    def __init__(self, topic: _Optional[str] = ..., records: _Optional[_Iterable[_Union[_types_pb2.Record, _Mapping]]] = ..., publisher: _Optional[str] = ..., sequence: _Optional[int] = ..., timeout_ms: _Optional[int] = ..., partition: _Optional[int] = ..., partition_count: _Optional[int] = ..., schema: _Optional[bool] = ..., key_schema: _Optional[bool] = ..., schedule: _Optional[_Union[Schedule, _Mapping]] = ...) -> None: ...

class Schedule(_message.Message):
    __slots__ = ("delay_ms", "not_before_ms", "cancel", "id")
    DELAY_MS_FIELD_NUMBER: _ClassVar[int]
    NOT_BEFORE_MS_FIELD_NUMBER: _ClassVar[int]
    CANCEL_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    delay_ms: int
    not_before_ms: int
    cancel: bool
    id: str
    def __init__(self, delay_ms: _Optional[int] = ..., not_before_ms: _Optional[int] = ..., cancel: _Optional[bool] = ..., id: _Optional[str] = ...) -> None: ...

class PublishResponse(_message.Message):
    __slots__ = ("records", "sequence", "partition_count", "duplicate")
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_COUNT_FIELD_NUMBER: _ClassVar[int]
    DUPLICATE_FIELD_NUMBER: _ClassVar[int]
    records: _containers.RepeatedCompositeFieldContainer[PublishedRecord]
    sequence: int
    partition_count: int
    duplicate: bool
    def __init__(self, records: _Optional[_Iterable[_Union[PublishedRecord, _Mapping]]] = ..., sequence: _Optional[int] = ..., partition_count: _Optional[int] = ..., duplicate: _Optional[bool] = ...) -> None: ...

class PublishedRecord(_message.Message):
    __slots__ = ("partition", "offset")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    partition: int
    offset: int
    def __init__(self, partition: _Optional[int] = ..., offset: _Optional[int] = ...) -> None: ...

class SubscribeRequest(_message.Message):
    __slots__ = ("topic", "group", "queue", "earliest", "latest", "timestamp_ms", "offsets", "position", "read_uncommitted", "max_unacknowledged", "ack_timeout_ms", "ack", "retry", "reject", "retry_after_ms", "reason", "give_back", "confirm", "topics", "heartbeat_ms")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    EARLIEST_FIELD_NUMBER: _ClassVar[int]
    LATEST_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_MS_FIELD_NUMBER: _ClassVar[int]
    OFFSETS_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    READ_UNCOMMITTED_FIELD_NUMBER: _ClassVar[int]
    MAX_UNACKNOWLEDGED_FIELD_NUMBER: _ClassVar[int]
    ACK_TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    ACK_FIELD_NUMBER: _ClassVar[int]
    RETRY_FIELD_NUMBER: _ClassVar[int]
    REJECT_FIELD_NUMBER: _ClassVar[int]
    RETRY_AFTER_MS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    GIVE_BACK_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_MS_FIELD_NUMBER: _ClassVar[int]
    topic: str
    group: str
    queue: bool
    earliest: bool
    latest: bool
    timestamp_ms: int
    offsets: PartitionOffsets
    position: str
    read_uncommitted: bool
    max_unacknowledged: int
    ack_timeout_ms: int
    ack: _containers.RepeatedScalarFieldContainer[str]
    retry: _containers.RepeatedScalarFieldContainer[str]
    reject: _containers.RepeatedScalarFieldContainer[str]
    retry_after_ms: int
    reason: str
    give_back: _containers.RepeatedScalarFieldContainer[str]
    confirm: bool
    topics: _containers.RepeatedScalarFieldContainer[str]
    heartbeat_ms: int
    def __init__(self, topic: _Optional[str] = ..., group: _Optional[str] = ..., queue: _Optional[bool] = ..., earliest: _Optional[bool] = ..., latest: _Optional[bool] = ..., timestamp_ms: _Optional[int] = ..., offsets: _Optional[_Union[PartitionOffsets, _Mapping]] = ..., position: _Optional[str] = ..., read_uncommitted: _Optional[bool] = ..., max_unacknowledged: _Optional[int] = ..., ack_timeout_ms: _Optional[int] = ..., ack: _Optional[_Iterable[str]] = ..., retry: _Optional[_Iterable[str]] = ..., reject: _Optional[_Iterable[str]] = ..., retry_after_ms: _Optional[int] = ..., reason: _Optional[str] = ..., give_back: _Optional[_Iterable[str]] = ..., confirm: _Optional[bool] = ..., topics: _Optional[_Iterable[str]] = ..., heartbeat_ms: _Optional[int] = ...) -> None: ...

class PartitionOffsets(_message.Message):
    __slots__ = ("by_partition",)
    class ByPartitionEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: int
        value: int
        def __init__(self, key: _Optional[int] = ..., value: _Optional[int] = ...) -> None: ...
    BY_PARTITION_FIELD_NUMBER: _ClassVar[int]
    by_partition: _containers.ScalarMap[int, int]
    def __init__(self, by_partition: _Optional[_Mapping[int, int]] = ...) -> None: ...

class SubscribeResponse(_message.Message):
    __slots__ = ("records", "position", "ack_id", "expired_ack_ids", "stored_ack_ids", "topic")
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    ACK_ID_FIELD_NUMBER: _ClassVar[int]
    EXPIRED_ACK_IDS_FIELD_NUMBER: _ClassVar[int]
    STORED_ACK_IDS_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    records: _containers.RepeatedCompositeFieldContainer[ReceivedRecord]
    position: str
    ack_id: str
    expired_ack_ids: _containers.RepeatedScalarFieldContainer[str]
    stored_ack_ids: _containers.RepeatedScalarFieldContainer[str]
    topic: str
    def __init__(self, records: _Optional[_Iterable[_Union[ReceivedRecord, _Mapping]]] = ..., position: _Optional[str] = ..., ack_id: _Optional[str] = ..., expired_ack_ids: _Optional[_Iterable[str]] = ..., stored_ack_ids: _Optional[_Iterable[str]] = ..., topic: _Optional[str] = ...) -> None: ...

class ReceivedRecord(_message.Message):
    __slots__ = ("key", "value", "headers", "timestamp_ms", "offset", "partition", "ack_id", "delivery_count")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    HEADERS_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_MS_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    ACK_ID_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_COUNT_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    value: bytes
    headers: _containers.RepeatedCompositeFieldContainer[_types_pb2.Header]
    timestamp_ms: int
    offset: int
    partition: int
    ack_id: str
    delivery_count: int
    def __init__(self, key: _Optional[bytes] = ..., value: _Optional[bytes] = ..., headers: _Optional[_Iterable[_Union[_types_pb2.Header, _Mapping]]] = ..., timestamp_ms: _Optional[int] = ..., offset: _Optional[int] = ..., partition: _Optional[int] = ..., ack_id: _Optional[str] = ..., delivery_count: _Optional[int] = ...) -> None: ...
