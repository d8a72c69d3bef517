"""Adds rules and sets quotas for the command and the console, which reject what cannot match."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from ottla.client.admin.access import AccessAdmin
from ottla.model.acls import EVERY, Acl
from ottla.model.errors import ClusterAuthorizationError, InvalidRequestError
from ottla.model.image import DEFAULT_ENTITY, QuotaEntity
from ottla.model.ip_addresses import canonical_host
from ottla.model.unmatchable import quota_problem, rule_problem, unknown_user_note


async def known_users(admin: AccessAdmin) -> Collection[str] | None:
    """Return the users with a password; ``None`` if the caller may not list them."""
    try:
        return await admin.list_users()
    except ClusterAuthorizationError:
        return None


async def add_rule(admin: AccessAdmin, acl: Acl, *, force: bool = False) -> tuple[Acl, str | None]:
    """Add a rule; return it as it is stored, and a note if its user is unknown."""
    users = await known_users(admin)
    if not force and (problem := rule_problem(acl, users or ())):
        raise InvalidRequestError(f"the rule cannot match: {problem}")
    stored = acl._replace(host=canonical_host(acl.host))
    await admin.create_acls([stored])
    return stored, _note(acl.principal.removeprefix("User:"), users)


async def set_quotas(
    admin: AccessAdmin, entity: QuotaEntity, values: Mapping[str, float], *, force: bool = False
) -> str | None:
    """Set quotas; return a note if their user is unknown."""
    users = await known_users(admin)
    if not force and (problem := quota_problem(entity, users or ())):
        raise InvalidRequestError(f"the quota cannot match: {problem}")
    await admin.alter_quotas(entity, values)
    return _note(entity.user or "", users)


async def remove_quotas(admin: AccessAdmin, entity: QuotaEntity, keys: Collection[str]) -> None:
    """Remove quotas. One that is stored under the text ``*`` goes before the default does."""
    if DEFAULT_ENTITY in entity:
        starred = (
            stored
            for stored, values in (await admin.list_quotas()).items()
            if EVERY in stored and _with_defaults(stored) == entity and values.keys() & set(keys)
        )
        entity = next(starred, entity)
    await admin.alter_quotas(entity, dict.fromkeys(keys))


def _with_defaults(entity: QuotaEntity) -> QuotaEntity:
    return QuotaEntity(*(DEFAULT_ENTITY if name == EVERY else name for name in entity))


def _note(user: str, users: Collection[str] | None) -> str | None:
    return None if users is None else unknown_user_note(user, users)
