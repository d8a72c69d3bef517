"""Restores one topic into a running cluster, as a new topic with the same offsets.

The topic is created with ``restore.incomplete=true``, which keeps clients out, and removing that
setting completes the restore in one step. It gets only the committed records, without producer ids
(:func:`ottla.tools.backup.batches.committed`): these ids may belong to other producers in this
cluster.

Each partition has two requests in flight, so that its leader receives one while it syncs the other.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import compress
from typing import Final

from msgspec import Struct

from ottla.client.admin.admin import Admin
from ottla.client.admin.session import session_of
from ottla.client.admin.values import CreatedTopic, NewTopic
from ottla.common.config.lineage import Source
from ottla.common.config.quoted_keys import has_plain_keys
from ottla.common.config.resolved_settings import TopicSettings, resolve_topic_settings
from ottla.common.config.topic_settings import (
    QUOTED_KEYS,
    RESTORE_INCOMPLETE,
    RESTORE_REPLACES,
    RESTORE_SOURCE,
)
from ottla.common.grpc.fields import field_start
from ottla.common.record.batch import RecordBatch
from ottla.common.runtime.bounded_map import for_each
from ottla.model.administration import ConfigChange, ConfigOperation, ConfigResource
from ottla.model.errors import (
    OffsetOutOfRangeError,
    OttlaError,
    ThrottlingQuotaExceededError,
    TopicAlreadyExistsError,
)
from ottla.model.ids import TopicPartition
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.storage.chunks.batches import contiguous
from ottla.tools.backup.batches import records_in, runs
from ottla.tools.backup.errors import BackupError
from ottla.tools.backup.leaders import PARTITIONS_AT_ONCE, Leaders
from ottla.tools.backup.maintenance import Advance
from ottla.tools.backup.restore_groups import GroupOffsets, restore_offsets
from ottla.tools.backup.selection import Selection
from ottla.v1.backups_pb2 import RestoreBatchesRequest

CLEAN_UP_TIMEOUT_S: Final = 5.0
"""How long a failed restore tries to delete its topic, which stays marked otherwise."""

REQUESTS_IN_FLIGHT_MAX: Final = 2
"""Per partition. A third would only wait for the same disk."""

THROTTLED_MAX_MS: Final = 15 * 60_000
"""How long a restore retries while every request is throttled. A quota that only slows it down
admits a request at least once per set of quota windows, 11 seconds by default.
"""


class _Request(Struct, frozen=True):
    """A serialized ``RestoreBatchesRequest``, and how much it restores."""

    body: bytes
    records: int
    size_bytes: int


class Throttling:
    """Retries the throttled requests of one restore, for as long as any of them makes progress."""

    def __init__(self, now_ms: Callable[[], float]) -> None:
        self._now_ms = now_ms
        self._since_ms: float | None = None
        """The first rejection after the last success."""

    async def retry(self, send: Callable[[], Awaitable[object]]) -> None:
        """Call ``send``, which has its own backoff, until it is not throttled."""
        while True:
            try:
                await send()
            except ThrottlingQuotaExceededError as error:
                if self._since_ms is None:
                    self._since_ms = self._now_ms()
                elif self._now_ms() - self._since_ms >= THROTTLED_MAX_MS:
                    raise BackupError(
                        f"the restore was throttled for {THROTTLED_MAX_MS // 60_000} minutes "
                        f"without progress ({error}); raise that limit, or stop the clients that "
                        "share it, and restore again"
                    ) from error
            else:
                self._since_ms = None
                return


class Appender:
    """Appends batches at their own offsets to a topic whose restore is incomplete."""

    def __init__(self, admin: Admin, topic: CreatedTopic) -> None:
        self._topic = topic
        self._leaders = Leaders(admin)
        self._throttling = Throttling(self._leaders.session.connections.now_ms)

    async def append(self, partition: int, run: list[RecordBatch]) -> None:
        """Append one run of batches, and wait until it is committed."""
        await self.send(partition, _request_for(self._topic, partition, run))

    async def send(self, partition: int, request: _Request) -> None:
        """Do the same for a request that a thread has prepared."""
        leaders, name = self._leaders, TopicPartition(self._topic.name, partition)
        send = partial(
            leaders.session.call_at, method=lambda b: b.restore_serialized, request=request.body
        )
        await self._throttling.retry(partial(leaders.call, name, send))


async def restore_topic(
    admin: Admin,
    selection: Selection,
    name: str,
    *,
    advance: Advance,
    offsets: GroupOffsets | None = None,
) -> dict[str, str]:
    """Create the topic ``name`` from the one topic of ``selection``, with the groups' ``offsets``.

    Returns the settings that it was given because this cluster's defaults would remove records that
    the source kept.
    """
    await check_erasures(selection, name)
    created = await _create(admin, selection, name)
    try:
        kept, ends = await write_records(admin, selection, created, advance=advance)
        await restore_offsets(admin, created, offsets or {}, ends)
        source = await source_settings(admin, selection, ends)
    except BaseException:
        with suppress(OttlaError, TimeoutError):
            async with asyncio.timeout(CLEAN_UP_TIMEOUT_S):
                await check_is_ours(admin, created)
                await admin.delete_topics([name])
        raise
    await complete(admin, created, source)  # If its response is lost, the topic may be in use.
    return kept


async def check_erasures(selection: Selection, name: str) -> None:
    """Raise if an erasure is in doubt for the topic that is restored as ``name``."""
    store = selection.store
    with store.threads(1, "ottla-restore") as thread, store.interruptible():
        await asyncio.wrap_future(thread.submit(selection.check_erasures, name))


async def write_records(
    admin: Admin, selection: Selection, created: CreatedTopic, *, advance: Advance
) -> tuple[dict[str, str], list[int]]:
    """Fill a new topic; return what :func:`restore_topic` does, and each partition's end offset."""
    (topic,), appender = selection.topics, Appender(admin, created)
    ends = [0] * len(topic.partitions)

    async def restore(number: int) -> None:
        partition = topic.partitions[number]
        cut = await asyncio.wrap_future(threads.submit(selection.cut, partition))
        ends[number] = cut.end_offset
        batches = contiguous(selection.committed(partition, cut, reader), range(cut.end_offset))
        requests = (_request_for(created, number, run) for run in runs(batches))
        await send_in_order(
            lambda: asyncio.wrap_future(threads.submit(next, requests, None)),
            partial(append, number),
        )

    async def append(number: int, request: _Request) -> None:
        await appender.send(number, request)
        advance(request.records, request.size_bytes)

    kept = await _keep_retention(admin, created.name, selection.settings_of(topic))
    with (
        selection.store.threads(1, "ottla-restore-reader") as reader,
        selection.store.threads(PARTITIONS_AT_ONCE, "ottla-restore") as threads,
        selection.store.interruptible(),
    ):
        await for_each(range(len(topic.partitions)), restore, at_once=PARTITIONS_AT_ONCE)
    await check_is_ours(admin, created)
    starts = {
        TopicPartition(created.name, number): partition.start_offset
        for number, partition in enumerate(topic.partitions)
        if partition.start_offset
    }
    if starts:
        await admin.delete_records(starts)
    return kept, ends


async def source_settings(
    admin: Admin, selection: Selection, ends: Sequence[int]
) -> dict[str, str]:
    """Return the setting that says where a restored topic has its records from, from level 9 on."""
    if (await admin.describe_cluster()).metadata_level < RESTORE_SOURCE.metadata_level:
        return {}
    (topic,) = selection.topics
    source = Source(selection.manifest.cluster_id, topic.topic_id, topic.name)
    return {RESTORE_SOURCE.key: selection.lineage_of(topic).of_restored(source, ends).text()}


async def complete(
    admin: Admin, topic: CreatedTopic, settings: Mapping[str, str] | None = None
) -> None:
    """Open a restored topic to clients, and add ``settings`` in the same step."""
    marks = (RESTORE_INCOMPLETE.key, RESTORE_REPLACES.key)
    changes = [ConfigChange(key, operation=ConfigOperation.DELETE) for key in marks]
    changes += (ConfigChange(*each) for each in (settings or {}).items())
    await admin.alter_configs({ConfigResource.topic(topic.name): changes})


async def _keep_retention(admin: Admin, name: str, source: TopicSettings) -> dict[str, str]:
    wanted = {
        "cleanup.policy": ",".join(sorted(source.cleanup_policy)),
        "retention.ms": str(source.retention_ms),
        "retention.bytes": str(source.retention_bytes),
    }
    resource = ConfigResource.topic(name)
    entries = (await admin.describe_configs([resource], keys=wanted))[resource]
    target = resolve_topic_settings({each.key: each.value for each in entries}, {})
    removes_more = (
        set(target.cleanup_policy) != set(source.cleanup_policy),
        _is_lower(target.retention_ms, source.retention_ms),
        _is_lower(target.retention_bytes, source.retention_bytes),
    )
    kept = dict(compress(wanted.items(), removes_more))
    if kept:
        await admin.alter_configs({resource: [ConfigChange(*each) for each in kept.items()]})
    return kept


def _is_lower(limit: int, other: int) -> bool:
    """Compare limits of retention, of which a negative one is unlimited."""
    return limit >= 0 and not 0 <= other <= limit


def new_topic(admin: Admin, selection: Selection, name: str, more: Mapping[str, str]) -> NewTopic:
    """Return the incomplete topic to restore into, with ``more`` settings."""
    (topic,) = selection.topics
    if internal := INTERNAL_TOPICS & {name, topic.name}:
        raise BackupError(f"{min(internal)} is an internal topic; restore the whole cluster")
    source = selection.metadata.image.topics[topic.name].partitions[0]
    replicas = len(source.replicas) - len(source.adding_replicas)
    configs = {**selection.configs_of(topic), RESTORE_INCOMPLETE.key: "true", **more}
    configs.pop(RESTORE_SOURCE.key, None)  # It is set when the end offsets are known.
    # The controller marks a restored topic, unless this vouches for its keys.
    is_plain = has_plain_keys(configs, selection.metadata.image.metadata_level)
    if configs.pop(QUOTED_KEYS.key, None) == "false" or is_plain:
        configs[QUOTED_KEYS.key] = "false"
    brokers = session_of(admin).metadata.snapshot.brokers
    return NewTopic(name, len(topic.partitions), min(replicas, len(brokers)), configs)


async def _create(admin: Admin, selection: Selection, name: str) -> CreatedTopic:
    try:
        (created,) = await admin.create_topics([new_topic(admin, selection, name, {})])
    except TopicAlreadyExistsError:
        raise BackupError(
            f"topic {name!r} already exists, and a restore never overwrites data; specify another "
            "name with --as, or delete the topic first. If a producer has recreated it after a "
            "deletion, add --replace-recreated"
        ) from None
    return created


async def check_is_ours(admin: Admin, created: CreatedTopic) -> None:
    """Raise :exc:`BackupError` if another topic has taken the name."""
    (found,) = await admin.describe_topics([created.name])
    if found.topic_id != created.topic_id:
        raise BackupError(
            f"topic {created.name!r} was deleted and created again during its restore; restore it "
            "under another name"
        )


def _request_for(topic: CreatedTopic, partition: int, run: list[RecordBatch]) -> _Request:
    """Serialize a request with one copy of its batches; protobuf would make three more."""
    fields = RestoreBatchesRequest(
        topic=topic.name, topic_id=topic.topic_id.bytes, partition=partition
    )
    views = [batch.view for batch in run]
    size_bytes = sum(map(len, views))
    start = field_start(RestoreBatchesRequest.BATCHES_FIELD_NUMBER, size_bytes)
    body = b"".join((fields.SerializeToString(), start, *views))
    return _Request(body, records_in(run), size_bytes)


async def send_in_order[T](
    next_request: Callable[[], Awaitable[T | None]], send: Callable[[T], Awaitable[None]]
) -> None:
    """Send requests until there is none, two at a time.

    A request that overtakes its predecessor is rejected with :exc:`OffsetOutOfRangeError`, and is
    sent again once the predecessor has succeeded.
    """

    async def send_after(previous: asyncio.Task[None] | None, request: T) -> None:
        try:
            await send(request)
        except OffsetOutOfRangeError:
            if previous is None:
                raise
            await previous
            await send(request)

    sending: deque[asyncio.Task[None]] = deque()
    try:
        while (request := await next_request()) is not None:
            if len(sending) == REQUESTS_IN_FLIGHT_MAX:
                await sending.popleft()
            previous = sending[-1] if sending else None
            sending.append(asyncio.create_task(send_after(previous, request)))
        while sending:
            await sending.popleft()
    finally:
        for task in sending:
            task.cancel()
        await asyncio.gather(*sending, return_exceptions=True)
