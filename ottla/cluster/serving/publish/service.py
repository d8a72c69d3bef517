"""Publish: authorizes a request, plans its chunks, and passes them to the forwarder.

An unnumbered request shares batches with others
(:mod:`ottla.cluster.serving.publish.shared_batches`). A numbered one gets its own batch in each
partition, which depends only on the request. So a repeat at any broker builds the same batches, and
each leader recognises those that it already has (:mod:`ottla.cluster.serving.forwarding.repeats`).
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from ottla.cluster.api.access import CALLER
from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.forwarding import Forwarder
from ottla.cluster.api.publish import Publication, Published, RecordToPublish
from ottla.cluster.api.services import PartitionAppended, QuotasService
from ottla.cluster.quorum.controller.catch_up import ATTEMPT_TIMEOUT_MS, MetadataCatchUp
from ottla.cluster.serving.publish.gathering import QUIET_MS, Gathering
from ottla.cluster.serving.publish.memory import PublishMemory
from ottla.cluster.serving.publish.pending import PendingPublication
from ottla.cluster.serving.publish.plan import (
    Plan,
    PublishChunk,
    builder_for,
    check_fields,
    choose_keyless_partition,
    fill,
)
from ottla.cluster.serving.publish.shared_batches import SharedBatches
from ottla.cluster.serving.publish.stream import BrokerPublishStream, Prepared
from ottla.cluster.serving.publish.targets import Targets
from ottla.cluster.serving.services.produce import PRODUCE_TIMEOUT_DEFAULT_MS
from ottla.cluster.serving.services.throttled_records import caller_names, wait_to_write
from ottla.model import dead_letters
from ottla.model.errors import InvalidRequestError, OttlaError, RequestTimedOutError
from ottla.model.ids import TopicPartition
from ottla.model.limits import KIB
from ottla.model.publishers import publisher_id
from ottla.record.compression import Codec
from ottla.record.key_hash import partition_for_key
from ottla.runtime.busy_time import measured
from ottla.runtime.clock import BrokerClock
from ottla.runtime.scheduler import give_way
from ottla.schemas.required_ids import UnknownSchemaIdError

FIRST_SLICE_UNITS: Final = 16
"""A request with less work than this is small. A unit is the handling of one small record."""

SLICE_UNITS: Final = 100
"""The work on a large request after which it may give way."""

LARGE_REQUESTS_MAX: Final = 4
"""Requests of several slices that are decoded at a time; their memory is not counted yet."""

UNGATHERED_MAX: Final = 3
"""While at most this many requests are in progress, none waits for others to join it."""

GATHER_BYTES_MAX: Final = 16 * KIB
"""Larger requests never wait for others, because their memory is not counted yet."""

GATHER_TIMEOUT_MIN_MS: Final = 1_000
"""Requests with a shorter timeout never wait for others, which would use up much of it."""

INLINE_KEY_BYTES_MAX: Final = 4 * KIB
"""Longer keys are hashed on a thread; this many bytes take a third of a millisecond."""

RECORD_MEMORY_BYTES: Final = 250
"""The Python objects of a queued record, in addition to its bytes."""

CHUNK_MEMORY_BYTES: Final = 1_500
"""The Python objects of a chunk and its request."""

_KEY_BYTES_PER_UNIT: Final = 16


class _Planned(NamedTuple):
    plan: Plan
    batches: list[bytes]
    """One for each chunk, if the request is numbered."""
    timeout_ms: int
    left_ms: int

    @property
    def may_wait(self) -> bool:
        return (
            self.plan.record_count < FIRST_SLICE_UNITS
            and self.plan.size_bytes <= GATHER_BYTES_MAX
            and self.left_ms >= GATHER_TIMEOUT_MIN_MS
        )


class BrokerPublishService:
    """A broker's service for publishing (:class:`~ottla.cluster.api.publish.PublishService`)."""

    def __init__(
        self,
        targets: Targets,
        forwarder: Forwarder,
        quotas: QuotasService,
        *,
        clock: BrokerClock,
        incarnation_id: bytes,
        bytes_max: int,
        quiet_ms: int = QUIET_MS,
        catch_up: MetadataCatchUp | None = None,
        count_publisher: Callable[[int], None] = lambda _: None,
    ) -> None:
        """``incarnation_id`` names this run of the broker as the publisher of shared batches."""
        self._targets = targets
        self._count_publisher = count_publisher
        self._catch_up = catch_up
        self._forwarder = forwarder
        self._quotas = quotas
        self._clock = clock
        self._gathering = Gathering(quiet_ms)
        self._in_progress = 0
        self._large = asyncio.Semaphore(LARGE_REQUESTS_MAX)
        self.memory: Final = PublishMemory(bytes_max)
        self._shared = SharedBatches(
            forwarder,
            producer_id=publisher_id("", incarnation_id.hex()),
            released=self._release,
        )

    async def publish(self, publication: Publication) -> Published:
        self._in_progress += 1
        released, in_wave = None, False
        try:
            planned = await self._planned(publication)
            if (
                self._gathering.is_active or self._in_progress > UNGATHERED_MAX
            ) and planned.may_wait:
                in_wave = (await (released := self._gathering.hold())).is_large
            return await self._send(planned, in_wave=in_wave).future
        finally:
            self._in_progress -= 1
            if released is not None:
                self._gathering.finished(released)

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
        return partial(self._send, await self._planned(publication))

    async def _planned(self, publication: Publication) -> _Planned:
        """Do everything that can reject a request."""
        check_fields(publication)
        timeout_ms = publication.timeout_ms or PRODUCE_TIMEOUT_DEFAULT_MS
        deadline = Deadline(timeout_ms)
        planning = self._plan(publication, deadline)
        time_rate = self._quotas.time_rate(*caller_names()) if self._quotas.has_quotas else None
        plan, batches = await (measured(planning, time_rate.spend) if time_rate else planning)
        planned = _Planned(plan, batches, timeout_ms, deadline.left_ms)
        if self._quotas.has_quotas:
            await self._wait_for_quota(plan)
        return planned

    async def _wait_for_quota(self, plan: Plan) -> None:
        """This wait does not count towards the request's timeout."""
        topic, memory_bytes = plan.topic.name, sum(map(_memory_bytes, plan.chunks))
        self.memory.add(topic, memory_bytes)
        try:
            await wait_to_write(self._quotas, [(topic, plan.quota_bytes)])
        finally:
            self.memory.release(topic, memory_bytes)

    async def _plan(self, publication: Publication, deadline: Deadline) -> tuple[Plan, list[bytes]]:
        topic, settings = await self._targets.find(publication)
        await self._wait_for_memory(topic.name, deadline)
        plan = Plan(publication, topic, settings, self._clock)
        records = iter(publication.records)
        is_complete = await self._add_slice(publication, plan, records, FIRST_SLICE_UNITS)
        if not plan.record_count:
            raise InvalidRequestError("the request has no records; send at least one")
        while not is_complete:
            await self._wait_for_memory(topic.name, deadline)
            async with self._large:
                is_admitted = self.memory.has_space(topic.name)
                while is_admitted and not is_complete:
                    await give_way()
                    is_complete = await self._add_slice(publication, plan, records, SLICE_UNITS)
        return plan, await self._numbered_batches(publication, plan)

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
        self, publication: Publication, plan: Plan, records: Iterator[RecordToPublish], units: int
    ) -> bool:
        """Add records for about ``units`` of work; return whether they were the last."""
        count = publication.partition_count or len(plan.topic.partitions)
        has_dead_letters = plan.topic.name.startswith(dead_letters.TOPIC_PREFIX)
        for record in records:
            if has_dead_letters:
                self._targets.check_record(plan.topic.name, record)
            key, partition = record.key, publication.partition
            if partition is not None:
                pass
            elif key is None:
                if (partition := plan.keyless_partition) is None:
                    partition = plan.keyless_partition = choose_keyless_partition(
                        publication, plan.topic, wall_ms=plan.wall_ms
                    )
            elif len(key) <= INLINE_KEY_BYTES_MAX:
                partition = partition_for_key(key, count)
                units -= len(key) // _KEY_BYTES_PER_UNIT
            else:
                partition = await asyncio.to_thread(partition_for_key, key, count)
            units -= plan.add(record, partition)
            if units <= 0:
                break
        if plan.settings.parts_with_schema:
            await self._check_with_schemas(plan)
        else:
            plan.check_records(None)
        return units > 0

    async def _check_with_schemas(self, plan: Plan) -> None:
        catch_up = self._catch_up
        assert catch_up is not None, "no registry to check ids with"
        try:
            plan.check_records(plan.settings.schema_check(plan.topic.name, catch_up.image))
        except UnknownSchemaIdError:
            await catch_up.wait(ATTEMPT_TIMEOUT_MS)
            plan.check_records(plan.settings.schema_check(plan.topic.name, catch_up.image))

    async def _numbered_batches(self, publication: Publication, plan: Plan) -> list[bytes]:
        """Build each chunk's batch if the request is numbered."""
        if not publication.publisher:
            return []
        producer_id = publisher_id(CALLER.get().principal, publication.publisher)
        self._count_publisher(producer_id)
        batches = []
        for chunk in plan.chunks:
            builder, records = builder_for(producer_id, publication.sequence), chunk.records
            step = max(1, len(records) * SLICE_UNITS // chunk.units)
            for start in range(0, len(records), step):
                if plan.record_count > FIRST_SLICE_UNITS:
                    await give_way()
                fill(builder, records[start : start + step], plan.wall_ms)
            plan.check_size(builder.size_bytes)
            batches.append(builder.build())
            records.clear()
        return batches

    def _send(self, planned: _Planned, *, in_wave: bool = False) -> PendingPublication:
        plan, batches, timeout_ms, left_ms = planned
        topic = plan.topic
        request = PendingPublication(plan, timeout_ms=timeout_ms, left_ms=left_ms)
        self.memory.add(topic.name, sum(map(_memory_bytes, plan.chunks)))
        if not batches:
            self._shared.add(plan, request, in_wave=in_wave)
            return request
        for chunk, batch in zip(plan.chunks, batches, strict=True):
            appended = self._forwarder.append(
                TopicPartition(topic.name, chunk.partition),
                batch,
                timeout_ms=left_ms,
                topic_id=topic.topic_id,
                in_wave=in_wave,
            )
            appended.add_done_callback(partial(self._settle, topic.name, chunk, request))
            request.future.add_done_callback(partial(_withdraw, appended))
        return request

    def _settle(
        self,
        topic: str,
        chunk: PublishChunk,
        request: PendingPublication,
        appended: asyncio.Future[PartitionAppended],
    ) -> None:
        self._release(topic, chunk)
        if appended.cancelled():
            return
        try:
            result = appended.result()
        except OttlaError as error:
            request.fail(error.with_traceback(None))
        else:
            request.committed(chunk, result.base_offset, is_repeat=result.is_repeat)

    def _release(self, topic: str, chunk: PublishChunk) -> None:
        self.memory.release(topic, _memory_bytes(chunk))


def _memory_bytes(chunk: PublishChunk) -> int:
    """Return the memory of a chunk, whose records are held twice: as objects, and in a batch."""
    return CHUNK_MEMORY_BYTES + 2 * chunk.size_bytes + RECORD_MEMORY_BYTES * len(chunk.indexes)


def _withdraw(appended: asyncio.Future[PartitionAppended], _: object) -> None:
    appended.cancel()
