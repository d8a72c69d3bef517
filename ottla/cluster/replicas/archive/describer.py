"""Keeps the archive's description (:mod:`ottla.storage.chunks.description`) up to date.

The controller writes it after each change, and regularly reads it back, so that a lost or damaged
object is replaced. Any broker writes it before it acknowledges a deletion, so that a restore does
not revive those records.

A writer lists the descriptions, then catches up with the metadata log, and takes the next
generation. So the latest description includes all earlier changes, whichever broker wrote it. A
broker deletes its own older descriptions at once. Those of other brokers may describe the source of
a copied cluster, so deleting them requires :meth:`Claims.may_delete`.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from ottla.cluster.quorum.controller.catch_up import MetadataCatchUp
from ottla.cluster.replicas.archive.claims import Claims
from ottla.cluster.replicas.archive.describing import (
    described_cluster,
    erasure_pieces,
    schema_pieces,
    topic_lines,
)
from ottla.cluster.replicas.archive.objects import ArchiveObjects
from ottla.common.runtime.backoff import backoff_delay_ms
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.objects import ObjectDeniedError, ObjectMissingError, StoreError
from ottla.common.runtime.scheduler import paced
from ottla.common.runtime.waiting import wait_for_event
from ottla.model.errors import OttlaError
from ottla.model.ids import BrokerId
from ottla.model.image import ClusterImage
from ottla.model.registry import Registry
from ottla.model.replacing import replace
from ottla.storage.chunks.description import (
    ERASURES,
    SCHEMAS,
    TOPICS,
    Description,
    DescriptionName,
    description_directories,
    json_line,
    parse_description_name,
    verified,
    with_checksum,
)
from ottla.storage.chunks.names import topic_in

ROUND_INTERVAL_MS: Final = 500
BYTES_PER_MS: Final = 500
"""The pause after a round grows with what it wrote, which limits a large cluster to 500 kB/s."""

RETRY_MAX_MS: Final = 10_000

URGENT_WAIT_MS: Final = 2_000
"""A deletion succeeds without the store, because it may have to free a full disk."""

FAILED: Final = Event("archive.description_failed", Severity.WARNING)

_Listing = Mapping[str, Sequence[DescriptionName]]
"""By directory."""


class Describer:
    """Used on one event loop."""

    def __init__(
        self,
        objects: ArchiveObjects,
        claims: Claims,
        catch_up: MetadataCatchUp,
        *,
        broker_id: BrokerId,
        incarnation_id: bytes,
        configured: Mapping[str, str],
        unique: Callable[[], str],
        clock: Clock,
        check_interval_ms: int,
    ) -> None:
        self.problem = ""
        """Why the last round has failed; empty if it has not."""
        self._objects = objects
        self._claims = claims
        self._catch_up = catch_up
        self._broker_id = broker_id
        self._incarnation_id = incarnation_id
        self._configured = configured
        self._unique = unique
        self._clock = clock
        self._check_interval_ms = check_interval_ms
        self._check_at_ms = 0
        self._written: dict[str, DescriptionName] = {}
        """By kind, unless it must be written again."""
        self._written_bytes = 0
        self._image: ClusterImage | None = None
        self._topics: tuple[Description, list[bytes]] | None = None
        self._registry: Registry | None = None
        self._erasure_count = 0
        self._is_urgent = asyncio.Event()
        self._next_round = asyncio.Event()

    async def describe_now(self) -> None:
        """Wait briefly until the description has every committed change, such as a deletion."""
        if self._objects.has_store and self._catch_up.image.archive is not None:
            self._is_urgent.set()
            await wait_for_event(self._next_round, URGENT_WAIT_MS)

    async def run(self) -> None:
        """Do rounds, until cancelled."""
        failures = 0
        while self._objects.has_store:
            await self.run_due()
            failures = failures + 1 if self.problem else 0
            pause_ms = backoff_delay_ms(failures, ROUND_INTERVAL_MS, RETRY_MAX_MS)
            await wait_for_event(self._is_urgent, pause_ms + self._written_bytes / BYTES_PER_MS)

    async def run_due(self) -> None:
        """Do one round."""
        is_urgent, done = self._is_urgent.is_set(), self._next_round
        self._is_urgent.clear()
        self._next_round, self._written_bytes = asyncio.Event(), 0
        try:
            if is_urgent:
                await self._write_topics()
                done.set()
            if self._is_controller:
                await self._update()
        except StoreError as error:
            if not self.problem:
                emit(FAILED, reason=str(error))
            self.problem = str(error)
        except OttlaError:
            return  # There is no controller, which is reported elsewhere.
        else:
            self.problem = ""
        finally:
            done.set()

    @property
    def _is_controller(self) -> bool:
        image = self._catch_up.image
        me = image.brokers.get(self._broker_id)
        is_registered = me is not None and me.incarnation_id == self._incarnation_id
        return is_registered and image.controller_id == self._broker_id and bool(image.archive)

    async def _update(self) -> None:
        if self._check_at_ms <= self._clock.now_ms():
            self._check_at_ms = self._clock.now_ms() + self._check_interval_ms
            for name in list(self._written.values()):
                await self._check(name)
        image = self._catch_up.image
        if len(image.erasures) > (self._erasure_count if ERASURES in self._written else 0):
            await self._write_erasures()
        if SCHEMAS not in self._written or image.registry is not self._registry:
            await self._write_schemas()
        if TOPICS not in self._written or (
            image is not self._image and await self._topics_of(image) != self._topics
        ):
            await self._write_topics()
        self._image = image

    # --- Writing ---

    async def _topics_of(self, image: ClusterImage) -> tuple[Description, list[bytes]]:
        cluster = described_cluster(image, self._configured)
        return cluster, [line async for line in paced(topic_lines(image, cluster.defaults))]

    async def _write_topics(self) -> None:
        # Listed first, so a topic that the image lacks was deleted, and not just created.
        stored = map(topic_in, await self._objects.store.children(self._objects.prefix))
        listing, image = await self._begin(TOPICS)
        cluster, lines = self._topics = await self._topics_of(image)
        deleted = tuple(each for each in stored if each and each not in image.topic_names)
        first = json_line(replace(cluster, time_ms=self._clock.wall_ms(), deleted=deleted))
        await self._write(TOPICS, with_checksum([first, *lines]), listing, image)

    async def _write_schemas(self) -> None:
        listing, image = await self._begin(SCHEMAS)
        self._registry = image.registry
        pieces = [piece async for piece in paced(schema_pieces(image.registry))]
        await self._write(SCHEMAS, with_checksum(pieces), listing, image)

    async def _write_erasures(self) -> None:
        listing, image = await self._begin(ERASURES)
        self._erasure_count = len(image.erasures)
        pieces = [piece async for piece in paced(erasure_pieces(image.erasures))]
        await self._write(ERASURES, with_checksum(pieces), listing, image)

    async def _begin(self, kind: str) -> tuple[_Listing, ClusterImage]:
        self._written.pop(kind, None)
        listing = await self._list(kind)
        await self._catch_up.wait()
        await self._objects.check_identity()
        return listing, self._catch_up.image

    async def _write(
        self, kind: str, content: bytes, listing: _Listing, image: ClusterImage
    ) -> None:
        generation = max((each.generation for its in listing.values() for each in its), default=0)
        me, offset = image.brokers.get(self._broker_id), image.metadata_offset
        writer = "" if me is None else me.directory_id.hex()
        name = DescriptionName(generation + 1, offset, writer, self._unique(), kind)
        for directory, older in listing.items():
            await self._objects.store.put(f"{directory}/{name}", content)
            self._written_bytes += len(content)
            own = [each for each in older if each.writer == writer]
            # A higher offset is from before this disk was rolled back to a snapshot.
            await self._delete(directory, [each for each in own if each.metadata_offset <= offset])
        self._written[kind] = name

    async def _list(self, kind: str) -> _Listing:
        listing = {}
        for directory in description_directories(self._objects.prefix):
            names = map(parse_description_name, await self._objects.store.children(directory))
            listing[directory] = [each for each in names if each and each.kind == kind]
        return listing

    async def _delete(self, directory: str, names: Sequence[DescriptionName]) -> None:
        if names:
            with suppress(StoreError):  # The next check finds them again.
                await self._objects.store.delete([f"{directory}/{name}" for name in names])

    # --- Checking ---

    async def _check(self, name: DescriptionName) -> None:
        """Have an object written again unless it is the newest and intact; else delete the rest."""
        listing = await self._list(name.kind)
        for directory, names in listing.items():
            if max(names, default=None) != name or not await self._is_intact(f"{directory}/{name}"):
                del self._written[name.kind]
                return
        with suppress(StoreError):  # The collector reports a foreign claim.
            for directory, names in listing.items():
                if len(names) > 1 and await self._claims.may_delete():
                    await self._delete(directory, [each for each in names if each != name])

    async def _is_intact(self, name: str) -> bool:
        try:
            verified(await self._objects.store.get(name))
        except ObjectMissingError, ObjectDeniedError, ValueError:
            return False
        return True
