"""Checks of what clients do: groups and transactions."""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from ottla.cli.doctor.facts import Facts
from ottla.cli.doctor.finding import Finding, Severity, counted, duration, named


def check_groups(facts: Facts) -> Iterator[Finding]:
    """Find groups that do not come out of a rebalance, and members that have nothing to read."""
    for group in facts.groups:
        watched_ms = facts.rebalancing_ms.get(group.group_id)
        if watched_ms is not None:
            yield Finding(
                severity=Severity.WARNING,
                check="groups",
                problem=f"Group {group.group_id} has been rebalancing for more than "
                f"{duration(watched_ms)} ({group.state}) and may read nothing.",
                remedy="See which member does not answer, and restart it.",
                command=f"ottla group describe {_argument(group.group_id)}",
            )
            continue
        idle = [each for each in group.members if not each.assignment and not each.target]
        if idle and group.state == "Stable" and group.protocol_type in ("", "consumer"):
            yield Finding(
                severity=Severity.NOTE,
                check="groups",
                problem=f"{counted(len(idle), 'member')} of {len(group.members)} in group "
                f"{group.group_id} {'has' if len(idle) == 1 else 'have'} no partition to read.",
                remedy="Start fewer members, or give the topic more partitions.",
                command=f"ottla group describe {_argument(group.group_id)}",
            )


def check_backlogs(facts: Facts) -> Iterator[Finding]:
    """Find groups with old records before them: that hang, catch up, or have no members."""
    active = {group.group_id for group in facts.groups if group.members}
    for name, backlog in facts.backlogs.items():
        if name not in active:
            continue
        if backlog.unmoved:
            progress = (
                f"committed nothing in {named(backlog.unmoved)} within "
                f"{duration(backlog.watched_ms)}"
            )
            remedy = "See which member reads there, and whether it hangs or fails at a record."
        else:
            progress, remedy = "reads on", "Add members if it does not catch up."
        yield Finding(
            severity=Severity.WARNING if backlog.unmoved else Severity.NOTE,
            check="groups",
            problem=f"Group {name} is {duration(backlog.age_ms)} behind, and {progress}.",
            remedy=remedy,
            command=f"ottla group lag {_argument(name)}",
        )
    if empty := [name for name in facts.backlogs if name not in active]:
        age_ms = max(facts.backlogs[name].age_ms for name in empty)
        yield Finding(
            severity=Severity.NOTE,
            check="groups",
            problem=f"Records have waited up to {duration(age_ms)} for "
            f"{counted(len(empty), 'group')} without members: {named(empty)}.",
            remedy="Start the consumers, or delete a group that is no longer used.",
            command=f"ottla group lag {_argument(empty[0])}",
        )


def check_transactions(facts: Facts) -> Iterator[Finding]:
    """Find transactions that should have ended, for which readers wait."""
    for transaction in facts.transactions:
        if transaction.started_at_ms is None or not transaction.is_hanging(facts.now_ms):
            continue
        yield Finding(
            severity=Severity.ERROR,
            check="transactions",
            problem=f"Transaction {transaction.transactional_id} has been open for "
            f"{duration(facts.now_ms - transaction.started_at_ms)}; readers of committed records "
            f"wait in {named(transaction.partitions) or 'its partitions'}.",
            remedy="Abort it; its producer has to begin again.",
            command=f"ottla transaction abort {_argument(transaction.transactional_id)}",
        )


def _argument(name: str) -> str:
    """Return a name that a client chose as one argument of a command that is copied to a shell."""
    return f"-- {shlex.quote(name)}" if name.startswith("-") else shlex.quote(name)
