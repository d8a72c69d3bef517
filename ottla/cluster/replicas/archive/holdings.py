"""Reports what the archive, and this broker's cache of it, may still have of erasures."""

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.replicas.archive.cache import ChunkCache
from ottla.cluster.replicas.archive.erasing import ArchiveErasing
from ottla.cluster.replicas.archive.owner import ArchivedPartition, key_of
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.common.runtime.objects import StoreError
from ottla.common.runtime.scheduler import paced
from ottla.model.erasure_requests import HolderKind
from ottla.model.erasures import Erasure, Holding
from ottla.model.ids import TopicId
from ottla.storage.chunks.names import topic_in
from ottla.storage.uuid_text import uuid_to_text

LISTING_MAX_MS: Final = 2_000
"""How long a request waits for the store to show whether a deleted topic still has objects."""

_CACHED: Final = "this broker's cache has a copy of its objects"


class ArchiveHoldings:
    """A source for :class:`~ottla.cluster.api.holdings.Holdings`.

    Every replica reports its partition, so that one without a leader is reported too.
    """

    def __init__(
        self,
        hosted: ReplicaManager,
        cache: ChunkCache,
        erasing: ArchiveErasing,
        metadata: MetadataCache,
    ) -> None:
        self._hosted = hosted
        self._cache = cache
        self._objects = cache.objects
        self._erasing = erasing
        self._metadata = metadata

    async def __call__(self, erasures: Sequence[Erasure]) -> Iterable[Holding]:
        if self._metadata.image.archive is None:
            return ()
        found: list[Holding] = []
        async for partition in paced(list(self._hosted.partitions.values())):
            if archive := self._objects.committed(partition):
                reason = self._erasing.problem_of(partition)
                found += self._after(partition, archive.erasures_collected, reason)
        for cached in self._cache.copies():
            found += self._after(cached.chunk.partition, cached.erasures_collected, _CACHED)
        if self._cache.has_old_files:
            found += (
                Holding(erasure_id=each.erasure_id, place=HolderKind.ARCHIVE, reason=_CACHED)
                for each in erasures
            )
        found += await self._of_deleted_topics(erasures)
        wanted = {each.erasure_id for each in erasures}
        first = {(it.erasure_id, it.topic, it.partition): it for it in reversed(found)}
        return [each for each in reversed(first.values()) if each.erasure_id in wanted]

    def _after(self, partition: ArchivedPartition, count: int, reason: str) -> Iterator[Holding]:
        for each in self._objects.erasures.covering(key_of(partition), first=count):
            yield Holding(
                erasure_id=each.erasure.erasure_id,
                place=HolderKind.ARCHIVE,
                topic=partition.topic_partition.topic,
                partition=partition.topic_partition.partition,
                reason=reason,
            )

    async def _of_deleted_topics(self, erasures: Sequence[Erasure]) -> list[Holding]:
        known = self._metadata.image.topic_names
        deleted = [
            (erasure, topic)
            async for erasure in paced(erasures)
            for topic in erasure.topics
            if topic.topic_id not in known
        ]
        if not deleted or not self._objects.has_store:
            return []
        stored = {topic.topic_id for _, topic in deleted}
        reason = "the topic was deleted, and its objects stay for archive.delete.delay.ms"
        try:
            async with asyncio.timeout(LISTING_MAX_MS / 1000):
                stored = await self._with_objects(stored)
        except (StoreError, TimeoutError) as error:
            reason = (
                f"the topic was deleted, but the store cannot be listed: {str(error) or 'timeout'}"
            )
        return [
            Holding(
                erasure_id=erasure.erasure_id,
                place=HolderKind.ARCHIVE,
                topic=topic.name,
                reason=reason,
            )
            for erasure, topic in deleted
            if topic.topic_id in stored
        ]

    async def _with_objects(self, topic_ids: set[TopicId]) -> set[TopicId]:
        store, prefix = self._objects.store, self._objects.prefix
        await self._objects.check_identity()
        listed = map(topic_in, await store.children(prefix))
        return {
            each
            for each in listed
            if each and each in topic_ids and await store.list(f"{prefix}/{uuid_to_text(each)}")
        }
