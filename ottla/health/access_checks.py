"""Checks of rules, quotas and super users. Findings go into bug reports, so they name none."""

from __future__ import annotations

from collections.abc import Iterator

from ottla.health.facts import Facts
from ottla.health.finding import Finding, Severity
from ottla.model.unmatchable import is_unmatchable_super_user
from ottla.model.wording import counted, named, plural


def check_unmatchable(facts: Facts) -> Iterator[Finding]:
    """Find stored rules and quotas that match no request."""
    found = facts.unmatchable
    for count, what, effect, command in (
        (found.denying_rules, "deny rule", "denied", "ottla acl list"),
        (found.allowing_rules, "allow rule", "allowed", "ottla acl list"),
        (found.quotas, "quota", "limited", "ottla quota list"),
    ):
        if count:
            yield Finding(
                severity=Severity.WARNING,
                check="access",
                problem=f"{counted(count, what)} cannot match any request, so nothing "
                f"is {effect} by {plural(count, 'it', 'them')}.",
                remedy="Replace each one; the list marks them, with what was probably meant.",
                command=command,
            )


def check_super_users(facts: Facts) -> Iterator[Finding]:
    """Find brokers with an entry in ``super.users`` that names no client."""
    brokers = [
        broker_id
        for broker_id, settings in sorted(facts.broker_settings.items())
        if any(
            map(is_unmatchable_super_user, filter(None, settings.get("super.users", "").split(";")))
        )
    ]
    if brokers:
        yield Finding(
            severity=Severity.WARNING,
            check="access",
            problem=f"super.users of broker {named(brokers)} has an entry that matches no client.",
            remedy="Separate principals with semicolons, use no stars, and write a certificate's "
            "subject without spaces after its commas: User:admin;User:CN=ops,O=Example.",
        )
