"""What one erasure does in one partition, for one of its named topics."""

from collections.abc import Iterable, Iterator
from itertools import pairwise
from typing import NamedTuple

from ottla.common.erasing.origins import HEADER_PREFIX, Origin
from ottla.common.erasing.selectors import Selector
from ottla.common.record.batch import BatchHeader
from ottla.common.record.editing import timestamp_deltas
from ottla.common.record.keys import record_ends
from ottla.common.record.records import Record
from ottla.common.record.scheduled_records import due_ms_of
from ottla.model.derived_topics import has_internal_keys
from ottla.model.erasures import Erasure, PartitionReach, ReachKind, TopicReach
from ottla.model.ids import TopicId


class Rule(NamedTuple):
    """``topic`` and ``reach`` are those of the partition, which may only have derived records."""

    selector: Selector
    topic: TopicReach
    reach: PartitionReach
    takes_due: bool

    @property
    def compares_keys(self) -> bool:
        """Whether only a record whose own key is selected can match."""
        is_named = self.topic.kind is ReachKind.NAMED
        return is_named and bool(self.selector.digests) and not self.selector.field

    def may_match(self, start_offset: int, end_offset: int, max_timestamp_ms: int) -> bool:
        """No lowest timestamp is known, so later records cannot be ruled out."""
        is_named = self.topic.kind is ReachKind.NAMED
        return (
            start_offset < self.reach.end_offset
            and self.reach.start_offset < end_offset
            and not (is_named and 0 <= max_timestamp_ms < (self.selector.erasure.from_ms or 0))
        )

    def covers(self, header: BatchHeader) -> bool:
        """Return whether a batch is within the reach, at least in part."""
        return header.partition_leader_epoch <= self.reach.leader_epoch and self.may_match(
            header.base_offset, header.next_offset, header.max_timestamp
        )

    def takes_all(self, header: BatchHeader) -> bool:
        """Return whether nothing stays of a batch that it covers."""
        selector = self.selector
        return (
            self.topic.kind is ReachKind.NAMED
            and not (selector.digests or selector.erasure.has_times or self.topic.is_compacted)
            and self.reach.start_offset <= header.base_offset
            and header.next_offset <= self.reach.end_offset
        )

    @property
    def looks_for(self) -> object:
        """What is equal for two rules in a partition if :meth:`may_select` is the same for both."""
        if self.topic.kind is ReachKind.NAMED:
            return self.selector.erasure.until_ms
        return self.selector.topic.name, self.selector.topic.topic_id

    def may_select(self, header: BatchHeader, records: bytes) -> bool:
        """Return whether the records of a batch must be decoded, unless it compares keys."""
        if self.topic.kind is not ReachKind.NAMED:
            named = self.selector.topic
            may_guess = named.name in self.topic.name and HEADER_PREFIX.encode() not in records
            return may_guess or named.name.encode() in records or named.topic_id.bytes in records
        until_ms = self.selector.erasure.until_ms
        if until_ms is None or header.max_timestamp < until_ms:
            return True
        parts = list(pairwise((0, *record_ends(header, records))))
        return header.base_timestamp + min(timestamp_deltas(records, parts)) < until_ms

    def matches(self, record: Record, origin: Origin) -> bool:
        """Return whether it erases a record of a batch that it covers, because of this origin."""
        selector = self.selector
        if not self.reach.start_offset <= record.offset < self.reach.end_offset:
            return False
        match self.topic.kind:
            case ReachKind.NAMED:
                return selector.has_time(record.timestamp_ms) and selector.has_content(origin)
            case ReachKind.SCHEDULED:
                return self._matches_scheduled(record, origin)
            case _:
                return selector.selects(origin, is_earlier=not selector.erasure.parent_id)

    def leaves_tombstone(self, origin: Origin) -> bool:
        """Return whether an older value of the record's key might otherwise become current."""
        match self.topic.kind:
            case ReachKind.NAMED:
                is_range = self.selector.erasure.has_times or self.reach.start_offset
                takes_older_values = not is_range and self.selector.has_key_of(origin)
                return self.topic.is_compacted and not takes_older_values
            case ReachKind.DERIVED:
                # An application's key may name the person, and its older values do no harm.
                return self.topic.is_compacted and not has_internal_keys(self.topic.name)
            case kind:
                return kind is ReachKind.SCHEDULED

    def _matches_scheduled(self, record: Record, origin: Origin) -> bool:
        """A scheduled record has no offset or timestamp yet, so a range cannot select it."""
        selector, due_ms = self.selector, due_ms_of(record.value)
        was_due = due_ms is not None and due_ms <= selector.erasure.requested_at_ms
        is_for_topic = origin.topic_id == selector.topic.topic_id.bytes or (
            selector.erasure.covers_namesakes and origin.topic == selector.topic.name
        )
        is_selectable = bool(selector.digests) or (self.takes_due and was_due)
        return is_for_topic and is_selectable and selector.has_content(origin)


def rules_of(
    erasures: Iterable[Erasure], topic_id: TopicId, partition: int, *, takes_due: bool
) -> Iterator[Rule]:
    """Yield the rules of those erasures that reach a partition."""
    of_errors: dict[int, tuple[Erasure, TopicReach, PartitionReach]] = {}
    for erasure in erasures:
        for topic, reach in erasure.reaches(topic_id, partition):
            if topic.kind is ReachKind.JOB_ERRORS:
                # Each removes all errors before its end, so one per epoch is enough.
                known = of_errors.get(reach.leader_epoch)
                if known is None or known[2].end_offset < reach.end_offset:
                    of_errors[reach.leader_epoch] = erasure, topic, reach
                continue
            for named in [topic] if topic.kind is ReachKind.NAMED else erasure.named_topics:
                yield Rule(Selector(erasure, named), topic, reach, takes_due)
    for erasure, topic, reach in of_errors.values():
        yield from (
            Rule(Selector(erasure, it), topic, reach, takes_due) for it in erasure.named_topics
        )
