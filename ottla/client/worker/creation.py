"""Creates a worker's queue, and notices when the cluster has lost it."""

from ottla.client.admin.admin import Admin
from ottla.client.admin.queue_creation import (
    DENIED,
    create_queue_group,
    own_configs,
    topic_exists,
)
from ottla.client.offset_lookup import EARLIEST
from ottla.client.settings import ConnectionSettings, connection_options
from ottla.model.administration import ConfigResource
from ottla.model.errors import (
    GroupIdNotFoundError,
    InvalidRequestError,
    OttlaError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.wording import counted


class QueueCheck:
    """Runs before a worker joins its group, also again: the cluster may have lost the queue.

    Joining would then create a plain share group, which skips earlier jobs and drops failed ones.
    Only the first check creates the topic, so a deleted queue returns only when a job is sent.
    """

    def __init__(
        self, topic: str, group: str, settings: ConnectionSettings, *, creates: bool
    ) -> None:
        self._topic = topic
        self._group = group
        self._settings = settings
        self._creates = creates
        self._has_run = self._had_settings = False

    async def __call__(self) -> None:
        """Create the queue if that is allowed; raise if the group has lost its settings."""
        group, settings = self._group, self._settings
        async with Admin(settings.bootstrap_servers, **connection_options(settings)) as admin:
            if self._creates:
                try:
                    await self._create(admin)
                except DENIED as error:
                    raise type(error)(
                        f"this worker may not check or complete queue {group} ({error}), and "
                        "without a queue's settings it would skip and drop jobs; ask an "
                        "administrator to create the queue, and to grant DESCRIBE_CONFIGS on its "
                        "group"
                    ) from error
                self._has_run = True
            try:
                has_settings = bool(await own_configs(admin, ConfigResource.group(group)))
            except OttlaError as error:
                if error.retriable:
                    raise
                return  # this worker may not see them
        if self._had_settings and not has_settings:
            raise GroupIdNotFoundError(
                f"share group {group} has lost its settings, so joining it would skip jobs; create "
                "the queue again, or restart the worker"
            )
        self._had_settings = has_settings

    async def _create(self, admin: Admin) -> None:
        name = self._group
        if name != self._topic:
            await admin.describe_topics([self._topic])  # a misspelt name creates nothing
            await create_queue_group(admin, name, self._topic)
            return
        if not self._has_run:
            await _check_nothing_expired(admin, name)
        elif not await topic_exists(admin, name):
            raise GroupIdNotFoundError(
                f"queue {name} was deleted; send a job to it, create it again, or stop the worker"
            )
        await admin.create_queue(name)


async def _check_nothing_expired(admin: Admin, name: str) -> None:
    """Raise if the topic has lost records before any group of this name could take them."""
    if await own_configs(admin, ConfigResource.group(name)):
        return
    try:
        (topic,) = await admin.describe_topics([name])
    except UnknownTopicOrPartitionError:
        return
    partitions = [TopicPartition(name, number) for number in range(len(topic.partitions))]
    starts = await admin.list_offsets(dict.fromkeys(partitions, EARLIEST))
    if lost := sum(each.offset for each in starts.values()):
        raise InvalidRequestError(
            f"topic {name} is not a queue yet, and has lost up to {counted(lost, 'job')} to "
            "retention or a deletion before a worker started; to continue with the remaining "
            f"jobs, run 'ottla queue create {name}'"
        )
