from ottla.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class QuotaOwner(_message.Message):
    __slots__ = ("user", "client_id", "ip", "topic_prefix")
    USER_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    IP_FIELD_NUMBER: _ClassVar[int]
    TOPIC_PREFIX_FIELD_NUMBER: _ClassVar[int]
    user: str
    client_id: str
    ip: str
    topic_prefix: str
    def __init__(self, user: _Optional[str] = ..., client_id: _Optional[str] = ..., ip: _Optional[str] = ..., topic_prefix: _Optional[str] = ...) -> None: ...

class ListQuotasRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListQuotasResponse(_message.Message):
    __slots__ = ("quotas",)
    class Quotas(_message.Message):
        __slots__ = ("owner", "values")
        class ValuesEntry(_message.Message):
            __slots__ = ("key", "value")
            KEY_FIELD_NUMBER: _ClassVar[int]
            VALUE_FIELD_NUMBER: _ClassVar[int]
            key: str
            value: float
            def __init__(self, key: _Optional[str] = ..., value: _Optional[float] = ...) -> None: ...
        OWNER_FIELD_NUMBER: _ClassVar[int]
        VALUES_FIELD_NUMBER: _ClassVar[int]
        owner: QuotaOwner
        values: _containers.ScalarMap[str, float]
        def __init__(self, owner: _Optional[_Union[QuotaOwner, _Mapping]] = ..., values: _Optional[_Mapping[str, float]] = ...) -> None: ...
    QUOTAS_FIELD_NUMBER: _ClassVar[int]
    quotas: _containers.RepeatedCompositeFieldContainer[ListQuotasResponse.Quotas]
    def __init__(self, quotas: _Optional[_Iterable[_Union[ListQuotasResponse.Quotas, _Mapping]]] = ...) -> None: ...

class AlterQuotasRequest(_message.Message):
    __slots__ = ("owner", "set", "remove", "force")
    class SetEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: float
        def __init__(self, key: _Optional[str] = ..., value: _Optional[float] = ...) -> None: ...
    OWNER_FIELD_NUMBER: _ClassVar[int]
    SET_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    owner: QuotaOwner
    set: _containers.ScalarMap[str, float]
    remove: _containers.RepeatedScalarFieldContainer[str]
    force: bool
    def __init__(self, owner: _Optional[_Union[QuotaOwner, _Mapping]] = ..., set: _Optional[_Mapping[str, float]] = ..., remove: _Optional[_Iterable[str]] = ..., force: _Optional[bool] = ...) -> None: ...

class AlterQuotasResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class CreateAclsRequest(_message.Message):
    __slots__ = ("acls", "force")
    ACLS_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    acls: _containers.RepeatedCompositeFieldContainer[_types_pb2.Acl]
    force: bool
    def __init__(self, acls: _Optional[_Iterable[_Union[_types_pb2.Acl, _Mapping]]] = ..., force: _Optional[bool] = ...) -> None: ...

class CreateAclsResponse(_message.Message):
    __slots__ = ("results",)
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedCompositeFieldContainer[AclResult]
    def __init__(self, results: _Optional[_Iterable[_Union[AclResult, _Mapping]]] = ...) -> None: ...

class AclResult(_message.Message):
    __slots__ = ("error",)
    ERROR_FIELD_NUMBER: _ClassVar[int]
    error: _types_pb2.Error
    def __init__(self, error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ...) -> None: ...

class DeleteAclsRequest(_message.Message):
    __slots__ = ("filters",)
    FILTERS_FIELD_NUMBER: _ClassVar[int]
    filters: _containers.RepeatedCompositeFieldContainer[_types_pb2.AclFilter]
    def __init__(self, filters: _Optional[_Iterable[_Union[_types_pb2.AclFilter, _Mapping]]] = ...) -> None: ...

class DeleteAclsResponse(_message.Message):
    __slots__ = ("results",)
    class Deleted(_message.Message):
        __slots__ = ("error", "acls")
        ERROR_FIELD_NUMBER: _ClassVar[int]
        ACLS_FIELD_NUMBER: _ClassVar[int]
        error: _types_pb2.Error
        acls: _containers.RepeatedCompositeFieldContainer[_types_pb2.Acl]
        def __init__(self, error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ..., acls: _Optional[_Iterable[_Union[_types_pb2.Acl, _Mapping]]] = ...) -> None: ...
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedCompositeFieldContainer[DeleteAclsResponse.Deleted]
    def __init__(self, results: _Optional[_Iterable[_Union[DeleteAclsResponse.Deleted, _Mapping]]] = ...) -> None: ...

class ListAclsRequest(_message.Message):
    __slots__ = ("filter",)
    FILTER_FIELD_NUMBER: _ClassVar[int]
    filter: _types_pb2.AclFilter
    def __init__(self, filter: _Optional[_Union[_types_pb2.AclFilter, _Mapping]] = ...) -> None: ...

class ListAclsResponse(_message.Message):
    __slots__ = ("acls", "enforced")
    ACLS_FIELD_NUMBER: _ClassVar[int]
    ENFORCED_FIELD_NUMBER: _ClassVar[int]
    acls: _containers.RepeatedCompositeFieldContainer[_types_pb2.Acl]
    enforced: bool
    def __init__(self, acls: _Optional[_Iterable[_Union[_types_pb2.Acl, _Mapping]]] = ..., enforced: _Optional[bool] = ...) -> None: ...

class TestAccessRequest(_message.Message):
    __slots__ = ("principal", "host", "operation", "resource_type", "name")
    PRINCIPAL_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    OPERATION_FIELD_NUMBER: _ClassVar[int]
    RESOURCE_TYPE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    principal: str
    host: str
    operation: int
    resource_type: int
    name: str
    def __init__(self, principal: _Optional[str] = ..., host: _Optional[str] = ..., operation: _Optional[int] = ..., resource_type: _Optional[int] = ..., name: _Optional[str] = ...) -> None: ...

class TestAccessResponse(_message.Message):
    __slots__ = ("allowed", "reason", "acl")
    ALLOWED_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    ACL_FIELD_NUMBER: _ClassVar[int]
    allowed: bool
    reason: str
    acl: _types_pb2.Acl
    def __init__(self, allowed: _Optional[bool] = ..., reason: _Optional[str] = ..., acl: _Optional[_Union[_types_pb2.Acl, _Mapping]] = ...) -> None: ...

class ListUsersRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListUsersResponse(_message.Message):
    __slots__ = ("users",)
    class User(_message.Message):
        __slots__ = ("name", "mechanisms")
        NAME_FIELD_NUMBER: _ClassVar[int]
        MECHANISMS_FIELD_NUMBER: _ClassVar[int]
        name: str
        mechanisms: _containers.RepeatedScalarFieldContainer[str]
        def __init__(self, name: _Optional[str] = ..., mechanisms: _Optional[_Iterable[str]] = ...) -> None: ...
    USERS_FIELD_NUMBER: _ClassVar[int]
    users: _containers.RepeatedCompositeFieldContainer[ListUsersResponse.User]
    def __init__(self, users: _Optional[_Iterable[_Union[ListUsersResponse.User, _Mapping]]] = ...) -> None: ...

class AlterUsersRequest(_message.Message):
    __slots__ = ("changes",)
    class Change(_message.Message):
        __slots__ = ("user", "mechanism", "credential")
        USER_FIELD_NUMBER: _ClassVar[int]
        MECHANISM_FIELD_NUMBER: _ClassVar[int]
        CREDENTIAL_FIELD_NUMBER: _ClassVar[int]
        user: str
        mechanism: int
        credential: _types_pb2.ScramCredential
        def __init__(self, user: _Optional[str] = ..., mechanism: _Optional[int] = ..., credential: _Optional[_Union[_types_pb2.ScramCredential, _Mapping]] = ...) -> None: ...
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    changes: _containers.RepeatedCompositeFieldContainer[AlterUsersRequest.Change]
    def __init__(self, changes: _Optional[_Iterable[_Union[AlterUsersRequest.Change, _Mapping]]] = ...) -> None: ...

class AlterUsersResponse(_message.Message):
    __slots__ = ("results",)
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedCompositeFieldContainer[AclResult]
    def __init__(self, results: _Optional[_Iterable[_Union[AclResult, _Mapping]]] = ...) -> None: ...
