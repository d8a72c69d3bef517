"""An API gets whole, bounded bodies from admitted clients, and never locks out the probes."""

import asyncio
import gzip
import random
from contextlib import AsyncExitStack, asynccontextmanager

import pytest

from ottla.broker.http.port.api import Api, Route
from ottla.broker.http.port.connection import HTTP_REQUEST_TIMEOUT_S
from ottla.broker.http.port.cross_site import CrossSiteGuard
from ottla.broker.http.port.server import HTTP_IDLE_CONNECTIONS_MIN, HTTP_REQUESTS_MAX, HttpServer
from ottla.cluster.api.gate import Gate
from ottla.common.metrics.registry import BrokerMetrics
from ottla.common.runtime.inflating import INFLATED_STEP_BYTES
from ottla.common.runtime.request_memory import RequestMemory
from ottla.model import errors
from tests.broker.http.port.clients import connected, request, until

BODY_BYTES_MAX = 2_000_000
REQUESTS_MAX = 3
APP = "https://app.example"


class Port:
    """A server with an API that echoes, and waits. It is also that API's login."""

    def __init__(self):
        self.memory = RequestMemory(300_000)
        self.refusal = None
        self.served = self.waiting = self.loaded = 0
        self.server = HttpServer(
            metrics=BrokerMetrics(version="1", node_id=0),
            health=lambda: None,
            readiness=lambda: None,
            synced=lambda: None,
            apis={b"/v1/": self._load},
            api_requests_max=REQUESTS_MAX,
        )

    def check_enabled(self):
        pass

    @asynccontextmanager
    async def admit(self, name, client, **credentials):
        if self.refusal is not None:
            raise self.refusal
        self.served += 1
        yield Gate()

    def _load(self):
        self.loaded += 1
        routes = [
            Route("POST", "/v1/echo/{name}", "Echo", self._echo),
            Route("GET", "/v1/wait", "Wait", self._wait, stays_open=True),
            Route("GET", "/v1/host", "Host", self._host),
        ]
        guard = CrossSiteGuard(hosts=["broker.example:8092"], allowed_origins={APP})
        return Api(routes, guard=guard, login=self, memory=self.memory)

    async def _echo(self, request, session, name):
        await request.respond(200, name.encode() + await request.read_body(BODY_BYTES_MAX))

    async def _host(self, request, session):
        await request.respond(200, request.headers["host"].encode())

    async def _wait(self, request, session):
        await request.read_body(0)
        self.waiting += 1
        await request.wait_disconnected()
        self.waiting -= 1


@pytest.fixture
async def port():
    port = Port()
    port.number = await port.server.start("127.0.0.1", 0)
    yield port
    await port.server.stop()


async def echo(port, body=b"", **headers):
    return await request(port.number, "POST", "/v1/echo/a", body, **headers)


def head(*lines):
    return "\r\n".join(("POST /v1/echo/a HTTP/1.1", "Host: localhost", *lines, "", "")).encode()


async def test_api_is_loaded_once_at_its_first_request(port):
    await request(port.number, "GET", "/metrics")
    assert port.loaded == 0
    await echo(port)
    await echo(port)
    assert port.loaded == 1


async def test_connection_serves_more_requests_after_an_error(port):
    async with connected(port.number) as client:
        replies = [
            await client.request("POST", path, b"x")
            for path in ("/v1/echo/a", "/v1/no", "/v1/echo/%2F")
        ]
    assert [reply.status for reply in replies] == [200, 404, 200]
    assert replies[2].body == b"/x"


async def test_body_in_many_small_chunks_arrives_whole(port):
    async with connected(port.number) as client:
        chunks = b"1\r\nx\r\n" * 200 + b"0\r\n\r\n"
        client.writer.write(head("Transfer-Encoding: chunked", "Connection: close") + chunks)
        assert (await client.reader.read()).endswith(b"\r\n\r\na" + b"x" * 200)


async def test_malformed_chunk_is_a_json_error(port):
    async with connected(port.number) as client:
        client.writer.write(head("Transfer-Encoding: chunked") + b"zz\r\n")
        response = await client.reader.read()
    assert response.startswith(b"HTTP/1.1 400")
    assert b'"code":"INVALID_REQUEST"' in response


@pytest.mark.parametrize("headers", [{}, {"transfer_encoding": "chunked"}])
async def test_client_that_sends_too_much_can_read_the_413(port, headers):
    assert (await echo(port, bytes(2 * BODY_BYTES_MAX), **headers)).status == 413
    assert port.memory.used_bytes == 0


@pytest.mark.parametrize(
    ("refusal", "status"), [(None, b"100"), (errors.AuthenticationError("no"), b"401")]
)
async def test_only_an_admitted_client_is_told_to_continue(port, refusal, status):
    port.refusal = refusal
    async with connected(port.number) as client:
        client.writer.write(head("Expect: 100-continue", "Content-Length: 2"))
        assert (await client.reader.readline()).split()[1] == status


async def test_large_body_waits_for_memory_and_a_small_one_does_not(port):
    async with connected(port.number) as waiting:
        async with connected(port.number) as holding:
            holding.writer.write(head("Content-Length: 500000") + bytes(200_000))
            await until(lambda: port.memory.used_bytes == 600_000)
            waiting.send("POST", "/v1/echo/a", bytes(200_000))
            await until(lambda: port.memory.is_awaited)
            assert (await echo(port, b"small")).status == 200
        assert len((await waiting.reply()).body) == 200_001
    await until(lambda: port.memory.used_bytes == 0)


@pytest.mark.parametrize("encoding", ["br", "deflate", "zstd", "gzip, gzip"])
async def test_body_in_an_unknown_encoding_is_rejected_and_not_stored_as_it_is(port, encoding):
    reply = await echo(port, gzip.compress(b"x"), content_encoding=encoding)
    assert (reply.status, reply.headers["accept-encoding"]) == (415, "gzip")


@pytest.mark.parametrize("framing", [{}, {"transfer_encoding": "chunked"}])
@pytest.mark.parametrize("encoding", ["gzip", "X-Gzip", "identity, gzip"])
async def test_all_members_of_a_gzip_body_are_decompressed(port, framing, encoding):
    members = [b"a", b"", bytes(2 * INFLATED_STEP_BYTES), random.Random(0).randbytes(200_000)]
    body = b"".join(map(gzip.compress, members))
    reply = await echo(port, body, content_encoding=encoding, **framing)
    assert reply.body == b"a" + b"".join(members)


async def test_damaged_gzip_body_is_rejected(port):
    whole = gzip.compress(b"some text")
    truncated = [whole[:end] for end in range(len(whole))]
    wrong_checksum = whole[:-8] + bytes(4) + whole[-4:]
    for body in (*truncated, wrong_checksum, whole + whole[:-1], whole + b"more", b"some text"):
        reply = await echo(port, body, content_encoding="gzip")
        assert (reply.status, "gzip" in reply.problem) == (400, True), body


@pytest.mark.parametrize(("extra_bytes", "status"), [(0, 200), (1, 413)])
async def test_limit_applies_to_the_decompressed_body(port, extra_bytes, status):
    body = gzip.compress(bytes(BODY_BYTES_MAX + extra_bytes))
    assert (await echo(port, body, content_encoding="gzip")).status == status


async def test_decompression_stops_at_the_limit(port):
    damaged_at_its_end = gzip.compress(bytes(BODY_BYTES_MAX + 2 * INFLATED_STEP_BYTES))[:-8]
    reply = await echo(port, damaged_at_its_end + bytes(8), content_encoding="gzip")
    assert (reply.status, port.memory.used_bytes) == (413, 0)


async def test_limit_also_applies_to_compressed_bytes_without_content(port):
    endless_name = b"\x1f\x8b\x08\x08" + b"x" * BODY_BYTES_MAX
    reply = await echo(port, endless_name, content_encoding="gzip", transfer_encoding="chunked")
    assert reply.status == 413


async def test_unfinished_gzip_body_holds_only_the_memory_of_its_compressed_bytes(port):
    async with connected(port.number) as client:
        start = gzip.compress(bytes(200_000))
        client.writer.write(head("Content-Encoding: gzip", "Content-Length: 9999") + start)
        await until(lambda: port.memory.used_bytes == 3 * len(start))


@pytest.mark.extended
async def test_stalled_upload_gives_way_to_one_that_waits_for_its_memory(port):
    async with connected(port.number) as client:
        client.writer.write(head("Content-Length: 200001") + bytes(200_000))
        await until(lambda: port.memory.used_bytes == 600_000)

        async with asyncio.timeout(HTTP_REQUEST_TIMEOUT_S - 5):
            assert (await echo(port, bytes(100_000))).status == 200
        assert (await client.reader.readline()).startswith(b"HTTP/1.1 408")


async def test_request_that_offers_an_upgrade_keeps_its_body_and_its_connection(port):
    async with connected(port.number) as client:
        for body in (b"first", b"second"):
            reply = await client.request(
                "POST", "/v1/echo/a", body, connection="Upgrade", upgrade="h2c"
            )
            assert reply.body == b"a" + body


@pytest.mark.parametrize(
    ("kind", "status", "retry_after"),
    [
        (errors.InvalidRequestError, 400, None),
        (errors.TopicAuthorizationError, 403, None),
        (errors.UnknownTopicOrPartitionError, 404, None),
        (errors.OutOfOrderSequenceError, 409, None),
        (errors.MessageTooLargeError, 413, None),
        (errors.ThrottlingQuotaExceededError, 429, "1"),
        (errors.NotEnoughReplicasError, 503, "1"),
        (errors.RequestTimedOutError, 504, "1"),
        (errors.TopicFullError, 507, None),
    ],
)
async def test_error_has_its_status_and_kafkas_name(port, kind, status, retry_after):
    port.refusal = kind("why")
    reply = await echo(port)
    assert (reply.status, reply.headers.get("retry-after")) == (status, retry_after)
    assert reply.json["error"] == {"code": kind.name, "message": "why", "retriable": kind.retriable}


async def test_bug_is_a_json_error_without_details(port):
    port.refusal = KeyError("secret")
    reply = await echo(port)
    assert reply.status == 500
    assert "secret" not in reply.problem


@pytest.mark.parametrize(
    ("refusal", "status"),
    [
        (errors.BrokerNotAvailableError("starting"), 200),
        (errors.TopicAuthorizationError("no"), 403),
    ],
)
async def test_event_source_is_kept_reconnecting_only_after_a_transient_error(
    port, refusal, status
):
    port.refusal = refusal
    reply = await request(port.number, "GET", "/v1/wait", last_event_id="7")
    assert reply.status == status
    assert refusal.name.encode() in reply.body


async def test_other_method_is_405_and_names_the_allowed_ones(port):
    reply = await request(port.number, "PUT", "/v1/wait")
    assert (reply.status, reply.headers["allow"]) == (405, "GET, OPTIONS")


async def test_head_has_the_headers_of_get_unless_it_would_take_records(port):
    async with connected(port.number) as client:
        got = await client.request("GET", "/v1/host")
        assert await client.request("HEAD", "/v1/host") == got._replace(body=b"")
        assert (await client.request("HEAD", "/v1/wait")).status == 405


@pytest.mark.parametrize(("name", "status"), [("broker.example", 200), ("other.example", 403)])
async def test_host_of_an_absolute_target_replaces_the_header(port, name, status):
    reply = await request(port.number, "GET", f"HTTP://{name}/v1/host?a=1", host="localhost")
    assert reply.status == status
    assert name.encode() in reply.body


async def test_known_host_may_have_a_final_dot(port):
    assert (await echo(port, host="broker.example.:8092")).status == 200


async def test_connection_closes_after_a_request_with_both_length_headers(port):
    async with connected(port.number) as client:
        both = head("Content-Length: 11", "Transfer-Encoding: chunked")
        client.writer.write(both + b"1\r\nx\r\n0\r\n\r\n" + head("Content-Length: 0"))
        assert (await client.reader.read()).count(b"HTTP/1.1 200") == 1


async def test_probes_are_served_while_the_port_is_full(port):
    async with AsyncExitStack() as stack:
        for _ in range(REQUESTS_MAX):
            (await stack.enter_async_context(connected(port.number))).send("GET", "/v1/wait")
        await until(lambda: port.waiting == REQUESTS_MAX)
        silent = [
            await stack.enter_async_context(connected(port.number))
            for _ in range(2 * HTTP_REQUESTS_MAX + HTTP_IDLE_CONNECTIONS_MIN + 20)
        ]

        for path in ("/healthz", "/readyz", "/metrics"):
            assert (await request(port.number, "GET", path)).status == 200
        rejected = await echo(port)
        assert (rejected.status, rejected.headers["retry-after"]) == (503, "1")
        assert await silent[0].reader.read() == b""
        assert port.waiting == REQUESTS_MAX
    await until(lambda: port.waiting == 0)
    assert (await echo(port)).status == 200


async def test_stop_ends_requests_that_wait(port):
    async with connected(port.number) as client:
        client.send("GET", "/v1/wait")
        await until(lambda: port.waiting)
        async with asyncio.timeout(10):
            await port.server.stop()
        assert await client.reader.read() == b""


@pytest.mark.parametrize(
    "headers",
    [
        {"origin": "https://other.example"},
        {"origin": "null"},
        {"origin": "http://localhost:3000"},
        {"origin": f"{APP}.other.example"},
        {"origin": APP.replace("https", "http")},
        {"referer": "https://other.example/page"},
        {"sec_fetch_site": "cross-site"},
        {"sec_fetch_site": "same-site"},
        {"host": "rebound.example"},
        {"host": "rebound.example", "origin": "http://rebound.example"},
    ],
    ids=str,
)
async def test_other_site_can_neither_write_nor_read_nor_preflight(port, headers):
    for method, path in (("POST", "/v1/echo/a"), ("GET", "/v1/wait"), ("OPTIONS", "/v1/echo/a")):
        reply = await request(port.number, method, path, content_type="text/plain", **headers)
        assert reply.status == 403
        assert "access-control-allow-origin" not in reply.headers
    assert port.served == 0


@pytest.mark.parametrize(
    "headers",
    [{"origin": "http://localhost"}, {"host": "Broker.example"}, {"host": "[::1]:8092"}],
    ids=str,
)
async def test_own_pages_and_known_names_are_served(port, headers):
    assert (await echo(port, **headers)).status == 200


async def test_allowed_origin_passes_the_preflight_without_a_login_and_can_read_errors(port):
    port.refusal = errors.AuthenticationError("no")
    preflight = await request(
        port.number,
        "OPTIONS",
        "/v1/echo/a",
        origin=APP,
        access_control_request_headers="authorization",
    )
    reply = await echo(port, origin=APP, sec_fetch_site="cross-site")

    assert (preflight.status, reply.status) == (204, 401)
    assert preflight.headers["access-control-allow-methods"] == "POST, OPTIONS"
    assert preflight.headers["access-control-allow-headers"] == "authorization"
    assert {each.headers["access-control-allow-origin"] for each in (preflight, reply)} == {APP}


@pytest.mark.parametrize(
    ("headers", "is_intended"),
    [
        ({}, False),
        ({"accept": "text/event-stream"}, False),
        ({"sec-fetch-site": "none"}, False),
        ({"referer": f"{APP}/page"}, False),
        ({"sec-fetch-site": "same-origin", "sec-fetch-mode": "no-cors"}, False),
        ({"sec-fetch-site": "same-origin", "sec-fetch-mode": "cors"}, True),
        ({"referer": "http://localhost/page"}, True),
        ({"origin": APP}, True),
        ({"ottla-client-id": "billing"}, True),
    ],
    ids=str,
)
def test_get_may_change_state_only_if_no_image_or_link_could_cause_it(headers, is_intended):
    guard = CrossSiteGuard(hosts=[], allowed_origins={APP})
    if is_intended:
        guard.check_intent({"host": "localhost", **headers})
    else:
        with pytest.raises(errors.InvalidRequestError, match="Ottla-Client-Id"):
            guard.check_intent({"host": "localhost", **headers})
