"""Removes the records of erasures (:mod:`ottla.model.erasures`) from batches.

Segments, the archive, restores and readers all use this one filter. A batch keeps its offsets,
epoch and producer fields even if no record is left, so retries and transactions work as before.
Transaction markers are never erased.

An erased record is replaced by a tombstone where an older value of its key would otherwise become
current: in ``__scheduled_records``, and in a compacted topic unless all records of a key up to some
offset are erased.

A key's *digest* is two bytes of its CRC-32, followed by a salted hash. The two bytes rule out
nearly all other keys cheaply, however many erasures there are. Only a batch that may have a match
is decoded. Once the filter has met all keys, a search for their bytes replaces the scan of keys.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from hashlib import blake2b
from itertools import accumulate, pairwise, repeat
from operator import and_
from typing import Final, NamedTuple
from zlib import crc32

from msgspec import Struct

from ottla.model import dead_letters
from ottla.model.erasures import DIGEST_BYTES, Erasure, PartitionReach, ReachKind, TopicReach
from ottla.model.errors import CorruptMessageError, InvalidRecordError
from ottla.model.ids import TopicId
from ottla.record.batch import BatchHeader, RecordBatch, iterate_batches
from ottla.record.compression import Buffer
from ottla.record.keys import record_ends, scan_keys, stand_in, timestamp_deltas
from ottla.record.records import Record, iterate_records, record_bytes
from ottla.record.rewriting import with_records, without_records
from ottla.record.scheduled_records import due_ms_of, payload_of
from ottla.record.varint import encode, read_varint, read_varlong

_HINT_BYTES: Final = 2
_HINT_MASK: Final = 0xFFFF
_SEARCHED_KEYS_MAX: Final = 8
"""For more keys, one scan is quicker than a search for each."""
_NO_VALUE_OR_HEADERS: Final = b"\x01\x00"
_UNREADABLE: Final = (CorruptMessageError, InvalidRecordError)


def key_digests(keys: Iterable[bytes], salt: bytes) -> bytes:
    """Return what an erasure stores of its keys."""
    return b"".join(sorted({_digest(key, salt) for key in keys}))


def _digest(key: bytes, salt: bytes) -> bytes:
    hint = (crc32(stand_in(key)) & _HINT_MASK).to_bytes(_HINT_BYTES)
    return hint + blake2b(key, digest_size=DIGEST_BYTES - _HINT_BYTES, key=salt).digest()


class _Rule(NamedTuple):
    """One erasure in one partition."""

    erasure: Erasure
    topic: TopicReach
    reach: PartitionReach
    digests: frozenset[bytes]
    takes_due: bool

    @property
    def leaves_tombstones(self) -> bool:
        if self.topic.kind is ReachKind.NAMED:
            takes_older_values = self.digests and not (
                self.erasure.has_times or self.reach.start_offset
            )
            return self.topic.is_compacted and not takes_older_values
        return self.topic.kind is ReachKind.SCHEDULED

    def may_match(self, start_offset: int, end_offset: int, max_timestamp_ms: int) -> bool:
        """No lowest timestamp is known, so later records cannot be ruled out."""
        is_named = self.topic.kind is ReachKind.NAMED
        return (
            start_offset < self.reach.end_offset
            and self.reach.start_offset < end_offset
            and not (is_named and 0 <= max_timestamp_ms < (self.erasure.from_ms or 0))
        )

    def takes_all(self, header: BatchHeader) -> bool:
        return (
            self.topic.kind is ReachKind.NAMED
            and not (self.digests or self.erasure.has_times or self.leaves_tombstones)
            and self.reach.start_offset <= header.base_offset
            and header.next_offset <= self.reach.end_offset
        )

    def may_have_time(self, header: BatchHeader, records: bytes) -> bool:
        """Whether a record may be earlier than the end of the range."""
        until_ms = self.erasure.until_ms
        if until_ms is None or header.max_timestamp < until_ms:
            return True
        starts = (0, *record_ends(records, header.record_count)[:-1])
        return header.base_timestamp + min(timestamp_deltas(records, starts)) < until_ms

    def matches(self, record: Record) -> bool:
        if not self.reach.start_offset <= record.offset < self.reach.end_offset:
            return False
        if self.leaves_tombstones and record.value is None and not record.headers:
            return False
        match self.topic.kind:
            case ReachKind.NAMED:
                return self._has_time(record.timestamp_ms) and self._has_key(record.key)
            case ReachKind.DEAD_LETTERS:
                return self._matches_dead_letter(record)
            case ReachKind.SCHEDULED:
                return self._matches_scheduled(record)

    def _has_key(self, key: bytes | None) -> bool:
        if not self.digests:
            return True
        return key is not None and _digest(key, self.erasure.salt) in self.digests

    def _has_time(self, timestamp_ms: int | None) -> bool:
        if timestamp_ms is None:
            return not self.erasure.has_times
        from_ms, until_ms = self.erasure.from_ms, self.erasure.until_ms
        return (from_ms is None or from_ms <= timestamp_ms) and (
            until_ms is None or timestamp_ms < until_ms
        )

    def _matches_dead_letter(self, record: Record) -> bool:
        headers = dict(record.headers)
        name = headers.get(dead_letters.TOPIC)
        source = next(
            (each for each in self.erasure.named_topics if each.name.encode() == name), None
        )
        partition, offset, timestamp_ms = (
            _number(headers.get(each))
            for each in (dead_letters.PARTITION, dead_letters.OFFSET, dead_letters.TIMESTAMP)
        )
        reach = None if source is None or partition is None else source.of(partition)
        return (
            reach is not None
            and offset is not None
            and reach.start_offset <= offset < reach.end_offset
            and self._has_time(timestamp_ms)
            and self._has_key(record.key)
        )

    def _matches_scheduled(self, record: Record) -> bool:
        """A scheduled record has no offset or timestamp yet, so a range cannot select it."""
        is_selectable = self.digests or (self.takes_due and self._was_due(record))
        payload = payload_of(record.value) if is_selectable else None
        return (
            payload is not None
            and any(each.topic_id.bytes == payload.topic_id for each in self.erasure.named_topics)
            and self._has_key(payload.key)
        )

    def _was_due(self, record: Record) -> bool:
        due_ms = due_ms_of(record.value)
        return due_ms is not None and due_ms <= self.erasure.requested_at_ms


class Eraser:
    """Applies erasures to the batches of one partition, in any order."""

    def __init__(
        self,
        erasures: Iterable[Erasure],
        topic_id: TopicId,
        partition: int,
        *,
        takes_due: bool = False,
    ) -> None:
        """Erasures of other partitions are ignored.

        With ``takes_due``, a range erases all scheduled records for its topics that were due when
        it was requested, because any of them may have been delivered into it.
        """
        self._rules = [
            _Rule(erasure, topic, reach, _split(erasure.key_digests), takes_due)
            for erasure in erasures
            for topic, reach in erasure.reaches(topic_id, partition)
        ]
        self._unmet = {digest for rule in self._rules for digest in rule.digests}
        self._hints = frozenset(int.from_bytes(each[:_HINT_BYTES]) for each in self._unmet)
        self._searches = len(self._unmet) <= _SEARCHED_KEYS_MAX
        self._met: set[bytes] = set()

    def __bool__(self) -> bool:
        """Whether any erasure applies to the partition."""
        return bool(self._rules)

    @property
    def end_offset(self) -> int:
        """No record from this offset on is erased."""
        return max((rule.reach.end_offset for rule in self._rules), default=0)

    def may_match(self, start_offset: int, end_offset: int, *, max_timestamp_ms: int = -1) -> bool:
        """Whether a segment or chunk with these offsets, and no later timestamp, must be read."""
        return any(
            rule.may_match(start_offset, end_offset, max_timestamp_ms) for rule in self._rules
        )

    def apply(self, batch: RecordBatch) -> RecordBatch:
        """Return what stays of a batch: the same object if nothing is erased from it.

        A batch that its producer sent malformed loses all records if a readable one matches.
        """
        header = batch.header
        rules = self._rules_for(header)
        if not rules:
            return batch
        if any(rule.takes_all(header) for rule in rules):
            return without_records(batch)
        erased = self._erased(batch, rules)
        if not erased:
            return batch
        try:
            return _without(batch, erased)
        except _UNREADABLE:
            return without_records(batch)

    def apply_to_all(self, batches: Buffer) -> Buffer:
        """Return what stays of whole batches: the same object if nothing is erased from them."""
        pairs = [(batch, self.apply(batch)) for batch in iterate_batches(batches)]
        if all(kept is batch for batch, kept in pairs):
            return batches
        return b"".join(kept.view for _, kept in pairs)

    def matching(self, batch: RecordBatch) -> list[Record]:
        """Return the records that :meth:`apply` erases."""
        rules = self._rules_for(batch.header)
        return [record for record, _ in self._erased(batch, rules).values()] if rules else []

    def _rules_for(self, header: BatchHeader) -> list[_Rule]:
        if header.is_control or not header.record_count:
            return []
        return [
            rule
            for rule in self._rules
            if header.partition_leader_epoch <= rule.reach.leader_epoch
            and rule.may_match(header.base_offset, header.next_offset, header.max_timestamp)
        ]

    def _erased(self, batch: RecordBatch, rules: Sequence[_Rule]) -> dict[int, tuple[Record, bool]]:
        """Return the erased records by their numbers, and whether each leaves a tombstone."""
        erased: dict[int, tuple[Record, bool]] = {}
        with suppress(*_UNREADABLE):
            rules = self._narrowed(batch, rules)
        if not rules:
            return erased
        with suppress(*_UNREADABLE):
            for number, record in enumerate(iterate_records(batch)):
                has_hint = self._has_hint(record.key)
                matched = [
                    rule
                    for rule in rules
                    if (has_hint or not rule.digests or rule.topic.kind is ReachKind.SCHEDULED)
                    and rule.matches(record)
                ]
                if matched:
                    has_key = record.key is not None
                    erased[number] = record, has_key and all(r.leaves_tombstones for r in matched)
                    self._meet(record.key)
        return erased

    def _narrowed(self, batch: RecordBatch, rules: Sequence[_Rule]) -> list[_Rule]:
        """Return the rules that may match, without decoding the records."""
        header, records = batch.header, record_bytes(batch)
        has_keys = any(rule.digests for rule in rules) and self._may_have_keys(header, records)
        return [
            rule
            for rule in rules
            if rule.topic.kind is ReachKind.SCHEDULED
            or (
                has_keys
                if rule.digests
                else rule.topic.kind is not ReachKind.NAMED or rule.may_have_time(header, records)
            )
        ]

    def _may_have_keys(self, header: BatchHeader, records: bytes) -> bool:
        if not self._unmet:
            return any(key in records for key in self._met)
        scan = scan_keys(records, header.record_count, last_offset_delta=header.last_offset_delta)
        keys = [key for key in scan.keys if key is not None]
        return not self._hints.isdisjoint(map(and_, map(crc32, keys), repeat(_HINT_MASK)))

    def _has_hint(self, key: bytes | None) -> bool:
        return key is not None and crc32(stand_in(key)) & _HINT_MASK in self._hints

    def _meet(self, key: bytes | None) -> None:
        if key is not None and self._searches and self._unmet:
            digests = self._unmet & {_digest(key, rule.erasure.salt) for rule in self._rules}
            if digests:
                self._unmet -= digests
                self._met.add(key)


class PartitionErasures(Struct, frozen=True):
    """Some of the erasures that reach a partition, in a form that a child process can be sent."""

    erasures: tuple[Erasure, ...]
    topic_id: TopicId
    partition: int

    def __bool__(self) -> bool:
        """Whether there are any."""
        return bool(self.erasures)

    def eraser(self) -> Eraser:
        """Return their filter."""
        return Eraser(self.erasures, self.topic_id, self.partition)


def _split(digests: bytes) -> frozenset[bytes]:
    return frozenset(digests[at : at + DIGEST_BYTES] for at in range(0, len(digests), DIGEST_BYTES))


def _number(text: bytes | None) -> int | None:
    try:
        return int(text or b"")
    except ValueError:
        return None


def _without(batch: RecordBatch, erased: dict[int, tuple[Record, bool]]) -> RecordBatch:
    records = record_bytes(batch)
    kept: list[bytes] = []
    start = 0
    for number, end in enumerate(record_ends(records, batch.header.record_count)):
        if number not in erased:
            kept.append(records[start:end])
        elif erased[number][1]:
            kept.append(_tombstone(records, start))
        start = end
    if not kept:
        return without_records(batch)
    bounds = pairwise(accumulate(map(len, kept), initial=0))
    return with_records(batch, b"".join(kept), list(bounds), horizon_ms=None)


def _tombstone(records: bytes, start: int) -> bytes:
    """Return the record at ``start``, which has a key, without its value and headers."""
    _, body = read_varint(records, start)
    _, position = read_varlong(records, body + 1)  # timestamp delta
    _, position = read_varint(records, position)  # offset delta
    key_bytes, position = read_varint(records, position)
    content = records[body : position + key_bytes] + _NO_VALUE_OR_HEADERS
    return encode(len(content)) + content
