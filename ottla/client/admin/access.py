"""Administration of ACLs, users and quotas."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from ottla.client.admin.doubt import Doubt
from ottla.client.admin.session import SessionOwner
from ottla.client.rpc import error_from_message
from ottla.common.grpc.mapping import value_of
from ottla.common.security.passwords import credential_for
from ottla.model.acls import (
    EVERY,
    Acl,
    AclFilter,
    Operation,
    ResourceType,
)
from ottla.model.errors import (
    ClusterAuthorizationError,
    ResourceNotFoundError,
    UnacceptableCredentialError,
)
from ottla.model.image import QuotaEntity
from ottla.model.users import ScramMechanism
from ottla.v1 import access_pb2, types_pb2


@dataclass(frozen=True, slots=True)
class AccessVerdict:
    """Whether a user may do something."""

    is_allowed: bool
    reason: str
    """The reason, in one sentence."""
    acl: Acl | None
    """The deciding ACL rule, if there is one."""


class AccessAdmin(SessionOwner):
    """The methods of :class:`ottla.client.Admin` for ACLs, users and quotas."""

    async def create_acls(self, acls: Sequence[Acl], *, force: bool = False) -> None:
        """Create ACL rules; existing ones are left unchanged. Raises the first error.

        A rule whose names look like a mistake is rejected, unless you specify ``force``.
        """
        answer = await self._usable().call_any(
            lambda connection: connection.access.CreateAcls,
            access_pb2.CreateAclsRequest(
                acls=[types_pb2.Acl(**acl._asdict()) for acl in acls], force=force
            ),
        )
        _raise_first(answer.results)

    async def delete_acls(self, which: AclFilter) -> list[Acl]:
        """Delete the ACL rules that match the filters, and return them."""
        listed: list[Acl] = []
        with suppress(ClusterAuthorizationError):
            listed = await self.list_acls(which)
        doubt = Doubt()
        answer = await self._usable().call_any(
            lambda connection: connection.access.DeleteAcls,
            access_pb2.DeleteAclsRequest(filters=[types_pb2.AclFilter(**which._asdict())]),
            failed=doubt.failed,
        )
        deleted = [value_of(Acl, acl) for result in answer.results for acl in result.acls]
        # An attempt whose response was lost may have deleted the listed rules.
        return sorted({*listed, *deleted}) if doubt.is_raised else deleted

    async def list_acls(self, which: AclFilter | None = None) -> list[Acl]:
        """Return the matching ACL rules, by default all, sorted."""
        answer = await self._usable().call_any(
            lambda connection: connection.access.ListAcls,
            access_pb2.ListAclsRequest(
                filter=types_pb2.AclFilter(**(which or AclFilter())._asdict())
            ),
        )
        return [value_of(Acl, acl) for acl in answer.acls]

    async def test_access(
        self,
        principal: str,
        operation: Operation,
        resource_type: ResourceType,
        name: str = "",
        *,
        host: str = EVERY,
    ) -> AccessVerdict:
        """Return whether a principal may do something, and which rule decides."""
        answer = await self._usable().call_any(
            lambda connection: connection.access.TestAccess,
            access_pb2.TestAccessRequest(
                principal=principal,
                host=host,
                operation=operation,
                resource_type=resource_type,
                name=name,
            ),
        )
        return value_of(AccessVerdict, answer)

    async def list_users(self) -> dict[str, list[str]]:
        """Return the users that have passwords, each with its SCRAM mechanisms."""
        answer = await self._usable().call_any(
            lambda connection: connection.access.ListUsers, access_pb2.ListUsersRequest()
        )
        return {user.name: list(user.mechanisms) for user in answer.users}

    async def set_password(self, user: str, password: str) -> None:
        """Set or replace a user's password. The password itself is not sent to the broker."""
        if not password:  # Brokers get only a salted hash, so they cannot check this.
            raise UnacceptableCredentialError(
                f"the password for {user[:100]!r} is empty; specify at least one character"
            )
        changes = []
        for mechanism in ScramMechanism:
            credential = credential_for(password, mechanism)
            changes.append(
                access_pb2.AlterUsersRequest.Change(
                    user=user,
                    mechanism=mechanism,
                    credential=types_pb2.ScramCredential(**credential._asdict()),
                )
            )
        await self._alter_users(changes)

    async def delete_user(self, user: str) -> None:
        """Delete a user's password. Raises ResourceNotFoundError if it has none.

        The user's ACL rules are kept.
        """
        titles = (await self.list_users()).get(user)
        kept = [each for each in ScramMechanism if titles is None or each.title in titles]
        changes = [access_pb2.AlterUsersRequest.Change(user=user, mechanism=each) for each in kept]
        doubt = Doubt()
        with doubt.deleting(ResourceNotFoundError):
            await self._alter_users(changes, doubt)

    async def list_quotas(self) -> dict[QuotaEntity, dict[str, float]]:
        """Return all configured quotas."""
        answer = await self._usable().call_any(
            lambda connection: connection.access.ListQuotas, access_pb2.ListQuotasRequest()
        )
        return {value_of(QuotaEntity, each.owner): dict(each.values) for each in answer.quotas}

    async def alter_quotas(
        self, entity: QuotaEntity, changes: Mapping[str, float | None], *, force: bool = False
    ) -> None:
        """Set quotas; ``None`` removes one. ``force`` accepts names that look like a mistake."""
        await self._usable().call_any(
            lambda connection: connection.access.AlterQuotas,
            access_pb2.AlterQuotasRequest(
                owner=access_pb2.QuotaOwner(**entity._asdict()),
                set={key: value for key, value in changes.items() if value is not None},
                remove=[key for key, value in changes.items() if value is None],
                force=force,
            ),
        )

    async def _alter_users(
        self, changes: list[access_pb2.AlterUsersRequest.Change], doubt: Doubt | None = None
    ) -> None:
        answer = await self._usable().call_any(
            lambda connection: connection.access.AlterUsers,
            access_pb2.AlterUsersRequest(changes=changes),
            failed=None if doubt is None else doubt.failed,
        )
        _raise_first(answer.results)


def _raise_first(results: Sequence[access_pb2.AclResult]) -> None:
    for result in results:
        if result.HasField("error"):
            raise error_from_message(result.error)
