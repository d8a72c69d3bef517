"""Send records to topics.

    async with Producer("127.0.0.1:7092") as producer:
        metadata = await producer.send_and_wait("web", b"hello", key=b"greeting")

        for line in lines:
            await producer.send("web", line)      # waits only if the buffer is full
        await producer.flush()                    # waits until all are acknowledged

With the default settings, a record whose handle returned its position is synced to disk on every
in-sync replica and is in the log exactly once, and a partition's records are in the order sent.
This holds across lost connections, broker restarts and leader changes. A record whose handle raised
may or may not be in the log. If nobody checks the handle of a record that failed, ``flush`` or the
end of the ``with`` block raises.

With a ``transactional_id``, records in several partitions are committed atomically:

    async with producer.transaction():            # commits at the end, aborts on an exception
        await producer.send("debits", b"7", key=b"anna")
        await producer.send("credits", b"7", key=b"ben")

``send`` and its variants cost about a microsecond, because they only add the record to a batch.
:mod:`ottla.client.producer.accumulator` and :mod:`ottla.client.producer.sender` do the rest.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Iterable, Mapping
from contextlib import asynccontextmanager
from types import TracebackType
from typing import Any, Self, Unpack

from ottla.client import forks
from ottla.client.errors import BufferFullError, ClientClosedError, TopicNotLoadedError
from ottla.client.group_offsets import ConsumerGroupMetadata, OffsetAndMetadata
from ottla.client.headers import checked_headers
from ottla.client.producer import process_exit
from ottla.client.producer.accumulator import ProducerStatistics
from ottla.client.producer.declaring import serialized
from ottla.client.producer.delivery import RecordHandle, RecordMetadata
from ottla.client.producer.ledger import Ledger
from ottla.client.producer.scheduling import Delay, DueTime, Later, ScheduleId, send_cancellation
from ottla.client.producer.session import ProducerSession
from ottla.client.producer.transactions import TransactionManager
from ottla.client.serialization import GivenHeaders, check_timestamp, key_bytes
from ottla.client.settings import (
    BOOTSTRAP_DEFAULT,
    ProducerOptions,
    ProducerSettings,
    read_settings,
)
from ottla.client.tracing import client_spans
from ottla.model.errors import MessageTooLargeError, OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.topic_names import SCHEDULED_RECORDS


class Producer:
    """Produces records; :mod:`ottla.client.producer.producer` describes its guarantees.

    Args:
        bootstrap_servers: ``host:port`` of the gRPC port of one or more brokers.
        **options: the settings of :class:`~ottla.client.settings.ProducerSettings`.

    Raises:
        InvalidConfigError: a setting is invalid.
        TypeError: there is no such setting.

    A producer belongs to the event loop that runs when it is started. All its methods may be
    called by any number of tasks of that loop at the same time.
    """

    def __init__(
        self,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        **options: Unpack[ProducerOptions],
    ) -> None:
        self._settings = read_settings(ProducerSettings, bootstrap_servers, options)
        self._key_serializer = self._settings.key_serializer
        self._value_serializer = self._settings.value_serializer
        self._spans = client_spans(self._settings.client_id)
        self._session: ProducerSession[RecordHandle] | None = None
        self._ledger = Ledger()
        self._is_stopped = False
        forks.session_owners.add(self)

    async def start(self) -> None:
        """Connect and, if idempotence is on, get a producer id from the cluster.

        Does nothing if the producer is already started.

        Raises:
            NoBrokersAvailableError: no broker responded within ``connect_timeout_ms``.
            AccessDeniedError: a broker rejected this client's credentials.
            InvalidConfigError: a TLS file cannot be read.
            ClientClosedError: the producer was stopped; create a new one.
        """
        if self._session is not None:
            return
        if self._is_stopped:
            raise self._why_not()
        self._session = await ProducerSession.start(self._settings, RecordHandle, self._ledger)
        process_exit.watch(self._ledger)

    async def stop(self) -> None:
        """Send the buffered records, wait for their acknowledgements, and disconnect.

        Takes at most ``delivery_timeout_ms``. Nothing can be sent afterwards. Does nothing if the
        producer is already stopped.

        Raises:
            RecordsFailedError: as in :meth:`flush`, or an open transaction had to be aborted.
        """
        await self._stop(None)

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        await self._stop(error)

    # --- Sending ----------------------------------------------------------------------

    async def send(
        self,
        topic: str,
        value: Any = None,  # noqa: ANN401  # whatever value_serializer takes
        *,
        key: Any = None,  # noqa: ANN401  # whatever key_serializer takes
        headers: GivenHeaders = (),
        partition: int | None = None,
        timestamp_ms: int | None = None,
        delay: Delay | None = None,
        not_before: DueTime | None = None,
        schedule_id: ScheduleId | None = None,
    ) -> RecordHandle:
        """Queue a record for sending. Await the returned handle for its acknowledgement.

        Waits for at most ``max_block_ms``, while the buffer is full or a topic's metadata loads.

        Args:
            topic: the topic to write to; a record must match its schemas, if it has any.
            value: the record's value; ``None`` is a tombstone in compacted topics.
            key: records with equal keys go to the same partition.
            headers: a dictionary, or pairs of a name and bytes, text or ``None``.
            partition: overrides the partitioner's choice.
            timestamp_ms: milliseconds since 1970; the default is now.
            delay: seconds, or a ``timedelta``, after which a broker writes the record to ``topic``.
            not_before: the same as a ``datetime`` with a time zone, or milliseconds since 1970.
            schedule_id: names a scheduled record, to replace or cancel it later.

        Raises:
            BufferFullError: the buffer was full for ``max_block_ms``.
            MessageTooLargeError: the record exceeds the limits described at ``max_request_size``.
            UnknownTopicOrPartitionError: the topic or partition does not exist.
            OttlaError: the producer is not running (``ClientClosedError``), or has failed.
        """
        accumulator = (session := self._usable()).accumulator
        queues = accumulator.topic(topic) or await session.load_topic(topic)
        known, conformer = queues.contract, session.conformer
        if known.has_schemas or conformer.asks_for_schemas or (key is not None and known.is_open):
            conformed = conformer.try_conform(known, key, value, partition)
            key, value = conformed or await conformer.conform(known, key, value, partition)
        if type(key) is not bytes or self._key_serializer is not None:
            key = key_bytes(key, self._key_serializer, topic, has_plain_keys=queues.has_plain_keys)
        if type(value) is not bytes or self._value_serializer is not None:
            value, headers = serialized(self._settings, value, headers)
        headers = checked_headers(headers) if headers else ()
        if delay is not None or not_before is not None or schedule_id is not None:
            later = Later(delay, not_before, schedule_id, partition, timestamp_ms)
            key, value, headers = later.wrap(self._settings, queues, key, value, headers)
            topic, partition = SCHEDULED_RECORDS, 0
            queues = accumulator.topic(topic) or await session.load_topic(topic)
        if timestamp_ms is None:
            timestamp_ms = time.time_ns() // 1_000_000
        else:
            check_timestamp(timestamp_ms)
        end_span = None
        if self._spans is not None:
            headers, end_span = self._spans.send(topic, headers)
        try:
            handle = accumulator.append(
                queues, key, value, headers=headers, partition=partition, timestamp_ms=timestamp_ms
            )
        except BufferFullError, MessageTooLargeError:
            handle = await session.append_when_there_is_space(
                queues, key, value, headers=headers, partition=partition, timestamp_ms=timestamp_ms
            )
        if end_span is not None:
            handle.add_done_callback(end_span)
        if accumulator.touched:  # a batch is ready; a loop over this must not starve the sender
            await asyncio.sleep(0)
        return handle

    def send_nowait(
        self,
        topic: str,
        value: Any = None,  # noqa: ANN401  # whatever value_serializer takes
        *,
        key: Any = None,  # noqa: ANN401  # whatever key_serializer takes
        headers: GivenHeaders = (),
        partition: int | None = None,
        timestamp_ms: int | None = None,
    ) -> RecordHandle:
        """Like :meth:`send`, but never waits: for hot loops.

        Let the event loop run now and then (``await producer.wait_for_space()`` does), or nothing
        is ever sent.

        Raises:
            BufferFullError: the buffer is full now; ``await producer.wait_for_space()``.
            TopicNotLoadedError: the topic was not used before; ``await
                producer.partitions_for(topic)`` first.
            OttlaError: as :meth:`send`.
        """
        session = self._session
        if session is None or session.failure is not None:
            raise self._why_not()
        accumulator = session.accumulator
        queues = accumulator.topic(topic) or accumulator.last_known(topic)
        if queues is None:
            raise TopicNotLoadedError(
                f"the partitions of topic {topic!r} are not known yet; "
                f"'await producer.partitions_for({topic!r})' before send_nowait"
            )
        known, conformer = queues.contract, session.conformer
        if known.has_schemas or conformer.asks_for_schemas:
            key, value = conformer.encode_now(known, key, value)
        if key is not None or self._key_serializer is not None:
            key = key_bytes(key, self._key_serializer, topic, has_plain_keys=queues.has_plain_keys)
        if type(value) is not bytes or self._value_serializer is not None:
            value, headers = serialized(self._settings, value, headers)
        if key is not None and known.is_open:
            session.decide_soon(known, key, partition)
        headers = checked_headers(headers) if headers else ()
        if timestamp_ms is None:
            timestamp_ms = time.time_ns() // 1_000_000
        else:
            check_timestamp(timestamp_ms)
        end_span = None
        if self._spans is not None:
            headers, end_span = self._spans.send(topic, headers)
        handle = accumulator.append(
            queues,
            key,
            value,
            headers=headers,
            partition=partition,
            timestamp_ms=timestamp_ms,
        )
        if end_span is not None:
            handle.add_done_callback(end_span)
        return handle

    async def send_and_wait(
        self,
        topic: str,
        value: Any = None,  # noqa: ANN401  # whatever value_serializer takes
        *,
        key: Any = None,  # noqa: ANN401  # whatever key_serializer takes
        headers: GivenHeaders = (),
        partition: int | None = None,
        timestamp_ms: int | None = None,
        delay: Delay | None = None,
        not_before: DueTime | None = None,
        schedule_id: ScheduleId | None = None,
    ) -> RecordMetadata:
        """Send a record, wait for its acknowledgement, and return its position in the log.

        Its batch does not linger: it is sent once the tasks that are ready have run, together with
        their records. If a request to its broker is in flight, it goes with the next one.

        Raises the errors of :meth:`send`, and those of awaiting the handle:
            DeliveryTimeoutError: not acknowledged within ``delivery_timeout_ms``.
            OttlaError: a broker rejected the record.
        """
        handle = await self.send(
            topic,
            value,
            key=key,
            headers=headers,
            partition=partition,
            timestamp_ms=timestamp_ms,
            delay=delay,
            not_before=not_before,
            schedule_id=schedule_id,
        )
        if self._session is not None and not handle.batch.is_due:
            self._session.send_soon(handle)
        return await handle

    async def cancel_scheduled(self, topic: str, schedule_id: ScheduleId) -> None:
        """Cancel the record scheduled for ``topic`` with ``schedule_id``, if it is pending.

        If this returns before the due time, the record is never delivered. Raises the errors of
        :meth:`send_and_wait`.
        """
        await (await send_cancellation(self._usable(), self._settings, topic, schedule_id))

    async def wait_for_space(self) -> None:
        """Yield to the event loop, and wait until the buffer has space for another batch.

        Raises:
            BufferFullError: the buffer was full for ``max_block_ms``.
            OttlaError: the producer has failed, or was stopped.
        """
        await self._usable().wait_for_space()

    async def flush(self) -> None:
        """Send all buffered records now, and wait until each is acknowledged or has failed.

        Does not wait for records sent in the meantime.

        Raises:
            RecordsFailedError: records have failed, and their handles were not checked. Each
                failure is raised once, and the producer remains usable.
            TransactionAbortableError: the same in a transaction.
            OttlaError: the producer has failed, or was not started.
        """
        session, since = self._usable(), self._ledger.last_report
        await session.flush_and_yield()
        self._usable()
        session.raise_failures(since=since)

    # --- Transactions -----------------------------------------------------------------

    @asynccontextmanager
    async def transaction(self) -> AsyncIterator[None]:
        """Run a ``with`` block in a transaction: commit at the end, abort on an exception.

        Raises the errors of :meth:`begin_transaction` and :meth:`commit_transaction`. After a
        :exc:`TransactionAbortableError`, the transaction is already aborted and can be retried.
        """
        transactions = self._transactions()
        await transactions.begin()
        try:
            yield
            await transactions.commit()
        except BaseException:
            await transactions.leave()
            raise

    async def begin_transaction(self) -> None:
        """Begin a transaction, which includes everything that is sent until it ends.

        Raises:
            InvalidRequestError: the producer has no ``transactional_id``.
            InvalidTransactionStateError: a transaction is already open.
            OttlaError: as in :meth:`send`.
        """
        await self._transactions().begin()

    async def commit_transaction(self) -> None:
        """Wait until all records of the transaction are acknowledged, then commit it atomically.

        Raises:
            TransactionAbortableError: an operation in it failed, or it timed out. Abort it; then it
                can be retried.
            ProducerFencedError: another producer has started with the same ``transactional_id``, or
                an operator aborted the transaction. Stop this producer.
            RequestTimedOutError: no coordinator responded within ``max_block_ms``. The transaction
                may be committed; call this again to find out.
            InvalidTransactionStateError: no transaction is open.
            OttlaError: the producer has failed, or was stopped.
        """
        await self._transactions().commit()

    async def abort_transaction(self) -> None:
        """Abort the open transaction, so that read_committed consumers never see its records.

        Records that are not acknowledged yet fail with :exc:`TransactionAbortedError`.

        Raises:
            ProducerFencedError: as in :meth:`commit_transaction`.
            RequestTimedOutError: no coordinator responded within ``max_block_ms``. The transaction
                will still be aborted.
            InvalidTransactionStateError: no transaction is open.
        """
        await self._transactions().abort()

    async def send_offsets_to_transaction(
        self,
        offsets: Mapping[TopicPartition, int | OffsetAndMetadata],
        group_id: str | ConsumerGroupMetadata,
    ) -> None:
        """Commit offsets for a consumer group as part of the transaction.

        An offset is that of the *next* record to read. For a group member, pass
        :meth:`consumer.group_metadata() <ottla.client.Consumer.group_metadata>` instead of the
        group id, so that a member that has lost its partitions cannot commit, and the offsets get
        the leader epochs of the records that it had read by then.

        Raises:
            TransactionAbortableError: the offsets were rejected. Abort the transaction.
            ProducerFencedError, InvalidTransactionStateError: as in :meth:`commit_transaction`.
            InvalidRequestError: an offset is negative.
        """
        await self._transactions().send_offsets(offsets, group_id)

    # --- Knowing ----------------------------------------------------------------------

    async def partitions_for(self, topic: str) -> set[int]:
        """Return a topic's partition numbers. Afterwards ``send_nowait`` works for the topic.

        Raises:
            UnknownTopicOrPartitionError: the topic does not exist.
            OttlaError: the producer has failed or was stopped, or no broker responded.
        """
        session = self._usable()
        queues = session.accumulator.topic(topic) or await session.load_topic(topic)
        await session.conformer.prepare(queues.contract)
        return set(queues.partitions)

    def statistics(self) -> ProducerStatistics:
        """Return the producer's counters. Raises :exc:`ClientClosedError` if it is not running."""
        if self._session is None:
            raise self._why_not()
        return self._session.accumulator.statistics()

    def __repr__(self) -> str:
        state = "running" if self._session else "closed"
        return f"<Producer of {self._settings.bootstrap_servers!r} {state}>"

    # --- Inside -----------------------------------------------------------------------

    async def _stop(self, leaving: BaseException | None) -> None:
        session, self._session = self._session, None
        self._is_stopped = True
        if session is not None:
            with process_exit.stopping(self._ledger, self._settings, leaving):
                await session.stop()

    def _usable(self) -> ProducerSession[RecordHandle]:
        session = self._session
        if session is None or session.failure is not None:
            raise self._why_not()
        return session

    def _transactions(self) -> TransactionManager:
        return self._usable().transaction_manager()

    def _why_not(self) -> OttlaError:
        forks.check_usable()
        if self._session is not None and self._session.failure is not None:
            return self._session.failure.with_traceback(None)
        if self._is_stopped:
            return ClientClosedError("the producer was stopped; create a new one")
        return ClientClosedError(
            "the producer is not running; call 'await producer.start()' first, or use 'async with'"
        )
