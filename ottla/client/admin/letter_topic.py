"""A dead-letter topic, and the record of which of its letters are resolved: resent or discarded.

A log cannot delete single records. So the resolved offsets are stored in a companion topic,
``TOPIC.resolved``, whose last committed record has all of them. That record is written in the same
transaction as the resent records. It names the topic's id, so it does not apply to a later topic
of the same name. It also has each partition's leader epoch, so it does not apply to later letters
that got the same offsets after an unclean election. Committed offsets would not do, because they
expire.
"""

from collections.abc import AsyncGenerator, Sequence
from itertools import groupby
from typing import Final, NamedTuple, Self

import msgspec

from ottla.client.admin.logs import Logs
from ottla.client.admin.offset_sets import OffsetSet, Span
from ottla.client.admin.pieces import PIECE_BYTES_MAX, read_pieces
from ottla.client.admin.queue_creation import DEAD_LETTER_PREFIX, RESOLVED_SUFFIX, topic_exists
from ottla.client.admin.share_groups import ShareGroupAdmin
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.model.errors import InvalidRecordError, InvalidRequestError
from ottla.model.ids import TopicPartition

_ANY_END: Final = 2**63 - 1
_RECORD_BYTES_GUESS: Final = 16_384
"""Keeps the fetch of a few records small. A larger first batch is returned anyway."""

_READ_SPAN_MAX: Final = 100
"""Offsets with a gap that are read instead of halved again."""

GAP_SEARCH_STEPS_MAX: Final = 2_000
"""Requests that search for gaps, which bounds the time of a description."""


class LetterTopic(NamedTuple):
    """The topic that has the dead letters of a group."""

    name: str
    group: str
    is_of_consumers: bool = False
    """Whether the members of a consumer group write the letters, and not the brokers."""

    @property
    def is_own(self) -> bool:
        """Whether it is named after the group. Any other topic may be shared by several groups."""
        return self.name == DEAD_LETTER_PREFIX + self.group

    @property
    def companion(self) -> TopicPartition:
        """Where the resolved offsets are stored."""
        return TopicPartition(self.name + RESOLVED_SUFFIX, 0)


class _Stored(msgspec.Struct):
    topic_id: str
    resolved: list[str]
    leader_epochs: dict[int, int] = {}
    """By partition. 0.3.0 ignores them, and writes none."""


class LetterState(NamedTuple):
    """The offsets of a dead-letter topic at one moment."""

    topic_id: str
    present: OffsetSet
    """From each partition's log start to its end."""
    written: OffsetSet
    """From 0 to each partition's end."""
    resolved: OffsetSet
    leader_epochs: dict[int, int]
    """By partition; no letter in :attr:`written` has a later one."""

    @property
    def pending(self) -> OffsetSet:
        """The offsets that are neither resolved nor deleted; see :func:`without_gaps`."""
        return self.present - self.resolved

    def resolving(self, offsets: OffsetSet) -> Self:
        """Return the state with more resolved offsets. Deleted ones count, so that spans merge."""
        return self._replace(resolved=self.resolved | offsets | (self.written - self.present))

    def encode(self) -> bytes:
        """Return the value of the companion topic's record."""
        return msgspec.json.encode(
            _Stored(self.topic_id, self.resolved.texts(), self.leader_epochs)
        )


async def read_state(admin: ShareGroupAdmin, topic: LetterTopic) -> LetterState:
    """Return the current state. Raises the errors of either topic."""
    (described,) = await admin.describe_topics([topic.name])
    logs = Logs(admin, [described])
    bounds = await logs.bounds(logs.partitions(topic.name))
    epochs = await logs.epochs_at({each: at.stop for each, at in bounds.items()})
    logs.check()
    topic_id = described.topic_id.hex
    stored = await _read_stored(admin, topic, topic_id)
    resolved = OffsetSet.parse(stored.resolved)
    for each, offsets in bounds.items():
        epoch = stored.leader_epochs.get(each.partition)
        if epoch is not None and epoch < epochs[each]:
            end_offset = await _end_of_epoch(logs, each, offsets, epoch)
            resolved -= OffsetSet([Span(each.partition, end_offset, _ANY_END)])
    return LetterState(
        topic_id,
        present=OffsetSet(Span(each.partition, at.start, at.stop) for each, at in bounds.items()),
        written=OffsetSet(Span(each.partition, 0, at.stop) for each, at in bounds.items()),
        resolved=resolved,
        leader_epochs={each.partition: epoch for each, epoch in epochs.items()},
    )


async def without_gaps(admin: ShareGroupAdmin, topic: LetterTopic, offsets: OffsetSet) -> OffsetSet:
    """Return the offsets that have a letter; an erasure leaves others. Usually one count tells."""
    if not offsets:
        return offsets
    logs = Logs(admin, await admin.describe_topics([topic.name]))
    searched = [_hull(list(spans)) for _, spans in groupby(offsets, lambda each: each.partition)]
    gaps = OffsetSet()
    for _ in range(GAP_SEARCH_STEPS_MAX):
        if not searched:
            break
        number, first, end = span = searched.pop()
        partition = TopicPartition(topic.name, number)
        counts = await logs.count({partition: range(first, end)})
        logs.check()
        if not (records := counts[partition].records):
            gaps |= OffsetSet([span])
        elif records < end - first <= _READ_SPAN_MAX:
            read = read_records(admin, partition, first, end)
            present = [Span(number, each.offset, each.offset + 1) async for each in read]
            gaps |= OffsetSet([span]) - OffsetSet(present)
        elif records < end - first:
            middle = (first + end) // 2
            halves = Span(number, first, middle), Span(number, middle, end)
            searched += [_hull(it) for half in halves if (it := list(OffsetSet([half]) & offsets))]
    return offsets - gaps


def _hull(spans: Sequence[Span]) -> Span:
    return spans[0]._replace(end_offset=spans[-1].end_offset)


async def _end_of_epoch(logs: Logs, partition: TopicPartition, offsets: range, epoch: int) -> int:
    """Return the first of ``offsets`` with a later leader epoch, or their end; by bisection."""
    low, high = offsets.start, offsets.stop
    while low < high:
        middle = (low + high) // 2
        found = await logs.epochs_at({partition: middle})
        logs.check()
        low, high = (low, middle) if found[partition] > epoch else (middle + 1, high)
    return low


async def read_resolved(admin: ShareGroupAdmin, topic: LetterTopic, topic_id: str) -> OffsetSet:
    """Return the resolved offsets as they were stored last."""
    return OffsetSet.parse((await _read_stored(admin, topic, topic_id)).resolved)


async def _read_stored(admin: ShareGroupAdmin, topic: LetterTopic, topic_id: str) -> _Stored:
    last = None
    if await topic_exists(admin, topic.companion.topic):
        async for record in read_records(admin, topic.companion, 0, _ANY_END):
            last = record
    if last is None:
        return _Stored(topic_id, [])
    try:
        stored = msgspec.json.decode(last.value or b"", type=_Stored)
        OffsetSet.parse(stored.resolved)
    except (msgspec.DecodeError, InvalidRequestError) as error:
        raise InvalidRecordError(
            f"the last record of topic {topic.companion.topic} is not a list of resolved dead "
            f"letters ({error}); delete that topic, and check for letters that are listed again"
        ) from None
    return stored if stored.topic_id == topic_id else _Stored(topic_id, [])


async def read_records(
    admin: ShareGroupAdmin, partition: TopicPartition, offset: int, end_offset: int
) -> AsyncGenerator[Record]:
    """Yield the committed records in a range of offsets, up to the end of the log."""
    while offset < end_offset:
        bytes_max = min(PIECE_BYTES_MAX, (end_offset - offset) * _RECORD_BYTES_GUESS)
        pieces = await read_pieces(admin, {partition: offset}, committed=True, bytes_max=bytes_max)
        piece = pieces[partition]
        for batch in piece.batches:
            header = batch.header
            if not header.is_control and header.base_offset < end_offset:
                for record in iterate_records(batch):
                    if offset <= record.offset < end_offset:
                        yield record
        if piece.next_offset <= offset:
            return
        offset = piece.next_offset
