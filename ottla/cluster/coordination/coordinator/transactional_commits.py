"""Transactional offset commits, which are accepted only if the group is part of the transaction.

As with application records, an offset record that arrived after its transaction's marker would stay
pending forever. See :mod:`ottla.cluster.coordination.transactions.transaction_verification`.
"""

from ottla.cluster.coordination.coordinator.log import GroupLog
from ottla.cluster.coordination.transactions.transaction_verification import (
    TransactionVerifier,
    Verification,
)
from ottla.coordinator.requests import CommittingTransaction
from ottla.model.errors import (
    CoordinatorLoadInProgressError,
    InvalidTransactionStateError,
    NotEnoughReplicasError,
    OttlaError,
)


class TransactionalCommits:
    """Asks transactions' coordinators on behalf of a groups' coordinator."""

    def __init__(self, verifier: TransactionVerifier | None) -> None:
        """Ask by ``verifier``; ``None``: no transaction is taken."""
        self._verifier = verifier

    async def verified(
        self, log: GroupLog, transaction: CommittingTransaction
    ) -> Verification | None:
        """Return what :meth:`check` wants to know; ask only if the transaction begins in ``log``.

        Raises:
            InvalidTransactionStateError: this broker takes no transactions.
            CoordinatorLoadInProgressError: the transaction's coordinator could not be asked.
            OttlaError: the group does not take part.
        """
        if self._verifier is None:
            raise InvalidTransactionStateError(
                f"offsets were committed in a transaction of {transaction.transactional_id!r}, but "
                "this broker does not support transactions"
            )
        log.check_ours()
        if _is_open(log, transaction):
            return None
        (answer,) = await self._verifier.verify(
            transaction.transactional_id,
            transaction.producer,
            [log.partition],
            adds=transaction.adds_group,
        )
        if isinstance(answer, NotEnoughReplicasError):
            # Clients try again after either, and expect only this one here.
            raise CoordinatorLoadInProgressError(str(answer))
        if isinstance(answer, OttlaError):
            raise answer
        return answer

    def check(
        self, log: GroupLog, transaction: CommittingTransaction, verification: Verification | None
    ) -> None:
        """Return if offsets may be appended now.

        Raises:
            NotCoordinatorError: another broker leads.
            InvalidProducerEpochError: the producer's successor has written already.
            InvalidTransactionStateError: the transaction has ended.
        """
        log.check_ours()
        producer = transaction.producer
        log.partition.log.producer_states.check_epoch(producer.producer_id, producer.epoch)
        if _is_open(log, transaction):
            return
        if verification is None or not verification.holds_for(log.partition):
            raise InvalidTransactionStateError(
                f"the transaction of {transaction.transactional_id!r} has ended; begin a new one"
            )


def _is_open(log: GroupLog, transaction: CommittingTransaction) -> bool:
    producer = transaction.producer
    states = log.partition.log.producer_states
    return states.is_in_transaction(producer.producer_id, producer.epoch)
