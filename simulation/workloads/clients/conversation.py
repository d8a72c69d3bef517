"""The requests of simulated clients, as values, without encoding."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass

from ottla.cluster.api.gate import Gate
from ottla.cluster.api.schemas import SchemaService
from ottla.cluster.api.services import Services, WritingTransaction
from ottla.coordinator.requests import GroupRequest
from ottla.model.ids import Offset, TopicPartition
from ottla.storage.segment.transaction_index import AbortedTransaction


@dataclass(frozen=True, slots=True)
class Produce:
    """One batch for one partition; answered with its base offset, or an error."""

    topic_partition: TopicPartition
    batch: bytes
    acks: int
    timeout_ms: int
    transaction: WritingTransaction | None = None


@dataclass(frozen=True, slots=True)
class Fetch:
    """Read committed records; answered with :class:`Fetched`, or an error."""

    topic_partition: TopicPartition
    offset: Offset
    read_committed: bool = False
    """Read below the last stable offset only."""
    without_aborted: bool = False
    """Have the broker leave out records of aborted transactions, as the gRPC API does."""


@dataclass(frozen=True, slots=True)
class Fetched:
    """Batches from the offset asked for, below the high watermark."""

    records: bytes
    next_offset: Offset
    high_watermark: Offset
    aborted: Sequence[AbortedTransaction]


@dataclass(frozen=True, slots=True)
class Deleted:
    """What was asked for is not there any more; the log starts here."""

    log_start_offset: Offset


@dataclass(frozen=True, slots=True)
class AskCoordinator:
    """Which broker coordinates a group; answered with its id, or an error."""

    group_id: str


@dataclass(frozen=True, slots=True)
class AskGroup:
    """A request for a group's coordinator; answered with its answer, or an error."""

    request: GroupRequest[object]


@dataclass(frozen=True, slots=True)
class Ask:
    """A request to one of the services that both servers call; answered as that answers."""

    of: Callable[[Services], Awaitable[object]]


@dataclass(frozen=True, slots=True)
class AskInTurn:
    """The requests of one connection, each of which must pass the broker's gate when it arrives."""

    of: Callable[[Services, Gate], Awaitable[object]]


@dataclass(frozen=True, slots=True)
class AskRegistry:
    """A request to the schema registry."""

    of: Callable[[SchemaService], Awaitable[object]]


@dataclass(frozen=True, slots=True)
class AskMetadata:
    """Who leads what; answered with the image that the broker asked has."""
