"""Lists, resends and discards dead letters.

Letters are resolved in small transactions, each of which contains the resent records and the new
state of :mod:`ottla.client.admin.letter_topic`. So an interrupted run loses nothing, and the next
one repeats nothing. All runs on a topic use one transactional id, which fences concurrent ones, and
read the state only after they have acquired it. A run that is fenced waits, and continues with what
is left. It ends at the letters that existed when it began, even if the resent records fail again at
once.

A letter's headers name the topic that it is resent to. Brokers accept such a letter only from a
client that may write to that topic (:func:`ottla.model.dead_letters.resend_target`).
"""

import asyncio
from collections.abc import AsyncGenerator, Collection, Iterable, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final

from ottla.client.admin.job_ends import EndReporter
from ottla.client.admin.letter_topic import (
    LetterState,
    LetterTopic,
    read_records,
    read_resolved,
    read_state,
    without_gaps,
)
from ottla.client.admin.logs import Logs
from ottla.client.admin.offset_sets import OffsetSet, Span
from ottla.client.admin.queue_creation import topic_exists
from ottla.client.admin.session import session_of
from ottla.client.admin.share_groups import ShareGroupAdmin
from ottla.client.admin.values import NewTopic
from ottla.client.backoff import Backoff, Retries
from ottla.client.result_records import UNLIMITED_RECORDS_KEPT_MS, Ending, ResultAddress, cursor_key
from ottla.client.settings import connection_options
from ottla.common.erasing.origins import Origin
from ottla.common.record.records import Record
from ottla.model import dead_letters as names
from ottla.model.administration import ConfigResource
from ottla.model.errors import (
    InvalidRecordError,
    InvalidRequestError,
    MessageTooLargeError,
    OttlaError,
    ProducerFencedError,
    RecordListTooLargeError,
    TopicAlreadyExistsError,
    TransactionAbortableError,
)
from ottla.model.ids import TopicPartition
from ottla.model.limits import MIB, REQUEST_BYTES_MAX
from ottla.model.topic_names import INTERNAL_TOPICS

if TYPE_CHECKING:
    from ottla.client.producer.producer import Producer

LETTERS_PER_TRANSACTION_MAX: Final = 500
BYTES_PER_TRANSACTION_MAX: Final = 8 * MIB

TRANSACTION_TIMEOUT_MS: Final = 20_000
"""The open transaction of a killed run delays the queue's new records for this long."""

TURN_TIMEOUT_MS: Final = 120_000
"""How long a run keeps trying while concurrent ones fence it before it has resolved anything."""

TURN_DELAY_MAX_MS: Final = 5_000

LISTED_BYTES_MAX: Final = 64 * MIB
"""A list ends after the letter that exceeds this."""

SCANNED_MAX: Final = 10_000
"""Letters that are read to count those of one group in a shared topic."""

REMEMBERED_MAX: Final = 200_000
"""Resent records that a run remembers, to recognise a letter that a broker wrote twice."""

SKIPPED_MAX: Final = 10_000
"""A run stops after this many letters that cannot be resent."""

_UNADDRESSED_MAX: Final = 100
"""After this many letters without a result, and none with one, the queue is not one of tasks."""

_TURN_DELAY_MS: Final = 500
_POLL_INTERVAL_MS: Final = 10
_DIGITS_MAX: Final = 18
_ANY_END: Final = 2**63 - 1


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadLetter:
    """A record that was rejected or used up its attempts."""

    id: str
    """Its offset in the dead-letter topic; ``PARTITION:OFFSET`` outside partition 0."""
    timestamp_ms: int
    cause: str
    attempts: int | None
    topic: str
    """With ``partition`` and ``offset``, the original position; empty if it is not stated."""
    partition: int | None
    offset: int | None
    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[str, bytes | None], ...]
    """The original record's own headers."""
    is_resendable: bool = True
    """False if it names no topic, or if a consumer wrote it instead of a broker."""
    traceback: str = ""
    """The end of the last attempt's traceback, if its worker sent one."""
    source_log: str = field(default="", repr=False, compare=False)
    """Without a copy: identifies the log that had the original at ``offset``."""
    source_timestamp_ms: int | None = field(default=None, repr=False, compare=False)
    """The original record's timestamp."""

    @property
    def error(self) -> str:
        """The cause, and the traceback on the following lines."""
        return f"{self.cause}\n{self.traceback}" if self.traceback else self.cause

    @property
    def has_record(self) -> bool:
        """Whether it contains a copy of the record, and not only its position."""
        return self.key is not None or self.value is not None or bool(self.headers)

    @property
    def size_bytes(self) -> int:
        """The size of the key, the value and the headers."""
        parts = (self.key, self.value, *(part for header in self.headers for part in header))
        return sum(len(part or b"") for part in parts)


@dataclass(frozen=True, slots=True, kw_only=True)
class Resolution:
    """The result of resending or discarding dead letters."""

    count: int
    """The letters that this call resent or discarded."""
    skipped: Mapping[str, str]
    """The letters that could not be resent and are kept: the reason, by id."""


async def read_letters(
    admin: ShareGroupAdmin, topic: LetterTopic, ids: Iterable[str] | None, limit: int
) -> list[DeadLetter]:
    """See :meth:`ottla.client.Admin.dead_letters`."""
    if limit < 1:
        raise InvalidRequestError(f"limit is {limit}; it takes 1 or more")
    found: list[DeadLetter] = []
    size_bytes = 0
    selected = _selected(await read_state(admin, topic), topic, _parsed(ids))
    async with aclosing(letters_at(admin, topic, selected)) as letters:
        async for letter in letters:
            found.append(letter)
            size_bytes += letter.size_bytes
            if len(found) == limit or size_bytes > LISTED_BYTES_MAX:
                break
    return found


async def pending_letters(admin: ShareGroupAdmin, topic: LetterTopic) -> OffsetSet:
    """Return a group's unresolved letters; in a large shared topic, also those of others."""
    pending = await without_gaps(admin, topic, (await read_state(admin, topic)).pending)
    if topic.is_own or pending.count > SCANNED_MAX:
        return pending
    return OffsetSet.parse([letter.id async for letter in letters_at(admin, topic, pending)])


async def resolve(
    admin: ShareGroupAdmin,
    topic: LetterTopic,
    ids: Iterable[str] | None,
    *,
    resend_to: Collection[str] | None,
) -> Resolution:
    """Resend letters to their topics if those are in ``resend_to``; with ``None``, discard them."""
    state = await read_state(admin, topic)
    if not (selected := _selected(state, topic, _parsed(ids))):
        return Resolution(count=0, skipped={})
    await _create_companion(admin, topic)
    now_ms, tally = session_of(admin).connections.now_ms, _Tally()
    backoff, deadline_ms = Backoff(_TURN_DELAY_MS, TURN_DELAY_MAX_MS), now_ms() + TURN_TIMEOUT_MS
    while True:
        count = tally.count
        try:
            async with _producer(admin, topic) as producer:
                run = _Run(admin, producer, topic, await read_state(admin, topic), tally)
                if run.state.topic_id == state.topic_id:
                    await run.resolve(run.state.pending & selected, resend_to)
        except ProducerFencedError:
            if tally.count > count:
                deadline_ms = now_ms() + TURN_TIMEOUT_MS
            if now_ms() > deadline_ms:
                raise
        else:
            return Resolution(count=tally.count, skipped=tally.skipped)
        await asyncio.sleep(backoff.random_source.uniform(0, backoff.next_delay_ms()) / 1000)


def _producer(admin: ShareGroupAdmin, topic: LetterTopic) -> Producer:
    from ottla.client.producer.producer import Producer  # noqa: PLC0415 -- rarely needed

    session = session_of(admin)
    return Producer(
        [str(address) for address in session.metadata.addresses()],
        transactional_id=topic.companion.topic,
        transaction_timeout_ms=TRANSACTION_TIMEOUT_MS,
        delivery_timeout_ms=2 * session.settings.request_timeout_ms,
        linger_ms=1,
        buffer_memory=REQUEST_BYTES_MAX,
        compression_type="zstd",  # a record may have fitted its topic only when compressed
        allow_auto_create_topics=False,
        **connection_options(session.settings),
    )


async def end_results(admin: ShareGroupAdmin, topic: LetterTopic, offsets: OffsetSet) -> None:
    """Give the tasks among some letters a final result, before workers can no longer see them."""
    oldest_ms = await session_of(admin).metadata.brokers_time_ms() - UNLIMITED_RECORDS_KEPT_MS
    handled: dict[tuple[str, bytes], int] = {}
    unaddressed = 0
    async with (
        EndReporter(session_of(admin)) as reporter,
        aclosing(letters_at(admin, topic, offsets)) as letters,
    ):
        async for letter in letters:
            address = ResultAddress.of(letter.headers)
            unaddressed += address is None
            if reporter.has_failed or (unaddressed >= _UNADDRESSED_MAX and not handled):
                return
            if address is not None and letter.timestamp_ms > oldest_ms:
                ((number, offset, _),) = OffsetSet.parse([letter.id])
                place = address.topic, cursor_key(f"{topic.group}:{number}")
                if place not in handled:
                    handled[place] = await reporter.cursor_offset(*place)
                if offset >= handled[place]:
                    job = place_of(letter), letter.value, letter.headers
                    await reporter.add(topic.group, *job, ending_of(letter))


def place_of(letter: DeadLetter) -> Origin:
    """Return what a dead letter states of its job's record."""
    return Origin(
        topic=letter.topic,
        partition=letter.partition,
        offset=letter.offset,
        timestamp_ms=letter.source_timestamp_ms,
        key=letter.key,
    )


def ending_of(letter: DeadLetter) -> Ending:
    """Return what the result of a dead letter's task says."""
    reason = f"the task is a dead letter after attempt {letter.attempts}: {letter.cause}"
    return Ending("dead", reason, letter.traceback)


@dataclass(slots=True)
class _Tally:
    """What one call of :func:`resolve` has done so far."""

    count: int = 0
    skipped: dict[str, str] = field(default_factory=dict)
    sent: set[int] = field(default_factory=set)


class _Run:
    """The work of one producer."""

    def __init__(
        self,
        admin: ShareGroupAdmin,
        producer: Producer,
        topic: LetterTopic,
        state: LetterState,
        tally: _Tally,
    ) -> None:
        self.state = state
        self._tally = tally
        self._admin = admin
        self._producer = producer
        self._topic = topic
        self._state_offset: int | None = None

    async def resolve(self, selected: OffsetSet, resend_to: Collection[str] | None) -> None:
        offsets, selected = selected, await without_gaps(self._admin, self._topic, selected)
        self.state = self.state.resolving(offsets - selected)
        if resend_to is None:
            await end_results(self._admin, self._topic, selected)
        if resend_to is None and self._topic.is_own:
            await self.commit(selected, ())
        else:
            await self.resolve_each(selected, resend_to)
        await self.finish()

    async def resolve_each(self, selected: OffsetSet, resend_to: Collection[str] | None) -> None:
        chunk: list[DeadLetter] = []
        size_bytes = 0
        complete = self._of_consumer if self._topic.is_of_consumers else self._complete
        async with aclosing(letters_at(self._admin, self._topic, selected)) as letters:
            async for letter in letters:
                ready = letter if resend_to is None else await complete(letter, resend_to)
                if isinstance(ready, str):
                    self._tally.skipped[letter.id] = ready
                else:
                    chunk.append(ready)
                    size_bytes += ready.size_bytes
                is_full = len(chunk) == LETTERS_PER_TRANSACTION_MAX
                if is_full or size_bytes > BYTES_PER_TRANSACTION_MAX:
                    await self._resolve(chunk, resends=resend_to is not None)
                    chunk, size_bytes = [], 0
                if len(self._tally.skipped) >= SKIPPED_MAX:
                    break
        await self._resolve(chunk, resends=resend_to is not None)

    async def commit(self, offsets: OffsetSet, resent: Sequence[DeadLetter]) -> None:
        if not offsets:
            return
        state, producer = self.state.resolving(offsets), self._producer
        timestamp_ms = await session_of(self._admin).metadata.brokers_time_ms()
        async with producer.transaction():
            for letter in resent:
                has_partition = letter.partition in await producer.partitions_for(letter.topic)
                await producer.send(
                    letter.topic,
                    letter.value,
                    key=letter.key,
                    headers=letter.headers,
                    partition=letter.partition if has_partition else None,
                    timestamp_ms=timestamp_ms,
                )
            stored = await producer.send(
                self._topic.companion.topic, state.encode(), partition=0, timestamp_ms=timestamp_ms
            )
        self.state, self._state_offset = state, (await stored).offset
        self._tally.count += offsets.count

    async def finish(self) -> None:
        """Wait until readers see the new state, and delete the records that are not needed."""
        if self._state_offset is None:
            return
        admin, topic, state = self._admin, self._topic, self.state
        session = session_of(admin)
        timeout_ms = session.settings.request_timeout_ms
        retries = Retries.polling(session.connections, timeout_ms, interval_ms=_POLL_INTERVAL_MS)
        while state.resolved - await read_resolved(admin, topic, state.topic_id):
            if not await retries.wait():
                return
        starts = {topic.companion: self._state_offset}
        if topic.is_own:
            starts |= {
                TopicPartition(topic.name, span.partition): span.end_offset
                for span in state.resolved
                if span.first_offset == 0
            }
        with suppress(OttlaError):  # this only frees space, and needs the right to delete
            await admin.delete_records(starts)

    async def _resolve(self, letters: Sequence[DeadLetter], *, resends: bool) -> None:
        new = {_identity(each): each for each in letters if _identity(each) not in self._tally.sent}
        try:
            offsets = OffsetSet.parse(each.id for each in letters)
            await self.commit(offsets, list(new.values()) if resends else ())
        except (TransactionAbortableError, MessageTooLargeError) as error:
            cause = error if isinstance(error, MessageTooLargeError) else error.__cause__
            if not isinstance(cause, _OF_ONE_RECORD):
                raise
            if len(letters) == 1:
                self._tally.skipped[letters[0].id] = str(cause)
                return
            # A record that its topic rejects must not hold back the others.
            await self._resolve(letters[: len(letters) // 2], resends=resends)
            await self._resolve(letters[len(letters) // 2 :], resends=resends)
        else:
            if len(self._tally.sent) < REMEMBERED_MAX:
                self._tally.sent.update(new)

    async def _complete(self, letter: DeadLetter, topics: Collection[str]) -> DeadLetter | str:
        """Return the letter with its record, or why it cannot be resent."""
        if letter.topic and not letter.is_resendable:
            return f"a consumer wrote it, not a broker; produce its record to {letter.topic!r}"
        if letter.topic in INTERNAL_TOPICS:
            return f"its topic {letter.topic} is internal"
        if letter.topic not in topics:
            return (
                f"its topic {letter.topic!r} does not exist, or group {self._topic.group} does "
                "not read it"
            )
        if letter.has_record:
            return letter
        if letter.offset is not None and letter.partition in await self._producer.partitions_for(
            letter.topic
        ):
            assert letter.partition is not None, "it is one of the topic's"
            source = TopicPartition(letter.topic, letter.partition)
            originals = read_records(self._admin, source, letter.offset, letter.offset + 1)
            for found in [each async for each in originals]:
                if await self._is_original(source, found.offset, letter.source_log):
                    return replace(letter, key=found.key, value=found.value, headers=found.headers)
        return f"it has no copy of the record, and the original in {letter.topic} was deleted"

    async def _of_consumer(self, letter: DeadLetter, topics: Collection[str]) -> DeadLetter | str:
        """A consumer may not be allowed to write to its topic, so only the original is trusted."""
        gone = f"the original is no longer in {letter.topic}; produce the letter's record there"
        if letter.offset is None or letter.partition is None:
            return "it has a result of an application with state, not a record of a topic"
        if letter.topic not in topics or letter.topic in INTERNAL_TOPICS:
            return f"group {self._topic.group} does not read its topic {letter.topic!r}"
        source, resource = (
            TopicPartition(letter.topic, letter.partition),
            ConfigResource.topic(letter.topic),
        )
        (policy,) = (await self._admin.describe_configs([resource], keys=["cleanup.policy"]))[
            resource
        ]
        is_compacted = "compact" in policy.value
        end = _ANY_END if is_compacted else letter.offset + 1
        async with aclosing(read_records(self._admin, source, letter.offset, end)) as records:
            found = await anext(records, None)
            if found is None or (found.key, found.value) != (letter.key, letter.value):
                return gone
            async for later in records:
                if later.key == found.key:
                    return "a later record has replaced it in its compacted topic; discard it"
        headers = [each for each in found.headers if each[0] != names.RESENT_FOR]
        if not is_compacted:  # There, it is the only record of its key that will remain.
            headers.append((names.RESENT_FOR, f"{letter.topic}/{self._topic.group}".encode()))
        return replace(letter, headers=tuple(headers))

    async def _is_original(self, source: TopicPartition, offset: int, source_log: str) -> bool:
        """Return whether the record that was just read is the one that a letter was written for."""
        topic_id, _, epoch = source_log.partition(":")
        if not epoch.isdecimal() or len(epoch) > _DIGITS_MAX:
            return not source_log  # earlier versions wrote none
        (described,) = await self._admin.describe_topics([source.topic])
        logs = Logs(self._admin, [described])
        epochs = await logs.epochs_at({source: offset})
        logs.check()
        return described.topic_id.hex == topic_id and epochs[source] <= int(epoch)


_OF_ONE_RECORD: Final = (MessageTooLargeError, RecordListTooLargeError, InvalidRecordError)


def _identity(letter: DeadLetter) -> int:
    return hash((letter.topic, letter.partition, letter.offset, letter.key, letter.value))


def _parsed(ids: Iterable[str] | None) -> OffsetSet | None:
    return None if ids is None else OffsetSet.parse(ids)


def _selected(state: LetterState, topic: LetterTopic, wanted: OffsetSet | None) -> OffsetSet:
    if wanted is None:
        return state.pending
    for span in wanted:
        if span.end_offset == span.first_offset + 1 and OffsetSet([span]) - state.written:
            raise InvalidRequestError(
                f"{topic.name} has no dead letter {span}; list the dead letters to see their ids"
            )
    return state.pending & wanted


async def letters_at(
    admin: ShareGroupAdmin, topic: LetterTopic, offsets: OffsetSet
) -> AsyncGenerator[DeadLetter]:
    """Yield the group's letters at some offsets."""
    for number, first_offset, end_offset in offsets:
        partition = TopicPartition(topic.name, number)
        async with aclosing(read_records(admin, partition, first_offset, end_offset)) as records:
            async for record in records:
                stated = {
                    name: (value or b"").decode(errors="replace")
                    for name, value in record.headers
                    if name.startswith(names.HEADER_PREFIX)
                }
                if topic.is_own or stated.get(names.GROUP) == topic.group:
                    yield _letter(number, record, stated)


def _letter(partition: int, record: Record, stated: Mapping[str, str]) -> DeadLetter:
    def number(name: str) -> int | None:
        text = stated.get(name, "")
        return int(text) if text.isdecimal() and len(text) <= _DIGITS_MAX else None

    return DeadLetter(
        id=str(Span(partition, record.offset, record.offset + 1)),
        timestamp_ms=record.timestamp_ms,
        cause=stated.get(names.MESSAGE, ""),
        traceback=stated.get(names.TRACEBACK, ""),
        source_log=stated.get(names.SOURCE_LOG, ""),
        source_timestamp_ms=number(names.TIMESTAMP),
        attempts=number(names.DELIVERY_COUNT),
        topic=stated.get(names.TOPIC, ""),
        partition=number(names.PARTITION),
        offset=number(names.OFFSET),
        key=record.key,
        value=record.value,
        headers=tuple(names.own_headers(record.headers)),
        is_resendable=names.resend_target(record.headers) is not None,
    )


async def _create_companion(admin: ShareGroupAdmin, topic: LetterTopic) -> None:
    name = topic.companion.topic
    if await topic_exists(admin, name):
        return
    (letters,) = await admin.describe_topics([topic.name])
    configs = {"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}
    with suppress(TopicAlreadyExistsError):
        await admin.create_topics([NewTopic(name, 1, len(letters.partitions[0].replicas), configs)])
