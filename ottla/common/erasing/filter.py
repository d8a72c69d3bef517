"""Removes the records of erasures (:mod:`ottla.model.erasures`) from batches.

Segments, the archive, restores and readers all use this one filter. A batch keeps its offsets,
epoch and producer fields even if no record is left, so retries and transactions work as before.
Transaction markers are never erased.

An erased record is replaced by a tombstone where an older value of its key would otherwise become
current: in ``__scheduled_records``, and in a compacted topic unless all records of a key up to some
offset are erased.

Only a record that may match is decoded. Keys are ruled out by their hints, and once the
filter has met all selected keys, a search for their bytes replaces the scan of keys.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import accumulate, pairwise
from typing import Final

from ottla.common.erasing.digests import digest_of
from ottla.common.erasing.guessed_origins import guess_origins
from ottla.common.erasing.job_errors import HasJobs, batch_without_errors
from ottla.common.erasing.origins import Decode, Origin, fingerprints_of, origins_in
from ottla.common.erasing.rules import Rule, rules_of
from ottla.common.erasing.selectors import SelectorIndex
from ottla.common.record.batch import BatchHeader, RecordBatch, iterate_batches
from ottla.common.record.compression import Buffer
from ottla.common.record.editing import with_value
from ottla.common.record.keys import hint_of, record_ends, records_with_hints
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record, record_bytes
from ottla.common.record.rewriting import with_records, without_records
from ottla.common.record.scheduled_records import Payload, payload_of
from ottla.model import dead_letters
from ottla.model.erasures import Erasure, ReachKind
from ottla.model.errors import CorruptMessageError, InvalidRecordError
from ottla.model.ids import TopicId
from ottla.model.replacing import replace

_SEARCHED_KEYS_MAX: Final = 8
"""For more keys, one scan is quicker than a search for each."""
_UNREADABLE: Final = (CorruptMessageError, InvalidRecordError)


class Eraser:
    """Applies erasures to the batches of one partition, in any order."""

    def __init__(
        self,
        erasures: Iterable[Erasure],
        topic_id: TopicId,
        partition: int,
        decode: Decode,
        *,
        takes_due: bool = False,
        has_jobs: HasJobs | None = None,
    ) -> None:
        """Erasures of other partitions are ignored. Only those of a field call ``decode``.

        With ``takes_due``, a range erases all scheduled records for its topics that were due when
        it was requested, because any of them may have been delivered into it. Without
        ``has_jobs``, all errors of jobs are removed.
        """
        self._decode, self._has_jobs = decode, has_jobs
        self._rules = list(rules_of(erasures, topic_id, partition, takes_due=takes_due))
        self.end_offset: Final = max((rule.reach.end_offset for rule in self._rules), default=0)
        """No record from this offset on is erased."""
        self._sources = {rule.selector.topic.name for rule in self._rules}
        self._by_kind = {
            kind: SelectorIndex((it.selector, it) for it in self._rules if it.topic.kind is kind)
            for kind in {rule.topic.kind for rule in self._rules}
        }
        key_rules = [rule for rule in self._rules if rule.compares_keys]
        others = [rule for rule in self._rules if not rule.compares_keys]
        self._ranges = [rule for rule in others if not rule.selector.digests]
        self._alike: defaultdict[object, list[Rule]] = defaultdict(list)
        """The other rules, newest first, grouped by what they look for in a batch."""
        for rule in reversed(others):
            self._alike[rule.looks_for].append(rule)
        self._by_hint = self._by_kind[ReachKind.NAMED].by_key_hint if key_rules else {}
        self._unmet = {digest for rule in key_rules for digest in rule.selector.digests}
        self._searches = len(self._unmet) <= _SEARCHED_KEYS_MAX
        self._met: set[bytes] = set()

    def __bool__(self) -> bool:
        """Whether any erasure applies to the partition."""
        return bool(self._rules)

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
        if not self._covers(header):
            return batch
        if ReachKind.JOB_ERRORS in self._by_kind:
            return batch_without_errors(batch, self._has_jobs)
        if any(rule.takes_all(header) and rule.covers(header) for rule in self._ranges):
            return without_records(batch)
        erased = self._erased(batch)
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
        erased = self._erased(batch) if self._covers(batch.header) else {}
        return [record for record, _ in erased.values()]

    def _covers(self, header: BatchHeader) -> bool:
        if header.is_control or not header.record_count or header.base_offset >= self.end_offset:
            return False
        return any(rule.covers(header) for rule in reversed(self._rules))

    def _erased(self, batch: RecordBatch) -> dict[int, tuple[Record, bool]]:
        """Return the erased records by their numbers, and whether each leaves a tombstone."""
        erased: dict[int, tuple[Record, bool]] = {}
        candidates = None
        with suppress(*_UNREADABLE):
            candidates = self._candidates(batch)
        with suppress(*_UNREADABLE):
            for number, record in (
                enumerate(iterate_records(batch)) if candidates is None else candidates
            ):
                if tombstones := list(self._tombstones(batch.header, record)):
                    self._meet(record.key)
                    is_tombstone = record.value is None and not record.headers
                    if not (is_tombstone and all(tombstones)):
                        erased[number] = record, record.key is not None and all(tombstones)
        return erased

    def _tombstones(self, header: BatchHeader, record: Record) -> Iterator[bool]:
        """Yield for each rule that matches a record whether it leaves a tombstone."""
        for kind, index in self._by_kind.items():
            for origin in self._origins(kind, record, index.paths):
                for rule in index.candidates(origin):
                    if rule.covers(header) and rule.matches(record, origin):
                        yield rule.leaves_tombstone(origin)

    def _origins(self, kind: ReachKind, record: Record, paths: set[str]) -> list[Origin]:
        """Return the records of named topics whose content a record has."""
        if kind is ReachKind.DERIVED:
            return origins_in(record.headers) or guess_origins(
                self._rules[0].topic.name, self._sources, record.key, record.value, record.headers
            )
        content: Record | Payload | None = record
        stated: list[Origin] = []
        if kind is ReachKind.SCHEDULED:
            if (content := payload_of(record.value)) is None:
                return []
            topic = (record.key or b"").partition(b"/")[0].decode(errors="replace")
            origin = Origin(topic=topic, topic_id=content.topic_id, key=content.key)
        elif kind is ReachKind.DEAD_LETTERS:
            origin, stated = _dead_letter_origin(record), origins_in(record.headers)
        else:
            origin = Origin(topic="", key=record.key)
        if paths and content is not None:
            key = self._decode(content.key, content.headers, "key")
            value = self._decode(content.value, content.headers, "value")
            origin = replace(
                origin,
                key_fingerprints=fingerprints_of(key, paths),
                value_fingerprints=fingerprints_of(value, paths),
            )
        return [origin, *stated]

    def _candidates(self, batch: RecordBatch) -> list[tuple[int, Record]] | None:
        """Return the records that may match, with their numbers; ``None`` if any may."""
        header, records = batch.header, record_bytes(batch)
        for rules in self._alike.values():
            is_covered = any(rule.covers(header) for rule in rules)
            if is_covered and rules[0].may_select(header, records):
                return None
        if not (self._unmet or any(key in records for key in self._met)):
            return []
        hinted = records_with_hints(header, records, self._by_hint)
        return [
            (number, record) for number, record in hinted if self._is_selected(record.key or b"")
        ]

    def _is_selected(self, key: bytes) -> bool:
        return any(rule.selector.has(key) for rule in self._by_hint[hint_of(key)])

    def _meet(self, key: bytes | None) -> None:
        if key is not None and self._searches and self._unmet:
            salts = {rule.selector.erasure.salt for rule in self._by_hint.get(hint_of(key), ())}
            if digests := self._unmet & {digest_of(key, salt) for salt in salts}:
                self._unmet -= digests
                self._met.add(key)


def _dead_letter_origin(record: Record) -> Origin:
    headers = dict(record.headers)
    topic_id = None
    with suppress(ValueError):
        topic_id = bytes.fromhex((headers.get(dead_letters.TOPIC_ID) or b"").decode()) or None
    return Origin(
        topic=(headers.get(dead_letters.TOPIC) or b"").decode(errors="replace"),
        topic_id=topic_id,
        partition=_number(headers.get(dead_letters.PARTITION)),
        offset=_number(headers.get(dead_letters.OFFSET)),
        timestamp_ms=_number(headers.get(dead_letters.TIMESTAMP)),
        key=record.key,
    )


def _number(text: bytes | None) -> int | None:
    try:
        return int(text or b"")
    except ValueError:
        return None


def _without(batch: RecordBatch, erased: dict[int, tuple[Record, bool]]) -> RecordBatch:
    records = record_bytes(batch)
    kept: list[bytes] = []
    start = 0
    for number, end in enumerate(record_ends(batch.header, records)):
        if number not in erased:
            kept.append(records[start:end])
        elif erased[number][1]:
            kept.append(with_value(records, start, None))
        start = end
    if not kept:
        return without_records(batch)
    bounds = pairwise(accumulate(map(len, kept), initial=0))
    return with_records(batch, b"".join(kept), list(bounds), horizon_ms=None)
