"""Lists, describes and deletes queues, for programs, ``ottla queue``, the doctor and the console.

A queue exists once its group has a queue's settings, even before a member has joined. Any other
share group is shown in the same way, but its topics do not belong to it. What the user may not
see, or what is unavailable, is left out of a description and does not fail it.
"""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final, NamedTuple

from ottla.client.admin.dead_letters import pending_letters
from ottla.client.admin.groups import GroupDescription, GroupMemberDescription, check_no_members
from ottla.client.admin.job_requests import count_scheduled, purge_scheduled
from ottla.client.admin.letter_topic import LetterTopic
from ottla.client.admin.listed_configs import configs_of_existing
from ottla.client.admin.lists import OnIncomplete
from ottla.client.admin.logs import describe_existing
from ottla.client.admin.offset_sets import OffsetSet
from ottla.client.admin.queue_creation import (
    DEAD_LETTER_PREFIX,
    DEAD_LETTER_TOPIC,
    QUEUE_MARKERS,
    is_group_setting,
    own_configs,
    topic_exists,
)
from ottla.client.admin.session import session_of
from ottla.client.admin.share_groups import (
    QueuePartition,
    ShareGroupAdmin,
    describe_delivery,
    start_offsets,
)
from ottla.client.admin.transactions import (
    TransactionAdmin,
    TransactionDescription,
    blocking_text,
    find_blocking,
    open_in,
)
from ottla.common.runtime.bounded_map import for_each
from ottla.model.administration import (
    ConfigChange,
    ConfigEntry,
    ConfigOperation,
    ConfigResource,
    own_values,
)
from ottla.model.ages import age_seconds
from ottla.model.errors import (
    GroupAuthorizationError,
    GroupIdNotFoundError,
    InvalidRequestError,
    InvalidTopicError,
    OttlaError,
    RequestTimedOutError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.model.wording import counted, plural

QUEUES_AT_ONCE: Final = 16

QUEUE_TIMEOUT_S: Final = 8.0
"""The time that a list waits for a queue's coordinator before it shows the queue as unavailable."""

SCHEDULED_TIMEOUT_S: Final = 2.0
"""The time after which a description leaves out the number of scheduled records."""


@dataclass(frozen=True, slots=True, kw_only=True)
class QueueDescription:
    """A queue, or another share group. The counts are sums over the available partitions."""

    name: str
    members: Sequence[GroupMemberDescription]
    partitions: Sequence[QueuePartition]
    configs: Mapping[str, str]
    """The group's settings in force; empty if the user may not describe them."""
    dead_letter_ids: Sequence[str] | None
    """The unresolved dead letters, as ranges of ids; ``None`` without a readable topic of them."""
    dead_letter_error: str = ""
    """Why the dead letters cannot be counted."""
    scheduled: int | None = 0
    """Scheduled records for the topic of the group's name; ``None`` if that is unknown."""
    topic_error: str = ""
    """Why the queue's own topic is not counted: it was deleted, or the user may not describe it."""
    is_topic_deleted: bool = False

    @property
    def topics(self) -> list[str]:
        """The topics that the group reads."""
        return sorted({each.topic_partition.topic for each in self.partitions})

    @property
    def waiting(self) -> int:
        """Records that a member could receive now."""
        return sum(each.waiting for each in self.partitions)

    @property
    def locked(self) -> int:
        """Records that members hold."""
        return sum(each.locked for each in self.partitions)

    @property
    def retrying(self) -> int:
        """Records in their back-off."""
        return sum(each.retrying for each in self.partitions)

    @property
    def blocked(self) -> int:
        """Records that wait for an open transaction to end."""
        return sum(each.blocked for each in self.partitions)

    @property
    def blocked_partitions(self) -> list[TopicPartition]:
        """The partitions with such records."""
        return [each.topic_partition for each in self.partitions if each.blocked]

    @property
    def is_counted(self) -> bool:
        """Whether the counts mean anything: a partition was available, or there is none to read."""
        if not self.partitions:
            return not self.topic_error
        return len(self.unavailable) < len(self.partitions)

    @property
    def archiving(self) -> int:
        """Failed records whose dead letter is not yet written."""
        return sum(each.archiving for each in self.partitions)

    @property
    def archiving_error(self) -> str:
        """Why dead letters cannot be written; empty if they can."""
        stuck = (each.archiving_error for each in self.partitions if each.archiving)
        return next(filter(None, stuck), "")

    @property
    def unfinished(self) -> int:
        """All records that are neither acknowledged nor dead."""
        return self.waiting + self.locked + self.retrying + self.archiving + self.blocked

    @property
    def dead_letter_topic(self) -> str:
        """The name of the topic that receives the queue's dead letters.

        It is empty if failed records are dropped, or if the user may not describe the settings.
        """
        return self.configs.get(DEAD_LETTER_TOPIC, "")

    @property
    def dead(self) -> int | None:
        """Unresolved dead letters, or without a topic for them, the records that were dropped.

        ``None`` if that is unknown.
        """
        if self.dead_letter_ids is not None:
            return OffsetSet.parse(self.dead_letter_ids).count
        return None if self.dead_letter_error else sum(each.failed for each in self.partitions)

    @property
    def unavailable(self) -> list[QueuePartition]:
        """The partitions that the counts leave out."""
        return [each for each in self.partitions if each.error]

    def oldest_seconds(self, now_ms: float) -> int | None:
        """Return the age of the oldest unfinished record; ``None`` if there is none."""
        times = [at for each in self.partitions if (at := each.oldest_timestamp_ms) is not None]
        return age_seconds(min(times), now_ms=now_ms) if times else None


class _Found(NamedTuple):
    group: GroupDescription | None
    """The queue's group; ``None`` until a member has joined."""
    configs: Mapping[str, str]
    is_queue: bool


async def list_queues(
    admin: ShareGroupAdmin, topics: Iterable[str], on_incomplete: OnIncomplete
) -> list[str]:
    """Return the share groups, and the queues among ``topics`` that no member has joined yet."""
    groups = await admin.list_groups(types=["share"], on_incomplete=on_incomplete)
    found, present = {each.group_id for each in groups}, set(topics)
    # By the topics of their dead letters, because a queue's own topic may have been deleted.
    letters = (each for each in present if each.startswith(DEAD_LETTER_PREFIX))
    unjoined = sorted({each.removeprefix(DEAD_LETTER_PREFIX) for each in letters} - {"", *found})
    settings = await configs_of_existing(
        admin,
        [*map(ConfigResource.group, unjoined)],
        keys=sorted(QUEUE_MARKERS),
        omitting=(GroupAuthorizationError,),
    )
    found.update(group.name for group, entries in settings.items() if _is_queue(entries))
    return sorted(found)


async def describe_queue(admin: ShareGroupAdmin, name: str) -> QueueDescription:
    """Return the members, settings and counts of a queue.

    See :meth:`ottla.client.Admin.describe_queue`.
    """
    found = await _find(admin, name)
    members, configs = found.group.members if found.group else (), found.configs
    topics = await _topics(admin, name, found)
    partitions = await describe_delivery(admin, name, topics)
    scheduled = await scheduled_count(admin, name) if name in topics else 0
    ids, why_not = None, "" if configs else f"you may not describe the settings of group {name}"
    if letters := configs.get(DEAD_LETTER_TOPIC):
        try:
            ids = (await pending_letters(admin, LetterTopic(letters, name))).texts()
        except OttlaError as error:
            why_not = str(error)
    queue = QueueDescription(
        name=name,
        members=members,
        partitions=partitions,
        configs=configs,
        dead_letter_ids=ids,
        dead_letter_error=why_not,
        scheduled=scheduled,
    )
    may_be_hidden = not configs and not partitions
    if name not in queue.topics and (name in topics or may_be_hidden):
        try:
            await admin.describe_topics([name])
        except UnknownTopicOrPartitionError, InvalidTopicError:
            if name in topics:
                why = f"topic {name} does not exist"
                return replace(queue, topic_error=why, is_topic_deleted=True)
        except OttlaError as error:
            return replace(queue, topic_error=str(error))
    return queue


async def topic_ids_of(admin: ShareGroupAdmin, queue: QueueDescription) -> list[str]:
    """Return the ids of the topics to which the ids of a queue's jobs and dead letters refer."""
    names = sorted(filter(None, {*queue.topics, queue.dead_letter_topic}))
    return sorted(each.topic_id.hex for each in await describe_existing(admin, names))


async def members_and_partitions(
    admin: ShareGroupAdmin, name: str
) -> tuple[Sequence[GroupMemberDescription], list[TopicPartition]]:
    """Return a queue's members, and the partitions that it reads, sorted."""
    found = await _find(admin, name)
    topics = await describe_existing(admin, sorted(await _topics(admin, name, found)))
    if found.is_queue and all(each.name != name for each in topics):
        with suppress(UnknownTopicOrPartitionError):  # A hidden topic must not seem empty.
            topics += await admin.describe_topics([name])
    partitions = (TopicPartition(t.name, each.partition) for t in topics for each in t.partitions)
    return found.group.members if found.group else (), sorted(partitions)


async def _topics(admin: ShareGroupAdmin, name: str, found: _Found) -> set[str]:
    topics = {name} if found.is_queue else set()
    if found.group is not None:
        topics.update(each.topic for each in await start_offsets(session_of(admin), name))
        topics.update(*(member.topics for member in found.group.members))
    return topics


async def scheduled_count(admin: ShareGroupAdmin, topic: str) -> int | None:
    """Return the number of a topic's scheduled records, unless it is unavailable."""
    with suppress(OttlaError, TimeoutError):
        async with asyncio.timeout(SCHEDULED_TIMEOUT_S):
            return await count_scheduled(session_of(admin), topic)
    return None


async def describe_queues(
    admin: ShareGroupAdmin, names: Sequence[str]
) -> dict[str, QueueDescription | OttlaError]:
    """Return each queue or its error, leaving out those that were deleted meanwhile."""

    async def described(name: str) -> QueueDescription | OttlaError:
        try:
            async with asyncio.timeout(QUEUE_TIMEOUT_S):
                return await describe_queue(admin, name)
        except TimeoutError:
            return RequestTimedOutError(f"the coordinator of queue {name} does not respond")
        except OttlaError as error:
            return error

    found = zip(names, await for_each(names, described, at_once=QUEUES_AT_ONCE), strict=True)
    return {name: each for name, each in found if not isinstance(each, GroupIdNotFoundError)}


async def letters_of(admin: ShareGroupAdmin, name: str) -> LetterTopic:
    """Return a group's dead-letter topic; raises :exc:`InvalidRequestError` if it has none."""
    topic = (await own_configs(admin, ConfigResource.group(name))).get(DEAD_LETTER_TOPIC)
    if not topic:
        try:
            await _find(admin, name)
        except GroupIdNotFoundError:
            if await topic_exists(admin, DEAD_LETTER_PREFIX + name):
                return LetterTopic(DEAD_LETTER_PREFIX + name, name, is_of_consumers=True)
            raise
        raise InvalidRequestError(
            f"share group {name} has no dead-letter topic, so it drops failed records; set "
            f"{DEAD_LETTER_TOPIC} to keep them"
        )
    return LetterTopic(topic, name)


async def topics_read(admin: ShareGroupAdmin, letters: LetterTopic) -> list[str]:
    """Return the topics to which a group's dead letters may be resent."""
    if letters.is_of_consumers:
        return sorted({each.topic for each in await admin.group_offsets(letters.group)})
    return (await describe_queue(admin, letters.group)).topics


def purge_summary(queue: QueueDescription) -> str:
    """Return what a purge would cancel, for the question before it."""
    scheduled = "an unknown number of" if queue.scheduled is None else f"{queue.scheduled:,}"
    more = ", and those of its unavailable partitions" if queue.unavailable else ""
    return (
        f"a purge cancels the {queue.waiting:,} waiting, {queue.retrying:,} retrying and "
        f"{scheduled} scheduled jobs of queue {queue.name}{more}; running, dead and later jobs "
        "are kept"
    )


async def blocked_summary(admin: TransactionAdmin, queue: QueueDescription) -> str:
    """Return what a queue's blocked jobs wait for; empty if it has none."""
    blocking = await find_blocking(admin, queue.blocked_partitions)
    return blocked_text(queue, blocking) if queue.blocked else ""


def blocked_text(queue: QueueDescription, transactions: Iterable[TransactionDescription]) -> str:
    """Return how many jobs of a queue are blocked, and by which of these transactions."""
    what = blocking_text(open_in(transactions, queue.blocked_partitions))
    verb = plural(queue.blocked, "is", "are")
    return f"{counted(queue.blocked, 'job')} of queue {queue.name} {verb} blocked by {what}"


async def own_topics(admin: ShareGroupAdmin, name: str) -> list[str]:
    """Return the topics that belong to a queue, whether or not they exist."""
    _, configs, is_queue = await _find(admin, name)
    letters = LetterTopic(configs.get(DEAD_LETTER_TOPIC, ""), name)
    if not is_queue:
        return []
    return [name, letters.name, letters.companion.topic] if letters.is_own else [name]


async def delete_queue(admin: ShareGroupAdmin, name: str, *, keep_topic: bool) -> None:
    """Delete a queue, for :meth:`ottla.client.Admin.delete_queue`.

    The settings go last, because they identify a queue.
    """
    group = ConfigResource.group(name)
    found, topics = await _find(admin, name), await own_topics(admin, name)
    unset = [
        ConfigChange(key, operation=ConfigOperation.DELETE)
        for key in await own_configs(admin, group)
        if is_group_setting(key)
    ]
    if unset:
        await admin.alter_configs({group: unset}, validate_only=True)
    if found.group is not None:
        check_no_members("queue", name, found.group.members, "deleting the queue")
        with suppress(GroupIdNotFoundError):
            await admin.delete_group(name)
    for topic in topics:
        if topic != name or not keep_topic:
            with suppress(UnknownTopicOrPartitionError):
                await admin.delete_topics([topic])
    if name in topics and not keep_topic and await scheduled_count(admin, name):
        # Otherwise they are dropped when due, and until then a new queue would count them.
        with suppress(OttlaError):
            await purge_scheduled(session_of(admin), name)
    if unset:
        await admin.alter_configs({group: unset})


async def _find(admin: ShareGroupAdmin, name: str) -> _Found:
    resource, entries, group = ConfigResource.group(name), [], None
    with suppress(GroupIdNotFoundError):
        group = await admin.describe_group(name)
    if group is not None and group.type != "share":
        raise GroupIdNotFoundError(f"group {name} is a consumer group, not a queue")
    with suppress(GroupAuthorizationError):
        entries = (await admin.describe_configs([resource]))[resource]
    if group is None and not _is_queue(entries):
        raise GroupIdNotFoundError(
            f"there is no queue {name!r}; 'ottla queue list' shows the existing queues"
        )
    configs = {each.key: each.value for each in entries if is_group_setting(each.key)}
    return _Found(group, configs, _is_queue(entries))


def _is_queue(entries: Iterable[ConfigEntry]) -> bool:
    return own_values(entries).keys() >= QUEUE_MARKERS
