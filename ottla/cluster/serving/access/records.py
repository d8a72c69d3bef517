"""Authorizes producing, fetching and offset lookups."""

from collections.abc import AsyncIterator, Sequence

from ottla.cluster.api.access import CALLER
from ottla.cluster.api.services import (
    EpochToFind,
    FetchFailed,
    FetchLimits,
    FetchService,
    FetchSession,
    FetchStream,
    OffsetFound,
    OffsetsService,
    OffsetToFind,
    PartitionFetched,
    PartitionToAppend,
    PartitionToFetch,
    PendingProduce,
    ProducerIdsService,
    ProduceService,
    RequestOrder,
)
from ottla.cluster.serving.access.authorizer import Authorizer, CallerAccess, allowed, merged
from ottla.cluster.serving.access.dead_letters import batches_refusal, is_guarded
from ottla.model.acls import CLUSTER, Operation, Resource, ResourceType
from ottla.model.dead_letters import TOPIC_PREFIX
from ottla.model.errors import OttlaError, Result
from ottla.model.ids import Offset, ProducerEpoch, ProducerId, TopicPartition
from ottla.model.limits import ADMIN_TIMEOUT_DEFAULT_MS
from ottla.model.replacing import replace
from ottla.storage.log.leader_epochs import EpochEnd
from ottla.storage.log.producer_state import ProducerEntry


class AuthorizedProduceService:
    """A ``ProduceService`` that appends to topics that the caller may write to."""

    def __init__(self, inner: ProduceService, authorizer: Authorizer) -> None:
        self._inner = inner
        self._authorizer = authorizer

    def begin_produce(
        self, partitions: Sequence[PartitionToAppend], *, acks: int, timeout_ms: int
    ) -> PendingProduce | None:
        checked = self._checked(partitions)
        if checked is not partitions and any(map(self._is_guarded, checked)):
            return None
        return self._inner.begin_produce(checked, acks=acks, timeout_ms=timeout_ms)

    async def prepare_and_begin(
        self, partitions: Sequence[PartitionToAppend], *, acks: int, timeout_ms: int
    ) -> PendingProduce:
        checked = [await self._with_letters_checked(each) for each in self._checked(partitions)]
        return await self._inner.prepare_and_begin(checked, acks=acks, timeout_ms=timeout_ms)

    def describe_producers(
        self, partitions: Sequence[TopicPartition]
    ) -> list[Result[Sequence[ProducerEntry]]]:
        refusals = self._authorizer.refusals(Operation.READ, partitions)
        return merged(refusals, self._inner.describe_producers(allowed(refusals, partitions)))

    def _checked(self, partitions: Sequence[PartitionToAppend]) -> Sequence[PartitionToAppend]:
        """Return the same sequence if it needs no further check; otherwise a new one."""
        allowed_topic = None
        for partition in partitions:
            topic = partition.topic_partition.topic
            if partition.transaction is not None or (
                topic != allowed_topic
                and (topic.startswith(TOPIC_PREFIX) or not self._authorizer.may_write(topic))
            ):
                break
            allowed_topic = topic
        else:
            return partitions
        refusals = [self._refusal(partition) for partition in partitions]
        return [
            partition if refusal is None else replace(partition, refusal=refusal)
            for partition, refusal in zip(partitions, refusals, strict=True)
        ]

    def _is_guarded(self, partition: PartitionToAppend) -> bool:
        topic = partition.topic_partition.topic
        return partition.refusal is None and is_guarded(self._authorizer, topic)

    async def _with_letters_checked(self, partition: PartitionToAppend) -> PartitionToAppend:
        if not self._is_guarded(partition):
            return partition
        topic = partition.topic_partition.topic
        refusal = await batches_refusal(self._authorizer, topic, partition.batches)
        return replace(partition, refusal=refusal)

    def _refusal(self, partition: PartitionToAppend) -> OttlaError | None:
        if partition.transaction is not None:
            transactional_id = partition.transaction.transactional_id
            refusal = self._authorizer.refusal(
                Operation.WRITE, Resource(ResourceType.TRANSACTIONAL_ID, transactional_id)
            )
            if refusal is not None:
                return refusal
        return self._authorizer.refusal_of_topic(Operation.WRITE, partition.topic_partition.topic)


class AuthorizedFetchService:
    """A ``FetchService`` that reads topics that the caller may read."""

    def __init__(self, inner: FetchService, authorizer: Authorizer) -> None:
        self._inner = inner
        self._authorizer = authorizer

    async def fetch(
        self, partitions: Sequence[PartitionToFetch], limits: FetchLimits
    ) -> list[PartitionFetched | FetchFailed]:
        refused = refused_of(self._authorizer, partitions)
        results = await self._inner.fetch(
            [each for each in partitions if each.topic_partition not in refused]
            if refused
            else partitions,
            # With something to say there is nothing to wait for.
            replace(limits, max_wait_ms=0) if refused else limits,
        )
        if not refused:
            return results
        read = iter(results)
        return [
            refused[each.topic_partition] if each.topic_partition in refused else next(read)
            for each in partitions
        ]

    def open_session(self) -> FetchSession:
        return AuthorizedFetchSession(self._inner.open_session(), self._authorizer)

    def open_stream(self, limits: FetchLimits) -> FetchStream:
        stream = self._inner.open_stream(limits)
        return AuthorizedFetchStream(stream, self._authorizer)


class AuthorizedFetchSession:
    """A ``FetchSession`` that reads what the caller of each fetch may read at that time.

    A decision holds until the rules change or the session is used from another address.
    """

    def __init__(self, inner: FetchSession, authorizer: Authorizer) -> None:
        self._inner = inner
        self._authorizer = authorizer
        self._access: CallerAccess | None = None
        self._requested: dict[TopicPartition, PartitionToFetch] = {}
        self._refused: dict[TopicPartition, FetchFailed] = {}
        """The inner session does not have these."""

    def update(
        self, partitions: Sequence[PartitionToFetch], forgotten: Sequence[TopicPartition] = ()
    ) -> None:
        requested = self._requested
        known_count = len(requested)
        for each in partitions:
            requested[each.topic_partition] = each
        if len(requested) == known_count and not (self._refused or forgotten):
            self._inner.update(partitions, ())  # Only moves; the fetch checks for new rules.
            return
        if not self._check_access():
            self._admit(partitions)
        for topic_partition in forgotten:
            self._requested.pop(topic_partition, None)
            self._refused.pop(topic_partition, None)
        self._inner.update((), forgotten)

    async def fetch(
        self, limits: FetchLimits, order: RequestOrder | None = None
    ) -> list[PartitionFetched | FetchFailed]:
        self._check_access()
        if not self._refused:
            return await self._inner.fetch(limits, order)
        results = await self._inner.fetch(replace(limits, max_wait_ms=0), order)
        return [*results, *self._refused.values()]

    def close(self) -> None:
        self._requested.clear()
        self._refused.clear()
        self._inner.close()

    def _check_access(self) -> bool:
        """Decide again for all partitions, and return true, if the rules or the caller changed."""
        access = self._authorizer.rules, CALLER.get()
        if access == self._access:
            return False
        self._access = CallerAccess(*access)
        self._refused.clear()
        self._admit(list(self._requested.values()))
        return True

    def _admit(self, partitions: Sequence[PartitionToFetch]) -> None:
        refused = refused_of(self._authorizer, partitions)
        self._inner.update(partitions, list(refused))
        self._refused.update(refused)


class AuthorizedFetchStream:
    """A ``FetchStream`` that ends for a topic when the caller may not read it any more."""

    def __init__(self, inner: FetchStream, authorizer: Authorizer) -> None:
        self._inner = inner
        self._authorizer = authorizer

    def add(self, partitions: Sequence[PartitionToFetch]) -> None:
        refused = refused_of(self._authorizer, partitions)
        self._inner.add(
            [
                replace(each, refusal=failed.error)
                if (failed := refused.get(each.topic_partition))
                else each
                for each in partitions
            ]
        )

    def remove(self, partitions: Sequence[TopicPartition]) -> None:
        self._inner.remove(partitions)

    def grant(self, credit_bytes: int) -> None:
        self._inner.grant(credit_bytes)

    def end_of_credit(self) -> None:
        self._inner.end_of_credit()

    async def responses(self) -> AsyncIterator[list[PartitionFetched | FetchFailed]]:
        async for response in self._inner.responses():
            refused = refused_of(self._authorizer, response)
            if refused:
                self._inner.remove(list(refused))
                for each in response:  # Records that are not sent cost no credit.
                    if each.topic_partition in refused and isinstance(each, PartitionFetched):
                        self._inner.grant(len(each.records))
                yield [refused.get(each.topic_partition, each) for each in response]
            else:
                yield response

    def close(self) -> None:
        self._inner.close()


def refused_of(
    authorizer: Authorizer,
    partitions: Sequence[PartitionToFetch] | Sequence[PartitionFetched | FetchFailed],
) -> dict[TopicPartition, FetchFailed]:
    """Return what the caller may not read, each with the reason."""
    refusals = {
        topic: refusal
        for topic in {each.topic_partition.topic: None for each in partitions}
        if (refusal := authorizer.refusal_of_topic(Operation.READ, topic))
    }
    if not refusals:
        return {}
    return {
        each.topic_partition: FetchFailed(each.topic_partition, refusal)
        for each in partitions
        if (refusal := refusals.get(each.topic_partition.topic))
    }


class AuthorizedOffsetsService:
    """An ``OffsetsService`` of topics that the caller may see, or delete from."""

    def __init__(self, inner: OffsetsService, authorizer: Authorizer) -> None:
        self._inner = inner
        self._authorizer = authorizer

    async def list_offsets(self, queries: Sequence[OffsetToFind]) -> list[Result[OffsetFound]]:
        refusals = self._authorizer.refusals(
            Operation.DESCRIBE, [query.topic_partition for query in queries]
        )
        return merged(refusals, await self._inner.list_offsets(allowed(refusals, queries)))

    def known_offset(self, query: OffsetToFind) -> Result[OffsetFound] | None:
        refusal = self._authorizer.refusal_of_topic(Operation.DESCRIBE, query.topic_partition.topic)
        return refusal or self._inner.known_offset(query)

    def end_offsets_of_epochs(
        self, queries: Sequence[EpochToFind]
    ) -> list[Result[EpochEnd | None]]:
        if self._authorizer.allows(Operation.CLUSTER_ACTION, CLUSTER):
            return self._inner.end_offsets_of_epochs(queries)
        refusals = self._authorizer.refusals(
            Operation.DESCRIBE, [query.topic_partition for query in queries]
        )
        return merged(refusals, self._inner.end_offsets_of_epochs(allowed(refusals, queries)))

    async def delete_records(
        self,
        before: Sequence[tuple[TopicPartition, Offset]],
        *,
        timeout_ms: int = ADMIN_TIMEOUT_DEFAULT_MS,
    ) -> list[Result[Offset]]:
        refusals = self._authorizer.refusals(
            Operation.DELETE, [partition for partition, _ in before]
        )
        deleted = await self._inner.delete_records(allowed(refusals, before), timeout_ms=timeout_ms)
        return merged(refusals, deleted)

    def log_start_here(self, topic_partition: TopicPartition) -> Offset | None:
        return self._inner.log_start_here(topic_partition)


class AuthorizedProducerIdsService:
    """A ``ProducerIdsService`` for callers that may write somewhere, as in Kafka since 2.8."""

    def __init__(self, inner: ProducerIdsService, authorizer: Authorizer) -> None:
        self._inner = inner
        self._authorizer = authorizer

    async def init_producer_id(
        self, current: tuple[ProducerId, ProducerEpoch] | None
    ) -> tuple[ProducerId, ProducerEpoch]:
        if not self._authorizer.allows_some(Operation.WRITE, ResourceType.TOPIC):
            self._authorizer.check_writer()
        return await self._inner.init_producer_id(current)
