"""Reads what a store has of a lost cluster: its description, and the chunks of its partitions.

Nothing here writes to the store. No single object is needed: the description has two copies, and
:class:`Survey` does without the pages of a manifest.
"""

import asyncio
import re
import sys
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import closing
from functools import partial
from typing import Final

from msgspec import Struct

from ottla.cluster.replicas.archive.survey import OBJECT_FAULTS, DamagedObjectError, Survey
from ottla.common.record.checksum import crc32c
from ottla.common.runtime.threaded_store import AwaitedStore
from ottla.model.archive import Archive, ArchiveEntry
from ottla.model.erasures import Erasure
from ottla.model.ids import TopicId
from ottla.model.registry import Registry
from ottla.model.wording import as_time, named
from ottla.storage.chunks.description import (
    DESCRIPTION_FOLDERS,
    ERASURES,
    SCHEMAS,
    TOPICS,
    Description,
    DescriptionName,
    decode_description,
    parse_description_name,
    verified,
)
from ottla.storage.chunks.manifest import PAGE_ENTRIES
from ottla.storage.chunks.names import KEPT, is_placeholder, topic_in
from ottla.storage.uuid_text import uuid_to_text
from ottla.tools.backup.errors import BackupError, WrongLocationError
from ottla.tools.backup.metadata import decode_metadata
from ottla.tools.backup.store import FORMAT_FILE, BackupStore

_CLUSTER_DIRECTORY: Final = re.compile(r".+-([0-9a-f]{16}|restored)/")


class FoundPartition(Struct, frozen=True, kw_only=True):
    """The archived part of a partition."""

    directory: str
    archive: Archive | None = None
    chunks: Sequence[ArchiveEntry] = ()
    """Without a hole. The first may begin with deleted records."""
    lost: dict[ArchiveEntry, str] = {}
    """Those that stand for missing or undecidable offsets, with the reasons."""
    left_over: Sequence[str] = ()
    """The names of newer chunks after the end, which are unreadable or were not committed."""


class _WaitingStore(AwaitedStore):
    """Blocks the event loop, which has nothing else to do."""

    def __init__(self, store: BackupStore) -> None:
        super().__init__(store.objects)
        self._calls = store.calls

    async def _call[T](self, timeout_ms: int, call: Callable[[], T]) -> T:  # noqa: ARG002 -- has its own
        return self._calls.run(call)


def _run[T](work: Awaitable[T]) -> T:
    """Unlike :func:`asyncio.run`, this lets Ctrl-C interrupt a call that blocks."""
    with closing(asyncio.new_event_loop()) as loop:
        return loop.run_until_complete(work)


class ArchiveSource:
    """One cluster's directory in a store. Every method waits for the store."""

    def __init__(
        self, store: BackupStore, prefix: str, writer: str = "", *, page_entries: int = PAGE_ENTRIES
    ) -> None:
        """``prefix`` is empty if the store is that directory. ``writer`` chooses among copies."""
        self.store: Final = store
        self.prefix: Final = prefix
        self._page_entries = page_entries
        self.unreadable: list[str] = []
        """Why descriptions that are newer than :attr:`description` cannot be used."""
        self.topic_ids: Final = [each for each in map(topic_in, self._children()) if each]
        """Of the topics that have objects."""
        self.histories: Final = self._histories(writer)
        """By writer, newest first: the last descriptions of the cluster and of its copies."""
        self.description: Final = next(iter(self.histories.values()), None)
        self._is_shared = bool(writer) or len(self.histories) > 1

    def registry(self) -> Registry | None:
        """Return the newest schemas that can be read, preferably not those of a copy."""
        writers = () if self.description is None else self.description.brokers.values()
        for name in sorted(self._names(SCHEMAS), key=lambda each: each.writer not in writers):
            if (body := self._read_either(name, verified, [])) is not None:
                return decode_metadata(body).image.registry
        return None

    def erasures(self, problems: list[str]) -> tuple[Erasure, ...]:
        """Return the newest erasures that can be read, and add why newer ones cannot."""
        writers = () if self.description is None else self.description.brokers.values()
        for name in self._names(ERASURES):
            is_own = name.writer in writers or not self._is_shared
            if is_own and (body := self._read_either(name, verified, problems)) is not None:
                return decode_metadata(body).image.erasures
        return ()

    def is_deleted(self, topic_id: TopicId) -> bool:
        """Whether the cluster has deleted a topic. Older copies of its disks keep unknown ones."""
        is_unknown = self.description is not None and topic_id in self.description.deleted
        return is_unknown and KEPT not in self._children(uuid_to_text(topic_id))

    def partition_count(self, topic_id: TopicId) -> int:
        """Return how many partitions a topic has, up to the last one with objects."""
        names = (name.removesuffix("/") for name in self._children(uuid_to_text(topic_id)))
        return max((int(name) + 1 for name in names if name.isdecimal()), default=0)

    def partition(
        self, topic_id: TopicId, number: int, known: Archive | None, leader_epoch: int
    ) -> FoundPartition:
        """Return the chunks of a ``known`` archive, and those that were uploaded after it."""
        directory = self._path(uuid_to_text(topic_id), str(number))
        return _run(self._find(directory, known, leader_epoch))

    def totals(self, topic_id: TopicId) -> Iterator[ArchiveEntry]:
        """Yield the root of each partition that has one, without verifying it."""
        for number in range(self.partition_count(topic_id)):
            survey = self._survey(self._path(uuid_to_text(topic_id), str(number)))
            if (archive := _run(survey.latest(None, is_estimate=True))) and archive.manifest:
                yield archive.manifest

    def read(self, directory: str, chunk: ArchiveEntry) -> memoryview:
        """Return a verified chunk; raises one of ``OBJECT_FAULTS`` if only it is unreadable."""
        content = self._get(name := f"{directory}/{chunk.name}")
        if (len(content), crc32c(content)) != (chunk.size_bytes, chunk.crc32c):
            raise DamagedObjectError(f"{self.store.location}/{name} does not match its checksum")
        return content

    def summary(self) -> str:
        """Return what helps to recognise the cluster."""
        if self.description is None:
            return "no description"
        topics = named([each.name for each in self.description.topics if each.archives])
        return f"described at {as_time(self.description.time_ms)}, with {topics or 'no topics'}"

    def _survey(self, directory: str) -> Survey:
        return Survey(_WaitingStore(self.store), directory, page_entries=self._page_entries)

    async def _find(self, directory: str, known: Archive | None, epoch: int) -> FoundPartition:
        survey = self._survey(directory)
        is_final = known is not None and self._is_shared  # later uploads may be the other's
        archive = known if is_final else await survey.latest(known, leader_epoch=epoch)
        chunks = [] if archive is None else [each async for each in survey.chunks(archive)]
        after = await survey.listed(range(archive.end_offset if archive else 0, sys.maxsize))
        newer = (each for each in after if known is None or each.version > known.version)
        return FoundPartition(
            directory=directory,
            archive=archive,
            chunks=chunks,
            lost={each: survey.reason(each) for each in chunks if is_placeholder(each.name)},
            left_over=[each.name for each in newer if each.name.endswith(".log")],
        )

    def _histories(self, writer: str) -> dict[str, Description]:
        found: dict[str, Description] = {}
        for name in self._names(TOPICS):
            is_outdated = any(name.writer in each.brokers.values() for each in found.values())
            if not is_outdated and writer in ("", name.writer):
                problems = [] if found else self.unreadable
                if description := self._read_either(name, decode_description, problems):
                    found.setdefault(name.writer, description)
        return found

    def _names(self, kind: str) -> list[DescriptionName]:
        """Return the descriptions of a kind, newest first."""
        listed = (name for folder in DESCRIPTION_FOLDERS for name in self._children(folder))
        names = {each for each in map(parse_description_name, listed) if each}
        return sorted((each for each in names if each.kind == kind), reverse=True)

    def _read_either[T](
        self, name: DescriptionName, decode: Callable[[memoryview], T], problems: list[str]
    ) -> T | None:
        reasons = []
        for path in (self._path(folder, str(name)) for folder in DESCRIPTION_FOLDERS):
            try:
                return decode(self._get(path))
            except OBJECT_FAULTS as error:
                reasons.append(str(error))
            except ValueError as error:
                reasons.append(f"{self.store.location}/{path} is damaged: {error}")
        problems += reasons
        return None

    def _get(self, name: str) -> memoryview:
        return self.store.calls.run(partial(self.store.objects.get, name))

    def _path(self, *parts: str) -> str:
        return "/".join(filter(None, (self.prefix, *parts)))

    def _children(self, *parts: str) -> Sequence[str]:
        return self.store.call(self.store.objects.children, self._path(*parts))


def archive_directories(store: BackupStore) -> list[str]:
    """Return the prefixes of the clusters that use a store; none if it has backups."""
    names = store.call(store.objects.children)
    if FORMAT_FILE in names:
        return []
    prefixes = [name[:-1] for name in names if _CLUSTER_DIRECTORY.fullmatch(name)]
    is_one = "identity" in names or any(f"{folder}/" in names for folder in DESCRIPTION_FOLDERS)
    return prefixes or [""] * is_one


def archived_erasures(store: BackupStore, cluster_id: str) -> tuple[Erasure, ...]:
    """Return the erasures of a cluster, if it has had its archive in this store."""
    prefixes = [each for each in archive_directories(store) if each.startswith(f"{cluster_id}-")]
    return max((ArchiveSource(store, it).erasures([]) for it in prefixes), key=len, default=())


def find_archive(store: BackupStore, cluster: str = "") -> ArchiveSource:
    """Return the only archive whose directory begins with ``cluster``, or ``CLUSTER/WRITER``."""
    wanted, _, writer = cluster.partition("/")
    prefixes = archive_directories(store)
    found = list(_used(store, [each for each in prefixes if each.startswith(wanted)], writer))
    if len(found) == 1:
        return found[0]
    if not (choices := found or list(_used(store, prefixes))):
        raise WrongLocationError(f"{store.location} has no archived topics; check the path")
    has = f"the archives of {len(found)} clusters" if found else f"no archive of {cluster!r}"
    lines = "".join(f"\n  --cluster={each.prefix}  ({each.summary()})" for each in choices)
    raise BackupError(f"{store.location} has {has}; specify one of these:{lines}")


def _used(store: BackupStore, prefixes: Sequence[str], writer: str = "") -> Iterator[ArchiveSource]:
    for prefix in prefixes:
        source = ArchiveSource(store, prefix, writer)
        if source.description is not None or (source.topic_ids and not writer):
            yield source
