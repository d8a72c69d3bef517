"""The connection of a read, and the fetches from one partition.

Calls run on the blocking clients' event loop, so any thread can wait for them, also one that has a
running loop of its own. Closing the connection ends every wait.

An unclean election gives offsets to other records. Two logs that agree on the leader epoch of an
offset agree on everything before it (KIP-320). So each new leader must have the same epoch at the
end of the read, and the next read compares the epoch at its start.
"""

import asyncio
import threading
from collections.abc import Callable, Coroutine, Iterable, Mapping
from concurrent.futures import Future
from contextlib import suppress
from typing import Any, Final, NamedTuple

from ottla.client.admin.admin import Admin
from ottla.client.admin.logs import Logs
from ottla.client.admin.raw_fetch import fetch_raw
from ottla.client.admin.session import session_of
from ottla.client.backoff import Retries
from ottla.client.blocking.client import BlockingClient
from ottla.client.cluster_metadata import PartitionLeader, TopicLeaders
from ottla.client.errors import ClientClosedError, LogTruncatedError
from ottla.client.loop_thread import LoopThread
from ottla.client.metadata import patience_ms
from ottla.client.offset_lookup import EARLIEST, LATEST, OffsetLookup
from ottla.client.schemas.errors import SchemaNotFoundError
from ottla.client.schemas.listing import CONCURRENT_REQUESTS_MAX
from ottla.client.schemas.reading import registry_of
from ottla.client.schemas.versions import VERSIONS_MAX, Version, version_ids
from ottla.client.settings import SchemaSettings, connection_options
from ottla.common.record.batch import read_header
from ottla.common.runtime.bounded_map import for_each
from ottla.common.runtime.cache import Cache
from ottla.common.schemas.codec.framing import SchemaId
from ottla.common.schemas.model import ResolvedSchema
from ottla.model.administration import ConfigResource
from ottla.model.errors import (
    OffsetNotAvailableError,
    OffsetOutOfRangeError,
    OttlaError,
    TopicAuthorizationError,
)
from ottla.model.ids import TopicPartition
from ottla.tables.errors import TableError
from ottla.v1 import log_pb2

FETCH_WAIT_MS: Final = 500
"""How long a broker may wait for archived records before it responds without them."""

TOMBSTONE_RETENTION_DEFAULT_MS: Final = 24 * 3_600_000
"""The default of ``delete.retention.ms``."""


class Cluster(BlockingClient):
    """See above. Only :meth:`submit`, :meth:`run` and :meth:`stop` are for other threads."""

    def __init__(self, settings: SchemaSettings) -> None:
        self.admin = Admin(settings.bootstrap_servers, **connection_options(settings))
        self.registry = registry_of(settings)
        self._tasks: set[asyncio.Task[Any]] = set()
        self._ids: Cache[Version, int] = Cache(VERSIONS_MAX)
        self._resolved: dict[SchemaId, ResolvedSchema] = {}
        self._submitting = threading.RLock()
        super().__init__(start=self._connect, stop=self._disconnect)

    async def _connect(self) -> None:
        self._loop = asyncio.get_running_loop()
        await self.admin.start()
        self.session = session_of(self.admin)

    async def _disconnect(self) -> None:
        await asyncio.sleep(0)  # what was submitted begins
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await self.admin.stop()

    def stop(self) -> None:
        if LoopThread.is_current():  # the garbage collector has found a scan there
            threading.Thread(target=self.stop).start()
            return
        with self._submitting:
            super().stop()

    def submit[T](
        self, function: Callable[..., Coroutine[Any, Any, T]], *arguments: Any
    ) -> Future[T]:
        """Start a call."""

        async def call() -> T:
            task: Any = asyncio.current_task()
            self._tasks.add(task)
            try:
                return await function(*arguments)
            except asyncio.CancelledError:
                raise ClientClosedError("the read was closed before its end") from None
            finally:
                self._tasks.discard(task)

        with self._submitting:
            if self._is_stopped:
                raise ClientClosedError("the read was closed before its end")
            self.start()
            return asyncio.run_coroutine_threadsafe(call(), self._loop)

    def run[T](self, function: Callable[..., Coroutine[Any, Any, T]], *arguments: Any) -> T:
        """Return the result of a call."""
        return self.submit(function, *arguments).result()

    async def topic(self, name: str) -> TopicLeaders:
        """Return the id and the partitions of a topic."""
        timeout_ms = self.session.settings.request_timeout_ms
        return await self.session.metadata.topic(name, timeout_ms=timeout_ms)

    async def check_topic(self, name: str, topic_id: bytes) -> None:
        """Raise if the topic is gone, or is a new one. A fetch knows it only by name."""
        await self.session.metadata.renew()
        if (await self.topic(name)).topic_id != topic_id:
            raise TableError(f"topic {name!r} was deleted and recreated during the read; retry")

    async def tombstone_retention_ms(self, name: str, latest: bool | None) -> int | None:  # noqa: FBT001
        """Return how long compaction keeps a tombstone; ``None`` if the topic is not compacted.

        For a user who may not ask, ``latest`` decides whether it is, with the default retention.
        """
        resource, keys = ConfigResource.topic(name), ["cleanup.policy", "delete.retention.ms"]
        try:
            found = await self.admin.describe_configs([resource], keys=keys)
        except TopicAuthorizationError as error:
            if latest is not None:
                return TOMBSTONE_RETENTION_DEFAULT_MS if latest else None
            raise TableError(
                f"cannot determine whether topic {name!r} is compacted ({error}); specify "
                "latest=False for all records, or latest=True for the latest of each key"
            ) from error
        policy, retention_ms = map({e.key: e.value for e in found[resource]}.__getitem__, keys)
        return int(retention_ms) if "compact" in policy else None

    async def offsets(
        self, name: str, numbers: Iterable[int], question: int, *, is_committed: bool = True
    ) -> dict[int, int]:
        """Look up an offset in each partition; -1 if no record is as new as a timestamp."""
        partitions = [TopicPartition(name, each) for each in numbers]
        found = await self.offsets_of(partitions, question, is_committed=is_committed)
        return {each.partition: offset for each, offset in found.items()}

    async def offsets_of(
        self, partitions: Iterable[TopicPartition], question: int, *, is_committed: bool = True
    ) -> dict[TopicPartition, int]:
        """Like :meth:`offsets`, for the partitions of any topics."""
        session = self.session
        lookup = OffsetLookup(
            session.connections, session.metadata, session.settings, read_committed=is_committed
        )
        found = await lookup.find(dict.fromkeys(partitions, question))
        return {partition: each.offset for partition, each in found.items()}

    async def counts(self, name: str, ranges: Mapping[int, range]) -> dict[int, int]:
        """Count the stored records of each partition whose leader does so in time."""
        logs = Logs(self.admin, await self.admin.describe_topics([name]))
        requested = {TopicPartition(name, number): each for number, each in ranges.items()}
        found = await logs.count(requested, with_aborted=True)
        return {each.partition: count.records for each, count in found.items() if count.is_exact}

    async def versions(self, topic: str, schema_id: SchemaId) -> list[ResolvedSchema]:
        """Return a value's schema, and then its newer versions."""
        own, newer = await self.schema(schema_id), []

        async def load(other_id: int) -> ResolvedSchema | None:
            with suppress(SchemaNotFoundError):
                return await self.schema(other_id)
            return None

        ids: list[Any] = await version_ids(self.registry, schema_id, f"{topic}-value", self._ids)
        newer_ids = ids[: ids.index(schema_id)] if schema_id in ids else ids
        for schema in await for_each(newer_ids, load, at_once=CONCURRENT_REQUESTS_MAX):
            if schema == own:  # a record that names it by its GUID
                break
            newer.append(schema)
        return [own, *filter(None, reversed(newer))]

    async def schema(self, schema_id: SchemaId) -> ResolvedSchema:
        """Return a schema."""
        if schema_id not in self._resolved:
            self._resolved[schema_id] = await self.registry.resolved(schema_id)
        return self._resolved[schema_id]


class Fetched(NamedTuple):
    """Whole batches, the offset after them, and the last stable offset."""

    content: bytes
    next_offset: int
    stable_offset: int


class Log:
    """One partition, which had committed records from ``start`` to ``end`` when the read began."""

    def __init__(
        self, cluster: Cluster, partition: TopicPartition, topic_id: bytes, start: int, end: int
    ) -> None:
        self.partition, self.start, self.end = partition, start, end
        self._cluster, self._topic_id = cluster, topic_id
        self._leader: PartitionLeader | None = None
        self._end_epoch: int | None = None

    async def fetch(self, offset: int, size_bytes: int, *, is_committed: bool = True) -> Fetched:
        """Return batches. Waits through elections, and for the archive."""
        return await self._at_leader(
            offset,
            lambda leader: self._fetch(leader, offset, size_bytes, is_committed=is_committed),
        )

    async def epoch_before(self, offset: int) -> int | None:
        """Return the leader epoch of the previous offset; ``None`` if its batch was removed."""

        async def find(leader: PartitionLeader) -> int | None:
            return self._end_epoch if offset == self.end else await self._epoch(leader, offset)

        return await self._at_leader(offset, find)

    def truncated(self, offset: int) -> LogTruncatedError:
        """Return the error for a log that has lost records."""
        return LogTruncatedError(
            f"{self.partition} has lost records below offset {offset}, by an unclean election or a "
            "restore, so their offsets may now belong to other records; read it from the beginning",
            topic_partition=self.partition,
            offset=offset,
        )

    def expired(self, offset: int, start: int) -> OffsetOutOfRangeError:
        """Return the error for records that are gone."""
        return OffsetOutOfRangeError(
            f"offsets {offset} to {start - 1} of {self.partition} were deleted before they were "
            "read; start at a later time or offset, and raise the topic's retention"
        )

    async def _at_leader[T](
        self, offset: int, call: Callable[[PartitionLeader], Coroutine[Any, Any, T]]
    ) -> T:
        session = self._cluster.session
        timeout_ms = session.settings.request_timeout_ms
        retries = Retries(session.connections, timeout_ms, patience_ms=patience_ms)
        while True:
            try:
                return await call(await self._checked_leader())
            except OffsetOutOfRangeError:
                await self._cluster.check_topic(self.partition.topic, self._topic_id)
                start = await self._offset(EARLIEST)
                raise (
                    self.expired(offset, start) if offset < start else self.truncated(self.end)
                ) from None
            except OttlaError as error:
                try:
                    await retries.wait_or_raise(error)
                except OttlaError:
                    raise type(error)(
                        f"cannot read {self.partition} at offset {offset}: {error}"
                    ) from error
            await session.metadata.renew()

    async def _checked_leader(self) -> PartitionLeader:
        snapshot = self._cluster.session.metadata.snapshot
        if (leader := snapshot.leader_of(self.partition)) is None:
            raise snapshot.why_no_leader(self.partition)
        if leader != self._leader:
            epoch = await self._epoch(leader, self.end)
            if self._leader is None:
                self._end_epoch = epoch
            elif None not in (epoch, self._end_epoch) and epoch != self._end_epoch:
                raise self.truncated(self.end)
            self._leader = leader
        return leader

    async def _epoch(self, leader: PartitionLeader, offset: int) -> int | None:
        if offset <= self.start:
            return None
        try:
            fetched = await self._fetch(leader, offset - 1, 1, is_committed=False)
        except OffsetOutOfRangeError:
            if offset <= await self._offset(EARLIEST):
                return None
            raise
        header = read_header(fetched.content) if fetched.content else None
        if header is None or header.base_offset >= offset or not header.record_count:
            return None
        return header.partition_leader_epoch

    async def _offset(self, question: int, *, is_committed: bool = True) -> int:
        found = await self._cluster.offsets_of(
            [self.partition], question, is_committed=is_committed
        )
        return found[self.partition]

    async def _fetch(
        self, leader: PartitionLeader, offset: int, size_bytes: int, *, is_committed: bool
    ) -> Fetched:
        session = self._cluster.session
        if (address := session.metadata.snapshot.brokers.get(leader.broker_id)) is None:
            raise session.metadata.snapshot.why_no_leader(self.partition)
        requested = log_pb2.FetchPartition(
            topic=self.partition.topic,
            partition=self.partition.partition,
            offset=offset,
            max_bytes=size_bytes,
            current_leader_epoch=leader.leader_epoch,
        )
        batches, found = await fetch_raw(
            session, address, requested, max_wait_ms=FETCH_WAIT_MS, read_committed=is_committed
        )
        if found.next_offset > offset:
            return Fetched(bytes(batches), found.next_offset, found.last_stable_offset)
        if await self._offset(LATEST, is_committed=is_committed) <= offset:
            raise self.truncated(self.end)
        raise OffsetNotAvailableError(
            "the broker sent no records in time; if they are archived, check the object store, or "
            "raise request_timeout_ms"
        )
