"""Users and the rules of access control: list, add, remove and test them."""

import shlex
from collections.abc import Mapping
from typing import Final

from starlette.responses import Response

from ottla.client.admin import granting
from ottla.client.admin.access import AccessVerdict
from ottla.client.admin.admin import Admin
from ottla.client.admin.checked_access import add_rule, check_permission, rule_problems
from ottla.client.admin.users import (
    password_replaced,
    plan_removal,
    protections_ended,
    remove_user,
    save_user,
)
from ottla.common.security.plaintext import is_private
from ottla.model.acls import (
    CLUSTER_NAME,
    EVERY,
    OPERATIONS,
    Acl,
    AclFilter,
    Operation,
    PatternType,
    Permission,
    Resource,
    ResourceType,
    word,
)
from ottla.model.errors import InvalidRequestError, SecurityDisabledError
from ottla.model.purposes import NAME, PURPOSES
from ottla.model.unmatchable import (
    principal_named,
    unknown_user_note,
)
from ottla.model.wording import counted
from ottla.tools.console.forms import Question
from ottla.tools.console.page import Page, sentence_of
from ottla.tools.console.quotas import whose

ROWS: Final = 500
TYPES: Final = {word(each): each for each in OPERATIONS}
WORDS: Final = {word(each): each for each in Operation if each is not Operation.ANY}


async def access_page(page: Page) -> Response:
    """List users and rules; say which rule decides, if that is asked."""
    admin = await page.admin()
    users = await admin.list_users()
    wanted = page.asked("find").lower()
    try:
        rules = await admin.list_acls()
    except SecurityDisabledError:
        rules = None
    found = [rule for rule in rules or () if wanted in str(rule).lower()]
    problems = await rule_problems(admin, found, users)
    if len(found) > ROWS:
        found.sort(key=lambda rule: not problems[rule])
    asked = {name: page.asked(name) for name in ("user", "operation", "type", "name", "host")}
    asked["operation"] = asked["operation"] or "read"
    is_tested = asked["user"] and rules is not None
    verdict, note = await _verdict(admin, asked) if is_tested else (None, None)
    return await page.render(
        "access.html",
        users=users,
        is_enforced=rules is not None,
        rules=[(rule, _fields(rule), _for_form(problems[rule] or "")) for rule in found[:ROWS]],
        unknown_user_note=unknown_user_note,
        word=word,
        count=len(found),
        find=page.asked("find"),
        purposes=PURPOSES,
        types=TYPES,
        operations=WORDS,
        asked=asked,
        verdict=verdict,
        note=note,
        may_send_password=_is_private(page),
    )


async def change_user(page: Page) -> Response:
    """Add a user, or change its password."""
    form, admin = await page.form(), await page.admin()
    name = form.get("name", "").strip()
    if not _is_private(page):
        quoted = shlex.quote(name or "NAME")
        raise InvalidRequestError(
            f"the password would be sent in plaintext; use `ottla user add {quoted}`"
        )
    if not name or not form.get("password"):
        raise InvalidRequestError("specify a user name and a password")
    if form.get("repeated", form["password"]) != form["password"]:
        raise InvalidRequestError("the repeated password differs; type both again")
    # A question would put the password into a page.
    if not form.get("replaces") and (stakes := await password_replaced(admin, name)):
        raise InvalidRequestError(f"{stakes[0]}; to do that, select “Replace its password”")
    return page.go_to("access", done=sentence_of(await save_user(admin, name, form["password"])))


async def delete_user(page: Page) -> Response:
    """Show which rules would go with a user, and remove them all."""
    name, admin = (await page.form()).get("name", ""), await page.admin()
    plan = await plan_removal(admin, name)
    says = [
        f"The user {name} will no longer be able to log in.",
        *(f"This rule is removed: {rule}." for rule in plan.removed),
        *(f"The quotas of {whose(each)} are removed." for each in plan.quotas),
        *(f"This rule is kept, because removing it could allow more: {it}." for it in plan.kept),
    ]
    await page.confirm(Question(f"Remove {name}", says, [plan], back="/access", is_dangerous=True))
    await remove_user(admin, plan)
    rules = f" and {counted(len(plan.removed), 'rule')}" if plan.removed else ""
    return page.go_to("access", done=f"Removed the user {name}{rules}.")


async def change_rights(page: Page) -> Response:
    """Show the rules of some purposes, and add or remove them."""
    form, admin = await page.form(), await page.admin()
    principal, revokes = _principal(form.get("user", "")), bool(form.get("revoke"))
    wishes = {
        key: names if NAME in purpose.action else [""]
        for key, purpose in PURPOSES.items()
        if (names := form.get(key, "").replace(",", " ").split())
    }
    if not wishes:
        raise InvalidRequestError("fill in at least one purpose")
    plan_change = granting.plan_revocation if revokes else granting.plan_grant
    plan = await plan_change(admin, principal, wishes)
    if not plan.changed:
        return page.go_to("access", done=f"{principal} has these rights already.")
    rules = counted(len(plan.changed), "rule")
    says = [sentence_of(each) for each in plan.warnings]
    if revokes:
        says += [f"This rule is kept for another purpose: {each}." for each in plan.unchanged]
    await page.confirm(
        Question(
            f"{'Remove' if revokes else 'Add'} {rules}",
            says,
            facts=[revokes, plan.changed],
            back="/access",
            is_dangerous=revokes,
            template="rights.html",
            values={"plan": plan},
        )
    )
    await (granting.revoke if revokes else granting.grant)(admin, plan)
    done = f"{'Removed' if revokes else 'Added'} {rules} for {principal}."
    return page.go_to("access", done=done, find=principal)


async def change_rule(page: Page) -> Response:
    """Add a rule, or remove one."""
    form, admin = await page.form(), await page.admin()
    if form.get("remove"):
        rule = _stored_rule(form) if form.get("stored") else _new_rule(form)
        if ended := await protections_ended(admin, [rule]):
            says = [sentence_of(each) for each in ended]
            question = Question("Remove the rule", says, [rule], back="/access", is_dangerous=True)
            await page.confirm(question)
        if not await admin.delete_acls(AclFilter(*rule)):
            raise InvalidRequestError(f"this rule no longer exists: {rule}")
        return page.go_to("access", done=f"Removed: {rule}.")
    try:
        rule, note = await add_rule(admin, _new_rule(form))
    except InvalidRequestError as error:
        raise InvalidRequestError(_for_form(str(error))) from None
    return page.go_to("access", done=f"From now on, {rule}." + (f" Note: {note}." if note else ""))


async def _verdict(admin: Admin, asked: Mapping[str, str]) -> tuple[AccessVerdict, str | None]:
    kind, host = _chosen(TYPES, asked["type"], "type"), asked["host"] or EVERY
    operation = _chosen(WORDS, asked["operation"], "operation")
    resource = Resource(kind, asked["name"])
    return await check_permission(admin, _principal(asked["user"]), operation, resource, host)


def _for_form(problem: str) -> str:
    """Name the form's checkbox instead of the command's option."""
    return problem.replace("--prefix", "“Prefix” selected")


def _new_rule(form: Mapping[str, str]) -> Acl:
    """Return the rule that a person has typed."""
    rule = _stored_rule(form)
    name = CLUSTER_NAME if rule.resource_type is ResourceType.CLUSTER else rule.name.strip()
    if not name:
        raise InvalidRequestError(f"specify a {word(rule.resource_type)}, or '*' for all")
    return rule._replace(
        name=name, principal=_principal(rule.principal), host=rule.host.strip() or EVERY
    )


def _stored_rule(form: Mapping[str, str]) -> Acl:
    """Return the rule of a form with its names unchanged, so that any rule can be removed."""
    return Acl(
        _chosen(TYPES, form.get("type", ""), "type"),
        form.get("name", ""),
        PatternType.PREFIXED if form.get("prefix") else PatternType.LITERAL,
        form.get("user", ""),
        form.get("host", ""),
        _chosen(WORDS, form.get("operation", ""), "operation"),
        Permission.DENY if form.get("deny") else Permission.ALLOW,
    )


def _fields(rule: Acl) -> dict[str, str]:
    """Return the form that removes a rule."""
    return {
        "user": rule.principal,
        "operation": word(rule.operation),
        "type": word(rule.resource_type),
        "name": rule.name,
        "host": rule.host,
        "prefix": "1" if rule.pattern_type is PatternType.PREFIXED else "",
        "deny": "1" if rule.permission is Permission.DENY else "",
        "remove": "1",
        "stored": "1",
    }


def _chosen[T](known: Mapping[str, T], given: str, name: str) -> T:
    if given not in known:
        raise InvalidRequestError(f"{name} is {given!r}; use one of {', '.join(known)}")
    return known[given]


def _principal(name: str) -> str:
    name = name.strip()
    if not name:
        raise InvalidRequestError("specify a user, or '*' for all")
    return principal_named(name)


def _is_private(page: Page) -> bool:
    """Return whether what the browser sends is encrypted, or stays on this machine."""
    if page.request.headers.get("x-forwarded-proto") == "http":
        return False
    host, _ = page.request.scope.get("server") or ("", 0)
    return is_private(host, is_encrypted=page.request.scope["scheme"] == "https")
