from ottla.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ForwardRequest(_message.Message):
    __slots__ = ("runs", "broker_id")
    class Run(_message.Message):
        __slots__ = ("number", "topic", "partition", "topic_id", "leader_epoch", "batches", "uses_reserve", "erasure_count", "is_probe")
        NUMBER_FIELD_NUMBER: _ClassVar[int]
        TOPIC_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        BATCHES_FIELD_NUMBER: _ClassVar[int]
        USES_RESERVE_FIELD_NUMBER: _ClassVar[int]
        ERASURE_COUNT_FIELD_NUMBER: _ClassVar[int]
        IS_PROBE_FIELD_NUMBER: _ClassVar[int]
        number: int
        topic: str
        partition: int
        topic_id: bytes
        leader_epoch: int
        batches: _containers.RepeatedScalarFieldContainer[bytes]
        uses_reserve: bool
        erasure_count: int
        is_probe: bool
        def __init__(self, number: _Optional[int] = ..., topic: _Optional[str] = ..., partition: _Optional[int] = ..., topic_id: _Optional[bytes] = ..., leader_epoch: _Optional[int] = ..., batches: _Optional[_Iterable[bytes]] = ..., uses_reserve: _Optional[bool] = ..., erasure_count: _Optional[int] = ..., is_probe: _Optional[bool] = ...) -> None: ...
    RUNS_FIELD_NUMBER: _ClassVar[int]
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    runs: _containers.RepeatedCompositeFieldContainer[ForwardRequest.Run]
    broker_id: int
    def __init__(self, runs: _Optional[_Iterable[_Union[ForwardRequest.Run, _Mapping]]] = ..., broker_id: _Optional[int] = ...) -> None: ...

class ForwardResponse(_message.Message):
    __slots__ = ("runs",)
    class Result(_message.Message):
        __slots__ = ("error", "base_offset", "end_offset", "log_append_time_ms", "log_start_offset", "is_repeat")
        ERROR_FIELD_NUMBER: _ClassVar[int]
        BASE_OFFSET_FIELD_NUMBER: _ClassVar[int]
        END_OFFSET_FIELD_NUMBER: _ClassVar[int]
        LOG_APPEND_TIME_MS_FIELD_NUMBER: _ClassVar[int]
        LOG_START_OFFSET_FIELD_NUMBER: _ClassVar[int]
        IS_REPEAT_FIELD_NUMBER: _ClassVar[int]
        error: _types_pb2.Error
        base_offset: int
        end_offset: int
        log_append_time_ms: int
        log_start_offset: int
        is_repeat: bool
        def __init__(self, error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ..., base_offset: _Optional[int] = ..., end_offset: _Optional[int] = ..., log_append_time_ms: _Optional[int] = ..., log_start_offset: _Optional[int] = ..., is_repeat: _Optional[bool] = ...) -> None: ...
    class Run(_message.Message):
        __slots__ = ("number", "results")
        NUMBER_FIELD_NUMBER: _ClassVar[int]
        RESULTS_FIELD_NUMBER: _ClassVar[int]
        number: int
        results: _containers.RepeatedCompositeFieldContainer[ForwardResponse.Result]
        def __init__(self, number: _Optional[int] = ..., results: _Optional[_Iterable[_Union[ForwardResponse.Result, _Mapping]]] = ...) -> None: ...
    RUNS_FIELD_NUMBER: _ClassVar[int]
    runs: _containers.RepeatedCompositeFieldContainer[ForwardResponse.Run]
    def __init__(self, runs: _Optional[_Iterable[_Union[ForwardResponse.Run, _Mapping]]] = ...) -> None: ...
