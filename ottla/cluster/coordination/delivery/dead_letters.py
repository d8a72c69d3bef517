"""Writes the dead letters of one share group in one partition (KIP-1191).

A record is finished only after its dead letter is committed. Until then it is *archiving*, which is
stored, so the next leader continues. A write that fails is retried with back-off for as long as it
takes, and at once when the metadata changes. Dead letters are therefore written at least once.

A dead letter that the topic rejects does not hold back the others.
"""

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import suppress
from typing import Final, Literal, NamedTuple

from ottla.cluster.coordination.delivery.group import DeliveryGroup
from ottla.cluster.coordination.delivery.originals import (
    RECORDS_AT_ONCE_MAX,
    Source,
    read_originals,
)
from ottla.cluster.coordination.delivery.stored_state import StoredState
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.config.brokers.share_settings import allows_dead_letters
from ottla.common.config.mirroring import mirror_source, read_only_error
from ottla.common.config.topic_settings import DEAD_LETTERS_ALLOWED
from ottla.common.erasing.decoding import ContentDecoder
from ottla.common.erasing.origins import Origin, fingerprints_of
from ottla.common.record.builder import BatchBuilder, size_upper_bound
from ottla.common.record.records import HEADERS_PER_RECORD_MAX, Record
from ottla.common.runtime.backoff import Backoff
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.waiting import wait_for_event
from ottla.coordinator.delivery.machine import DeadRange, DeliveryMachine
from ottla.model import dead_letters
from ottla.model.errors import (
    InvalidConfigError,
    OttlaError,
    RefusedError,
    TopicFullError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicId, TopicPartition
from ottla.model.limits import KIB
from ottla.model.share_delivery import TRACEBACK_SEPARATOR

DEAD_LETTER_FAILED: Final = Event("share.dead_letter_failed", Severity.WARNING)
"""A dead letter could not be written; its record stays unfinished until a retry succeeds."""

DEAD_LETTER_BATCH_BYTES_MAX: Final = 256 * KIB
"""The size limit of a batch of dead letters, well below the default of ``max.message.bytes``. A
single dead letter may be larger."""

DEAD_LETTER_TIMEOUT_MS: Final = 30_000
"""The timeout of one append. It outlasts a change of leader, as a retry may write a duplicate."""

DEAD_LETTER_RETRY_MIN_MS: Final = 100
DEAD_LETTER_RETRY_MAX_MS: Final = 30_000
"""The first and the longest pause after a failure."""

_UNKNOWN_CAUSE: Final = "the error is no longer known"


class _Letter(NamedTuple):
    offset: int
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]


class _Target(NamedTuple):
    topic_partition: TopicPartition
    topic_id: TopicId
    erasure_count: int
    """How many erasures there were before any original was read."""


class DeadLetterWriter:
    """Runs a task while its partition has archiving records."""

    def __init__(
        self, group: DeliveryGroup, hosted: Partition, state: StoredState, source: Source
    ) -> None:
        self._group = group
        self._context = group.context
        self._hosted = hosted
        self._state = state
        self._source = source
        self._is_running = False
        self._retry = asyncio.Event()
        self.error = ""
        """Why the last attempt failed; empty after one that wrote all dead letters."""
        self.written = 0
        self.failures = 0

    def start(self) -> None:
        """Write the dead letters that are due, unless that is under way."""
        if not self._is_running:
            self._is_running = True
            self._context.dead_letter_retries[self._retry] = None
            self._group.tasks.run("dead letters", self._run())

    def retry_now(self) -> None:
        """End the pause after a failure, whose cause may be gone."""
        self._retry.set()

    async def _run(self) -> None:
        backoff = Backoff(DEAD_LETTER_RETRY_MIN_MS, DEAD_LETTER_RETRY_MAX_MS)
        while (machine := self._state.machine) and machine.dead_ranges():
            self._retry.clear()
            try:
                error = await self._write_all(machine)
            except OttlaError as failure:
                error = failure
            if error is None or self._state.machine is not machine:
                self.error = ""
                backoff.succeeded()
                continue
            self._failed(error)
            await wait_for_event(self._retry, backoff.next_delay_ms())
        self.error, self._is_running = "", False
        del self._context.dead_letter_retries[self._retry]

    def _failed(self, error: OttlaError) -> None:
        self.error = str(error)
        self.failures += 1
        group_id, source = self._group.group_id, self._hosted.topic_partition
        emit(
            DEAD_LETTER_FAILED,
            about=(group_id, source),
            group=group_id,
            partition=str(source),
            dead_letter_topic=self._group.settings.dead_letter_topic,
            reason=self.error,
        )

    async def _write_all(self, machine: DeliveryMachine) -> OttlaError | None:
        """Write what is archiving now; return the first rejection of a single dead letter."""
        ranges = machine.dead_ranges()
        if not self._group.settings.dead_letter_topic:  # An operator has removed the setting.
            self._finish(machine, [(each.first_offset, each.end_offset) for each in ranges])
            return None
        name, create = (
            self._group.settings.dead_letter_topic,
            self._context.create_dead_letter_topic,
        )
        if create is not None and name not in self._context.metadata.image.topics:
            await create(name)
        target = self._target()
        # Otherwise the next leader could deliver a record that already has a dead letter.
        await self._state.wait_stored()
        rejection: OttlaError | None = None
        letters: list[_Letter] = []
        size_bytes = 0
        async for letter in self._letters(machine, ranges):
            letter_bytes = size_upper_bound(letter.key, letter.value, letter.headers)
            if letters and (
                size_bytes + letter_bytes > DEAD_LETTER_BATCH_BYTES_MAX
                or len(letters) >= RECORDS_AT_ONCE_MAX
            ):
                rejection = await self._append(machine, target, letters) or rejection
                letters, size_bytes = [], 0
            letters.append(letter)
            size_bytes += letter_bytes
        return await self._append(machine, target, letters) or rejection

    def _target(self) -> _Target:
        name = self._group.settings.dead_letter_topic
        topic = self._context.metadata.image.topics.get(name)
        setting = f"{DEAD_LETTERS_ALLOWED.key}=true"
        if topic is None:
            raise UnknownTopicOrPartitionError(
                f"the dead-letter topic {name!r} does not exist; create it with {setting}"
            )
        if source := mirror_source(topic.configs):
            raise read_only_error(name, source)
        if not allows_dead_letters(topic.configs):
            raise InvalidConfigError(f"topic {name!r} does not accept dead letters; set {setting}")
        if (copy_refusal := self._context.copy_refusal) is not None:
            group_id = self._group.group_id
            configs = self._context.metadata.image.group_configs.get(group_id, {})
            if refusal := copy_refusal(configs, group_id, self._hosted.topic_partition.topic):
                raise refusal
        number = self._hosted.topic_partition.partition % len(topic.partitions)
        erasure_count = len(self._context.metadata.image.erasures)
        return _Target(TopicPartition(name, number), topic.topic_id, erasure_count)

    async def _append(
        self, machine: DeliveryMachine, target: _Target, letters: Sequence[_Letter]
    ) -> OttlaError | None:
        """Append one batch, or its halves if it is rejected; raises transient errors."""
        if not letters or self._state.machine is not machine:
            return None
        try:
            builder, now_ms = BatchBuilder(), self._context.clock.wall_ms()
            for _, key, value, headers in letters:
                builder.try_append(key=key, value=value, headers=headers, timestamp_ms=now_ms)
            assert builder.record_count == len(letters), (builder.record_count, len(letters))
            await self._context.forwarder.append(
                target.topic_partition,
                builder.build(),
                timeout_ms=DEAD_LETTER_TIMEOUT_MS,
                topic_id=target.topic_id,
                uses_reserve=True,
                erasure_count=target.erasure_count,
            )
        except TopicFullError:
            raise  # No smaller batch would be accepted.
        except RefusedError as error:
            if len(letters) == 1 and letters[0].headers[-1][0] == dead_letters.TRACEBACK:
                smaller = letters[0]._replace(headers=letters[0].headers[:-1])
                return await self._append(machine, target, [smaller])
            if len(letters) == 1:
                return RefusedError(
                    f"topic {target.topic_partition.topic!r} rejects the dead letter for offset "
                    f"{letters[0].offset}: {error}"
                )
            half = len(letters) // 2
            rejection = await self._append(machine, target, letters[:half])
            return await self._append(machine, target, letters[half:]) or rejection
        self.written += len(letters)
        self._finish(machine, [(letter.offset, letter.offset + 1) for letter in letters])
        return None

    def _finish(self, machine: DeliveryMachine, ranges: Sequence[tuple[int, int]]) -> None:
        for first, end in ranges:
            machine.archived(first, end)
        self._source.changed()

    # --- Contents ---

    async def _letters(
        self, machine: DeliveryMachine, ranges: Sequence[DeadRange]
    ) -> AsyncIterator[_Letter]:
        for dead in ranges:
            offset = dead.first_offset
            while offset < dead.end_offset and self._state.machine is machine:
                end = min(dead.end_offset, offset + RECORDS_AT_ONCE_MAX)
                copies = self._group.settings.dead_letters_copy_record
                originals: Mapping[int, Record] = {}
                if copies or dead.may_quote_records:
                    # A letter lies beyond the reach of an earlier erasure, so it copies nothing.
                    found = await read_originals(
                        self._source, self._hosted, self._context, offset, end
                    )
                    originals, end = found.records, found.offsets.stop
                for each in range(offset, end):
                    original = originals.get(each)
                    letter = self._letter(
                        each, dead, original if copies else None, is_lost=copies and not original
                    )
                    if original and not copies:
                        letter.headers.insert(
                            -1, (dead_letters.ORIGIN, await self._origin(original))
                        )
                    yield letter
                offset = end

    async def _origin(self, record: Record) -> bytes:
        decode = ContentDecoder(self._context.metadata.image.registry)
        topic, partition = self._hosted.topic_partition

        def fingerprints(content: bytes | None, part: Literal["key", "value"]) -> bytes:
            with suppress(OttlaError):  # A schema that cannot be parsed must not stop the queue.
                return fingerprints_of(decode(content, record.headers, part))
            return b""

        def origin() -> Origin:
            return Origin(
                topic=topic,
                topic_id=self._hosted.topic_id.bytes,
                partition=partition,
                offset=record.offset,
                timestamp_ms=record.timestamp_ms,
                key=record.key,
                key_fingerprints=fingerprints(record.key, "key"),
                value_fingerprints=fingerprints(record.value, "value"),
            )

        found = await asyncio.get_running_loop().run_in_executor(self._context.threads, origin)
        return found.header()[1]

    def _letter(
        self, offset: int, dead: DeadRange, original: Record | None, *, is_lost: bool
    ) -> _Letter:
        topic, partition = self._hosted.topic_partition
        note = " (the original record was deleted, or cannot be decoded)" if is_lost else ""
        cause, _, traceback = dead.cause.partition(TRACEBACK_SEPARATOR)
        facts = {
            dead_letters.TOPIC: topic,
            dead_letters.PARTITION: partition,
            dead_letters.OFFSET: offset,
            dead_letters.GROUP: self._group.group_id,
            dead_letters.DELIVERY_COUNT: dead.delivery_count,
            dead_letters.MESSAGE: (cause or _UNKNOWN_CAUSE) + note,
            dead_letters.TOPIC_ID: self._hosted.topic_id.hex,
        }
        # A dead letter that was sent again, and failed again, has headers of the same names.
        kept = [] if original is None else dead_letters.own_headers(original.headers)
        if original is None or (original.key is None and original.value is None and not kept):
            leader_epoch = self._hosted.leader.leader_epoch
            facts[dead_letters.SOURCE_LOG] = f"{self._hosted.topic_id.hex}:{leader_epoch}"
        if original is not None:
            facts[dead_letters.TIMESTAMP] = original.timestamp_ms
        own: list[tuple[str, bytes | None]] = [
            (name, str(value).encode(errors="replace")) for name, value in facts.items()
        ]
        optional = [(dead_letters.TRACEBACK, traceback.encode())] if traceback else []
        if original is None:
            return _Letter(offset, None, None, [*own, *optional])
        headers = [*kept[: HEADERS_PER_RECORD_MAX - len(own)], *own, *optional]
        return _Letter(offset, original.key, original.value, headers[:HEADERS_PER_RECORD_MAX])
