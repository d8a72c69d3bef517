"""The transaction service of both servers: finds an id's coordinator and serves its requests.

A transactional id maps to a partition of ``__transaction_state`` by the same rule as a group id,
and that partition's leader coordinates it. The ids of one partition share a state machine, whose
lifecycle is described in :mod:`ottla.cluster.coordination.transactions.shard`.

A commit is acknowledged once its markers are written, so that its records and offsets can be read
at once. If the markers are slow, it is acknowledged without them, because the outcome is already
decided. The producer's next request then waits here briefly, which is quicker than a client's
retry.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterator
from contextlib import suppress
from typing import Final

from ottla.cluster.api.lists import Listed
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import ProducerIdsService
from ottla.cluster.api.transactions import (
    Outcome,
    TransactionDescription,
    TransactionListing,
)
from ottla.cluster.coordination.coordinator.coordinator_topic import CoordinatorTopic
from ottla.cluster.coordination.coordinator.find_coordinator import find_coordinator
from ottla.cluster.coordination.coordinator.group_partitions import (
    group_partition,
    partition_number,
)
from ottla.cluster.coordination.coordinator.shard import HeldLease
from ottla.cluster.coordination.coordinator.shards import CoordinatorShards
from ottla.cluster.coordination.transactions.announced_offsets import AnnouncedOffsets
from ottla.cluster.coordination.transactions.shard import HostedTransactions
from ottla.common.runtime.clock import Clock
from ottla.coordinator.consumer.topic_expression_syntax import ALPHABET
from ottla.coordinator.consumer.topic_expressions import TopicPattern
from ottla.coordinator.transactions.metadata import IDLE
from ottla.coordinator.transactions.requests import (
    AbortOpenTransaction,
    AddPartitions,
    DescribeTransaction,
    EndTransaction,
    InitProducer,
    VerifyPartitions,
)
from ottla.model.errors import (
    ConcurrentTransactionsError,
    InvalidRequestError,
    NotCoordinatorError,
    OperationNotAttemptedError,
    OttlaError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import NO_TIMESTAMP_MS, BrokerId, ProducerId, TopicPartition
from ottla.model.replacing import replace
from ottla.model.topic_names import TRANSACTION_STATE
from ottla.model.transactions import ProducerIdentity, TransactionState

TRANSACTION_COMMIT_WAIT_MS: Final = 2_000
"""How long the response to a commit waits for its markers, which usually take milliseconds. Well
below the timeouts that clients give a commit."""

TRANSACTION_END_WAIT_MS: Final = 500
"""How long a producer's next request waits for the markers of its previous transaction before it
gets a retriable error. Markers take a few milliseconds, and clients back off for 100 ms.
"""


class BrokerTransactionsService:
    """See :class:`~ottla.cluster.api.transactions.TransactionsService`."""

    def __init__(
        self,
        shards: CoordinatorShards[HostedTransactions],
        metadata: MetadataCache,
        *,
        topic: CoordinatorTopic,
        offsets_topic: CoordinatorTopic,
        producer_ids: ProducerIdsService,
        lease: HeldLease,
        clock: Clock,
        commit_wait_ms: int = TRANSACTION_COMMIT_WAIT_MS,
    ) -> None:
        self._commit_wait_ms = commit_wait_ms
        self._shards = shards
        self._metadata = metadata
        self._topic = topic
        self._offsets_topic = offsets_topic
        self._producer_ids = producer_ids
        self._lease = lease
        self._clock = clock
        self._offsets = AnnouncedOffsets(metadata)

    async def coordinator_of(self, transactional_id: str) -> BrokerId:
        if not transactional_id:
            raise InvalidRequestError("the transactional id is empty; specify one, or omit it")
        image = await self._topic.ensure()
        count = len(image.topics[TRANSACTION_STATE].partitions)
        return find_coordinator(
            TopicPartition(TRANSACTION_STATE, partition_number(transactional_id, count)),
            image,
            shards=self._shards,
            lease=self._lease,
            coordinated=f"transactional id {transactional_id!r}",
        )

    # --- Producers ---

    async def init_producer(
        self, transactional_id: str, *, timeout_ms: int, current: ProducerIdentity | None = None
    ) -> ProducerIdentity:
        async def init(fresh_id: ProducerId | None) -> ProducerIdentity | None:
            request = InitProducer(
                transactional_id=transactional_id,
                timeout_ms=timeout_ms,
                current=current,
                fresh_id=fresh_id,
            )
            return await self._shard(transactional_id).submit(request)

        self._offsets.ended(transactional_id)
        return await self._after_last(transactional_id, lambda: self._with_fresh_id(init))

    async def add_partitions(
        self,
        transactional_id: str,
        producer: ProducerIdentity,
        partitions: Collection[TopicPartition],
        *,
        verify_only: bool = False,
    ) -> list[Outcome]:
        if verify_only:
            self._offsets.verified(transactional_id, partitions)
            verification = VerifyPartitions(
                transactional_id=transactional_id, producer=producer, partitions=tuple(partitions)
            )
            return list(await self._shard(transactional_id).submit(verification))
        image = self._metadata.image
        unknown = [image.partition(one) is None for one in partitions]
        if any(unknown):
            return [
                _unknown(one) if is_unknown else _not_attempted(one)
                for one, is_unknown in zip(partitions, unknown, strict=True)
            ]
        await self._add(transactional_id, producer, partitions)
        return [None] * len(partitions)

    async def add_group(
        self, transactional_id: str, producer: ProducerIdentity, group_id: str
    ) -> Callable[[], bool]:
        partition = group_partition(group_id, await self._offsets_topic.ensure())
        assert partition is not None, "the topic is there"
        await self._add(transactional_id, producer, (partition,))
        return self._offsets.announced(transactional_id, partition)

    async def _add(
        self,
        transactional_id: str,
        producer: ProducerIdentity,
        partitions: Collection[TopicPartition],
    ) -> None:
        addition = AddPartitions(
            transactional_id=transactional_id,
            producer=producer,
            partitions=frozenset(partitions),
        )
        await self._after_last(
            transactional_id, lambda: self._shard(transactional_id).submit(addition)
        )

    async def end(
        self,
        transactional_id: str,
        producer: ProducerIdentity,
        *,
        commit: bool,
        raise_epoch: bool = False,
    ) -> ProducerIdentity:
        async def end(fresh_id: ProducerId | None) -> ProducerIdentity | None:
            request = EndTransaction(
                transactional_id=transactional_id,
                producer=producer,
                commit=commit,
                raise_epoch=raise_epoch,
                fresh_id=fresh_id,
            )
            return await self._shard(transactional_id).submit(request)

        self._offsets.ended(transactional_id)
        following = await self._after_last(transactional_id, lambda: self._with_fresh_id(end))
        if commit:
            # The outcome stands, also if this broker stops being the coordinator meanwhile.
            with suppress(OttlaError):
                await self._wait_for_markers(transactional_id, self._commit_wait_ms)
        return following

    async def _with_fresh_id(
        self, call: Callable[[ProducerId | None], Awaitable[ProducerIdentity | None]]
    ) -> ProducerIdentity:
        """Ask; and once more with a free id, if that is what it takes."""
        producer = await call(None)
        if producer is None:
            fresh_id, _ = await self._producer_ids.init_producer_id(None)
            producer = await call(fresh_id)
            assert producer is not None, "one fresh id is enough"
        return producer

    async def _after_last[T](self, transactional_id: str, call: Callable[[], Awaitable[T]]) -> T:
        """Ask, once the producer's last transaction has its markers; wait only so long."""
        deadline_ms = self._clock.now_ms() + TRANSACTION_END_WAIT_MS
        while True:
            try:
                return await call()
            except ConcurrentTransactionsError:
                left_ms = deadline_ms - self._clock.now_ms()
                if left_ms <= 0:
                    raise
            await self._wait_for_markers(transactional_id, left_ms)

    async def _wait_for_markers(self, transactional_id: str, timeout_ms: int) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_ms / 1000):
                await self._shard(transactional_id).ended(transactional_id)

    async def abort(self, request: AbortOpenTransaction) -> None:
        await self._shard(request.transactional_id).submit(request)

    # --- Descriptions ---

    async def list_transactions(
        self,
        *,
        states: Collection[str] = (),
        producer_ids: Collection[int] = (),
        longer_than_ms: int = -1,
        pattern: str = "",
        reports_gaps: bool = False,
    ) -> Listed[TransactionListing]:
        def entries_of(shard: HostedTransactions) -> Iterator[TransactionListing]:
            for name, metadata in shard.transactions(
                states=states,
                producer_ids=producer_ids,
                older_than_ms=None if longer_than_ms < 0 else longer_than_ms,
            ):
                yield TransactionListing(name, metadata.producer.producer_id, metadata.state)

        listed = await self._shards.listed(entries_of, reports_gaps=reports_gaps)
        if not pattern:
            return listed
        found = listed.entries
        alphabet = frozenset(ALPHABET).union(*(each.transactional_id for each in found))
        matching = TopicPattern(pattern, alphabet)
        matches = [each for each in found if matching.matches(each.transactional_id)]
        return replace(listed, entries=matches)

    async def list_commits(self, topics: Collection[str]) -> Listed[ProducerId]:
        def entries_of(shard: HostedTransactions) -> Iterator[ProducerId]:
            states = {TransactionState.PREPARE_COMMIT.value}
            for _, metadata in shard.transactions(
                states=states, producer_ids=(), older_than_ms=None
            ):
                if any(each.topic in topics for each in metadata.partitions):
                    yield metadata.producer.producer_id

        return await self._shards.listed(entries_of, reports_gaps=False)

    async def describe_transaction(self, transactional_id: str) -> TransactionDescription:
        request = DescribeTransaction(transactional_id=transactional_id)
        metadata = await self._shard(transactional_id).submit(request)
        is_open = metadata.state not in IDLE
        return TransactionDescription(
            transactional_id=transactional_id,
            producer=metadata.producer,
            state=metadata.state,
            timeout_ms=metadata.timeout_ms,
            started_at_ms=metadata.started_at_ms if is_open else NO_TIMESTAMP_MS,
            partitions=sorted(metadata.partitions),
        )

    def _shard(self, transactional_id: str) -> HostedTransactions:
        topic = self._metadata.image.topics.get(TRANSACTION_STATE)
        if topic is None:
            raise NotCoordinatorError(
                f"the topic {TRANSACTION_STATE} does not exist yet; find the coordinator first, "
                "which creates it"
            )
        return self._shards.find(partition_number(transactional_id, len(topic.partitions)))


def _unknown(partition: TopicPartition) -> UnknownTopicOrPartitionError:
    return UnknownTopicOrPartitionError(
        f"there is no partition {partition.partition} of topic {partition.topic!r}"
    )


def _not_attempted(partition: TopicPartition) -> OperationNotAttemptedError:
    return OperationNotAttemptedError(
        f"{partition} was not added, because another partition in the request does not exist"
    )
