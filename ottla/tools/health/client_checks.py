"""Checks of what clients do: groups, queues and transactions."""

from collections.abc import Iterator, Sequence
from typing import Final

from ottla.client.admin.queue_state import QueueDescription
from ottla.client.admin.transactions import TransactionDescription, blocking_text, open_in
from ottla.model.dead_letters import TOPIC_PREFIX
from ottla.model.ids import TopicPartition
from ottla.model.missed_records import missed_text
from ottla.model.queues import KEEP_UNFINISHED
from ottla.model.replacing import replace
from ottla.model.wording import counted, duration, named, plural
from ottla.tools.health.commands import about
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity
from ottla.tools.health.group_watch import BACKLOG_AGE_MAX_MS

QUEUE_AGE_MAX_S: Final = 900
"""Longer than the default attempts of a record take, so that retries alone are not reported."""

MISSING_GROUPS_SHOWN: Final = 10
"""Groups with missed records that get a finding each; abandoned groups can be many."""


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
                remedy="Find the member that does not respond, and restart it.",
                command=about(group.group_id, "ottla group describe NAME"),
                group=group.group_id,
            )
            continue
        idle = [each for each in group.members if not each.assignment and not each.target]
        if idle and group.state == "Stable" and group.protocol_type in ("", "consumer"):
            yield Finding(
                severity=Severity.NOTE,
                check="groups",
                problem=f"{counted(len(idle), 'member')} of {len(group.members)} in group "
                f"{group.group_id} {plural(len(idle), 'has', 'have')} no partition to read.",
                remedy="Start fewer members, or give the topic more partitions.",
                command=about(group.group_id, "ottla group describe NAME"),
                group=group.group_id,
            )


def check_backlogs(facts: Facts) -> Iterator[Finding]:
    """Find groups with old uncommitted records: stuck, catching up, or without members."""
    active = {group.group_id for group in facts.groups if group.members}
    for name, backlog in facts.backlogs.items():
        if name not in active:
            continue
        if set(blocked := facts.blocked.get(name, ())).issuperset(backlog.partitions):
            behind = f"Group {name} is {duration(backlog.age_ms)} behind, and waits"
            blocking = open_in(facts.transactions, facts.awaited[name])
            yield replace(_waiting(behind, blocked, blocking), check="groups", group=name)
            continue
        is_progressing = bool(backlog.watched_ms) and not backlog.unmoved
        problem = f"Group {name} is {duration(backlog.age_ms)} behind"
        if backlog.unmoved:
            problem += (
                f", and has committed nothing in {named(backlog.unmoved)} for at least "
                f"{duration(backlog.watched_ms)}"
            )
        yield Finding(
            severity=Severity.NOTE if is_progressing else Severity.WARNING,
            check="groups",
            problem=f"{problem}, but is making progress." if is_progressing else f"{problem}.",
            remedy="Add consumers if it does not catch up."
            if is_progressing
            else "Check whether a consumer hangs. If it keeps failing on one record, skip that.",
            group=name,
            command=about(name, "ottla group lag NAME"),
        )
    if empty := [name for name in facts.backlogs if name not in active]:
        age_ms = max(facts.backlogs[name].age_ms for name in empty)
        yield Finding(
            severity=Severity.NOTE,
            check="groups",
            problem=f"Records have waited up to {duration(age_ms)} for "
            f"{counted(len(empty), 'group')} without members: {named(empty)}.",
            remedy="Start the consumers, or delete a group that is no longer used.",
            command=about(empty[0], "ottla group lag NAME"),
            group=empty[0],
        )


def _waiting(
    who: str, partitions: Sequence[TopicPartition], blocking: Sequence[TransactionDescription]
) -> Finding:
    """Return the finding of a reader that waits for open transactions."""
    name = blocking[0].transactional_id if blocking else ""
    return Finding(
        severity=Severity.WARNING,
        check="transactions",
        problem=f"{who} in {named(partitions)} for {blocking_text(blocking)}.",
        remedy="Let its producer end the transaction, or abort it.",
        command=about(name, "ottla transaction describe NAME") if name else "",
        transaction=name,
    )


def check_missed_records(facts: Facts) -> Iterator[Finding]:
    """Find groups whose records were deleted before they read them, the largest losses first."""
    names = sorted(facts.missed, key=lambda name: -sum(facts.missed[name].values()))
    for name in names[:MISSING_GROUPS_SHOWN]:
        problem = f"Group {name} has missed {missed_text(facts.missed[name])}."
        if name == names[0] and (others := names[MISSING_GROUPS_SHOWN:]):
            problem += f" So have {named(others)}."
        yield Finding(
            severity=Severity.WARNING,
            check="groups",
            problem=problem,
            remedy="Keep the topic's records longer, or the group's lag shorter. This finding ends "
            "a day after the group has resumed, or when its offsets are reset.",
            command=about(name, "ottla group lag NAME"),
            group=name,
        )


def check_queues(facts: Facts) -> Iterator[Finding]:
    """Find queues with dead letters, or with records that no worker takes or retention deletes."""
    for queue in facts.queues:
        name = queue.name
        for severity, problem, remedy in _problems_of_queue(queue, facts.now_ms):
            yield Finding(
                severity=severity,
                check="queues",
                problem=problem,
                remedy=remedy,
                command=about(name, "ottla queue describe NAME"),
                queue=name,
            )
        if queue.is_topic_deleted:
            yield Finding(
                severity=Severity.WARNING,
                check="queues",
                problem=f"The topic of queue {name} does not exist.",
                remedy="Create the queue again, or delete the rest of it.",
                command=about(name, "ottla queue create NAME"),
                queue=name,
            )
        if queue.blocked:
            who = f"Queue {name} has {counted(queue.blocked, 'blocked job')}, and waits"
            blocking = open_in(facts.transactions, queue.blocked_partitions)
            is_long = any(each.is_long_open(facts.now_ms) for each in blocking)
            yield replace(
                _waiting(who, queue.blocked_partitions, blocking),
                severity=Severity.WARNING if is_long else Severity.NOTE,
                check="queues",
                queue=name,
            )
        if _may_lose_jobs(queue, facts):
            yield Finding(
                severity=Severity.NOTE,
                check="queues",
                problem=f"Retention deletes the records of queue {name} even if they are "
                "unfinished.",
                remedy="Keep them until they are finished; a backlog then takes disk space without "
                "a limit.",
                command=about(name, f"ottla queue alter NAME --config {KEEP_UNFINISHED}=true"),
                queue=name,
            )
        if queue.dead and queue.dead_letter_ids:
            yield Finding(
                severity=Severity.NOTE,
                check="queues",
                problem=f"Queue {name} has {counted(queue.dead, 'dead letter')}.",
                remedy="Fix their cause, then resend or discard them.",
                command=about(name, "ottla queue dead-letters NAME"),
                queue=name,
            )


def check_dead_letters(facts: Facts) -> Iterator[Finding]:
    """Find stream applications and other consumer groups that have set records aside."""
    for name, count in sorted(facts.dead_letters.items()):
        yield Finding(
            severity=Severity.WARNING,
            check="groups",
            problem=f"Group {name} has {counted(count, 'dead letter')}, which its results lack.",
            remedy="Fix their cause, then resend or discard them.",
            command=about(name, "ottla queue dead-letters NAME"),
            topics=(TOPIC_PREFIX + name,),
        )


def _may_lose_jobs(queue: QueueDescription, facts: Facts) -> bool:
    topic = facts.topic_settings.get(queue.name, {})
    return (
        queue.name in queue.topics
        and queue.configs.get(KEEP_UNFINISHED) == "false"
        and "delete" in topic.get("cleanup.policy", "")
        and any(topic.get(key, "-1") != "-1" for key in ("retention.ms", "retention.bytes"))
    )


def _problems_of_queue(queue: QueueDescription, now_ms: int) -> Iterator[tuple[Severity, str, str]]:
    name, age_s = queue.name, queue.oldest_seconds(now_ms) or 0
    if queue.archiving_error:
        yield (
            Severity.ERROR,
            (
                f"Queue {name} cannot write {counted(queue.archiving, 'dead letter')}: "
                f"{queue.archiving_error.rstrip('.')}."
            ),
            "Create or repair its dead-letter topic; the brokers keep retrying.",
        )
    elif queue.waiting and age_s > QUEUE_AGE_MAX_S:
        yield (
            Severity.WARNING,
            (
                f"Queue {name} has {counted(queue.waiting, 'waiting record')} and "
                f"{counted(len(queue.members), 'member')}; its oldest unfinished record is "
                f"{duration(1000 * age_s)} old."
            ),
            "Add workers, or check whether they hang." if queue.members else "Start a worker.",
        )
    if queue.dead and not queue.dead_letter_topic:
        yield (
            Severity.NOTE,
            f"Share group {name} has dropped {counted(queue.dead, 'failed record')}.",
            "Set errors.deadletterqueue.topic.name to keep such records.",
        )


def check_transactions(facts: Facts) -> Iterator[Finding]:
    """Find transactions that should have ended, or that have blocked readers for long.

    The earliest clock counts, so that no wrong one has a healthy transaction aborted.
    """
    machines = (answer.broker.machine for answer in facts.answers.values())
    now_ms = min([facts.now_ms, *(each.now_ms for each in machines if each and each.now_ms)])
    for transaction in facts.transactions:
        is_hanging = transaction.is_hanging(now_ms)
        if transaction.started_at_ms is None or not (
            is_hanging or transaction.is_long_open(now_ms)
        ):
            continue
        name = transaction.transactional_id
        problem = (
            f"Transaction {name} has been open for {duration(now_ms - transaction.started_at_ms)}; "
            "read_committed consumers are blocked in "
            f"{named(transaction.partitions) or 'its partitions'}."
        )
        if not is_hanging:
            yield _long_open(transaction, problem, now_ms - transaction.started_at_ms, facts)
        elif transaction.state == "Ongoing":
            yield Finding(
                severity=Severity.ERROR,
                check="transactions",
                problem=problem,
                remedy="Abort it, which discards its records and offsets; its producer must then "
                "be restarted.",
                command=about(name, "ottla transaction abort NAME"),
                transaction=name,
            )
        else:
            yield Finding(
                severity=Severity.ERROR,
                check="transactions",
                problem=problem,
                remedy=f"Its outcome is decided ({transaction.state}). It completes when each of "
                "its partitions has a leader and enough in-sync replicas.",
                transaction=name,
            )


def _long_open(
    transaction: TransactionDescription, problem: str, open_ms: int, facts: Facts
) -> Finding:
    """Some applications commit only every few minutes, so it is a note until a group waits."""
    name = transaction.transactional_id
    groups = [each for each, its in facts.awaited.items() if open_in([transaction], its)]
    if groups:
        count = len(groups)
        problem += (
            f" {plural(count, 'Group')} {named(groups)} {plural(count, 'waits', 'wait')} for it."
        )
    return Finding(
        severity=Severity.WARNING if groups or open_ms > BACKLOG_AGE_MAX_MS else Severity.NOTE,
        check="transactions",
        problem=problem,
        remedy="Let its producer end it, or abort it. Otherwise it is aborted when it has been "
        f"open for {duration(transaction.timeout_ms)}.",
        command=about(name, "ottla transaction describe NAME"),
        transaction=name,
    )
