"""Applies erasures to all replicas of a broker, and reports what the broker still holds.

Records also stay in the journal, and in files that have left their logs and await removal. So a
*sweep* follows whenever a replica has finished an erasure, or has left the broker: it removes those
files now, and zeroes the journal. Until then the replica counts as unfinished. A broker also sweeps
once after each start, because nothing records that it has.

Any broker may have cached the records for its subscribers. So a replica that has rewritten a
segment also reports the erasure until those caches have expired.
"""

from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from ottla.cluster.api.erasure_index import ErasureIndex, PartitionKey
from ottla.cluster.replicas.compaction.compactor import Compactor
from ottla.cluster.replicas.compaction.swaps import LogChangedError
from ottla.cluster.replicas.erasure.delivered import DeliveredRecords
from ottla.cluster.replicas.erasure.passes import ErasurePasses, PassFailedError
from ottla.cluster.replicas.erasure.progress import Unfinished, first_unfinished, reached_end
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.common.runtime.clock import BrokerClock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.scheduler import paced
from ottla.model.erasure_requests import HolderKind
from ottla.model.erasures import Erasure, Holding
from ottla.model.errors import StorageError
from ottla.model.ids import BrokerId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.limits import CHUNK_KEPT_MS
from ottla.model.replacing import replace

ERASURE_RETRY_MS: Final = 10_000
"""The pause after a failure, such as a full disk. A retry reads up to the same segment again."""

CACHED_MS: Final = CHUNK_KEPT_MS + 2_000
"""The margin is for a read that was under way, and for the timer that evicts its records."""

ERASURE_FAILED: Final = Event("erasure.failed", Severity.WARNING)


class _Held(NamedTuple):
    """A partition that may have records of all but the cluster's first so many erasures."""

    name: TopicPartition
    erasures_applied: int
    reason: str = ""


class _Finished(NamedTuple):
    """A replica that has finished so many erasures, with what would change that."""

    partition: Partition
    cuts: int
    end_offset: int
    erasures_applied: int


class _Cached(NamedTuple):
    key: PartitionKey
    held: _Held
    until_ms: int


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
        self._delivered = DeliveredRecords(index, compactor, clock)
        self._swaps = compactor.swaps
        compactor.erase = self.run_due
        self._sweep = sweep
        self._clock = clock
        self._assigned: dict[PartitionKey, TopicPartition] = {}
        """This broker's partitions that an erasure reaches."""
        self._assigned_in: ClusterImage | None = None
        self._finished: dict[PartitionKey, _Finished] = {}
        self._failures: dict[PartitionKey, _Failure] = {}
        self._unswept: dict[PartitionKey, _Held] = {}
        """What has been unfinished at some time since the last sweep."""
        self._swept_count = 0
        """How many erasures there were at the last sweep."""
        self._sweep_failure = ""
        self._cached: list[_Cached] = []

    async def holdings(self, erasures: Sequence[Erasure]) -> Iterable[Holding]:
        """Return what this broker's replicas and journal may still have of some erasures."""
        unfinished = await self._unfinished()
        found = []
        async for key, unswept in paced(list(self._unswept.items())):
            held = unfinished.get(key)
            for number, holding in self._holdings_in(key, unswept, erasures):
                is_unfinished = held is not None and number >= held.erasures_applied
                reason = held.reason if held and is_unfinished else self._sweep_failure
                found.append(replace(holding, reason=reason))
        return found + [
            Holding(
                erasure_id=each.erasure_id, place=HolderKind.JOURNAL, reason=self._sweep_failure
            )
            for each in erasures
            if self._index.number_of(each.erasure_id) >= self._swept_count
        ]

    async def cached(self, erasures: Sequence[Erasure]) -> Iterable[Holding]:
        """Return what subscribers may still get from a cache. Ask after :meth:`holdings`."""
        now_ms = self._clock.now_ms()
        found = [
            holding
            async for key, held, until_ms in paced(list(self._cached))
            if now_ms < until_ms
            for _, holding in self._holdings_in(key, held, erasures)
        ]
        return list(dict.fromkeys(found))

    def _holdings_in(
        self, key: PartitionKey, held: _Held, erasures: Sequence[Erasure]
    ) -> Iterator[tuple[int, Holding]]:
        ids = {each.erasure_id for each in erasures}
        reaches = self._index.of(key, first=held.erasures_applied)
        for number, erasure_id in {it.number: it.erasure.erasure_id for it in reaches}.items():
            if erasure_id in ids:
                topic, partition = held.name
                holding = Holding(
                    erasure_id=erasure_id,
                    place=HolderKind.REPLICA,
                    topic=topic,
                    partition=partition,
                    reason=held.reason,
                )
                yield number, holding

    async def run_due(self) -> None:
        """Do all that can be done now. Not while a log is being compacted."""
        if not self._hosted.image.erasures:
            return
        now_ms = self._clock.now_ms()
        self._cached = [each for each in self._cached if now_ms < each.until_ms]
        if unfinished := await self._unfinished():
            async for key in paced(unfinished):
                if (partition := self._hosted.by_topic_id(*key)) is not None:
                    erased_segments = partition.log.erased_segments
                    await self._apply(key, partition)
                    if partition.log.erased_segments != erased_segments:
                        self._wait_for_caches(key)
            await self._passes.end_round()
        count = len(self._hosted.image.erasures)
        unfinished = await self._unfinished()
        advanced = {
            key: unfinished.get(key)
            for key, held in self._unswept.items()
            if key not in unfinished or unfinished[key].erasures_applied > held.erasures_applied
        }
        if advanced or count > self._swept_count:
            await self._sweep_after(advanced, count)

    async def _apply(self, key: PartitionKey, partition: Partition) -> None:
        failure = self._failures.get(key)
        if failure is not None and self._clock.now_ms() < failure.retry_at_ms:
            return
        try:
            with suppress(LogChangedError):
                await self._delivered.apply(partition)
                waiting = self._delivered.first_waiting(partition)
                count = len(self._index.erasures) if waiting is None else waiting
                await self._passes.apply(partition, count)
        except (PassFailedError, StorageError) as error:
            if isinstance(error, StorageError) and self._swaps.is_hosted(partition):
                partition.directory.fail(error)
            name = partition.topic_partition
            emit(ERASURE_FAILED, about=str(name), partition=name, reason=str(error))
            self._failures[key] = _Failure(str(error), self._clock.now_ms() + ERASURE_RETRY_MS)
        else:
            self._failures.pop(key, None)

    def _wait_for_caches(self, key: PartitionKey) -> None:
        held = self._unswept[key]._replace(reason="its records stay cached for a few seconds")
        self._cached.append(_Cached(key, held, self._clock.now_ms() + CACHED_MS))

    async def _sweep_after(self, advanced: Mapping[PartitionKey, _Held | None], count: int) -> None:
        try:
            await self._sweep()
            for name in sorted(self._unswept[key].name for key in advanced):
                if (partition := self._hosted.partitions.get(name)) is not None:
                    await self._swaps.on_log_thread(partial(_sync_removals, partition))
        except (OSError, StorageError) as error:
            self._sweep_failure = str(error)
            emit(ERASURE_FAILED, about="sweep", reason=self._sweep_failure)
            return
        self._swept_count, self._sweep_failure = count, ""
        for key, held in advanced.items():
            if held is None:
                del self._unswept[key]
            else:
                self._unswept[key] = held

    async def _unfinished(self) -> dict[PartitionKey, _Held]:
        """Look at all replicas, and remember the result for the next sweep."""
        await self._follow_metadata()
        found = {}
        async for key, name in paced(list(self._assigned.items())):
            if (unfinished := self._unfinished_in(key, name)) is not None:
                held = found[key] = _Held(name, *unfinished)
                if held.erasures_applied < self._unswept.setdefault(key, held).erasures_applied:
                    self._unswept[key] = held
        return found

    def _unfinished_in(self, key: PartitionKey, name: TopicPartition) -> Unfinished | None:
        index, partition = self._index, self._hosted.by_topic_id(*key)
        if partition is None:
            self._finished.pop(key, None)
            error = self._hosted.offline.get(name)
            return Unfinished(0, "" if error is None else f"it is offline: {error}")
        count, known = index.of(key)[-1].number + 1, self._finished.get(key)
        state = _Finished(partition, partition.log.cuts, reached_end(index, partition), count)
        if known == state and not partition.is_truncating:
            return None
        first = known.erasures_applied if known and known[:2] == state[:2] else 0
        found = first_unfinished(index, partition, first)
        if found is None:
            self._finished[key] = state
        elif (failure := self._failures.get(key)) is not None:
            return found._replace(reason=failure.reason)
        elif not found.reason and self._delivered.first_waiting(partition) is not None:
            return found._replace(reason="delivered records are yet to be compacted")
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
