"""Decides which transactional batches a leader appends.

==========================================  =======================================================
a transactional batch                       is
==========================================  =======================================================
whose request has no transactional id       rejected: it has no coordinator
whose producer has a transaction open here  appended
that begins a transaction here              appended if the coordinator confirms that the partition
                                            is part of the transaction
                                            (:mod:`~.transaction_verification`)
==========================================  =======================================================

A producer that uses a new epoch for every transaction starts each at sequence 0. If the first batch
that a partition sees has another sequence, an earlier batch was lost in transit and will be resent,
so appending this one would reorder them.
"""

from collections.abc import Sequence
from typing import NamedTuple

from ottla.cluster.api.services import PartitionToAppend, WritingTransaction
from ottla.cluster.coordination.transactions.transaction_verification import (
    TransactionVerifier,
    Verification,
)
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.record.batch import BatchHeader
from ottla.model.errors import (
    InvalidTransactionStateError,
    NotEnoughReplicasError,
    OttlaError,
    OutOfOrderSequenceError,
)
from ottla.model.ids import ProducerEpoch, ProducerId
from ottla.model.replacing import replace
from ottla.model.transactions import ProducerIdentity


class _Writer(NamedTuple):
    """A producer in its transaction."""

    transaction: WritingTransaction
    producer: ProducerIdentity


class TransactionalAppends:
    """Asks before a transaction begins in a partition, and checks every batch of one."""

    def __init__(self, verifier: TransactionVerifier | None) -> None:
        """Ask by ``verifier``; ``None``: no transaction is taken at all."""
        self._verifier = verifier

    def begins(self, part: PartitionToAppend, partition: Partition) -> bool:
        """Whether a coordinator has to be asked before ``part`` can be appended."""
        return self._verifier is not None and _beginning(part, partition) is not None

    async def verified(
        self, parts: Sequence[tuple[PartitionToAppend, Partition | None]]
    ) -> list[tuple[PartitionToAppend, Partition | None]]:
        """Ask for those that begin, at once for each transaction; return all, with the answers.

        Each comes with its partition; ``None``: it cannot be appended here.
        """
        answered = list(parts)
        if self._verifier is None:
            return answered
        beginning: dict[_Writer, dict[int, Partition]] = {}
        for index, (part, partition) in enumerate(parts):
            writer = None if partition is None else _beginning(part, partition)
            if partition is not None and writer is not None:
                beginning.setdefault(writer, {})[index] = partition
        for writer, partitions in beginning.items():
            answers = await self._verifier.verify(
                writer.transaction.transactional_id,
                writer.producer,
                list(partitions.values()),
                adds=writer.transaction.adds_partitions,
            )
            for index, answer in zip(partitions, answers, strict=True):
                part, partition = parts[index]
                if isinstance(answer, OttlaError):
                    answered[index] = replace(part, refusal=answer), partition
                else:
                    answered[index] = replace(part, verification=answer), partition
        return answered

    def check(self, partition: Partition, part: PartitionToAppend, header: BatchHeader) -> None:
        """Return if a batch of ``part`` may be appended now.

        Raises:
            InvalidTransactionStateError: its partition does not take part in the transaction.
            NotEnoughReplicasError: it must be verified again, which a retry does.
            OutOfOrderSequenceError: batches before it are missing.
        """
        producer = f"producer {header.producer_id}"
        if self._verifier is None:
            # Once in the log it would hold back the last stable offset for ever.
            raise InvalidTransactionStateError(
                f"a batch for {part.topic_partition} belongs to a transaction of {producer}, but "
                "this broker does not support transactions; send it outside a transaction"
            )
        if not header.is_transactional:
            return
        if part.transaction is None:
            raise InvalidTransactionStateError(
                f"a batch for {part.topic_partition} belongs to a transaction of {producer}, but "
                "the request has no transactional id"
            )
        if _is_open(partition, header):
            return
        verification = part.verification
        if (
            not isinstance(verification, Verification)
            or verification.producer != _producer_of(header)
            or verification.is_void
        ):
            raise InvalidTransactionStateError(
                f"the transaction of {producer} at epoch {header.producer_epoch} has ended in "
                f"{part.topic_partition}; abort it and begin a new one"
            )
        if not verification.holds_for(partition):
            raise NotEnoughReplicasError(
                f"nothing was appended, because the leader epoch of {part.topic_partition} changed "
                f"while the transaction of {producer} was being verified; retry"
            )
        states = partition.log.producer_states
        is_first = part.transaction.adds_partitions and not states.knows(header.producer_id)
        if is_first and header.base_sequence != 0:
            raise OutOfOrderSequenceError(
                f"the first batch of {producer} for {part.topic_partition} has sequence "
                f"{header.base_sequence}; the earlier batches are missing"
            )


def _beginning(part: PartitionToAppend, partition: Partition) -> _Writer | None:
    """Return who begins a transaction; ``None`` if ``part`` does not."""
    if part.transaction is None or part.refusal is not None or part.verification is not None:
        return None
    header = part.batches[0].header
    if not header.is_transactional or _is_open(partition, header):
        return None
    return _Writer(part.transaction, _producer_of(header))


def _is_open(partition: Partition, header: BatchHeader) -> bool:
    states = partition.log.producer_states
    return states.is_in_transaction(header.producer_id, header.producer_epoch)


def _producer_of(header: BatchHeader) -> ProducerIdentity:
    return ProducerIdentity(ProducerId(header.producer_id), ProducerEpoch(header.producer_epoch))
