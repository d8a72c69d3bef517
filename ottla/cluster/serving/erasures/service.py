"""Serves the requests that start an erasure, and that ask what still holds its records.

Keys go no further than this module: the controller and the log get digests and counts.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Sequence
from concurrent.futures import Executor
from hashlib import blake2b
from typing import Final

from ottla.cluster.api.access import CALLER, AccessService
from ottla.cluster.api.erasures import AskLogEnds
from ottla.cluster.api.holdings import AskHoldings
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.catch_up import MetadataCatchUp
from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.cluster.serving.erasures.reach import find_reach
from ottla.cluster.serving.erasures.status import statuses_of
from ottla.controller.erasures import reached_partition_count
from ottla.controller.requests import RecordErasure
from ottla.erasing.filter import key_digests
from ottla.model.acls import Operation, Resource, ResourceType
from ottla.model.erasure_requests import ErasurePage, ErasureRequest
from ottla.model.erasures import SALT_BYTES, Erasure, Holding
from ottla.model.errors import InvalidRequestError, ResourceNotFoundError
from ottla.model.image import BrokerImage
from ottla.model.limits import ADMIN_TIMEOUT_DEFAULT_MS
from ottla.runtime.clock import Clock
from ottla.runtime.logging import Event, Severity, emit
from ottla.runtime.scheduler import paced

REQUESTED: Final = Event("erasure.requested", Severity.INFO)
"""The audit log's entry: who asked to erase how many keys, or which range, from which topics."""

PAGE_ERASURES_MAX: Final = 200
PAGE_PARTITIONS_MAX: Final = 5_000
"""A page ends with the erasure that reaches one of these limits."""


class BrokerErasuresService:
    """See :class:`~ottla.cluster.api.erasures.ErasuresService`."""

    def __init__(
        self,
        controller: ControllerClient,
        metadata: MetadataCache,
        *,
        catch_up: MetadataCatchUp,
        access: AccessService,
        ask_log_ends: AskLogEnds,
        ask_holdings: AskHoldings,
        workers: Executor,
        clock: Clock,
    ) -> None:
        self._clock = clock
        self._controller = controller
        self._metadata = metadata
        self._catch_up = catch_up
        self._access = access
        self._ask_log_ends = ask_log_ends
        self._ask_holdings = ask_holdings
        self._workers = workers

    async def erase(self, request: ErasureRequest) -> None:
        async for topic in paced(dict.fromkeys(request.topics)):
            self._access.check(Operation.DELETE, Resource(ResourceType.TOPIC, topic))
        request.check()
        await self._catch_up.wait()
        salt, digests = await self._digests(request)
        if (known := self._known(request.erasure_id)) is not None:
            _check_is_same(known, request, digests)
            return
        principal, host = CALLER.get()
        asked_at_ms = self._clock.wall_ms()
        partition_count = reached_partition_count(self._metadata.image, request.topics)
        erasure = Erasure(
            erasure_id=request.erasure_id,
            topics=await find_reach(request, self._metadata, self._ask_log_ends),
            user=principal,
            salt=salt,
            key_digests=digests,
            from_ms=request.from_ms,
            until_ms=request.until_ms,
            records=request.records,
            readers=request.readers or (),
            knows_readers=request.readers is not None,
        )
        # It is logged first, because the controller may record it although the response is lost.
        emit(
            REQUESTED,
            principal=principal,
            client=host,
            erasure_id=erasure.erasure_id,
            topics=",".join(topic.name for topic in erasure.named_topics),
            key_count=erasure.key_count,
            offset_ranges=len(request.offsets or ()),
            from_ms=erasure.from_ms,
            until_ms=erasure.until_ms,
        )
        await self._controller.submit(
            RecordErasure(
                erasure=erasure, asked_at_ms=asked_at_ms, partition_count=partition_count
            ),
            timeout_ms=ADMIN_TIMEOUT_DEFAULT_MS,
        )
        # The id may have been taken meanwhile, and the controller does not compare offsets.
        recorded = self._known(request.erasure_id)
        assert recorded is not None, request.erasure_id
        _check_is_same(recorded, request, digests)

    async def describe(self, ids: Collection[str] = (), after_id: str = "") -> ErasurePage:
        await self._catch_up.wait()
        page, has_more = _first_page(await self._selected(frozenset(ids), after_id))
        if not page:
            return ErasurePage(erasures=(), has_more=False)
        brokers = dict(sorted(self._metadata.image.brokers.items()))
        responses = await asyncio.gather(*(self._holdings(each, page) for each in brokers.values()))
        by_broker = dict(zip(brokers, responses, strict=True))
        statuses = await statuses_of(page, by_broker, self._may_describe)
        return ErasurePage(erasures=statuses, has_more=has_more)

    def _known(self, erasure_id: str) -> Erasure | None:
        number = self._metadata.erasures.number_of(erasure_id)
        return self._metadata.image.erasures[number] if number >= 0 else None

    async def _digests(self, request: ErasureRequest) -> tuple[bytes, bytes]:
        """Return the salt and the digests, which are the same for a retry at another broker."""
        if request.keys is None:
            return b"", b""
        known = self._known(request.erasure_id)
        unique = f"{self._metadata.image.cluster_id}/{request.erasure_id}".encode()
        salt = known.salt if known else blake2b(unique, digest_size=SALT_BYTES).digest()
        loop = asyncio.get_running_loop()
        return salt, await loop.run_in_executor(self._workers, key_digests, request.keys, salt)

    async def _selected(self, ids: frozenset[str], after_id: str) -> list[Erasure]:
        index = self._metadata.erasures
        await index.catch_up()
        named = ids | {after_id} if after_id else ids
        if unknown := [each async for each in paced(named) if index.number_of(each) < 0]:
            raise ResourceNotFoundError(f"there is no erasure {min(unknown)[:100]!r}; check its id")
        selected = []
        async for erasure in paced(index.erasures[index.number_of(after_id) + 1 :]):
            topics = [Resource(ResourceType.TOPIC, each.name) for each in erasure.named_topics]
            if erasure.erasure_id in ids:
                for topic in topics:
                    self._access.check(Operation.DESCRIBE, topic)
                selected.append(erasure)
            elif not ids and all(map(self._may_describe, topics)):
                selected.append(erasure)
        return selected

    def _may_describe(self, resource: Resource) -> bool:
        return Operation.DESCRIBE in self._access.operations(resource)

    async def _holdings(self, broker: BrokerImage, page: list[Erasure]) -> Sequence[Holding] | None:
        if broker.fenced:
            return None
        return await self._ask_holdings(broker, [each.erasure_id for each in page])


def _first_page(erasures: Iterable[Erasure]) -> tuple[list[Erasure], bool]:
    """Return the erasures of one response, and whether there are more."""
    page: list[Erasure] = []
    partitions = 0
    for erasure in erasures:
        if len(page) >= PAGE_ERASURES_MAX or partitions >= PAGE_PARTITIONS_MAX:
            return page, True
        page.append(erasure)
        partitions += sum(len(topic.partitions) for topic in erasure.topics)
    return page, False


def _check_is_same(known: Erasure, request: ErasureRequest, digests: bytes) -> None:
    if known.key_digests != digests or not _has_same_range(known, request):
        raise InvalidRequestError(
            f"another erasure has the id {request.erasure_id!r}; choose a new id"
        )


def _has_same_range(known: Erasure, request: ErasureRequest) -> bool:
    """Whether the request may be a retry. The end of a log has limited the known offsets."""
    topics = known.named_topics
    if {topic.name for topic in topics} != set(request.topics):
        return False
    if (known.from_ms, known.until_ms) != (request.from_ms, request.until_ms):
        return False
    return request.offsets is None or (
        len(request.offsets) == len(topics[0].partitions)
        and all(
            (reach := topics[0].of(each.partition)) is not None
            and reach.start_offset == each.start_offset
            and (each.end_offset is None or reach.end_offset <= each.end_offset)
            for each in request.offsets
        )
    )
