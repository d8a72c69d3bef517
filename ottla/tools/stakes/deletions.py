"""The stakes of deleting topics, groups, offsets and jobs, and of aborting transactions."""

from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.client.admin.groups import check_deletion, check_no_members
from ottla.client.admin.job_lists import position_of, schedule_id_of
from ottla.client.admin.lags import lag_of_group
from ottla.client.admin.logs import describe_existing, records_of_topics
from ottla.client.admin.protection import check_deletable
from ottla.client.admin.queue_readers import other_readers
from ottla.client.admin.queue_state import own_topics, scheduled_count
from ottla.client.admin.transactions import TransactionDescription
from ottla.client.admin.values import TopicDescription
from ottla.common.runtime.bounded_map import for_each
from ottla.model.errors import TopicAuthorizationError
from ottla.model.wording import counted, named, plural
from ottla.tools.stakes.group_settings import has_jobs, jobs_of

JOBS_AT_ONCE: Final = 16


async def _records(admin: Admin, topics: Sequence[TopicDescription]) -> list[str]:
    """Return how many records each topic has, except for those that are known to be empty."""
    return [
        "all its records" if count is None else count.text()
        for count in (await records_of_topics(admin, topics)).values()
        if count is None or count.records
    ]


def scheduled_text(count: int | None, noun: str = "record") -> str:
    """Return how many records are scheduled; nothing only if there are known to be none."""
    if count is None:
        return f"any scheduled {noun}s"
    return counted(count, f"scheduled {noun}") if count else ""


async def of_deleting_topic(admin: Admin, name: str) -> list[str]:
    """Return the stakes; raises if the topic does not exist, or brokers would reject that."""
    topics = await admin.describe_topics([name])
    await check_deletable(admin, name)
    lost = await _records(admin, topics)
    if scheduled := scheduled_text(await scheduled_count(admin, name)):
        lost.append(scheduled)
    return [f"deleting topic {name} permanently deletes {' and '.join(lost)}"] if lost else []


async def of_deleting_offsets(
    admin: Admin, group: str, topics: Collection[str] | None = None
) -> list[str]:
    """Return the stakes of deleting a consumer group's offsets, by default all of them.

    Raises :exc:`PolicyViolationError` for a stream application with state.
    """
    await check_deletion(admin, group, topics)
    lag = await lag_of_group(admin, group)
    selected = [it for it in lag.partitions if topics is None or it.topic_partition.topic in topics]
    if not (partitions := [each for each in selected if each.committed is not None]):
        return []
    names = sorted({each.topic_partition.topic for each in partitions})
    is_known = all(each.error is None for each in selected)
    unread = sum(each.records or 0 for each in selected)
    stake = (
        f"group {group} loses {counted(len(partitions), 'committed offset')} in "
        f"{plural(len(names), 'topic')} {named(names)}, with {'' if is_known else 'at least '}"
        f"{counted(unread, 'unread record')}. Its consumers would then repeat or skip records"
    )
    return [stake]


async def of_deleting_share_group(admin: Admin, name: str) -> list[str]:
    """Return the stakes of deleting a share group, whose topics remain."""
    queue = await admin.describe_queue(name)
    if not has_jobs(queue) and not any(each.start_offset for each in queue.partitions):
        return []
    return [f"{jobs_of(queue)}, and forgets which are finished, so it would repeat or skip jobs"]


async def of_deleting_queue(admin: Admin, name: str, *, keep_topic: bool) -> list[str]:
    """Return the stakes; raises if the queue does not exist, or has members."""
    queue = await admin.describe_queue(name)
    check_no_members("queue", name, queue.members, "deleting the queue")
    own, stakes = await own_topics(admin, name), []
    deletes_topic = name in own and not keep_topic
    if queue.unfinished or queue.unavailable or any(it.start_offset for it in queue.partitions):
        stakes.append(f"queue {name} has {counted(queue.unfinished, 'unfinished record')}")
    if jobs := scheduled_text(queue.scheduled, "job"):
        stakes.append(f"{jobs} will be {'lost' if deletes_topic else f'delivered to topic {name}'}")
    if queue.dead_letter_topic in own and queue.dead != 0:
        lost = "all dead letters" if queue.dead is None else counted(queue.dead, "dead letter")
        stakes.append(f"topic {queue.dead_letter_topic} will be deleted, with {lost}")
    if deletes_topic:
        if records := await _records(admin, await describe_existing(admin, [name])):
            stakes.append(f"topic {name} will be deleted, with {records[0]}")
        if readers := await other_readers(admin, name, [name]):
            stakes.append(
                f"{plural(len(readers), 'group')} {named(readers)} also "
                f"{plural(len(readers), 'reads', 'read')} topic {name}; --keep-topic keeps it"
            )
    return stakes


async def of_cancelling(admin: Admin, queue: str, ids: Sequence[str]) -> list[str]:
    """Return the stakes of cancelling jobs by their ids; raises for an invalid id."""
    for each in ids:
        if schedule_id_of(each) is None:
            position_of(each)
    waiting = ids
    with suppress(TopicAuthorizationError):
        jobs = await for_each(ids, partial(admin.describe_job, queue), at_once=JOBS_AT_ONCE)
        waiting = [each.id for each in jobs if each is not None and each.state != "running"]
    if not waiting:
        return []
    return [f"{counted(len(waiting), 'job')} of queue {queue} will never run: {named(waiting)}"]


def of_aborting(transaction: TransactionDescription) -> list[str]:
    """Return the stakes of aborting the transaction of an id, which may have none."""
    transactional_id = transaction.transactional_id
    if transaction.state != "Ongoing":
        return []
    partitions = transaction.partitions
    stake = (
        f"aborting the transaction of {transactional_id} discards what it has written to "
        f"{counted(len(partitions), 'partition')} ({named(partitions)}), and fences its producer"
    )
    return [stake]
