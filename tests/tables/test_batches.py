"""For any batches, the raw columns equal what ``iterate_records`` gives."""

import random

import pyarrow as pa
import pytest

from ottla.common.record.batch import RecordBatch, restamped, with_header, with_log_append_time
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.compression import Codec
from ottla.common.record.reader import iterate_records, read_headers
from ottla.common.record.rewriting import gap
from ottla.model.errors import CorruptMessageError, InvalidRecordError
from ottla.model.limits import MIB
from ottla.tables.batches import RAW_BYTES_MAX, raw_tables


def some_bytes(chance):
    size_bytes = chance.choice([None, 0, 1, 55, 63, 64, 200, 8_191, 8_192])
    return None if size_bytes is None else chance.randbytes(1) * size_bytes


def some_batch(chance, offset, codec):
    builder = BatchBuilder(codec)
    for _ in range(chance.choice([1, 1, 2, 70])):
        builder.try_append(
            key=some_bytes(chance),
            value=some_bytes(chance),
            headers=[("é", some_bytes(chance))] * chance.choice([0, 0, 2]),
            timestamp_ms=chance.choice([-1, 0, 1_800_000_000_000, chance.randrange(2**62)]),
        )
    batch = RecordBatch.at(builder.build(), 0)
    if chance.random() < 0.2:
        batch = with_log_append_time(batch, now_ms=5)
    return RecordBatch.at(b"".join(restamped(batch, base_offset=offset, leader_epoch=3)), 0)


def rows_of(content):
    return [
        (*row[:4], read_headers(row[4], 0)[0] if row[4] else ())
        for table in raw_tables(content)
        for row in zip(
            *(
                (each.cast(pa.int64()) if pa.types.is_timestamp(each.type) else each).to_pylist()
                for each in table.columns
            ),
            strict=True,
        )
    ]


@pytest.mark.parametrize("seed", range(10))
def test_columns_equal_the_records_of_generated_batches(seed):
    chance, batches, offset = random.Random(seed), [], 0
    for _ in range(12):
        is_gap = chance.random() < 0.1
        batches.append(
            gap(offset, offset + 3, leader_epoch=3)
            if is_gap
            else some_batch(chance, offset, chance.choice(list(Codec)))
        )
        offset = batches[-1].header.next_offset + chance.choice([0, 2**33])

    expected = [tuple(record) for batch in batches for record in iterate_records(batch)]

    assert rows_of(b"".join(batch.view for batch in batches)) == expected


@pytest.mark.extended
def test_damaged_records_are_rejected_or_read_like_the_consumer_does():
    chance, rejected = random.Random(1), 0
    for _ in range(600):
        builder = BatchBuilder()
        for number in range(3):
            builder.try_append(key=b"k", value=b"v" * 70 * (number == 1), timestamp_ms=number)
        batch = RecordBatch.at(builder.build(), 0)
        records = bytearray(batch.records)
        place = chance.choice([*range(15), *range(len(records) - 10, len(records))])
        records[place] = chance.choice([0, 1, 2, 3, 0x80, 0xFF, chance.randrange(256)])
        batch = with_header(batch.header, records)
        try:
            expected = list(map(tuple, iterate_records(batch)))
        except InvalidRecordError:
            rejected += 1
            with pytest.raises((InvalidRecordError, IndexError)):  # the latter: in the headers
                rows_of(bytes(batch.view))
        else:
            assert rows_of(bytes(batch.view)) == expected
    assert 100 < rejected < 550


def test_batch_with_a_wrong_checksum_is_rejected():
    content = bytearray(some_batch(random.Random(1), 0, Codec.NONE).view)
    content[-1] ^= 1

    with pytest.raises(CorruptMessageError):
        rows_of(bytes(content))


@pytest.mark.extended
def test_response_that_expands_much_is_divided():
    builder = BatchBuilder(Codec.ZSTD)
    builder.try_append(key=None, value=bytes(MIB), timestamp_ms=0)
    batch = RecordBatch.at(builder.build(), 0)
    content = b"".join(b"".join(restamped(batch, base_offset=n, leader_epoch=0)) for n in range(30))

    sizes = [(len(table), table.nbytes) for table in raw_tables(content)]

    assert sum(rows for rows, _ in sizes) == 30
    assert max(size_bytes for _, size_bytes in sizes) < RAW_BYTES_MAX + 2 * MIB
