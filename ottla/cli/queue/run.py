"""Implements the ``ottla queue`` commands other than those for dead letters."""

import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from typing import Final

from ottla.cli.admin_call import failing_if_incomplete, unless_missing, with_admin
from ottla.cli.confirmation import confirm, confirm_stakes
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.group import reset_offsets
from ottla.cli.output import print_facts, print_json, print_table, say
from ottla.cli.partitions_text import partitions_text
from ottla.cli.previewed_topics import PreviewedTopics
from ottla.cli.unchanged import check_unchanged
from ottla.client.admin import queue_state
from ottla.client.admin.admin import Admin
from ottla.client.admin.queue_creation import is_group_setting
from ottla.client.admin.queue_retention import retention_warning
from ottla.client.admin.queue_state import QueueDescription, scheduled_count
from ottla.client.admin.resets import ResetPlan, plan_queue_reset
from ottla.client.admin.size_limits import TopicUsage, find_usages
from ottla.client.admin.transactions import find_blocking
from ottla.common.config.topic_settings import MAX_TOPIC_BYTES
from ottla.model.administration import ConfigResource
from ottla.model.errors import GroupIdNotFoundError, OttlaError
from ottla.model.queues import KEEP_UNFINISHED
from ottla.model.wording import counted, duration, named
from ottla.tools.stakes.deletions import of_deleting_queue
from ottla.tools.stakes.settings import changes_of, of_settings

COLUMNS: Final = ("queue", "waiting", "locked", "retrying", "dead", "oldest_seconds", "members")
PARTITION_COLUMNS: Final = ("topic", "partition", "start", "waiting", "locked", "retrying")


def create(
    connection: Connection,
    names: Sequence[str],
    *,
    partitions: int,
    replication_factor: int,
    configs: Mapping[str, str],
    as_json: bool,
) -> None:
    """Create queues; 0 leaves a number to the broker."""
    done: list[dict[str, object]] = []

    async def call(admin: Admin) -> None:
        for name in dict.fromkeys(names):
            is_new = await admin.create_queue(
                name, partitions=partitions, replication_factor=replication_factor, configs=configs
            )
            done.append({"queue": name, "created": is_new})
            if not is_new:
                say(f"queue {name} already exists, and keeps its settings")
            elif not as_json:
                print(f"created queue {name}")
            if (
                is_new
                and KEEP_UNFINISHED not in configs
                and (text := await retention_warning(admin, name))
            ):
                say(f"Warning: {text}.")

    try:
        with_admin(connection, call)
    finally:
        if as_json:
            print_json(done)


def list_(connection: Connection, *, as_json: bool) -> None:
    """List queues. One that is unavailable affects only its own row."""

    async def call(admin: Admin) -> dict[str, QueueDescription | OttlaError]:
        return await queue_state.describe_queues(admin, await admin.list_queues(on_incomplete=gap))

    with failing_if_incomplete() as gap:
        found = with_admin(connection, call)
        _print_list(found, as_json=as_json)
        _explain_blocked(
            connection, [it for it in found.values() if not isinstance(it, OttlaError)]
        )


def _print_list(queues: Mapping[str, QueueDescription | OttlaError], *, as_json: bool) -> None:
    rows: list[Mapping[str, object]] = []
    for name, found in queues.items():
        if isinstance(found, OttlaError):
            say(f"the counts of queue {name} are unknown: {found}")
            rows.append({**dict.fromkeys((*COLUMNS, "scheduled")), "queue": name})
        else:
            _explain(found)
            rows.append(_summary(found) | {"scheduled": found.scheduled})
    if as_json:
        print_json(rows)
    else:
        # Scripts rely on the columns of piped output.
        columns = (*COLUMNS[:4], "scheduled", *COLUMNS[4:]) if sys.stdout.isatty() else COLUMNS
        print_table(
            [each.replace("_", " ") for each in columns],
            [_cells(*(row[each] for each in columns)) for row in rows],
        )


def describe(connection: Connection, names: Sequence[str], *, as_json: bool) -> None:
    """Describe queues."""

    async def call(admin: Admin) -> list[tuple[QueueDescription, TopicUsage | None]]:
        usages = await find_usages(admin, names)
        return [(await admin.describe_queue(name), usages.get(name)) for name in names]

    queues = with_admin(connection, call)
    if as_json:
        print_json([_as_document(*each) for each in queues])
    for index, (queue, usage) in enumerate(queues):
        if not as_json:
            if index:
                print()
            _print_queue(queue, usage)
        _explain(queue)
        if usage and usage.is_full:
            say(f"warning: queue {queue.name} is full, and rejects new jobs")
    _explain_blocked(connection, [queue for queue, _ in queues])


def alter(connection: Connection, name: str, configs: Mapping[str, str], *, yes: bool) -> None:
    """Change a queue's size limit, or settings of its group."""
    values: dict[ConfigResource, dict[str, str]] = {}
    for key, value in configs.items():
        owner = ConfigResource.group(name) if is_group_setting(key) else ConfigResource.topic(name)
        values.setdefault(owner, {})[key] = value
        if not is_group_setting(key) and key != MAX_TOPIC_BYTES:
            raise CommandError(
                f"{key} is not a setting of a share group; those begin with 'share.' or "
                "'errors.deadletterqueue.', and topic settings belong to the topic"
            )

    async def check(admin: Admin) -> list[str]:
        await admin.describe_queue(name)  # fails if the queue does not exist
        return [each for owner in values for each in await of_settings(admin, owner, values[owner])]

    previewed = PreviewedTopics(connection, [name])
    confirm_stakes(with_admin(connection, check), f"Alter queue {name}?", yes=yes)
    changes = {owner: changes_of(its) for owner, its in values.items()}
    previewed.change(lambda admin: admin.alter_configs(changes))
    print(f"altered queue {name}")


def reset(
    connection: Connection,
    name: str,
    *,
    topics: Sequence[str],
    goal: reset_offsets.Goal,
    dry_run: bool,
    yes: bool,
    as_json: bool,
) -> None:
    """Show what would change, ask, and apply it."""

    async def plan(admin: Admin) -> ResetPlan:
        partitions = await reset_offsets.named(admin, topics) if topics else None
        target = await reset_offsets.target_of(admin, goal)
        return await plan_queue_reset(admin, name, target, partitions)

    planned = with_admin(connection, plan)
    if not planned.changes:
        raise CommandError(f"queue {name} has read no topic yet; specify one with --topic")
    columns = ("topic", "partition", "start", "new", "difference")
    rows = [
        (*each.topic_partition, each.committed, each.new, each.difference)
        for each in planned.changes
    ]
    if as_json:
        print_json([dict(zip(columns, row, strict=True)) for row in rows])
    else:
        print_table(columns, [_cells(*row) for row in rows])
        say(f"{planned.effect()} All records from the new start on are delivered again.".strip())
    is_own = any(each.topic_partition.topic == name for each in planned.changes)
    if is_own and (count := with_admin(connection, lambda to: scheduled_count(to, name))):
        say(
            f"a reset keeps the queue's {counted(count, 'scheduled job')}; to cancel all jobs, run "
            f"'ottla queue purge {name}'"
        )
    if dry_run:
        return
    confirm(f"Reset queue {name}?", yes=yes)
    check_unchanged(connection, planned, plan, yes=yes)
    offsets = {each.topic_partition: each.new for each in planned.changes}
    with_admin(connection, lambda admin: admin.reset_queue(name, offsets))
    if not as_json:
        print(f"reset queue {name}")


def delete(
    connection: Connection, name: str, *, keep_topic: bool, if_exists: bool, yes: bool
) -> None:
    """Show what would be lost, ask, and delete a queue."""

    async def check(admin: Admin) -> dict[str, list[str]]:
        stakes = {}
        with unless_missing(f"queue {name}", GroupIdNotFoundError, if_exists=if_exists):
            stakes[name] = await of_deleting_queue(admin, name, keep_topic=keep_topic)
        return stakes

    async def call(admin: Admin) -> None:
        with unless_missing(f"queue {name}", GroupIdNotFoundError, if_exists=if_exists):
            await admin.delete_queue(name, keep_topic=keep_topic)
            print(f"deleted queue {name}")

    previewed = PreviewedTopics(connection, [name])
    if stakes := with_admin(connection, check):
        confirm_stakes(stakes[name], f"Delete queue {name}?", yes=yes)
        previewed.change(call)


def _summary(queue: QueueDescription) -> dict[str, object]:
    counts = (
        (queue.waiting, queue.locked, queue.retrying) if queue.is_counted else (None, None, None)
    )
    oldest_s = queue.oldest_seconds(time.time() * 1000)
    cells = (queue.name, *counts, queue.dead, oldest_s, len(queue.members))
    return dict(zip(COLUMNS, cells, strict=True))


def _explain_blocked(connection: Connection, queues: Sequence[QueueDescription]) -> None:
    if partitions := [each for queue in queues for each in queue.blocked_partitions]:
        blocking = with_admin(connection, lambda admin: find_blocking(admin, partitions))
        for queue in queues:
            if queue.blocked:
                say(f"warning: {queue_state.blocked_text(queue, blocking)}")


def _explain(queue: QueueDescription) -> None:
    if queue.topic_error:
        say(f"warning: the jobs of queue {queue.name} cannot be counted: {queue.topic_error}")
    if missing := queue.unavailable:
        partitions = named([each.topic_partition for each in missing])
        say(f"the counts of queue {queue.name} leave out {partitions}: {missing[0].error}")
    if queue.archiving_error:
        say(
            f"warning: {counted(queue.archiving, 'dead letter')} of queue {queue.name} cannot be "
            f"written: {queue.archiving_error}"
        )
    elif queue.dead_letter_error:
        say(f"the dead letters of queue {queue.name} cannot be counted: {queue.dead_letter_error}")
    elif queue.dead and not queue.dead_letter_topic:
        say(
            f"share group {queue.name} has no dead-letter topic, and has dropped "
            f"{counted(queue.dead, 'record')}"
        )


def _print_queue(queue: QueueDescription, usage: TopicUsage | None) -> None:
    facts = _summary(queue)
    oldest_s = facts.pop("oldest_seconds")
    facts["oldest"] = duration(1000 * oldest_s) if isinstance(oldest_s, int) else None
    facts["scheduled"] = queue.scheduled
    if usage:
        facts["size limit"] = str(usage)
    print_facts(dict(zip(facts, _cells(*facts.values()), strict=True)) | dict(queue.configs))
    print_table(
        PARTITION_COLUMNS,
        [
            _cells(*each.topic_partition, None, None, None, None)
            if each.error
            else (
                *each.topic_partition,
                each.start_offset,
                each.waiting,
                each.locked,
                each.retrying,
            )
            for each in queue.partitions
        ],
    )
    if queue.members:
        print_table(
            ("member", "client", "host", "reads"),
            [
                (each.member_id, each.client_id, each.client_host, partitions_text(each.assignment))
                for each in queue.members
            ],
        )


def _as_document(queue: QueueDescription, usage: TopicUsage | None) -> dict[str, object]:
    partitions = []
    for each in queue.partitions:
        fields = asdict(each)
        del fields["topic_partition"]
        partitions.append(each.topic_partition._asdict() | fields)
    return _summary(queue) | {
        "scheduled": queue.scheduled,
        "blocked": queue.blocked,
        "archiving": queue.archiving,
        "archiving_error": queue.archiving_error,
        "dead_letter_topic": queue.dead_letter_topic,
        "size_limit": usage
        and {
            "used_bytes": usage.used_bytes,
            "limit_bytes": usage.fullest.topic_limit_bytes,
            "is_full": usage.is_full,
        },
        "configs": queue.configs,
        "partitions": partitions,
        "members": [
            {
                "member_id": each.member_id,
                "client_id": each.client_id,
                "client_host": each.client_host,
                "assignment": [partition._asdict() for partition in sorted(each.assignment)],
            }
            for each in queue.members
        ],
    }


def _cells(*values: object) -> list[object]:
    return ["-" if value is None else value for value in values]
