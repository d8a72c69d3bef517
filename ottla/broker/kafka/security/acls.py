"""``DescribeAcls``, ``CreateAcls`` and ``DeleteAcls``: the rules of access control."""

from itertools import groupby
from operator import itemgetter
from typing import Final

from ottla.broker.kafka.authorized_operations import rights_first
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.access import AccessService
from ottla.cluster.api.services import Services
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.create_acls import (
    AclCreation,
    AclCreationResult,
    CreateAclsRequest,
    CreateAclsResponse,
)
from ottla.common.wire.messages.delete_acls import (
    DeleteAclsFilter,
    DeleteAclsFilterResult,
    DeleteAclsMatchingAcl,
    DeleteAclsRequest,
    DeleteAclsResponse,
)
from ottla.common.wire.messages.describe_acls import (
    AclDescription,
    DescribeAclsRequest,
    DescribeAclsResource,
    DescribeAclsResponse,
)
from ottla.model.acls import (
    Acl,
    AclFilter,
    Operation,
    PatternType,
    Permission,
    ResourceType,
)
from ottla.model.errors import InvalidRequestError, OttlaError

_OF_RESOURCE: Final = itemgetter(slice(0, 3))


class DescribeAclsHandler:
    api = Api(ApiKey.DESCRIBE_ACLS, 1, 3)

    def __init__(self, services: Services) -> None:
        self._access = services.access

    async def __call__(
        self, _context: RequestContext, request: DescribeAclsRequest
    ) -> DescribeAclsResponse:
        """List the rules that the filter selects, those of one pattern together."""
        try:
            acls = self._access.list_acls(_filter(request))
        except OttlaError as error:
            first = rights_first(self._access, Operation.DESCRIBE, error)
            return DescribeAclsResponse(error_code=first.code, error_message=str(first))
        return DescribeAclsResponse(
            resources=[
                DescribeAclsResource(
                    resource_type=resource_type,
                    resource_name=name,
                    pattern_type=pattern_type,
                    acls=[
                        AclDescription(
                            principal=acl.principal,
                            host=acl.host,
                            operation=acl.operation,
                            permission_type=acl.permission,
                        )
                        for acl in found
                    ],
                )
                for (resource_type, name, pattern_type), found in groupby(acls, _OF_RESOURCE)
            ]
        )


class CreateAclsHandler:
    api = Api(ApiKey.CREATE_ACLS, 1, 3)

    def __init__(self, services: Services) -> None:
        self._access = services.access

    async def __call__(
        self, _context: RequestContext, request: CreateAclsRequest
    ) -> CreateAclsResponse:
        """Create each rule; one that cannot be is refused alone."""
        errors: dict[int, OttlaError] = {}
        acls: list[Acl] = []
        for index, creation in enumerate(request.creations):
            try:
                acls.append(_acl(creation))
            except InvalidRequestError as error:
                errors[index] = rights_first(self._access, Operation.ALTER, error)
        created = iter(await _tried(self._access, acls))
        results = [
            errors[index] if index in errors else next(created)
            for index in range(len(request.creations))
        ]
        return CreateAclsResponse(
            results=[
                AclCreationResult()
                if error is None
                else AclCreationResult(error_code=error.code, error_message=str(error))
                for error in results
            ]
        )


class DeleteAclsHandler:
    api = Api(ApiKey.DELETE_ACLS, 1, 3)

    def __init__(self, services: Services) -> None:
        self._access = services.access

    async def __call__(
        self, _context: RequestContext, request: DeleteAclsRequest
    ) -> DeleteAclsResponse:
        """Delete what each filter selects, and say what that was."""
        try:
            results = await self._access.delete_acls([_filter(each) for each in request.filters])
        except OttlaError as error:
            first = rights_first(self._access, Operation.ALTER, error)
            refused = DeleteAclsFilterResult(error_code=first.code, error_message=str(first))
            return DeleteAclsResponse(filter_results=[refused] * len(request.filters))
        return DeleteAclsResponse(
            filter_results=[
                DeleteAclsFilterResult(
                    matching_acls=[
                        DeleteAclsMatchingAcl(
                            resource_type=acl.resource_type,
                            resource_name=acl.name,
                            pattern_type=acl.pattern_type,
                            principal=acl.principal,
                            host=acl.host,
                            operation=acl.operation,
                            permission_type=acl.permission,
                        )
                        for acl in result.acls
                    ]
                )
                for result in results
            ]
        )


async def _tried(access: AccessService, acls: list[Acl]) -> list[OttlaError | None]:
    try:
        return [result.error for result in await access.create_acls(acls)]
    except OttlaError as error:
        return [error] * len(acls)


def _value[N: (ResourceType, PatternType, Operation, Permission)](kind: type[N], number: int) -> N:
    try:
        return kind(number)
    except ValueError:
        raise InvalidRequestError(f"{number} is not a supported {kind.__name__}") from None


def _acl(creation: AclCreation) -> Acl:
    return Acl(
        resource_type=_value(ResourceType, creation.resource_type),
        name=creation.resource_name,
        pattern_type=_value(PatternType, creation.resource_pattern_type),
        principal=creation.principal,
        host=creation.host,
        operation=_value(Operation, creation.operation),
        permission=_value(Permission, creation.permission_type),
    )


def _filter(wanted: DescribeAclsRequest | DeleteAclsFilter) -> AclFilter:
    return AclFilter(
        resource_type=_value(ResourceType, wanted.resource_type_filter),
        name=wanted.resource_name_filter,
        pattern_type=_value(PatternType, wanted.pattern_type_filter),
        principal=wanted.principal_filter,
        host=wanted.host_filter,
        operation=_value(Operation, wanted.operation),
        permission=_value(Permission, wanted.permission_type),
    )
