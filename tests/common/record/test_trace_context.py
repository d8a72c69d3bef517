"""The first sampled trace of a batch is found in its bytes, with a bound on the work."""

import pytest

from ottla.common.record.batch import RecordBatch
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.compression import Codec
from ottla.common.record.trace_context import TraceSearch


def parent(number: int, flags: int = 1) -> bytes:
    return b"00-%032x-%016x-%02x" % (number, number + 100, flags)


def batches(*parents: bytes | None, codec: Codec = Codec.NONE) -> list[RecordBatch]:
    builder = BatchBuilder(codec=codec)
    for each in parents:
        builder.append(key=None, value=bytes(500), headers=[("traceparent", each)], timestamp_ms=1)
    return [RecordBatch.at(builder.build())]


@pytest.mark.parametrize("codec", Codec)
def test_first_sampled_record_names_the_trace(codec):
    sent = batches(parent(1, flags=2), parent(2, flags=3), parent(3), codec=codec)

    assert TraceSearch().first_sampled(sent) == (2, 102)


@pytest.mark.parametrize("header", [None, b"", parent(0), parent(1)[:-1], b"\xff" * 55])
def test_invalid_header_names_none(header):
    assert TraceSearch().first_sampled(batches(header)) is None


def test_bound_holds_for_all_batches_of_a_request_together():
    search, sent = TraceSearch(1000), batches(parent(1), codec=Codec.ZSTD)

    assert [search.first_sampled(sent), search.first_sampled(sent)] == [(1, 101), None]
