"""Creates the cluster's place in its store, and detects another cluster that uses the same place.

A copy of a cluster's disks has the same prefix and names the same objects. New objects have unique
names, so only deletion can do harm: each cluster would take the other's objects for garbage.

So the controller regularly commits a random *claim* to the metadata log, stores it as an object,
and deletes the objects of its earlier claims. Two clusters soon find claims of each other, and then
neither deletes anything until an operator has removed the foreign claim. A cluster that finds
itself on new data directories (:mod:`ottla.storage.directory.copy_detection`) treats the claims
that it has inherited as foreign, which protects a source that is not running.
"""

from collections.abc import Callable
from typing import Final

from ottla.cluster.quorum.controller.catch_up import MetadataCatchUp
from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.cluster.replicas.archive.objects import IDENTITY, ArchiveObjects
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, emit
from ottla.common.runtime.objects import StoreError
from ottla.controller.requests import RenewArchiveClaim
from ottla.model.archive import ClusterArchive
from ottla.model.ids import BrokerId
from ottla.storage.chunks.names import claims_directory, identity_name

CONTROLLER_TIMEOUT_MS: Final = 10_000
"""Several elections."""

CREATED: Final = Event("archive.created")


class Claims:
    """Used on one event loop. Its methods raise :exc:`OttlaError` for any failure."""

    def __init__(
        self,
        objects: ArchiveObjects,
        controller: ControllerClient,
        catch_up: MetadataCatchUp,
        *,
        broker_id: BrokerId,
        incarnation_id: bytes,
        unique: Callable[[], str],
        clock: Clock,
        session_timeout_ms: int,
    ) -> None:
        self._objects = objects
        self._controller = controller
        self._catch_up = catch_up
        self._broker_id = broker_id
        self._incarnation_id = incarnation_id
        self._unique = unique
        self._clock = clock
        self._session_timeout_ms = session_timeout_ms
        self._proposed_prefix = ""
        self._inherited: tuple[str, ...] | None = None
        """The claims from before this process began to use the archive."""
        self._elected = (-1, 0)
        """The controller epoch of this broker, and since when it has had it."""

    async def create_archive(self) -> None:
        """Give the cluster a directory in this broker's store, unless another broker is first."""
        store, cluster_id = self._objects.store, self._catch_up.image.cluster_id
        prefix = self._proposed_prefix = self._proposed_prefix or f"{cluster_id}-{self._unique()}"
        await store.put(identity_name(prefix), IDENTITY)
        await self._submit(prefix)

    async def settle_creation(self) -> None:
        """Report the archive if this broker has created it, and clean up if another one has."""
        if prefix := self._proposed_prefix:
            if prefix == self._objects.prefix:
                emit(CREATED, location=self._objects.store.location, prefix=prefix)
            else:
                await self._objects.store.delete([identity_name(prefix)])
            self._proposed_prefix = ""

    @property
    def is_renewed_here(self) -> bool:
        """Whether this broker is the controller, and can tell the cluster from a copy of it."""
        image = self._catch_up.image
        me = image.brokers.get(self._broker_id)
        if image.controller_id != self._broker_id or image.archive is None or me is None:
            return False
        if self._elected[0] != image.controller_epoch:
            self._elected = image.controller_epoch, self._clock.now_ms()
        if me.incarnation_id != self._incarnation_id or me.fenced:
            return False
        # In a copy, the source's brokers seem to be serving until their sessions have expired.
        are_sessions_current = (
            self._clock.now_ms() > self._elected[1] + 2 * self._session_timeout_ms
        )
        return me.directory_id in image.archive.directory_ids or are_sessions_current

    async def renew(self) -> None:
        """Replace the cluster's claim with a new one."""
        await self._objects.check_identity()
        # Otherwise a claim whose object remains could be forgotten, and then seem foreign.
        await self._store_latest()
        await self._submit(self._objects.prefix)
        await self._store_latest()

    async def may_delete(self) -> bool:
        """Whether the cluster has renewed its claim since this was first asked.

        Raises :exc:`StoreError` if another cluster has a claim.
        """
        if self._inherited is None:
            await self._catch_up.wait()
            self._inherited = self._archive.claims
        await self._objects.check_identity()
        stored = await self._stored()
        if foreign := await self._foreign(stored):
            raise StoreError(
                f"another cluster uses this archive: {self._name(foreign[0])} in "
                f"{self._objects.store.location} is the claim of a copy of this cluster, or of its "
                "source. No objects are deleted while it exists; delete it only if that cluster "
                "will never use this store again"
            )
        return not stored.issubset(self._inherited)

    async def foreign(self) -> list[str]:
        """Return the claims of a copy of this cluster, or of its source."""
        return await self._foreign(await self._stored())

    async def _foreign(self, stored: set[str]) -> list[str]:
        if not stored.issubset(self._archive.claims):
            await self._catch_up.wait()
        return sorted(stored.difference(self._archive.claims))

    @property
    def _archive(self) -> ClusterArchive:
        archive = self._catch_up.image.archive
        assert archive is not None
        return archive

    def _name(self, claim: str) -> str:
        return f"{claims_directory(self._archive.prefix)}/{claim}"

    async def _submit(self, prefix: str) -> None:
        request = RenewArchiveClaim(prefix=prefix, claim=self._unique())
        await self._controller.submit(request, timeout_ms=CONTROLLER_TIMEOUT_MS)

    async def _stored(self) -> set[str]:
        names = await self._objects.store.children(claims_directory(self._archive.prefix))
        return {name for name in names if name.isalnum()}  # not those of interrupted writes

    async def _store_latest(self) -> None:
        *earlier, latest = self._archive.claims or ("",)
        stored = await self._stored()
        if latest and latest not in stored:
            await self._objects.store.put(self._name(latest), b"")
        if outdated := [self._name(claim) for claim in earlier if claim in stored]:
            await self._objects.store.delete(outdated)
