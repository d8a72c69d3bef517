"""Adds and removes users, and judges the removal of rules, for the commands and the console.

A removed user's rules and quotas go with it, or the next user of that name would inherit them.
Rules whose removal would allow more are kept: those that deny, if a token can have the same name,
and all where a resource without a rule is open to everybody.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from ottla.client.admin.admin import Admin
from ottla.client.admin.session import session_of
from ottla.model.acl_set import AclSet
from ottla.model.acls import (
    EVERY,
    EVERY_USER,
    Acl,
    AclFilter,
    Operation,
    Permission,
    Resource,
    ResourceType,
    word,
)
from ottla.model.administration import ConfigResource
from ottla.model.errors import (
    ClusterAuthorizationError,
    InvalidRequestError,
    ResourceNotFoundError,
    SecurityDisabledError,
)
from ottla.model.image import QuotaEntity
from ottla.model.unmatchable import lockout_problem, rule_problem
from ottla.model.wording import counted

_OPEN_BY_DEFAULT: Final = "allow.everyone.if.no.acl.found"
_TOKEN_KEYS: Final = "sasl.oauthbearer.jwks.endpoint.url"  # noqa: S105 -- the name of a setting


class Removal(NamedTuple):
    """What happens to the rules of a user who is removed."""

    user: str
    removed: Sequence[Acl]
    kept: Sequence[Acl]
    """Removing them could allow more than before."""
    quotas: Mapping[QuotaEntity, Mapping[str, float]]


async def password_replaced(admin: Admin, user: str) -> list[str]:
    """Return the stakes of :func:`save_user`: none for a new user."""
    if user not in await admin.list_users():
        return []
    return [f"user {user} exists; with a new password, its clients are disconnected and locked out"]


async def save_user(admin: Admin, user: str, password: str) -> str:
    """Add a user or change its password, and return a sentence that says which it was."""
    if user in await admin.list_users():
        await admin.set_password(user, password)
        return f"user {user} has a new password"
    rules = await _rules_of(admin, user)
    await admin.set_password(user, password)
    existing = f", and has the {counted(len(rules), 'existing rule')} for that name"
    return f"user {user} was added{existing if rules else ''}"


async def plan_removal(admin: Admin, user: str) -> Removal:
    """Return what :func:`remove_user` would do; raises if the user is unknown, or is the caller."""
    if user not in await admin.list_users():
        raise ResourceNotFoundError(f"there is no user {user!r} with a password; check the name")
    if user == session_of(admin).settings.username:  # before its rules are deleted
        raise InvalidRequestError(lockout_problem(user))
    rules = await _rules_of(admin, user)
    removed = rules if rules and await _is_closed_by_default(admin) else []
    if removed and ("=" in user or await _setting(admin, _TOKEN_KEYS) != ""):
        removed = [each for each in rules if each.permission is Permission.ALLOW]
    quotas = {}
    with suppress(ClusterAuthorizationError):
        quotas = {of: its for of, its in (await admin.list_quotas()).items() if of.user == user}
    return Removal(user, removed, [each for each in rules if each not in removed], quotas)


async def remove_user(admin: Admin, plan: Removal) -> None:
    """Remove the rules first, so that a removal that has failed can be repeated."""
    for entity, values in plan.quotas.items():
        await admin.alter_quotas(entity, dict.fromkeys(values))
    for rule in plan.removed:
        await admin.delete_acls(AclFilter(*rule))
    await admin.delete_user(plan.user)


async def protections_ended(admin: Admin, removed: Sequence[Acl]) -> list[str]:
    """Return a sentence for each removal that would let clients in, or lock the caller out."""
    ended = [
        f"without the rule that {rule}, another rule may allow that"
        for rule in removed
        if rule.permission is Permission.DENY and not rule_problem(rule, ())
    ]
    if removed and not await _is_closed_by_default(admin):
        remaining = AclSet.of(set(await admin.list_acls()) - set(removed))
        ended += [
            f"{word(each.type)} {each.name} would have no rule; with {_OPEN_BY_DEFAULT}, everyone "
            "may then use it"
            for each in sorted({Resource(rule.resource_type, rule.name) for rule in removed})
            if not remaining.covering(each)
        ]
    return ended + await _lockout(admin, removed)


async def _lockout(admin: Admin, removed: Sequence[Acl]) -> list[str]:
    user = session_of(admin).settings.username
    own = {f"User:{user}", EVERY_USER}

    def lets_manage(rule: Acl) -> bool:
        return (
            rule.principal in own
            and (rule.resource_type, rule.permission) == (ResourceType.CLUSTER, Permission.ALLOW)
            and rule.operation in {Operation.ALTER, Operation.ALL}
        )

    if not user or not any(map(lets_manage, removed)):
        return []
    verdict = await admin.test_access(f"User:{user}", Operation.ALTER, ResourceType.CLUSTER)
    remaining = set(await admin.list_acls(AclFilter(ResourceType.CLUSTER))).difference(removed)
    is_super_user = verdict.is_allowed and verdict.acl is None
    if is_super_user or any(map(lets_manage, remaining)):
        return []
    return [f"you are logged in as {user}, and could no longer change rules and users"]


async def _rules_of(admin: Admin, user: str) -> list[Acl]:
    if user in {EVERY, "ANONYMOUS"}:  # Such rules are for other clients, too.
        return []
    try:
        return await admin.list_acls(AclFilter(principal=f"User:{user}"))
    except SecurityDisabledError:
        return []


async def _is_closed_by_default(admin: Admin) -> bool:
    """Return whether a resource without a rule is closed; false if the caller may not see that."""
    return (await _setting(admin, _OPEN_BY_DEFAULT) or "").lower() == "false"


async def _setting(admin: Admin, key: str) -> str | None:
    """Return a setting of a broker; ``None`` if the caller may not see it."""
    broker = ConfigResource.broker((await admin.describe_broker(with_partitions=False)).broker_id)
    try:
        (entry,) = (await admin.describe_configs([broker], keys=[key]))[broker]
    except ClusterAuthorizationError:
        return None
    return entry.value
