from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class MeasureLagsRequest(_message.Message):
    __slots__ = ("positions", "broker_id")
    class Position(_message.Message):
        __slots__ = ("topic_id", "partition", "offset", "log_epoch")
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        OFFSET_FIELD_NUMBER: _ClassVar[int]
        LOG_EPOCH_FIELD_NUMBER: _ClassVar[int]
        topic_id: bytes
        partition: int
        offset: int
        log_epoch: int
        def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., offset: _Optional[int] = ..., log_epoch: _Optional[int] = ...) -> None: ...
    POSITIONS_FIELD_NUMBER: _ClassVar[int]
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    positions: _containers.RepeatedCompositeFieldContainer[MeasureLagsRequest.Position]
    broker_id: int
    def __init__(self, positions: _Optional[_Iterable[_Union[MeasureLagsRequest.Position, _Mapping]]] = ..., broker_id: _Optional[int] = ...) -> None: ...

class MeasureLagsResponse(_message.Message):
    __slots__ = ("lags",)
    class Lag(_message.Message):
        __slots__ = ("records", "seconds", "valid_offset", "start_offset", "stable_offset")
        RECORDS_FIELD_NUMBER: _ClassVar[int]
        SECONDS_FIELD_NUMBER: _ClassVar[int]
        VALID_OFFSET_FIELD_NUMBER: _ClassVar[int]
        START_OFFSET_FIELD_NUMBER: _ClassVar[int]
        STABLE_OFFSET_FIELD_NUMBER: _ClassVar[int]
        records: int
        seconds: int
        valid_offset: int
        start_offset: int
        stable_offset: int
        def __init__(self, records: _Optional[int] = ..., seconds: _Optional[int] = ..., valid_offset: _Optional[int] = ..., start_offset: _Optional[int] = ..., stable_offset: _Optional[int] = ...) -> None: ...
    LAGS_FIELD_NUMBER: _ClassVar[int]
    lags: _containers.RepeatedCompositeFieldContainer[MeasureLagsResponse.Lag]
    def __init__(self, lags: _Optional[_Iterable[_Union[MeasureLagsResponse.Lag, _Mapping]]] = ...) -> None: ...
