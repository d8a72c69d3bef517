"""Read records from topics.

    async with Consumer("web", auto_offset_reset="earliest") as consumer:
        async for record in consumer:
            print(record.offset, record.value)

A partition's records arrive in order, once each and without gaps, across lost connections, broker
restarts and leader changes. Only committed records are returned. ``auto_offset_reset`` or
:meth:`Consumer.seek` determines where reading starts. With ``group_id``, consumers share the
partitions and resume at the group's committed offsets; see :mod:`ottla.client.consumer.group`.

Records are fetched ahead, up to ``prefetch_bytes``; see :mod:`ottla.client.consumer.fetcher`.
"""

import asyncio
import weakref
from collections.abc import AsyncIterator, Awaitable, Generator, Iterable, Mapping
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import replace
from types import TracebackType
from typing import TYPE_CHECKING, Any, Final, Self, Unpack, overload

from ottla.client import forks
from ottla.client.clock import monotonic_ms
from ottla.client.consumer.delivered import DeliveredRecords
from ottla.client.consumer.fetcher import Fetcher
from ottla.client.consumer.group_member import Subscription
from ottla.client.consumer.partition_reader import PartitionReader
from ottla.client.consumer.rebalance_listener import RebalanceListener
from ottla.client.consumer.record import ConsumerRecord, OffsetAndTimestamp
from ottla.client.consumer.session import ConsumerSession
from ottla.client.consumer.uncommitted import Offsets, uncommitted_error, warn_of_uncommitted
from ottla.client.errors import ClientClosedError
from ottla.client.group_offsets import (
    ConsumerGroupMetadata,
    EpochBefore,
    MetadataWithEpochs,
    OffsetAndMetadata,
    offsets_to_commit,
    stable_offsets,
)
from ottla.client.offset_lookup import EARLIEST, LATEST
from ottla.client.record_types import Generic, Key, Value
from ottla.client.serialization import deserializer_for
from ottla.client.settings import (
    BOOTSTRAP_DEFAULT,
    ConsumerOptions,
    ConsumerSettings,
    UntypedConsumerOptions,
    read_settings,
)
from ottla.client.tracing import client_spans
from ottla.common.runtime.futures import may_go_unretrieved, shield
from ottla.model.errors import (
    InvalidRequestError,
    OttlaError,
    RequestTimedOutError,
)
from ottla.model.ids import TopicPartition
from ottla.model.topic_names import check_topic_name

if TYPE_CHECKING:
    from typing_extensions import TypeForm

    from ottla.client.record_types import Unspecified

_ENDS_WAIT_MS: Final = 5_000
"""Longer than an election; a partition that is offline must not hold up the others for long."""


class Consumer(Generic[Key, Value]):
    """Consumes records; :mod:`ottla.client.consumer.consumer` describes its guarantees.

    Args:
        *topics: the topics to read, including partitions that are added later. Without topics,
            select partitions with :meth:`assign`.
        bootstrap_servers: ``host:port`` of the gRPC port of one or more brokers.
        **options: the settings of :class:`~ottla.client.settings.ConsumerSettings`.

    Raises:
        InvalidConfigError: a setting is invalid.
        InvalidTopicError: a topic cannot have that name.
        TypeError: there is no such setting.

    A consumer belongs to the event loop that runs when it is started. One task at a time should
    read from it.
    """

    @overload
    def __init__(
        self: Consumer[Any, Any],
        *topics: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        key_type: Unspecified = None,
        value_type: Unspecified = None,
        **options: Unpack[UntypedConsumerOptions],
    ) -> None: ...

    @overload
    def __init__(
        self,
        *topics: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        key_type: TypeForm[Key],
        value_type: Unspecified = None,
        **options: Unpack[UntypedConsumerOptions],
    ) -> None: ...

    @overload
    def __init__(
        self,
        *topics: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        key_type: Unspecified = None,
        value_type: TypeForm[Value],
        **options: Unpack[UntypedConsumerOptions],
    ) -> None: ...

    @overload
    def __init__(
        self,
        *topics: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        key_type: TypeForm[Key],
        value_type: TypeForm[Value],
        **options: Unpack[UntypedConsumerOptions],
    ) -> None: ...

    @overload
    def __init__(
        self,
        *topics: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        **options: Unpack[ConsumerOptions],
    ) -> None: ...

    def __init__(
        self,
        *topics: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        **options: Unpack[ConsumerOptions],
    ) -> None:
        settings = read_settings(ConsumerSettings, bootstrap_servers, options)
        self._settings = replace(
            settings,
            key_deserializer=deserializer_for(settings.key_type, "key_type")
            or settings.key_deserializer,
            value_deserializer=deserializer_for(settings.value_type) or settings.value_deserializer,
        )
        for topic in topics:
            check_topic_name(topic)
        self._topics = tuple(dict.fromkeys(topics))
        self._pattern = ""
        self._listener: RebalanceListener | None = None
        self.delivered_records = DeliveredRecords()
        """The records that the application has received. The blocking consumer replaces this."""
        self._spans = client_spans(self._settings.client_id, self._settings.group_id)
        self._session: ConsumerSession | None = None
        self._is_stopped = False
        self._left: Offsets = {}
        """The records that were uncommitted when the consumer stopped."""
        forks.session_owners.add(self)
        forks.expect_lasting_connection()

    async def start(self) -> None:
        """Connect, and find the starting positions in the consumer's topics.

        Once this returns, a consumer that starts at the latest offset sees every record sent from
        then on. If a partition's leader does not respond within five seconds, that partition starts
        at its end as of the leader's first response.

        A group member has joined its group when this returns, and gets its partitions slightly
        later. For a partition without a committed offset, "latest" is the end at *that* time.

        A topic that does not exist is logged, and is read from its start once it is created.

        Raises:
            NoBrokersAvailableError: no broker responded within ``connect_timeout_ms``.
            AccessDeniedError: a broker rejected this client's credentials.
            ClientClosedError: the consumer was stopped; create a new one.
            GroupIdNotFoundError: the group has classic members, and cannot be converted.
            GroupMaxSizeReachedError: the group is full.
            UnreleasedInstanceIdError: another consumer is active with ``group_instance_id``.
            InvalidRegularExpressionError: the subscription pattern is invalid.
            OttlaError: another permanent error prevents reading a topic or joining the group.

        Does nothing if the consumer is already started.
        """
        if self._session is not None:
            return
        if self._is_stopped:
            raise ClientClosedError("the consumer was stopped; create a new one")
        received = None if self._spans is None else self._spans.received
        session = ConsumerSession(self._settings, self.delivered_records, received)
        try:
            if self._settings.group_id is None:
                await session.start(self._topics)
                await self._find_ends(session)
            else:
                subscription = Subscription(self._topics, self._pattern)
                await session.start_in_group(subscription, self._listener)
        except BaseException:
            await session.stop()
            raise
        self._session = session
        self._abandoned = weakref.finalize(self, session.abandoned)

    async def _find_ends(self, session: ConsumerSession) -> None:
        """Wait for the positions if these are the ends; reading reports what keeps them unknown."""
        if self._settings.reset_policy == "latest":
            fetcher = session.fetcher
            timeout_ms = min(self._settings.request_timeout_ms, _ENDS_WAIT_MS)
            with suppress(TimeoutError):
                async with asyncio.timeout(timeout_ms / 1000):
                    for reader in list(fetcher.readers.values()):
                        while reader.position is None and not (
                            reader.blocked_by or reader.hindrance
                        ):
                            await fetcher.wait_for_updates()

    async def stop(self) -> None:
        """Disconnect, and discard prefetched records. Does nothing if already stopped.

        A group member leaves its group. With ``enable_auto_commit``, it first commits the records
        before the last record or batch. Confirm that one with :meth:`commit`, or give it back with
        :meth:`rewind`. Otherwise, the group gets it again, and a warning is logged. A ``with``
        block that ends normally raises :exc:`UncommittedRecordsError` instead.

        Waits up to ``request_timeout_ms`` for an unreachable coordinator, and likewise for a
        rebalance listener. If the listener fails, raises :exc:`RebalanceListenerError` after the
        rest of the shutdown.
        """
        await self._stop(warns=True)

    async def _stop(self, *, warns: bool) -> None:
        session, was_stopped = self._session, self._is_stopped
        self._is_stopped = True
        if session is None or was_stopped:
            return
        self._abandoned.detach()
        has_failed = session.fetcher.failure is not None  # then it could not commit or rewind
        try:
            # A rebalance listener may use the consumer until its group is left.
            await session.stop()
        finally:
            self._session = None
            left = session.uncommitted()
            self._left = {} if has_failed else left
            if warns or has_failed:
                warn_of_uncommitted(self._settings.group_id, left)

    def _check_committed(self) -> None:
        if self._left:
            raise uncommitted_error(self._settings.group_id, self._left)

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        await self._stop(warns=kind is not None)
        if kind is None:
            self._check_committed()

    # --- Reading ------------------------------------------------------------------------------

    async def getone(self) -> ConsumerRecord[Key, Value]:
        """Return the next record, waiting for it as long as it takes.

        Raises what :meth:`getmany` raises.
        """
        fetcher = self._usable()
        self.delivered_records.polled()
        while True:
            if fetcher.undecodable:
                await self._pass_undecodable()
            fetcher.raise_errors()
            record = fetcher.take_one()
            if record is not None:
                self.delivered_records.one(record)
                return record
            fetcher.raise_errors()
            if not fetcher.undecodable:
                await fetcher.wait_for_updates()

    async def _pass_undecodable(self) -> None:
        if self._session is not None:
            await self._session.pass_undecodable()
        await asyncio.sleep(0)  # a long run of such records must not starve the heartbeats

    async def getmany(
        self, *, timeout_ms: float = 0, max_records: int | None = None
    ) -> dict[TopicPartition, list[ConsumerRecord[Key, Value]]]:
        """Return the fetched records by partition, in order. No list in the result is empty.

        Waits up to ``timeout_ms`` for the first records, and returns an empty dictionary if there
        are none. Returns at most ``max_records`` (``None``: ``max_poll_records``), taking
        partitions in turn.

        Raises:
            OffsetOutOfRangeError: the position does not exist, and ``auto_offset_reset`` is
                ``"none"``. Without any position, the error is NoOffsetError.
            InvalidRecordError: a batch has invalid records.
            DeserializationError: a key or value cannot be deserialized.
            ClientClosedError: the consumer was not started, or was stopped.
            OttlaError: the consumer has failed permanently.

        All earlier records are returned first. The failed partition keeps its position until the
        application seeks, while other partitions continue. If there are no others, every call
        raises again.

        Errors that may end by themselves are raised once, and then every 30 s while they last. The
        consumer retries automatically, and resumes at its position. These errors are:

        * ``StorageError``: a partition is offline, or its disk or archive cannot be read;
        * ``CorruptMessageError``: a batch is damaged on the leader's disk;
        * ``UnknownTopicOrPartitionError``: the topic or partition does not exist;
        * ``AuthenticationError``, ``AccessDeniedError``, ``TopicAuthorizationError`` and
          ``GroupAuthorizationError``;
        * ``SchemaRegistryError``: a record's schema cannot be loaded.
        """
        fetcher = self._usable()
        records_max = self._settings.max_poll_records if max_records is None else max_records
        if records_max < 1:
            raise InvalidRequestError(f"max_records is {max_records}; it takes 1 or more")
        return await self._take(fetcher, records_max, None, monotonic_ms() + timeout_ms)

    async def _take(
        self, fetcher: Fetcher, records_max: int, partitions_max: int | None, deadline_ms: float
    ) -> dict[TopicPartition, list[ConsumerRecord[Key, Value]]]:
        self.delivered_records.polled()
        while True:
            if fetcher.undecodable:
                await self._pass_undecodable()
            fetcher.raise_errors()
            taken = fetcher.take(records_max, partitions_max=partitions_max)
            if taken:
                self.delivered_records.many(taken)
                return taken
            fetcher.raise_errors()
            if fetcher.undecodable and monotonic_ms() < deadline_ms:
                continue
            if monotonic_ms() >= deadline_ms:
                # Who polls without patience must let the fetching go on all the same.
                await asyncio.sleep(0)
                taken = fetcher.take(records_max, partitions_max=partitions_max)
                self.delivered_records.many(taken)
                return taken
            try:
                async with asyncio.timeout((deadline_ms - monotonic_ms()) / 1000):
                    await fetcher.wait_for_updates()
            except TimeoutError:
                continue

    def __aiter__(self) -> AsyncIterator[ConsumerRecord[Key, Value]]:
        return self

    async def __anext__(self) -> ConsumerRecord[Key, Value]:
        """Return the next record; the iteration ends when the consumer is stopped."""
        session = self._session
        if session is not None and not session.fetcher.undecodable:
            record = session.fetcher.take_one()
            if record is not None:
                if self._settings.group_id is not None:
                    self.delivered_records.next(record)
                return record
        try:
            return await self.getone()
        except ClientClosedError:
            if self._is_stopped:
                raise StopAsyncIteration from None
            raise

    async def batches(self) -> AsyncIterator[list[ConsumerRecord[Key, Value]]]:
        """Iterate over non-empty lists of records, each from one partition and in order.

        A list has at most ``max_poll_records``. The position is after the last yielded record.
        """
        records_max = self._settings.max_poll_records
        while True:
            try:
                # Of one partition at a time: what is not handed out must not count as processed.
                taken = await self._take(
                    self._usable(), records_max, 1, monotonic_ms() + _A_WHILE_MS
                )
            except ClientClosedError:
                if self._is_stopped:
                    return
                raise
            for records in taken.values():
                yield records

    def process_span(self, record: ConsumerRecord) -> AbstractContextManager[None]:
        """Return a ``with`` block whose work belongs to the record's trace.

        Does nothing while tracing is off.
        """
        return nullcontext() if self._spans is None else self._spans.processing(record)

    # --- In a group ---------------------------------------------------------------------------

    def subscribe(
        self,
        *topics: str,
        pattern: str = "",
        listener: RebalanceListener | None = None,
    ) -> None:
        """Subscribe to these topics, and to those whose whole name matches ``pattern`` (RE2).

        Replaces the previous subscription. It may be called before ``start`` or while the consumer
        runs; in that case partitions are assigned and revoked as the group rebalances.

        Raises:
            InvalidRequestError: the consumer has no ``group_id`` or has manually assigned
                partitions, or neither topics nor a pattern are given.
            InvalidTopicError: a topic name is invalid.
            ClientClosedError: the consumer was stopped.
        """
        if self._settings.group_id is None:
            raise InvalidRequestError(
                "subscribe() needs a group; give the consumer a group_id, or pass the topics to "
                "its constructor"
            )
        if not topics and not pattern:
            raise InvalidRequestError("specify a topic or a pattern to subscribe to")
        for topic in topics:
            check_topic_name(topic)
        topics = tuple(dict.fromkeys(topics))
        if self._session is not None or self._is_stopped:
            self._usable()
            assert self._session is not None
            self._session.subscribe(Subscription(topics, pattern), listener)
        self._topics, self._pattern, self._listener = topics, pattern, listener

    def unsubscribe(self) -> Awaitable[None]:
        """Stop reading all topics and manually assigned partitions, and stay connected.

        No more records are returned. A group member then commits, calls its listener and leaves the
        group, as in :meth:`stop`. Await the result to wait for that; :meth:`assign` requires it,
        and :meth:`subscribe` does not.

        Raises:
            InvalidRequestError: it was called in a rebalance listener.
            ClientClosedError: the consumer was stopped.
        """
        leaving = None
        if self._session is not None or self._is_stopped:
            self._usable()
            assert self._session is not None
            self._session.unsubscribe(self._topics)
            leaving = self._session.leaving
        self._topics, self._pattern, self._listener = (), "", None
        return _Done() if leaving is None else may_go_unretrieved(shield(leaving))

    async def commit(
        self, offsets: Mapping[TopicPartition, int | OffsetAndMetadata] | None = None
    ) -> None:
        """Commit offsets for the group; by default, for all records returned so far.

        An explicit offset is that of the *next* record to read. An ``OffsetAndMetadata`` is stored
        as it is; other offsets get the leader epoch of the record before them, if that was read.
        The commit is replicated when this returns. Inside a rebalance listener, the default
        excludes records that the application may still be processing.

        Raises:
            InvalidRequestError: the consumer has no ``group_id``, or an offset is negative.
            UnknownTopicOrPartitionError: a partition does not exist; the others are committed.
            UnknownMemberIdError, FencedMemberEpochError: this member was removed from the group;
                other members now read its partitions and will see these records again.
            RequestTimedOutError, CoordinatorNotAvailableError: the coordinator was unreachable or
                too slow; the offsets may have been committed.
        """
        self._usable()
        session = self._session
        assert session is not None
        session.coordinator_for("commit")
        given = None if offsets is None else offsets_to_commit(offsets, self._epochs(offsets))
        if session.group is not None:
            await session.group.commit(given)
            return
        if given is None:
            given = offsets_to_commit(self.positions(), self._epochs())
        assert session.standalone is not None, "the consumer has a group"
        await session.standalone.commit(given)

    def rewind(self) -> None:
        """Give back the last record or batch, so that it is returned again.

        If the consumer stops now, the group's next member gets it. With
        ``enable_auto_commit=False``, this gives back all records since the last commit. Committed
        records are never given back.

        Raises :exc:`InvalidRequestError` if the consumer has no ``group_id``.
        """
        self._usable()
        assert self._session is not None
        self._session.coordinator_for("rewind")
        self._session.rewind()

    async def committed(
        self, partitions: Iterable[TopicPartition] | None = None
    ) -> dict[TopicPartition, OffsetAndMetadata | None]:
        """Return the group's committed offsets, by default for all its partitions.

        A partition without a committed offset has ``None``. Waits for transactions that are about
        to change an offset. Raises the same errors as :meth:`commit`.
        """
        self._usable()
        assert self._session is not None
        coordinator = self._session.coordinator_for("fetch committed offsets")
        wanted = None if partitions is None else [TopicPartition(*each) for each in partitions]
        return await stable_offsets(coordinator, wanted)

    def group_metadata(self) -> ConsumerGroupMetadata:
        """Return the metadata that a producer needs to commit for this member in a transaction.

        See :meth:`ottla.client.Producer.send_offsets_to_transaction`. From the first call on, the
        consumer commits nothing automatically, which would skip an aborted transaction's input.

        Raises:
            InvalidRequestError: the consumer has no ``group_id``.
            FencedMemberEpochError: this member was removed from the group; other members are now
                processing its uncommitted records.
        """
        self._usable()
        assert self._session is not None
        group_id = self._session.coordinator_for("commit").group_id
        self.delivered_records.is_transactional = True
        group = self._session.group
        metadata = group.metadata() if group else MetadataWithEpochs(group_id)
        metadata.epochs = self._epochs()
        return metadata

    def _epochs(self, only: object = None) -> dict[TopicPartition, EpochBefore]:
        readers = self._usable().readers
        partitions = readers.keys() & only.keys() if isinstance(only, Mapping) else readers
        return {each: readers[each].epochs.copy().before for each in partitions}

    async def lag(self) -> dict[TopicPartition, int]:
        """Return how many offsets each assigned partition's position is behind its end.

        The position is the application's, which may be ahead of the group's committed offset.
        Raises the same errors as :meth:`end_offsets`.
        """
        positions = self.positions()
        ends = await self.end_offsets(positions)
        return {each: max(0, ends[each] - position) for each, position in positions.items()}

    # --- Where to read ------------------------------------------------------------------------

    def assign(self, partitions: Iterable[TopicPartition]) -> None:
        """Read exactly these partitions. Those that were already assigned keep their positions.

        With a ``group_id``, the others begin at the group's committed offsets.

        Raises:
            InvalidRequestError: the consumer is subscribed to topics, or a partition is negative.
            InvalidTopicError: a topic name is invalid.
        """
        self._usable()
        wanted = [TopicPartition(*partition) for partition in partitions]
        if self._topics or self._pattern:
            raise InvalidRequestError(
                f"this consumer is subscribed to {', '.join(self._topics) or self._pattern}; to "
                "assign partitions, call unsubscribe() first, or create a consumer without topics"
            )
        assert self._session is not None
        if self._session.leaving is not None:
            raise InvalidRequestError(
                "this consumer is still leaving its group; await unsubscribe() before assign()"
            )
        for partition in wanted:
            check_topic_name(partition.topic)
            if partition.partition < 0:
                raise InvalidRequestError(f"{partition} does not exist; partitions begin at 0")
        self._session.allow_creation(partition.topic for partition in wanted)
        self._session.metadata.want(partition.topic for partition in wanted)
        self._session.assign(wanted)

    def assignment(self) -> set[TopicPartition]:
        """Return the assigned partitions."""
        return set(self._usable().readers)

    def seek(self, partition: TopicPartition, offset: int | OffsetAndMetadata) -> None:
        """Move the position to ``offset``, and discard prefetched records.

        The offset is validated only when it is fetched; see ``auto_offset_reset``. With the
        leader epoch of an ``OffsetAndMetadata``, a truncation of the log below it is detected.

        Raises :exc:`InvalidRequestError` if the partition is not assigned or the offset is
        negative.
        """
        reader = self._reader(partition)
        offset, epoch = offset[:2] if isinstance(offset, OffsetAndMetadata) else (offset, None)
        if offset < 0:
            raise InvalidRequestError(
                f"offset {offset} of {partition} is invalid; offsets begin at 0 (see "
                "seek_to_beginning and seek_to_end)"
            )
        self._usable().seek(reader, offset, epoch)
        self.delivered_records.sought((reader.topic_partition,))

    def positions(self) -> dict[TopicPartition, int]:
        """Return the next offset of every assigned partition whose position is known."""
        positions = {
            partition: reader.position
            for partition, reader in self._usable().readers.items()
            if reader.position is not None
        }
        return positions | self.delivered_records.waiting()

    async def seek_to_beginning(self, *partitions: TopicPartition) -> None:
        """Seek to the first record of the given partitions, by default of all assigned ones.

        Returns when the new positions are known.
        """
        await self._seek_to(EARLIEST, partitions)

    async def seek_to_end(self, *partitions: TopicPartition) -> None:
        """Seek to the end of the given partitions, by default of all assigned ones.

        The end is after the last committed record. Returns when the new positions are known.
        """
        await self._seek_to(LATEST, partitions)

    async def seek_to_committed(
        self, *partitions: TopicPartition
    ) -> dict[TopicPartition, int | None]:
        """Seek to the group's committed offsets, by default in all assigned partitions.

        For a partition without one, ``auto_offset_reset`` applies and ``None`` is returned. Raises
        the same errors as :meth:`commit`.
        """
        fetcher = self._usable()
        readers = [self._reader(partition) for partition in partitions or fetcher.readers]
        assert self._session is not None
        committed = await stable_offsets(
            self._session.coordinator_for("fetch committed offsets"),
            [reader.topic_partition for reader in readers],
            reset_policy=self._settings.reset_policy,
        )
        found: dict[TopicPartition, int | None] = {}
        for reader in readers:
            partition = reader.topic_partition
            if fetcher.readers.get(partition) is not reader:
                continue  # the group has given it to another member meanwhile
            begin = committed.get(partition)
            found[partition] = None if begin is None else begin.offset
            fetcher.seek_to_commit(reader, begin)
            self.delivered_records.sought((partition,))
        return found

    async def position(self, partition: TopicPartition) -> int:
        """Return the offset of the next record to be returned, waiting until it is known.

        Raises:
            InvalidRequestError: the partition is not assigned.
            RequestTimedOutError: no leader responded within ``request_timeout_ms``.
            OttlaError: another error prevents finding the position.
        """
        (reader,) = await self._wait_for_positions((self._reader(partition),))
        assert reader.position is not None
        return self.delivered_records.waiting().get(reader.topic_partition, reader.position)

    def pause(self, *partitions: TopicPartition) -> None:
        """Return no records of these partitions until :meth:`resume`; positions are kept."""
        for reader in [self._reader(partition) for partition in partitions]:
            self._usable().pause(reader)
            self.delivered_records.pause((reader.topic_partition,))

    def resume(self, *partitions: TopicPartition) -> None:
        """Resume paused partitions. Partitions that are not paused are ignored."""
        for reader in [self._reader(partition) for partition in partitions]:
            self._usable().resume(reader)
            self.delivered_records.resume((reader.topic_partition,))

    def paused(self) -> set[TopicPartition]:
        """Return the partitions that are paused."""
        readers = self._usable().readers
        return {partition for partition, reader in readers.items() if reader.is_paused}

    # --- What is there ------------------------------------------------------------------------

    def highwater(self, partition: TopicPartition) -> int | None:
        """Return the partition's high watermark as last received, or ``None``."""
        return self._reader(partition).high_watermark

    async def _try_end_offsets(
        self, partitions: Iterable[TopicPartition], *, timeout_ms: float
    ) -> tuple[dict[TopicPartition, int], dict[TopicPartition, OttlaError]]:
        """Ask each leader once; return the end offsets, and the errors of the other partitions."""
        self._usable()
        session = self._session
        assert session is not None
        questions = dict.fromkeys(partitions, LATEST)
        found, errors = await session.lookup.call_once(questions, timeout_ms=timeout_ms)
        if errors:
            session.metadata.request_refresh()
        return {partition: answer.offset for partition, answer in found.items()}, errors

    async def beginning_offsets(
        self, partitions: Iterable[TopicPartition]
    ) -> dict[TopicPartition, int]:
        """Return the log start offset of each partition.

        Raises the same errors as :meth:`end_offsets`.
        """
        return await self._find(dict.fromkeys(partitions, EARLIEST))

    async def end_offsets(self, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, int]:
        """Return each partition's end offset: the offset of its next committed record.

        The partitions need not be assigned.

        Raises:
            UnknownTopicOrPartitionError: a partition does not exist.
            OttlaError: a leader did not return the offset within ``request_timeout_ms``.
        """
        return await self._find(dict.fromkeys(partitions, LATEST))

    async def offsets_for_times(
        self, timestamps_ms: Mapping[TopicPartition, int]
    ) -> dict[TopicPartition, OffsetAndTimestamp | None]:
        """Return the first record at or after a time, in milliseconds since 1970.

        ``None`` where all records are earlier. Raises as :meth:`end_offsets`, and
        :exc:`InvalidRequestError` for a negative time.
        """
        self._usable()
        assert self._session is not None
        for partition, timestamp_ms in timestamps_ms.items():
            if timestamp_ms < 0:
                raise InvalidRequestError(
                    f"{timestamp_ms} is not a valid timestamp to search for in {partition}"
                )
        found = await self._session.lookup.find(timestamps_ms)
        return {
            partition: OffsetAndTimestamp(*answer) if answer.offset >= 0 else None
            for partition, answer in found.items()
        }

    async def partitions_for_topic(self, topic: str) -> set[int]:
        """Return a topic's partition numbers. Raises the same errors as :meth:`end_offsets`."""
        self._usable()
        assert self._session is not None
        check_topic_name(topic)
        self._session.allow_creation([topic])
        leaders = await self._session.metadata.topic(
            topic, timeout_ms=self._settings.request_timeout_ms
        )
        return set(range(len(leaders.partitions)))

    def __repr__(self) -> str:
        state = "running" if self._session else "closed"
        return f"<Consumer of {', '.join(self._topics) or 'assigned partitions'} {state}>"

    # --- Inside -------------------------------------------------------------------------------

    def _usable(self) -> Fetcher:
        session = self._session
        if session is None:
            forks.check_usable()
            if self._is_stopped:
                raise ClientClosedError("the consumer was stopped; create a new one")
            raise ClientClosedError(
                "the consumer is not running; call 'await consumer.start()' first, or use "
                "'async with'"
            )
        failure = session.fetcher.failure
        if failure is not None:
            raise failure.with_traceback(None)
        return session.fetcher

    def _reader(self, partition: TopicPartition) -> PartitionReader:
        reader = self._usable().readers.get(TopicPartition(*partition))
        if reader is None:
            raise InvalidRequestError(
                f"{TopicPartition(*partition)} is not assigned to this consumer"
            )
        return reader

    async def _seek_to(self, begin: int, partitions: tuple[TopicPartition, ...]) -> None:
        fetcher = self._usable()
        readers = [self._reader(partition) for partition in partitions or fetcher.readers]
        for reader in readers:
            fetcher.seek(reader, None, begin=begin)
        self.delivered_records.sought(reader.topic_partition for reader in readers)
        await self._wait_for_positions(readers)

    async def _wait_for_positions(
        self, readers: Iterable[PartitionReader]
    ) -> Iterable[PartitionReader]:
        fetcher = self._usable()
        timeout_ms = self._settings.request_timeout_ms
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                for reader in readers:
                    while reader.position is None:
                        if (hindrance := reader.blocked_by or reader.hindrance) is not None:
                            raise hindrance.with_traceback(None)
                        await fetcher.wait_for_updates()
                        self._usable()
        except TimeoutError:
            missing = [each.topic_partition for each in readers if each.position is None]
            advice = next(
                filter(None, map(fetcher.hint_about_leader, missing)),
                "; check that the brokers that lead these partitions are reachable",
            )
            raise RequestTimedOutError(
                f"no leader returned a position of {', '.join(map(str, missing))} within "
                f"{timeout_ms / 1000:g} s{advice}"
            ) from None
        return readers

    async def _find(self, questions: Mapping[TopicPartition, int]) -> dict[TopicPartition, int]:
        self._usable()
        assert self._session is not None
        found = await self._session.lookup.find(questions)
        return {partition: answer.offset for partition, answer in found.items()}


class _Done:
    """An awaitable that is complete, and needs no event loop."""

    def __await__(self) -> Generator[None]:
        yield from ()


_A_WHILE_MS = 60_000
"""How long ``batches`` waits at a time; it waits again if nothing has come."""
