"""The key indexes of one broker, which share two tasks, one thread and one memory budget.

One task scans the logs in turns, and flushes. Indexes that a request waits for get every other
turn. The second task merges runs, which can take seconds.
"""

import asyncio
from operator import attrgetter

from ottla.cluster.replicas.partitions.follower import Following
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.serving.keys.index import IndexContext, KeyIndex
from ottla.common.runtime.scheduler import give_way, paced
from ottla.model.errors import NotLeaderOrFollowerError
from ottla.model.ids import TopicPartition


class KeyIndexes:
    """See the module."""

    def __init__(self, context: IndexContext) -> None:
        self._context = context
        self._indexes: dict[TopicPartition, KeyIndex] = {}
        self._awaited: dict[KeyIndex, None] = {}
        self._due: dict[KeyIndex, None] = {}
        self._unmerged: dict[KeyIndex, None] = {}
        """Three queues without duplicates."""
        self._has_awaited = asyncio.Event()
        self._has_unmerged = asyncio.Event()
        self._unflushed_entries = 0
        """Of all indexes; counted anew at each interval."""
        self._is_stopped = False

    def of(self, partition: Partition) -> KeyIndex:
        """Return a partition's index, which is kept up to date from now on.

        Raises :exc:`NotLeaderOrFollowerError` if the partition is no longer hosted.
        """
        name = partition.topic_partition
        index = self._indexes.get(name)
        if index is not None and index.partition is partition:
            return index
        assert partition.settings.has_key_index, partition
        if self._is_stopped or not self._context.is_hosted(partition):
            raise NotLeaderOrFollowerError(
                f"this broker no longer hosts {name}; refresh the metadata"
            )
        if index is not None:
            index.close()  # first, because both have the same path
        index = self._indexes[name] = KeyIndex(partition, self._context, self._hurry)
        return index

    def is_behind(self, following: Following) -> bool:
        """See :meth:`KeyIndex.check_is_behind`."""
        index = self._indexes.get(following.topic_partition)
        return index is not None and index.check_is_behind(is_in_sync=following.is_in_sync)

    async def run(self) -> None:
        """Keep the indexes up to date until cancelled; then have the thread close their files."""
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._merge())
                await self._scan()
        finally:
            self._is_stopped = True
            for index in self._indexes.values():
                index.close()

    def _hurry(self, index: KeyIndex) -> None:
        self._awaited[index] = None
        self._has_awaited.set()

    async def _scan(self) -> None:
        clock = self._context.clock
        while True:
            await self._find_work()
            next_ms = clock.now_ms() + self._context.sizes.interval_ms
            while (left_ms := next_ms - clock.now_ms()) > 0:
                if not self._awaited and not self._due:
                    self._has_awaited.clear()
                    try:
                        async with asyncio.timeout(left_ms / 1000):
                            await self._has_awaited.wait()
                    except TimeoutError:
                        break
                for queue in (self._awaited, self._due):
                    if queue:
                        await self._advance(_take(queue))

    async def _find_work(self) -> None:
        self._unflushed_entries = 0
        async for name in paced(list(self._indexes)):
            index = self._indexes[name]
            if not self._context.is_hosted(index.partition):
                self._indexes.pop(name).close()
                continue
            self._unflushed_entries += index.unflushed_entries
            if index.is_scan_due or index.is_flush_due:
                self._due[index] = None
            self._merge_if_due(index)

    async def _advance(self, index: KeyIndex) -> None:
        await give_way()
        budget = self._context.sizes.memory_entries
        if index.is_scan_due:
            before = index.unflushed_entries
            has_more = await index.scan(has_memory=self._unflushed_entries < 2 * budget)
            self._unflushed_entries += index.unflushed_entries - before
            if has_more:
                self._due[index] = None
        if index.is_flush_due:
            await self._flush(index)
        if self._unflushed_entries > budget:
            by_size = sorted(self._indexes.values(), key=attrgetter("unflushed_entries"))
            if largest := next((each for each in reversed(by_size) if each.can_flush), None):
                await self._flush(largest)

    async def _flush(self, index: KeyIndex) -> None:
        before = index.unflushed_entries
        await index.flush()
        self._unflushed_entries += index.unflushed_entries - before
        self._merge_if_due(index)

    def _merge_if_due(self, index: KeyIndex) -> None:
        if index.is_merge_due:
            self._unmerged[index] = None
            self._has_unmerged.set()

    async def _merge(self) -> None:
        while True:
            await self._has_unmerged.wait()
            self._has_unmerged.clear()
            while self._unmerged:
                await give_way()
                if (index := _take(self._unmerged)).is_merge_due:
                    await index.merge()


def _take(queue: dict[KeyIndex, None]) -> KeyIndex:
    index = next(iter(queue))
    del queue[index]
    return index
