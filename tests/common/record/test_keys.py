"""Keys, ends and timestamps of records are found without making an object of each record."""

from random import Random

import pytest

from ottla.common.record.batch import RecordBatch
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.keys import latest_timestamp_delta, read_pairs, record_ends, scan_keys
from ottla.common.record.records import iterate_records, record_bytes
from ottla.model.errors import InvalidRecordError
from tests.support.seeds import seeds


def random_batch(random: Random) -> RecordBatch:
    builder = BatchBuilder()
    for _ in range(random.randrange(1, 200)):
        builder.append(
            key=random.choice((None, random.randbytes(random.randrange(33)))),
            value=random.choice((None, random.randbytes(random.choice((0, 50, 70, 9_000))))),
            timestamp_ms=1_000_000 + random.choice((0, 63, 64, 8_192, 10**9, -1, -900_000)),
        )
    return RecordBatch.at(builder.build())


@pytest.mark.parametrize("seed", seeds(5, quick=2))
def test_shortcuts_find_what_decoding_finds(seed: int) -> None:
    random = Random(seed)
    for _ in range(20):
        batch = random_batch(random)
        records, decoded = record_bytes(batch), list(iterate_records(batch))
        header = batch.header

        scan = scan_keys(records, header.record_count, last_offset_delta=header.last_offset_delta)

        assert scan.keys == [record.key for record in decoded]
        assert scan.tombstones == [n for n, one in enumerate(decoded) if one.value is None]
        assert record_ends(records, header.record_count) == scan.ends
        pairs = [(record.key, record.value) for record in decoded]
        assert list(read_pairs(records, header.record_count)) == pairs
        latest = latest_timestamp_delta(records, (0, *scan.ends[:-1]))
        assert header.base_timestamp + latest == max(record.timestamp_ms for record in decoded)


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(5, quick=2))
def test_pairs_of_records_that_are_alike_are_what_decoding_finds(seed: int) -> None:
    random = Random(seed)
    for _ in range(100):
        key_bytes, value_bytes = random.choice((0, 1, 14, 63, 64, 70)), random.choice((0, 42, 64))
        is_odd, alphabet = random.choice((0.0, 0.01)), random.choice((b"\x00", bytes(range(256))))
        builder = BatchBuilder()
        for number in range(random.randrange(1, 150)):
            builder.append(
                key=bytes(random.choices(alphabet, k=key_bytes)),
                value=bytes(random.choices(alphabet, k=value_bytes + (random.random() < is_odd))),
                timestamp_ms=1_000_000 + number * random.choice((0, 1, 90)),
                headers=[("header", b"")] if random.random() < is_odd else [],
            )
        batch = RecordBatch.at(builder.build())

        pairs = read_pairs(record_bytes(batch), batch.header.record_count)

        assert list(pairs) == [(record.key, record.value) for record in iterate_records(batch)]


@pytest.mark.parametrize("records", [b"\x04\x00", b"\x80", b"\x01\x01", b"\x00"])
def test_bytes_that_are_not_so_many_records_are_refused(records: bytes) -> None:
    with pytest.raises(InvalidRecordError):
        record_ends(records, 3)
    with pytest.raises(InvalidRecordError):
        read_pairs(records, 3)
