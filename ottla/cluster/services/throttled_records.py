"""Enforces produce and fetch quotas for gRPC clients, by delaying responses.

Kafka's protocol tells a client its throttle time. gRPC needs no such field: delayed
acknowledgements and records slow the client down by themselves. So a request is served at once, and
its response waits until the client is back within its quota.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from typing import Final, TypeVar

from ottla.cluster.api.access import CALLER, CLIENT_ID
from ottla.cluster.api.services import (
    ClientByteRate,
    ClientRate,
    FetchFailed,
    FetchService,
    FetchSession,
    FetchStream,
    PartitionAppended,
    PartitionFetched,
    PartitionToAppend,
    PartitionToFetch,
    PendingProduce,
    ProduceService,
    QuotasService,
)
from ottla.model.errors import Result
from ottla.model.ids import TopicPartition
from ottla.model.limits import FETCH_RESPONSE_BYTES_MAX
from ottla.runtime.busy_time import measured
from ottla.runtime.response_memory import Reservation
from ottla.storage.log.producer_state import ProducerEntry

T = TypeVar("T")

_USER: Final = "User:"


def caller_names() -> tuple[str, str]:
    """Return the user and the client id of the caller, as quotas have them."""
    return CALLER.get().principal.removeprefix(_USER), CLIENT_ID.get()


class ThrottledProduceService:
    """A ``ProduceService`` whose acknowledgements come at the rate of the client's quota."""

    def __init__(self, inner: ProduceService, quotas: QuotasService) -> None:
        self._inner = inner
        self._quotas = quotas

    def begin_produce(
        self, partitions: Sequence[PartitionToAppend], *, acks: int, timeout_ms: int
    ) -> PendingProduce | None:
        if not self._quotas.has_quotas:
            return self._inner.begin_produce(partitions, acks=acks, timeout_ms=timeout_ms)
        began_s = time.perf_counter()
        pending = self._inner.begin_produce(partitions, acks=acks, timeout_ms=timeout_ms)
        return None if pending is None else self._shaped(partitions, pending, began_s)

    async def prepare_and_begin(
        self, partitions: Sequence[PartitionToAppend], *, acks: int, timeout_ms: int
    ) -> PendingProduce:
        pending = await _timed(
            self._inner.prepare_and_begin(partitions, acks=acks, timeout_ms=timeout_ms),
            self._quotas.time_rate(*caller_names()),
        )
        return self._shaped(partitions, pending, time.perf_counter())

    def describe_producers(
        self, partitions: Sequence[TopicPartition]
    ) -> list[Result[Sequence[ProducerEntry]]]:
        return self._inner.describe_producers(partitions)

    def _shaped(
        self, partitions: Sequence[PartitionToAppend], pending: PendingProduce, began_s: float
    ) -> PendingProduce:
        names = caller_names()
        rate = self._quotas.producer_rate(
            *names, (partition.topic_partition.topic for partition in partitions)
        )
        if rate is not None:
            rate.spend(
                (
                    partition.topic_partition.topic,
                    sum(len(batch.view) for batch in partition.batches),
                )
                for partition in partitions
            )
        time_rate = self._quotas.time_rate(*names)
        if time_rate is not None:
            time_rate.spend((time.perf_counter() - began_s) * 1_000_000)
        rates = [each for each in (rate, time_rate) if each is not None]
        return _DelayedAppend(pending, rates) if _wait_ms(rates) else pending


class _DelayedAppend:
    """An append that is acknowledged when the client may send more."""

    def __init__(
        self, pending: PendingProduce, rates: Sequence[ClientRate | ClientByteRate]
    ) -> None:
        self._pending = pending
        self._rates = rates

    def results(self) -> list[Result[PartitionAppended]] | None:
        return None if _wait_ms(self._rates) else self._pending.results()

    async def wait(self) -> list[Result[PartitionAppended]]:
        results = await self._pending.wait()
        await asyncio.sleep(_wait_ms(self._rates) / 1000)
        return results


class ThrottledFetchService:
    """A ``FetchService`` whose records come at the rate of the client's quota."""

    def __init__(self, inner: FetchService, quotas: QuotasService) -> None:
        self._inner = inner
        self._quotas = quotas

    async def fetch(
        self,
        partitions: Sequence[PartitionToFetch],
        *,
        max_wait_ms: int,
        min_bytes: int,
        max_bytes: int,
        response_bytes_max: int = FETCH_RESPONSE_BYTES_MAX,
        waited: Callable[[float], None] = lambda _: None,
        reservation: Reservation | None = None,
    ) -> list[PartitionFetched | FetchFailed]:
        results = await _timed(
            self._inner.fetch(
                partitions,
                max_wait_ms=max_wait_ms,
                min_bytes=min_bytes,
                max_bytes=max_bytes,
                response_bytes_max=response_bytes_max,
                waited=waited,
                reservation=reservation,
            ),
            self._quotas.time_rate(*caller_names()),
        )
        wait_ms = wait_after(self._quotas, results)
        if wait_ms:
            await asyncio.sleep(wait_ms / 1000)
            waited(wait_ms / 1000)
        return results

    def open_session(self) -> FetchSession:
        """Only Kafka's protocol has sessions, and it throttles its clients itself."""
        return self._inner.open_session()

    def open_stream(
        self,
        *,
        max_wait_ms: int,
        min_bytes: int,
        max_bytes: int,
        reservation: Reservation | None = None,
    ) -> FetchStream:
        stream = self._inner.open_stream(
            max_wait_ms=max_wait_ms,
            min_bytes=min_bytes,
            max_bytes=max_bytes,
            reservation=reservation,
        )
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
            try:
                response = await _timed(anext(responses), self._quotas.time_rate(*caller_names()))
            except StopAsyncIteration:
                return
            wait_ms = wait_after(self._quotas, response)
            if wait_ms:
                await asyncio.sleep(wait_ms / 1000)
            yield response


def wait_after(quotas: QuotasService, results: Sequence[PartitionFetched | FetchFailed]) -> int:
    """Take note of records that are sent; return for how long that should wait."""
    names = caller_names()
    rate = quotas.consumer_rate(*names, (each.topic_partition.topic for each in results))
    if rate is not None:
        rate.spend(_sizes(results))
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


async def _timed(awaitable: Awaitable[T], rate: ClientRate | None) -> T:
    return await (awaitable if rate is None else measured(awaitable, rate.spend))
