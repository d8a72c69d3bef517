"""A worker that asks for decoded records gets exactly the acquired ones, or they are reported."""

import pytest

from ottla.broker.grpc.share_records import CONSUME_RESPONSE_BYTES_MAX, record_responses
from ottla.cluster.api.share import PartitionAcquired
from ottla.common.record.batch import HEADER_BYTES, split_batches, with_header
from ottla.common.record.compression import Codec
from ottla.model.ids import TopicPartition
from ottla.model.limits import DECODED_RECORD_BYTES_MAX
from ottla.model.replacing import replace
from ottla.model.share_delivery import AcquiredRange
from tests.support.batches import batch


def at(offset, records, *, content=None):
    (whole,) = split_batches(records)
    header = replace(whole.header, base_offset=offset)
    return bytes(with_header(header, content or whole.view[HEADER_BYTES:]).view)


def sent(records, *ranges):
    """Return the offsets and delivery counts per response, and the undeliverable ranges."""
    acquired = [AcquiredRange(*each) for each in ranges]
    failed, responses = [], []
    result = PartitionAcquired(TopicPartition("jobs", 0), records, acquired)
    for response in record_responses([result], failed):
        (part,) = response.partitions
        counts = {
            offset: each.delivery_count
            for each in part.acquired
            for offset in range(each.first_offset, each.end_offset)
        }
        assert [each.offset for each in part.records] == list(counts)
        responses.append(counts)
    return responses, [(each.first_offset, each.end_offset) for each in failed]


def test_records_of_a_batch_that_were_not_acquired_are_omitted():
    records = batch(*[b"job"] * 6)

    assert sent(records, (1, 2, 1), (2, 3, 2), (4, 5, 2)) == ([{1: 1, 2: 2, 4: 2}], [])


def test_records_that_exceed_one_response_continue_in_the_next():
    large = bytes(CONSUME_RESPONSE_BYTES_MAX // 2 + 1)

    assert sent(batch(large, large, b"small"), (0, 3, 1)) == ([{0: 1}, {1: 1, 2: 1}], [])


@pytest.mark.slow
def test_record_that_is_too_large_to_decode_is_reported_and_its_neighbours_are_sent():
    records = batch(b"a", bytes(DECODED_RECORD_BYTES_MAX), b"c")

    assert sent(records, (0, 3, 1)) == ([{0: 1, 2: 1}], [(1, 2)])


def test_acquired_records_of_a_corrupt_batch_are_reported_and_the_next_batch_is_sent():
    corrupt = at(0, batch(b"a", b"b", b"c", codec=Codec.GZIP), content=b"not gzip")

    assert sent(corrupt + at(3, batch(b"d")), (1, 4, 1)) == ([{3: 1}], [(1, 3)])
