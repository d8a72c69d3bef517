from ottla.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class RelayMessage(_message.Message):
    __slots__ = ("broker_id", "relayed")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    RELAYED_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    relayed: _containers.RepeatedCompositeFieldContainer[Relayed]
    def __init__(self, broker_id: _Optional[int] = ..., relayed: _Optional[_Iterable[_Union[Relayed, _Mapping]]] = ...) -> None: ...

class Relayed(_message.Message):
    __slots__ = ("number", "is_cancelled", "error", "done", "partition_read", "read_partition", "offsets", "find_offset", "open_share", "acquired", "acquire", "unsettled", "settle", "close_share", "assigned", "reconcile", "await_change", "join_classic", "stay_classic", "stay_shared", "leave", "fetch_committed", "commit", "polled", "poll", "expired", "acknowledge", "unsubscribe", "key_records", "get_keys", "await_keys", "get_history", "append_outcome", "append_if", "listed_keys", "list_keys")
    class Acknowledgement(_message.Message):
        __slots__ = ("first_offset", "end_offset", "type", "retry_after_ms", "reason", "traceback", "reclaim", "no_retry")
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
        type: int
        retry_after_ms: int
        reason: str
        traceback: str
        reclaim: Relayed.Reclaim
        no_retry: bool
        def __init__(self, first_offset: _Optional[int] = ..., end_offset: _Optional[int] = ..., type: _Optional[int] = ..., retry_after_ms: _Optional[int] = ..., reason: _Optional[str] = ..., traceback: _Optional[str] = ..., reclaim: _Optional[_Union[Relayed.Reclaim, _Mapping]] = ..., no_retry: _Optional[bool] = ...) -> None: ...
    class Reclaim(_message.Message):
        __slots__ = ("topic_id", "leader_epoch", "delivery_count")
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        DELIVERY_COUNT_FIELD_NUMBER: _ClassVar[int]
        topic_id: bytes
        leader_epoch: int
        delivery_count: int
        def __init__(self, topic_id: _Optional[bytes] = ..., leader_epoch: _Optional[int] = ..., delivery_count: _Optional[int] = ...) -> None: ...
    class AcquiredRange(_message.Message):
        __slots__ = ("first_offset", "end_offset", "delivery_count")
        FIRST_OFFSET_FIELD_NUMBER: _ClassVar[int]
        END_OFFSET_FIELD_NUMBER: _ClassVar[int]
        DELIVERY_COUNT_FIELD_NUMBER: _ClassVar[int]
        first_offset: int
        end_offset: int
        delivery_count: int
        def __init__(self, first_offset: _Optional[int] = ..., end_offset: _Optional[int] = ..., delivery_count: _Optional[int] = ...) -> None: ...
    class Done(_message.Message):
        __slots__ = ()
        def __init__(self) -> None: ...
    class PartitionRead(_message.Message):
        __slots__ = ("offset", "next_offset", "end_offset", "batches")
        OFFSET_FIELD_NUMBER: _ClassVar[int]
        NEXT_OFFSET_FIELD_NUMBER: _ClassVar[int]
        END_OFFSET_FIELD_NUMBER: _ClassVar[int]
        BATCHES_FIELD_NUMBER: _ClassVar[int]
        offset: int
        next_offset: int
        end_offset: int
        batches: bytes
        def __init__(self, offset: _Optional[int] = ..., next_offset: _Optional[int] = ..., end_offset: _Optional[int] = ..., batches: _Optional[bytes] = ...) -> None: ...
    class ReadPartition(_message.Message):
        __slots__ = ("topic", "partition", "topic_id", "offset", "read_committed", "max_bytes", "first_batch_bytes_max", "waits")
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        OFFSET_FIELD_NUMBER: _ClassVar[int]
        READ_COMMITTED_FIELD_NUMBER: _ClassVar[int]
        MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
        FIRST_BATCH_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
        WAITS_FIELD_NUMBER: _ClassVar[int]
        topic: str
        partition: int
        topic_id: bytes
        offset: int
        read_committed: bool
        max_bytes: int
        first_batch_bytes_max: int
        waits: bool
        def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., topic_id: _Optional[bytes] = ..., offset: _Optional[int] = ..., read_committed: _Optional[bool] = ..., max_bytes: _Optional[int] = ..., first_batch_bytes_max: _Optional[int] = ..., waits: _Optional[bool] = ...) -> None: ...
    class Offsets(_message.Message):
        __slots__ = ("offsets",)
        OFFSETS_FIELD_NUMBER: _ClassVar[int]
        offsets: _containers.RepeatedScalarFieldContainer[int]
        def __init__(self, offsets: _Optional[_Iterable[int]] = ...) -> None: ...
    class FindOffset(_message.Message):
        __slots__ = ("topic", "partition", "timestamp_ms", "read_committed", "ended_epoch")
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        TIMESTAMP_MS_FIELD_NUMBER: _ClassVar[int]
        READ_COMMITTED_FIELD_NUMBER: _ClassVar[int]
        ENDED_EPOCH_FIELD_NUMBER: _ClassVar[int]
        topic: str
        partition: int
        timestamp_ms: int
        read_committed: bool
        ended_epoch: int
        def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., timestamp_ms: _Optional[int] = ..., read_committed: _Optional[bool] = ..., ended_epoch: _Optional[int] = ...) -> None: ...
    class OpenShare(_message.Message):
        __slots__ = ("group_id", "member_id", "topic", "topic_id", "partitions", "starts_at_latest", "read_committed", "metadata_offset")
        GROUP_ID_FIELD_NUMBER: _ClassVar[int]
        MEMBER_ID_FIELD_NUMBER: _ClassVar[int]
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        PARTITIONS_FIELD_NUMBER: _ClassVar[int]
        STARTS_AT_LATEST_FIELD_NUMBER: _ClassVar[int]
        READ_COMMITTED_FIELD_NUMBER: _ClassVar[int]
        METADATA_OFFSET_FIELD_NUMBER: _ClassVar[int]
        group_id: str
        member_id: str
        topic: str
        topic_id: bytes
        partitions: _containers.RepeatedScalarFieldContainer[int]
        starts_at_latest: bool
        read_committed: bool
        metadata_offset: int
        def __init__(self, group_id: _Optional[str] = ..., member_id: _Optional[str] = ..., topic: _Optional[str] = ..., topic_id: _Optional[bytes] = ..., partitions: _Optional[_Iterable[int]] = ..., starts_at_latest: _Optional[bool] = ..., read_committed: _Optional[bool] = ..., metadata_offset: _Optional[int] = ...) -> None: ...
    class AcquiredPart(_message.Message):
        __slots__ = ("partition", "batches", "ranges", "error")
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        BATCHES_FIELD_NUMBER: _ClassVar[int]
        RANGES_FIELD_NUMBER: _ClassVar[int]
        ERROR_FIELD_NUMBER: _ClassVar[int]
        partition: int
        batches: bytes
        ranges: _containers.RepeatedCompositeFieldContainer[Relayed.AcquiredRange]
        error: _types_pb2.Error
        def __init__(self, partition: _Optional[int] = ..., batches: _Optional[bytes] = ..., ranges: _Optional[_Iterable[_Union[Relayed.AcquiredRange, _Mapping]]] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ...) -> None: ...
    class Acquired(_message.Message):
        __slots__ = ("parts", "lock_duration_ms")
        PARTS_FIELD_NUMBER: _ClassVar[int]
        LOCK_DURATION_MS_FIELD_NUMBER: _ClassVar[int]
        parts: _containers.RepeatedCompositeFieldContainer[Relayed.AcquiredPart]
        lock_duration_ms: int
        def __init__(self, parts: _Optional[_Iterable[_Union[Relayed.AcquiredPart, _Mapping]]] = ..., lock_duration_ms: _Optional[int] = ...) -> None: ...
    class Acquire(_message.Message):
        __slots__ = ("member_id", "max_records", "waits")
        MEMBER_ID_FIELD_NUMBER: _ClassVar[int]
        MAX_RECORDS_FIELD_NUMBER: _ClassVar[int]
        WAITS_FIELD_NUMBER: _ClassVar[int]
        member_id: str
        max_records: int
        waits: bool
        def __init__(self, member_id: _Optional[str] = ..., max_records: _Optional[int] = ..., waits: _Optional[bool] = ...) -> None: ...
    class SettledPart(_message.Message):
        __slots__ = ("partition", "outcomes")
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        OUTCOMES_FIELD_NUMBER: _ClassVar[int]
        partition: int
        outcomes: _containers.RepeatedCompositeFieldContainer[Relayed.Acknowledgement]
        def __init__(self, partition: _Optional[int] = ..., outcomes: _Optional[_Iterable[_Union[Relayed.Acknowledgement, _Mapping]]] = ...) -> None: ...
    class Unsettled(_message.Message):
        __slots__ = ("partitions",)
        PARTITIONS_FIELD_NUMBER: _ClassVar[int]
        partitions: _containers.RepeatedScalarFieldContainer[int]
        def __init__(self, partitions: _Optional[_Iterable[int]] = ...) -> None: ...
    class Settle(_message.Message):
        __slots__ = ("member_id", "parts")
        MEMBER_ID_FIELD_NUMBER: _ClassVar[int]
        PARTS_FIELD_NUMBER: _ClassVar[int]
        member_id: str
        parts: _containers.RepeatedCompositeFieldContainer[Relayed.SettledPart]
        def __init__(self, member_id: _Optional[str] = ..., parts: _Optional[_Iterable[_Union[Relayed.SettledPart, _Mapping]]] = ...) -> None: ...
    class CloseShare(_message.Message):
        __slots__ = ("member_id", "counts_as_attempt")
        MEMBER_ID_FIELD_NUMBER: _ClassVar[int]
        COUNTS_AS_ATTEMPT_FIELD_NUMBER: _ClassVar[int]
        member_id: str
        counts_as_attempt: bool
        def __init__(self, member_id: _Optional[str] = ..., counts_as_attempt: _Optional[bool] = ...) -> None: ...
    class Member(_message.Message):
        __slots__ = ("group_id", "member_id", "epoch", "topic", "topic_id", "client_id", "client_host", "rebalance_timeout_ms")
        GROUP_ID_FIELD_NUMBER: _ClassVar[int]
        MEMBER_ID_FIELD_NUMBER: _ClassVar[int]
        EPOCH_FIELD_NUMBER: _ClassVar[int]
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
        CLIENT_HOST_FIELD_NUMBER: _ClassVar[int]
        REBALANCE_TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
        group_id: str
        member_id: str
        epoch: int
        topic: str
        topic_id: bytes
        client_id: str
        client_host: str
        rebalance_timeout_ms: int
        def __init__(self, group_id: _Optional[str] = ..., member_id: _Optional[str] = ..., epoch: _Optional[int] = ..., topic: _Optional[str] = ..., topic_id: _Optional[bytes] = ..., client_id: _Optional[str] = ..., client_host: _Optional[str] = ..., rebalance_timeout_ms: _Optional[int] = ...) -> None: ...
    class Assigned(_message.Message):
        __slots__ = ("member_id", "epoch", "partitions", "led_topics", "led_partition_count")
        MEMBER_ID_FIELD_NUMBER: _ClassVar[int]
        EPOCH_FIELD_NUMBER: _ClassVar[int]
        PARTITIONS_FIELD_NUMBER: _ClassVar[int]
        LED_TOPICS_FIELD_NUMBER: _ClassVar[int]
        LED_PARTITION_COUNT_FIELD_NUMBER: _ClassVar[int]
        member_id: str
        epoch: int
        partitions: _containers.RepeatedScalarFieldContainer[int]
        led_topics: _containers.RepeatedScalarFieldContainer[str]
        led_partition_count: int
        def __init__(self, member_id: _Optional[str] = ..., epoch: _Optional[int] = ..., partitions: _Optional[_Iterable[int]] = ..., led_topics: _Optional[_Iterable[str]] = ..., led_partition_count: _Optional[int] = ...) -> None: ...
    class Reconcile(_message.Message):
        __slots__ = ("member", "owned")
        MEMBER_FIELD_NUMBER: _ClassVar[int]
        OWNED_FIELD_NUMBER: _ClassVar[int]
        member: Relayed.Member
        owned: _containers.RepeatedScalarFieldContainer[int]
        def __init__(self, member: _Optional[_Union[Relayed.Member, _Mapping]] = ..., owned: _Optional[_Iterable[int]] = ...) -> None: ...
    class AwaitChange(_message.Message):
        __slots__ = ("member",)
        MEMBER_FIELD_NUMBER: _ClassVar[int]
        member: Relayed.Member
        def __init__(self, member: _Optional[_Union[Relayed.Member, _Mapping]] = ...) -> None: ...
    class JoinClassic(_message.Message):
        __slots__ = ("member",)
        MEMBER_FIELD_NUMBER: _ClassVar[int]
        member: Relayed.Member
        def __init__(self, member: _Optional[_Union[Relayed.Member, _Mapping]] = ...) -> None: ...
    class StayClassic(_message.Message):
        __slots__ = ("member", "led_topics", "led_partition_count", "is_revoking")
        MEMBER_FIELD_NUMBER: _ClassVar[int]
        LED_TOPICS_FIELD_NUMBER: _ClassVar[int]
        LED_PARTITION_COUNT_FIELD_NUMBER: _ClassVar[int]
        IS_REVOKING_FIELD_NUMBER: _ClassVar[int]
        member: Relayed.Member
        led_topics: _containers.RepeatedScalarFieldContainer[str]
        led_partition_count: int
        is_revoking: bool
        def __init__(self, member: _Optional[_Union[Relayed.Member, _Mapping]] = ..., led_topics: _Optional[_Iterable[str]] = ..., led_partition_count: _Optional[int] = ..., is_revoking: _Optional[bool] = ...) -> None: ...
    class StayShared(_message.Message):
        __slots__ = ("member",)
        MEMBER_FIELD_NUMBER: _ClassVar[int]
        member: Relayed.Member
        def __init__(self, member: _Optional[_Union[Relayed.Member, _Mapping]] = ...) -> None: ...
    class Leave(_message.Message):
        __slots__ = ("member", "is_shared")
        MEMBER_FIELD_NUMBER: _ClassVar[int]
        IS_SHARED_FIELD_NUMBER: _ClassVar[int]
        member: Relayed.Member
        is_shared: bool
        def __init__(self, member: _Optional[_Union[Relayed.Member, _Mapping]] = ..., is_shared: _Optional[bool] = ...) -> None: ...
    class FetchCommitted(_message.Message):
        __slots__ = ("member", "partitions")
        MEMBER_FIELD_NUMBER: _ClassVar[int]
        PARTITIONS_FIELD_NUMBER: _ClassVar[int]
        member: Relayed.Member
        partitions: _containers.RepeatedScalarFieldContainer[int]
        def __init__(self, member: _Optional[_Union[Relayed.Member, _Mapping]] = ..., partitions: _Optional[_Iterable[int]] = ...) -> None: ...
    class Commit(_message.Message):
        __slots__ = ("member", "partitions", "offsets", "log_epochs")
        MEMBER_FIELD_NUMBER: _ClassVar[int]
        PARTITIONS_FIELD_NUMBER: _ClassVar[int]
        OFFSETS_FIELD_NUMBER: _ClassVar[int]
        LOG_EPOCHS_FIELD_NUMBER: _ClassVar[int]
        member: Relayed.Member
        partitions: _containers.RepeatedScalarFieldContainer[int]
        offsets: _containers.RepeatedScalarFieldContainer[int]
        log_epochs: _containers.RepeatedScalarFieldContainer[int]
        def __init__(self, member: _Optional[_Union[Relayed.Member, _Mapping]] = ..., partitions: _Optional[_Iterable[int]] = ..., offsets: _Optional[_Iterable[int]] = ..., log_epochs: _Optional[_Iterable[int]] = ...) -> None: ...
    class RelayedHeader(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: bytes
        def __init__(self, key: _Optional[str] = ..., value: _Optional[bytes] = ...) -> None: ...
    class RelayedRecord(_message.Message):
        __slots__ = ("offset", "timestamp_ms", "key", "value", "headers")
        OFFSET_FIELD_NUMBER: _ClassVar[int]
        TIMESTAMP_MS_FIELD_NUMBER: _ClassVar[int]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        HEADERS_FIELD_NUMBER: _ClassVar[int]
        offset: int
        timestamp_ms: int
        key: bytes
        value: bytes
        headers: _containers.RepeatedCompositeFieldContainer[Relayed.RelayedHeader]
        def __init__(self, offset: _Optional[int] = ..., timestamp_ms: _Optional[int] = ..., key: _Optional[bytes] = ..., value: _Optional[bytes] = ..., headers: _Optional[_Iterable[_Union[Relayed.RelayedHeader, _Mapping]]] = ...) -> None: ...
    class RelayedPart(_message.Message):
        __slots__ = ("partition", "records", "delivery_count")
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        RECORDS_FIELD_NUMBER: _ClassVar[int]
        DELIVERY_COUNT_FIELD_NUMBER: _ClassVar[int]
        partition: int
        records: _containers.RepeatedCompositeFieldContainer[Relayed.RelayedRecord]
        delivery_count: int
        def __init__(self, partition: _Optional[int] = ..., records: _Optional[_Iterable[_Union[Relayed.RelayedRecord, _Mapping]]] = ..., delivery_count: _Optional[int] = ...) -> None: ...
    class Polled(_message.Message):
        __slots__ = ("position", "first_number", "parts")
        POSITION_FIELD_NUMBER: _ClassVar[int]
        FIRST_NUMBER_FIELD_NUMBER: _ClassVar[int]
        PARTS_FIELD_NUMBER: _ClassVar[int]
        position: str
        first_number: int
        parts: _containers.RepeatedCompositeFieldContainer[Relayed.RelayedPart]
        def __init__(self, position: _Optional[str] = ..., first_number: _Optional[int] = ..., parts: _Optional[_Iterable[_Union[Relayed.RelayedPart, _Mapping]]] = ...) -> None: ...
    class Poll(_message.Message):
        __slots__ = ("principal", "host", "topic", "group_id", "is_queue", "position", "max_wait_ms", "max_records", "max_bytes", "idle_timeout_ms")
        PRINCIPAL_FIELD_NUMBER: _ClassVar[int]
        HOST_FIELD_NUMBER: _ClassVar[int]
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        GROUP_ID_FIELD_NUMBER: _ClassVar[int]
        IS_QUEUE_FIELD_NUMBER: _ClassVar[int]
        POSITION_FIELD_NUMBER: _ClassVar[int]
        MAX_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
        MAX_RECORDS_FIELD_NUMBER: _ClassVar[int]
        MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
        IDLE_TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
        principal: str
        host: str
        topic: str
        group_id: str
        is_queue: bool
        position: str
        max_wait_ms: int
        max_records: int
        max_bytes: int
        idle_timeout_ms: int
        def __init__(self, principal: _Optional[str] = ..., host: _Optional[str] = ..., topic: _Optional[str] = ..., group_id: _Optional[str] = ..., is_queue: _Optional[bool] = ..., position: _Optional[str] = ..., max_wait_ms: _Optional[int] = ..., max_records: _Optional[int] = ..., max_bytes: _Optional[int] = ..., idle_timeout_ms: _Optional[int] = ...) -> None: ...
    class Expired(_message.Message):
        __slots__ = ("ack_ids",)
        ACK_IDS_FIELD_NUMBER: _ClassVar[int]
        ack_ids: _containers.RepeatedScalarFieldContainer[str]
        def __init__(self, ack_ids: _Optional[_Iterable[str]] = ...) -> None: ...
    class Acknowledge(_message.Message):
        __slots__ = ("principal", "host", "accept", "retry", "reject", "retry_after_ms", "reason", "give_back")
        PRINCIPAL_FIELD_NUMBER: _ClassVar[int]
        HOST_FIELD_NUMBER: _ClassVar[int]
        ACCEPT_FIELD_NUMBER: _ClassVar[int]
        RETRY_FIELD_NUMBER: _ClassVar[int]
        REJECT_FIELD_NUMBER: _ClassVar[int]
        RETRY_AFTER_MS_FIELD_NUMBER: _ClassVar[int]
        REASON_FIELD_NUMBER: _ClassVar[int]
        GIVE_BACK_FIELD_NUMBER: _ClassVar[int]
        principal: str
        host: str
        accept: _containers.RepeatedScalarFieldContainer[str]
        retry: _containers.RepeatedScalarFieldContainer[str]
        reject: _containers.RepeatedScalarFieldContainer[str]
        retry_after_ms: int
        reason: str
        give_back: _containers.RepeatedScalarFieldContainer[str]
        def __init__(self, principal: _Optional[str] = ..., host: _Optional[str] = ..., accept: _Optional[_Iterable[str]] = ..., retry: _Optional[_Iterable[str]] = ..., reject: _Optional[_Iterable[str]] = ..., retry_after_ms: _Optional[int] = ..., reason: _Optional[str] = ..., give_back: _Optional[_Iterable[str]] = ...) -> None: ...
    class Unsubscribe(_message.Message):
        __slots__ = ("principal", "host", "subscription_id")
        PRINCIPAL_FIELD_NUMBER: _ClassVar[int]
        HOST_FIELD_NUMBER: _ClassVar[int]
        SUBSCRIPTION_ID_FIELD_NUMBER: _ClassVar[int]
        principal: str
        host: str
        subscription_id: str
        def __init__(self, principal: _Optional[str] = ..., host: _Optional[str] = ..., subscription_id: _Optional[str] = ...) -> None: ...
    class KeyPartition(_message.Message):
        __slots__ = ("topic", "partition", "topic_id", "leader_epoch", "timeout_ms")
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
        topic: str
        partition: int
        topic_id: bytes
        leader_epoch: int
        timeout_ms: int
        def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., topic_id: _Optional[bytes] = ..., leader_epoch: _Optional[int] = ..., timeout_ms: _Optional[int] = ...) -> None: ...
    class KeyRecords(_message.Message):
        __slots__ = ("records", "absent", "has_more")
        RECORDS_FIELD_NUMBER: _ClassVar[int]
        ABSENT_FIELD_NUMBER: _ClassVar[int]
        HAS_MORE_FIELD_NUMBER: _ClassVar[int]
        records: _containers.RepeatedCompositeFieldContainer[_types_pb2.Record]
        absent: _containers.RepeatedScalarFieldContainer[bytes]
        has_more: bool
        def __init__(self, records: _Optional[_Iterable[_Union[_types_pb2.Record, _Mapping]]] = ..., absent: _Optional[_Iterable[bytes]] = ..., has_more: _Optional[bool] = ...) -> None: ...
    class GetKeys(_message.Message):
        __slots__ = ("at", "keys", "max_bytes")
        AT_FIELD_NUMBER: _ClassVar[int]
        KEYS_FIELD_NUMBER: _ClassVar[int]
        MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
        at: Relayed.KeyPartition
        keys: _containers.RepeatedScalarFieldContainer[bytes]
        max_bytes: int
        def __init__(self, at: _Optional[_Union[Relayed.KeyPartition, _Mapping]] = ..., keys: _Optional[_Iterable[bytes]] = ..., max_bytes: _Optional[int] = ...) -> None: ...
    class AwaitKeys(_message.Message):
        __slots__ = ("at", "keys", "offsets", "max_bytes", "max_wait_ms")
        AT_FIELD_NUMBER: _ClassVar[int]
        KEYS_FIELD_NUMBER: _ClassVar[int]
        OFFSETS_FIELD_NUMBER: _ClassVar[int]
        MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
        MAX_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
        at: Relayed.KeyPartition
        keys: _containers.RepeatedScalarFieldContainer[bytes]
        offsets: _containers.RepeatedScalarFieldContainer[int]
        max_bytes: int
        max_wait_ms: int
        def __init__(self, at: _Optional[_Union[Relayed.KeyPartition, _Mapping]] = ..., keys: _Optional[_Iterable[bytes]] = ..., offsets: _Optional[_Iterable[int]] = ..., max_bytes: _Optional[int] = ..., max_wait_ms: _Optional[int] = ...) -> None: ...
    class GetHistory(_message.Message):
        __slots__ = ("at", "key", "after", "before", "newest_first", "limit", "max_bytes")
        AT_FIELD_NUMBER: _ClassVar[int]
        KEY_FIELD_NUMBER: _ClassVar[int]
        AFTER_FIELD_NUMBER: _ClassVar[int]
        BEFORE_FIELD_NUMBER: _ClassVar[int]
        NEWEST_FIRST_FIELD_NUMBER: _ClassVar[int]
        LIMIT_FIELD_NUMBER: _ClassVar[int]
        MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
        at: Relayed.KeyPartition
        key: bytes
        after: int
        before: int
        newest_first: bool
        limit: int
        max_bytes: int
        def __init__(self, at: _Optional[_Union[Relayed.KeyPartition, _Mapping]] = ..., key: _Optional[bytes] = ..., after: _Optional[int] = ..., before: _Optional[int] = ..., newest_first: _Optional[bool] = ..., limit: _Optional[int] = ..., max_bytes: _Optional[int] = ...) -> None: ...
    class ListedKeys(_message.Message):
        __slots__ = ("keys", "end")
        KEYS_FIELD_NUMBER: _ClassVar[int]
        END_FIELD_NUMBER: _ClassVar[int]
        keys: _containers.RepeatedScalarFieldContainer[bytes]
        end: bytes
        def __init__(self, keys: _Optional[_Iterable[bytes]] = ..., end: _Optional[bytes] = ...) -> None: ...
    class ListKeys(_message.Message):
        __slots__ = ("at", "start", "limit", "max_bytes", "work_ms")
        AT_FIELD_NUMBER: _ClassVar[int]
        START_FIELD_NUMBER: _ClassVar[int]
        LIMIT_FIELD_NUMBER: _ClassVar[int]
        MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
        WORK_MS_FIELD_NUMBER: _ClassVar[int]
        at: Relayed.KeyPartition
        start: bytes
        limit: int
        max_bytes: int
        work_ms: int
        def __init__(self, at: _Optional[_Union[Relayed.KeyPartition, _Mapping]] = ..., start: _Optional[bytes] = ..., limit: _Optional[int] = ..., max_bytes: _Optional[int] = ..., work_ms: _Optional[int] = ...) -> None: ...
    class AppendOutcome(_message.Message):
        __slots__ = ("offset", "is_repeat", "conflicting_key")
        OFFSET_FIELD_NUMBER: _ClassVar[int]
        IS_REPEAT_FIELD_NUMBER: _ClassVar[int]
        CONFLICTING_KEY_FIELD_NUMBER: _ClassVar[int]
        offset: int
        is_repeat: bool
        conflicting_key: bytes
        def __init__(self, offset: _Optional[int] = ..., is_repeat: _Optional[bool] = ..., conflicting_key: _Optional[bytes] = ...) -> None: ...
    class AppendIf(_message.Message):
        __slots__ = ("at", "batch", "keys", "offsets")
        AT_FIELD_NUMBER: _ClassVar[int]
        BATCH_FIELD_NUMBER: _ClassVar[int]
        KEYS_FIELD_NUMBER: _ClassVar[int]
        OFFSETS_FIELD_NUMBER: _ClassVar[int]
        at: Relayed.KeyPartition
        batch: bytes
        keys: _containers.RepeatedScalarFieldContainer[bytes]
        offsets: _containers.RepeatedScalarFieldContainer[int]
        def __init__(self, at: _Optional[_Union[Relayed.KeyPartition, _Mapping]] = ..., batch: _Optional[bytes] = ..., keys: _Optional[_Iterable[bytes]] = ..., offsets: _Optional[_Iterable[int]] = ...) -> None: ...
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    IS_CANCELLED_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_READ_FIELD_NUMBER: _ClassVar[int]
    READ_PARTITION_FIELD_NUMBER: _ClassVar[int]
    OFFSETS_FIELD_NUMBER: _ClassVar[int]
    FIND_OFFSET_FIELD_NUMBER: _ClassVar[int]
    OPEN_SHARE_FIELD_NUMBER: _ClassVar[int]
    ACQUIRED_FIELD_NUMBER: _ClassVar[int]
    ACQUIRE_FIELD_NUMBER: _ClassVar[int]
    UNSETTLED_FIELD_NUMBER: _ClassVar[int]
    SETTLE_FIELD_NUMBER: _ClassVar[int]
    CLOSE_SHARE_FIELD_NUMBER: _ClassVar[int]
    ASSIGNED_FIELD_NUMBER: _ClassVar[int]
    RECONCILE_FIELD_NUMBER: _ClassVar[int]
    AWAIT_CHANGE_FIELD_NUMBER: _ClassVar[int]
    JOIN_CLASSIC_FIELD_NUMBER: _ClassVar[int]
    STAY_CLASSIC_FIELD_NUMBER: _ClassVar[int]
    STAY_SHARED_FIELD_NUMBER: _ClassVar[int]
    LEAVE_FIELD_NUMBER: _ClassVar[int]
    FETCH_COMMITTED_FIELD_NUMBER: _ClassVar[int]
    COMMIT_FIELD_NUMBER: _ClassVar[int]
    POLLED_FIELD_NUMBER: _ClassVar[int]
    POLL_FIELD_NUMBER: _ClassVar[int]
    EXPIRED_FIELD_NUMBER: _ClassVar[int]
    ACKNOWLEDGE_FIELD_NUMBER: _ClassVar[int]
    UNSUBSCRIBE_FIELD_NUMBER: _ClassVar[int]
    KEY_RECORDS_FIELD_NUMBER: _ClassVar[int]
    GET_KEYS_FIELD_NUMBER: _ClassVar[int]
    AWAIT_KEYS_FIELD_NUMBER: _ClassVar[int]
    GET_HISTORY_FIELD_NUMBER: _ClassVar[int]
    APPEND_OUTCOME_FIELD_NUMBER: _ClassVar[int]
    APPEND_IF_FIELD_NUMBER: _ClassVar[int]
    LISTED_KEYS_FIELD_NUMBER: _ClassVar[int]
    LIST_KEYS_FIELD_NUMBER: _ClassVar[int]
    number: int
    is_cancelled: bool
    error: _types_pb2.Error
    done: Relayed.Done
    partition_read: Relayed.PartitionRead
    read_partition: Relayed.ReadPartition
    offsets: Relayed.Offsets
    find_offset: Relayed.FindOffset
    open_share: Relayed.OpenShare
    acquired: Relayed.Acquired
    acquire: Relayed.Acquire
    unsettled: Relayed.Unsettled
    settle: Relayed.Settle
    close_share: Relayed.CloseShare
    assigned: Relayed.Assigned
    reconcile: Relayed.Reconcile
    await_change: Relayed.AwaitChange
    join_classic: Relayed.JoinClassic
    stay_classic: Relayed.StayClassic
    stay_shared: Relayed.StayShared
    leave: Relayed.Leave
    fetch_committed: Relayed.FetchCommitted
    commit: Relayed.Commit
    polled: Relayed.Polled
    poll: Relayed.Poll
    expired: Relayed.Expired
    acknowledge: Relayed.Acknowledge
    unsubscribe: Relayed.Unsubscribe
    key_records: Relayed.KeyRecords
    get_keys: Relayed.GetKeys
    await_keys: Relayed.AwaitKeys
    get_history: Relayed.GetHistory
    append_outcome: Relayed.AppendOutcome
    append_if: Relayed.AppendIf
    listed_keys: Relayed.ListedKeys
    list_keys: Relayed.ListKeys
    def __init__(self, number: _Optional[int] = ..., is_cancelled: _Optional[bool] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ..., done: _Optional[_Union[Relayed.Done, _Mapping]] = ..., partition_read: _Optional[_Union[Relayed.PartitionRead, _Mapping]] = ..., read_partition: _Optional[_Union[Relayed.ReadPartition, _Mapping]] = ..., offsets: _Optional[_Union[Relayed.Offsets, _Mapping]] = ..., find_offset: _Optional[_Union[Relayed.FindOffset, _Mapping]] = ..., open_share: _Optional[_Union[Relayed.OpenShare, _Mapping]] = ..., acquired: _Optional[_Union[Relayed.Acquired, _Mapping]] = ..., acquire: _Optional[_Union[Relayed.Acquire, _Mapping]] = ..., unsettled: _Optional[_Union[Relayed.Unsettled, _Mapping]] = ..., settle: _Optional[_Union[Relayed.Settle, _Mapping]] = ..., close_share: _Optional[_Union[Relayed.CloseShare, _Mapping]] = ..., assigned: _Optional[_Union[Relayed.Assigned, _Mapping]] = ..., reconcile: _Optional[_Union[Relayed.Reconcile, _Mapping]] = ..., await_change: _Optional[_Union[Relayed.AwaitChange, _Mapping]] = ..., join_classic: _Optional[_Union[Relayed.JoinClassic, _Mapping]] = ..., stay_classic: _Optional[_Union[Relayed.StayClassic, _Mapping]] = ..., stay_shared: _Optional[_Union[Relayed.StayShared, _Mapping]] = ..., leave: _Optional[_Union[Relayed.Leave, _Mapping]] = ..., fetch_committed: _Optional[_Union[Relayed.FetchCommitted, _Mapping]] = ..., commit: _Optional[_Union[Relayed.Commit, _Mapping]] = ..., polled: _Optional[_Union[Relayed.Polled, _Mapping]] = ..., poll: _Optional[_Union[Relayed.Poll, _Mapping]] = ..., expired: _Optional[_Union[Relayed.Expired, _Mapping]] = ..., acknowledge: _Optional[_Union[Relayed.Acknowledge, _Mapping]] = ..., unsubscribe: _Optional[_Union[Relayed.Unsubscribe, _Mapping]] = ..., key_records: _Optional[_Union[Relayed.KeyRecords, _Mapping]] = ..., get_keys: _Optional[_Union[Relayed.GetKeys, _Mapping]] = ..., await_keys: _Optional[_Union[Relayed.AwaitKeys, _Mapping]] = ..., get_history: _Optional[_Union[Relayed.GetHistory, _Mapping]] = ..., append_outcome: _Optional[_Union[Relayed.AppendOutcome, _Mapping]] = ..., append_if: _Optional[_Union[Relayed.AppendIf, _Mapping]] = ..., listed_keys: _Optional[_Union[Relayed.ListedKeys, _Mapping]] = ..., list_keys: _Optional[_Union[Relayed.ListKeys, _Mapping]] = ...) -> None: ...
