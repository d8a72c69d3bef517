"""The transaction coordinator's requests and responses.

Each request names its transactional id, and its type determines the response's. A request that is
rejected as a whole results in an :exc:`~ottla.model.errors.OttlaError`. Two requests may need an
unused producer id, which the state machine cannot obtain: they then return ``None``, change
nothing, and are sent again with one.
"""

from collections.abc import Sequence

from msgspec import Struct

from ottla.coordinator.transactions.metadata import TransactionMetadata
from ottla.model.errors import OttlaError
from ottla.model.ids import ProducerId, TopicPartition
from ottla.model.transactions import ProducerIdentity


class TransactionRequest[Answer](Struct, frozen=True, kw_only=True):
    """A request about one transactional id, by what it is answered with."""

    transactional_id: str


class InitProducer(TransactionRequest[ProducerIdentity | None], frozen=True, kw_only=True):
    """Fence earlier producers and begin with another identity.

    Errors: ``INVALID_TRANSACTION_TIMEOUT``, ``PRODUCER_FENCED``, and ``CONCURRENT_TRANSACTIONS``
    until a transaction that was left open has been aborted.
    """

    timeout_ms: int
    current: ProducerIdentity | None = None
    """What the producer has; it goes on with it, in another epoch."""
    fresh_id: ProducerId | None = None


class ProducerRequest[Answer](TransactionRequest[Answer], frozen=True, kw_only=True):
    """A request of the id's producer.

    Errors: ``INVALID_PRODUCER_ID_MAPPING``, ``PRODUCER_FENCED``, and ``CONCURRENT_TRANSACTIONS``
    while the markers of the last transaction are written.
    """

    producer: ProducerIdentity


class AddPartitions(ProducerRequest[None], frozen=True, kw_only=True):
    """Let partitions take part, which begins a transaction if none is open."""

    partitions: frozenset[TopicPartition]


class VerifyPartitions(ProducerRequest[Sequence[OttlaError | None]], frozen=True, kw_only=True):
    """Ask of each partition whether it takes part; ``TRANSACTION_ABORTABLE``: it does not."""

    partitions: Sequence[TopicPartition]


class EndTransaction(ProducerRequest[ProducerIdentity | None], frozen=True, kw_only=True):
    """Commit or abort, and return what the producer goes on with.

    Errors: ``INVALID_TXN_STATE``, if nothing is open or the outcome was another.
    """

    commit: bool
    raise_epoch: bool = False
    """The second version of transactions (KIP-890)."""
    fresh_id: ProducerId | None = None


class CompleteTransaction(ProducerRequest[None], frozen=True, kw_only=True):
    """Take note that all markers have been written; the producer is the one in them."""


class AbortOpenTransaction(TransactionRequest[None], frozen=True, kw_only=True):
    """Abort what is open, for an operator; its producer is fenced.

    Errors: ``TRANSACTIONAL_ID_NOT_FOUND``, and ``INVALID_TXN_STATE`` if nothing is open, or not the
    transaction that ``only`` names.
    """

    only: tuple[ProducerIdentity, int] | None = None
    """The producer and the start time. Not every producer gets a new epoch for each transaction."""


class DescribeTransaction(TransactionRequest[TransactionMetadata], frozen=True, kw_only=True):
    """Describe an id; ``TRANSACTIONAL_ID_NOT_FOUND`` if it is unknown."""


class PreparedTransaction(Struct, frozen=True, kw_only=True):
    """A transaction whose outcome is decided and whose markers are to be written."""

    transactional_id: str
    producer: ProducerIdentity
    """What the markers carry."""
    commit: bool
    partitions: frozenset[TopicPartition]
    epoch_is_raised: bool
    """Whether the markers carry the epoch of the next transaction."""
    decided_at_ms: int


class PreparedTransactions(Struct, frozen=True, kw_only=True):
    """Some of them, in the order in which they were decided."""

    transactions: Sequence[PreparedTransaction]
    position: int
    """Where to ask for those that follow."""
