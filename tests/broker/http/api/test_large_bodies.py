"""A body that its topic cannot take is rejected before it is read."""

import asyncio

import pytest

from ottla.client import NewTopic
from ottla.model.limits import MIB

pytestmark = pytest.mark.asyncio(loop_scope="module")

ANNOUNCED = f"Content-Length: {50 * MIB}"
CHUNKED = "Transfer-Encoding: chunked"
BYTES, LINES = "application/octet-stream", "application/x-ndjson"


async def status_of_unfinished(api, line, kind, framing, start=b""):
    reader, writer = await asyncio.open_connection("127.0.0.1", api.port)
    head = f"{line} HTTP/1.1\r\nHost: localhost\r\nContent-Type: {kind}\r\n{framing}\r\n\r\n"
    writer.write(head.encode() + start)
    try:
        return int((await reader.readline()).split()[1])
    finally:
        writer.transport.abort()


@pytest.mark.parametrize(
    ("line", "kind", "framing", "start"),
    [
        ("POST {}/records", BYTES, ANNOUNCED, b""),
        ("POST {}/records", BYTES, CHUNKED, b"3000000\r\n" + bytes(2 * MIB)),
        ("POST {}/records", LINES, ANNOUNCED, b"1\n" + b"2" * 2 * MIB),
        ("PUT {}/keys/a", BYTES, ANNOUNCED, b""),
    ],
    ids=["announced", "chunked", "line", "key"],
)
async def test_value_above_the_limit_of_its_topic(api, line, kind, framing, start):
    assert (
        await status_of_unfinished(api, line.format(await api.topic()), kind, framing, start) == 413
    )


async def test_batch_for_a_topic_that_cannot_exist(api):
    line = "POST /v1/topics/a%20b/batch"

    assert await status_of_unfinished(api, line, "application/json", ANNOUNCED) == 400


async def test_lines_may_exceed_the_limit_together(api):
    lines = (b'"%s"\n' % (b"x" * 500_000)) * 5

    reply = await api.request("POST", f"{await api.topic()}/records", lines, content_type=LINES)

    assert reply.status == 200


async def test_value_may_exceed_the_limit_if_its_topic_compresses_it(api):
    await api.admin.create_topics([NewTopic("packed", 1, configs={"compression.type": "zstd"})])

    reply = await api.request(
        "POST", "/v1/topics/packed/records", bytes(3 * MIB), content_type=BYTES
    )

    assert reply.status == 200
