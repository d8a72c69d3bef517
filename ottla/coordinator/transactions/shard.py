"""The state machine for one partition of ``__transaction_state``: its transactional ids.

It keeps the rules of :mod:`ottla.coordinator.effects`, and is used as a
:class:`~ottla.coordinator.shard.GroupShard` is. It cannot write markers, so the shell
takes the prepared transactions from it, and reports when one is complete::

    prepared = await prepared_after(0)         # waits until there is one, and its record committed
    write_markers(prepared.transactions)
    for each: request(CompleteTransaction(...))
    prepared = await prepared_after(prepared.position)

A new coordinator counts from 0 again and yields what is prepared then, so that every marker is
written at least once, whichever broker fails.

A broker that was isolated or paused may still act as the coordinator after it has been replaced.
Its writes are never committed. But a fatal error for a producer would need no write, so one is
forced: the id's metadata is written again, and the error waits for that commit.

A transaction that is open for longer than its producer allowed is aborted at the next epoch.
Ids that were not used for ``transactional.id.expiration.ms`` are forgotten. Timers are in the
shard's time, and metadata has timestamps (:mod:`ottla.coordinator.stored_time`). A timer that was
derived from a timestamp acts only once the clock confirms it.
"""

from collections.abc import Callable, Collection, Iterator
from itertools import islice, starmap, takewhile
from typing import Any, Final

from ottla.common.config.brokers.transaction_settings import TransactionSettings
from ottla.common.wire.transaction_records import read_transaction_key
from ottla.coordinator.effects import Effects, GroupRecord, Token
from ottla.coordinator.memory import CoordinatorMemory
from ottla.coordinator.stored_time import ClockReading, StoredTime
from ottla.coordinator.timers import Timers
from ottla.coordinator.transactions.decisions import (
    add_partitions,
    check_producer,
    end_transaction,
    init_producer,
)
from ottla.coordinator.transactions.metadata import TransactionMetadata
from ottla.coordinator.transactions.records import (
    read_transaction,
    transaction_record,
    transaction_tombstone,
)
from ottla.coordinator.transactions.requests import (
    AbortOpenTransaction,
    AddPartitions,
    CompleteTransaction,
    DescribeTransaction,
    EndTransaction,
    InitProducer,
    PreparedTransaction,
    PreparedTransactions,
    TransactionRequest,
    VerifyPartitions,
)
from ottla.model.errors import (
    ConcurrentTransactionsError,
    InvalidProducerIdMappingError,
    InvalidRequestError,
    InvalidTransactionStateError,
    InvalidTransactionTimeoutError,
    OttlaError,
    PolicyViolationError,
    ProducerFencedError,
    TransactionAbortableError,
    TransactionalIdNotFoundError,
)
from ottla.model.image import ClusterImage
from ottla.model.limits import GROUP_STRING_BYTES_MAX
from ottla.model.replacing import replace
from ottla.model.transactions import TransactionState

TRANSACTIONAL_IDS_PER_SHARD_MAX: Final = 200_000
"""Transactional ids in one partition of ``__transaction_state``: about 100 MB of memory, and ten
million ids with the usual fifty partitions.
"""

_ID_BYTES: Final = 500
_PARTITION_BYTES: Final = 150
"""The memory of a transactional id without its text, and of a partition in its transaction."""

TRANSACTION_STEPS_PER_TICK_MAX: Final = 500
"""Transactions aborted, or ids expired, before yielding to the event loop: a few milliseconds."""

TRANSACTION_GRACE_MS: Final = 10_000
"""Extra time for a transaction that timed out during a coordinator failover, because its producer
may have been unable to end it.
"""

UNCONFIRMED_RETRY_MS: Final = 5_000
"""How soon an abort or an expiry is reconsidered, if its time or setting is not confirmed."""

_SAID_BY_THE_LOG: Final = (
    InvalidProducerIdMappingError,
    InvalidTransactionStateError,
    ProducerFencedError,
    TransactionalIdNotFoundError,
)
"""Refusals that would be wrong if the log had gone on elsewhere, and that no client repeats."""

_NEEDS_NO_RECORDS: Final = (DescribeTransaction, VerifyPartitions)
"""Answered whether or not the log takes any."""


class TransactionShard:
    """The transactional ids of one partition of ``__transaction_state``."""

    def __init__(
        self,
        settings: TransactionSettings,
        confirmed_expiration_ms: Callable[[], int] = int,
        memory: CoordinatorMemory | None = None,
    ) -> None:
        """Ids are kept for ``confirmed_expiration_ms``, if that is longer than the setting."""
        self._settings = settings
        self._confirmed_expiration_ms = confirmed_expiration_ms
        self._memory = memory or CoordinatorMemory()
        self.memory_bytes = 0
        """The approximate memory of the ids and their transactions, once the log has been read."""
        self._known: dict[str, TransactionMetadata] = {}
        self._timers: Timers[str] = Timers()
        """When each is aborted or forgotten, whichever its state allows."""
        self._time = StoredTime()
        self._open_until_ms: dict[str, int] = {}
        """When each open transaction has timed out, whatever the wall clock shows."""
        self._prepared: dict[str, int] = {}
        """The position of each whose markers are to be written, in order."""
        self._position = 0
        self._resumes_prepared: dict[Token, int] = {}
        self._resumes_ended: dict[Token, str] = {}

    # --- The log ---

    def replay(self, key: bytes, value: bytes | None) -> None:
        """Take note of a record. Raises :exc:`~ottla.common.wire.malformed.MalformedError`."""
        transactional_id = read_transaction_key(key)
        if transactional_id is None:
            return
        if value is None:
            self._known.pop(transactional_id, None)
        else:
            self._known[transactional_id] = read_transaction(value)

    def loaded(self, now_ms: int) -> Effects:
        """Begin to coordinate, now that the log has been read to its end."""
        self._time.loaded(now_ms)
        self.memory_bytes = sum(starmap(_memory_bytes, self._known.items()))
        self._memory.shards.add(self)
        # The clock of the last coordinator may have been ahead of this one.
        self._known |= {
            transactional_id: replace(metadata, started_at_ms=now_ms)
            for transactional_id, metadata in self._known.items()
            if metadata.started_at_ms > now_ms
        }
        for transactional_id, metadata in self._known.items():
            self._set_timer(transactional_id, metadata, now_ms)
            if metadata.state is TransactionState.ONGOING:
                grace_ms = min(metadata.timeout_ms, TRANSACTION_GRACE_MS)
                ends_ms = metadata.started_at_ms + metadata.timeout_ms
                self._timers.set(transactional_id, max(ends_ms, now_ms + grace_ms))
            elif metadata.is_prepared:
                self._await_markers(transactional_id)
        return Effects()

    def live_records(self) -> Iterator[GroupRecord]:
        """Yield all records that the log must have; requests may come in between."""
        for transactional_id in list(self._known):
            metadata = self._known.get(transactional_id)
            if metadata is not None:
                yield transaction_record(transactional_id, metadata)

    # --- What happens ---

    def image_changed(self, image: ClusterImage, now_ms: int) -> Effects:
        """Nothing follows from topics that came or went."""
        del image, now_ms
        return Effects()

    def request(self, token: Token, request: TransactionRequest[Any], now_ms: int) -> Effects:
        """Serve a request; it is answered in these effects."""
        effects = Effects()
        try:
            _check_id(request.transactional_id)
            effects.answer(token, self._serve(request, now_ms, effects))
        except OttlaError as error:
            if isinstance(error, _SAID_BY_THE_LOG) and not isinstance(request, _NEEDS_NO_RECORDS):
                effects.records.append(self._record_again(request.transactional_id))
            effects.answer(token, error)
        return self._with_prepared(effects)

    def prepared_after(self, token: Token, position: int) -> Effects:
        """Ask for the transactions that were prepared after a position, once there are any.

        The answer is :class:`PreparedTransactions`.
        """
        self._resumes_prepared[token] = position
        return self._with_prepared(Effects())

    def ended(self, token: Token, transactional_id: str) -> Effects:
        """Ask for an answer once an id has no transaction that is prepared."""
        self._resumes_ended[token] = transactional_id
        return self._with_prepared(Effects())

    def cancel(self, token: Token) -> None:
        """End the wait for an answer."""
        self._resumes_prepared.pop(token, None)
        self._resumes_ended.pop(token, None)

    def clock_read(self, reading: ClockReading, now_ms: int) -> None:
        """Take note of the wall clock. What follows comes with the next tick."""
        self._time.follow(reading, now_ms, self._known.keys)

    def deadline_ms(self) -> int | None:
        """Return when :meth:`tick` has something to do; ``None``: not before something happens."""
        return 0 if self._time.is_correcting else self._timers.deadline_ms()

    def tick(self, now_ms: int) -> Effects:
        """Abort what is open for too long, and forget what is not used."""
        effects = Effects()
        if self._time.is_correcting:
            self._correct_timestamps(effects)
            return effects
        for _ in range(TRANSACTION_STEPS_PER_TICK_MAX):
            transactional_id = self._timers.pop_due(now_ms)
            if transactional_id is None:
                break
            metadata = self._known[transactional_id]
            if metadata.state is TransactionState.ONGOING:
                self._abort_if_timed_out(transactional_id, metadata, now_ms, effects)
            else:
                self._forget_if_expired(transactional_id, metadata, now_ms, effects)
        return self._with_prepared(effects)

    def resign(self, error: OttlaError) -> Effects:
        """Coordinate no more: waiting requests fail."""
        self._memory.shards.discard(self)
        effects = Effects()
        for token in (*self._resumes_prepared, *self._resumes_ended):
            effects.answer(token, error, after_commit=False)
        self._resumes_prepared.clear()
        self._resumes_ended.clear()
        return effects

    # --- What is asked without waiting ---

    def timestamp_ms(self, now_ms: int) -> int:
        """Return the timestamp that a decision would get now."""
        return self._time.timestamp_ms(now_ms)

    def transactions(
        self, *, states: Collection[str], producer_ids: Collection[int], began_before_ms: int | None
    ) -> Iterator[tuple[str, TransactionMetadata]]:
        """Yield the ids in some states, or all; ask nothing in between.

        With ``began_before_ms`` only those with a transaction that is older and has not ended.
        """
        for transactional_id, metadata in self._known.items():
            is_open = metadata.state is TransactionState.ONGOING or metadata.is_prepared
            if (
                (not states or metadata.state.value in states)
                and (not producer_ids or metadata.producer.producer_id in producer_ids)
                and (
                    began_before_ms is None
                    or (is_open and metadata.started_at_ms < began_before_ms)
                )
            ):
                yield transactional_id, metadata

    # --- Inside ---

    def _abort_if_timed_out(
        self, transactional_id: str, metadata: TransactionMetadata, now_ms: int, effects: Effects
    ) -> None:
        until_ms = self._open_until_ms[transactional_id]
        open_ms = self._time.confirmed_ms(now_ms) - metadata.started_at_ms
        if now_ms < until_ms and open_ms < metadata.timeout_ms:
            self._timers.set(transactional_id, min(until_ms, now_ms + UNCONFIRMED_RETRY_MS))
            return
        timestamp_ms = self._time.timestamp_ms(now_ms)
        aborted = metadata.ended_raising(commit=False, fresh_id=None, now_ms=timestamp_ms)
        self._change(transactional_id, aborted, now_ms, effects)

    def _forget_if_expired(
        self, transactional_id: str, metadata: TransactionMetadata, now_ms: int, effects: Effects
    ) -> None:
        assert not metadata.is_prepared, metadata
        used_ms = self._time.plausible_ms(metadata.updated_at_ms, now_ms)
        expiration_ms = max(self._settings.id_expiration_ms, self._confirmed_expiration_ms())
        if self._time.expiry_ms(now_ms) - used_ms < expiration_ms:
            at_ms = max(self._expires_ms(metadata, now_ms), now_ms + UNCONFIRMED_RETRY_MS)
            self._timers.set(transactional_id, at_ms)
            return
        self.memory_bytes -= _memory_bytes(transactional_id, self._known.pop(transactional_id))
        effects.records.append(transaction_tombstone(transactional_id))

    def _expires_ms(self, metadata: TransactionMetadata, now_ms: int) -> int:
        """Return when an idle id expires, by this broker's own clock and setting."""
        used_ms = self._time.plausible_ms(metadata.updated_at_ms, now_ms)
        idle_ms = self._time.timestamp_ms(now_ms) - used_ms
        return now_ms - idle_ms + self._settings.id_expiration_ms

    def _correct_timestamps(self, effects: Effects) -> None:
        corrections = islice(self._time.corrections(), TRANSACTION_STEPS_PER_TICK_MAX)
        for transactional_id, correction in corrections:
            known = self._known[transactional_id]
            if known.is_prepared:  # All markers of a transaction have the same timestamp.
                continue
            corrected = replace(
                known,
                started_at_ms=correction.of(known.started_at_ms),
                updated_at_ms=correction.of(known.updated_at_ms),
            )
            if corrected != known:
                self._known[transactional_id] = corrected
                effects.records.append(transaction_record(transactional_id, corrected))

    def _record_again(self, transactional_id: str) -> GroupRecord:
        known = self._known.get(transactional_id)
        if known is None:
            return transaction_tombstone(transactional_id)
        return transaction_record(transactional_id, known)

    def _serve(self, request: TransactionRequest[Any], now_ms: int, effects: Effects) -> object:
        known = self._known.get(request.transactional_id)
        timestamp_ms = self._time.timestamp_ms(now_ms)
        match request:
            case InitProducer():
                return self._init_producer(known, request, now_ms, effects)
            case EndTransaction():
                ended = end_transaction(known, request, timestamp_ms)
                self._change(request.transactional_id, ended, now_ms, effects)
                return None if ended is None else ended.identity
            case AddPartitions():
                added = add_partitions(known, request, timestamp_ms)
                self._change(request.transactional_id, added, now_ms, effects)
            case CompleteTransaction():
                if known is not None and known.is_prepared and known.producer == request.producer:
                    completed = known.completed(now_ms=timestamp_ms)
                    self._change(request.transactional_id, completed, now_ms, effects)
            case AbortOpenTransaction():
                aborted = _aborted(_described(known, request), request, timestamp_ms)
                self._change(request.transactional_id, aborted, now_ms, effects)
            case VerifyPartitions():
                return _verify(known, request)
            case DescribeTransaction():
                return _described(known, request)
            case _:
                raise AssertionError(request)
        return None

    def _init_producer(
        self,
        known: TransactionMetadata | None,
        request: InitProducer,
        now_ms: int,
        effects: Effects,
    ) -> object:
        self._check_timeout(request.timeout_ms)
        if known is None and len(self._known) >= TRANSACTIONAL_IDS_PER_SHARD_MAX:
            raise PolicyViolationError(
                f"the limit of {len(self._known)} transactional ids is reached; reuse the same id "
                "when a producer restarts"
            )
        if known is None and self._memory.free_bytes(for_newcomer=True) <= 0:
            raise PolicyViolationError(
                f"transactional id {request.transactional_id!r} cannot be created: "
                f"{self._memory.shortage()}"
            )
        begun = init_producer(known, request, self._time.timestamp_ms(now_ms))
        self._change(request.transactional_id, begun, now_ms, effects)
        if begun is None:
            return None
        if begun.is_prepared:
            return ConcurrentTransactionsError(
                f"a transaction of {request.transactional_id!r} was left open and is being "
                "aborted; retry shortly"
            )
        return begun.identity

    def _check_timeout(self, timeout_ms: int) -> None:
        if not 0 < timeout_ms <= self._settings.timeout_max_ms:
            raise InvalidTransactionTimeoutError(
                f"transaction.timeout.ms cannot be {timeout_ms}: it must be from 1 to "
                f"{self._settings.timeout_max_ms} (transaction.max.timeout.ms)"
            )

    def _change(
        self,
        transactional_id: str,
        metadata: TransactionMetadata | None,
        now_ms: int,
        effects: Effects,
    ) -> None:
        """Apply a decision, if there is one, and write it to the log."""
        before = self._known.get(transactional_id)
        if metadata is None or metadata is before:
            return
        if metadata.is_prepared and not metadata.partitions:
            metadata = metadata.completed(now_ms=self._time.timestamp_ms(now_ms))
        self._known[transactional_id] = metadata
        self.memory_bytes += _memory_bytes(transactional_id, metadata)
        self.memory_bytes -= _memory_bytes(transactional_id, before)
        effects.records.append(transaction_record(transactional_id, metadata))
        self._set_timer(transactional_id, metadata, now_ms)
        if metadata.is_prepared:
            self._await_markers(transactional_id)
        else:
            self._prepared.pop(transactional_id, None)

    def _set_timer(self, transactional_id: str, metadata: TransactionMetadata, now_ms: int) -> None:
        if metadata.state is TransactionState.ONGOING:
            if transactional_id not in self._open_until_ms:
                until_ms = self._open_until_ms[transactional_id] = now_ms + metadata.timeout_ms
                self._timers.set(transactional_id, until_ms)
            return
        self._open_until_ms.pop(transactional_id, None)
        if metadata.is_prepared:
            self._timers.cancel(transactional_id)
        else:
            self._timers.set(transactional_id, self._expires_ms(metadata, now_ms))

    def _await_markers(self, transactional_id: str) -> None:
        self._position += 1
        self._prepared[transactional_id] = self._position

    def _with_prepared(self, effects: Effects) -> Effects:
        """Answer those who ask for prepared transactions, or for their end."""
        for token, after in list(self._resumes_prepared.items()):
            # They are in the order of their positions.
            later = takewhile(lambda one: one[1] > after, reversed(self._prepared.items()))  # noqa: B023
            found = [_prepared(one, self._known[one]) for one, _ in later]
            if found:
                del self._resumes_prepared[token]
                prepared = PreparedTransactions(transactions=found[::-1], position=self._position)
                effects.answer(token, prepared)
        for token, transactional_id in list(self._resumes_ended.items()):
            known = self._known.get(transactional_id)
            if known is None or not known.is_prepared:
                del self._resumes_ended[token]
                # What is asked for next gets a record behind that of the end.
                effects.answer(token, None, after_commit=False)
        return effects


def _check_id(transactional_id: str) -> None:
    if not transactional_id:
        raise InvalidRequestError("the transactional id is empty; specify one, or omit it")
    if len(transactional_id.encode(errors="surrogatepass")) > GROUP_STRING_BYTES_MAX:
        raise InvalidRequestError(
            f"a transactional id can have at most {GROUP_STRING_BYTES_MAX} bytes; use a shorter one"
        )


def _aborted(
    known: TransactionMetadata, request: AbortOpenTransaction, now_ms: int
) -> TransactionMetadata:
    if known.state is TransactionState.PREPARE_ABORT:
        return known
    if known.state is not TransactionState.ONGOING:
        raise InvalidTransactionStateError(
            f"{request.transactional_id!r} has no transaction to abort: its state is "
            f"{known.state.value}"
        )
    if request.only not in (None, (known.producer, known.started_at_ms)):
        raise InvalidTransactionStateError(
            f"that transaction of {request.transactional_id!r} has ended, and another one is open; "
            "nothing was aborted"
        )
    return known.fenced(now_ms=now_ms)


def _memory_bytes(transactional_id: str, metadata: TransactionMetadata | None) -> int:
    if metadata is None:
        return 0
    return _ID_BYTES + len(transactional_id) + _PARTITION_BYTES * len(metadata.partitions)


def _described(
    known: TransactionMetadata | None, request: TransactionRequest[Any]
) -> TransactionMetadata:
    if known is None:
        raise TransactionalIdNotFoundError(
            f"transactional id {request.transactional_id!r} is unknown: no producer has used it, "
            "or it has expired"
        )
    return known


def _verify(
    known: TransactionMetadata | None, request: VerifyPartitions
) -> list[OttlaError | None]:
    known = check_producer(known, request)
    if known.is_prepared:
        raise ConcurrentTransactionsError(
            f"the previous transaction of {request.transactional_id!r} is still completing"
        )
    return [
        None
        if one in known.partitions
        else TransactionAbortableError(
            f"{one} is not part of the transaction of {request.transactional_id!r}; abort it and "
            "begin a new one"
        )
        for one in request.partitions
    ]


def _prepared(transactional_id: str, metadata: TransactionMetadata) -> PreparedTransaction:
    return PreparedTransaction(
        transactional_id=transactional_id,
        producer=metadata.producer,
        commit=metadata.state is TransactionState.PREPARE_COMMIT,
        partitions=metadata.partitions,
        epoch_is_raised=metadata.raised_epoch,
        decided_at_ms=metadata.updated_at_ms,
    )
