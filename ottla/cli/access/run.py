"""Implements ``ottla acl``, ``ottla user`` and ``ottla quota``."""

from collections.abc import Mapping, Sequence

from ottla.cli.admin_call import with_admin
from ottla.cli.confirmation import confirm_stakes
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import print_json, print_table, say
from ottla.client.admin import checked_access, granting
from ottla.client.admin.admin import Admin
from ottla.client.admin.users import (
    password_replaced,
    plan_removal,
    protections_ended,
    remove_user,
    save_user,
)
from ottla.model.acls import (
    Acl,
    AclFilter,
    Operation,
    PatternType,
    Permission,
    Resource,
    ResourceType,
    word,
)
from ottla.model.image import QuotaEntity
from ottla.model.purposes import Wishes
from ottla.model.unmatchable import override_of, quota_mark, quota_problem
from ottla.model.wording import counted

ResourceName = tuple[ResourceType, str]


def rule(
    kind: ResourceType,
    name: str,
    principal: str,
    operation: Operation,
    *,
    host: str,
    prefix: bool,
    deny: bool,
) -> Acl:
    """Return a rule as the command line names it."""
    return Acl(
        kind,
        name,
        PatternType.PREFIXED if prefix else PatternType.LITERAL,
        principal,
        host,
        operation,
        Permission.DENY if deny else Permission.ALLOW,
    )


def add(connection: Connection, acl: Acl, *, force: bool) -> None:
    """Add a rule, unless it cannot match."""
    stored, note = with_admin(
        connection, lambda admin: checked_access.add_rule(admin, acl, force=force)
    )
    print(stored)
    if note:
        say(f"note: {note}")


def grant(connection: Connection, principal: str, wishes: Wishes, *, dry_run: bool) -> None:
    """Add the rules of some purposes, and show them."""
    plan = with_admin(connection, lambda admin: granting.plan_grant(admin, principal, wishes))
    if not dry_run:
        with_admin(connection, lambda admin: granting.grant(admin, plan))
    for acl in plan.changed:
        print(f"{'would add' if dry_run else 'added'}: {acl}")
    for acl in plan.unchanged:
        print(f"exists: {acl}")
    for note in plan.warnings:
        say(f"note: {note}")


def revoke(connection: Connection, principal: str, wishes: Wishes, *, yes: bool) -> None:
    """Remove the rules of some purposes, after asking if that lets clients in."""
    plan = with_admin(connection, lambda admin: granting.plan_revocation(admin, principal, wishes))
    confirm_stakes(plan.warnings, "Remove the rules?", yes=yes)
    with_admin(connection, lambda admin: granting.revoke(admin, plan))
    for acl in plan.changed:
        print(f"removed: {acl}")
    for acl in plan.unchanged:
        print(f"kept, because another purpose needs it: {acl}")


def list_(
    connection: Connection, user: str | None, resource: ResourceName | None, *, as_json: bool
) -> None:
    """List rules, and mark those that cannot match."""

    async def call(admin: Admin) -> dict[Acl, str | None]:
        filters = _selected(user, None, resource, PatternType.MATCH)
        acls = [acl for which in filters for acl in await admin.list_acls(which)]
        users = await checked_access.known_users(admin) or ()
        return await checked_access.rule_problems(admin, acls, users)

    problems = with_admin(connection, call)
    if as_json:
        print_json([_marked(_as_document(acl), problem) for acl, problem in problems.items()])
        return
    _print_marked(
        ("principal", "", "operation", "resource", "name", "from"),
        [
            (_as_row(acl), problem and f"cannot match: {problem}")
            for acl, problem in problems.items()
        ],
    )


def remove(
    connection: Connection,
    user: str,
    operation: Operation | None,
    resource: ResourceName | None,
    *,
    yes: bool,
) -> None:
    """Delete rules, after asking if that lets clients in."""

    async def plan(admin: Admin) -> tuple[list[Acl], list[str]]:
        filters = _selected(user, operation, resource, PatternType.ANY)
        found = [acl for which in filters for acl in await admin.list_acls(which)]
        return found, await protections_ended(admin, found)

    async def delete(admin: Admin) -> None:
        for acl in selected:
            await admin.delete_acls(AclFilter(*acl))

    selected, stakes = with_admin(connection, plan)
    if not selected:
        raise CommandError("no rule matches; 'ottla acl list' shows all rules")
    confirm_stakes(stakes, "Remove the rules?", yes=yes)
    with_admin(connection, delete)
    for acl in selected:
        print(f"removed: {acl}")


def test(
    connection: Connection,
    principal: str,
    operation: Operation,
    resource: ResourceName,
    *,
    host: str,
) -> None:
    """Say whether something is allowed."""
    verdict, note = with_admin(
        connection,
        lambda admin: checked_access.check_permission(
            admin, principal, operation, Resource(*resource), host
        ),
    )
    if note:
        say(f"note: {note}")
    if not verdict.is_allowed:
        raise CommandError(f"refused: {verdict.reason}")
    print(f"allowed: {verdict.reason}")


def set_password(connection: Connection, user: str, password: str, *, yes: bool) -> None:
    """Give a user a password, after asking if it has one."""
    if not yes:
        stakes = with_admin(connection, lambda admin: password_replaced(admin, user))
        confirm_stakes(stakes, "Replace the password?", yes=False)
    print(with_admin(connection, lambda admin: save_user(admin, user, password)))


def delete_user(connection: Connection, user: str, *, yes: bool) -> None:
    """Ask, and remove a user with the rules that allow it something."""
    plan = with_admin(connection, lambda admin: plan_removal(admin, user))
    rules = f", and {counted(len(plan.removed), 'rule')}" if plan.removed else ""
    quotas = ", and its quotas" if plan.quotas else ""
    lost = f"its password{rules}{quotas}"
    stake = f"removing user {user} permanently deletes {lost}, and ends its connections"
    confirm_stakes([stake], f"Remove user {user}?", yes=yes)
    with_admin(connection, lambda admin: remove_user(admin, plan))
    print(f"user {user} can no longer log in")
    for acl in plan.removed:
        print(f"removed: {acl}")
    for entity, values in plan.quotas.items():
        print(f"removed: {_owner(entity)}: {', '.join(values)}")
    for acl in plan.kept:
        print(f"kept, because removing it could allow more: {acl}")


def list_users(connection: Connection, *, as_json: bool) -> None:
    """List users."""
    users = with_admin(connection, lambda admin: admin.list_users())
    if as_json:
        print_json([{"user": user, "mechanisms": found} for user, found in users.items()])
        return
    print_table(("user", "mechanisms"), [(user, ", ".join(found)) for user, found in users.items()])


def set_quotas(
    connection: Connection, entity: QuotaEntity, values: Mapping[str, float], *, force: bool
) -> None:
    """Set quotas, unless they cannot match."""
    note = with_admin(
        connection, lambda admin: checked_access.set_quotas(admin, entity, values, force=force)
    )
    for key, value in values.items():
        print(f"{_owner(entity)}: {key} {value:.15g}")
    if note:
        say(f"note: {note}")


def remove_quotas(connection: Connection, entity: QuotaEntity, keys: Sequence[str]) -> None:
    """Remove quotas."""
    removed = with_admin(
        connection, lambda admin: checked_access.remove_quotas(admin, entity, keys)
    )
    for key in keys:
        print(f"{_owner(entity)}: {key} {'removed' if key in removed else 'was not set'}")


def list_quotas(connection: Connection, *, as_json: bool) -> None:
    """List quotas, and mark those that cannot match or that others override."""
    quotas = with_admin(connection, lambda admin: admin.list_quotas())
    users = with_admin(connection, checked_access.known_users) or ()
    if as_json:
        documents = []
        for entity, values in quotas.items():
            overrides = (override_of(entity, key, quotas) for key in values)
            problem = quota_problem(entity, users) or next(filter(None, overrides), None)
            documents.append(_marked({**_names(entity), **values}, problem))
        print_json(documents)
        return
    _print_marked(
        ("of", "quota", "value"),
        [
            ((_owner(entity), key, f"{value:.15g}"), quota_mark(entity, key, quotas, users))
            for entity, values in quotas.items()
            for key, value in sorted(values.items())
        ],
    )


def _print_marked(columns: Sequence[str], rows: Sequence[tuple[Sequence[str], str | None]]) -> None:
    """Print a table, with one more column if a row has a problem."""
    if not any(problem for _, problem in rows):
        print_table(columns, [cells for cells, _ in rows])
        return
    print_table(
        (*columns, "problem"),
        [(*cells, problem or "") for cells, problem in rows],
    )


def _marked(document: Mapping[str, object], problem: str | None) -> Mapping[str, object]:
    return {**document, "problem": problem} if problem else document


def _names(entity: QuotaEntity) -> dict[str, str]:
    return {kind: name for kind, name in entity._asdict().items() if name is not None}


def _owner(entity: QuotaEntity) -> str:
    return ", ".join(
        f"{kind.replace('_', '-')} {name or '*'}" for kind, name in _names(entity).items()
    )


def _selected(
    user: str | None,
    operation: Operation | None,
    resource: ResourceName | None,
    pattern: PatternType,
) -> list[AclFilter]:
    """Return filters for a user, and for a principal of another type that is spelled alike."""
    principals: list[str | None] = [user]
    if user is not None and not user.startswith("User:"):
        principals = [f"User:{user}", user] if ":" in user else [f"User:{user}"]
    kind, name = (ResourceType.ANY, None) if resource is None else resource
    return [
        AclFilter(
            resource_type=kind,
            name=name,
            pattern_type=PatternType.ANY if name is None else pattern,
            principal=principal,
            operation=operation or Operation.ANY,
        )
        for principal in principals
    ]


def _as_row(acl: Acl) -> tuple[str, ...]:
    prefix = " prefix" if acl.pattern_type is PatternType.PREFIXED else ""
    return (
        acl.principal,
        "may" if acl.permission is Permission.ALLOW else "may not",
        word(acl.operation),
        word(acl.resource_type) + prefix,
        acl.name,
        acl.host,
    )


def _as_document(acl: Acl) -> dict[str, object]:
    return {
        "principal": acl.principal,
        "permission": word(acl.permission),
        "operation": word(acl.operation),
        "resource_type": word(acl.resource_type),
        "name": acl.name,
        "pattern": word(acl.pattern_type),
        "host": acl.host,
    }
