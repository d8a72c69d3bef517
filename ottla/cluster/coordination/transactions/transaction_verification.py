"""Verifies that a partition is part of a transaction before it accepts that transaction's records.

When a transaction ends, its coordinator has a marker written to its partitions. A record in another
partition, or after the marker, would block read_committed consumers forever, because its
transaction would never end. So before appending a transaction's first record, the leader asks the
coordinator whether the partition is part of it (KIP-890). With newer produce requests, it asks the
coordinator to add the partition.

The coordinator may have a marker written between its response and the append. The verification is
then void, and the record is rejected::

    leader ──── is web-0 included? ──────► coordinator
           ◄─── yes ──────────────────────
           ◄─── marker for web-0 ─────────      the producer aborted, or timed out
    the record is rejected

Once its first record is in the log, the log itself says that the transaction is open, and the
coordinator is not asked.
"""

from collections.abc import Collection, Sequence
from typing import Final, Protocol
from weakref import WeakValueDictionary

from ottla.cluster.api.transactions import Outcome
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.model.errors import (
    InvalidProducerEpochError,
    NotEnoughReplicasError,
    OttlaError,
    ProducerFencedError,
)
from ottla.model.ids import LeaderEpoch, TopicPartition
from ottla.model.transactions import ProducerIdentity


class TransactionCoordinators(Protocol):
    """The coordinators of all transactional ids, wherever they are."""

    async def add_partitions(
        self,
        transactional_id: str,
        producer: ProducerIdentity,
        partitions: Collection[TopicPartition],
        *,
        verify_only: bool = False,
    ) -> list[Outcome]:
        """See :class:`~ottla.cluster.api.transactions.TransactionsService`."""


class Verification:
    """That a partition takes part in a producer's transaction, as long as no marker comes."""

    __slots__ = ("__weakref__", "_leader_epoch", "is_void", "producer")

    def __init__(self, producer: ProducerIdentity, leader_epoch: LeaderEpoch) -> None:
        self.producer: Final = producer
        self.is_void = False
        self._leader_epoch: Final = leader_epoch

    def holds_for(self, partition: Partition) -> bool:
        """Whether no marker can have been written since; another leader might have taken one."""
        return not self.is_void and partition.leader.leader_epoch == self._leader_epoch


class TransactionVerifier:
    """Asks coordinators, and forgets their answers when a marker comes."""

    def __init__(self, coordinators: TransactionCoordinators) -> None:
        self._coordinators = coordinators
        self._valid: WeakValueDictionary[tuple[TopicPartition, ProducerIdentity], Verification] = (
            WeakValueDictionary()
        )

    def marker_comes(self, topic_partition: TopicPartition, producer: ProducerIdentity) -> None:
        """Take back what was verified: the transaction is over, or will be in a moment.

        Of older epochs the log takes nothing once it has the marker.
        """
        verification = self._valid.pop((topic_partition, producer), None)
        if verification is not None:
            verification.is_void = True

    async def verify(
        self,
        transactional_id: str,
        producer: ProducerIdentity,
        partitions: Sequence[Partition],
        *,
        adds: bool,
    ) -> list[Verification | OttlaError]:
        """Ask whether partitions take part, or with ``adds`` let them; answer for each.

        An error is one that a producer understands: ``NOT_ENOUGH_REPLICAS`` to try again.
        """
        verifications = [self._begin(partition, producer) for partition in partitions]
        named = [partition.topic_partition for partition in partitions]
        try:
            outcomes = await self._coordinators.add_partitions(
                transactional_id, producer, named, verify_only=not adds
            )
        except OttlaError as error:
            outcomes = [error] * len(named)
        return [
            verification if outcome is None else _as_producers_know(outcome)
            for verification, outcome in zip(verifications, outcomes, strict=True)
        ]

    def _begin(self, partition: Partition, producer: ProducerIdentity) -> Verification:
        key = partition.topic_partition, producer
        verification = self._valid.get(key)
        if verification is None or not verification.holds_for(partition):
            verification = Verification(producer, partition.leader.leader_epoch)
            self._valid[key] = verification
        return verification


def _as_producers_know(error: OttlaError) -> OttlaError:
    """Convert a coordinator's error for a producer, which did not ask the coordinator."""
    if isinstance(error, ProducerFencedError):
        # Of Kafka's two errors for this, the one after which a transaction can be aborted.
        return InvalidProducerEpochError(str(error))
    if error.retriable:
        # That the coordinator is elsewhere, or busy, is nothing that a producer could act upon.
        return NotEnoughReplicasError(
            "nothing was appended, because the transaction could not be verified with its "
            f"coordinator; retry: {error}"
        )
    return error
