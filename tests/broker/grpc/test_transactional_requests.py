"""Requests say in which transaction they write, and whether they want what is certain only."""

import pytest

from ottla.broker.grpc import convert
from ottla.cluster.api.services import WritingTransaction
from ottla.model.errors import InvalidRecordError
from ottla.v1 import log_pb2, types_pb2
from tests.support.batches import batch

PAYMENTS = WritingTransaction("payments", adds_partitions=True)


def test_batches_are_written_in_the_transaction_of_their_request() -> None:
    requested = log_pb2.PartitionRecords(topic="web", batches=batch())

    part = convert.to_append(requested, requested.batches, wall_ms=0, transaction=PAYMENTS)

    assert part.transaction == PAYMENTS


def test_structured_records_cannot_be_part_of_a_transaction() -> None:
    requested = log_pb2.PartitionRecords(topic="web", records=[types_pb2.Record(value=b"v")])

    part = convert.to_append(requested, b"", wall_ms=0, transaction=PAYMENTS)

    assert isinstance(part.refusal, InvalidRecordError)


def test_reader_of_committed_records_is_spared_those_of_aborted_transactions() -> None:
    request = log_pb2.FetchRequest(
        partitions=[log_pb2.FetchPartition(topic="web")], read_committed=True
    )

    (requested,) = convert.to_fetch(request)

    assert requested.read_committed
    assert requested.without_aborted


@pytest.mark.parametrize(
    ("fields", "is_structured", "expected"),
    [({}, True, True), ({"read_committed": False}, True, False), ({}, False, False)],
)
def test_records_are_committed_ones_by_default_and_batches_are_the_stored_log(
    fields: dict[str, bool], *, is_structured: bool, expected: bool
) -> None:
    request = log_pb2.FetchRequest(partitions=[log_pb2.FetchPartition(topic="web")], **fields)

    (requested,) = convert.to_fetch(request, is_structured=is_structured)

    assert requested.read_committed is expected
