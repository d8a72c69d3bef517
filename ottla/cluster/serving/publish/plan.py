"""Checks a request, encodes its records, and divides them into chunks for the forwarder.

The leader's checks are made here first, with the same functions. So an invalid record fails its
request before anything is appended, and does not fail a batch that other requests share.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final
from zlib import crc32

from ottla.cluster.api.publish import (
    PUBLISH_HEADERS_MAX,
    PUBLISH_RECORDS_MAX,
    Publication,
    Published,
    RecordToPublish,
)
from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.cluster.serving.forwarding.pending import BATCH_RECORDS_MAX, Chunk
from ottla.common.record.batch import HEADER_BYTES, RecordBatch
from ottla.common.record.builder import PREFIX_BYTES_MAX, BatchBuilder, EncodedRecord, encode_fields
from ottla.common.record.key_hash import Placement
from ottla.common.record.key_placement import key_rejection
from ottla.common.record.validation import RecordCheck, check_batch_size, checked_records
from ottla.common.runtime.clock import BrokerClock
from ottla.model.errors import InvalidRecordError, InvalidRequestError, RefusedBatchError
from ottla.model.ids import NO_BROKER, NO_OFFSET
from ottla.model.image import TopicImage
from ottla.model.limits import KIB, PRODUCE_TIMEOUT_MAX_MS
from ottla.model.publishers import NUMBER_MAX

PUBLISHER_NAME_BYTES_MAX: Final = 255

BATCH_BYTES_MAX: Final = 512 * KIB
"""The size of a shared batch, if the topic allows that much."""

INLINE_KEY_BYTES_MAX: Final = 4 * KIB
"""Longer keys are hashed on a thread; interpreted, this many bytes take half a millisecond."""

STICKY_MS: Final = 10
"""Unnumbered records without a key go to one partition for this long, so they share batches."""

_OVERESTIMATE_BYTES: Final = 16
"""By how much ``PREFIX_BYTES_MAX`` exceeds the prefix of an ordinary record."""


class Plan:
    """The chunks of one request."""

    def __init__(
        self,
        publication: Publication,
        topic: TopicImage,
        settings: PartitionSettings,
        clock: BrokerClock,
    ) -> None:
        self.topic: Final = topic
        self.target: TopicImage | None = None
        """The topic for which the records are scheduled, if they are."""
        self.settings: Final = settings
        self.wall_ms: Final[int] = clock.wall_ms()
        self._clock = clock
        self.chunks: Final[list[Chunk]] = []
        self.record_count = 0
        self.size_bytes = 0
        rules = settings.rules
        self._topic_bytes_max: int = (
            min(rules.max_message_bytes, rules.segment_bytes) - HEADER_BYTES
        )
        self._batch_bytes_max: int = min(BATCH_BYTES_MAX, self._topic_bytes_max)
        self._publication = publication
        self._partition: int | None = publication.partition
        self.partition_count: Final[int] = publication.partition_count or len(topic.partitions)
        self._keyless_partition: int | None = None
        """Chosen for the first record without a key."""
        self.placement: Placement | None = None
        """Chosen for the first record with a key."""
        self.unplaced: RecordToPublish | None = None
        """The record at which :meth:`add_some` has stopped, because its partition needs a wait."""
        self._has_key_index: bool = settings.has_key_index
        self._is_numbered = bool(publication.publisher)
        self._open: dict[int, Chunk] = {}
        self._unchecked: list[EncodedRecord] = []
        self._needs_check = bool(settings.is_compacted or settings.parts_with_schema)

    @property
    def quota_bytes(self) -> int:
        """About the size of the records in batches, which is what a producer's quota counts."""
        return HEADER_BYTES + self.size_bytes - self.record_count * _OVERESTIMATE_BYTES

    def add_some(self, records: Iterator[RecordToPublish], units: int) -> int:
        """Add records for about ``units`` of work, and return the units that are left."""
        for record in records:
            partition = self._partition_of(record.key)
            if partition is None:
                self.unplaced = record
                break
            units -= self.add(record, partition)
            if units <= 0:
                break
        return units

    def _partition_of(self, key: bytes | None) -> int | None:
        placement = self.placement
        if key is not None and placement is None:
            return None
        if self._partition is not None:
            return self._partition
        if key is not None and placement is not None:
            return (
                placement(key, self.partition_count) if len(key) <= INLINE_KEY_BYTES_MAX else None
            )
        if self._keyless_partition is None:
            self._keyless_partition = choose_keyless_partition(
                self._publication, self.topic, wall_ms=self.wall_ms
            )
        return self._keyless_partition

    def add(self, record: RecordToPublish, partition: int) -> int:
        """Add the next record, and return the units of work that it costs."""
        index, headers = self.record_count, record.headers
        if index == PUBLISH_RECORDS_MAX:
            raise InvalidRequestError(
                f"the request has more than {PUBLISH_RECORDS_MAX} records; send fewer at a time"
            )
        if len(headers) > PUBLISH_HEADERS_MAX:
            raise InvalidRecordError(
                f"record {index} has more than {PUBLISH_HEADERS_MAX} headers; send fewer"
            )
        if self._has_key_index:  # before any partition of the request is written
            count = len(self.topic.partitions)
            if rejection := key_rejection(record.key, partition, count):
                raise InvalidRecordError(f"record {index}: {rejection}")
        if (timestamp_ms := record.timestamp_ms) is None:
            timestamp_ms = self.wall_ms
        else:
            self._needs_check = True
        fields = encode_fields(record.key, record.value, headers)
        encoded, size_bytes = (fields, timestamp_ms), PREFIX_BYTES_MAX + len(fields)
        if size_bytes > self._topic_bytes_max:
            self._check_size(_filled([encoded]).size_bytes)
        chunk = self._open.get(partition)
        if chunk is None or not self._fits(chunk, size_bytes):
            piece = 0 if chunk is None else chunk.piece + 1
            chunk = Chunk(partition, batch_bytes_max=self._batch_bytes_max, piece=piece)
            self._open[partition] = chunk
            self.chunks.append(chunk)
        chunk.records.append(encoded)
        chunk.indexes.append(index)
        chunk.size_bytes += size_bytes
        self.size_bytes += size_bytes
        self.record_count = index + 1
        self._unchecked.append(encoded)
        return 1 + len(headers) + size_bytes // KIB

    def _fits(self, chunk: Chunk, record_bytes: int) -> bool:
        size_bytes: int = chunk.size_bytes + record_bytes
        if self._is_numbered:  # Its batches are not shared, so they may be as large as any.
            return size_bytes <= self._topic_bytes_max
        return size_bytes <= self._batch_bytes_max and len(chunk.records) < BATCH_RECORDS_MAX

    def published(self) -> Published:
        """Return the request's result, once all its chunks are committed."""
        if self.target is not None:
            return Published([], len(self.target.partitions))
        positions: list[tuple[int, int]] = [(-1, NO_OFFSET)] * self.record_count
        is_repeat = False
        for chunk in self.chunks:
            assert chunk.appended is not None
            is_repeat |= chunk.appended.is_repeat
            for offset, index in enumerate(chunk.indexes, chunk.appended.base_offset):
                positions[index] = chunk.partition, offset
        return Published(positions, len(self.topic.partitions), is_repeat)

    def check_records(self, schema_check: RecordCheck | None) -> None:
        """Check keys, timestamps and schema ids of the records added since the last success."""
        if self._unchecked and self._needs_check:
            self._check(self._unchecked, schema_check)
        self._unchecked = []

    def _check(self, records: Sequence[EncodedRecord], schema_check: RecordCheck | None) -> None:
        batch = RecordBatch.at(_filled(records).build())
        try:
            checked_records(
                batch,
                self.settings.rules,
                key_required=self.settings.is_compacted,
                times_ms=self._clock.possible_times_ms(),
                check=schema_check,
            )
        except RefusedBatchError as error:
            if not error.records:
                raise
            index, reason = min(error.records.items())
            index += self.record_count - len(records)
            _, _, allowed = str(error).partition(reason)
            raise type(error)(f"record {index}: {reason}{allowed}") from None

    def _check_size(self, batch_bytes: int) -> None:
        """Reject a batch that is too large, unless the leader will compress it first."""
        if self.settings.codec is None and batch_bytes > self._topic_bytes_max:
            check_batch_size(batch_bytes, self.settings.rules)


def check_fields(publication: Publication) -> None:
    """Raise :exc:`InvalidRequestError` if a field other than the records is out of range."""
    name, number = publication.publisher, publication.sequence
    if len(name.encode()) > PUBLISHER_NAME_BYTES_MAX:
        raise InvalidRequestError(
            f"publisher has {len(name.encode())} bytes; use at most {PUBLISHER_NAME_BYTES_MAX}"
        )
    if name and not 1 <= number <= NUMBER_MAX:
        raise InvalidRequestError(f"sequence is {number}; with a publisher, use 1 to {NUMBER_MAX}")
    if number and not name:
        raise InvalidRequestError("sequence is set without publisher; specify both or neither")
    if not 0 <= publication.timeout_ms <= PRODUCE_TIMEOUT_MAX_MS:
        raise InvalidRequestError(
            f"timeout_ms is {publication.timeout_ms}; use 0 (the default) to "
            f"{PRODUCE_TIMEOUT_MAX_MS}"
        )
    if min(publication.partition or 0, publication.partition_count) < 0:
        raise InvalidRequestError("partition or partition_count is negative; use 0 or more")


def choose_keyless_partition(publication: Publication, topic: TopicImage, *, wall_ms: int) -> int:
    """Choose the partition of the records without a key; for a repeat, the same one."""
    count = publication.partition_count or len(topic.partitions)
    if publication.publisher:
        return crc32(f"{publication.sequence}:{publication.publisher}".encode()) % count
    first = crc32(b"%d" % (wall_ms // STICKY_MS)) % count
    for step in range(count):
        if topic.partitions[(first + step) % count].leader != NO_BROKER:
            return (first + step) % count
    return first


def fill(builder: BatchBuilder, records: Iterable[RecordToPublish], wall_ms: int) -> None:
    """Append records; those without a timestamp get ``wall_ms``."""
    append = builder.append
    for record in records:
        timestamp_ms = record.timestamp_ms
        append(
            key=record.key,
            value=record.value,
            headers=record.headers,
            timestamp_ms=wall_ms if timestamp_ms is None else timestamp_ms,
        )


def _filled(records: Iterable[EncodedRecord]) -> BatchBuilder:
    """Return a batch without a producer, to be checked."""
    builder = BatchBuilder()
    builder.extend(records)
    return builder
