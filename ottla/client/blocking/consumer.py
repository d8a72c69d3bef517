"""The consumer for programs without an event loop.

Records cross from the event loop's thread in lists and are then returned one by one, because each
crossing costs as much as dozens of records. Positions, seeking, pausing, rebalances and commits
behave as if records crossed one by one
(:class:`~ottla.client.consumer.delivered.DeliveredToThread`).
"""

import asyncio
import inspect
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from functools import partial
from types import TracebackType
from typing import TYPE_CHECKING, Any, Protocol, Unpack, overload

from ottla.client.blocking.client import BlockingClient
from ottla.client.consumer.consumer import Consumer as AsyncioConsumer
from ottla.client.consumer.delivered import DeliveredToThread
from ottla.client.consumer.record import ConsumerRecord, OffsetAndTimestamp
from ottla.client.errors import ClientClosedError, DeserializationError
from ottla.client.group_offsets import ConsumerGroupMetadata, OffsetAndMetadata
from ottla.client.record_types import Generic, Key, Value
from ottla.client.settings import BOOTSTRAP_DEFAULT, ConsumerOptions, UntypedConsumerOptions
from ottla.model.ids import TopicPartition

if TYPE_CHECKING:
    from typing_extensions import TypeForm

    from ottla.client.record_types import Unspecified

_FOR_EVER_MS = 86_400_000


class RebalanceListener(Protocol):
    """Callbacks for changes of the assignment; see :class:`ottla.client.RebalanceListener`.

    They run in their own thread, while the application's thread waits for records or processes
    them.
    """

    def on_partitions_assigned(self, partitions: Sequence[TopicPartition]) -> None:
        """Handle newly assigned partitions."""
        del partitions  # a body, so that type checkers let it be left as it is

    def on_partitions_revoked(self, partitions: Sequence[TopicPartition]) -> None:
        """Handle partitions that move to other members."""
        del partitions  # a body, so that type checkers let it be left as it is

    def on_partitions_lost(self, partitions: Sequence[TopicPartition]) -> None:
        """Handle partitions that already belong to other members."""
        del partitions  # a body, so that type checkers let it be left as it is


class Consumer(BlockingClient, Generic[Key, Value]):
    """Consumes records; :class:`ottla.client.Consumer` describes the guarantees.

    Args:
        *topics: the topics to read. Without topics, select partitions with :meth:`assign`.
        bootstrap_servers: ``host:port`` of the gRPC port of one or more brokers.
        **options: the settings of :class:`~ottla.client.settings.ConsumerSettings`.

    Use it from one thread at a time. Ctrl-C interrupts any wait without losing a record.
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
        if callable(callback := options.get("on_deserialization_error")):
            options["on_deserialization_error"] = partial(_call_in_thread, callback)
        self._consumer = AsyncioConsumer(*topics, bootstrap_servers=bootstrap_servers, **options)
        super().__init__(start=self._consumer.start, stop=self._stop_consumer)
        self._has_ended_normally = False
        self._handed = self._consumer.delivered_records = DeliveredToThread()

    def _after_fork(self, refusal: ClientClosedError | None) -> None:
        super()._after_fork(refusal)
        # The records that were fetched are the parent's.
        self._handed = self._consumer.delivered_records = DeliveredToThread()

    def stop(self) -> None:
        """Disconnect; a member leaves its group. See :meth:`ottla.client.Consumer.stop`."""
        with self._handed.unlocked():
            super().stop()

    async def _stop_consumer(self) -> None:
        await self._consumer._stop(warns=not self._has_ended_normally)  # noqa: SLF001

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._has_ended_normally = kind is None
        self.stop()
        if kind is None:
            self._consumer._check_committed()  # noqa: SLF001

    # --- Reading ------------------------------------------------------------------------------

    def getone(self) -> ConsumerRecord[Key, Value]:
        """Return the next record, waiting for it as long as it takes; raises as getmany."""
        while (record := self._handed.take_one()) is None:
            self._call(self._fetch, timeout_ms=_FOR_EVER_MS, max_records=None)
        return record

    def getmany(
        self, *, timeout_ms: float = 0, max_records: int | None = None
    ) -> dict[TopicPartition, list[ConsumerRecord[Key, Value]]]:
        """Return the fetched records by partition, in order. No list in the result is empty.

        Waits up to ``timeout_ms`` for the first records, and returns an empty dictionary if there
        are none. Raises the same errors as :meth:`ottla.client.Consumer.getmany`.
        """
        taken = self._handed.take(max_records)
        if not taken:
            self._call(self._fetch, timeout_ms=timeout_ms, max_records=max_records)
            taken = self._handed.take(max_records)
        return taken

    def __iter__(self) -> Iterator[ConsumerRecord[Key, Value]]:
        return self

    def __next__(self) -> ConsumerRecord[Key, Value]:
        """Return the next record; the iteration ends when the consumer is stopped."""
        if self._is_stopped:
            raise StopIteration
        try:
            return self.getone()
        except ClientClosedError:
            if self._is_stopped:  # by a signal handler or another thread
                raise StopIteration from None
            raise

    def batches(self) -> Iterator[list[ConsumerRecord[Key, Value]]]:
        """Iterate over non-empty lists of records, each from one partition and in order."""
        while not self._is_stopped:
            # Of one partition at a time: what is not handed out must not count as processed.
            taken = self._handed.take(None, partitions_max=1)
            if taken:
                yield from taken.values()
                continue
            try:
                self._call(self._fetch, timeout_ms=_FOR_EVER_MS, max_records=None)
            except ClientClosedError:
                if not self._is_stopped:
                    raise

    def process_span(self, record: ConsumerRecord) -> AbstractContextManager[None]:
        """Return a ``with`` block whose work belongs to the record's trace."""
        return self._consumer.process_span(record)

    async def _fetch(self, *, timeout_ms: float, max_records: int | None) -> None:
        """Deliver records; if the caller was interrupted, they wait for the next call."""
        # Nothing of the group's comes between these two: neither waits once there are records.
        fetched = await self._consumer.getmany(timeout_ms=timeout_ms, max_records=max_records)
        self._handed.put(fetched)

    # --- In a group ---------------------------------------------------------------------------

    def subscribe(
        self, *topics: str, pattern: str = "", listener: RebalanceListener | None = None
    ) -> None:
        """Subscribe to topics or a pattern; see :meth:`ottla.client.Consumer.subscribe`."""
        in_thread = None if listener is None else _InThread(listener)
        if self._thread is None and not self._is_stopped:
            self._consumer.subscribe(*topics, pattern=pattern, listener=in_thread)
        else:
            self._call_nowait(
                self._consumer.subscribe, *topics, pattern=pattern, listener=in_thread
            )

    def unsubscribe(self) -> None:
        """Stop reading, and leave the group; see :meth:`ottla.client.Consumer.unsubscribe`."""

        async def leave() -> None:
            await self._consumer.unsubscribe()

        if self._thread is None and not self._is_stopped:
            self._consumer.unsubscribe()
        else:
            with self._handed.unlocked():
                self._call(leave)

    def commit(
        self, offsets: Mapping[TopicPartition, int | OffsetAndMetadata] | None = None
    ) -> None:
        """Commit offsets for the group; by default, for all records returned so far.

        Raises as :meth:`ottla.client.Consumer.commit`.
        """
        self._call(self._consumer.commit, offsets)

    def rewind(self) -> None:
        """Give back the last record or batch; see :meth:`ottla.client.Consumer.rewind`."""
        self._call_nowait(self._consumer.rewind)

    def committed(
        self, partitions: Iterable[TopicPartition] | None = None
    ) -> dict[TopicPartition, OffsetAndMetadata | None]:
        """Return the group's committed offsets, by default for all its partitions."""
        return self._call(self._consumer.committed, partitions)

    def group_metadata(self) -> ConsumerGroupMetadata:
        """Return the metadata that a producer needs to commit for this member in a transaction."""
        return self._call_nowait(self._consumer.group_metadata)

    def lag(self) -> dict[TopicPartition, int]:
        """Return how many offsets each assigned partition's position is behind its end."""
        return self._call(self._consumer.lag)

    # --- Where to read ------------------------------------------------------------------------

    def assign(self, partitions: Iterable[TopicPartition]) -> None:
        """Read exactly these partitions; see :meth:`ottla.client.Consumer.assign`."""
        self._call_nowait(self._consumer.assign, partitions)

    def assignment(self) -> set[TopicPartition]:
        """Return the assigned partitions."""
        return self._call_nowait(self._consumer.assignment)

    def seek(self, partition: TopicPartition, offset: int | OffsetAndMetadata) -> None:
        """Move the position to ``offset``; see :meth:`ottla.client.Consumer.seek`."""
        self._call_nowait(self._consumer.seek, partition, offset)

    def seek_to_beginning(self, *partitions: TopicPartition) -> None:
        """Seek to the first record of the given partitions, by default of all assigned ones."""
        self._call(self._consumer.seek_to_beginning, *partitions)

    def seek_to_end(self, *partitions: TopicPartition) -> None:
        """Seek to the end of the given partitions, by default of all assigned ones."""
        self._call(self._consumer.seek_to_end, *partitions)

    def seek_to_committed(self, *partitions: TopicPartition) -> dict[TopicPartition, int | None]:
        """Seek to the group's committed offsets, by default in all assigned partitions."""
        return self._call(self._consumer.seek_to_committed, *partitions)

    def position(self, partition: TopicPartition) -> int:
        """Return the offset of the next record to be returned, waiting until it is known."""
        return self._call(self._consumer.position, partition)

    def positions(self) -> dict[TopicPartition, int]:
        """Return the next offset of every assigned partition whose position is known."""
        return self._call_nowait(self._consumer.positions)

    def pause(self, *partitions: TopicPartition) -> None:
        """Return no records of these partitions until :meth:`resume`; positions are kept."""
        self._call_nowait(self._consumer.pause, *partitions)

    def resume(self, *partitions: TopicPartition) -> None:
        """Resume paused partitions. Partitions that are not paused are ignored."""
        self._call_nowait(self._consumer.resume, *partitions)

    def paused(self) -> set[TopicPartition]:
        """Return the partitions that are paused."""
        return self._call_nowait(self._consumer.paused)

    # --- What is there ------------------------------------------------------------------------

    def highwater(self, partition: TopicPartition) -> int | None:
        """Return the partition's high watermark as last received, or ``None``."""
        return self._call_nowait(self._consumer.highwater, partition)

    def beginning_offsets(self, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, int]:
        """Return the log start offset of each partition."""
        return self._call(self._consumer.beginning_offsets, partitions)

    def end_offsets(self, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, int]:
        """Return each partition's end offset: the offset of its next committed record."""
        return self._call(self._consumer.end_offsets, partitions)

    def offsets_for_times(
        self, timestamps_ms: Mapping[TopicPartition, int]
    ) -> dict[TopicPartition, OffsetAndTimestamp | None]:
        """Return the first record at or after a time; ``None`` where all are earlier."""
        return self._call(self._consumer.offsets_for_times, timestamps_ms)

    def partitions_for_topic(self, topic: str) -> set[int]:
        """Return the numbers of a topic's partitions."""
        return self._call(self._consumer.partitions_for_topic, topic)


async def _call_in_thread(
    callback: Callable[[DeserializationError], object], error: DeserializationError
) -> None:
    """Call a function that may block, or use a blocking client."""
    if inspect.isawaitable(result := await asyncio.to_thread(callback, error)):
        await result


class _InThread:
    """A listener whose methods block, for an event loop that must not."""

    def __init__(self, listener: RebalanceListener) -> None:
        self._listener = listener

    async def on_partitions_assigned(self, partitions: Sequence[TopicPartition]) -> None:
        await asyncio.to_thread(self._listener.on_partitions_assigned, partitions)

    async def on_partitions_revoked(self, partitions: Sequence[TopicPartition]) -> None:
        await asyncio.to_thread(self._listener.on_partitions_revoked, partitions)

    async def on_partitions_lost(self, partitions: Sequence[TopicPartition]) -> None:
        await asyncio.to_thread(self._listener.on_partitions_lost, partitions)
