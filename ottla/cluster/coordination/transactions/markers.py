"""Sends markers from this broker's transaction coordinators to the leaders of partitions.

A marker is retried until every partition has it, whichever broker leads by then, so a decided
transaction ends everywhere. The only exceptions are a deleted partition, and one that has seen a
later producer epoch, which ended all earlier transactions.

There is one call at a time to each leader. It carries all markers that have accumulated since the
last, so that many small transactions cost few calls. An abandoned call that arrives late is
recognised by its number.

Each leader's partitions are written and retried independently of the others. A call, or the pause
before a retry, is abandoned as soon as one of its partitions has a new leadership. The abandoned
call may still arrive; it names the old leadership, so no later one accepts it.
"""

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Final

from msgspec import Struct

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.transactions import (
    Leadership,
    Outcome,
    TransactionMarker,
    TransactionMarkersService,
)
from ottla.common.runtime.backoff import backoff_delay_ms
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.model.errors import InvalidProducerEpochError, LeaderNotAvailableError, OttlaError
from ottla.model.ids import NO_BROKER, BrokerId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace

MARKERS_PER_CALL_MAX: Final = 500
"""Transactions whose markers are written in one call to a leader. Those that end meanwhile wait for
the next call.
"""

MARKERS_RETRY_MIN_MS: Final = 20
"""The first delay before a rejected transaction marker is written again."""

MARKERS_RETRY_MAX_MS: Final = 1_000
"""The longest delay before a rejected marker is written again; the delay doubles. Until then, the
partition's consumers and the producer's next transaction wait. A new leader is elected within
seconds.
"""

MARKERS_LATE_MS: Final = 30_000
"""Transaction markers that are still unwritten after this long are reported in the broker's log."""

MARKERS_LATE = Event("transactions.markers_late", Severity.WARNING)


Leaderships = Mapping[TopicPartition, Leadership]


class _Writing(Struct):
    """One marker on its way to all its partitions."""

    marker: TransactionMarker
    attempts: asyncio.TaskGroup
    began_ms: int
    is_late: bool = False


class MarkerWriter:
    """Writes markers to all leaders. Used on one event loop."""

    def __init__(
        self,
        metadata: MetadataCache,
        *,
        markers_at: Callable[[BrokerId], TransactionMarkersService],
        clock: Clock,
    ) -> None:
        """Find leaders in ``metadata``; reach them by ``markers_at``, which may be this broker."""
        self._metadata = metadata
        self._markers_at = markers_at
        self._clock = clock
        self._leaders: dict[BrokerId, _Leader] = {}
        self._attempts: dict[asyncio.Timeout, Leaderships] = {}
        metadata.subscribe(self._abandon_outdated)

    async def write(self, marker: TransactionMarker) -> None:
        """Return when all partitions have the marker, however long that takes."""
        async with asyncio.TaskGroup() as attempts:
            writing = _Writing(marker, attempts, self._clock.now_ms())
            self._start(writing, marker.partitions, failures=0)

    def _start(
        self, writing: _Writing, partitions: Iterable[TopicPartition], failures: int
    ) -> None:
        """Start one attempt per leader. Partitions of deleted topics need no marker."""
        by_leader: defaultdict[BrokerId, dict[TopicPartition, Leadership]] = defaultdict(dict)
        image = self._metadata.image
        for name in sorted(partitions):
            if (found := _leadership(image, name)) is not None:
                leader, leadership = found
                by_leader[leader][name] = leadership
        for leader, led in by_leader.items():
            writing.attempts.create_task(self._attempt(writing, leader, led, failures))

    async def _attempt(
        self, writing: _Writing, leader: BrokerId, led: Leaderships, failures: int
    ) -> None:
        """Write to one leader, then start further attempts for the partitions still missing."""
        missing: Iterable[TopicPartition] = led
        next_failures = 0
        async with self._while_current(led):
            missing = failed = await self._send(writing.marker, leader, led)
            if failed:
                self._warn_if_late(writing, failed)
                delay_ms = backoff_delay_ms(failures, MARKERS_RETRY_MIN_MS, MARKERS_RETRY_MAX_MS)
                await asyncio.sleep(delay_ms / 1000)
                next_failures = failures + 1
        self._start(writing, missing, next_failures)

    async def _send(
        self, marker: TransactionMarker, leader: BrokerId, led: Leaderships
    ) -> dict[TopicPartition, OttlaError]:
        """Return the partitions that did not take the marker, and still need it."""
        if leader == NO_BROKER:
            return dict.fromkeys(led, LeaderNotAvailableError("it has no leader"))
        addressed = replace(marker, partitions=list(led), leaderships=tuple(led.values()))
        outcomes = await self._leader(leader).write(addressed)
        return {
            name: outcome
            for name, outcome in zip(led, outcomes, strict=True)
            if outcome is not None and not isinstance(outcome, InvalidProducerEpochError)
        }

    @asynccontextmanager
    async def _while_current(self, led: Leaderships) -> AsyncIterator[None]:
        """Cancel the block, without an error, when one of the leaderships ends."""
        with suppress(TimeoutError):
            async with asyncio.timeout(None) as attempt:
                self._attempts[attempt] = led
                try:
                    _abandon_if_outdated(attempt, led, self._metadata.image)
                    yield
                finally:
                    del self._attempts[attempt]

    def _abandon_outdated(self, image: ClusterImage) -> None:
        for attempt, led in self._attempts.items():
            _abandon_if_outdated(attempt, led, image)

    def _warn_if_late(self, writing: _Writing, failed: Mapping[TopicPartition, OttlaError]) -> None:
        if not writing.is_late and self._clock.now_ms() - writing.began_ms > MARKERS_LATE_MS:
            writing.is_late = True
            partition, error = next(iter(failed.items()))
            emit(
                MARKERS_LATE,
                producer_id=writing.marker.producer.producer_id,
                partition=partition,
                missing=len(failed),
                reason=str(error),
            )

    def _leader(self, broker_id: BrokerId) -> _Leader:
        leader = self._leaders.get(broker_id)
        if leader is None:
            leader = self._leaders[broker_id] = _Leader(partial(self._markers_at, broker_id))
        return leader


def _leadership(image: ClusterImage, name: TopicPartition) -> tuple[BrokerId, Leadership] | None:
    """Return the leader of a partition, with its leadership; ``None`` if the topic is gone."""
    part = image.partition(name)
    if part is None:
        return None
    return part.leader, Leadership(image.topics[name.topic].topic_id, part.leader_epoch)


def _abandon_if_outdated(attempt: asyncio.Timeout, led: Leaderships, image: ClusterImage) -> None:
    for name, leadership in led.items():
        found = _leadership(image, name)
        if (found is None or found[1] != leadership) and not attempt.expired():
            attempt.reschedule(asyncio.get_running_loop().time())
            return


class _Leader:
    """The markers that one leader is to write."""

    def __init__(self, service: Callable[[], TransactionMarkersService]) -> None:
        self._service: Final = service
        self._one_at_a_time = asyncio.Lock()
        self._waiting: dict[asyncio.Future[Sequence[Outcome]], TransactionMarker] = {}

    async def write(self, marker: TransactionMarker) -> Sequence[Outcome]:
        """Write a marker, with all that wait meanwhile, and return its outcomes."""
        written: asyncio.Future[Sequence[Outcome]] = asyncio.get_running_loop().create_future()
        self._waiting[written] = marker
        try:
            async with self._one_at_a_time:
                while not written.done():
                    await self._call()
        finally:
            self._waiting.pop(written, None)
        return written.result()

    async def _call(self) -> None:
        together = list(self._waiting.items())[:MARKERS_PER_CALL_MAX]
        markers = [marker for _, marker in together]
        try:
            outcomes = await self._service().write_markers(markers)
        except OttlaError as error:
            outcomes = [[error] * len(marker.partitions) for marker in markers]
        for (written, _), of_marker in zip(together, outcomes, strict=True):
            self._waiting.pop(written, None)
            if not written.done():
                written.set_result(of_marker)
