"""The interfaces of the transaction services: producer to coordinator, and coordinator to leader.

The broker that leads a transactional id's partition of ``__transaction_state`` coordinates it. When
a transaction ends, the coordinator has a marker written to each of its partitions. read_committed
consumers wait for that marker, and it makes the transaction's offset commits take effect.

A failed part of a request is a result, as in :mod:`ottla.cluster.api.services`.
"""

from collections.abc import Callable, Collection, Sequence
from typing import NamedTuple, Protocol

from msgspec import Struct

from ottla.cluster.api.lists import Listed
from ottla.coordinator.transactions.requests import AbortOpenTransaction
from ottla.model.errors import OttlaError
from ottla.model.ids import BrokerId, LeaderEpoch, ProducerId, TopicId, TopicPartition
from ottla.model.transactions import ProducerIdentity, TransactionState

Outcome = OttlaError | None
"""``None``: done."""


class TransactionListing(Struct, frozen=True):
    """A transactional id in a list."""

    transactional_id: str
    producer_id: ProducerId
    state: TransactionState


class TransactionDescription(Struct, frozen=True):
    """A transactional id and its transaction, if one is open."""

    transactional_id: str
    producer: ProducerIdentity
    state: TransactionState
    timeout_ms: int
    started_at_ms: int
    """-1: no transaction is open."""
    partitions: Sequence[TopicPartition]


class TransactionsService(Protocol):
    """The transactions whose coordinator is this broker, and who coordinates the others.

    Every method but the first raises :exc:`NotCoordinatorError`,
    :exc:`CoordinatorLoadInProgressError` and :exc:`CoordinatorNotAvailableError` as
    :class:`~ottla.cluster.api.services.GroupsService` does; and for a producer whose epoch is older
    than the latest :exc:`ProducerFencedError` or :exc:`InvalidProducerEpochError`.
    """

    async def coordinator_of(self, transactional_id: str) -> BrokerId:
        """Return the broker that coordinates a transactional id, whether or not that exists."""

    async def init_producer(
        self, transactional_id: str, *, timeout_ms: int, current: ProducerIdentity | None = None
    ) -> ProducerIdentity:
        """Fence earlier producers of the id, end what they left open, and return an identity."""

    async def add_partitions(
        self,
        transactional_id: str,
        producer: ProducerIdentity,
        partitions: Collection[TopicPartition],
        *,
        verify_only: bool = False,
    ) -> list[Outcome]:
        """Let partitions take part in the transaction, opening one; or only ask whether they do."""

    async def add_group(
        self, transactional_id: str, producer: ProducerIdentity, group_id: str
    ) -> Callable[[], bool]:
        """Let the partition of ``__consumer_offsets`` that has the group's offsets take part.

        Returns what tells whether the offsets have yet to reach the group's coordinator.
        """

    async def end(
        self,
        transactional_id: str,
        producer: ProducerIdentity,
        *,
        commit: bool,
        raise_epoch: bool = False,
    ) -> ProducerIdentity:
        """Commit or abort; return once the decision is durable, while markers are still written.

        With ``raise_epoch`` (KIP-890's second version) every transaction has an epoch of its own,
        and the one returned is that of the next.
        """

    async def abort(self, request: AbortOpenTransaction) -> None:
        """Abort the transaction that an id has open, for an operator; its producer is fenced.

        Raises :exc:`TransactionalIdNotFoundError`, and :exc:`InvalidTransactionStateError` if none
        is open, or not the one that the request names.
        """

    async def list_transactions(
        self,
        *,
        states: Collection[str] = (),
        producer_ids: Collection[int] = (),
        longer_than_ms: int = -1,
        pattern: str = "",
        reports_gaps: bool = False,
    ) -> Listed[TransactionListing]:
        """List the transactional ids that this broker coordinates, or some of them.

        ``pattern`` is a regular expression of RE2 for whole ids; raises
        :exc:`InvalidRegularExpressionError`. ``reports_gaps`` is as in ``ListGroups``.
        """

    async def list_commits(self, topics: Collection[str]) -> Listed[ProducerId]:
        """List the producers whose commits in these topics are decided, but may lack markers."""

    async def describe_transaction(self, transactional_id: str) -> TransactionDescription:
        """Describe one; :exc:`TransactionalIdNotFoundError` if there is none."""


class Leadership(NamedTuple):
    """One leader's term in one partition. A topic that is created again has new ones."""

    topic_id: TopicId
    leader_epoch: LeaderEpoch


class TransactionMarker(Struct, frozen=True):
    """The end of a producer's transaction, for partitions that took part."""

    producer: ProducerIdentity
    coordinator_epoch: int
    """Of the coordinator's leadership; an older one is refused."""
    commit: bool
    partitions: Sequence[TopicPartition]
    epoch_is_raised: bool = False
    """Whether the records of the transaction have an older epoch than :attr:`producer`, as in
    KIP-890's second version. Then a late copy of the marker cannot end the next transaction."""
    leaderships: Sequence[Leadership] = ()
    """For each partition, the only leadership in which the marker may be appended. Empty, and not
    checked, in markers from operators."""
    coordinator_partition: int | None = None
    """The partition of ``__transaction_state`` whose leader epoch :attr:`coordinator_epoch` is."""
    decided_at_ms: int | None = None
    """The timestamp of the marker. It is the same in all partitions, so that a restore up to a
    point in time includes a transaction in all of them or in none. ``None``: the leader's time."""


class TransactionMarkersService(Protocol):
    """Ends transactions in the partitions that this broker leads."""

    async def write_markers(self, markers: Sequence[TransactionMarker]) -> list[list[Outcome]]:
        """Append each marker to its partitions; return when all in-sync replicas have them.

        A marker of a partition of ``__consumer_offsets`` also ends the transaction in its groups.
        A marker that is there already does no harm a second time.
        """
