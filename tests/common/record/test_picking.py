"""Single records are found in a batch without decoding the others."""

from itertools import pairwise

import pytest

from ottla.common.record.batch import RecordBatch
from ottla.common.record.keys import record_ends
from ottla.common.record.reader import iterate_records, picking_records
from ottla.common.record.records import record_bytes
from ottla.common.record.rewriting import with_records
from ottla.common.runtime.scheduler import in_slices
from ottla.model.errors import InvalidRecordError
from tests.support.batches import batch

WHOLE = RecordBatch.at(batch(b"0", bytes(200), None, b"3", key=b"k", headers=[("h", b"v")]))
PAYLOAD = record_bytes(WHOLE)
RECORDS = list(iterate_records(WHOLE))
ENDS = record_ends(WHOLE.header, PAYLOAD)


async def test_skipped_records_are_not_decoded():
    garbled = PAYLOAD[: ENDS[0] - 3] + b"\xff" * 3 + PAYLOAD[ENDS[0] : ENDS[2]]  # its header
    picked = await in_slices(picking_records(WHOLE.header, [1, 2], garbled))
    assert picked == {1: RECORDS[1], 2: RECORDS[2]}


async def test_a_record_that_compaction_removed_is_omitted():
    sparse = with_records(WHOLE, PAYLOAD, list(pairwise(ENDS[1:])), horizon_ms=None)
    picked = await in_slices(picking_records(sparse.header, [1, 3], record_bytes(sparse)))
    assert picked == {3: RECORDS[3]}


async def test_a_batch_with_too_few_records_is_invalid():
    with pytest.raises(InvalidRecordError, match=r"claims 4 records; .* it is incomplete"):
        await in_slices(picking_records(WHOLE.header, [3], PAYLOAD[: ENDS[1]]))


def test_a_long_search_pauses():
    large = RecordBatch.at(batch(*[b""] * 1_100))
    assert len(list(picking_records(large.header, [1_099], record_bytes(large)))) == 2
