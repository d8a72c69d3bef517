"""Deletes the objects that no manifest names, ``archive.delete.delay.ms`` after finding them.

===================================  ===============================================================
garbage                              found by
===================================  ===============================================================
expired chunks, replaced pages       the leader that committed the change
what a crash or a failure left       a *sweep*: the leader compares a listing with the manifest, one
                                     delay after its election or a failure, and then rarely
deleted topics                       the controller, which lists the cluster's directory
===================================  ===============================================================

Garbage never becomes named again (:mod:`ottla.storage.chunks.names`), so an old image or a lost
leadership does no harm. Nothing is deleted without :meth:`Claims.may_delete`. A sweep spares
what a repair may need: everything below an unreadable page or a placeholder. It also obeys the
markers of :mod:`ottla.cluster.replicas.archive.later_uploads`, until the archive's start has passed
them.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from ottla.cluster.quorum.controller.catch_up import MetadataCatchUp
from ottla.cluster.replicas.archive.claims import Claims
from ottla.cluster.replicas.archive.later_uploads import LaterUploads
from ottla.cluster.replicas.archive.objects import ArchiveObjects
from ottla.cluster.replicas.archive.owner import ArchivedPartition
from ottla.cluster.replicas.archive.survey import OBJECT_FAULTS, Survey
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.objects import ObjectDeniedError, StoreError
from ottla.common.runtime.scheduler import paced
from ottla.model.archive import Archive, ArchiveEntry
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicId, TopicPartition
from ottla.storage.chunks.manifest import path_to
from ottla.storage.chunks.names import (
    KEPT,
    attempt_of,
    is_kept,
    is_placeholder,
    marker_of,
    parse_name,
)

ROUNDS_PER_DELAY: Final = 5
"""Claims are renewed in each round, so those of a copy are seen well within the delay."""

DELAYS_PER_SWEEP: Final = 288
"""The number of delays between the sweeps of a partition without failures: a day, by default."""

WAITING_MAX: Final = 100_000
"""Objects that wait for their deletion. Further ones are left to a later sweep."""

DELETED_AT_ONCE: Final = 1_000
"""What S3 accepts in one request."""

DELETION_FAILED: Final = Event("archive.deletion_failed", Severity.WARNING)
TOPIC_DELETED: Final = Event("archive.topic_deleted")


class _Owner(NamedTuple):
    topic_id: TopicId
    topic_partition: TopicPartition


def _owner(partition: ArchivedPartition) -> _Owner:
    return _Owner(partition.topic_id, partition.topic_partition)


class _Garbage(NamedTuple):
    due_ms: int
    owner: _Owner
    name: str
    page: ArchiveEntry | None
    """The object's entry as a page, if everything below it is garbage too."""


class Unnamed(NamedTuple):
    """The stored objects that a partition's manifest does not name, and never will."""

    garbage: list[str]
    kept: list[str]
    """Those that have a marker."""


class _KeptTopicError(StoreError):
    """An unknown topic has a marker."""


async def _each_despite_faults(steps: Iterable[Callable[[], Awaitable[None]]]) -> None:
    """Trouble with one object does not prevent the other steps, and is raised after them."""
    failure: StoreError | None = None
    for step in steps:
        try:
            await step()
        except StoreError as error:
            if not isinstance(error, (*OBJECT_FAULTS, _KeptTopicError)):
                raise
            failure = error
    if failure is not None:
        raise failure


class Collector:
    """Deletes the objects that no manifest names. It is used on one event loop."""

    def __init__(
        self,
        hosted: ReplicaManager,
        objects: ArchiveObjects,
        claims: Claims,
        catch_up: MetadataCatchUp,
        *,
        clock: Clock,
        delay_ms: Callable[[], int],
    ) -> None:
        self.problem = ""
        """Why the last round has failed; empty if it has not."""
        self.delays_per_sweep = DELAYS_PER_SWEEP
        self._hosted = hosted
        self._objects = objects
        self._claims = claims
        self._catch_up = catch_up
        self._later = LaterUploads(objects, claims, catch_up)
        self._clock = clock
        self._delay_ms = delay_ms
        self._waiting: deque[_Garbage] = deque()
        self._sweeps: dict[_Owner, int] = {}
        """The time when each partition's sweep is due."""
        self._led: dict[_Owner, int] = {}
        """The leader epochs of the archived partitions that this broker leads."""
        self._deleted_topics: dict[str, int] = {}
        """The directory of each deleted topic, and the time when its deletion is due."""

    @property
    def delay_ms(self) -> int:
        """How long garbage stays, and how long a write may take to complete."""
        return self._delay_ms()

    def discard(
        self,
        partition: ArchivedPartition,
        dropped: Sequence[ArchiveEntry],
        replaced: Sequence[ArchiveEntry],
    ) -> None:
        """Delete the garbage of a committed change; see :class:`ArchiveChange`."""
        for entry in dropped:
            self._add(partition, entry.name, entry if entry.height else None)
        for entry in replaced:
            self._add(partition, entry.name)

    def sweep_soon(self, partition: ArchivedPartition) -> None:
        """Look for the garbage of a partition, after late writes have completed."""
        owner, soon_ms = _owner(partition), self._clock.now_ms() + self._delay_ms()
        self._sweeps[owner] = min(self._sweeps.get(owner, soon_ms), soon_ms)

    async def sweep_now(self, partition: ArchivedPartition) -> Unnamed | None:
        """Sweep a partition; ``None`` if nothing may be deleted yet. Raises :exc:`OttlaError`."""
        if not await self._claims.may_delete():
            return None
        await self._later.keep_uploads(partition)
        return await self._sweep(_owner(partition))

    async def keep_later_uploads(self, partition: ArchivedPartition) -> None:
        """Must precede a change of the partition's archive; raises :exc:`OttlaError`."""
        await self._later.keep_uploads(partition)

    async def run(self) -> None:
        """Do rounds, until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._renew_claims())
            while True:
                await asyncio.sleep(self._delay_ms() / ROUNDS_PER_DELAY / 1000)
                await self.run_due()

    async def _renew_claims(self) -> None:
        """A long sweep must not delay this. :meth:`run_due` reports the store's failures."""
        while True:
            await asyncio.sleep(self._delay_ms() / ROUNDS_PER_DELAY / 1000)
            if self._claims.is_renewed_here:
                with suppress(OttlaError):
                    await self._claims.renew()

    async def run_due(self) -> None:
        """Do one round."""
        if self._catch_up.image.archive is None:
            return
        self._plan_sweeps()
        try:
            await self._claims.settle_creation()
            await self._later.keep_topics()
            if await self._claims.may_delete():
                await _each_despite_faults((self._delete_due, self._delete_topics, self._sweep_due))
        except StoreError as error:
            if not self.problem:
                emit(DELETION_FAILED, reason=str(error))
            self.problem = str(error)
        except OttlaError:
            return  # There is no controller, which is reported elsewhere.
        else:
            self.problem = ""

    # --- Known garbage ---

    def _add(
        self, partition: ArchivedPartition, name: str, page: ArchiveEntry | None = None
    ) -> None:
        if len(self._waiting) >= WAITING_MAX:
            self.sweep_soon(partition)
            return
        due_ms = self._clock.now_ms() + self._delay_ms()
        self._waiting.append(_Garbage(due_ms, _owner(partition), name, page))

    async def _delete_due(self) -> None:
        waiting, now_ms = self._waiting, self._clock.now_ms()
        while waiting and waiting[0].due_ms <= now_ms:
            await self._open_first()
            names: list[str] = []
            for garbage in waiting:
                if garbage.due_ms > now_ms or garbage.page or len(names) == DELETED_AT_ONCE:
                    break
                names.append(f"{self._objects.directory(garbage.owner)}/{garbage.name}")
            try:
                await self._objects.store.delete(names)
            except ObjectDeniedError:  # It must not block the queue.
                for _ in names:
                    self.sweep_soon(waiting.popleft().owner)
                raise
            for _ in names:
                waiting.popleft()

    async def _open_first(self) -> None:
        """Replace a page at the front of the queue with its entries and its own name."""
        while (page := (first := self._waiting[0]).page) is not None:
            try:
                entries = await self._objects.loader(first.owner)(page)
            except OBJECT_FAULTS:
                entries = ()
                self.sweep_soon(first.owner)
            self._waiting[0] = first._replace(page=None)
            self._waiting.extendleft(
                first._replace(name=each.name, page=each if each.height else None)
                for each in entries
            )

    # --- Deleted topics ---

    async def _delete_topics(self) -> None:
        if not self._claims.is_renewed_here:
            return
        now_ms = self._clock.now_ms()
        self._deleted_topics = {
            directory: self._deleted_topics.get(directory, now_ms + self._delay_ms())
            for directory in await self._later.unknown_topics()
        }
        due = [each for each, due_ms in self._deleted_topics.items() if due_ms <= now_ms]
        await _each_despite_faults(partial(self._delete_topic, each) for each in due)

    async def _delete_topic(self, directory: str) -> None:
        if KEPT in await self._objects.store.children(directory):
            raise _KeptTopicError(
                f"{directory} in {self._objects.store.location} is a topic that may be newer than "
                f"the copy that this cluster was started from; delete {directory}/{KEPT} if its "
                "records are not needed"
            )
        count = 0
        for partition in await self._directories_in(directory):
            for folder in await self._directories_in(partition):
                names = [each.name for each in await self._objects.store.list(folder)]
                for start in range(0, len(names), DELETED_AT_ONCE):
                    await self._objects.store.delete(names[start : start + DELETED_AT_ONCE])
                count += len(names)
        if count:
            emit(TOPIC_DELETED, topic_id=directory.rpartition("/")[2], objects=count)

    async def _directories_in(self, directory: str) -> list[str]:
        names = await self._objects.store.children(directory)
        return [f"{directory}/{name[:-1]}" for name in names if name.endswith("/")]

    # --- Sweeps ---

    def _plan_sweeps(self) -> None:
        before, self._led = self._led, {}
        for partition in self._hosted.partitions.values():
            if partition.archive is not None and partition.is_leader:
                epoch = self._led[_owner(partition)] = partition.leader.leader_epoch
                if before.get(_owner(partition)) != epoch:
                    self.sweep_soon(partition)

    async def _sweep_due(self) -> None:
        due = [each for each, due_ms in self._sweeps.items() if due_ms <= self._clock.now_ms()]
        await _each_despite_faults(partial(self._sweep_or_retry, each) for each in due)

    async def _sweep_or_retry(self, partition: _Owner) -> None:
        del self._sweeps[partition]
        if partition in self._led:
            self._sweeps[partition] = (
                self._clock.now_ms() + self.delays_per_sweep * self._delay_ms()
            )
        try:
            await self._later.keep_uploads(partition)
            await self._sweep(partition)
        except OttlaError:
            self.sweep_soon(partition)
            raise

    async def _sweep(self, partition: _Owner) -> Unnamed | None:
        directory = self._objects.directory(partition)
        survey = Survey(self._objects.store, directory)
        unused, found = await survey.kept(), Unnamed([], [])
        for folder in await self._directories_in(directory):
            listed = await self._objects.store.list(folder)
            image = self._catch_up.image
            current = image.partition(partition.topic_partition)
            if partition.topic_id not in image.topic_names or not current or not current.archive:
                return None
            archive, markers = current.archive, await survey.kept()  # They precede their commit.
            async for stored in paced(listed):
                name = stored.name[len(directory) + 1 :]
                if (parsed := parse_name(name)) is None:
                    continue
                if is_kept(name, markers):
                    unused -= {attempt_of(name), marker_of(name)}
                    if parsed.start_offset >= archive.start_offset:
                        found.kept.append(name)
                        continue
                if parsed.version > archive.version and parsed.leader_epoch >= current.leader_epoch:
                    # It may still be committed; if not, its attempt has asked for a sweep.
                    continue
                if not await self._is_needed(partition, archive, name, parsed.start_offset):
                    self._add(partition, name)
                    found.garbage.append(name)
        for marker in sorted(unused):
            self._add(partition, f"{KEPT}/{marker}")
        return found

    async def _is_needed(
        self, partition: ArchivedPartition, archive: Archive, name: str, offset: int
    ) -> bool:
        if archive.manifest is None:
            return False
        path = await path_to(archive.manifest, offset, self._objects.loader(partition))
        return any(entry.name == name or is_placeholder(entry.name) for entry in path)
