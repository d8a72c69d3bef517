"""Finds positions for partitions that have none, or whose position is out of range.

``auto_offset_reset`` decides, with one exception: a position below the log start continues at the
first remaining record, so that existing records are not skipped, unless the policy is ``none``.

A position that a broker reports as out of range is checked again before it is reset, because the
error may refer to a fetch that was in flight when the application called ``seek``.

If a position has an earlier leader epoch than the leader, the leader is asked where that epoch
ended (KIP-320). If that is below the position, the log was truncated: reading continues there, so
that the records that replaced the lost ones are not skipped. The policy ``none`` raises
:exc:`~ottla.client.errors.LogTruncatedError` instead. If that end is unknown, the policy applies.

A topic that was deleted and created again counts as truncated to its start.
"""

import asyncio
import logging
import math
from collections.abc import Callable
from typing import Final

from ottla.client.backoff import Backoff
from ottla.client.consumer.partition_reader import PartitionReader
from ottla.client.errors import ACCESS_REFUSALS, LogTruncatedError, NoOffsetError
from ottla.client.metadata import MetadataCache, patience_ms
from ottla.client.offset_lookup import EARLIEST, LATEST, EndOfEpoch, OffsetFound, OffsetLookup
from ottla.client.settings import ConsumerSettings
from ottla.model.errors import OffsetOutOfRangeError, OttlaError, UnknownTopicOrPartitionError
from ottla.model.ids import TopicPartition

_log = logging.getLogger(__name__)

OFFSET_RESET: Final = "offset_reset"
"""Log event, with partition and offsets: a position was out of range, and was chosen again."""

LOOKUP_TIMEOUT_MS: Final = 2_000
"""For a first attempt, in which a leader that hangs delays all partitions. Retries wait longer."""


class PositionFinder:
    """Run :meth:`run` as a task.

    Args:
        lookup: asks brokers.
        metadata: refreshed when a leader does not answer.
        settings: policy and times.
        found: called when a reader has a position, or was blocked because there is none.
        failed: called with an error that the application should get; the lookup is retried.
    """

    def __init__(
        self,
        lookup: OffsetLookup,
        metadata: MetadataCache,
        settings: ConsumerSettings,
        *,
        found: Callable[[PartitionReader], None],
        failed: Callable[[PartitionReader, OttlaError], None],
    ) -> None:
        self._lookup = lookup
        self._metadata = metadata
        self._settings = settings
        self._found = found
        self._report = failed
        self._pending: dict[TopicPartition, PartitionReader] = {}
        self._begin: dict[TopicPartition, int] = {}
        self._lost: dict[TopicPartition, LogTruncatedError] = {}
        self._unproven: set[TopicPartition] = set()
        self._failing: dict[TopicPartition, tuple[type[OttlaError], float]] = {}
        # With what error, and since when.
        self._requested = asyncio.Event()

    def find(
        self,
        reader: PartitionReader,
        *,
        begin: int | None = None,
        lost: LogTruncatedError | None = None,
        is_unproven: bool = False,
    ) -> None:
        """Look up where ``reader`` is to go on; with ``begin``, there instead of by the policy.

        ``lost`` says why it cannot go on where it is, even if there are records. ``is_unproven``:
        the leader refused to send the record before its place, which proves what was read.
        """
        self._pending[reader.topic_partition] = reader
        if lost is not None:
            self._lost[reader.topic_partition] = lost
        if is_unproven:
            self._unproven.add(reader.topic_partition)
        if begin is not None:
            self._begin[reader.topic_partition] = begin
        self._requested.set()

    def forget(self, reader: PartitionReader) -> None:
        """The application has chosen a position itself."""
        self._pending.pop(reader.topic_partition, None)
        self._begin.pop(reader.topic_partition, None)
        self._lost.pop(reader.topic_partition, None)
        self._unproven.discard(reader.topic_partition)
        self._failing.pop(reader.topic_partition, None)

    def is_finding(self, reader: PartitionReader) -> bool:
        """Whether ``reader`` is being looked up."""
        return reader.topic_partition in self._pending

    def must_verify(self, reader: PartitionReader) -> bool:
        """Whether ``reader`` may not be fetched before its position has been looked up."""
        return self._is_recreated(reader) or (
            reader.given_epoch is not None and self._epoch_question(reader) is not None
        )

    def _epoch_question(self, reader: PartitionReader) -> EndOfEpoch | None:
        epoch = reader.last_epoch if reader.given_epoch is None else reader.given_epoch
        leader = self._metadata.snapshot.leader_of(reader.topic_partition)
        if epoch is None or leader is None or not 0 <= epoch < leader.leader_epoch:
            return None
        return EndOfEpoch(epoch, leader.leader_epoch)

    async def run(self) -> None:
        """Look up what is asked for, until cancelled."""
        backoff = Backoff(self._settings.retry_backoff_ms, self._settings.retry_backoff_max_ms)
        while True:
            await self._requested.wait()
            self._requested.clear()
            patience = LOOKUP_TIMEOUT_MS * (backoff.failures + 1)
            await self._find_pending(min(patience, self._settings.request_timeout_ms))
            if not self._pending:
                backoff.succeeded()
                continue
            self._requested.set()
            self._metadata.request_refresh()
            await asyncio.sleep(backoff.next_delay_ms() / 1000)

    async def _find_pending(self, timeout_ms: int) -> None:
        """Settle what can be settled now; the rest stays pending."""
        readers = dict(self._pending)
        earliest, failures = await self._lookup.call_once(
            {each: EARLIEST for each, reader in readers.items() if not self.must_verify(reader)},
            timeout_ms=timeout_ms,
        )
        latest, more_failures = await self._lookup.call_once(
            dict.fromkeys(earliest, LATEST), timeout_ms=timeout_ms
        )
        failures |= more_failures
        questions = {
            partition: question
            for partition, reader in readers.items()
            if partition not in failures and (question := self._epoch_question(reader))
        }
        ends, more_failures = await self._lookup.call_once(questions, timeout_ms=timeout_ms)
        failures |= more_failures
        for partition, reader in readers.items():
            if self._pending.get(partition) is not reader:
                continue
            question = questions.get(partition)
            if partition in failures:
                self._failed(reader, failures[partition])
            elif self._is_recreated(reader):
                self._restart(reader)
            elif question != self._epoch_question(reader):
                continue  # the position or the leader has changed meanwhile
            elif question and self._verify(reader, question, ends[partition].offset):
                self._done(reader)
            elif partition in latest:
                self._settle(reader, earliest[partition], latest[partition])

    def _failed(self, reader: PartitionReader, error: OttlaError) -> None:
        is_missing = isinstance(error, UnknownTopicOrPartitionError)
        if is_missing and reader.fetch_offset is None and self._settings.reset_policy == "latest":
            # Whatever it will have was sent after the consumer began to read.
            self._begin.setdefault(reader.topic_partition, EARLIEST)
        if isinstance(error, ACCESS_REFUSALS):
            self._report(reader, error)
        elif not error.retriable:
            reader.block(error)
            self._done(reader)
        elif self._has_lasted(reader.topic_partition, error):
            self._report(reader, error)

    def _is_recreated(self, reader: PartitionReader) -> bool:
        topic = self._metadata.snapshot.topics.get(reader.topic_partition.topic)
        return (
            topic is not None
            and topic.error is None
            and reader.topic_id not in {b"", topic.topic_id}
        )

    def _restart(self, reader: PartitionReader) -> None:
        """Go to the start of the new topic, after the records that were fetched from the old."""
        partition, offset = reader.topic_partition, reader.fetch_offset
        assert offset is not None, "the old topic was read"
        lost = LogTruncatedError(
            f"the topic of {partition} was deleted and created again, so offset {offset} belongs "
            "to other records; seek to the beginning to read the new topic",
            topic_partition=partition,
            offset=offset,
            divergent_offset=0,
        )
        if self._settings.reset_policy == "none":
            reader.block(lost)
        else:
            _jump(reader, 0, lost)
            reader.topic_id = b""
        self._done(reader)

    def _verify(self, reader: PartitionReader, question: EndOfEpoch, end_offset: int) -> bool:
        """Compare the position with the end of its epoch; return whether that settles it."""
        partition, offset = reader.topic_partition, reader.fetch_offset
        assert offset is not None, "only a position has an epoch"
        if 0 <= end_offset < offset:
            lost = LogTruncatedError(
                f"{partition} has lost records: the log was truncated to offset {end_offset}, and "
                f"the position is {offset}; seek to {end_offset} to read the records that follow",
                topic_partition=partition,
                offset=offset,
                divergent_offset=end_offset,
            )
            if self._settings.reset_policy == "none":
                reader.block(lost)
                return True
            _jump(reader, end_offset, lost)
        elif reader.given_epoch is None:
            return False
        reader.given_epoch = question.current_epoch
        return True

    def _has_lasted(self, partition: TopicPartition, error: OttlaError) -> bool:
        """Whether a transient error has lasted so long that the application should get it."""
        patience = patience_ms(error)
        if math.isinf(patience):
            return False
        now_ms = asyncio.get_running_loop().time() * 1000
        kind, since_ms = self._failing.get(partition, (type(error), now_ms))
        if kind is not type(error):
            since_ms = now_ms
        self._failing[partition] = (type(error), since_ms)
        return now_ms - since_ms >= min(patience, self._settings.request_timeout_ms)

    def _settle(self, reader: PartitionReader, earliest: OffsetFound, latest: OffsetFound) -> None:
        offset = reader.fetch_offset
        lost = self._lost.get(reader.topic_partition)
        if offset is not None and earliest.offset < offset and self._is_unproven(reader):
            # The record before is there by now, or another one, as its epoch shows.
            reader.ask_for_proof()
        if lost is None and offset is not None and earliest.offset <= offset <= latest.offset:
            self._done(reader)
            return
        begin = self._begin.get(reader.topic_partition)
        if begin is None and self._settings.reset_policy == "none":
            reader.block(lost or _nowhere_to_go(reader, earliest.offset, latest.offset))
            self._done(reader)
            return
        if begin is None:
            is_overtaken = lost is None and offset is not None and offset < earliest.offset
            begins_early = is_overtaken or self._settings.reset_policy == "earliest"
            begin = EARLIEST if begins_early else LATEST
        chosen = earliest.offset if begin == EARLIEST else latest.offset
        if offset is None:
            reader.seek(chosen)
        else:
            _jump(reader, chosen, lost or _nowhere_to_go(reader, earliest.offset, latest.offset))
        self._done(reader)

    def _is_unproven(self, reader: PartitionReader) -> bool:
        return reader.topic_partition in self._unproven

    def _done(self, reader: PartitionReader) -> None:
        self.forget(reader)
        self._found(reader)


def _jump(reader: PartitionReader, offset: int, reason: OttlaError) -> None:
    _log.warning(
        OFFSET_RESET,
        extra={
            "partition": str(reader.topic_partition),
            "from": reader.fetch_offset,
            "to": offset,
            "reason": str(reason),
        },
    )
    reader.jump(offset)


def _nowhere_to_go(reader: PartitionReader, earliest: int, latest: int) -> OttlaError:
    there = _what_there_is(earliest, latest)
    if reader.fetch_offset is None:
        return NoOffsetError(
            f"{reader.topic_partition} has no position, and auto_offset_reset is 'none'; {there}"
        )
    if reader.last_epoch is not None and reader.fetch_offset > latest:
        return _truncated(reader, earliest, latest)
    return OffsetOutOfRangeError(
        f"offset {reader.fetch_offset} of {reader.topic_partition} does not exist, and "
        f"auto_offset_reset is 'none'; {there}"
    )


def _truncated(reader: PartitionReader, earliest: int, latest: int) -> LogTruncatedError:
    assert reader.fetch_offset is not None, "nothing was read"
    return LogTruncatedError(
        f"{reader.topic_partition} has lost records: the log was truncated below offset "
        f"{reader.fetch_offset}, up to which this consumer had read; "
        f"{_what_there_is(earliest, latest)}",
        topic_partition=reader.topic_partition,
        offset=reader.fetch_offset,
    )


def _what_there_is(earliest: int, latest: int) -> str:
    return f"it has offsets from {earliest} up to but not including {latest}; seek to one of them"
