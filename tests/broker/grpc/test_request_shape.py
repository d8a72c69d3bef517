"""A large request is counted as protobuf would parse it, and rejected at its first limit."""

import pytest
from google.protobuf.message import Message
from hypothesis import given
from hypothesis import strategies as st

from ottla.broker.grpc.request_shape import LIST_ITEMS_MAX, _Walk, parsed_bytes, shape_of
from ottla.common.grpc.fields import field_start
from ottla.model.errors import InvalidRecordError, InvalidRequestError, MessageTooLargeError
from ottla.model.limits import MIB
from ottla.model.memory_budget import GRPC_ITEM_BYTES, MemoryBudget
from ottla.v1.cluster_pb2 import PlanRebalancingRequest
from ottla.v1.log_pb2 import ProduceRequest
from ottla.v1.pubsub_pb2 import PublishRequest
from tests.integration.access.grpc_rows import METHODS

BUDGET = MemoryBudget(16 * MIB)
PUBLISH, PRODUCE = shape_of("/ottla.v1.PubSub/Publish"), shape_of("/ottla.v1.Log/Produce")

HEADERS = st.lists(st.fixed_dictionaries({"key": st.text(), "value": st.binary()}), max_size=3)
RECORDS = st.fixed_dictionaries(
    {"value": st.binary(max_size=300), "timestamp_ms": st.integers(-1, 2**62), "headers": HEADERS}
)
PARTITIONS = st.fixed_dictionaries({"topic": st.text(), "records": st.lists(RECORDS, max_size=4)})


def items_of(message: Message) -> int:
    lists = [value for field, value in message.ListFields() if field.is_repeated]
    return sum(1 + items_of(item) for each in lists for item in each)


@pytest.mark.extended
@given(st.lists(PARTITIONS, max_size=4), st.integers(0, 200))
def test_items_are_those_that_protobuf_parses(partitions, repeats):
    long_lists = {"records": [{"headers": [{"key": "k" * n} for n in range(repeats)]}] * repeats}
    request = ProduceRequest(partitions=[*partitions, long_lists], acks=-1)
    walk = _Walk(request.SerializeToString(), MemoryBudget(512 * MIB), 1_000_000)

    assert walk.run(PRODUCE) == items_of(request) * GRPC_ITEM_BYTES


def test_every_method_has_a_shape():
    for method in METHODS.values():
        if method.containing_service.name not in {"Controller", "Quorum"}:
            shape = shape_of(f"/{method.containing_service.full_name}/{method.name}")
            lists = {field.number for field in method.input_type.fields if field.is_repeated}
            assert lists == {number for number, field in shape.items() if field.items_max}


@pytest.mark.parametrize(
    ("message", "error", "reason"),
    [
        (PublishRequest(records=[{}] * 10_001), InvalidRequestError, "10000 records"),
        (PublishRequest(records=[{"headers": [{}] * 1_001}]), InvalidRecordError, "1000 headers"),
        (PublishRequest(records=[{"headers": [{}] * 900}] * 40), MessageTooLargeError, "items"),
    ],
    ids=["records", "headers", "items"],
)
async def test_request_above_a_limit_is_rejected(message, error, reason):
    with pytest.raises(error, match=reason):
        await parsed_bytes(message.SerializeToString(), PUBLISH, BUDGET)


async def test_packed_numbers_count_as_items():
    message = PlanRebalancingRequest(draining=[1] * (LIST_ITEMS_MAX + 1)).SerializeToString()
    with pytest.raises(InvalidRequestError, match="draining"):
        await parsed_bytes(message, shape_of("/ottla.v1.Cluster/PlanRebalancing"), BUDGET)


@pytest.mark.parametrize("message", [field_start(1, 9) + b"short", b"\x08" + b"\xff" * 20, b"\x0a"])
async def test_malformed_request_is_rejected(message):
    with pytest.raises(InvalidRequestError, match="not valid protobuf"):
        await parsed_bytes(message, PUBLISH, BUDGET)
