"""The producer for programs without an event loop.

``send`` does its part on the calling thread -- it puts the record into a batch, under a lock -- and
leaves the rest to the event loop's thread. So it costs little more than the asyncio producer's.
Where a server allows no such thread, ``send`` also waits for the record's outcome.
"""

import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from types import TracebackType
from typing import Any, Final, Self, Unpack

from ottla.client import host_process
from ottla.client.blocking.client import BlockingClient, connection_attempts
from ottla.client.errors import BufferFullError, ClientClosedError
from ottla.client.group_offsets import ConsumerGroupMetadata, OffsetAndMetadata
from ottla.client.headers import checked_headers
from ottla.client.loop_thread import LoopThread, call_once
from ottla.client.producer import process_exit
from ottla.client.producer.accumulator import ProducerStatistics, TopicQueues
from ottla.client.producer.declaring import serialized
from ottla.client.producer.delivery import RecordHandle, RecordMetadata, wait_for_outcome
from ottla.client.producer.ledger import Ledger
from ottla.client.producer.scheduling import Delay, DueTime, Later, ScheduleId, send_cancellation
from ottla.client.producer.session import ProducerSession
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

PAUSE_TIMEOUT_S: Final = 1.0
"""How long a fork waits for records that were just sent. A healthy cluster needs milliseconds, and
the caller should not wait for an unhealthy one.
"""


class DeliveryHandle(RecordHandle):
    """A record that was sent. :meth:`result` returns its position in the log."""

    __slots__ = ()

    def result(self, timeout_s: float | None = None) -> RecordMetadata:
        """Wait for the record's position in the log, or raise its delivery error.

        Raises :exc:`TimeoutError` after ``timeout_s``; the record is then still pending.
        """
        self._wait(timeout_s)
        return super().result()

    def get(self, timeout_s: float | None = None) -> RecordMetadata:
        """Wait for the result. This is :meth:`result` under the name that kafka-python uses."""
        return self.result(timeout_s)

    def exception(self, timeout_s: float | None = None) -> OttlaError | None:
        """Wait until the record is acknowledged or fails; return the delivery error, if any.

        Raises :exc:`TimeoutError` after ``timeout_s``.
        """
        self._wait(timeout_s)
        return super().exception()

    def add_done_callback(self, callback: Callable[[Self], object]) -> None:
        """Call ``callback(handle)`` when the record is acknowledged or fails.

        It runs on the event loop's thread, so it must not block, least of all on a blocking client.
        """
        add = super().add_done_callback
        thread = LoopThread.acquire()
        try:
            thread.call_soon(add, callback)
        finally:
            thread.release()

    def _wait(self, timeout_s: float | None) -> None:
        if self.batch.outcome is None:
            host_process.notice_fork()
            if self.batch.created_ms < host_process.state.forked_ms:
                raise ClientClosedError(
                    "this process was forked after the record was sent, and only its parent gets "
                    "the outcome; call flush() before the fork"
                )
            call_once(wait_for_outcome(self), timeout_s=timeout_s)


class Producer(BlockingClient):
    """Produces records; :class:`ottla.client.Producer` describes the guarantees.

    Args:
        bootstrap_servers: ``host:port`` of the gRPC port of one or more brokers.
        **options: the settings of :class:`~ottla.client.settings.ProducerSettings`.

    It is thread-safe. A producer that is still running when the interpreter exits delivers its
    buffered records. If any have failed unnoticed, the process then exits with status 120.
    """

    def __init__(
        self,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        **options: Unpack[ProducerOptions],
    ) -> None:
        super().__init__(start=self._open, stop=self._close)
        self._settings = read_settings(ProducerSettings, bootstrap_servers, options)
        self._key_serializer = self._settings.key_serializer
        self._value_serializer = self._settings.value_serializer
        self._spans = client_spans(self._settings.client_id)
        self._session: ProducerSession[DeliveryHandle] | None = None
        self._session_of_parent: ProducerSession[DeliveryHandle] | None = None
        self._before_pause: ProducerStatistics | None = None
        self._ledger = Ledger()
        self._starting = host_process.ProcessLock()
        self._has_background = True

    def start(self) -> None:
        """Connect now, instead of when first used; raises as :meth:`BlockingClient.start`."""
        with self._starting():  # who comes second waits until it has started, too
            super().start()

    def stop(self) -> None:
        """Deliver the buffered records and disconnect; see :meth:`ottla.client.Producer.stop`."""
        self._stop(None)

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._stop(error)

    def send(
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
    ) -> DeliveryHandle:
        """Queue a record for sending. The returned handle reports its acknowledgement.

        Waits only while the buffer is full or a new topic's metadata is loading, for at most
        ``max_block_ms``. Arguments and errors are those of :meth:`ottla.client.Producer.send`.
        """
        session = self._usable()
        accumulator = session.accumulator
        queues = accumulator.topic(topic) or self._call(session.load_topic, topic)
        known, conformer = queues.contract, session.conformer
        if known.has_schemas or conformer.asks_for_schemas or (key is not None and known.is_open):
            conformed = conformer.try_conform(known, key, value, partition)
            key, value = conformed or self._call(conformer.conform, known, key, value, partition)
        if key is not None or self._key_serializer is not None:
            key = key_bytes(key, self._key_serializer, topic, has_plain_keys=queues.has_plain_keys)
        if type(value) is not bytes or self._value_serializer is not None:
            value, headers = serialized(self._settings, value, headers)
        headers = checked_headers(headers) if headers else ()
        if delay is not None or not_before is not None or schedule_id is not None:
            later = Later(delay, not_before, schedule_id, partition, timestamp_ms)
            key, value, headers = later.wrap(self._settings, queues, key, value, headers)
            topic, partition = SCHEDULED_RECORDS, 0
            queues = accumulator.topic(topic) or self._call(session.load_topic, topic)
        if timestamp_ms is None:
            timestamp_ms = time.time_ns() // 1_000_000
        else:
            check_timestamp(timestamp_ms)
        end_span = None
        if self._spans is not None:
            headers, end_span = self._spans.send(topic, headers)
        try:
            with accumulator.lock:
                handle = accumulator.append(
                    queues,
                    key,
                    value,
                    headers=headers,
                    partition=partition,
                    timestamp_ms=timestamp_ms,
                )
        except (BufferFullError, ClientClosedError, MessageTooLargeError) as error:
            details = {"headers": headers, "partition": partition, "timestamp_ms": timestamp_ms}
            handle = self._append_later(session, queues, error, key, value, **details)
        if end_span is not None:
            handle.add_done_callback(end_span)
        if not self._has_background:
            self._send_without_thread(session)
        return handle

    def send_and_wait(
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
        """Send a record without lingering, and wait for its position in the log.

        Raises the errors of :meth:`send`, and the delivery error.
        """
        handle = self.send(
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
        self._running().call_soon(self._usable().send_soon, handle)
        return handle.result()

    def cancel_scheduled(self, topic: str, schedule_id: ScheduleId) -> None:
        """Cancel a scheduled record; see :meth:`ottla.client.Producer.cancel_scheduled`."""
        self._call(send_cancellation, self._usable(), self._settings, topic, schedule_id).result()

    def flush(self, timeout_s: float | None = None) -> None:
        """Send all buffered records now, and wait until each is acknowledged or has failed.

        Raises:
            RecordsFailedError: records have failed, and their handles were not checked. Each
                failure is raised once, and the producer remains usable.
            TransactionAbortableError: the same in a transaction.
            TimeoutError: records were still pending after ``timeout_s``.
            OttlaError: the producer has failed.
        """
        session, since = self._usable(), self._ledger.last_report
        self._running().call(session.flush_and_yield(), timeout_s=timeout_s)
        self._usable()
        session.raise_failures(since=since)

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Run a ``with`` block in a transaction: commit at the end, abort on an exception.

        The transaction includes everything that any thread sends meanwhile. Raises the same errors
        as :meth:`ottla.client.Producer.transaction`.
        """
        transactions = self._usable().transaction_manager()
        self._call(transactions.begin)
        try:
            yield
            self._call(transactions.commit)
        except BaseException:
            self._call(transactions.leave)
            raise

    def begin_transaction(self) -> None:
        """Begin a transaction, which includes everything that is sent until it ends.

        Raises as :meth:`ottla.client.Producer.begin_transaction`.
        """
        self._call(self._usable().transaction_manager().begin)

    def commit_transaction(self) -> None:
        """Wait until all records of the transaction are acknowledged, then commit it atomically.

        Raises as :meth:`ottla.client.Producer.commit_transaction`.
        """
        self._call(self._usable().transaction_manager().commit)

    def abort_transaction(self) -> None:
        """Abort the open transaction, so that read_committed consumers never see its records.

        Raises as :meth:`ottla.client.Producer.abort_transaction`.
        """
        self._call(self._usable().transaction_manager().abort)

    def send_offsets_to_transaction(
        self,
        offsets: Mapping[TopicPartition, int | OffsetAndMetadata],
        group_id: str | ConsumerGroupMetadata,
    ) -> None:
        """Commit offsets for a consumer group, if and when the transaction is committed.

        Raises as :meth:`ottla.client.Producer.send_offsets_to_transaction`.
        """
        self._call(self._usable().transaction_manager().send_offsets, offsets, group_id)

    def partitions_for(self, topic: str) -> set[int]:
        """Return the numbers of a topic's partitions; raises as :meth:`send`."""
        session = self._usable()
        queues = session.accumulator.topic(topic) or self._call(session.load_topic, topic)
        return set(queues.partitions)

    def statistics(self) -> ProducerStatistics:
        """Return the producer's counters."""
        now, before = self._usable().accumulator.statistics(), self._before_pause
        return now if before is None else now.after(before)

    def pause(self) -> None:
        """Disconnect until the next use, if idle. This happens automatically before a fork."""
        self._before_fork()

    def _stop(self, leaving: BaseException | None) -> None:
        host_process.notice_fork()
        if not self._is_stopped:
            with process_exit.stopping(self._ledger, self._settings, leaving):
                super().stop()

    def _before_fork(self) -> None:
        """Disconnect until the next use, if all that was sent is settled within a moment."""
        thread = self._thread
        if thread is None or self._session is None or self._is_stopped:
            return
        with suppress(TimeoutError, OttlaError):
            session = self._usable()
            self._running().call(session.flush(), timeout_s=PAUSE_TIMEOUT_S)
        if (left := thread.call(self._leave_session())) is not None:
            thread.call(left.stop())
            thread.release()

    def _can_restart_in_child(self) -> bool:
        transactions = None if self._session is None else self._session.transactions
        return transactions is None or transactions.is_idle

    def _send_without_thread(self, session: ProducerSession[DeliveryHandle]) -> None:
        """Nothing would send a buffered record after ``send`` has returned."""
        self._has_background = self._running().runs_in_background()
        if not self._has_background:
            self._call(session.flush)

    def _after_fork(self, refusal: ClientClosedError | None) -> None:
        super()._after_fork(refusal)
        # Kept, for taking it apart would touch what the fork has left broken.
        self._session_of_parent, self._session = self._session, None
        self._ledger = Ledger()

    def _usable(self) -> ProducerSession[DeliveryHandle]:
        host_process.notice_fork()
        session = self._session or self._start_for(lambda: self._session)
        if session.failure is not None:
            raise session.failure.with_traceback(None)
        return session

    def _append_later(
        self,
        session: ProducerSession[DeliveryHandle],
        queues: TopicQueues,
        error: OttlaError,
        *record: bytes | None,
        **details: object,
    ) -> DeliveryHandle:
        """Wait for space, in a new session whenever :meth:`pause` has ended the current one."""
        attempts = connection_attempts()
        with self._in_use():
            while True:
                if isinstance(error, ClientClosedError):
                    if self._is_stopped or self._session is session:
                        raise error
                    next(attempts)
                    session = self._usable()
                    queues = self._call(session.load_topic, queues.topic)
                append = session.append_when_there_is_space
                try:
                    return self._call(append, queues, *record, **details)
                except ClientClosedError as closed:
                    error = closed

    async def _open(self) -> None:
        self._has_background = host_process.allows_threads()
        self._session = await ProducerSession.start(self._settings, DeliveryHandle, self._ledger)
        process_exit.watch(self._ledger, super().stop)

    async def _leave_session(self) -> ProducerSession[DeliveryHandle] | None:
        """Take the session away; ``None``: another thread waits for it."""
        session = self._session
        if session is None or session.failure is not None or self._callers:
            return None
        if session.transactions is not None and not session.transactions.is_idle:
            return None
        with session.accumulator.lock:
            if session.accumulator.unsettled:
                return None
            session.accumulator.end(ClientClosedError("the producer is reconnecting"))
            # In this order: a caller that finds no session looks for the thread.
            self._thread = None
            self._session = None
        done = session.accumulator.statistics()
        self._before_pause = done if self._before_pause is None else done.after(self._before_pause)
        return session

    async def _close(self) -> None:
        session, self._session = self._session, None
        if session is not None:
            await session.stop()
