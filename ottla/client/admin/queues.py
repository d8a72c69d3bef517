"""Administration of queues, and of the share groups that Kafka's clients create."""

from collections.abc import Iterable, Mapping
from contextlib import suppress

from ottla.client.admin import dead_letters, queue_creation, queue_state
from ottla.client.admin.cancelling import cancel_before_deletion, cancellation
from ottla.client.admin.dead_letters import DeadLetter, Resolution
from ottla.client.admin.lists import OnIncomplete
from ottla.client.admin.protection import check_deletable
from ottla.client.admin.queue_state import QueueDescription
from ottla.client.admin.share_groups import ShareGroupAdmin, alter_start_offsets
from ottla.client.admin.values import NewTopic
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition


class QueueAdmin(ShareGroupAdmin):
    """The methods of :class:`ottla.client.Admin` for queues."""

    async def create_queue(
        self,
        name: str,
        *,
        partitions: int = 0,
        replication_factor: int = 0,
        configs: Mapping[str, str] | None = None,
    ) -> bool:
        """Create the missing parts of a queue, and return whether there were any.

        A queue is the topic ``name``, the settings of the share group ``name``, and the topic
        ``dlq.name`` for its dead letters. ``configs`` has settings of the group (``share.*`` and
        ``errors.deadletterqueue.*``) and of the topic. The arguments apply only to parts that are
        created, so every worker may call this at startup. Errors: those of :meth:`create_topics`
        and :meth:`alter_configs`; InvalidRequestError if a consumer group has that name.
        """
        wanted = NewTopic(name, partitions, replication_factor, configs or {})
        return await queue_creation.create_queue(self, wanted)

    async def list_queues(self, *, on_incomplete: OnIncomplete = None) -> list[str]:
        """Return the names of all queues and other share groups, sorted.

        Without a coordinator, it fails as :meth:`list_groups`.
        """
        return await queue_state.list_queues(self, await self.list_topics(), on_incomplete)

    async def describe_queue(self, name: str) -> QueueDescription:
        """Return a queue's members, settings and counts; raises GroupIdNotFoundError.

        A partition that is unavailable has an ``error``, and is left out of the counts.
        """
        return await queue_state.describe_queue(self, name)

    async def dead_letters(
        self, name: str, ids: Iterable[str] | None = None, *, limit: int = 100
    ) -> list[DeadLetter]:
        """Return the oldest dead letters that were neither resent nor discarded.

        ``ids`` selects letters by :attr:`DeadLetter.id`, or by a range such as ``"3-9"``. Errors:
        GroupIdNotFoundError; InvalidRequestError if the group has no dead-letter topic.
        """
        letters = await queue_state.letters_of(self, name)
        return await dead_letters.read_letters(self, letters, ids, limit)

    async def resend_dead_letters(self, name: str, ids: Iterable[str] | None = None) -> Resolution:
        """Send dead letters to their original topic as new records; by default, all of them.

        Each letter is sent once, even if this call is interrupted, repeated or concurrent. Other
        groups that read the topic also receive the new records. Arguments and errors: as for
        :meth:`dead_letters`, and ProducerFencedError if concurrent calls hold it up for minutes.
        """
        letters = await queue_state.letters_of(self, name)
        topics = await queue_state.topics_read(self, letters)
        return await dead_letters.resolve(self, letters, ids, resend_to=topics)

    async def discard_dead_letters(self, name: str, ids: Iterable[str] | None = None) -> Resolution:
        """Discard dead letters; by default, all. Errors: as for :meth:`resend_dead_letters`."""
        letters = await queue_state.letters_of(self, name)
        return await dead_letters.resolve(self, letters, ids, resend_to=None)

    async def reset_queue(self, name: str, offsets: Mapping[TopicPartition, int]) -> None:
        """Deliver all records from these offsets on, with fresh attempts, and none before them.

        Raises NonEmptyGroupError while the queue has members.
        """
        if await self._is_idle(name):
            async with cancellation(self, name, f"a reset of queue {name} skipped the task") as run:
                for partition, offset in offsets.items():
                    await run.all(partition, offset)
        await alter_start_offsets(self._usable(), name, offsets)

    async def delete_queue(self, name: str, *, keep_topic: bool = False) -> None:
        """Delete a queue's group, settings, topic and dead letters; repeat it if interrupted.

        Of a share group that is not a queue, no topic is deleted. Errors: GroupIdNotFoundError,
        NonEmptyGroupError.
        """
        for topic in await queue_state.own_topics(self, name):
            if topic != name or not keep_topic:
                await check_deletable(self, topic)
        if await self._is_idle(name):
            await self._end_results(name, keep_topic=keep_topic)
        await queue_state.delete_queue(self, name, keep_topic=keep_topic)

    async def _is_idle(self, name: str) -> bool:
        """Otherwise a reset or a deletion fails, and must not have cancelled jobs."""
        with suppress(OttlaError):
            members, _ = await queue_state.members_and_partitions(self, name)
            return not members
        return False

    async def _end_results(self, name: str, *, keep_topic: bool) -> None:
        with suppress(OttlaError):  # a broken queue can be deleted
            if not keep_topic:
                await cancel_before_deletion(self, name)
            letters = await queue_state.letters_of(self, name)
            if letters.is_own:
                pending = await dead_letters.pending_letters(self, letters)
                await dead_letters.end_results(self, letters, pending)
