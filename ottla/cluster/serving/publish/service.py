"""Publish: authorizes a request, plans its chunks, and passes them to the forwarder.

An unnumbered request shares batches with others
(:mod:`ottla.cluster.serving.forwarding.partition_queue`). A numbered one gets its own batches in
each partition, which depend only on the request. So a repeat at any broker builds the same batches,
and each leader recognises those that it already has
(:mod:`ottla.cluster.serving.forwarding.repeats`). :mod:`ottla.cluster.serving.publish.growth` keeps
that true after partitions were added.
"""

import asyncio
import secrets
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator
from contextlib import suppress
from functools import partial
from itertools import islice, tee
from typing import Final, NamedTuple

from ottla.cluster.api.access import CALLER
from ottla.cluster.api.contracts import Decide
from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.publish import PUBLISH_RECORDS_MAX, Publication, Published, RecordToPublish
from ottla.cluster.api.services import QuotasService
from ottla.cluster.quorum.controller.catch_up import ATTEMPT_TIMEOUT_MS, MetadataCatchUp
from ottla.cluster.serving.forwarding.forwarder import BrokerForwarder
from ottla.cluster.serving.forwarding.partition_queue import builder_for
from ottla.cluster.serving.forwarding.pending import Chunk, PendingChunks
from ottla.cluster.serving.publish.growth import FirstAttempts
from ottla.cluster.serving.publish.memory import PublishMemory
from ottla.cluster.serving.publish.plan import INLINE_KEY_BYTES_MAX, Plan, check_fields
from ottla.cluster.serving.publish.scheduling import scheduling_request
from ottla.cluster.serving.publish.stream import BrokerPublishStream, Prepared
from ottla.cluster.serving.publish.targets import Targets
from ottla.cluster.serving.services.produce import PRODUCE_TIMEOUT_DEFAULT_MS
from ottla.cluster.serving.services.throttled_records import caller_names, wait_to_write
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.compression import Codec
from ottla.common.record.key_hash import Placement, placement_for
from ottla.common.runtime.busy_time import measured
from ottla.common.runtime.clock import BrokerClock
from ottla.common.runtime.scheduler import give_way
from ottla.common.schemas.codec.framing import Part, key_form
from ottla.common.schemas.required_ids import UnknownSchemaIdError
from ottla.model import dead_letters
from ottla.model.contract import Contract, NewKey
from ottla.model.errors import InvalidRequestError, RequestTimedOutError
from ottla.model.image import TopicImage
from ottla.model.publishers import id_of_piece, publisher_id
from ottla.model.replacing import replace

FIRST_SLICE_UNITS: Final = 16
"""A request with less work than this is small. A unit is the handling of one small record."""

SLICE_UNITS: Final = 500
"""The work on a large request after which it may give way."""

LARGE_REQUESTS_MAX: Final = 4
"""Requests of several slices that are decoded at a time; their memory is not counted yet."""

RECORD_MEMORY_BYTES: Final = 250
"""The Python objects of a queued record, in addition to its bytes."""

CHUNK_MEMORY_BYTES: Final = 1_500
"""The Python objects of a chunk and its request."""


class Following(NamedTuple):
    """What requests need to follow the contracts of their topics."""

    decide: Decide
    encode: Callable[
        [str, Iterable[RecordToPublish], Collection[Part]], Awaitable[Iterable[RecordToPublish]]
    ]


class BrokerPublishService:
    """A broker's service for publishing (:class:`~ottla.cluster.api.publish.PublishService`)."""

    def __init__(
        self,
        targets: Targets,
        forwarder: BrokerForwarder,
        quotas: QuotasService,
        *,
        clock: BrokerClock,
        bytes_max: int,
        catch_up: MetadataCatchUp | None = None,
        count_publisher: Callable[[int], None] = lambda _: None,
        following: Following | None = None,
        random_bytes: Callable[[], bytes] = secrets.token_bytes,
    ) -> None:
        """Without ``following``, only a stored hash applies."""
        self._following = following
        self._random_bytes = random_bytes
        self._targets = targets
        self._count_publisher = count_publisher
        self._catch_up = catch_up
        self._forwarder = forwarder
        self._first_attempts = FirstAttempts(forwarder)
        self._quotas = quotas
        self._clock = clock
        self._large = asyncio.Semaphore(LARGE_REQUESTS_MAX)
        self.memory: Final = PublishMemory(bytes_max)

    async def publish(self, publication: Publication) -> Published:
        send = await self._prepare(publication)
        return await send().future

    async def value_bytes_max(self, topic: str, *, may_create: bool) -> int | None:
        if not may_create and not self._targets.exists(topic):
            return None
        _, settings = await self._targets.find(Publication(topic, ()))
        # Otherwise the limit applies after the leader has compressed the value.
        is_unchanged = settings.codec in {None, Codec.NONE}
        return settings.rules.max_message_bytes if is_unchanged else None

    def open_stream(self) -> BrokerPublishStream:
        return BrokerPublishStream(self._prepare)

    async def _prepare(self, publication: Publication) -> Prepared:
        """Do everything that can reject a request."""
        check_fields(publication)
        timeout_ms = publication.timeout_ms or PRODUCE_TIMEOUT_DEFAULT_MS
        deadline = Deadline(timeout_ms)
        planning = self._plan(publication, deadline)
        time_rate = self._quotas.time_rate(*caller_names()) if self._quotas.has_quotas else None
        plan = await (measured(planning, time_rate.spend) if time_rate else planning)
        left_ms = deadline.left_ms
        if self._quotas.has_quotas:
            await self._wait_for_quota(plan)
        return partial(self._send, plan, timeout_ms, left_ms)

    async def _wait_for_quota(self, plan: Plan) -> None:
        """This wait does not count towards the request's timeout."""
        topic, memory_bytes = plan.topic.name, sum(map(_memory_bytes, plan.chunks))
        self.memory.add(topic, memory_bytes)
        try:
            await wait_to_write(self._quotas, [(topic, plan.quota_bytes)])
        finally:
            self.memory.release(topic, memory_bytes)

    async def _plan(self, publication: Publication, deadline: Deadline) -> Plan:
        topic, settings = await self._targets.find(publication)
        await self._wait_for_memory(topic.name, deadline)
        contract, given = self._targets.contract(topic.name), publication.records
        if publication.json_parts and (contract.key_schema_id or contract.value_schema_id):
            given = await self._encoded(publication, contract)
        if publication.schedule is not None:
            return await self._scheduled(publication, topic, given, deadline)
        plan, records = Plan(publication, topic, settings, self._clock), iter(given)
        is_open = publication.partition is None and not publication.partition_count
        if topic.growths and publication.publisher and is_open:
            return await self._as_first_attempt(publication, plan, records, deadline)
        return await self._fill(publication, plan, records, deadline)

    async def _scheduled(
        self,
        publication: Publication,
        target: TopicImage,
        given: Iterable[RecordToPublish],
        deadline: Deadline,
    ) -> Plan:
        topic, settings = await self._targets.find_scheduled_records()
        await self._wait_for_memory(topic.name, deadline)
        records = []
        for record in islice(given, PUBLISH_RECORDS_MAX + 1):
            self._targets.check_record(target.name, record)
            records.append(record)
            await give_way()
        request = await scheduling_request(publication, records, random_bytes=self._random_bytes())
        plan = Plan(request, topic, settings, self._clock)
        plan.target, plan.placement = target, placement_for(topic.name, None)
        return await self._fill(request, plan, iter(request.records), deadline)

    async def _as_first_attempt(
        self,
        publication: Publication,
        plan: Plan,
        records: Iterator[RecordToPublish],
        deadline: Deadline,
    ) -> Plan:
        """Plan for each number of partitions that an earlier attempt may have seen, and choose."""
        request = publisher_id(CALLER.get().principal, publication.publisher), publication.sequence
        counts = self._first_attempts.earlier_counts(plan, *request)
        records, *copies = tee(records, 1 + len(counts))
        plans = [await self._fill(publication, plan, records, deadline)]
        for count, copy in zip(counts, copies, strict=True):
            earlier = replace(publication, partition_count=count)
            empty = Plan(earlier, plan.topic, plan.settings, self._clock)
            plans.append(await self._fill(earlier, empty, copy, deadline))
        memory_bytes = sum(_memory_bytes(chunk) for each in plans for chunk in each.chunks)
        self.memory.add(plan.topic.name, memory_bytes)
        try:
            return await self._first_attempts.choose(plans, *request, deadline)
        finally:
            self.memory.release(plan.topic.name, memory_bytes)

    async def _fill(
        self,
        publication: Publication,
        plan: Plan,
        records: Iterator[RecordToPublish],
        deadline: Deadline,
    ) -> Plan:
        topic = plan.topic
        if topic.name.startswith(dead_letters.TOPIC_PREFIX):
            records = self._checked_letters(topic.name, records)
        add_slice = partial(self._add_slice, publication, plan, records, deadline)
        is_complete = await add_slice(FIRST_SLICE_UNITS)
        if not plan.record_count:
            raise InvalidRequestError("the request has no records; send at least one")
        while not is_complete:
            await self._wait_for_memory(topic.name, deadline)
            async with self._large:
                is_admitted = self.memory.has_space(topic.name)
                while is_admitted and not is_complete:
                    await give_way()
                    is_complete = await add_slice(SLICE_UNITS)
        if publication.publisher or plan.target is not None:
            await self._build_own_batches(publication, plan)
        return plan

    def _checked_letters(
        self, topic: str, records: Iterator[RecordToPublish]
    ) -> Iterator[RecordToPublish]:
        for record in records:
            self._targets.check_record(topic, record)
            yield record

    async def _encoded(
        self, publication: Publication, contract: Contract
    ) -> Iterable[RecordToPublish]:
        parts = [each for each in publication.json_parts if contract.schema_id_of(each)]
        if not parts or self._following is None:
            return publication.records
        # One more than the limit is enough for the plan to reject the request.
        records = islice(publication.records, PUBLISH_RECORDS_MAX + 1)
        return await self._following.encode(publication.topic, records, parts)

    async def _placement(
        self, publication: Publication, key: bytes, deadline: Deadline
    ) -> Placement:
        """The first key of a request decides what is open in the contract."""
        name, is_hashed = publication.topic, publication.partition is None
        contract = self._targets.contract(name)
        if self._following is not None and contract.is_open(is_hashed=is_hashed):
            contract = await self._following.decide(
                name, NewKey(key_form(key), is_hashed), deadline
            )
        return placement_for(name, contract.key_hash)

    async def _wait_for_memory(self, topic: str, deadline: Deadline) -> None:
        if self.memory.has_space(topic):
            return
        with suppress(TimeoutError):
            async with asyncio.timeout(deadline.left_ms / 1000):
                await self.memory.wait_for_space(topic)
                return
        raise RequestTimedOutError(
            f"the request timed out while {self.memory.used_bytes} bytes of earlier records were "
            f"waiting for their leaders; nothing was published to topic {topic}, so retry later"
        )

    async def _add_slice(
        self,
        publication: Publication,
        plan: Plan,
        records: Iterator[RecordToPublish],
        deadline: Deadline,
        units: int,
    ) -> bool:
        """Add records for about ``units`` of work; return whether they were the last."""
        units = plan.add_some(records, units)
        while (record := plan.unplaced) is not None:
            partition = await self._partition_of(publication, plan, record.key or b"", deadline)
            plan.unplaced, units = None, units - plan.add(record, partition)
            if units > 0:
                units = plan.add_some(records, units)
        if plan.settings.parts_with_schema:
            await self._check_with_schemas(plan)
        else:
            plan.check_records(None)
        return units > 0

    async def _partition_of(
        self, publication: Publication, plan: Plan, key: bytes, deadline: Deadline
    ) -> int:
        """Place the first key of a request, or a long one."""
        if plan.placement is None:
            plan.placement = await self._placement(publication, key, deadline)
        if publication.partition is not None:
            return publication.partition
        if len(key) > INLINE_KEY_BYTES_MAX:
            return await asyncio.to_thread(plan.placement, key, plan.partition_count)
        return plan.placement(key, plan.partition_count)

    async def _check_with_schemas(self, plan: Plan) -> None:
        catch_up = self._catch_up
        assert catch_up is not None, "no registry to check ids with"
        try:
            plan.check_records(plan.settings.schema_check(plan.topic.name, catch_up.image))
        except UnknownSchemaIdError:
            await catch_up.wait(ATTEMPT_TIMEOUT_MS)
            plan.check_records(plan.settings.schema_check(plan.topic.name, catch_up.image))

    async def _build_own_batches(self, publication: Publication, plan: Plan) -> None:
        """Give each chunk a batch of its own."""
        producer_id = publisher_id(CALLER.get().principal, publication.publisher)
        if publication.publisher:
            self._count_publisher(producer_id)
        for chunk in plan.chunks:
            builder, records = BatchBuilder(), chunk.records
            if publication.publisher:
                builder = builder_for(id_of_piece(producer_id, chunk.piece), publication.sequence)
            for start in range(0, len(records), SLICE_UNITS):
                if plan.record_count > FIRST_SLICE_UNITS:
                    await give_way()
                builder.extend(records[start : start + SLICE_UNITS])
            chunk.batch = builder.build()
            records.clear()

    def _send(self, plan: Plan, timeout_ms: int, left_ms: int) -> PendingChunks[Published]:
        topic = plan.topic
        self.memory.add(topic.name, sum(map(_memory_bytes, plan.chunks)))
        request = PendingChunks(
            plan.chunks,
            timeout_ms=timeout_ms,
            result=plan.published,
            released=partial(self._release, topic.name),
        )
        self._forwarder.send(topic.name, topic.topic_id, plan.chunks, request, left_ms=left_ms)
        return request

    def _release(self, topic: str, chunk: Chunk) -> None:
        self.memory.release(topic, _memory_bytes(chunk))


def _memory_bytes(chunk: Chunk) -> int:
    """Return the memory of a chunk, whose records are held twice: alone, and in a batch."""
    return CHUNK_MEMORY_BYTES + 2 * chunk.size_bytes + RECORD_MEMORY_BYTES * len(chunk.indexes)
