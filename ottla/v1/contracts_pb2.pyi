from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Contract(_message.Message):
    __slots__ = ("key_hash", "key_form", "key_schema_id", "value_schema_id")
    KEY_HASH_FIELD_NUMBER: _ClassVar[int]
    KEY_FORM_FIELD_NUMBER: _ClassVar[int]
    KEY_SCHEMA_ID_FIELD_NUMBER: _ClassVar[int]
    VALUE_SCHEMA_ID_FIELD_NUMBER: _ClassVar[int]
    key_hash: str
    key_form: int
    key_schema_id: int
    value_schema_id: int
    def __init__(self, key_hash: _Optional[str] = ..., key_form: _Optional[int] = ..., key_schema_id: _Optional[int] = ..., value_schema_id: _Optional[int] = ...) -> None: ...

class GetContractRequest(_message.Message):
    __slots__ = ("topic", "of_keys", "with_schema", "new_key")
    class NewKey(_message.Message):
        __slots__ = ("form", "is_hashed")
        FORM_FIELD_NUMBER: _ClassVar[int]
        IS_HASHED_FIELD_NUMBER: _ClassVar[int]
        form: int
        is_hashed: bool
        def __init__(self, form: _Optional[int] = ..., is_hashed: _Optional[bool] = ...) -> None: ...
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    OF_KEYS_FIELD_NUMBER: _ClassVar[int]
    WITH_SCHEMA_FIELD_NUMBER: _ClassVar[int]
    NEW_KEY_FIELD_NUMBER: _ClassVar[int]
    topic: str
    of_keys: bool
    with_schema: bool
    new_key: GetContractRequest.NewKey
    def __init__(self, topic: _Optional[str] = ..., of_keys: _Optional[bool] = ..., with_schema: _Optional[bool] = ..., new_key: _Optional[_Union[GetContractRequest.NewKey, _Mapping]] = ...) -> None: ...

class GetContractResponse(_message.Message):
    __slots__ = ("contract", "schema")
    CONTRACT_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    contract: Contract
    schema: ContractSchema
    def __init__(self, contract: _Optional[_Union[Contract, _Mapping]] = ..., schema: _Optional[_Union[ContractSchema, _Mapping]] = ...) -> None: ...

class ContractSchema(_message.Message):
    __slots__ = ("id", "version", "documents", "is_kept", "has_bare_bytes")
    class Reference(_message.Message):
        __slots__ = ("name", "subject", "version")
        NAME_FIELD_NUMBER: _ClassVar[int]
        SUBJECT_FIELD_NUMBER: _ClassVar[int]
        VERSION_FIELD_NUMBER: _ClassVar[int]
        name: str
        subject: str
        version: int
        def __init__(self, name: _Optional[str] = ..., subject: _Optional[str] = ..., version: _Optional[int] = ...) -> None: ...
    class Document(_message.Message):
        __slots__ = ("name", "type", "text", "references")
        NAME_FIELD_NUMBER: _ClassVar[int]
        TYPE_FIELD_NUMBER: _ClassVar[int]
        TEXT_FIELD_NUMBER: _ClassVar[int]
        REFERENCES_FIELD_NUMBER: _ClassVar[int]
        name: str
        type: str
        text: str
        references: _containers.RepeatedCompositeFieldContainer[ContractSchema.Reference]
        def __init__(self, name: _Optional[str] = ..., type: _Optional[str] = ..., text: _Optional[str] = ..., references: _Optional[_Iterable[_Union[ContractSchema.Reference, _Mapping]]] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    DOCUMENTS_FIELD_NUMBER: _ClassVar[int]
    IS_KEPT_FIELD_NUMBER: _ClassVar[int]
    HAS_BARE_BYTES_FIELD_NUMBER: _ClassVar[int]
    id: int
    version: int
    documents: _containers.RepeatedCompositeFieldContainer[ContractSchema.Document]
    is_kept: bool
    has_bare_bytes: bool
    def __init__(self, id: _Optional[int] = ..., version: _Optional[int] = ..., documents: _Optional[_Iterable[_Union[ContractSchema.Document, _Mapping]]] = ..., is_kept: _Optional[bool] = ..., has_bare_bytes: _Optional[bool] = ...) -> None: ...
