"""Enforces produce and fetch quotas for gRPC and HTTP clients, by delaying them.

Kafka's protocol tells a client its throttle time. gRPC needs no such field: delayed
acknowledgements and records slow the client down by themselves. A write waits before it is
appended, so a client gains nothing by not waiting for its response. A read waits before it is sent.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Iterable, Sequence
from typing import Final

from ottla.cluster.api.access import CALLER, CLIENT_ID
from ottla.cluster.api.services import (
    ClientByteRate,
    ClientRate,
    FetchFailed,
    FetchLimits,
    FetchService,
    FetchSession,
    FetchStream,
    PartitionFetched,
    PartitionToAppend,
    PartitionToFetch,
    PendingProduce,
    ProduceService,
    QuotasService,
)
from ottla.common.runtime.busy_time import measured
from ottla.model.errors import Result, ThrottlingQuotaExceededError
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.storage.log.producer_state import ProducerEntry

_USER: Final = "User:"


def caller_names() -> tuple[str, str]:
    """Return the user and the client id of the caller, as quotas have them."""
    return CALLER.get().principal.removeprefix(_USER), CLIENT_ID.get()


async def wait_to_write(quotas: QuotasService, sizes: Sequence[tuple[str, int]]) -> None:
    """Charge the caller for bytes, each with its topic, and wait until it may write them.

    Raises :exc:`ThrottlingQuotaExceededError` if too much is waiting already.
    """
    if not quotas.has_quotas:
        return
    names = caller_names()
    if (time_rate := quotas.time_rate(*names)) is not None and (wait_ms := time_rate.wait_ms()):
        await asyncio.sleep(wait_ms / 1000)
    if (rate := quotas.producer_rate(*names, (topic for topic, _ in sizes))) is not None:
        await rate.wait_turn(sizes)


class ThrottledProduceService:
    """A ``ProduceService`` that appends at the rate of the client's quota."""

    def __init__(self, inner: ProduceService, quotas: QuotasService) -> None:
        self._inner = inner
        self._quotas = quotas

    def begin_produce(
        self, partitions: Sequence[PartitionToAppend], *, acks: int, timeout_ms: int
    ) -> PendingProduce | None:
        if self._quotas.has_quotas:
            return None
        return self._inner.begin_produce(partitions, acks=acks, timeout_ms=timeout_ms)

    async def prepare_and_begin(
        self, partitions: Sequence[PartitionToAppend], *, acks: int, timeout_ms: int
    ) -> PendingProduce:
        sizes = [
            (each.topic_partition.topic, sum(len(batch.view) for batch in each.batches))
            for each in partitions
        ]
        try:
            await wait_to_write(self._quotas, sizes)
        except ThrottlingQuotaExceededError as error:
            # The service must see the rejection, so that it lets no later batch overtake these.
            rejected = [replace(each, refusal=error) for each in partitions]
            await self._begin(rejected, acks=acks, timeout_ms=timeout_ms)
            raise
        begun = self._begin(partitions, acks=acks, timeout_ms=timeout_ms)
        return await _timed(begun, self._quotas.time_rate(*caller_names()))

    def describe_producers(
        self, partitions: Sequence[TopicPartition]
    ) -> list[Result[Sequence[ProducerEntry]]]:
        return self._inner.describe_producers(partitions)

    async def _begin(
        self, partitions: Sequence[PartitionToAppend], *, acks: int, timeout_ms: int
    ) -> PendingProduce:
        pending = self._inner.begin_produce(partitions, acks=acks, timeout_ms=timeout_ms)
        if pending is None:
            return await self._inner.prepare_and_begin(partitions, acks=acks, timeout_ms=timeout_ms)
        return pending


class ThrottledFetchService:
    """A ``FetchService`` whose records come at the rate of the client's quota."""

    def __init__(self, inner: FetchService, quotas: QuotasService) -> None:
        self._inner = inner
        self._quotas = quotas

    async def fetch(
        self, partitions: Sequence[PartitionToFetch], limits: FetchLimits
    ) -> list[PartitionFetched | FetchFailed]:
        results = await _timed(
            self._inner.fetch(partitions, limits),
            self._quotas.time_rate(*caller_names()),
        )
        wait_ms = wait_after(self._quotas, results)
        if wait_ms:
            await asyncio.sleep(wait_ms / 1000)
            limits.waited(wait_ms / 1000)
        return results

    def open_session(self) -> FetchSession:
        """Only Kafka's protocol has sessions, and it throttles its clients itself."""
        return self._inner.open_session()

    def open_stream(self, limits: FetchLimits) -> FetchStream:
        stream = self._inner.open_stream(limits)
        return _ThrottledStream(stream, self._quotas)


class _ThrottledStream:
    """A ``FetchStream`` at the rate of a quota."""

    def __init__(self, inner: FetchStream, quotas: QuotasService) -> None:
        self._quotas = quotas
        self._inner = inner
        self.add = inner.add
        self.remove = inner.remove
        self.grant = inner.grant
        self.end_of_credit = inner.end_of_credit
        self.close = inner.close

    async def responses(self) -> AsyncIterator[list[PartitionFetched | FetchFailed]]:
        responses = aiter(self._inner.responses())
        while True:
            rate = self._quotas.time_rate(*caller_names()) if self._quotas.has_quotas else None
            try:
                response = await _timed(anext(responses), rate)
            except StopAsyncIteration:
                return
            wait_ms = wait_after(self._quotas, response)
            if wait_ms:
                await asyncio.sleep(wait_ms / 1000)
            yield response


def wait_after(quotas: QuotasService, results: Sequence[PartitionFetched | FetchFailed]) -> int:
    """Take note of records that are sent; return for how long that should wait."""
    if not quotas.has_quotas:
        return 0
    return charge_read(quotas, (each.topic_partition.topic for each in results), _sizes(results))


def charge_read(
    quotas: QuotasService, topics: Iterable[str], sizes: Iterable[tuple[str, int]]
) -> int:
    """Charge the caller for bytes, each with its topic; return the milliseconds that it waits."""
    names = caller_names()
    if (rate := quotas.consumer_rate(*names, topics)) is not None:
        rate.spend(sizes)
    time_rate = quotas.time_rate(*names)
    return _wait_ms([each for each in (rate, time_rate) if each is not None])


def _sizes(results: Iterable[PartitionFetched | FetchFailed]) -> Iterable[tuple[str, int]]:
    return (
        (each.topic_partition.topic, len(each.records))
        for each in results
        if isinstance(each, PartitionFetched)
    )


def _wait_ms(rates: Iterable[ClientRate | ClientByteRate]) -> int:
    return max((rate.wait_ms() for rate in rates), default=0)


async def _timed[T](awaitable: Awaitable[T], rate: ClientRate | None) -> T:
    return await (awaitable if rate is None else measured(awaitable, rate.spend))
