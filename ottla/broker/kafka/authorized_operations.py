"""What a client may do, as Kafka returns it on request: a bit for each operation."""

from typing import Final, Protocol

from ottla.cluster.api.access import AccessService
from ottla.model.acls import CLUSTER, OPERATIONS, Operation, Resource
from ottla.model.errors import ClusterAuthorizationError, OttlaError

NOT_REQUESTED: Final = -(2**31)
"""The value if the client did not request them."""


class Rights(Protocol):
    """What the caller may do; the service for access control says it."""

    def operations(self, resource: Resource) -> frozenset[Operation]:
        """Return what the caller may do with a resource."""


class EveryRight:
    """Of callers that are subject to no rules."""

    def operations(self, resource: Resource) -> frozenset[Operation]:
        """Return all that can be done."""
        return OPERATIONS[resource.type]


def operation_bits(rights: Rights, resource: Resource) -> int:
    """Return what the caller may do with a resource, as the field of a response."""
    operations = rights.operations(resource)
    if resource == CLUSTER and Operation.DESCRIBE not in operations:
        return 0
    return sum(1 << operation for operation in operations)


def rights_first(access: AccessService, operation: Operation, error: OttlaError) -> OttlaError:
    """Return the error of an invalid request, unless the caller lacks its right on the cluster."""
    try:
        access.check(operation, CLUSTER)
    except ClusterAuthorizationError as refusal:
        return refusal
    return error
