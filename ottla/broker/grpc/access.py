"""``ottla.v1.AccessControl``: ACLs, users and quotas."""

from collections.abc import Iterable
from typing import TYPE_CHECKING, TypeVar

from ottla.broker.grpc.calls import Calls
from ottla.broker.grpc.guards import GuardedServices
from ottla.cluster.api.access import Caller
from ottla.cluster.api.services import Services
from ottla.common.grpc.errors import to_message
from ottla.common.grpc.mapping import message_of, value_of
from ottla.controller.requests import AclResult, CredentialChange, QuotaChanges
from ottla.model.acls import (
    CLUSTER,
    CLUSTER_NAME,
    EVERY,
    Acl,
    AclFilter,
    Operation,
    PatternType,
    Permission,
    Resource,
    ResourceType,
)
from ottla.model.errors import InvalidRequestError, OttlaError, Result
from ottla.model.image import QuotaEntity
from ottla.model.users import ScramCredential, ScramMechanism
from ottla.v1 import access_pb2, access_pb2_grpc, types_pb2

if TYPE_CHECKING:
    from enum import IntEnum

    from ottla.common.grpc.errors import Context

    N = TypeVar("N", bound=IntEnum)


class AccessControlServicer(access_pb2_grpc.AccessControlServicer):
    """Translates; see ``proto/ottla/v1/access.proto`` for what each method means."""

    def __init__(self, services: Services, calls: Calls) -> None:
        self._access = services.access
        self._cluster = services.cluster
        self._guarded = GuardedServices(services)
        self._calls = calls

    async def CreateAcls(
        self, request: access_pb2.CreateAclsRequest, context: Context
    ) -> access_pb2.CreateAclsResponse:
        async with self._calls.call("CreateAcls", context):
            acls = [_acl_in(acl) for acl in request.acls]
            results = await self._guarded.create_acls(acls, force=request.force)
            return access_pb2.CreateAclsResponse(results=_results(results))

    async def DeleteAcls(
        self, request: access_pb2.DeleteAclsRequest, context: Context
    ) -> access_pb2.DeleteAclsResponse:
        async with self._calls.call("DeleteAcls", context):
            results = await self._access.delete_acls([_filter_in(each) for each in request.filters])
            return access_pb2.DeleteAclsResponse(
                results=[
                    message_of(access_pb2.DeleteAclsResponse.Deleted, each) for each in results
                ]
            )

    async def ListAcls(
        self, request: access_pb2.ListAclsRequest, context: Context
    ) -> access_pb2.ListAclsResponse:
        async with self._calls.call("ListAcls", context):
            acls = self._access.list_acls(_filter_in(request.filter))
            return access_pb2.ListAclsResponse(
                acls=[message_of(types_pb2.Acl, acl) for acl in acls],
                enforced=self._access.is_enforced,
            )

    async def TestAccess(
        self, request: access_pb2.TestAccessRequest, context: Context
    ) -> access_pb2.TestAccessResponse:
        async with self._calls.call("TestAccess", context):
            kind = _value(ResourceType, request.resource_type)
            verdict = self._access.test(
                Caller(request.principal, request.host or EVERY),
                _value(Operation, request.operation),
                Resource(kind, CLUSTER_NAME if kind is ResourceType.CLUSTER else request.name),
            )
            return message_of(access_pb2.TestAccessResponse, verdict)

    async def ListUsers(
        self, request: access_pb2.ListUsersRequest, context: Context
    ) -> access_pb2.ListUsersResponse:
        del request
        async with self._calls.call("ListUsers", context):
            response = access_pb2.ListUsersResponse()
            for user, mechanisms in self._access.list_users().items():
                response.users.add(name=user, mechanisms=[each.title for each in mechanisms])
            return response

    async def AlterUsers(
        self, request: access_pb2.AlterUsersRequest, context: Context
    ) -> access_pb2.AlterUsersResponse:
        async with self._calls.call("AlterUsers", context):
            results = await self._guarded.alter_users(
                [
                    CredentialChange(
                        user=change.user,
                        mechanism=_value(ScramMechanism, change.mechanism),
                        credential=value_of(ScramCredential, change.credential)
                        if change.HasField("credential")
                        else None,
                    )
                    for change in request.changes
                ]
            )
            return access_pb2.AlterUsersResponse(results=_results(results))

    async def ListQuotas(
        self, request: access_pb2.ListQuotasRequest, context: Context
    ) -> access_pb2.ListQuotasResponse:
        del request
        async with self._calls.call("ListQuotas", context):
            self._access.check(Operation.DESCRIBE_CONFIGS, CLUSTER)
            response = access_pb2.ListQuotasResponse()
            for entity, values in self._cluster.image.client_quotas.items():
                response.quotas.add(
                    owner=message_of(access_pb2.QuotaOwner, entity), values=dict(values)
                )
            return response

    async def AlterQuotas(
        self, request: access_pb2.AlterQuotasRequest, context: Context
    ) -> access_pb2.AlterQuotasResponse:
        async with self._calls.call("AlterQuotas", context):
            entity = value_of(QuotaEntity, request.owner)
            changes: dict[str, float | None] = {**request.set, **dict.fromkeys(request.remove)}
            wanted = QuotaChanges(entity=entity, changes=changes)
            await self._guarded.alter_quotas(wanted, force=request.force)
            return access_pb2.AlterQuotasResponse()


def _results(results: Iterable[Result[AclResult]]) -> list[access_pb2.AclResult]:
    errors = (each if isinstance(each, OttlaError) else each.error for each in results)
    return [access_pb2.AclResult(error=to_message(error) if error else None) for error in errors]


def _value[N: IntEnum](kind: type[N], number: int) -> N:
    try:
        return kind(number)
    except ValueError:
        raise InvalidRequestError(f"{number} is not a valid {kind.__name__}") from None


def _acl_in(acl: types_pb2.Acl) -> Acl:
    return Acl(
        resource_type=_value(ResourceType, acl.resource_type),
        name=acl.name,
        pattern_type=_value(PatternType, acl.pattern_type),
        principal=acl.principal,
        host=acl.host or EVERY,
        operation=_value(Operation, acl.operation),
        permission=_value(Permission, acl.permission),
    )


def _filter_in(wanted: types_pb2.AclFilter) -> AclFilter:
    return AclFilter(
        resource_type=_value(ResourceType, wanted.resource_type or ResourceType.ANY),
        name=wanted.name if wanted.HasField("name") else None,
        pattern_type=_value(PatternType, wanted.pattern_type or PatternType.ANY),
        principal=wanted.principal if wanted.HasField("principal") else None,
        host=wanted.host if wanted.HasField("host") else None,
        operation=_value(Operation, wanted.operation or Operation.ANY),
        permission=_value(Permission, wanted.permission or Permission.ANY),
    )
