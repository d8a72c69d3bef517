"""Decodes a batch into a consumer's records, before any deserializer."""

from collections.abc import Iterator

from ottla.client.consumer.record import ConsumerRecord
from ottla.common.record.batch import RecordBatch
from ottla.common.record.reader import new_tuple, reader_of


def raw_records(
    batch: RecordBatch, topic: str, partition: int, begin: int
) -> Iterator[ConsumerRecord]:
    """Yield the records from offset ``begin`` on. The iteration raises as ``iterate_records``."""
    reader, timestamp_type = reader_of(batch), batch.header.timestamp_type
    while reader.read():
        offset, key, value, headers = (
            reader.offset(),
            reader.key(),
            reader.value(),
            reader.headers(),
        )
        if offset >= begin:
            parts = (
                topic,
                partition,
                offset,
                reader.timestamp_ms(),
                timestamp_type,
                key,
                value,
                headers,
            )
            yield new_tuple(ConsumerRecord, parts)
