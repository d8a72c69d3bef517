"""Serves the requests that start an erasure, and that ask what still holds its records.

Keys and values go no further than this package: the controller and the log get digests and counts.
"""

import asyncio
import re
from collections.abc import Collection, Iterable, Sequence
from concurrent.futures import Executor
from hashlib import blake2b
from typing import Final

from ottla.cluster.api.access import CALLER, AccessService
from ottla.cluster.api.erased_jobs import ErasedJobs
from ottla.cluster.api.erasures import AskLogEnds
from ottla.cluster.api.holdings import AskHoldings
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.catch_up import MetadataCatchUp
from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.cluster.serving.erasures.copies import Copies
from ottla.cluster.serving.erasures.interim import with_interim_topics
from ottla.cluster.serving.erasures.reach import find_reach
from ottla.cluster.serving.erasures.selections import Selections, selections_of
from ottla.cluster.serving.erasures.status import Family, statuses_of
from ottla.common.erasing.origins import HEADER, origins_in
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.scheduler import paced
from ottla.controller.erasures import derived_topics, reached_topics
from ottla.controller.requests import RecordErasure
from ottla.model.acls import CLUSTER, Operation, Resource, ResourceType
from ottla.model.erasure_requests import ErasurePage, ErasureRequest
from ottla.model.erasures import SALT_BYTES, Erasure, Holding, ReachKind, TopicReach
from ottla.model.errors import InvalidRequestError, ResourceNotFoundError
from ottla.model.ids import TopicId
from ottla.model.image import BrokerImage, TopicImage
from ottla.model.limits import ADMIN_TIMEOUT_DEFAULT_MS
from ottla.model.replacing import replace

REQUESTED: Final = Event("erasure.requested", Severity.INFO)
"""The audit log's entry: who asked to erase how many keys, or which range, from which topics."""

PAGE_ERASURES_MAX: Final = 200
PAGE_PARTITIONS_MAX: Final = 5_000
"""A page ends with the erasure that reaches one of these limits."""

_REPEAT_ID: Final = re.compile(r"[A-Za-z0-9]{1,64}")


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
        self.copies: Final = Copies(controller, metadata, catch_up=catch_up, access=access)
        self._clock = clock
        self._controller = controller
        self._metadata = metadata
        self._catch_up = catch_up
        self._access = access
        self._ask_log_ends = ask_log_ends
        self._ask_holdings = ask_holdings
        self._workers = workers
        self._erased_jobs = ErasedJobs(metadata)

    def is_erased(self, origin: bytes) -> bool:
        for each in origins_in([(HEADER, origin)]):
            self._access.check(Operation.READ, Resource(ResourceType.TOPIC, each.topic))
            return self._erased_jobs.includes(each)
        raise InvalidRequestError(
            f"the origin is not valid; specify the value of a header {HEADER}"
        )

    async def erase(self, request: ErasureRequest) -> None:
        async for topic in paced(request.topic_names):
            self._access.check(Operation.DELETE, Resource(ResourceType.TOPIC, topic))
        request.check()
        request = request.without_internal_keys()
        await self._catch_up.wait()
        named, request = request.topic_names, request.with_priorities(self._topic_id)
        for topic in set(request.topic_names).difference(named):
            self._access.check(Operation.DELETE, Resource(ResourceType.TOPIC, topic))
        request = with_interim_topics(request, self._metadata.image)
        selections = await self._selections(request)
        if (known := self._known(request.erasure_id)) is not None:
            _check_is_same(known, request, selections)
            return
        principal, host = CALLER.get()
        asked_at_ms, image = self._clock.wall_ms(), self._metadata.image
        topics = reached_topics(image, request.topic_names)
        reaches = await find_reach(request, topics, self._metadata, self._ask_log_ends)
        erasure = Erasure(
            erasure_id=request.erasure_id,
            topics=_with_selections(reaches, selections),
            user=principal,
            salt=selections.salt,
            key_digests=selections.common.digests,
            identity_digests=selections.common.identity_digests,
            covers_namesakes=request.offsets is None,
            has_offsets=request.offsets is not None,
            from_ms=request.from_ms,
            until_ms=request.until_ms,
            records=request.records,
            readers=request.readers or (),
            # Without this right, the requester's list of groups may have been incomplete.
            knows_readers=request.readers is not None and self._may_describe(CLUSTER),
        )
        # It is logged first, because the controller may record it although the response is lost.
        emit(
            REQUESTED,
            principal=principal,
            client=host,
            erasure_id=erasure.erasure_id,
            topics=",".join(request.topic_names),
            key_count=erasure.key_count,
            fields=",".join(sorted({each.path for each in request.selections} - {""})),
            offset_ranges=len(request.offsets or ()),
            from_ms=erasure.from_ms,
            until_ms=erasure.until_ms,
        )
        await self._record(erasure, asked_at_ms, topics)
        # The id may have been taken meanwhile, and the controller does not compare offsets.
        recorded = self._known(request.erasure_id)
        assert recorded is not None, request.erasure_id
        _check_is_same(recorded, request, selections)

    async def repeat(self, erasure_id: str, topics: Sequence[str], repeat_id: str) -> None:
        async for name in paced(topics):
            self._access.check(Operation.WRITE, Resource(ResourceType.TOPIC, name))
        if not _REPEAT_ID.fullmatch(repeat_id):
            raise InvalidRequestError("specify repeat_id as 1 to 64 letters and digits")
        await self._catch_up.wait()
        parent = self._known(erasure_id)
        if parent is None or parent.parent_id:
            raise _unknown(erasure_id)
        request = ErasureRequest(erasure_id=f"{erasure_id}+{repeat_id}", topics=())
        asked_at_ms, derived = self._clock.wall_ms(), derived_topics(self._metadata.image, topics)
        reaches = await find_reach(request, derived, self._metadata, self._ask_log_ends)
        sources = (replace(each, kind=ReachKind.SOURCE) for each in parent.named_topics)
        erasure = replace(
            parent,
            erasure_id=request.erasure_id,
            parent_id=erasure_id,
            topics=(*sources, *reaches),
            user=CALLER.get().principal,
            readers=(),
        )
        await self._record(erasure, asked_at_ms, derived)

    async def describe(self, ids: Collection[str] = (), after_id: str = "") -> ErasurePage:
        await self._catch_up.wait()
        page, has_more = _first_page(await self._selected(frozenset(ids), after_id))
        if not page:
            return ErasurePage(erasures=(), has_more=False)
        # A copy repeats an erasure before it confirms it, so both are read from one image.
        image, index = self._metadata.image, self._metadata.erasures
        families = [Family.of(each, index) for each in page]
        asked = [each.erasure_id for family in families for _, each in family.members]
        brokers = dict(sorted(image.brokers.items()))
        responses = await asyncio.gather(*(self._holdings(it, asked) for it in brokers.values()))
        by_broker = dict(zip(brokers, responses, strict=True))
        copies = image.external_copies.values()
        statuses = await statuses_of(families, by_broker, copies, self._may_describe)
        return ErasurePage(erasures=statuses, has_more=has_more)

    async def _record(
        self, erasure: Erasure, asked_at_ms: int, topics: Sequence[tuple[TopicImage, ReachKind]]
    ) -> None:
        count = sum(len(topic.partitions) for topic, _ in topics)
        request = RecordErasure(erasure=erasure, asked_at_ms=asked_at_ms, partition_count=count)
        await self._controller.submit(request, timeout_ms=ADMIN_TIMEOUT_DEFAULT_MS)

    def _topic_id(self, name: str) -> TopicId | None:
        topic = self._metadata.image.topics.get(name)
        return topic.topic_id if topic else None

    def _known(self, erasure_id: str) -> Erasure | None:
        number = self._metadata.erasures.number_of(erasure_id)
        return self._metadata.image.erasures[number] if number >= 0 else None

    async def _selections(self, request: ErasureRequest) -> Selections:
        """The salt is the same for a retry at another broker."""
        image, known = self._metadata.image, self._known(request.erasure_id)
        unique = f"{image.cluster_id}/{request.erasure_id}".encode()
        salt = known.salt if known else blake2b(unique, digest_size=SALT_BYTES).digest()
        loop = asyncio.get_running_loop()
        return await loop.run_in_executor(
            self._workers, selections_of, request, salt, image.registry
        )

    async def _selected(self, ids: frozenset[str], after_id: str) -> list[Erasure]:
        index = self._metadata.erasures
        await index.catch_up()
        named = ids | {after_id} if after_id else ids
        if unknown := [each async for each in paced(named) if index.number_of(each) < 0]:
            raise _unknown(min(unknown))
        selected = []
        async for erasure in paced(index.erasures[index.number_of(after_id) + 1 :]):
            topics = [Resource(ResourceType.TOPIC, each.name) for each in erasure.named_topics]
            if erasure.erasure_id in ids:
                for topic in topics:
                    self._access.check(Operation.DESCRIBE, topic)
                selected.append(erasure)
            elif not (ids or erasure.parent_id) and all(map(self._may_describe, topics)):
                selected.append(erasure)
        return selected

    def _may_describe(self, resource: Resource) -> bool:
        return Operation.DESCRIBE in self._access.operations(resource)

    async def _holdings(self, broker: BrokerImage, ids: list[str]) -> Sequence[Holding] | None:
        if broker.fenced:
            return None
        return await self._ask_holdings(broker, ids)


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


def _unknown(erasure_id: str) -> ResourceNotFoundError:
    return ResourceNotFoundError(f"there is no erasure {erasure_id[:100]!r}; check its id")


def _with_selections(
    reaches: Sequence[TopicReach], selections: Selections
) -> tuple[TopicReach, ...]:
    """List each named topic once for each of its selections."""
    named = {each.name: each for each in reaches if each.kind is ReachKind.NAMED}
    return (
        *(replace(named[name], selection=selection) for name, selection in selections.named),
        *(each for each in reaches if each.kind is not ReachKind.NAMED),
    )


def _check_is_same(known: Erasure, request: ErasureRequest, selections: Selections) -> None:
    stored = ((topic.name, known.selection_of(topic)) for topic in known.named_topics)
    by_topic = {(name, each.field, each.digests) for name, each in stored}
    if by_topic != selections.by_topic() or not _has_same_range(known, request):
        raise InvalidRequestError(
            f"another erasure has the id {request.erasure_id!r}; choose a new id"
        )


def _has_same_range(known: Erasure, request: ErasureRequest) -> bool:
    """Whether the request may be a retry. The end of a log has limited the known offsets."""
    topics = known.named_topics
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
