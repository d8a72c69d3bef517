"""Starts a broker's key indexes when it first hosts an indexed partition; until then, nothing."""

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from ottla.broker.control_wiring import ControlParts
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.replicas.replication.replica_fetcher import ReplicaFetcher
from ottla.model.errors import RequestTimedOutError

if TYPE_CHECKING:
    from ottla.cluster.serving.keys.indexes import KeyIndexes

CLOSE_MAX_MS: Final = 2_000
"""How long a stop waits for the files to be closed. They are also valid if they are not."""

DISCARD_MAX_MS: Final = 30_000
"""How long an erasure waits for an index, while other logs wait for the erasure."""


class IndexParts:
    """See the module."""

    def __init__(
        self,
        control: ControlParts,
        replicas: ReplicaManager,
        fetcher: ReplicaFetcher,
        readers: Executor,
        count_rebuild: Callable[[], None],
    ) -> None:
        self._control = control
        self._replicas = replicas
        self._readers = readers
        self._count_rebuild = count_rebuild
        self._started: tuple[KeyIndexes, Executor] | None = None
        self._is_needed = asyncio.Event()
        replicas.index_needed = lambda partition: self.get().of(partition)
        fetcher.is_index_behind = lambda following: self.get().is_behind(following)

    def get(self) -> KeyIndexes:
        """Return the indexes."""
        if self._started is None:
            thread = self._control.surroundings.threads("ottla-keys", 1)
            self._started = self._wire(thread), thread
            self._is_needed.set()
        return self._started[0]

    async def forget_erased(self, partition: Partition) -> None:
        """Discard a partition's index; raises an :exc:`OttlaError` if its files may be left."""
        try:
            async with asyncio.timeout(DISCARD_MAX_MS / 1000):
                await self.get().of(partition).forget_erased()
        except TimeoutError:
            raise RequestTimedOutError(
                f"the key index of {partition.topic_partition} was not discarded within "
                f"{DISCARD_MAX_MS} ms; check the disk"
            ) from None

    async def run(self) -> None:
        """Run the indexes, once there are any, until cancelled."""
        await self._is_needed.wait()
        assert self._started is not None
        indexes, thread = self._started
        try:
            await indexes.run()
        except asyncio.CancelledError:
            with suppress(TimeoutError):
                async with asyncio.timeout(CLOSE_MAX_MS / 1000):
                    await asyncio.get_running_loop().run_in_executor(thread, lambda: None)
            thread.shutdown(wait=False)
            raise

    def _wire(self, thread: Executor) -> KeyIndexes:
        from ottla.cluster.serving.keys.index import IndexContext  # noqa: PLC0415
        from ottla.cluster.serving.keys.indexes import KeyIndexes  # noqa: PLC0415
        from ottla.storage.keys.index_file import Connections, IndexFile  # noqa: PLC0415

        surroundings, hosted = self._control.surroundings, self._replicas.partitions
        sizes = surroundings.key_index_sizes
        connections = Connections(surroundings.open_database, open_max=sizes.open_files)

        def file_of(partition: Partition) -> IndexFile:
            cluster_id = self._control.applied.image.cluster_id
            owner = f"{cluster_id} {partition.topic_id} {partition.topic_partition.partition}"
            return IndexFile(partition.log.directory, owner, connections, surroundings.file_system)

        return KeyIndexes(
            IndexContext(
                sizes=sizes,
                clock=surroundings.clock,
                random=surroundings.random,
                thread=thread,
                readers=self._readers,
                file_of=file_of,
                is_hosted=lambda partition: hosted.get(partition.topic_partition) is partition,
                count_rebuild=self._count_rebuild,
            )
        )
