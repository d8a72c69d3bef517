"""Services for transactions that answer as the test says."""

from collections.abc import Callable, Collection, Sequence

from ottla.cluster.api.lists import Listed
from ottla.cluster.api.transactions import (
    Outcome,
    TransactionDescription,
    TransactionListing,
    TransactionMarker,
)
from ottla.model.errors import OttlaError, TransactionalIdNotFoundError
from ottla.model.ids import BrokerId, ProducerEpoch, ProducerId, TopicPartition
from ottla.model.transactions import ProducerIdentity


class ScriptedTransactions:
    """Notes what it is asked, and answers each method with what the test has set."""

    def __init__(self) -> None:
        self.requested: list[tuple[object, ...]] = []
        self.coordinator: BrokerId | OttlaError = BrokerId(1)
        self.producer: ProducerIdentity | OttlaError = ProducerIdentity(
            ProducerId(7), ProducerEpoch(0)
        )
        self.outcomes: list[Outcome] | OttlaError = []
        self.group: OttlaError | None = None
        self.offsets_are_missing = True
        self.listed: list[TransactionListing] | OttlaError = []
        self.reported_gaps = False
        self.described: dict[str, TransactionDescription] = {}

    async def coordinator_of(self, transactional_id: str) -> BrokerId:
        del transactional_id
        return _given(self.coordinator)

    async def init_producer(
        self, transactional_id: str, *, timeout_ms: int, current: ProducerIdentity | None = None
    ) -> ProducerIdentity:
        self.requested.append(("init", transactional_id, timeout_ms, current))
        return _given(self.producer)

    async def add_partitions(
        self,
        transactional_id: str,
        producer: ProducerIdentity,
        partitions: Collection[TopicPartition],
        *,
        verify_only: bool = False,
    ) -> list[Outcome]:
        self.requested.append(("add", transactional_id, producer, list(partitions), verify_only))
        return _given(self.outcomes) or [None] * len(partitions)

    async def add_group(
        self, transactional_id: str, producer: ProducerIdentity, group_id: str
    ) -> Callable[[], bool]:
        self.requested.append(("group", transactional_id, producer, group_id))
        _given(self.group)
        return lambda: self.offsets_are_missing

    async def end(
        self,
        transactional_id: str,
        producer: ProducerIdentity,
        *,
        commit: bool,
        raise_epoch: bool = False,
    ) -> ProducerIdentity:
        self.requested.append(("end", transactional_id, producer, commit, raise_epoch))
        return _given(self.producer)

    async def abort(self, transactional_id: str) -> None:
        self.requested.append(("abort", transactional_id))

    async def list_transactions(
        self,
        *,
        states: Collection[str] = (),
        producer_ids: Collection[int] = (),
        longer_than_ms: int = -1,
        pattern: str = "",
        reports_gaps: bool = False,
    ) -> Listed[TransactionListing]:
        self.requested.append(("list", list(states), list(producer_ids), longer_than_ms, pattern))
        self.reported_gaps = reports_gaps
        return Listed(_given(self.listed))

    async def describe_transaction(self, transactional_id: str) -> TransactionDescription:
        found = self.described.get(transactional_id)
        return _given(found or TransactionalIdNotFoundError(f"no {transactional_id!r} here"))


class ScriptedMarkers:
    """Takes every marker."""

    def __init__(self) -> None:
        self.written: list[TransactionMarker] = []

    async def write_markers(self, markers: Sequence[TransactionMarker]) -> list[list[Outcome]]:
        self.written += markers
        return [[None] * len(marker.partitions) for marker in markers]


def _given[T](answer: T | OttlaError) -> T:
    if isinstance(answer, OttlaError):
        raise answer
    return answer
