from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class ProbeLinkRequest(_message.Message):
    __slots__ = ("padding",)
    PADDING_FIELD_NUMBER: _ClassVar[int]
    padding: bytes
    def __init__(self, padding: _Optional[bytes] = ...) -> None: ...

class ProbeLinkResponse(_message.Message):
    __slots__ = ("padding",)
    PADDING_FIELD_NUMBER: _ClassVar[int]
    padding: bytes
    def __init__(self, padding: _Optional[bytes] = ...) -> None: ...

class GetStandingRequest(_message.Message):
    __slots__ = ("broker_id",)
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    def __init__(self, broker_id: _Optional[int] = ...) -> None: ...

class GetStandingResponse(_message.Message):
    __slots__ = ("metadata_offset", "is_fenced", "is_demoted")
    METADATA_OFFSET_FIELD_NUMBER: _ClassVar[int]
    IS_FENCED_FIELD_NUMBER: _ClassVar[int]
    IS_DEMOTED_FIELD_NUMBER: _ClassVar[int]
    metadata_offset: int
    is_fenced: bool
    is_demoted: bool
    def __init__(self, metadata_offset: _Optional[int] = ..., is_fenced: _Optional[bool] = ..., is_demoted: _Optional[bool] = ...) -> None: ...
