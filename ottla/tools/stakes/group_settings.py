"""The stakes of the settings that decide whether a group or a queue can lose records."""

from collections.abc import Iterator, Mapping
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.client.admin.queue_state import QueueDescription
from ottla.common.config.brokers.group_settings import OF_ONE_GROUP
from ottla.common.config.brokers.resume_settings import RESUME_AT_LOG_START
from ottla.common.config.brokers.share_settings import DEAD_LETTER_TOPIC
from ottla.model.administration import ConfigResource
from ottla.model.errors import GroupIdNotFoundError
from ottla.model.queues import KEEP_UNFINISHED
from ottla.model.wording import counted, named, plural

_ATTEMPTS: Final = "share.delivery.count.limit"
_START: Final = "share.auto.offset.reset"

_WEAKER: Final = {
    (KEEP_UNFINISHED, "false"): "retention deletes jobs before they are finished",
    (DEAD_LETTER_TOPIC, ""): "a job is dropped after its last attempt",
    ("errors.deadletterqueue.copy.record.enable", "false"): "dead letters lack their records",
    ("share.isolation.level", "read_uncommitted"): "jobs of aborted transactions are delivered",
}
"""The values of a share group's settings that end a guarantee, with their effects."""


async def of_group(admin: Admin, name: str, values: Mapping[str, str | None]) -> list[str]:
    """Return the stakes of valid values for one group. An unused group has none."""
    resource = ConfigResource.group(name)
    entries = (await admin.describe_configs([resource]))[resource]
    before = {each.key: each.value for each in entries}
    after = {each.key: each.fallback_value or each.default_value for each in entries} | {
        key: OF_ONE_GROUP[key].canonical(value)
        for key, value in values.items()
        if value is not None
    }
    changed = {key: after[key] for key in values if after.get(key) != before.get(key)}
    stakes = []
    if changed.get(RESUME_AT_LOG_START) == "false" and await admin.group_offsets(name):
        stakes.append(_not_resuming([name]))
    if effects := list(_effects(before, changed)):
        try:
            queue = await admin.describe_queue(name)
        except GroupIdNotFoundError:
            return stakes
        if queue.members or has_jobs(queue):
            stakes += [f"{jobs_of(queue)}; {each}" for each in effects]
    return stakes


async def of_not_resuming(admin: Admin) -> list[str]:
    """Return the stakes of ``group.resume.at.log.start=false`` as the brokers' default."""
    groups = [each.group_id for each in await admin.list_groups() if each.type != "share"]
    return [_not_resuming(groups)] if groups else []


def has_jobs(queue: QueueDescription) -> bool:
    """Return whether a queue has unfinished or scheduled jobs, or may have."""
    return bool(queue.unfinished or queue.unavailable or queue.scheduled != 0)


def jobs_of(queue: QueueDescription) -> str:
    """Return a sentence with the number of a queue's jobs."""
    at_least = "at least " if queue.unavailable or queue.scheduled is None else ""
    count = queue.unfinished + (queue.scheduled or 0)
    return f"queue {queue.name} has {at_least}{counted(count, 'unfinished job')}"


def _effects(before: Mapping[str, str], changed: Mapping[str, str]) -> Iterator[str]:
    for key, value in changed.items():
        if effect := _WEAKER.get((key, value)):
            yield f"with {key}={value or repr(value)}, {effect}"
    keeps_letters = changed.get(DEAD_LETTER_TOPIC, before[DEAD_LETTER_TOPIC])
    limit = int(changed.get(_ATTEMPTS, before[_ATTEMPTS]))
    if limit < int(before[_ATTEMPTS]) and not keeps_letters:
        yield f"with {_ATTEMPTS}={limit}, a job is dropped after {counted(limit, 'attempt')}"
    if _START in changed and before[_START] == "earliest":
        yield f"with {_START}={changed[_START]}, it skips jobs in partitions that it has not read"


def _not_resuming(groups: list[str]) -> str:
    return (
        f"with {RESUME_AT_LOG_START}=false, {plural(len(groups), 'group')} {named(groups)} may "
        "skip all waiting records once retention has deleted the next one"
    )
