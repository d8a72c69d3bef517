"""Converts between API messages and the service layer's values. It contains no rules."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, cast

from ottla.broker.grpc import structured
from ottla.broker.grpc.structured import ANSWER_BYTES_MAX
from ottla.cluster.api.services import (
    FetchFailed,
    PartitionAppended,
    PartitionFetched,
    PartitionToAppend,
    PartitionToFetch,
    WritingTransaction,
)
from ottla.common.config.brokers.values import TEXT_CHARACTERS_MAX
from ottla.common.grpc.errors import to_message
from ottla.common.grpc.fields import field_start
from ottla.common.record.batch import RecordBatch, split_batches
from ottla.common.runtime.decoding import Pause
from ottla.common.runtime.files import Buffer
from ottla.common.runtime.sharing import encoded_once
from ottla.model.errors import (
    InvalidRecordError,
    InvalidRequestError,
    OttlaError,
    RefusedBatchError,
    Result,
)
from ottla.model.ids import NO_OFFSET, NO_TIMESTAMP_MS, LeaderEpoch, Offset, TopicPartition
from ottla.model.limits import BATCHES_PER_REQUEST_MAX
from ottla.v1 import log_pb2, types_pb2

_PARTITION_OVERHEAD_BYTES: Final = 96
"""The fields of one partition in a fetch response, apart from its topic, records and error."""

_ERROR_BYTES: Final = 160
"""What a fetch reserves for each partition's error, apart from the topic name that it repeats."""

# --- Produce ------------------------------------------------------------------------


def to_append(
    records: log_pb2.PartitionRecords,
    batches: bytes,
    *,
    wall_ms: int,
    transaction: WritingTransaction | None = None,
    batches_max: int = BATCHES_PER_REQUEST_MAX,
) -> PartitionToAppend:
    """Take one partition of a produce request; ``batches`` is its field, read once.

    Reading a bytes field copies it, so a caller that needs its size as well has read it already.
    Raises :exc:`InvalidRequestError` if it has more than ``batches_max``.
    """
    topic_partition = TopicPartition(records.topic, records.partition)
    try:
        if not records.records:
            sent = split_batches(batches, count_max=batches_max)
            return PartitionToAppend(topic_partition, sent, None, transaction)
        if batches:
            raise InvalidRecordError(
                f"{topic_partition}: specify either batches or records, not both"
            )
        if transaction is not None:
            raise InvalidRecordError(
                f"{topic_partition}: transactional records need a producer id and sequence "
                "numbers, which only batches carry; send batches"
            )
        built = RecordBatch.at(structured.build(records, wall_ms=wall_ms))
        return PartitionToAppend(topic_partition, (built,))
    except InvalidRequestError:
        raise
    except OttlaError as error:
        return PartitionToAppend(topic_partition, (), error.with_traceback(None))


def add_appended(
    response: log_pb2.ProduceResponse,
    topic_partition: TopicPartition,
    result: Result[PartitionAppended],
) -> None:
    """Add the result of one partition; in place, because a separate message would be copied."""
    added = response.partitions.add()
    added.topic, added.partition = topic_partition
    if not isinstance(result, OttlaError):
        added.base_offset = result.base_offset
        added.end_offset = result.end_offset
        added.log_append_time_ms = result.log_append_time_ms
        added.log_start_offset = result.log_start_offset
        return
    added.error.CopyFrom(to_message(result))
    added.base_offset = added.end_offset = added.log_start_offset = NO_OFFSET
    added.log_append_time_ms = NO_TIMESTAMP_MS
    if isinstance(result, RefusedBatchError):
        for index, reason in result.records.items():
            added.refused_records.add(index=index, reason=reason)


# --- Fetch --------------------------------------------------------------------------


def to_fetch(
    request: log_pb2.FetchRequest | log_pb2.FetchStreamRequest, *, is_structured: bool = False
) -> list[PartitionToFetch]:
    """Take the partitions of a fetch request, whose response has records or else batches."""
    read_committed = request.read_committed if request.HasField("read_committed") else is_structured
    # A stream keeps the rack with each partition. No broker has a longer one, so it matches none.
    rack = request.rack[: TEXT_CHARACTERS_MAX + 1]
    return [
        PartitionToFetch(
            TopicPartition(requested.topic, requested.partition),
            Offset(requested.offset),
            requested.max_bytes,
            LeaderEpoch(requested.current_leader_epoch)
            if requested.HasField("current_leader_epoch")
            else None,
            requested.from_follower,
            rack,
            read_committed=read_committed,
            without_aborted=True,
        )
        for requested in request.partitions
    ]


def record_bytes_max(topics: Iterable[str]) -> int:
    """Return how many bytes of records fit a default channel, given each partition's topic."""
    others = sum(2 * len(topic) + _PARTITION_OVERHEAD_BYTES + _ERROR_BYTES for topic in topics)
    return max(1, ANSWER_BYTES_MAX - others)


def within_default_limit(
    results: Iterable[PartitionFetched | FetchFailed],
) -> list[list[PartitionFetched | FetchFailed]]:
    """Divide one round of a stream of batches into responses that fit a default channel."""
    responses: list[list[PartitionFetched | FetchFailed]] = [[]]
    size_bytes = 0
    for result in results:
        added_bytes = _overhead_bytes(result)
        if isinstance(result, PartitionFetched):
            added_bytes += len(result.records)
        if size_bytes and size_bytes + added_bytes > ANSWER_BYTES_MAX:
            responses.append([])
            size_bytes = 0
        responses[-1].append(result)
        size_bytes += added_bytes
    return responses


def _overhead_bytes(result: PartitionFetched | FetchFailed) -> int:
    error_bytes = len(str(result.error)) if isinstance(result, FetchFailed) else 0
    return _PARTITION_OVERHEAD_BYTES + len(result.topic_partition.topic) + error_bytes


def fetched(results: Iterable[PartitionFetched | FetchFailed]) -> bytes:
    """Return a serialized ``FetchResponse`` with batches.

    The batches are copied once; protobuf would hold three copies of them at the same time.
    """
    parts: list[Buffer] = []
    for result in results:
        if isinstance(result, FetchFailed):
            response = log_pb2.FetchResponse()
            _add_failed(response, result.topic_partition, result.error)
            parts.append(response.SerializeToString())
        else:
            parts += encoded_once(result.encodings, "grpc", _before_batches, result), result.records
    return b"".join(parts)


def _before_batches(result: PartitionFetched) -> bytes:
    response = log_pb2.FetchResponse()
    partition = _add(response, result)
    partition.next_offset = result.next_offset
    fields = partition.SerializeToString()
    fields += field_start(partition.BATCHES_FIELD_NUMBER, len(result.records))
    return field_start(response.PARTITIONS_FIELD_NUMBER, len(fields) + len(result.records)) + fields


def fetched_records(
    results: Sequence[PartitionFetched | FetchFailed], *, max_bytes: int = ANSWER_BYTES_MAX
) -> Iterator[log_pb2.FetchResponse | Pause]:
    """Yield the one response with records; what does not fit is left to the next request."""
    response = log_pb2.FetchResponse()
    limit_bytes = record_bytes_max(result.topic_partition.topic for result in results)
    room_bytes = limit_bytes = min(max_bytes or limit_bytes, limit_bytes)
    for result in results:
        if isinstance(result, FetchFailed):
            _add_failed(response, result.topic_partition, result.error)
        elif room_bytes <= 0:
            _add(response, result).next_offset = result.offset
        else:
            parts = structured.parts_of(result, max_bytes=room_bytes)
            while isinstance(part := next(parts), Pause):
                yield part
            if room_bytes < min(part.size_bytes, limit_bytes):  # Only the first may be larger.
                _add(response, result).next_offset = result.offset
                continue
            _add_part(response, result, part)
            room_bytes -= part.size_bytes
    yield response


def streamed_records(
    results: Iterable[PartitionFetched | FetchFailed], failed: list[TopicPartition]
) -> Iterator[log_pb2.FetchResponse | Pause]:
    """Yield the messages for one round of a stream; compressed batches may fill many.

    Partitions that fail on the way are added to ``failed``; they have to leave the stream.
    """
    response = log_pb2.FetchResponse()
    size_bytes = 0
    for result in results:
        parts = (None,) if isinstance(result, FetchFailed) else structured.parts_of(result)
        for part in parts:
            if isinstance(part, Pause):
                yield part
                continue
            added_bytes = _overhead_bytes(result) + (0 if part is None else part.size_bytes)
            if size_bytes and size_bytes + added_bytes > ANSWER_BYTES_MAX:
                yield response
                response = log_pb2.FetchResponse()
                size_bytes = 0
            size_bytes += added_bytes
            if isinstance(result, FetchFailed):
                _add_failed(response, result.topic_partition, result.error)
                continue
            assert part is not None
            _add_part(response, result, part)
            if part.error is not None:
                if part.records:
                    _add_failed(response, result.topic_partition, part.error)
                failed.append(result.topic_partition)
    yield response


def _add(response: log_pb2.FetchResponse, result: PartitionFetched) -> log_pb2.PartitionFetched:
    topic, partition = result.topic_partition
    answer = response.partitions.add(
        topic=topic,
        partition=partition,
        high_watermark=result.high_watermark,
        last_stable_offset=result.last_stable_offset,
        log_start_offset=result.log_start_offset,
        timestamp_type=cast("types_pb2.TimestampType", int(result.timestamp_type)),
    )
    if result.preferred_read_replica is not None:
        answer.preferred_read_replica = result.preferred_read_replica
    return answer


def _add_part(
    response: log_pb2.FetchResponse, result: PartitionFetched, part: structured.StructuredPart
) -> None:
    """Add records; or, if the first of them cannot be sent, why."""
    if part.error is not None and not part.records:
        _add_failed(response, result.topic_partition, part.error)
        return
    answer = _add(response, result)
    answer.next_offset = part.next_offset
    answer.MergeFrom(part.message)


def _add_failed(
    response: log_pb2.FetchResponse, topic_partition: TopicPartition, error: OttlaError
) -> None:
    topic, partition = topic_partition
    response.partitions.add(
        topic=topic,
        partition=partition,
        error=to_message(error),
        high_watermark=NO_OFFSET,
        last_stable_offset=NO_OFFSET,
        log_start_offset=NO_OFFSET,
        next_offset=NO_OFFSET,
    )
