"""The state of a running consumer."""

import asyncio
import logging
import os
from collections.abc import Callable, Iterable, Mapping, Sequence

from ottla.client.connections import Connections
from ottla.client.consumer.delivered import DeliveredRecords
from ottla.client.consumer.fetcher import Fetcher
from ottla.client.consumer.group import GroupSession
from ottla.client.consumer.group_member import Subscription
from ottla.client.consumer.rebalance_listener import RebalanceListener, is_listening
from ottla.client.consumer.record import ConsumerRecord
from ottla.client.consumer.standalone import StandaloneOffsets
from ottla.client.consumer.traced_fetcher import TracedFetcher
from ottla.client.consumer.uncommitted import Offsets, warn_of_uncommitted
from ottla.client.consumer.undecodable import UndecodableRecords
from ottla.client.coordinators import GroupCoordinator
from ottla.client.errors import ClientClosedError
from ottla.client.metadata import UNKNOWN_TOPIC_WAIT_MS, MetadataCache
from ottla.client.offset_lookup import EARLIEST, LATEST, OffsetLookup
from ottla.client.settings import ConsumerSettings
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.model.errors import InvalidRequestError, OttlaError, UnknownTopicOrPartitionError
from ottla.model.ids import TopicPartition

_log = logging.getLogger(__name__)


class ConsumerSession:
    """Connections, fetching, and membership if there is a group."""

    def __init__(
        self,
        settings: ConsumerSettings,
        handed: DeliveredRecords,
        received: Callable[[ConsumerRecord], None] | None = None,
    ) -> None:
        self._settings = settings
        self._handed = handed
        self._topics: tuple[str, ...] = ()
        self._missing: set[str] = set()
        """The topics that were reported as missing, and still are."""
        self._is_started = False
        self._connections = Connections(settings, is_lasting=True)
        self.metadata = MetadataCache(self._connections, settings, on_update=self._metadata_updated)
        self.lookup = OffsetLookup(
            self._connections,
            self.metadata,
            settings,
            read_committed=settings.reads_committed,
        )
        parts = (self._connections, self.metadata, settings, self.lookup)
        self.fetcher = Fetcher(*parts) if received is None else TracedFetcher(*parts, received)
        self.group: GroupSession | None = None
        self.leaving: asyncio.Task[None] | None = None
        """Leaves the group after :meth:`unsubscribe`."""
        self._next: tuple[Subscription, RebalanceListener | None] | None = None
        """The subscription to join with when the group has been left."""
        self._undecodable = UndecodableRecords(settings)
        self._coordinator = (
            None
            if settings.group_id is None
            else GroupCoordinator(settings.group_id, self._connections, self.metadata, settings)
        )
        self.standalone = (
            None
            if self._coordinator is None
            else StandaloneOffsets(self._coordinator, self.fetcher, handed)
        )
        """Commits for the group while the consumer is not a member."""
        self._pid = os.getpid()

    async def start(self, topics: tuple[str, ...]) -> None:
        """Read all of some topics."""
        await self.metadata.connect()
        self._topics = topics
        await self._look_up(topics)
        self._add_partitions(begin=None)
        self._run()

    async def start_in_group(
        self, subscription: Subscription, listener: RebalanceListener | None
    ) -> None:
        """Read what the group's coordinator assigns; without a subscription, what is assigned."""
        await self.metadata.connect()
        await self._look_up(subscription.topics)
        self._run()
        if self._settings.enable_auto_commit:
            self.fetcher.tasks.spawn(self._commit_regularly(), name="ottla-consumer-standalone")
        if subscription != Subscription():
            await self._join(subscription, listener).start()

    async def _commit_regularly(self) -> None:
        while True:
            await asyncio.sleep(self._settings.auto_commit_interval_ms / 1000)
            await self._commit_as_standalone()

    async def _commit_as_standalone(self) -> None:
        is_automatic = self._settings.enable_auto_commit and not self._handed.is_transactional
        if is_automatic and self.group is None and self.standalone is not None:
            await self.standalone.commit_processed()

    def assign(self, partitions: Sequence[TopicPartition]) -> None:
        """Read exactly these partitions."""
        self._remove(set(self.fetcher.readers).difference(partitions))
        new = [each for each in dict.fromkeys(partitions) if each not in self.fetcher.readers]
        if self.standalone is not None:
            self.standalone.add(new, self._settings.reset_policy)
        else:
            for partition in new:
                self.fetcher.add(partition)

    def uncommitted(self) -> Offsets:
        """Return the offsets that the application has received, and the group would get again.

        Only its producer knows what a transaction has committed, so that is not reported.
        """
        commits = self.group or self.standalone
        return {} if commits is None or self._handed.is_transactional else commits.uncommitted()

    def rewind(self) -> None:
        """Seek to the first records that the application has not confirmed."""
        starts = unsettled = self._handed.unsettled()
        if not self._handed.is_transactional:
            starts = {partition: rest.start for partition, rest in self.uncommitted().items()}
            if self._settings.enable_auto_commit:
                in_hand = starts.keys() & unsettled.keys()
                starts = {each: max(starts[each], unsettled[each]) for each in in_hand}
        for partition in starts.keys() & self.fetcher.readers.keys():
            reader, start = self.fetcher.readers[partition], starts[partition]
            self.fetcher.seek(reader, start, reader.epochs.before(start))
        self._handed.rewound(starts)

    def abandoned(self) -> None:
        """Warn if the process ends, or drops the consumer, with uncommitted records."""
        if os.getpid() == self._pid:
            warn_of_uncommitted(self._settings.group_id, self.uncommitted())

    async def _look_up(self, topics: tuple[str, ...]) -> None:
        """Get the partitions of the topics that exist, and watch for the others."""
        self.allow_creation(topics)
        wait_ms = UNKNOWN_TOPIC_WAIT_MS if self._settings.allow_auto_create_topics else 0
        for topic in topics:
            try:
                await self.metadata.topic(
                    topic, timeout_ms=self._settings.request_timeout_ms, unknown_wait_ms=wait_ms
                )
            except UnknownTopicOrPartitionError:
                self.metadata.want([topic])
                self._report_missing(topic)

    def _report_missing(self, topic: str) -> None:
        if topic not in self._missing:
            self._missing.add(topic)
            _log.warning("topic %r does not exist; waiting until it is created", topic)

    def subscribe(self, subscription: Subscription, listener: RebalanceListener | None) -> None:
        """Subscribe to something else, or for the first time.

        Raises :exc:`InvalidRequestError` if partitions were assigned.
        """
        if self.leaving is not None:
            self._next = subscription, listener
            return
        if self.group is None and self.fetcher.readers:
            raise InvalidRequestError(
                "this consumer has manually assigned partitions; call unsubscribe() before "
                "subscribing, or create another consumer"
            )
        self.allow_creation(subscription.topics)
        self.metadata.want(subscription.topics)
        if self.group is not None:
            self.group.subscribe(subscription, listener)
        else:
            group = self._join(subscription, listener)
            group.start_in_background()

    def unsubscribe(self, topics: Iterable[str]) -> None:
        """Stop reading at once, and start to leave the group; ``topics`` were subscribed to."""
        if is_listening.get():
            raise InvalidRequestError(
                "unsubscribe() cannot be called in a rebalance listener, because it waits for the "
                "listener; call it after the listener has returned"
            )
        self._topics, self._next = (), None
        if self.group is None:
            self._drop_partitions(topics)
        elif self.leaving is None:
            self._handed.pause(self.fetcher.readers)
            for reader in self.fetcher.readers.values():
                self.fetcher.withhold(reader)
            leave = self._leave(self.group, topics)
            self.leaving = may_go_unretrieved(asyncio.create_task(leave, name="ottla-unsubscribe"))

    async def _leave(self, group: GroupSession, topics: Iterable[str]) -> None:
        try:
            await group.stop()
        except OttlaError as error:
            self.fetcher.fail(error)
            raise
        finally:
            self._drop_partitions(topics)
            self.group = self.leaving = None
            self._handed.settled()  # what was unfinished is the next member's
        if self._next is not None:
            (subscription, listener), self._next = self._next, None
            self.subscribe(subscription, listener)

    def _drop_partitions(self, topics: Iterable[str]) -> None:
        partitions = list(self.fetcher.readers)
        self._remove(set(partitions))
        self.metadata.forget({*topics, *(each.topic for each in partitions)})

    def _remove(self, partitions: set[TopicPartition]) -> None:
        left = {each: rest for each, rest in self.uncommitted().items() if each in partitions}
        warn_of_uncommitted(self._settings.group_id, left)
        for partition in partitions:
            self.fetcher.remove(partition)
        self._handed.gone(partitions)

    def allow_creation(self, topics: Iterable[str]) -> None:
        """Let brokers create topics that the application has just named, if the settings allow it.

        No other topic is created: neither one that a pattern matched, nor one that was deleted.
        """
        if self._settings.allow_auto_create_topics:
            self.metadata.create_if_missing(topics)

    async def pass_undecodable(self) -> None:
        """Skip or put aside the record at which each partition has stopped."""
        waiting = self.fetcher.undecodable
        for reader in list(waiting):
            # A partition that still waits is listed again at its next turn, so a failure here
            # does not hold up the other partitions.
            waiting.pop(reader, None)
            error = reader.undecodable
            is_read = self.fetcher.readers.get(reader.topic_partition) is reader
            if error is not None and is_read and not reader.is_silent:
                await self._undecodable.handle(error, reader.topic_id)
                reader.pass_undecodable(error)

    async def behind_open_transactions(
        self, ends: Mapping[TopicPartition, int], *, timeout_ms: float
    ) -> list[TopicPartition]:
        """Return the partitions that have more records than ``ends``, but cannot be read on yet."""
        lookup = OffsetLookup(self._connections, self.metadata, self._settings)
        written, _ = await lookup.call_once(dict.fromkeys(ends, LATEST), timeout_ms=timeout_ms)
        longer = {each: LATEST for each, found in written.items() if found.offset > ends[each]}
        stable, _ = await self.lookup.call_once(longer, timeout_ms=timeout_ms)
        return sorted(each for each, found in stable.items() if found.offset < written[each].offset)

    def coordinator_for(self, purpose: str) -> GroupCoordinator:
        """Return the group's coordinator; raise :exc:`InvalidRequestError` without a group."""
        if self._coordinator is None:
            raise InvalidRequestError(
                f"this consumer cannot {purpose} without a group; give it a group_id"
            )
        return self._coordinator

    async def stop(self) -> None:
        """End all of it.

        Raises what a rebalance listener raises, at the end.
        """
        try:
            if self.leaving is not None:
                self._next = None
                await self.leaving
            if self.group is not None:
                await self.group.stop()
            await self._commit_as_standalone()
        finally:
            self.fetcher.fail(ClientClosedError("the consumer was stopped"))
            await self.fetcher.stop()
            await self._connections.close()
            await self._undecodable.stop()

    def _run(self) -> None:
        self._is_started = True
        self.fetcher.tasks.spawn(self.metadata.run(), name="ottla-consumer-metadata")
        self.fetcher.start()

    def _join(self, subscription: Subscription, listener: RebalanceListener | None) -> GroupSession:
        assert self._coordinator is not None
        self.group = GroupSession(
            self._coordinator,
            metadata=self.metadata,
            settings=self._settings,
            fetcher=self.fetcher,
            handed=self._handed,
            subscription=subscription,
            listener=listener,
        )
        return self.group

    def _metadata_updated(self) -> None:
        if self._is_started:
            # Whatever is in a partition that is new was sent after we began to read its topic.
            self._add_partitions(begin=EARLIEST)
            self.fetcher.metadata_updated()
            if not self._settings.allow_auto_create_topics:
                self._note_missing_topics()

    def _note_missing_topics(self) -> None:
        missing = {
            topic
            for topic, leaders in self.metadata.snapshot.topics.items()
            if isinstance(leaders.error, UnknownTopicOrPartitionError)
        }
        self._missing &= missing
        for topic in sorted(missing):
            self._report_missing(topic)

    def _add_partitions(self, *, begin: int | None) -> None:
        for topic in self._topics:
            leaders = self.metadata.snapshot.topics.get(topic)
            for number in range(0 if leaders is None else len(leaders.partitions)):
                partition = TopicPartition(topic, number)
                if partition not in self.fetcher.readers:
                    self.fetcher.add(partition, begin=begin)
