"""The transactions of one producer, one after another.

::

              begin                    commit: all records acknowledged
    READY ────────────► OPEN ──────────────────────────────────────────► COMMITTING ──┐
      ▲                  │ abort                                                      │
      │                  └──────────► ABORTING ──┐                                    │
      └──────────────────────────────────────────┴──── the coordinator has decided ───┘

While no coordinator responds, the state stays ``COMMITTING``: the transaction may be committed, and
the only option is to retry. An abort without a response is retried before the next transaction
begins.

The coordinator returns the producer id and epoch for the next transaction; each transaction has its
own epoch (KIP-890). That epoch fences any batches of an aborted transaction that are still in
flight.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping
from enum import Enum, auto
from typing import Any, Final

from ottla.client.coordinators import GroupCoordinator, TransactionCoordinator
from ottla.client.errors import TransactionAbortedError
from ottla.client.group_offsets import (
    Committer,
    ConsumerGroupMetadata,
    MetadataWithEpochs,
    OffsetAndMetadata,
    commit_offsets,
    offsets_to_commit,
)
from ottla.client.producer.accumulator import Accumulator, cannot_be_committed
from ottla.client.producer.ledger import left_open
from ottla.client.producer.sender import Sender
from ottla.client.settings import ProducerSettings
from ottla.model.errors import (
    InvalidProducerEpochError,
    InvalidProducerIdMappingError,
    InvalidRequestError,
    InvalidTransactionStateError,
    OttlaError,
    ProducerFencedError,
    RequestTimedOutError,
    TransactionAbortableError,
)
from ottla.model.ids import ProducerEpoch, ProducerId, TopicPartition
from ottla.model.transactions import ProducerIdentity
from ottla.v1 import groups_pb2, transactions_pb2

_log = logging.getLogger(__name__)

TRANSACTION_LEFT_OPEN: Final = "transaction_left_open"
"""Log event, with the transactional id and the reason: no coordinator took the abort. It is aborted
after ``transaction_timeout_ms``, or when the next transaction begins."""

ABORT_AT_STOP_MS: Final = 5_000
"""For the abort of a transaction that is open when the producer is stopped: its time-out, or the
next producer with the same id, does the same."""


class _State(Enum):
    READY = auto()
    OPEN = auto()
    COMMITTING = auto()
    ABORTING = auto()


class TransactionManager:
    """See above. Belongs to the event loop.

    Args:
        coordinator: of the transactional id.
        group_coordinator: makes the one of a group.
        accumulator: has the records.
        settings: of the producer.
        sender: ends with the producer.
        flush: returns when all records are settled.
    """

    def __init__(
        self,
        coordinator: TransactionCoordinator,
        *,
        group_coordinator: Callable[[str], GroupCoordinator],
        accumulator: Accumulator[Any],
        settings: ProducerSettings,
        sender: Sender,
        flush: Callable[[], Awaitable[None]],
    ) -> None:
        self._coordinator = coordinator
        self._group_coordinator = group_coordinator
        self._accumulator = accumulator
        self._settings = settings
        self._sender = sender
        self._flush = flush
        self._state = _State.READY
        self._group: GroupCoordinator | None = None
        self._serial_before = -1
        """Of the last batch before the transaction."""
        self._has_offsets = False
        self._turn = asyncio.Lock()

    @property
    def is_idle(self) -> bool:
        """Whether no transaction is open or being ended."""
        return self._state is _State.READY

    async def start(self) -> None:
        """Fence earlier producers with the same id, which ends what they left open."""
        self._go_on_as(await self._init_producer(current=None))

    async def begin(self) -> None:
        """Begin a transaction; see :meth:`ottla.client.Producer.begin_transaction`."""
        async with self._turn:
            if self._state is _State.ABORTING:
                await self._end(commit=False)
            if self._state is not _State.READY:
                raise InvalidTransactionStateError(
                    "a transaction is open; commit or abort it before beginning another"
                    if self._state is _State.OPEN
                    else "the outcome of the last commit is unknown; call commit_transaction() "
                    "again"
                )
            with self._accumulator.lock:
                self._serial_before = self._accumulator.last_serial
                self._accumulator.begin_transaction()
            self._has_offsets = False
            self._state = _State.OPEN

    async def commit(self) -> None:
        """Commit; see :meth:`ottla.client.Producer.commit_transaction`."""
        async with self._turn:
            self._check_open(_State.COMMITTING)
            if self._state is _State.OPEN:
                with self._accumulator.lock:
                    if self._accumulator.transaction_error is None:
                        self._accumulator.refuse(
                            InvalidTransactionStateError("the transaction is being committed")
                        )
                await self._flush()
                self._accumulator.ledger.end_transaction()
                self._raise_failure()
                self._state = _State.COMMITTING
            await self._end(commit=True)

    async def abort(self) -> None:
        """Abort; see :meth:`ottla.client.Producer.abort_transaction`."""
        async with self._turn:
            self._check_open(_State.ABORTING)
            await self._abort()

    async def leave(self) -> None:
        """Abort if that can be; what the coordinator does not answer is left to be asked again.

        Raises :exc:`ProducerFencedError`.
        """
        try:
            await self._leave(is_stopping=False)
        finally:
            self._accumulator.ledger.end_transaction()

    async def stop(self) -> None:
        """Like :meth:`leave`, but the application has not asked for it, so its records fail."""
        await self._leave(is_stopping=True)

    async def _leave(self, *, is_stopping: bool) -> None:
        async with self._turn:
            if self._state not in (_State.OPEN, _State.ABORTING) or self._sender.failure:
                return
            try:
                await self._abort(is_stopping=is_stopping)
            except ProducerFencedError:
                raise
            except OttlaError as error:
                _log.warning(
                    TRANSACTION_LEFT_OPEN,
                    extra={
                        "transactional_id": self._coordinator.transactional_id,
                        "reason": str(error),
                    },
                )

    async def send_offsets(
        self,
        offsets: Mapping[TopicPartition, int | OffsetAndMetadata],
        group: str | ConsumerGroupMetadata,
    ) -> None:
        """Commit for a group; see :meth:`ottla.client.Producer.send_offsets_to_transaction`."""
        epochs = group.epochs if isinstance(group, MetadataWithEpochs) else {}
        given = offsets_to_commit(offsets, epochs)
        consumer = ConsumerGroupMetadata(group) if isinstance(group, str) else group
        if not isinstance(consumer, ConsumerGroupMetadata) or not consumer.group_id:
            raise InvalidRequestError(
                f"{group!r} is not a group; pass a group id or consumer.group_metadata()"
            )
        async with self._turn:
            self._check_open(_State.OPEN)
            self._raise_failure()
            if not given:
                return
            if self._group is None or self._group.group_id != consumer.group_id:
                self._group = self._group_coordinator(consumer.group_id)
            self._has_offsets = True
            try:
                await commit_offsets(
                    self._group,
                    given,
                    Committer(consumer.member_id, consumer.member_epoch),
                    topic_ids=group.topic_ids if isinstance(group, MetadataWithEpochs) else {},
                    transaction=groups_pb2.CommitOffsetsRequest.Transaction(
                        transactional_id=self._coordinator.transactional_id,
                        producer_id=self._accumulator.identity.producer_id,
                        producer_epoch=self._accumulator.identity.epoch,
                    ),
                )
            except OttlaError as error:
                self._failed(error)
                self._raise_failure()
            except BaseException:
                # They may or may not be part of it, so that it cannot be committed.
                self._failed(RequestTimedOutError("committing offsets was interrupted"))
                raise

    # --- Inside -------------------------------------------------------------------------

    def _check_open(self, other: _State) -> None:
        """Raise unless the state is ``OPEN``, or ``other``."""
        if self._state in (_State.OPEN, other):
            return
        raise InvalidTransactionStateError(
            {
                _State.READY: "no transaction is open; begin one first",
                _State.COMMITTING: "the transaction may be committed already; call "
                "commit_transaction() again to find out",
                _State.ABORTING: "the transaction is being aborted; call abort_transaction() "
                "again, or begin a new one",
            }[self._state]
        )

    def _failed(self, error: OttlaError) -> None:
        with self._accumulator.lock:
            self._accumulator.fail_transaction(error)

    def _raise_failure(self) -> None:
        """Raise why the transaction can only be aborted, if it can."""
        error = self._accumulator.transaction_error
        if isinstance(error, ProducerFencedError):
            self._sender.fail(error)
        if error is not None or self._sender.failure is not None:
            self._accumulator.ledger.end_transaction()
        if self._sender.failure is not None:
            raise self._sender.failure.with_traceback(None)
        if error is not None:
            raise cannot_be_committed(error)

    async def _abort(self, *, is_stopping: bool = False) -> None:
        self._state = _State.ABORTING
        with self._accumulator.lock:
            aborted = TransactionAbortedError(
                "the transaction was aborted before this record was sent"
            )
            self._accumulator.refuse(_outside())
            self._accumulator.abandon_transaction(left_open() if is_stopping else aborted)
        if not is_stopping:
            self._accumulator.ledger.end_transaction()
        await self._end(commit=False, timeout_ms=ABORT_AT_STOP_MS if is_stopping else None)

    async def _end(self, *, commit: bool, timeout_ms: int | None = None) -> None:
        """Have the coordinator decide, and go on with what it returns."""
        if self._accumulator.last_serial == self._serial_before and not self._has_offsets:
            self._go_on_as(self._accumulator.identity)  # no broker knows of it
            return
        identity = self._accumulator.identity
        request = transactions_pb2.EndTransactionRequest(
            transactional_id=self._coordinator.transactional_id,
            producer=_message(identity),
            commit=commit,
        )
        try:
            answer = await self._coordinator.call(
                lambda broker: broker.transactions.End,
                request,
                timeout_ms=self._settings.max_block_ms if timeout_ms is None else timeout_ms,
            )
        except (ProducerFencedError, InvalidProducerEpochError) as error:
            raise self._fenced(error) from error
        except (
            InvalidTransactionStateError,
            InvalidProducerIdMappingError,
            TransactionAbortableError,
        ) as error:
            if commit:
                self._state = _State.OPEN
                self._failed(error)
                self._raise_failure()
            self._go_on_as(await self._init_producer(current=identity))
        except OttlaError as error:
            if not error.retriable:
                raise
            raise self._undecided(error, commit=commit) from error
        else:
            self._go_on_as(_identity(answer))

    async def _init_producer(self, *, current: ProducerIdentity | None) -> ProducerIdentity:
        request = transactions_pb2.InitTransactionalProducerRequest(
            transactional_id=self._coordinator.transactional_id,
            timeout_ms=self._settings.transaction_timeout_ms,
            current=None if current is None else _message(current),
        )
        try:
            answer = await self._coordinator.call(
                lambda broker: broker.transactions.InitProducer,
                request,
                timeout_ms=self._settings.max_block_ms,
            )
        except (ProducerFencedError, InvalidProducerEpochError) as error:
            raise self._fenced(error) from error
        return _identity(answer)

    def _go_on_as(self, identity: ProducerIdentity) -> None:
        with self._accumulator.lock:
            self._accumulator.refuse(_outside())
            self._accumulator.change_identity(identity)
        self._state = _State.READY

    def _fenced(self, error: OttlaError) -> ProducerFencedError:
        """End the producer: another one has its id, or the coordinator took it for dead."""
        fenced = ProducerFencedError(str(error))
        self._sender.fail(fenced)
        return fenced

    def _undecided(self, error: OttlaError, *, commit: bool) -> RequestTimedOutError:
        name = self._coordinator.transactional_id
        if commit:
            return RequestTimedOutError(
                f"the coordinator of {name!r} has not confirmed whether the transaction is "
                f"committed; call commit_transaction() again to find out ({error})"
            )
        return RequestTimedOutError(
            f"the coordinator of {name!r} has not confirmed the abort; the transaction is aborted "
            f"when the next one begins, or after transaction_timeout_ms ({error})"
        )


def _outside() -> InvalidTransactionStateError:
    return InvalidTransactionStateError(
        "a producer with a transactional_id sends in transactions only; use 'async with "
        "producer.transaction():' (without asyncio: 'with'), or call begin_transaction() first"
    )


def _message(identity: ProducerIdentity) -> transactions_pb2.TransactionalProducer:
    return transactions_pb2.TransactionalProducer(
        producer_id=identity.producer_id, producer_epoch=identity.epoch
    )


def _identity(answer: transactions_pb2.TransactionalProducer) -> ProducerIdentity:
    return ProducerIdentity(ProducerId(answer.producer_id), ProducerEpoch(answer.producer_epoch))
