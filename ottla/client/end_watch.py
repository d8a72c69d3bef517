"""A worker's thread that handles the jobs which have ended without a worker, and sweeps results.

Ends come from the dead letters of the worker's queues, and from keys to which other clients append
them (``admin/job_ends``). Each of these sequences has a cursor beside the results. A worker claims
a cursor with a conditional write, and another takes over if it stops advancing. So each end is
handled at least once, and normally once.

A letter that is already resolved is skipped: it runs again, or its discarder has reported it.

Once all cursors are at their ends, the thread waits at the brokers (``end_wait``).
"""

import logging
import math
import threading
import time
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import aclosing, suppress
from functools import lru_cache, partial
from typing import Any, Final, NamedTuple

import msgspec

from ottla.client.admin.dead_letters import DeadLetter, ending_of, letters_at, place_of
from ottla.client.admin.job_ends import Ended
from ottla.client.admin.letter_topic import LetterTopic, read_state
from ottla.client.admin.logs import Logs, describe_existing
from ottla.client.admin.offset_sets import OffsetSet, Span
from ottla.client.admin.queue_creation import DEAD_LETTER_PREFIX, DEAD_LETTER_TOPIC, own_configs
from ottla.client.admin.session import AdminSession, session_of
from ottla.client.admin.share_groups import ShareGroupAdmin
from ottla.client.end_wait import LetterEnds, wait_for_ends
from ottla.client.job_origins import origin_of
from ottla.client.keys.values import KeyRecord
from ottla.client.result_records import (
    ENDS_KEY,
    UNLIMITED_RECORDS_KEPT_MS,
    Cursor,
    JobEnd,
    ResultAddress,
    cursor_in,
    cursor_key,
    ends_key,
)
from ottla.client.result_sweep import sweep
from ottla.client.result_topic import ResultTopic
from ottla.client.results import ResultStore, is_outage
from ottla.client.settings import BOOTSTRAP_DEFAULT, ProducerSettings, read_settings
from ottla.client.sockets.local_client import LocalClient
from ottla.model.administration import ConfigResource
from ottla.model.errors import (
    ConflictError,
    GroupAuthorizationError,
    MessageTooLargeError,
    OriginErasedError,
    OttlaError,
    TopicAuthorizationError,
)
from ottla.model.ids import TopicPartition
from ottla.model.keys import ABSENT
from ottla.model.limits import MIB

_log = logging.getLogger("ottla.client.results")

POLL_INTERVAL_S: Final = 2
"""The least time between two looks for ends, unless the first has found work."""

CLAIM_S: Final = 20
"""A worker saves its cursor after a quarter of this time."""

ATTEMPTS_MAX: Final = 5
"""The number of attempts after which an end only gets its result, because its error callback may
kill every worker."""

_ENDS_AT_ONCE: Final = 100
_LETTER_BYTES_AT_ONCE: Final = 8 * MIB

_SETTINGS_INTERVAL_S: Final = 60
"""How often a queue's settings are read, and a denied request is repeated."""

_SWEEP_INTERVAL_MIN_S: Final = 10
_SWEEP_INTERVAL_MAX_S: Final = 600

_UNADDRESSED_AGE_MAX_MS: Final = 600_000
"""A new cursor skips older letters of jobs from before 0.6.0. Of other jobs, it skips those that an
expired cursor may have covered."""

_STOP_TIMEOUT_S: Final = 2


class _Found(NamedTuple):
    offset: int
    end: JobEnd
    address: ResultAddress | None = None
    """The address of a result that may still be unfinished."""


_Batch = tuple[list[_Found], int]
"""Ends, and the offset after them."""


class _Source(NamedTuple):
    cursor_key: bytes
    topic_id: str
    end_offset: int
    read: Callable[[Cursor], _Batch]


class EndWatch:
    """A worker's thread that handles the jobs which ended without a worker, and sweeps results.

    Args:
        store: the results.
        options: those of a producer for the cluster with the queues.
        queues: returns the queues that the worker consumes; they need not exist.
        handle: stores the final result of a job, unless it has one.
        accepts: whether to handle an end of another queue, and not to leave it to its workers.
        is_needed: as for :func:`~ottla.client.result_sweep.sweep`.
        claim_s: after this time without progress, another worker's cursor is taken over.
    """

    def __init__(
        self,
        store: ResultStore,
        options: Mapping[str, Any],
        queues: Callable[[], Collection[str]],
        handle: Callable[[JobEnd], None],
        *,
        accepts: Callable[[JobEnd], bool] = lambda _: False,
        is_needed: Callable[[bytes], bool] = lambda _: True,
        claim_s: float = CLAIM_S,
    ) -> None:
        self._claim_s = claim_s
        self._store = store
        self._queues = queues
        self._handle = handle
        self._accepts = accepts
        self._is_needed = is_needed
        settings = read_settings(ProducerSettings, BOOTSTRAP_DEFAULT, options)
        self._letters = LocalClient(partial(_Letters, settings, store.new_client))
        self._letter_ends: LetterEnds | None = None
        self._report_ends: dict[bytes, int] | None = None
        """The end offset of each key with reports. Like ``_letter_ends``, it is set while
        everything before those ends is handled."""
        self._began_s = time.monotonic()
        self._due_s: dict[Callable[[], bool], float] = {}
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="ottla-job-ends", daemon=True)

    def start(self) -> None:
        """Start the thread."""
        self._thread.start()

    def stop(self) -> None:
        """End the thread, without waiting for unavailable brokers."""
        self._stopping.set()
        if self._thread.is_alive():
            self._thread.join(_STOP_TIMEOUT_S)
        self._letters.stop()

    def handle_letters(self) -> bool:
        """Handle some dead letters, and return whether there were any."""
        self._letter_ends = None
        found, ends = self._letters.call(_Letters.ends, self._queues())
        has_worked, is_done = self._work_on(
            _Source(cursor_key(f"{topic.group}:{number}"), topic_id, end_offset, read)
            for topic, topic_id, number, end_offset in found
            for read in [partial(self._read_letters, topic, number, end_offset)]
        )
        self._letter_ends = ends if is_done else None
        return has_worked

    def handle_reports(self) -> bool:
        """Handle some ends that clients have reported, and return whether there were any."""
        self._report_ends = None
        keys = [ENDS_KEY, *map(ends_key, self._queues())]
        found = self._store.get_many(keys)
        has_worked, is_done = self._work_on(
            _Source(cursor_key(key), "", last.offset + 1, partial(self._read_reports, last))
            for key, last in found.items()
        )
        if is_done:
            self._report_ends = {key: found[key].offset if key in found else ABSENT for key in keys}
        return has_worked

    def _run(self) -> None:
        sweep_s = min(
            max(self._store.lifetime_max_s / 10, _SWEEP_INTERVAL_MIN_S), _SWEEP_INTERVAL_MAX_S
        )
        while not self._stopping.is_set():
            queues = set(self._queues())
            self._if_due(self.handle_letters, POLL_INTERVAL_S, "dead letters get no result")
            self._if_due(self.handle_reports, POLL_INTERVAL_S, "cancelled jobs strand their chords")
            self._if_due(self._sweep, sweep_s, "expired results stay for their topic's retention")
            self._stopping.wait(max(0, min(self._due_s.values()) - time.monotonic()))
            self._wait_while_idle(queues)

    def _wait_while_idle(self, queues: set[str]) -> None:
        def is_over() -> bool:
            is_sweep_due = time.monotonic() >= self._due_s.get(self._sweep, 0)
            return self._stopping.is_set() or is_sweep_due or set(self._queues()) != queues

        if self._letter_ends is not None and self._report_ends is not None and not is_over():
            with suppress(OttlaError):  # the next look reports it
                self._letters.call(_Letters.wait, self._letter_ends, self._report_ends, is_over)

    def _sweep(self) -> bool:
        return not math.isinf(self._store.lifetime_max_s) and sweep(self._store, self._is_needed)

    def _if_due(self, work: Callable[[], bool], interval_s: float, consequence: str) -> None:
        if self._stopping.is_set() or time.monotonic() < self._due_s.setdefault(work, 0):
            return
        try:
            pause_s = 0 if work() else interval_s
        except OttlaError as error:
            pause_s = interval_s if is_outage(error) else max(interval_s, _SETTINGS_INTERVAL_S)
            if not is_outage(error):  # which the worker reports
                _warn_once(f"{consequence}: {error}")
        except Exception:  # noqa: BLE001 -- the application's serializer may raise anything
            pause_s = max(interval_s, CLAIM_S)
            _log.exception("%s until this error ends", consequence)
        self._due_s[work] = time.monotonic() + pause_s

    def _work_on(self, given: Iterable[_Source]) -> tuple[bool, bool]:
        """Return whether this worker has advanced a cursor, and whether all were at their ends."""
        has_worked, is_done = False, True
        if not (sources := list(given)):
            return has_worked, is_done
        records = self._store.get_many([each.cursor_key for each in sources])
        for source in sources:
            record = records.get(source.cursor_key)
            cursor = cursor_in(record)
            if record is None or cursor.topic_id != source.topic_id:
                began_ms = self._store.now_ms() - (time.monotonic() - self._began_s) * 1000
                cursor = Cursor(0, source.topic_id, int(began_ms))
            idle_ms = self._store.now_ms() - record.timestamp_ms if record else math.inf
            is_claimed = cursor.attempts and idle_ms < self._claim_s * 1000
            # An erasure can remove the last reports of a key, but no offsets of letters.
            is_past = not source.topic_id and cursor.offset > source.end_offset
            is_done &= is_past or cursor.offset == source.end_offset
            if not is_claimed and cursor.offset != source.end_offset:
                with suppress(ConflictError):
                    has_worked |= self._advance(source, cursor, record.offset if record else ABSENT)
        return has_worked, is_done

    def _advance(self, source: _Source, cursor: Cursor, version: int) -> bool:
        def save(offset: int, attempts: int) -> int:
            value = msgspec.json.encode(
                msgspec.structs.replace(cursor, offset=offset, attempts=attempts)
            )
            return self._store.put(source.cursor_key, value, if_offset=version)

        ends, next_offset = source.read(cursor)
        if next_offset == cursor.offset:
            return False
        if cursor.attempts and ends:  # one at a time, so that only the culprit is skipped
            ends, next_offset = ends[:1], ends[0].offset + 1
            if cursor.attempts >= ATTEMPTS_MAX:
                self._give_up(ends.pop())
        if ends:
            version = save(cursor.offset, cursor.attempts + 1)
        deadline_s = time.monotonic() + CLAIM_S / 4
        for offset, end, _ in ends:
            if time.monotonic() > deadline_s or self._stopping.is_set():
                next_offset = offset
                break
            if end.queue in self._queues() or self._accepts(end):
                self._handle(end)
            else:
                with suppress(OriginErasedError):
                    value = msgspec.msgpack.encode(end)
                    self._store.put(ends_key(end.queue), value, origins=[end.origin])
        save(next_offset, 0)
        return True

    def _give_up(self, found: _Found) -> None:
        """Store only the job's own result, which runs no code of the application."""
        address = found.address
        if address is not None and address.key and address.topic == self._store.topic:
            with suppress(MessageTooLargeError):
                self._store.end(Ended(address, found.end))
        _log.error(
            "handling an ended job of queue %s has failed %d times, so its error callbacks are "
            "skipped, and the tasks that wait for it may stay unfinished",
            *(found.end.queue, ATTEMPTS_MAX),
        )

    def _read_reports(self, last: KeyRecord, cursor: Cursor) -> _Batch:
        if (offset := cursor.offset) > last.offset:  # another worker has been faster
            return [], offset
        records = self._store.history(last, offset - 1 if offset else None, _ENDS_AT_ONCE)
        ends = [_Found(it.offset, msgspec.msgpack.decode(it.value, type=JobEnd)) for it in records]
        return ends, (records[-1] if records else last).offset + 1

    def _read_letters(self, topic: LetterTopic, number: int, end: int, cursor: Cursor) -> _Batch:
        letters, next_offset = self._letters.call(_Letters.read, topic, number, cursor.offset, end)
        ends = []
        for at, letter in letters:
            address = ResultAddress.of(letter.headers)
            age_max_ms = UNLIMITED_RECORDS_KEPT_MS if address else _UNADDRESSED_AGE_MAX_MS
            if letter.value and letter.timestamp_ms > cursor.since_ms - age_max_ms:
                origin, ending = origin_of(place_of(letter), letter.value), ending_of(letter)
                job = JobEnd(topic.group, letter.value, ending, letter.timestamp_ms, origin)
                ends.append(_Found(at, job, address))
        return ends, next_offset


class _Letters:
    """Reads dead letters, and waits for ends. It belongs to the running event loop."""

    def __init__(self, settings: ProducerSettings, results: Callable[[], ResultTopic]) -> None:
        self._results = results()
        self._settings = settings
        self._admin = ShareGroupAdmin()
        self._topics: dict[str, LetterTopic] = {}
        self._read_s = time.monotonic()

    async def ends(
        self, queues: Collection[str]
    ) -> tuple[list[tuple[LetterTopic, str, int, int]], LetterEnds | None]:
        """Return topic, topic id, number and end offset of each partition that has had letters.

        Also return where to wait for more, unless a partition is unavailable.
        """
        admin = await self._connected()
        if time.monotonic() > self._read_s + _SETTINGS_INTERVAL_S:
            self._topics, self._read_s = {}, time.monotonic()
        for queue in set(queues) - self._topics.keys():
            name = None
            with suppress(GroupAuthorizationError):
                name = (await own_configs(admin, ConfigResource.group(queue))).get(
                    DEAD_LETTER_TOPIC
                )
            self._topics[queue] = LetterTopic(name or DEAD_LETTER_PREFIX + queue, queue)
        wanted = [self._topics[queue] for queue in queues]
        described = await describe_existing(admin, sorted({each.name for each in wanted}))
        logs, ids = Logs(admin, described), {each.name: each.topic_id.hex for each in described}
        bounds = await logs.bounds(each for name in ids for each in logs.partitions(name))
        for error in logs.errors.values():
            if isinstance(error, TopicAuthorizationError):
                _warn_once(f"dead letters get no result: {error}")
        leaders = {
            TopicPartition(topic.name, number): each.leader
            for topic in described
            for number, each in enumerate(topic.partitions)
        }
        missing = {each.name for each in wanted} - ids.keys()
        ends = LetterEnds({each: bounds[each].stop for each in bounds}, leaders, missing)
        is_complete = all(isinstance(it, TopicAuthorizationError) for it in logs.errors.values())
        found = [
            (topic, ids[topic.name], partition.partition, offsets.stop)
            for topic in wanted
            for partition, offsets in bounds.items()
            if partition.topic == topic.name and offsets
        ]
        return found, ends if is_complete else None

    async def wait(
        self, letters: LetterEnds, reports: Mapping[bytes, int], is_over: Callable[[], bool]
    ) -> None:
        """Wait for a new letter, a change of the keys in ``reports``, or until ``is_over()``."""
        session = session_of(await self._connected())
        await wait_for_ends(session, letters, self._results, reports, is_over)

    async def read(
        self, topic: LetterTopic, number: int, offset: int, end_offset: int
    ) -> tuple[list[tuple[int, DeadLetter]], int]:
        """Return some unresolved letters with their offsets, and the offset after them."""
        admin = await self._connected()
        state = await read_state(admin, topic)
        if offset > end_offset:  # another worker has been faster, or the log has lost letters
            written = (each.end_offset for each in state.written if each.partition == number)
            return [], min(offset, max(written, default=0))
        found: list[tuple[int, DeadLetter]] = []
        wanted, size_bytes = state.pending & OffsetSet([Span(number, offset, end_offset)]), 0
        async with aclosing(letters_at(admin, topic, wanted)) as letters:
            async for letter in letters:
                found.append((int(letter.id.rpartition(":")[2]), letter))
                size_bytes += letter.size_bytes
                if len(found) == _ENDS_AT_ONCE or size_bytes > _LETTER_BYTES_AT_ONCE:
                    return found, found[-1][0] + 1
        return found, end_offset

    async def _connected(self) -> ShareGroupAdmin:
        if self._admin._session is None:  # noqa: SLF001
            self._admin._session = await AdminSession.start(self._settings)  # noqa: SLF001
        return self._admin


@lru_cache(maxsize=256)
def _warn_once(text: str) -> None:
    _log.warning("%s", text)
