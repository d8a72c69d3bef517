"""Ends the results of jobs that a client takes from their queue; see ``result_records``.

Nobody else can end them, so the client waits for an outage to pass. Any other failure only logs a
warning. Cancelling must work without rights on the results, and on a full disk, which it may be
meant to free.
"""

import asyncio
import logging
import math
from collections import defaultdict
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple, Self

import msgspec

from ottla.client.admin.session import AdminSession
from ottla.client.clock import monotonic_ms
from ottla.client.job_origins import origin_headers, origin_of, stated_origins
from ottla.client.keys.values import KeyRecord
from ottla.client.result_records import (
    ENDS_KEY,
    UNLIMITED_RECORDS_KEPT_MS,
    Ending,
    Headers,
    JobEnd,
    Progress,
    ResultAddress,
    cursor_in,
    ends_key,
    expiry_ms_of,
    headers_for,
    progress_of,
)
from ottla.common.erasing.origins import Origin
from ottla.model.errors import (
    ConflictError,
    MessageTooLargeError,
    OriginErasedError,
    OttlaError,
    OutcomeUnknownError,
    StorageError,
)
from ottla.model.keys import ABSENT, ANY_INCARNATION
from ottla.model.limits import MIB

if TYPE_CHECKING:
    from ottla.client.keys.keys import Keys
    from ottla.client.result_topic import ResultTopic

_log = logging.getLogger("ottla.client.results")

_JOBS_AT_ONCE: Final = 200
"""The most jobs that are ended at once, so that their keys fit into one request."""

_BYTES_AT_ONCE: Final = 4 * MIB

_OUTAGE_MAX_MS: Final = 120_000
"""Long enough for a restart of all brokers. Somebody waits for the command meanwhile."""

_REPEAT_DELAY_S: Final = 1


async def despite_outage(call: Callable[[], Awaitable[None]]) -> None:
    """Repeat a call that concerns jobs which have already been taken from their queue."""
    deadline_ms = monotonic_ms() + _OUTAGE_MAX_MS
    while True:
        try:
            return await call()
        except OttlaError as error:
            is_outage = error.retriable or isinstance(error, OutcomeUnknownError)
            is_full = any(isinstance(each, StorageError) for each in (error, error.__cause__))
            if not is_outage or is_full or monotonic_ms() > deadline_ms:
                raise
            _log.warning("ended tasks wait for their results: %s", error)
        await asyncio.sleep(_REPEAT_DELAY_S)


class Ended(NamedTuple):
    """A job's end, with the address of its result."""

    address: ResultAddress
    end: JobEnd


class EndReporter:
    """Gathers ends, and writes them in batches. Use it with ``async with``."""

    def __init__(self, session: AdminSession) -> None:
        self.has_failed = False
        self._session = session
        self._topics: dict[str, ResultTopic] = {}
        self._waiting: list[Ended] = []
        self._size_bytes = 0

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        try:
            await self.flush()
        finally:
            for topic in self._topics.values():
                await topic.stop()

    async def add(
        self, queue: str, place: Origin, value: bytes | None, headers: Headers, ending: Ending
    ) -> None:
        """Report a job, if it has the address of a result."""
        if self.has_failed or (address := ResultAddress.of(headers)) is None:
            return
        origin = origin_of(place, value)
        value = value if value and address.has_followers else b""
        if self._size_bytes + len(value) > _BYTES_AT_ONCE or len(self._waiting) >= _JOBS_AT_ONCE:
            await self.flush()
        self._size_bytes += len(value)
        self._waiting.append(Ended(address, JobEnd(queue, value, ending, 0, origin)))

    async def flush(self) -> None:
        """Write what was added."""
        by_topic: dict[str, list[Ended]] = defaultdict(list)
        for each in self._waiting:
            by_topic[each.address.topic].append(each)
        self._waiting, self._size_bytes = [], 0
        for name, ended in by_topic.items():
            try:
                await despite_outage(partial(self._write, self._topic(name), ended))
            except OttlaError as error:
                self._failed(name, error)

    async def _write(self, topic: ResultTopic, ended: Sequence[Ended]) -> None:
        now_ms = await self._session.metadata.brokers_time_ms()
        write = partial(topic.write, timeout_ms=self._session.settings.request_timeout_ms)
        if keyed := {each.address.key.encode(): each for each in ended if each.address.key}:
            longest_ms = max(each.address.lifetime_ms or math.inf for each in keyed.values())
            kept_ms = min(longest_ms, UNLIMITED_RECORDS_KEPT_MS)  # a job's header is not trusted
            await write(partial(end_results, keyed, now_ms), kept_ms=kept_ms)
        if ends := [
            msgspec.structs.replace(end, timestamp_ms=now_ms) for _, end in ended if end.value
        ]:
            await write(_appending(ends), kept_ms=UNLIMITED_RECORDS_KEPT_MS)

    async def cursor_offset(self, name: str, key: bytes) -> int:
        """Return the offset of a cursor in a topic of results."""
        timeout_ms = self._session.settings.request_timeout_ms
        try:
            return cursor_in(
                await self._topic(name).read(lambda keys: keys.get(key), timeout_ms)
            ).offset
        except OttlaError as error:
            self._failed(name, error)
            return 0

    def _topic(self, name: str) -> ResultTopic:
        from ottla.client.result_topic import ResultTopic  # noqa: PLC0415 -- rarely needed

        if name not in self._topics:
            settings = self._session.settings
            topic = ResultTopic(name, settings, settings.request_timeout_ms, may_create=True)
            self._topics[name] = topic
        return self._topics[name]

    def _failed(self, topic: str, error: OttlaError) -> None:
        self.has_failed = True
        _log.warning("ended tasks keep an unfinished result in topic %s: %s", topic, error)


async def end_results(left: dict[bytes, Ended], now_ms: int, keys: Keys) -> None:
    """End the results that are unfinished, and remove from ``left`` what is done.

    Only a worker's write causes a repetition. An erased job is found by writing one at a time.
    """
    count_max = len(left)
    while left:
        records: list[tuple[bytes, bytes, list[tuple[str, bytes]]]] = []
        offsets, size_bytes = {}, 0
        for key, last in zip(list(left), await keys.get_many(list(left)), strict=True):
            value = _unfinished_value(last, now_ms)
            if value is None:
                del left[key]
            elif not records or (
                size_bytes + len(value) < _BYTES_AT_ONCE and len(records) < count_max
            ):
                address, end = left[key]
                origins = [end.origin, *stated_origins(last.headers if last and value else ())]
                lifetime_ms = address.lifetime_ms or math.inf
                headers = headers_for(lifetime_ms, Progress.FAILED, end.ending, origins=origins)
                records.append((key, value, headers))
                offsets[key] = last.offset if last else ABSENT
                size_bytes += len(value)
        try:
            if records:
                await keys.append_many(records, if_offsets=offsets, incarnation=ANY_INCARNATION)
        except ConflictError, OutcomeUnknownError:
            continue
        except OriginErasedError:
            count_max = 1
            if len(records) > 1:
                continue
        for key in offsets:
            del left[key]


def _unfinished_value(last: KeyRecord | None, now_ms: int) -> bytes | None:
    if last is None or expiry_ms_of(last) <= now_ms:
        return b""
    return last.value if progress_of(last) is Progress.UNFINISHED else None


def _appending(ends: Sequence[JobEnd]) -> Callable[[Keys], Awaitable[None]]:
    """A cancelled job's own callbacks do not run, so a worker of any queue can handle it."""
    records = [
        (
            ENDS_KEY if end.ending.kind == "cancelled" else ends_key(end.queue),
            msgspec.msgpack.encode(end),
            origin_headers([end.origin]),
        )
        for end in ends
    ]

    async def append(keys: Keys) -> None:
        try:
            await keys.append_many(records)
        except OriginErasedError:
            for end in ends if len(ends) > 1 else ():
                await _appending([end])(keys)
        except MessageTooLargeError as error:  # such a job is alone in its batch
            _log.warning("the tasks after a large ended task keep an unfinished result: %s", error)

    return append
