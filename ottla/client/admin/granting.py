"""Grants and revokes the rights of purposes, for ``ottla acl`` and the console."""

from collections.abc import Sequence
from typing import NamedTuple

from ottla.client.admin.admin import Admin
from ottla.client.admin.checked_access import known_users
from ottla.client.admin.users import protections_ended
from ottla.model.acls import Acl, AclFilter
from ottla.model.errors import InvalidRequestError
from ottla.model.purposes import Wishes, rules_for, rules_to_revoke
from ottla.model.unmatchable import rule_problem, unknown_user_note


class RightsChange(NamedTuple):
    """The rules that are added or removed for some purposes."""

    changed: Sequence[Acl]
    unchanged: Sequence[Acl]
    """Rules of these purposes that exist already, or that another purpose still needs."""
    warnings: Sequence[str]


async def plan_grant(admin: Admin, principal: str, wishes: Wishes) -> RightsChange:
    """Return the missing rules. Raises :exc:`InvalidRequestError` if one could not match."""
    rules, users = rules_for(principal, wishes), await known_users(admin)
    for rule in rules:
        if problem := rule_problem(rule, users or ()):
            raise InvalidRequestError(f"nothing was granted: {problem}")
    held = set(await admin.list_acls(AclFilter(principal=principal)))
    note = None if users is None else unknown_user_note(principal.removeprefix("User:"), users)
    return RightsChange(
        [each for each in rules if each not in held],
        [each for each in rules if each in held],
        [note] if note else [],
    )


async def grant(admin: Admin, plan: RightsChange) -> None:
    """Add the rules of :func:`plan_grant`."""
    if plan.changed:
        await admin.create_acls(plan.changed)


async def plan_revocation(admin: Admin, principal: str, wishes: Wishes) -> RightsChange:
    """Return the rules to remove. Raises :exc:`InvalidRequestError` if there are none."""
    held = set(await admin.list_acls(AclFilter(principal=principal)))
    if not (revoked := rules_to_revoke(principal, wishes, held)):
        raise InvalidRequestError(
            f"{principal} has no rule that is only for that; check the names in its list of rules"
        )
    kept = sorted(held.intersection(rules_for(principal, wishes)).difference(revoked))
    return RightsChange(revoked, kept, await protections_ended(admin, revoked))


async def revoke(admin: Admin, plan: RightsChange) -> None:
    """Remove the rules of :func:`plan_revocation`."""
    for rule in plan.changed:
        await admin.delete_acls(AclFilter(*rule))
