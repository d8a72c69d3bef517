from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ListHoldingsRequest(_message.Message):
    __slots__ = ("broker_id", "erasure_ids")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    ERASURE_IDS_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    erasure_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, broker_id: _Optional[int] = ..., erasure_ids: _Optional[_Iterable[str]] = ...) -> None: ...

class ListHoldingsResponse(_message.Message):
    __slots__ = ("broker_id", "metadata_offset", "holdings")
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
    METADATA_OFFSET_FIELD_NUMBER: _ClassVar[int]
    HOLDINGS_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    metadata_offset: int
    holdings: _containers.RepeatedCompositeFieldContainer[ListHoldingsResponse.Holding]
    def __init__(self, broker_id: _Optional[int] = ..., metadata_offset: _Optional[int] = ..., holdings: _Optional[_Iterable[_Union[ListHoldingsResponse.Holding, _Mapping]]] = ...) -> None: ...
