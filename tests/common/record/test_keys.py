"""Keys, ends and timestamps of records are found without making an object of each record."""

from itertools import pairwise
from random import Random

import pytest

from ottla.common.record.batch import RecordBatch
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.editing import timestamp_deltas
from ottla.common.record.keys import read_pairs, record_ends, scan_keys
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import record_bytes
from ottla.model.errors import InvalidRecordError
from tests.support.batches import batch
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
def test_scans_find_what_decoding_finds(seed: int) -> None:
    random = Random(seed)
    for _ in range(20):
        batch = random_batch(random)
        records, decoded = record_bytes(batch), list(iterate_records(batch))
        header = batch.header

        scan = scan_keys(header, records)

        assert scan.keys == [record.key for record in decoded]
        assert scan.tombstones == [n for n, one in enumerate(decoded) if one.value is None]
        assert record_ends(header, records) == scan.ends
        pairs = [(record.key, record.value) for record in decoded]
        assert read_pairs(header, records) == pairs
        latest = max(timestamp_deltas(records, list(pairwise((0, *scan.ends)))))
        assert header.base_timestamp + latest == max(record.timestamp_ms for record in decoded)


@pytest.mark.parametrize("records", [b"\x04\x00", b"\x80", b"\x01\x01", b"\x00"])
def test_bytes_that_are_not_so_many_records_are_refused(records: bytes) -> None:
    header = RecordBatch.at(batch(b"", b"", b"")).header

    with pytest.raises(InvalidRecordError):
        record_ends(header, records)
    with pytest.raises(InvalidRecordError):
        read_pairs(header, records)
