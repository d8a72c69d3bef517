"""Serves requests by key at any broker, for every protocol: rights, limits, memory and quotas.

A request counts towards the memory while it runs, and is rejected if that is full. A topic's reads
and appends each get a share. Waits have memory of their own, so they never block their writer. The
size of a response is known only after the read. If it does not fit the memory for responses, it is
dropped, and read again when it does.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from itertools import islice
from typing import Final

from msgspec import Struct

from ottla.cluster.api.access import CALLER, AccessService
from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.gate import Gate
from ottla.cluster.api.keys import (
    HistoryRange,
    KeyAppend,
    KeyAppended,
    KeyHistory,
    KeyPage,
    KeyPartition,
    KeyState,
    KeyStates,
    KeyTopic,
)
from ottla.cluster.api.publish import Publication, RecordToPublish
from ottla.cluster.api.services import QuotasService
from ottla.cluster.quorum.controller.catch_up import MetadataCatchUp
from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.cluster.serving.forwarding.partition_queue import builder_for
from ottla.cluster.serving.keys import requests
from ottla.cluster.serving.keys.pages import page_bytes, read_page
from ottla.cluster.serving.keys.routing import KeyRouter
from ottla.cluster.serving.publish.memory import PublishMemory
from ottla.cluster.serving.publish.plan import check_fields
from ottla.cluster.serving.publish.service import RECORD_MEMORY_BYTES
from ottla.cluster.serving.services.produce import PRODUCE_TIMEOUT_DEFAULT_MS
from ottla.cluster.serving.services.throttled_records import (
    caller_names,
    charge_read,
    wait_to_write,
)
from ottla.cluster.serving.subscribe import calls
from ottla.common.record.builder import size_upper_bound
from ottla.common.record.records import Record
from ottla.common.runtime.busy_time import measured
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.scheduler import Work, start_scheduled
from ottla.model import dead_letters
from ottla.model.acls import Operation, Resource, ResourceType
from ottla.model.errors import (
    BrokerNotAvailableError,
    ConflictError,
    InvalidTopicError,
    OttlaError,
    PolicyViolationError,
    RetriableError,
    ThrottlingQuotaExceededError,
    TopicReplacedError,
    UnknownTopicOrPartitionError,
)
from ottla.model.image import TopicImage
from ottla.model.keys import (
    KEY_RESPONSE_BYTES_MAX,
    KEY_WAIT_MAX_MS,
    KEYS_PER_RESPONSE_MAX,
    LISTED_KEYS_MAX,
    PublisherNames,
    incarnation_of,
)
from ottla.model.limits import KIB, PRODUCE_TIMEOUT_MAX_MS
from ottla.model.publishers import publisher_id
from ottla.model.topic_names import INTERNAL_TOPICS, check_topic_name

CALL_MEMORY_BYTES: Final = 8 * KIB
"""The task, frames and timers of one call to a leader."""

LISTING_MEMORY_BYTES: Final = 4 * KEY_RESPONSE_BYTES_MAX
"""A page in the making: the entries of the index, their keys, and those read ahead."""

LATE_SHARE: Final = 0.25
"""The share of its timeout that is left when a read omits the partitions that have not replied."""

_Replies = dict[int, calls.KeyRecords]
"""The reply of each partition."""


class _Target(Struct, frozen=True):
    """The topic of a request."""

    topic: TopicImage
    settings: PartitionSettings
    incarnation: str
    timeout_ms: int


class KeysHost(Struct, frozen=True, kw_only=True):
    """What the service needs of its broker."""

    catch_up: MetadataCatchUp
    settings_of: Callable[[TopicImage], PartitionSettings]
    access: AccessService
    quotas: QuotasService
    gate: Gate
    wall_ms: Callable[[], int]
    incarnation_id: bytes
    """Names this run of the broker, as the publisher of appends that have none."""
    count_publisher: Callable[[int], None] = lambda _: None


class BrokerKeysService:
    """A broker's service for requests by key (:class:`~ottla.cluster.api.keys.KeysService`)."""

    def __init__(self, host: KeysHost, router: KeyRouter, *, bytes_max: int) -> None:
        self._host = host
        self._router = router
        self._names = PublisherNames(host.incarnation_id.hex())
        self._memory = PublishMemory(bytes_max)
        self._memory_of_waits = PublishMemory(bytes_max)

    async def get(self, topic: KeyTopic, keys: Sequence[bytes]) -> KeyStates:
        return await self._admitted("reads", topic, keys, partial(self._get, topic, keys))

    async def wait(self, topic: KeyTopic, after: Mapping[bytes, int], wait_ms: int) -> KeyStates:
        requests.check_range("wait_ms", wait_ms, 0, KEY_WAIT_MAX_MS)
        requests.check_offsets(after.values())
        work = partial(self._wait, topic, after, Deadline(wait_ms))
        return await self._admitted("waits", topic, after, work)

    async def history(self, topic: KeyTopic, wanted: HistoryRange) -> KeyHistory:
        requests.check_history(wanted)
        work = partial(self._history, topic, wanted)
        return await self._admitted("reads", topic, [wanted.key], work)

    async def list_keys(self, topic: KeyTopic, cursor: str, limit: int) -> KeyPage:
        requests.check_range("limit", limit, 1, LISTED_KEYS_MAX)
        work = partial(self._list, topic, cursor, limit)
        return await self._admitted(
            "listings", topic, [b""], work, extra_bytes=LISTING_MEMORY_BYTES
        )

    async def append(self, topic: KeyTopic, append: KeyAppend) -> KeyAppended:
        check_fields(Publication(topic.name, (), append.publisher, append.sequence))
        keys = requests.keys_of(append)
        work = partial(self._append, topic, append, keys)
        return await self._admitted("appends", topic, keys, work, append)

    # --- Every request ---

    async def _admitted[T](
        self,
        kind: str,
        asked: KeyTopic,
        keys: Collection[bytes],
        work: Callable[[_Target], Awaitable[T]],
        append: KeyAppend | None = None,
        *,
        extra_bytes: int = 0,
    ) -> T:
        self._authorize(asked.name, append)
        requests.check_range("timeout_ms", asked.timeout_ms, 0, PRODUCE_TIMEOUT_MAX_MS)
        known = self._host.catch_up.image.topics.get(asked.name)
        size_bytes = requests.checked_key_bytes(keys) + len(keys) * RECORD_MEMORY_BYTES
        size_bytes += min(len(keys), len(known.partitions) if known else 1) * CALL_MEMORY_BYTES
        size_bytes += extra_bytes
        if append is not None:  # as a message, as objects, and in a batch
            size_bytes += 3 * _size_bytes(append.records)
        share = f"{kind} of topic {asked.name!r}"
        memory = self._memory_of_waits if kind == "waits" else self._memory
        if not memory.has_space(share):
            raise ThrottlingQuotaExceededError(
                f"this broker has no memory for more concurrent {share}; retry later, or raise "
                "its memory limit"
            )
        memory.add(share, size_bytes)
        try:
            return await self._measured(work(await self._target(asked)))
        finally:
            memory.release(share, size_bytes)

    def _authorize(self, name: str, append: KeyAppend | None = None) -> None:
        access, resource = self._host.access, Resource(ResourceType.TOPIC, name)
        if append is not None:
            access.check(Operation.WRITE, resource)
            for record in append.records if name.startswith(dead_letters.TOPIC_PREFIX) else ():
                access.check_record(name, record.headers)
        if append is None or append.conditions:
            access.check(Operation.READ, resource)

    def _measured[T](self, work: Awaitable[T]) -> Awaitable[T]:
        quotas = self._host.quotas
        rate = quotas.time_rate(*caller_names()) if quotas.has_quotas else None
        return work if rate is None else measured(work, rate.spend)

    async def _target(self, asked: KeyTopic) -> _Target:
        """A topic is rejected only by the latest metadata: it may just have been created."""
        try:
            return self._known_target(asked)
        except OttlaError:
            check_topic_name(asked.name)
        try:
            await self._host.catch_up.wait(asked.timeout_ms or PRODUCE_TIMEOUT_DEFAULT_MS)
        except RetriableError as error:  # A timeout would leave the outcome of an append open.
            raise BrokerNotAvailableError(str(error)) from None
        return self._known_target(asked)

    def _known_target(self, asked: KeyTopic) -> _Target:
        image, name = self._host.catch_up.image, asked.name
        if (topic := image.topics.get(name)) is None:
            raise UnknownTopicOrPartitionError(
                f"topic {name!r} does not exist; check the name, or create it with key.index=true"
            )
        settings = self._host.settings_of(topic)
        if name in INTERNAL_TOPICS:
            raise InvalidTopicError(f"{name} is an internal topic, and has no key index")
        if not settings.has_key_index:
            remedy = f"`ottla topic alter {name} --config key.index=true`"
            if len(topic.partitions) > 1:
                remedy = f"`ottla topic copy {name} NEW_TOPIC --key-index`"
            raise PolicyViolationError(f"topic {name!r} has no key index; run {remedy}")
        incarnation = incarnation_of(image.cluster_id, topic.topic_id)
        if asked.incarnation not in ("", incarnation):
            raise TopicReplacedError(
                f"topic {name!r} was recreated or restored: the request's offsets are of "
                f"incarnation {asked.incarnation[:32]!r}, not {incarnation!r}; read the key again, "
                "and specify its new offset and incarnation"
            )
        return _Target(topic, settings, incarnation, asked.timeout_ms or PRODUCE_TIMEOUT_DEFAULT_MS)

    # --- Reads ---

    async def _get(self, asked: KeyTopic, keys: Sequence[bytes], target: _Target) -> KeyStates:
        keys = list(islice(dict.fromkeys(keys), KEYS_PER_RESPONSE_MAX))
        parts = await requests.by_partition(target.topic, keys)

        def make(at: KeyPartition) -> calls.GetKeys:
            own = tuple(parts[at.topic_partition.partition])
            return calls.GetKeys(at, own, KEY_RESPONSE_BYTES_MAX // len(parts))

        replies = await self._response(asked, partial(self._ask, target, parts, make))
        return _states(target, keys, replies)

    async def _wait(
        self, asked: KeyTopic, after: Mapping[bytes, int], until: Deadline, target: _Target
    ) -> KeyStates:
        parts = await requests.by_partition(target.topic, after)

        def make(end: Deadline, at: KeyPartition) -> calls.AwaitKeys:
            own = tuple(parts[at.topic_partition.partition])
            offsets = tuple(map(after.__getitem__, own))
            max_bytes = KEY_RESPONSE_BYTES_MAX // len(parts)
            return calls.AwaitKeys(at, own, offsets, max_bytes, end.left_ms)

        async def read() -> _Replies:
            if len(parts) > 1:  # Earlier changes come from all partitions, not from the fastest.
                replies = await self._ask(target, parts, partial(make, Deadline(0)))
                if replies or not until.left_ms:
                    return replies
            return await self._ask(target, parts, partial(make, until), until.left_ms)

        replies = await self._response(asked, read)
        self._authorize(asked.name)  # The right may have been revoked meanwhile.
        return _states(target, after, replies)

    async def _history(self, asked: KeyTopic, wanted: HistoryRange, target: _Target) -> KeyHistory:
        if target.settings.is_compacted:
            raise requests.no_history(asked.name)
        partition = await requests.only_partition(target.topic, [wanted.key])
        make = partial(calls.GetHistory, wanted=wanted, max_bytes=KEY_RESPONSE_BYTES_MAX)
        replies = await self._response(asked, partial(self._ask, target, [partition], make))
        page = replies.get(partition, calls.KeyRecords(()))
        return KeyHistory(target.incarnation, partition, page.records, page.has_more)

    async def _list(self, asked: KeyTopic, cursor: str, limit: int, target: _Target) -> KeyPage:
        topic, incarnation = target.topic, target.incarnation
        read = partial(
            read_page,
            self._router,
            topic,
            incarnation,
            cursor,
            limit=limit,
            timeout_ms=target.timeout_ms,
        )
        return await self._sized(asked, read, lambda page: page_bytes(page.keys))

    async def _ask(
        self,
        target: _Target,
        partitions: Collection[int],
        make: Callable[[KeyPartition], calls.Call[calls.KeyRecords]],
        wait_ms: int = 0,
    ) -> _Replies:
        """Return the replies that have content: all that fit, or with ``wait_ms`` the first."""
        deadline, replies = Deadline(target.timeout_ms + wait_ms), _Replies()
        free_bytes, left = KEY_RESPONSE_BYTES_MAX, len(partitions)

        async def ask(partition: int) -> bool:
            """Return whether the response is complete."""
            nonlocal free_bytes, left
            reply = await self._router.call(target.topic, partition, make, deadline)
            left -= 1
            size_bytes = _size_bytes(reply.records)
            fits = not replies or (free_bytes > 0 and size_bytes <= KEY_RESPONSE_BYTES_MAX)
            if (reply.records or reply.absent) and fits:
                replies[partition] = reply
                free_bytes -= size_bytes
            is_late = deadline.left_ms < LATE_SHARE * target.timeout_ms
            return not left or free_bytes <= 0 or bool((wait_ms or is_late) and replies)

        if len(partitions) == 1 and not wait_ms:
            await ask(*partitions)
        else:
            await self._until_complete(ask, partitions)
        return replies

    async def _until_complete(
        self, ask: Callable[[int], Awaitable[bool]], partitions: Iterable[int]
    ) -> None:
        """Ask concurrently, until one returns true or fails, or the broker stops."""

        async def one(partition: int) -> bool:
            return await self._measured(ask(partition))

        async def closing() -> bool:
            await self._host.gate.wait_closing()
            raise self._host.gate.refusal()

        ended: asyncio.Queue[asyncio.Task[bool]] = asyncio.Queue()
        tasks = [start_scheduled(each, Work.READ) for each in (*map(one, partitions), closing())]
        for task in tasks:
            may_go_unretrieved(task).add_done_callback(ended.put_nowait)
        try:
            while not (await ended.get()).result():
                pass
        finally:
            for task in tasks:
                task.cancel()

    async def _response(self, asked: KeyTopic, read: Callable[[], Awaitable[_Replies]]) -> _Replies:
        return await self._sized(asked, read, _response_bytes)

    async def _sized[T](
        self, asked: KeyTopic, read: Callable[[], Awaitable[T]], size_of: Callable[[T], int]
    ) -> T:
        """Read, reserve the memory of the result, and wait for the caller's quota."""
        replies, reservation = await read(), asked.reservation
        size_bytes = size_of(replies)
        if reservation is not None:
            if reservation.available(size_bytes) < size_bytes:
                del replies
                await reservation.wait(size_bytes)
                size_bytes = size_of(replies := await read())
            reservation.keep(size_bytes)
        quotas, name = self._host.quotas, asked.name
        if quotas.has_quotas and (wait_ms := charge_read(quotas, [name], [(name, size_bytes)])):
            await asyncio.sleep(wait_ms / 1000)
        return replies

    # --- Appends ---

    async def _append(
        self, asked: KeyTopic, append: KeyAppend, keys: Iterable[bytes], target: _Target
    ) -> KeyAppended:
        host, topic = self._host, target.topic
        partition = await requests.only_partition(topic, keys)
        name, number = append.publisher, append.sequence
        principal = CALLER.get().principal
        if not append.publisher:
            principal, (name, number) = "", self._names.take()
        try:
            producer_id = publisher_id(principal, name)
            if append.publisher:
                host.count_publisher(producer_id)
            builder = builder_for(producer_id, number)
            batch = await requests.build_batch(builder, append, target.settings, host.wall_ms())
            await wait_to_write(host.quotas, [(asked.name, len(batch))])
            deadline = Deadline(target.timeout_ms)
            reply = await self._router.append(topic, partition, batch, append.conditions, deadline)
        except ConflictError as error:
            error.incarnation = target.incarnation
            raise
        finally:
            if not append.publisher:
                self._names.release(name)
        last_offset = reply.offset + len(append.records) - 1
        return KeyAppended(
            target.incarnation, partition, reply.offset, last_offset, reply.is_repeat
        )


def _size_bytes(records: Iterable[Record | RecordToPublish]) -> int:
    return sum(size_upper_bound(each.key, each.value, each.headers) for each in records)


def _response_bytes(replies: _Replies) -> int:
    return sum(_size_bytes(each.records) + sum(map(len, each.absent)) for each in replies.values())


def _states(target: _Target, keys: Iterable[bytes], replies: _Replies) -> KeyStates:
    found: dict[bytes | None, tuple[int, Record | None]] = {}
    for partition, reply in replies.items():
        found.update((key, (partition, None)) for key in reply.absent)
        found.update((record.key, (partition, record)) for record in reply.records)
    states = (KeyState(key, *found[key]) for key in keys if key in found)
    return KeyStates(target.incarnation, list(islice(states, KEYS_PER_RESPONSE_MAX)))
