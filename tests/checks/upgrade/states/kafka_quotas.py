"""Quotas, which only Kafka's protocol sets and describes; imported by the programs beside this."""

import io
import socket
import struct
from typing import Any

from kio.index import load_response_from_request
from kio.schema.alter_client_quotas.v1 import request as alter
from kio.schema.describe_client_quotas.v1 import request as describe
from kio.serial import entity_reader, entity_writer


def set_quotas(kafka: str) -> None:
    """Give quotas to a user, to clients by default, and to a client of a user."""
    entities = [
        [("user", "alice")],
        [("client-id", None)],
        [("user", "bob"), ("client-id", "importer")],
    ]
    request = alter.AlterClientQuotasRequest(
        entries=[
            alter.EntryData(
                entity=[alter.EntityData(entity_type=t, entity_name=n) for t, n in entity],
                ops=[alter.OpData(key="producer_byte_rate", value=1e9 + number, remove=False)],
            )
            for number, entity in enumerate(entities)
        ],
        validate_only=False,
    )
    response = _ask(kafka, request)
    assert [entry.error_code for entry in response.entries] == [0, 0, 0], response


def quotas(kafka: str) -> list[Any]:
    """Return all quotas, in one order."""
    request = describe.DescribeClientQuotasRequest(components=[], strict=False)
    response = _ask(kafka, request)
    assert response.error_code == 0, response
    return sorted(
        (
            [
                sorted([part.entity_type, part.entity_name or ""] for part in entry.entity),
                sorted([value.key, value.value] for value in entry.values),
            ]
            for entry in response.entries or ()
        ),
        key=str,
    )


def _ask(kafka: str, request: Any) -> Any:
    header = request.__header_schema__(
        request_api_key=request.__api_key__,
        request_api_version=request.__version__,
        correlation_id=1,
        client_id="state",
    )
    sent = io.BytesIO()
    for part in (header, request):
        entity_writer(type(part))(sent, part)
    host, _, port = kafka.partition(",")[0].rpartition(":")
    with socket.create_connection((host, int(port)), timeout=30) as connection:
        connection.sendall(struct.pack(">i", sent.tell()) + sent.getvalue())
        stream = connection.makefile("rb")
        (size,) = struct.unpack(">i", stream.read(4))
        frame = stream.read(size)
    response = load_response_from_request(request)
    _, header_size = entity_reader(response.__header_schema__)(frame, 0)
    return entity_reader(response)(frame, header_size)[0]
