"""Adds, tests and removes rules and quotas for the commands and the console.

These add a note if a user is unknown, and find the stored rules that cannot match.
"""

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from typing import Final

from ottla.client.admin.access import AccessAdmin, AccessVerdict
from ottla.common.runtime.bounded_map import for_each
from ottla.model.acls import EVERY, Acl, Operation, Permission, Resource, ResourceType
from ottla.model.errors import ClusterAuthorizationError
from ottla.model.image import DEFAULT_ENTITY, QuotaEntity
from ottla.model.ip_addresses import canonical_host
from ottla.model.unmatchable import override_of, rule_problem, super_user_problem, unknown_user_note

_TESTS_AT_ONCE: Final = 8


async def known_users(admin: AccessAdmin) -> Collection[str] | None:
    """Return the users with a password; ``None`` if the caller may not list them."""
    try:
        return await admin.list_users()
    except ClusterAuthorizationError:
        return None


async def rule_problems(
    admin: AccessAdmin, acls: Sequence[Acl], users: Collection[str]
) -> dict[Acl, str | None]:
    """Return for each rule why it matches no request; ``users`` are those with a password."""
    problems = {acl: rule_problem(acl, users) for acl in acls}
    denying = [acl for acl in acls if acl.permission is Permission.DENY and not problems[acl]]
    exempt: dict[str, str | None] = {}

    async def examine(principal: str) -> None:
        with suppress(ClusterAuthorizationError):
            verdict = await admin.test_access(principal, Operation.ALTER, ResourceType.CLUSTER)
            if verdict.acl is None:
                exempt[principal] = super_user_problem(principal, verdict.reason)

    await for_each({acl.principal for acl in denying}, examine, at_once=_TESTS_AT_ONCE)
    return problems | {acl: exempt.get(acl.principal) for acl in denying}


async def check_permission(
    admin: AccessAdmin, principal: str, operation: Operation, resource: Resource, host: str
) -> tuple[AccessVerdict, str | None]:
    """Return whether a user may do something, and a note if there is no such user."""
    verdict = await admin.test_access(principal, operation, *resource, host=host)
    return verdict, _note(principal.removeprefix("User:"), await known_users(admin))


async def add_rule(admin: AccessAdmin, acl: Acl, *, force: bool = False) -> tuple[Acl, str | None]:
    """Add a rule; return it as it is stored, and a note if its user is unknown."""
    users = await known_users(admin)
    stored = acl._replace(host=canonical_host(acl.host))
    await admin.create_acls([stored], force=force)
    return stored, _note(acl.principal.removeprefix("User:"), users)


async def set_quotas(
    admin: AccessAdmin, entity: QuotaEntity, values: Mapping[str, float], *, force: bool = False
) -> str | None:
    """Set quotas; return a note if their user is unknown, or if another quota overrides them."""
    users = await known_users(admin)
    await admin.alter_quotas(entity, values, force=force)
    overrides: list[str | None] = []
    with suppress(ClusterAuthorizationError):
        quotas = await admin.list_quotas()
        overrides = [override_of(entity, key, quotas) for key in values]
    if override := next(filter(None, overrides), None):
        return f"it has no effect, because {override}"
    return _note(entity.user or "", users)


async def remove_quotas(
    admin: AccessAdmin, entity: QuotaEntity, keys: Collection[str]
) -> Collection[str]:
    """Remove quotas, and return the keys that were set.

    One that is stored under the text ``*`` goes before the default does.
    """
    quotas = await admin.list_quotas()
    starred = (
        stored
        for stored, values in quotas.items()
        if EVERY in stored and _with_defaults(stored) == entity and values.keys() & set(keys)
    )
    entity = next(starred, entity)
    await admin.alter_quotas(entity, dict.fromkeys(keys))
    canonical = entity._replace(ip=entity.ip and canonical_host(entity.ip))
    return {*quotas.get(entity, ()), *quotas.get(canonical, ())} & set(keys)


def _with_defaults(entity: QuotaEntity) -> QuotaEntity:
    return QuotaEntity(*(DEFAULT_ENTITY if name == EVERY else name for name in entity))


def _note(user: str, users: Collection[str] | None) -> str | None:
    return None if users is None else unknown_user_note(user, users)
