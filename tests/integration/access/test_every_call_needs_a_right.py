"""The same as for Kafka's protocol: no gRPC call does anything for a client without any right.

The calls are made from the protocol files, so a new one that asks for no right fails here.
"""

from collections.abc import Iterator
from typing import Any

import grpc
import pytest
from google.protobuf.descriptor import FieldDescriptor, MethodDescriptor
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from ottla.v1 import (
    access_pb2,
    cluster_pb2,
    configs_pb2,
    groups_pb2,
    log_pb2,
    pubsub_pb2,
    topics_pb2,
    transactions_pb2,
)
from tests.integration.access.test_every_request_needs_a_right import (
    REFUSED,
    Private,
    a_batch,
    private,
)

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(120)]

__all__ = ["private"]

MODULES = (
    access_pb2,
    cluster_pb2,
    configs_pb2,
    groups_pb2,
    log_pb2,
    pubsub_pb2,
    topics_pb2,
    transactions_pb2,
)
DEPTH_MAX = 3

VALUES = {
    "resource_type": 2,
    "pattern_type": 3,
    "operation": 3,
    "permission": 3,
    "mechanism": 1,
    "type": 2,
    "kind": 4,
    "latest": True,
    "sequence": 1,
    "topic_id": b"t" * 16,
    "directory_id": b"d" * 16,
    "principal": "User:private",
}
"""What a field must have for its request to have a meaning."""

SHOWS_WHAT_IS_SEEN = {
    "ottla.v1.Cluster.DescribeCluster",
    "ottla.v1.Cluster.ListRecentChanges",
    "ottla.v1.Groups.ListGroups",
    "ottla.v1.Transactions.List",
}
"""Answered without what the client may not see; clients look for brokers, as in Kafka."""

METHODS: list[MethodDescriptor] = [
    method
    for module in MODULES
    for service in module.DESCRIPTOR.services_by_name.values()
    for method in service.methods
    if not method.client_streaming and method.full_name not in SHOWS_WHAT_IS_SEEN
]


def filled(kind: Any, depth: int = 0) -> dict[str, Any]:
    """Return the fields of a request about what is private: one element in each list."""
    values: dict[str, Any] = {}
    for field in kind.fields:
        value = VALUES.get(field.name)
        if field.name == "batches":
            value = a_batch()
        elif value is None and field.type == FieldDescriptor.TYPE_STRING:
            value = "private"
        elif field.message_type is not None and depth < DEPTH_MAX:
            value = GetMessageClass(field.message_type)(**filled(field.message_type, depth + 1))
        if value is not None and not _is_map(field):
            values[field.name] = [value] if field.is_repeated else value
    return values


def _is_map(field: FieldDescriptor) -> bool:
    return field.message_type is not None and field.message_type.GetOptions().map_entry


def codes(message: Message) -> Iterator[int]:
    for field, value in message.ListFields():
        if field.message_type is None:
            continue
        for each in value if field.is_repeated else [value]:
            if not isinstance(each, Message):
                continue
            if field.message_type.name == "Error":
                yield each.code
            yield from codes(each)


@pytest.mark.parametrize("method", METHODS, ids=lambda method: method.full_name)
def test_call_is_refused(private: Private, method: MethodDescriptor) -> None:
    request = GetMessageClass(method.input_type)(**filled(method.input_type))
    with grpc.insecure_channel(private.broker.grpc_address) as channel:
        make = channel.unary_stream if method.server_streaming else channel.unary_unary
        call = make(
            f"/{method.containing_service.full_name}/{method.name}",
            request_serializer=GetMessageClass(method.input_type).SerializeToString,
            response_deserializer=GetMessageClass(method.output_type).FromString,
        )
        status, found = outcome(call, request, streams=method.server_streaming)

    assert status is grpc.StatusCode.PERMISSION_DENIED or found & REFUSED, (status, found)


def test_calls_that_were_refused_changed_nothing(private: Private) -> None:
    assert private.after() == private.before


def outcome(call: Any, request: Message, *, streams: bool) -> tuple[grpc.StatusCode, set[int]]:
    """Return how a call ends, and the errors in its first answer."""
    try:
        answer = call(request, timeout=10)
        return grpc.StatusCode.OK, set(codes(next(answer) if streams else answer))
    except grpc.RpcError as error:
        return error.code(), set()
