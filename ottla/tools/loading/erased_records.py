"""Keeps erased records from being loaded while the replicas still have them."""

import json
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from typing import Literal

from msgspec.structs import replace

from ottla.common.erasing.fields import plain_content
from ottla.common.erasing.origins import Origin, fingerprints_of
from ottla.common.erasing.selectors import Selector, SelectorIndex
from ottla.common.postgresql.exact_values import json_text
from ottla.model.ids import TopicPartition
from ottla.storage.uuid_text import uuid_to_text
from ottla.tools.loading.decoding import Decoder
from ottla.tools.loading.ledger import Entry
from ottla.tools.loading.messages import Record

type EpochEnd = Callable[[TopicPartition, int], int | None]
"""Returns the offset at which a leader epoch has ended, if it has."""


def covers_earlier_topic(selector: Selector, entry: Entry) -> bool:
    """An erasure also covers the earlier topics of its topic's name, but not the later ones."""
    erasure, is_other = selector.erasure, uuid_to_text(selector.topic.topic_id) != entry.topic_id
    return is_other and erasure.covers_namesakes and entry.created_ms <= erasure.requested_at_ms


class ErasedRecords:
    """The erasures of one topic's name."""

    def __init__(
        self, selectors: Iterable[Selector], decoder: Decoder, epoch_end: EpochEnd
    ) -> None:
        self._selectors = list(selectors)
        self._index = SelectorIndex((each, each) for each in self._selectors)
        self._decoder, self._epoch_end = decoder, epoch_end
        self._ends: defaultdict[int, int] = defaultdict(int)
        for reach in (reach for each in self._selectors for reach in each.topic.partitions):
            self._ends[reach.partition] = max(self._ends[reach.partition], reach.end_offset)

    def __bool__(self) -> bool:
        """Whether there are any."""
        return bool(self._selectors)

    def remaining(self, topic_id: str, records: Sequence[Record]) -> Sequence[Record]:
        """Return what the brokers leave of records: in a compacted topic, that is tombstones."""
        if not self._ends:
            return records
        left = []
        for record in records:
            is_new = record.offset >= self._ends[record.partition]
            if is_new or (selector := self._selecting(topic_id, record)) is None:
                left.append(record)
            elif selector.topic.is_compacted and record.key is not None:
                left.append(replace(record, value=None))
        return left

    def includes_letter(self, entry: Entry, record: Record) -> bool:
        """Return whether a dead letter is erased, even if its topic has been created again."""
        origin = self._origin(record)
        return self._selecting(entry.topic_id, record) is not None or any(
            covers_earlier_topic(each, entry) and each.has_time(record.timestamp_ms)
            for each in self._index.candidates(origin)
            if each.has_content(origin)
        )

    def _origin(self, record: Record) -> Origin:
        return Origin(
            topic=record.topic,
            partition=record.partition,
            offset=record.offset,
            timestamp_ms=record.timestamp_ms,
            key=record.key,
            key_fingerprints=self._fingerprints(record, "key"),
            value_fingerprints=self._fingerprints(record, "value"),
        )

    def _selecting(self, topic_id: str, record: Record) -> Selector | None:
        origin = self._origin(record)
        for each in self._index.candidates(origin):
            is_selected = each.selects(origin) and uuid_to_text(each.topic.topic_id) == topic_id
            if is_selected and not self._has_reused_offset(each, record):
                return each
        return None

    def _has_reused_offset(self, selector: Selector, record: Record) -> bool:
        """After a restore or an unclean election, later records can have the erasure's offsets."""
        reach = selector.topic.of(record.partition)
        assert reach is not None
        end = self._epoch_end(TopicPartition(record.topic, record.partition), reach.leader_epoch)
        return end is not None and record.offset >= end

    def _fingerprints(self, record: Record, part: Literal["key", "value"]) -> bytes:
        if not self._index.paths:
            return b""
        content = plain_content(getattr(record, part))
        with suppress(ValueError):
            if content is None:
                decoder = self._decoder
                content = decoder.key(record) if part == "key" else decoder.row(record).value
                content = json.loads(json_text(content))  # with floats, as the brokers have it
        return fingerprints_of(content, self._index.paths)
