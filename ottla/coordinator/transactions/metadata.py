"""A coordinator's metadata for one transactional id, and its state transitions.

::

            InitProducer         AddPartitions          EndTransaction         markers written
    (none) ────────────► EMPTY ────────────────► ONGOING ─────────────► PREPARE_x ──────► COMPLETE_x
                           ▲                        ▲                                        │  │
                           │                        └──────────── AddPartitions ─────────────┘  │
                           └───────────────────────────────────── InitProducer ─────────────────┘

The record of ``PREPARE_COMMIT`` or ``PREPARE_ABORT`` decides the outcome, which never changes.

Bumping the epoch fences a producer that still uses the previous one. After a takeover, or an abort
by an operator, the markers carry an epoch that no producer is ever given. With transaction protocol
version 2 (KIP-890), ending a transaction always bumps the epoch, and the markers carry the next
transaction's epoch, which fences late requests of the previous one. A timeout ends a transaction
the same way: its producer gets the next epoch when it aborts. Epochs have 16 bits; the last one is
reserved for markers, and a producer that has exhausted the others gets a new producer id.
"""

from typing import Final

from msgspec import Struct

from ottla.model.ids import (
    NO_PRODUCER_ID,
    NO_TIMESTAMP_MS,
    ProducerEpoch,
    ProducerId,
    TopicPartition,
)
from ottla.model.replacing import replace
from ottla.model.transactions import ProducerIdentity, TransactionState

NO_EPOCH: Final = ProducerEpoch(-1)
FIRST_EPOCH: Final = ProducerEpoch(0)
EPOCH_OF_MARKERS_MAX: Final = ProducerEpoch(2**15 - 1)
EPOCH_OF_PRODUCERS_MAX: Final = ProducerEpoch(EPOCH_OF_MARKERS_MAX - 1)

PREPARED: Final = frozenset({TransactionState.PREPARE_COMMIT, TransactionState.PREPARE_ABORT})
ENDED_BY_COMMIT: Final = frozenset(
    {TransactionState.PREPARE_COMMIT, TransactionState.COMPLETE_COMMIT}
)
IDLE: Final = frozenset(
    {
        TransactionState.EMPTY,
        TransactionState.COMPLETE_COMMIT,
        TransactionState.COMPLETE_ABORT,
    }
)


class TransactionMetadata(Struct, frozen=True, kw_only=True):
    """One transactional id."""

    producer: ProducerIdentity
    """Of the latest producer; while markers are written, what they carry."""
    last_epoch: ProducerEpoch = NO_EPOCH
    """What the latest producer had before, if it was the same: how a repeated request is known. It
    is in no record, so that another coordinator does not know it."""
    previous_id: ProducerId = NO_PRODUCER_ID
    """The producer id of the last transaction that ended."""
    next_id: ProducerId = NO_PRODUCER_ID
    """What the producer goes on with, once the markers are written that used up its epochs."""
    timeout_ms: int
    state: TransactionState = TransactionState.EMPTY
    partitions: frozenset[TopicPartition] = frozenset()
    started_at_ms: int = NO_TIMESTAMP_MS
    updated_at_ms: int
    raised_epoch: bool = False
    """Whether the last transaction ended by the second version, for the producer that wrote it."""

    @property
    def identity(self) -> ProducerIdentity:
        """What the latest producer has, or is about to be given."""
        if self.next_id != NO_PRODUCER_ID:
            return ProducerIdentity(self.next_id, FIRST_EPOCH)
        return self.producer

    @property
    def ended_identity(self) -> ProducerIdentity | None:
        """What wrote the last transaction, if its end has raised the epoch."""
        if not self.raised_epoch or self.state is TransactionState.ONGOING:
            return None
        producer_id, epoch = self.producer
        if epoch == FIRST_EPOCH:
            return ProducerIdentity(self.previous_id, EPOCH_OF_PRODUCERS_MAX)
        return ProducerIdentity(producer_id, ProducerEpoch(epoch - 1))

    @property
    def has_used_up_epochs(self) -> bool:
        """Whether the next one would be for markers only."""
        return self.producer.epoch >= EPOCH_OF_PRODUCERS_MAX

    @property
    def needs_fresh_id(self) -> bool:
        """Whether markers took the last epoch, and the producer has no id to continue with yet."""
        return self.identity.epoch > EPOCH_OF_PRODUCERS_MAX

    @property
    def is_prepared(self) -> bool:
        """Whether the outcome is decided and markers are being written."""
        return self.state in PREPARED

    # --- Producers ---

    def begun_anew(
        self, producer: ProducerIdentity, *, last_epoch: ProducerEpoch, timeout_ms: int, now_ms: int
    ) -> TransactionMetadata:
        """Return the same id with a producer that has not written yet."""
        assert self.state in IDLE, self
        previous_id = self.producer.producer_id
        return TransactionMetadata(
            producer=producer,
            last_epoch=last_epoch,
            previous_id=self.previous_id if producer.producer_id == previous_id else previous_id,
            timeout_ms=timeout_ms,
            updated_at_ms=now_ms,
        )

    def with_fresh_id(self, fresh_id: ProducerId) -> TransactionMetadata:
        """Return it with the id that follows the last epoch; see :attr:`needs_fresh_id`."""
        assert self.state in IDLE, self
        return replace(
            self,
            producer=ProducerIdentity(fresh_id, FIRST_EPOCH),
            previous_id=self.producer.producer_id,
        )

    # --- Transactions ---

    def with_partitions(
        self, partitions: frozenset[TopicPartition], *, now_ms: int
    ) -> TransactionMetadata:
        """Return it with partitions that take part, too."""
        assert not self.is_prepared, self
        is_open = self.state is TransactionState.ONGOING
        return replace(
            self,
            state=TransactionState.ONGOING,
            partitions=self.partitions | partitions,
            started_at_ms=self.started_at_ms if is_open else now_ms,
            updated_at_ms=now_ms,
        )

    def ended(self, *, commit: bool, now_ms: int) -> TransactionMetadata:
        """Return it decided; the producer goes on with the same epoch."""
        return _decided(self, commit=commit, now_ms=now_ms, raised_epoch=False)

    def ended_raising(
        self, *, commit: bool, fresh_id: ProducerId | None, now_ms: int
    ) -> TransactionMetadata:
        """Return it decided; the producer goes on with the next epoch, or with ``fresh_id``.

        After the last epoch and without ``fresh_id``, the result :attr:`needs_fresh_id`.
        """
        producer_id, epoch = self.producer
        assert epoch <= EPOCH_OF_PRODUCERS_MAX, self
        raised = replace(
            self,
            producer=ProducerIdentity(producer_id, ProducerEpoch(epoch + 1)),
            last_epoch=epoch,
            next_id=fresh_id
            if self.has_used_up_epochs and fresh_id is not None
            else NO_PRODUCER_ID,
        )
        return _decided(raised, commit=commit, now_ms=now_ms, raised_epoch=True)

    def fenced(self, *, now_ms: int) -> TransactionMetadata:
        """Return it aborted and fenced: its producer cannot go on."""
        producer_id, epoch = self.producer
        raised = replace(
            self,
            producer=ProducerIdentity(
                producer_id, ProducerEpoch(min(epoch + 1, EPOCH_OF_MARKERS_MAX))
            ),
            last_epoch=NO_EPOCH,
        )
        return _decided(raised, commit=False, now_ms=now_ms, raised_epoch=False)

    def completed(self, *, now_ms: int) -> TransactionMetadata:
        """Return it after all markers are written."""
        assert self.is_prepared, self
        is_commit = self.state is TransactionState.PREPARE_COMMIT
        return replace(
            self,
            producer=self.identity,
            previous_id=self.producer.producer_id,
            next_id=NO_PRODUCER_ID,
            state=TransactionState.COMPLETE_COMMIT
            if is_commit
            else TransactionState.COMPLETE_ABORT,
            partitions=frozenset(),
            updated_at_ms=now_ms,
        )


def _decided(
    metadata: TransactionMetadata, *, commit: bool, now_ms: int, raised_epoch: bool
) -> TransactionMetadata:
    assert not metadata.is_prepared, metadata
    is_open = metadata.state is TransactionState.ONGOING
    return replace(
        metadata,
        state=TransactionState.PREPARE_COMMIT if commit else TransactionState.PREPARE_ABORT,
        started_at_ms=metadata.started_at_ms if is_open else now_ms,
        updated_at_ms=now_ms,
        raised_epoch=raised_epoch,
    )
