"""The results of Celery's and Django's tasks, as the keys of one topic.

A record's header has its lifetime, which readers apply by the brokers' time. The topic's retention
or a worker (``result_sweep``) frees the space later. Calls run on the caller's sockets, and so in
any web server.

In an outage, a write retries for ``delivery_timeout_ms``, and a read for ``max_block_ms``.
A full disk accepts results in a part of its reserve. A worker then waits in :func:`until_stored`.
"""

import logging
import math
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice, takewhile
from typing import Any, Final

from ottla.client.admin.job_ends import Ended, end_results
from ottla.client.admin.topics import TopicAdmin
from ottla.client.errors import DeliveryTimeoutError
from ottla.client.job_origins import stated_origins
from ottla.client.keys.keys import Keys
from ottla.client.keys.session import ATTEMPT_MAX_MS, KeysSession
from ottla.client.keys.values import ANY, AnyOffset, KeyRecord
from ottla.client.result_records import (
    UNLIMITED_RECORDS_KEPT_MS,
    ResultAddress,
    ending_of,
    expiry_ms_of,
    headers_for,
    progress_of,
)
from ottla.client.result_records import Progress as Progress  # noqa: PLC0414
from ottla.client.result_topic import ResultTopic
from ottla.client.settings import BOOTSTRAP_DEFAULT, ProducerSettings, read_settings
from ottla.client.sockets.local_client import LocalClient
from ottla.common.runtime.cache import Cache
from ottla.model.errors import (
    ConflictError,
    InvalidRequestError,
    MessageTooLargeError,
    OriginErasedError,
    OttlaError,
    OutcomeUnknownError,
    RecordListTooLargeError,
)
from ottla.model.keys import ABSENT, ANY_INCARNATION, KEY_RESPONSE_BYTES_MAX, KEYS_PER_RESPONSE_MAX

_log = logging.getLogger(__name__)

_WAIT_MAX_S: Final = 15
"""A longer wait is renewed, because a replaced ``LocalClient`` ends its calls after 20 seconds."""

_PAUSE_PER_KEY_S: Final = 0.001
"""Each wait looks up all its keys. This pause between waits bounds their share of a broker."""

_CREATION_POLL_S: Final = 0.2
"""How often a wait checks whether the topic exists."""

_REPEAT_INTERVAL_S: Final = 2
"""The time between the starts of two attempts of :func:`until_stored`."""

_UNFINISHED_MAX: Final = 10_000
"""Running tasks whose last write is remembered. Others take three round trips for their next."""

_FAULTS_OF_A_RESULT: Final = (
    InvalidRequestError,
    MessageTooLargeError,
    OriginErasedError,
    RecordListTooLargeError,
)

_stores: Final[dict[str, ResultStore]] = {}


def is_outage(error: BaseException) -> bool:
    """Return whether a call of the store may succeed if it is repeated."""
    is_retriable = isinstance(error, OttlaError) and error.retriable
    return is_retriable or isinstance(error, OutcomeUnknownError | DeliveryTimeoutError)


def until_stored[T](
    write: Callable[[], T], *, gives_up: Callable[[OttlaError], bool] = lambda _: False
) -> T:
    """Repeat a worker's call until it succeeds, unless the fault is in the result itself.

    The worker keeps its job meanwhile. A failure would lose the result, or use up an attempt.
    """
    while True:
        next_s = time.monotonic() + _REPEAT_INTERVAL_S
        try:
            return write()
        except _FAULTS_OF_A_RESULT:
            raise
        except OttlaError as error:
            if gives_up(error):
                raise
            _log.warning("a task waits until its result can be stored: %s", error)
        time.sleep(max(0, next_s - time.monotonic()))


class ResultStore:
    """Stores task results as the keys of one topic. It is thread-safe, and takes producer options.

    A record without a lifetime is kept for ``lifetime_max_s``, but at least for seven days.
    """

    def __init__(self, topic: str, options: Mapping[str, Any], lifetime_max_s: float) -> None:
        self.topic = topic
        self.lifetime_max_s = lifetime_max_s
        self._settings = settings = read_settings(ProducerSettings, BOOTSTRAP_DEFAULT, options)
        create = partial(ResultTopic, topic, settings, settings.delivery_timeout_ms)
        self.new_client = partial(create, may_create=settings.allow_auto_create_topics)
        """Returns a client of the topic for the running event loop."""
        self._local = LocalClient(self.new_client)
        self._clock_error_ms = 0
        self._unfinished: Cache[bytes, int] = Cache(_UNFINISHED_MAX)

    @classmethod
    def of(cls, topic: str, options: Mapping[str, Any], lifetime_max_s: float) -> ResultStore:
        """Return the process's store for these arguments."""
        key = repr((topic, sorted(options.items()), lifetime_max_s))
        return _stores.get(key) or _stores.setdefault(key, cls(topic, options, lifetime_max_s))

    def address(
        self, key: bytes, lifetime_s: float, *, has_followers: bool = False
    ) -> ResultAddress:
        """Return what a job's header says about its result."""
        lifetime_ms = None if math.isinf(lifetime_s) else int(lifetime_s * 1000)
        return ResultAddress(self.topic, key.decode(errors="replace"), lifetime_ms, has_followers)

    def now_ms(self) -> float:
        """Return the brokers' time, as of the last call."""
        return time.time() * 1000 - self._clock_error_ms

    # --- Reading --------------------------------------------------------------------------------

    def get(self, key: bytes) -> bytes | None:
        """Return a key's value, unless it is absent or has expired."""
        record = self.get_many([key]).get(key)
        return None if record is None else record.value

    def get_many(self, keys: Sequence[bytes], *, ago_s: float = 0) -> dict[bytes, KeyRecord]:
        """Return the last records of those keys that have a value; see :meth:`is_live`."""
        found = self._read(lambda client: client.get_many(keys), self._settings.max_block_ms)
        return {each.key: each for each in found or () if each and self.is_live(each, ago_s)}

    def is_live(self, record: KeyRecord, ago_s: float = 0) -> bool:
        """Return whether a record has a value that had not expired ``ago_s`` seconds ago."""
        return record.value is not None and self.now_ms() - ago_s * 1000 < expiry_ms_of(record)

    def history(
        self, last: KeyRecord, after: int | None, limit: int | None = None
    ) -> list[KeyRecord]:
        """Return a key's records after an offset, up to and including ``last``."""
        bounds: dict[str, Any] = {"after": after, "before": last.offset + 1, "limit": limit}
        found = self._read(
            lambda client: client.history(last.key, **bounds, incarnation=last.incarnation),
            self._settings.delivery_timeout_ms,
        )
        return found or []

    def wait(self, offsets: Mapping[bytes, int], wait_s: float) -> dict[bytes, KeyRecord | None]:
        """Return keys that have changed since these offsets, or none after at most ``wait_s``."""
        wait_s = max(0, min(wait_s, _WAIT_MAX_S))

        async def wait(client: Keys) -> dict[bytes, KeyRecord | None]:
            with suppress(TimeoutError):
                return await client.wait_any(offsets, timeout=wait_s, incarnation=ANY_INCARNATION)
            return {}

        if (changed := self._read(wait, wait_s * 1000 + ATTEMPT_MAX_MS)) is None:
            time.sleep(min(wait_s, _CREATION_POLL_S))
        return changed or {}

    def administer[T](self, work: Callable[[TopicAdmin], Awaitable[T]]) -> T:
        """Return the result of ``await work(admin)``."""

        async def perform(topic: ResultTopic) -> T:
            async with topic.admin() as admin:
                return await work(admin)

        return self._local.call(perform)

    # --- Writing --------------------------------------------------------------------------------

    def put(
        self,
        key: bytes,
        value: bytes | None,
        lifetime_s: float = math.inf,
        if_offset: int | AnyOffset = ANY,
        *,
        origins: Sequence[bytes] = (),
    ) -> int:
        """Write a value, or delete the key with ``None``. Return the record's offset.

        Raises :exc:`OriginErasedError` if one of the jobs in ``origins`` has been erased.
        """
        self._unfinished.discard(key)
        write = partial(
            _put, key, value, headers_for(lifetime_s * 1000, origins=origins), if_offset
        )
        return self._write(write, 0 if value is None else lifetime_s)

    def put_once(self, values: Mapping[bytes, bytes], *, if_absent: bytes) -> None:
        """Write several keys atomically and without a lifetime, unless one of them exists."""
        condition = {if_absent: ABSENT}
        with suppress(ConflictError):
            self._write(
                lambda keys: keys.append_many(values.items(), if_offsets=condition), math.inf
            )

    def advance(
        self,
        key: bytes,
        value: bytes,
        progress: Progress,
        lifetime_s: float,
        *,
        since_ms: float = -math.inf,
        origins: Sequence[bytes] = (),
    ) -> None:
        """Write a task's state, unless the stored one has got further, or its job is erased.

        A failure from before ``since_ms``, when this run began, is that of an earlier run.
        """
        headers = headers_for(lifetime_s * 1000, progress, origins=origins)

        async def write(client: Keys) -> None:
            known = self._unfinished.discard(key)
            offset = ABSENT if known is None else known
            while True:
                with suppress(ConflictError, OutcomeUnknownError):
                    offset = await _put(key, value, headers, offset, client)
                    break
                last = await client.get(key)
                if last and self.is_live(last) and not _may_replace(last, progress, since_ms):
                    return
                offset = last.offset if last else ABSENT
            if progress is Progress.UNFINISHED:
                self._unfinished.put(key, offset)

        with suppress(OriginErasedError):
            self._write(write, lifetime_s)

    def end(self, ended: Ended) -> None:
        """Make a job's result final without its framework, as a client that cancels it does."""
        left = {ended.address.key.encode(): ended}
        kept_s = min(self.lifetime_max_s, UNLIMITED_RECORDS_KEPT_MS / 1000)
        self._write(lambda client: end_results(left, int(self.now_ms()), client), kept_s)

    def renew(self, record: KeyRecord, lifetime_s: float) -> None:
        """Write a record again with another lifetime. Raises ``ConflictError`` if it is old."""
        origins = stated_origins(record.headers)
        headers = headers_for(
            lifetime_s * 1000, progress_of(record), ending_of(record), origins=origins
        )
        self._write(partial(_put, record.key, record.value, headers, record.offset), lifetime_s)

    def _read[T](self, work: Callable[[Keys], Awaitable[T]], timeout_ms: float) -> T | None:
        result: T | None = self._local.call(
            ResultTopic.read, partial(self._timed, work), timeout_ms
        )
        return result

    def _write[T](self, work: Callable[[Keys], Awaitable[T]], lifetime_s: float) -> T:
        kept_ms = lifetime_s * 1000
        if math.isinf(lifetime_s):
            kept_ms = max(UNLIMITED_RECORDS_KEPT_MS, self.lifetime_max_s * 1000)
        timed, timeout_ms = partial(self._timed, work), self._settings.delivery_timeout_ms
        result: T = self._local.call(ResultTopic.write, timed, timeout_ms, kept_ms)
        return result

    async def _timed[T](self, work: Callable[[Keys], Awaitable[T]], client: Keys) -> T:
        self._clock_error_ms = await client._run(KeysSession.clock_error_ms)  # noqa: SLF001
        return await work(client)


class Watch:
    """Follows keys. It skips values that are already overwritten, unless ``every_value``.

    A value counts unless it had expired when the caller began to expect it, which ``since_s`` gives
    for each key on the monotonic clock.

    One wait covers only the first thousand, so that the work for a huge group stays linear. If none
    of them changes, the next thousand get their turn.
    """

    def __init__(
        self, store: ResultStore, since_s: Mapping[bytes, float], *, every_value: bool
    ) -> None:
        self.offsets = dict.fromkeys(since_s, ABSENT)
        """The last seen offset of each key. Remove a key to stop following it."""
        self._store = store
        self._since_s = since_s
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
                records += list(takewhile(self._counts, reversed(new)))[::-1]
            self.offsets[key] = last.offset if last else ABSENT
        size_bytes = sum(len(each.value) for each in records)
        if 2 * len(changed) >= len(first) or 2 * size_bytes >= KEY_RESPONSE_BYTES_MAX:
            self._due_s = -math.inf  # the lookups were not wasted, and more may be ready
        return records

    def _counts(self, record: KeyRecord) -> bool:
        return self._store.is_live(record, time.monotonic() - self._since_s[record.key])


def close_stores() -> None:
    """Disconnect this process until its next call. Otherwise that happens when it exits."""
    for store in list(_stores.values()):
        store._local.stop()  # noqa: SLF001


async def _put(
    key: bytes,
    value: bytes | None,
    headers: Iterable[tuple[str, bytes]],
    if_offset: int | AnyOffset,
    client: Keys,
) -> int:
    try:
        written = await client.put(
            key, value, headers=list(headers), if_offset=if_offset, incarnation=ANY_INCARNATION
        )
    except MessageTooLargeError as error:
        raise MessageTooLargeError(
            f"a task's result of {len(value or b''):,} bytes is too large ({error}); store the "
            "data elsewhere, and return a reference to it"
        ) from None
    return written.offset


def _may_replace(record: KeyRecord, progress: Progress, since_ms: float) -> bool:
    stored = progress_of(record)
    return stored != Progress.SUCCEEDED and (stored <= progress or record.timestamp_ms < since_ms)
