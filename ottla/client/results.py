"""The results of Celery's and Django's tasks, as the keys of one topic.

The topic is created when a call finds it missing. It is not compacted, because chords and progress
reports are histories. A record's header has its lifetime, which readers apply by the brokers'
time; the topic's retention frees the space later. Calls run on the caller's sockets, and so in any
web server.

In an outage, a write retries for ``delivery_timeout_ms``, and a read for ``max_block_ms``.
A full disk accepts results in a part of its reserve. After that, see :func:`until_stored`.
"""

from __future__ import annotations

import asyncio
import logging
import math
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from enum import IntEnum
from functools import partial
from itertools import islice, takewhile
from typing import Any, Final, TypeVar

from ottla.client.admin.session import AdminSession
from ottla.client.admin.topic_creation import ensure_topic
from ottla.client.admin.topics import TopicAdmin
from ottla.client.admin.values import NewTopic
from ottla.client.errors import DeliveryTimeoutError
from ottla.client.keys.keys import Keys
from ottla.client.keys.session import ATTEMPT_MAX_MS, LAST_WORD_MS, KeysSession
from ottla.client.keys.values import ANY, AnyOffset, KeyRecord
from ottla.client.settings import (
    BOOTSTRAP_DEFAULT,
    DAY_MS,
    ProducerSettings,
    connection_options,
    read_settings,
)
from ottla.client.sockets.local_client import LocalClient
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.errors import (
    ConflictError,
    MessageTooLargeError,
    OttlaError,
    OutcomeUnknownError,
    RequestTimedOutError,
    StorageError,
    TopicAuthorizationError,
    UnknownTopicOrPartitionError,
)
from ottla.model.keys import ABSENT, ANY_INCARNATION, KEY_RESPONSE_BYTES_MAX, KEYS_PER_RESPONSE_MAX
from ottla.model.limits import MIB

T = TypeVar("T")

_log = logging.getLogger(__name__)

_RECORD_BYTES_MAX: Final = 16 * MIB

_RETENTION_MIN_MS: Final = 7 * DAY_MS
"""However soon results expire, a chord may take this long."""

_WAIT_MAX_S: Final = 15
"""A longer wait is renewed, because a replaced ``LocalClient`` ends its calls after 20 seconds."""

_PAUSE_PER_KEY_S: Final = 0.001
"""Each wait looks up all its keys. This pause between waits bounds their share of a broker."""

_RETRY_DELAY_S: Final = 0.5

_LIFETIME: Final = "ottla.lifetime.ms"
_PROGRESS: Final = "ottla.progress"

_stores: Final[dict[str, ResultStore]] = {}


class Progress(IntEnum):
    """How far a task has got. It never goes back, and its first success is final."""

    UNFINISHED = 0
    FAILED = 1
    SUCCEEDED = 2


def is_outage(error: BaseException) -> bool:
    """Return whether a call of the store may succeed if it is repeated."""
    is_retriable = isinstance(error, OttlaError) and error.retriable
    return is_retriable or isinstance(error, OutcomeUnknownError | DeliveryTimeoutError)


def until_stored(write: Callable[[], T]) -> T:
    """Repeat a worker's write for as long as the brokers' disks reject it.

    The worker keeps its job meanwhile. A failure would lose the result, or use up an attempt.
    """
    while True:
        try:
            return write()
        except RequestTimedOutError as error:
            if not isinstance(error.__cause__, StorageError):
                raise
            _log.warning("a task waits until its result can be stored: %s", error.__cause__)


class ResultStore:
    """See above. It is thread-safe, and takes the options of a producer."""

    def __init__(self, topic: str, options: Mapping[str, Any], lifetime_max_s: float) -> None:
        self._settings = read_settings(ProducerSettings, BOOTSTRAP_DEFAULT, options)
        self._local = LocalClient(partial(_Topic, topic, self._settings, lifetime_max_s))
        self._clock_error_ms = 0

    @classmethod
    def of(cls, topic: str, options: Mapping[str, Any], lifetime_max_s: float) -> ResultStore:
        """Return the process's store for these arguments."""
        key = repr((topic, sorted(options.items()), lifetime_max_s))
        return _stores.get(key) or _stores.setdefault(key, cls(topic, options, lifetime_max_s))

    def get(self, key: bytes) -> bytes | None:
        """Return a key's value, unless it is absent or has expired."""
        record = self.get_many([key]).get(key)
        return None if record is None else record.value

    def get_many(self, keys: Sequence[bytes]) -> dict[bytes, KeyRecord]:
        """Return the last records of those keys that have a value."""
        found = self._call(lambda client: client.get_many(keys), self._settings.max_block_ms)
        return {each.key: each for each in found if each and self.is_live(each)}

    def is_live(self, record: KeyRecord) -> bool:
        """Return whether a record that was just read has a value that has not expired."""
        lifetime_ms = float(dict(record.headers).get(_LIFETIME) or math.inf)
        now_ms = time.time() * 1000 - self._clock_error_ms
        return record.value is not None and now_ms < record.timestamp_ms + lifetime_ms

    def history(self, last: KeyRecord, after: int | None) -> list[KeyRecord]:
        """Return a key's records after an offset, up to and including ``last``."""
        bounds: dict[str, Any] = {"after": after, "before": last.offset + 1}
        return self._call(
            lambda client: client.history(last.key, **bounds, incarnation=last.incarnation)
        )

    def wait(self, offsets: Mapping[bytes, int], wait_s: float) -> dict[bytes, KeyRecord | None]:
        """Return keys that have changed since these offsets, or none after at most ``wait_s``."""
        wait_s = max(0, min(wait_s, _WAIT_MAX_S))

        async def wait(client: Keys) -> dict[bytes, KeyRecord | None]:
            with suppress(TimeoutError):
                return await client.wait_any(offsets, timeout=wait_s, incarnation=ANY_INCARNATION)
            return {}

        return self._call(wait, wait_s * 1000 + ATTEMPT_MAX_MS)

    def put(
        self,
        key: bytes,
        value: bytes | None,
        lifetime_s: float = math.inf,
        if_offset: int | AnyOffset = ANY,
    ) -> int:
        """Write a value, or delete the key with ``None``. Return the record's offset."""
        return self._call(lambda client: _put(client, key, value, _headers(lifetime_s), if_offset))

    def advance(self, key: bytes, value: bytes, progress: Progress, lifetime_s: float) -> None:
        """Write a task's state, unless the stored one has got further."""
        headers = [*_headers(lifetime_s), (_PROGRESS, b"%d" % progress)]

        async def write(client: Keys) -> None:
            last = None
            while last is None or not self.is_live(last) or _may_replace(last, progress):
                with suppress(ConflictError, OutcomeUnknownError):
                    await _put(client, key, value, headers, last.offset if last else ABSENT)
                    return
                last = await client.get(key)

        self._call(write)

    def _call(self, work: Callable[[Keys], Awaitable[T]], timeout_ms: float | None = None) -> T:
        if timeout_ms is None:
            timeout_ms = self._settings.delivery_timeout_ms

        async def with_time(client: Keys) -> T:
            self._clock_error_ms = await client._run(KeysSession.clock_error_ms)  # noqa: SLF001
            return await work(client)

        result: T = self._local.call(_Topic.perform, with_time, timeout_ms)
        return result


class Watch:
    """Follows keys. It skips values that are already overwritten, unless ``every_value``.

    One wait covers only the first thousand, so that the work for a huge group stays linear. If none
    of them changes, the next thousand get their turn.
    """

    def __init__(self, store: ResultStore, keys: Iterable[bytes], *, every_value: bool) -> None:
        self.offsets = dict.fromkeys(keys, ABSENT)
        """The last seen offset of each key. Remove a key to stop following it."""
        self._store = store
        self._every_value = every_value
        self._due_s = -math.inf

    def take(self, wait_s: float) -> list[KeyRecord]:
        """Return new records, or none after at most ``wait_s``."""
        time.sleep(pause_s := max(0, min(self._due_s - time.monotonic(), wait_s)))
        first = dict(islice(self.offsets.items(), KEYS_PER_RESPONSE_MAX))
        self._due_s = time.monotonic() + _PAUSE_PER_KEY_S * len(first)
        changed, records = self._store.wait(first, wait_s - pause_s), []
        for key in () if changed else first:
            self.offsets[key] = self.offsets.pop(key)
        for key, last in changed.items():
            if last is not None:
                new = self._store.history(last, self.offsets[key]) if self._every_value else [last]
                records += list(takewhile(self._store.is_live, reversed(new)))[::-1]
            self.offsets[key] = last.offset if last else ABSENT
        size_bytes = sum(len(each.value) for each in records)
        if 2 * len(changed) >= len(first) or 2 * size_bytes >= KEY_RESPONSE_BYTES_MAX:
            self._due_s = -math.inf  # the lookups were not wasted, and more may be ready
        return records


def close_stores() -> None:
    """Disconnect this process until its next call. Otherwise that happens when it exits."""
    for store in list(_stores.values()):
        store._local.stop()  # noqa: SLF001


class _Topic:
    """The client of a store. It belongs to the running event loop."""

    def __init__(self, name: str, settings: ProducerSettings, lifetime_max_s: float) -> None:
        options = connection_options(settings)
        options["request_timeout_ms"] = settings.delivery_timeout_ms
        self._keys = Keys(name, settings.bootstrap_servers, **options)
        self._name = name
        self._settings = settings
        self._retention_ms = max(_RETENTION_MIN_MS, lifetime_max_s * 1000)
        self._is_prepared = self._retention_ms == _RETENTION_MIN_MS
        self._preparing = asyncio.Lock()

    async def perform(self, work: Callable[[Keys], Awaitable[T]], timeout_ms: float) -> T:
        """Repeat ``work`` only after errors with which nothing was written."""
        cause: OttlaError | None = None
        with suppress(TimeoutError):
            async with asyncio.timeout((timeout_ms + LAST_WORD_MS) / 1000):
                while True:
                    try:
                        await self._prepare()
                        return await work(self._keys)
                    except OttlaError as error:
                        if isinstance(error, UnknownTopicOrPartitionError):
                            self._is_prepared = False
                        elif not error.retriable:
                            raise
                        delay_s, cause = _RETRY_DELAY_S if cause else 0, error
                    await asyncio.sleep(delay_s)
        reason = f" ({cause})" if cause else ""
        raise RequestTimedOutError(
            f"the results in topic {self._name} were unavailable for {timeout_ms / 1000:.0f} s"
            f"{reason}; check that the brokers are running"
        ) from cause

    async def _prepare(self) -> None:
        async with self._preparing:
            if self._is_prepared:
                return
            admin = TopicAdmin()
            admin._session = session = await AdminSession.start(self._settings)  # noqa: SLF001
            try:
                await self._create_or_extend(admin)
            finally:
                await session.stop()
            self._is_prepared = True

    async def _create_or_extend(self, admin: TopicAdmin) -> None:
        retention = "-1" if math.isinf(self._retention_ms) else str(math.ceil(self._retention_ms))
        configs = {
            "key.index": "true",
            "cleanup.policy": "delete",
            "retention.ms": retention,
            "segment.ms": str(DAY_MS),
            "max.message.bytes": str(_RECORD_BYTES_MAX),
        }
        topic, resource = NewTopic(self._name, 1, configs=configs), ConfigResource.topic(self._name)
        found = await ensure_topic(admin, topic, may_create=self._settings.allow_auto_create_topics)
        if not found or self._retention_ms == _RETENTION_MIN_MS:
            return
        try:
            (entry,) = (await admin.describe_configs([resource], keys=["retention.ms"]))[resource]
            if 0 <= int(entry.value) < self._retention_ms:
                await admin.alter_configs({resource: [ConfigChange("retention.ms", retention)]})
        except TopicAuthorizationError as error:
            _log.warning(
                "results expire early unless topic %s has retention.ms=%s, which this user cannot "
                "ensure: %s",
                *(self._name, retention, error),
            )


async def _put(
    client: Keys,
    key: bytes,
    value: bytes | None,
    headers: list[tuple[str, bytes]],
    if_offset: int | AnyOffset,
) -> int:
    try:
        written = await client.put(
            key, value, headers=headers, if_offset=if_offset, incarnation=ANY_INCARNATION
        )
    except MessageTooLargeError as error:
        raise MessageTooLargeError(
            f"a task's result of {len(value or b''):,} bytes is too large ({error}); store the "
            "data elsewhere, and return a reference to it"
        ) from None
    return written.offset


def _headers(lifetime_s: float) -> list[tuple[str, bytes]]:
    return [] if math.isinf(lifetime_s) else [(_LIFETIME, b"%d" % (1000 * lifetime_s))]


def _may_replace(record: KeyRecord, progress: Progress) -> bool:
    stored = int(dict(record.headers).get(_PROGRESS) or Progress.UNFINISHED)
    return stored <= progress and stored != Progress.SUCCEEDED
