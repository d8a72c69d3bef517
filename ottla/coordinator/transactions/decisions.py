"""Decides requests for a transactional id, and returns the new metadata for the log.

A decision that changes nothing returns the existing metadata. One that needs an unused producer id,
and was given none, returns ``None``.
"""

from typing import Final

from ottla.coordinator.transactions.metadata import (
    ENDED_BY_COMMIT,
    EPOCH_OF_PRODUCERS_MAX,
    FIRST_EPOCH,
    NO_EPOCH,
    TransactionMetadata,
)
from ottla.coordinator.transactions.requests import (
    AddPartitions,
    EndTransaction,
    InitProducer,
    ProducerRequest,
)
from ottla.model.errors import (
    ConcurrentTransactionsError,
    InvalidProducerIdMappingError,
    InvalidTransactionStateError,
    PolicyViolationError,
    ProducerFencedError,
    TransactionAbortableError,
)
from ottla.model.ids import ProducerEpoch
from ottla.model.transactions import ProducerIdentity, TransactionState

TRANSACTION_PARTITIONS_MAX: Final = 20_000
"""Partitions in one transaction. All are in one record, which is rewritten when one is added; even
with the longest names it fits in a batch.
"""


def init_producer(
    known: TransactionMetadata | None, request: InitProducer, now_ms: int
) -> TransactionMetadata | None:
    """Return the id with its next producer; or, if a transaction was open, with that aborted."""
    if known is None:
        if request.fresh_id is None:
            return None
        return TransactionMetadata(
            producer=ProducerIdentity(request.fresh_id, FIRST_EPOCH),
            timeout_ms=request.timeout_ms,
            updated_at_ms=now_ms,
        )
    current = request.current
    is_repeated = current is not None and _has_been_given_the_next(known, current)
    if current not in (None, known.identity) and not is_repeated:
        raise _fenced(request.transactional_id, current.epoch if current else NO_EPOCH, known)
    if known.is_prepared:
        raise _still_ending(request.transactional_id)
    if known.state is TransactionState.ONGOING:
        return _abort_left_open(known, request, now_ms)
    return _continued(known, request) if is_repeated else _next_producer(known, request, now_ms)


def _continued(
    known: TransactionMetadata, request: InitProducer | EndTransaction
) -> TransactionMetadata | None:
    """Return the id for a producer whose epoch was raised without its learning the next."""
    if not known.needs_fresh_id:
        return known
    if known.is_prepared:
        raise _still_ending(request.transactional_id)
    return None if request.fresh_id is None else known.with_fresh_id(request.fresh_id)


def _abort_left_open(
    known: TransactionMetadata, request: InitProducer, now_ms: int
) -> TransactionMetadata | None:
    if request.current is None:
        return known.fenced(now_ms=now_ms)
    # Its own producer asks, and goes on.
    if known.has_used_up_epochs and request.fresh_id is None:
        return None
    return known.ended_raising(commit=False, fresh_id=request.fresh_id, now_ms=now_ms)


def _next_producer(
    known: TransactionMetadata, request: InitProducer, now_ms: int
) -> TransactionMetadata | None:
    producer_id, epoch = known.producer
    if not known.has_used_up_epochs:
        producer = ProducerIdentity(producer_id, ProducerEpoch(epoch + 1))
    elif request.fresh_id is not None:
        producer = ProducerIdentity(request.fresh_id, FIRST_EPOCH)
    else:
        return None
    return known.begun_anew(
        producer,
        last_epoch=NO_EPOCH if request.current is None else epoch,
        timeout_ms=request.timeout_ms,
        now_ms=now_ms,
    )


def _has_been_given_the_next(known: TransactionMetadata, current: ProducerIdentity) -> bool:
    """Whether a producer missed its next identity, by a lost response or by a timeout."""
    if current == known.ended_identity:
        return True
    if known.state is TransactionState.ONGOING or current.epoch != known.last_epoch:
        return False
    if current.producer_id == known.producer.producer_id:
        return True
    return current.producer_id == known.previous_id and current.epoch == EPOCH_OF_PRODUCERS_MAX


def add_partitions(
    known: TransactionMetadata | None, request: AddPartitions, now_ms: int
) -> TransactionMetadata:
    """Return the id with the partitions in its transaction."""
    known = check_producer(known, request)
    if known.is_prepared:
        raise _still_ending(request.transactional_id)
    if request.partitions <= known.partitions:
        return known
    if len(request.partitions | known.partitions) > TRANSACTION_PARTITIONS_MAX:
        raise PolicyViolationError(
            f"the transaction of {request.transactional_id!r} has {len(known.partitions)} "
            f"partitions, and the limit is {TRANSACTION_PARTITIONS_MAX}; commit more often"
        )
    return known.with_partitions(request.partitions, now_ms=now_ms)


def end_transaction(
    known: TransactionMetadata | None, request: EndTransaction, now_ms: int
) -> TransactionMetadata | None:
    """Return the id with its transaction decided."""
    if known is not None and _is_repeated(known, request):
        is_committed = known.state in ENDED_BY_COMMIT
        if request.commit and request.raise_epoch and not is_committed:
            raise _aborted_already(request.transactional_id, known)
        if is_committed is not request.commit:
            raise _not_possible(request, f"its state is {known.state.value}")
        return _continued(known, request)
    known = check_producer(known, request)
    if known.is_prepared:
        raise _still_ending(request.transactional_id)
    is_open = known.state is TransactionState.ONGOING
    if not is_open and (request.commit or not request.raise_epoch):
        raise _not_possible(request, "no partition was added to it")
    if not request.raise_epoch:
        return known.ended(commit=request.commit, now_ms=now_ms)
    if known.has_used_up_epochs and request.fresh_id is None:
        return None
    return known.ended_raising(commit=request.commit, fresh_id=request.fresh_id, now_ms=now_ms)


def _is_repeated(known: TransactionMetadata, request: EndTransaction) -> bool:
    """Whether the transaction that is to end has ended already, by a request or by its timeout."""
    if request.raise_epoch:
        return request.producer == known.ended_identity
    return (
        request.producer == known.producer
        and not known.raised_epoch
        and known.state not in (TransactionState.EMPTY, TransactionState.ONGOING)
    )


def check_producer(
    known: TransactionMetadata | None, request: ProducerRequest[object]
) -> TransactionMetadata:
    """Return what is known; raise unless the request comes from the latest producer."""
    producer_id, epoch = request.producer
    if known is None:
        raise InvalidProducerIdMappingError(
            f"transactional id {request.transactional_id!r} is unknown; initialise a producer first"
        )
    if producer_id not in (known.identity.producer_id, known.producer.producer_id):
        raise InvalidProducerIdMappingError(
            f"transactional id {request.transactional_id!r} has producer id "
            f"{known.identity.producer_id}, not {producer_id}"
        )
    if request.producer != known.identity or known.needs_fresh_id:
        raise _fenced(request.transactional_id, epoch, known)
    return known


def _fenced(
    transactional_id: str, epoch: ProducerEpoch, known: TransactionMetadata
) -> ProducerFencedError:
    return ProducerFencedError(
        f"epoch {epoch} of transactional id {transactional_id!r} was fenced by epoch "
        f"{known.identity.epoch}: another producer took over, the transaction was open for longer "
        f"than {known.timeout_ms} ms, or an operator aborted it; close this producer"
    )


def _aborted_already(
    transactional_id: str, known: TransactionMetadata
) -> TransactionAbortableError:
    return TransactionAbortableError(
        f"the transaction of {transactional_id!r} was aborted, by its producer or because it was "
        f"open for longer than {known.timeout_ms} ms; abort it and begin a new one"
    )


def _still_ending(transactional_id: str) -> ConcurrentTransactionsError:
    return ConcurrentTransactionsError(
        f"the previous transaction of {transactional_id!r} is still completing; retry shortly"
    )


def _not_possible(request: EndTransaction, reason: str) -> InvalidTransactionStateError:
    wish = "committed" if request.commit else "aborted"
    return InvalidTransactionStateError(
        f"the transaction of {request.transactional_id!r} cannot be {wish}: {reason}"
    )
