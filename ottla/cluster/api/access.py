"""The identity of the caller, and the interface for changing ACLs and users.

A server sets :data:`CALLER` before it handles a request. It is a context variable, so that service
methods need no parameter for it, and tasks inherit their caller.
"""

from collections.abc import Collection, Sequence
from contextvars import ContextVar
from typing import Final, NamedTuple, Protocol

from ottla.common.record.batch import RecordBatch
from ottla.common.record.builder import Headers
from ottla.common.security.access import Verdict
from ottla.common.security.identity import ANONYMOUS
from ottla.controller.requests import AclResult, CredentialChange
from ottla.model.acls import Acl, AclFilter, Operation, Resource
from ottla.model.image import ClusterImage
from ottla.model.users import ScramMechanism


class Caller(NamedTuple):
    """Who sent a request, as far as it has been proved."""

    principal: str
    """``User:alice``."""
    host: str
    """The address that the request came from."""


NOBODY: Final = Caller(ANONYMOUS, "")

CALLER: ContextVar[Caller] = ContextVar("caller", default=NOBODY)
"""The caller of the request that is being handled."""

CLIENT_ID: ContextVar[str] = ContextVar("client_id", default="")
"""What a gRPC client calls itself; requests of Kafka's protocol carry it themselves."""


class AccessService(Protocol):
    """Says what the caller may do, and changes rules and passwords."""

    @property
    def is_enforced(self) -> bool:
        """Whether rules are enforced at all (``authorizer.enable``)."""

    def operations(self, resource: Resource) -> frozenset[Operation]:
        """Return what the caller may do with a resource."""

    def check(self, operation: Operation, resource: Resource) -> None:
        """Raise the authorization error of the resource's type unless the caller may do it."""

    def check_record(self, topic: str, headers: Headers) -> None:
        """Raise if the record is a dead letter for a topic that the caller may not write to."""

    async def check_batches(self, topic: str, batches: Sequence[RecordBatch]) -> None:
        """Check all records of these batches, as :meth:`check_record` does for one."""

    def whole_image(self, operation: Operation) -> ClusterImage:
        """Return the cluster with all topics, to a caller who may do this with the cluster."""

    def test(self, caller: Caller, operation: Operation, resource: Resource) -> Verdict:
        """Return whether a user may do something, and which rule decides."""

    def list_acls(self, which: AclFilter) -> list[Acl]:
        """Return the rules selected, sorted."""

    async def create_acls(self, acls: Sequence[Acl]) -> Sequence[AclResult]:
        """Create rules."""

    async def delete_acls(self, filters: Sequence[AclFilter]) -> Sequence[AclResult]:
        """Delete what each filter selects."""

    def list_users(self, names: Collection[str] = ()) -> dict[str, dict[ScramMechanism, int]]:
        """Return who has passwords, with the iterations of each mechanism."""

    async def alter_users(self, changes: Sequence[CredentialChange]) -> Sequence[AclResult]:
        """Change passwords."""
