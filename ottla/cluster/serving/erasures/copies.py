"""Serves the copies outside the brokers (:mod:`ottla.model.external_copies`).

A location of backups needs all erasures, which otherwise only the rights of a backup reveal. But
its id is stored in it. So a caller who knows the id can read the backups, and needs no further
right.
"""

from typing import Final

from ottla.cluster.api.access import CALLER, AccessService
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.catch_up import MetadataCatchUp
from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.scheduler import paced
from ottla.controller.requests import ForgetCopies, ReportCopy
from ottla.model.acls import CLUSTER, Operation, Resource, ResourceType
from ottla.model.erasures import Erasure, ReachKind, TopicReach
from ottla.model.errors import InvalidRequestError, ResourceNotFoundError
from ottla.model.external_copies import CopyKind, ExternalCopy, PendingErasures
from ottla.model.limits import ADMIN_TIMEOUT_DEFAULT_MS, MIB
from ottla.model.replacing import replace

FORGOTTEN: Final = Event("erasure.copy_forgotten", Severity.INFO)
"""The audit log's entry: who stated that the data of a copy is gone."""

PAGE_BYTES_MAX: Final = MIB
"""A response ends with the erasure that reaches this size."""


class Copies:
    """See the module, and :class:`~ottla.cluster.api.erasures.CopiesService`."""

    def __init__(
        self,
        controller: ControllerClient,
        metadata: MetadataCache,
        *,
        catch_up: MetadataCatchUp,
        access: AccessService,
    ) -> None:
        self._controller = controller
        self._metadata = metadata
        self._catch_up = catch_up
        self._access = access

    async def report(self, copy: ExternalCopy, *, cluster_id: str, first: int) -> PendingErasures:
        copy.check()
        await self._catch_up.wait()
        known = self._metadata.image.external_copies.get(copy.copy_id)
        if known is not None and known.kind is not copy.kind:
            raise InvalidRequestError(
                f"another kind of copy has the id of {copy.name!r}; change it"
            )
        if copy.kind is not CopyKind.BACKUPS or known is None:
            await self._check_rights(copy, Operation.READ)
        if cluster_id != self._metadata.image.cluster_id:
            copy, first = replace(copy, erasures_applied=0), 0
        if copy != known:
            await self._controller.submit(
                ReportCopy(copy=copy), timeout_ms=ADMIN_TIMEOUT_DEFAULT_MS
            )
        return await self._pending(copy, max(0, first))

    async def forget(self, name: str) -> None:
        await self._catch_up.wait()
        copies = [it for it in self._metadata.image.external_copies.values() if it.name == name]
        if not copies:
            raise ResourceNotFoundError(
                f"no backups, loader or application has the name {name[:300]!r}; "
                "specify it as an erasure's status shows it"
            )
        for each in copies:
            await self._check_rights(each, Operation.DELETE)
        principal, host = CALLER.get()
        emit(FORGOTTEN, principal=principal, client=host, name=name)
        request = ForgetCopies(copy_ids=tuple(each.copy_id for each in copies))
        await self._controller.submit(request, timeout_ms=ADMIN_TIMEOUT_DEFAULT_MS)

    async def _check_rights(self, copy: ExternalCopy, operation: Operation) -> None:
        if copy.kind is CopyKind.BACKUPS:
            self._access.check(Operation.ALTER, CLUSTER)
        async for topic in paced(copy.topics):
            self._access.check(operation, Resource(ResourceType.TOPIC, topic))

    async def _pending(self, copy: ExternalCopy, first: int) -> PendingErasures:
        image = self._metadata.image
        page: list[Erasure] = []
        end, size_bytes = min(first, len(image.erasures)), 0
        async for erasure in paced(image.erasures[first:]):
            if size_bytes >= PAGE_BYTES_MAX:
                break
            end += 1
            if copy.needs(erasure):
                page.append(self._as_seen_by(copy, erasure))
                size_bytes += page[-1].size_bytes
        return PendingErasures(
            erasures=tuple(page),
            end=end,
            has_more=end < len(image.erasures),
            cluster_id=image.cluster_id,
        )

    def _as_seen_by(self, copy: ExternalCopy, erasure: Erasure) -> Erasure:
        """Leave out what concerns topics that the caller may not read."""
        if copy.kind is CopyKind.BACKUPS:
            return erasure

        def is_shown(topic: TopicReach) -> bool:
            if topic.kind is ReachKind.DERIVED:
                resource = Resource(ResourceType.TOPIC, topic.name)
                return Operation.READ in self._access.operations(resource)
            return topic.kind is ReachKind.NAMED and topic.name in copy.topics

        shown = replace(erasure, topics=tuple(filter(is_shown, erasure.topics)))
        if all(topic.selection for topic in shown.named_topics):
            shown = replace(shown, key_digests=b"", identity_digests=b"")
        return replace(shown, user="", records=None, readers=(), knows_readers=False)
