"""Converts acquired records to the responses of ``ShareGroups.Consume``."""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from ottla.broker.grpc.structured import message_bytes
from ottla.cluster.api.share import PartitionAcquired
from ottla.common.grpc.errors import to_message
from ottla.common.record.batch import split_batches
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.limits import DECODED_RECORD_BYTES_MAX, MIB
from ottla.v1 import share_groups_pb2 as pb

CONSUME_RESPONSE_BYTES_MAX: Final = 3 * MIB
"""Records in one response, unless its only batch or record is larger. With all other fields, it
fits the 4 MiB that gRPC's clients accept by default.
"""


class Undeliverable(NamedTuple):
    """Acquired records that cannot be sent as ``Record`` messages."""

    topic_partition: TopicPartition
    first_offset: int
    end_offset: int
    reason: str


def batch_responses(results: Sequence[PartitionAcquired]) -> Iterator[pb.ShareConsumeResponse]:
    """Yield one response with the batches."""
    response = pb.ShareConsumeResponse()
    for result in results:
        message = _add_partition(response, result)
        message.batches = bytes(result.records)
        for each in result.acquired:
            message.acquired.add(
                first_offset=each.first_offset,
                end_offset=each.end_offset,
                delivery_count=each.delivery_count,
            )
    yield response


def record_responses(
    results: Sequence[PartitionAcquired], failed: list[Undeliverable]
) -> Iterator[pb.ShareConsumeResponse]:
    """Yield exactly the acquired records, in as many responses as their decoded size needs."""
    response, size_bytes = pb.ShareConsumeResponse(), 0
    for result in results:
        if result.error is not None:
            _add_partition(response, result)
        message: pb.PartitionAcquired | None = None
        last = pb.AcquiredRange(end_offset=-1)
        for record, delivery_count, record_bytes in _sendable(result, failed):
            if size_bytes and size_bytes + record_bytes > CONSUME_RESPONSE_BYTES_MAX:
                yield response
                response, size_bytes, message = pb.ShareConsumeResponse(), 0, None
            offset = record.offset
            if message is None:
                message, last = _add_partition(response, result), pb.AcquiredRange(end_offset=-1)
            if last.end_offset != offset or last.delivery_count != delivery_count:
                last = message.acquired.add(first_offset=offset, delivery_count=delivery_count)
            last.end_offset = offset + 1
            added = message.records.add(
                key=record.key, value=record.value, timestamp_ms=record.timestamp_ms, offset=offset
            )
            for key, value in record.headers:
                added.headers.add(key=key, value=value)
            size_bytes += record_bytes
    if response.partitions:
        yield response


def _add_partition(
    response: pb.ShareConsumeResponse, result: PartitionAcquired
) -> pb.PartitionAcquired:
    topic, partition = result.topic_partition
    error = None if result.error is None else to_message(result.error)
    return response.partitions.add(topic=topic, partition=partition, error=error)


def _sendable(
    result: PartitionAcquired, failed: list[Undeliverable]
) -> Iterator[tuple[Record, int, int]]:
    """Yield each acquired record with its delivery count and size; add the others to ``failed``."""
    ranges, number = result.acquired, 0
    for batch in split_batches(result.records):
        next_offset = batch.header.base_offset
        try:
            for record in iterate_records(batch):
                offset, next_offset = record.offset, record.offset + 1
                while number < len(ranges) and ranges[number].end_offset <= offset:
                    number += 1
                if number == len(ranges):
                    return
                if offset < ranges[number].first_offset:
                    continue
                if (size_bytes := message_bytes(record)) <= DECODED_RECORD_BYTES_MAX:
                    yield record, ranges[number].delivery_count, size_bytes
                    continue
                reason = (
                    f"the record has {size_bytes} bytes, but decoded records are limited to "
                    f"{DECODED_RECORD_BYTES_MAX}; consume it as a batch"
                )
                failed.append(Undeliverable(result.topic_partition, offset, next_offset, reason))
        except OttlaError as error:
            for each in ranges[number:]:
                first = max(each.first_offset, next_offset)
                end = min(each.end_offset, batch.header.next_offset)
                if first < end:
                    failed.append(Undeliverable(result.topic_partition, first, end, str(error)))
