"""Applies erasures to all replicas of a broker, and reports what the broker still holds.

Records also stay in the journal, and in files that have left their logs and await removal. So a
*sweep* follows whenever a replica has finished an erasure, or has left the broker: it removes those
files now, and zeroes the journal. Until then the replica counts as unfinished. A broker also sweeps
once after each start, because nothing records that it has.

Any broker may have cached the records for its subscribers. So a replica that has rewritten a
segment also reports the erasure until those caches have expired.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from ottla.cluster.api.erasure_index import ErasureIndex, PartitionKey
from ottla.cluster.replicas.compaction.compactor import Compactor
from ottla.cluster.replicas.compaction.swaps import LogChangedError
from ottla.cluster.replicas.erasure.delivered import DeliveredRecords
from ottla.cluster.replicas.erasure.passes import ErasurePasses, PassFailedError
from ottla.cluster.replicas.erasure.progress import reached_end, unfinished_in
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.model.erasure_requests import HolderKind
from ottla.model.erasures import Erasure, Holding
from ottla.model.errors import StorageError
from ottla.model.ids import BrokerId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.limits import CHUNK_KEPT_MS
from ottla.runtime.clock import BrokerClock
from ottla.runtime.logging import Event, Severity, emit
from ottla.runtime.scheduler import paced

ERASURE_RETRY_MS: Final = 10_000
"""The pause after a failure, such as a full disk. A retry reads up to the same segment again."""

CACHED_MS: Final = CHUNK_KEPT_MS + 2_000
"""The margin is for a read that was under way, and for the timer that evicts its records."""

ERASURE_FAILED: Final = Event("erasure.failed", Severity.WARNING)

_Unfinished = dict[tuple[TopicPartition, str], str]
"""What each replica awaits, for each erasure."""


class _Failure(NamedTuple):
    reason: str
    retry_at_ms: int


class ReplicaEraser:
    """See the module. Used on the event loop."""

    def __init__(
        self,
        broker_id: BrokerId,
        hosted: ReplicaManager,
        index: ErasureIndex,
        compactor: Compactor,
        *,
        sweep: Callable[[], Awaitable[None]],
        wait_for_syncs: Callable[[], Awaitable[None]],
        discard_index: Callable[[Partition], Awaitable[None]],
        clock: BrokerClock,
    ) -> None:
        """Run in the task of ``compactor``. The callables raise if they leave anything."""
        self._broker_id = broker_id
        self._hosted = hosted
        self._index = index
        self._passes = ErasurePasses(
            index,
            compactor,
            wall_ms=clock.wall_ms,
            wait_for_syncs=wait_for_syncs,
            discard_index=discard_index,
        )
        self._delivered = DeliveredRecords(compactor, clock)
        self._swaps = compactor.swaps
        compactor.erase = self.run_due
        self._sweep = sweep
        self._clock = clock
        self._assigned: dict[PartitionKey, TopicPartition] = {}
        """This broker's partitions that an erasure reaches."""
        self._assigned_in: ClusterImage | None = None
        self._finished: dict[PartitionKey, tuple[Partition, int, int, int]] = {}
        """The replicas that have finished everything, with what would change that."""
        self._failures: dict[PartitionKey, _Failure] = {}
        self._unswept: _Unfinished = {}
        """What has been unfinished at some time since the last sweep."""
        self._swept_count = 0
        """How many erasures there were at the last sweep."""
        self._sweep_failure = ""
        self._cached_until_ms: dict[tuple[TopicPartition, str], int] = {}

    async def holdings(self, erasures: Sequence[Erasure]) -> Iterable[Holding]:
        """Return what this broker's replicas and journal may still have of some erasures."""
        ids = {each.erasure_id for each in erasures}
        unfinished = await self._unfinished()
        found = [
            Holding(
                erasure_id=erasure_id,
                place=HolderKind.REPLICA,
                topic=name.topic,
                partition=name.partition,
                reason=unfinished.get((name, erasure_id), self._sweep_failure),
            )
            for name, erasure_id in self._unswept | unfinished
            if erasure_id in ids
        ]
        return found + [
            Holding(
                erasure_id=each.erasure_id, place=HolderKind.JOURNAL, reason=self._sweep_failure
            )
            for each in erasures
            if self._index.number_of(each.erasure_id) >= self._swept_count
        ]

    async def cached(self, erasures: Sequence[Erasure]) -> Iterable[Holding]:
        """Return what subscribers may still get from a cache. Ask after :meth:`holdings`."""
        ids, now_ms = {each.erasure_id for each in erasures}, self._clock.now_ms()
        return [
            Holding(
                erasure_id=erasure_id,
                place=HolderKind.REPLICA,
                topic=name.topic,
                partition=name.partition,
                reason="its records stay cached for a few seconds",
            )
            for (name, erasure_id), until_ms in self._cached_until_ms.items()
            if erasure_id in ids and now_ms < until_ms
        ]

    async def run_due(self) -> None:
        """Do all that can be done now. Not while a log is being compacted."""
        if not (known := len(self._hosted.image.erasures)):
            return
        now_ms = self._clock.now_ms()
        self._cached_until_ms = {k: v for k, v in self._cached_until_ms.items() if now_ms < v}
        if unfinished := await self._unfinished():
            names = {name for name, _ in unfinished}
            async for key, name in paced(list(self._assigned.items())):
                if name in names and (partition := self._hosted.by_topic_id(*key)) is not None:
                    erased_segments = partition.log.erased_segments
                    await self._apply(key, partition)
                    for each in self._index.of(key, first=known):  # It may have applied them too.
                        self._unswept.setdefault((name, each.erasure.erasure_id), "")
                    if partition.log.erased_segments != erased_segments:
                        self._wait_for_caches(name)
            await self._passes.end_round()
        count = len(self._hosted.image.erasures)
        unfinished = await self._unfinished()
        if (finished := self._unswept.keys() - unfinished.keys()) or count > self._swept_count:
            await self._sweep_after(finished, count)

    async def _apply(self, key: PartitionKey, partition: Partition) -> None:
        failure = self._failures.get(key)
        if failure is not None and self._clock.now_ms() < failure.retry_at_ms:
            return
        try:
            with suppress(LogChangedError):
                await self._passes.apply(partition)
                await self._delivered.apply(partition, self._index.of(key))
        except (PassFailedError, StorageError) as error:
            if isinstance(error, StorageError) and self._swaps.is_hosted(partition):
                partition.directory.fail(error)
            name = partition.topic_partition
            emit(ERASURE_FAILED, about=str(name), partition=name, reason=str(error))
            self._failures[key] = _Failure(str(error), self._clock.now_ms() + ERASURE_RETRY_MS)
        else:
            self._failures.pop(key, None)

    def _wait_for_caches(self, name: TopicPartition) -> None:
        until_ms = self._clock.now_ms() + CACHED_MS
        self._cached_until_ms |= {each: until_ms for each in self._unswept if each[0] == name}

    async def _sweep_after(self, finished: set[tuple[TopicPartition, str]], count: int) -> None:
        try:
            await self._sweep()
            for name in sorted({name for name, _ in finished}):
                if (partition := self._hosted.partitions.get(name)) is not None:
                    await self._swaps.on_log_thread(partial(_sync_removals, partition))
        except (OSError, StorageError) as error:
            self._sweep_failure = str(error)
            emit(ERASURE_FAILED, about="sweep", reason=self._sweep_failure)
            return
        self._swept_count, self._sweep_failure = count, ""
        for each in finished:
            del self._unswept[each]

    async def _unfinished(self) -> _Unfinished:
        """Look at all replicas, and remember the result for the next sweep."""
        await self._follow_metadata()
        found: _Unfinished = {}
        async for key, name in paced(list(self._assigned.items())):
            for erasure_id, reason in self._unfinished_in(key, name).items():
                found[name, erasure_id] = reason
        self._unswept |= found
        return found

    def _unfinished_in(self, key: PartitionKey, name: TopicPartition) -> dict[str, str]:
        reaches, partition = self._index.of(key), self._hosted.by_topic_id(*key)
        if partition is None:
            self._finished.pop(key, None)
            error = self._hosted.offline.get(name)
            reason = "" if error is None else f"it is offline: {error}"
            return {each.erasure.erasure_id: reason for each in reaches}
        state = partition, len(reaches), partition.log.cuts, reached_end(self._index, partition)
        if self._finished.get(key) == state and not partition.is_truncating:
            return {}
        found = self._delivered.unfinished(partition, reaches) | unfinished_in(
            self._index, partition
        )
        if not found:
            self._finished[key] = state
        elif (failure := self._failures.get(key)) is not None:
            return dict.fromkeys(found, failure.reason)
        return found

    async def _follow_metadata(self) -> None:
        image = self._hosted.image
        if image is self._assigned_in:
            return
        await self._index.catch_up()
        assigned = {}
        async for key in paced(list(self._index.partitions())):
            name = TopicPartition(image.topic_names.get(key[0], ""), key[1])
            found = image.partition(name)
            if found is not None and self._broker_id in found.replicas:
                assigned[key] = name
        newest = self._assigned_in
        if newest is None or newest.metadata_offset <= image.metadata_offset:
            self._assigned, self._assigned_in = assigned, image
            self._finished = {k: v for k, v in self._finished.items() if k in assigned}
            self._failures = {k: v for k, v in self._failures.items() if k in assigned}


def _sync_removals(partition: Partition) -> None:
    with suppress(FileNotFoundError):
        partition.log.file_system.sync_directory(partition.log.directory)
