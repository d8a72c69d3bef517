"""No library logs a client's password or token, in any encoding, even at the level DEBUG."""

import base64
import logging

import hpack
import pytest
from hpack.huffman import HuffmanEncoder
from hpack.huffman_constants import REQUEST_CODES, REQUEST_CODES_LENGTH

SECRET = "correct-horse-battery"


def spellings(header):
    """Return the header as text, and as it is in the logged bytes of a compressed header block."""
    compressed = HuffmanEncoder(REQUEST_CODES, REQUEST_CODES_LENGTH).encode(header.encode())
    return [SECRET.encode(), header.encode(), compressed]


def logged_bytes(caplog):
    arguments = (each for record in caplog.records for each in record.args or ())
    return caplog.text.encode() + b"".join(each for each in arguments if isinstance(each, bytes))


@pytest.mark.parametrize(
    ("options", "header"),
    [
        ({"token": SECRET}, f"Bearer {SECRET}"),
        (
            {"username": "ann", "password": SECRET},
            f"Basic {base64.b64encode(f'ann:{SECRET}'.encode()).decode()}",
        ),
    ],
)
async def test_credentials_are_not_logged(transport, caplog, options, header):
    caplog.set_level(logging.DEBUG)
    async with transport.grpc_server() as port, transport.client(port, **options) as client:
        await client.connections.authorize()
        assert await client.call() == b"x"

    assert [each for each in spellings(header) if each in logged_bytes(caplog)] == []


def test_other_users_of_hpack_keep_their_log(caplog):
    import ottla.client.sockets.http2  # noqa: F401, PLC0415 -- it installs the filter

    caplog.set_level(logging.DEBUG)
    hpack.Encoder().encode([("colour", "blue")])

    assert "blue" in caplog.text
