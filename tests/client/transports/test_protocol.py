"""Both transports follow gRPC's PROTOCOL-HTTP2, also if the peer is a proxy or a web server."""

import asyncio
import random
from itertools import pairwise

import pytest
from h2.errors import ErrorCodes

from ottla.client import rpc
from ottla.client.errors import BrokerUnavailableError, NoResponseError
from ottla.client.tasks import StreamTasks
from ottla.model.errors import MessageTooLargeError
from ottla.model.limits import REQUEST_BYTES_MAX
from ottla.v1.cluster_pb2 import DescribeClusterResponse
from tests.client.transports.links import Listener
from tests.client.transports.peers import GRPC_HEADERS, framed
from tests.support.polling import until

PAGE = b"<html>down for maintenance</html>"


@pytest.mark.extended
async def test_messages_arrive_whole_however_frames_divide_them(transport):
    def case(seed):
        chance = random.Random(seed)
        messages = [chance.randbytes(chance.choice([0, 1, 5, 300])) for _ in range(seed % 8)]
        body = b"".join(map(framed, messages))
        cuts = sorted(chance.choices(range(len(body) + 1), k=chance.choice([0, 1, 3, 30])))
        return messages, [body[start:end] for start, end in pairwise([0, *cuts, len(body)])]

    def respond(request):
        request.respond(frames=case(request.body[-1])[1])

    async with transport.with_proxy(respond) as (client, _):
        for seed in range(40):
            assert [each async for each in client.stream("any", bytes([seed]))] == case(seed)[0]


async def test_http_status_becomes_the_specified_grpc_status(transport):
    expected = {400: "INTERNAL", 401: "UNAUTHENTICATED", 403: "PERMISSION_DENIED"}
    expected |= {404: "UNIMPLEMENTED"} | dict.fromkeys([429, 502, 503, 504], "UNAVAILABLE")
    expected |= dict.fromkeys([302, 413, 500], "UNKNOWN")

    def respond(request):
        headers = [(":status", request.body[-3:].decode()), ("content-type", "text/html")]
        request.respond(headers, [PAGE], trailers=())

    async with transport.with_proxy(respond) as (client, _):
        found = {code: await client.status(request=b"%d" % code) for code in expected}

    assert found == expected


async def test_reset_becomes_the_specified_grpc_status(transport):
    expected = dict.fromkeys([0, 1, 2, 3, 4, 6, 9, 10, 13, 99], "INTERNAL")
    expected |= {7: "UNAVAILABLE", 8: "CANCELLED", 11: "RESOURCE_EXHAUSTED"}
    expected |= {12: "PERMISSION_DENIED"}

    async with transport.with_proxy(lambda each: each.reset(each.body[-1])) as (client, _):
        found = {code: await client.status(request=bytes([code])) for code in expected}

    assert found == expected


MALFORMED = {
    "page": ([(":status", "200"), ("content-type", "text/html")], [PAGE], ()),
    "page without a type": ([(":status", "200")], [PAGE], ()),
    "page as gRPC": (GRPC_HEADERS, [PAGE]),
    "no trailers": (GRPC_HEADERS, [framed(b"")], ()),
    "no status": (GRPC_HEADERS, [framed(b"")], [("other", "1")]),
    "unknown status": (GRPC_HEADERS, [framed(b"")], [("grpc-status", "99")]),
    "no message": (GRPC_HEADERS, []),
    "truncated message": (GRPC_HEADERS, [framed(b"abc")[:-1]]),
    "compressed message": (GRPC_HEADERS, [b"\1" + framed(b"abc")[1:]]),
    "not Protobuf": (GRPC_HEADERS, [framed(b"\xff")]),
}


@pytest.mark.parametrize("response", MALFORMED.values(), ids=MALFORMED)
async def test_malformed_response_is_a_retriable_error(transport, response):
    async with transport.with_proxy(lambda each: each.respond(*response)) as (client, _):
        with pytest.raises(BrokerUnavailableError):
            await client.call(response_deserializer=DescribeClusterResponse.FromString)


async def test_stream_ends_with_a_retriable_error_at_a_message_that_is_not_protobuf(transport):
    received = []
    frames = [framed(b""), framed(b"\xff"), framed(b"")]
    async with transport.with_proxy(lambda each: each.respond(frames=frames)) as (client, _):
        start = client.channel.unary_stream(
            "/test/any",
            request_serializer=bytes,
            response_deserializer=DescribeClusterResponse.FromString,
        )
        reason = await StreamTasks(client.address).run(start(b""), received.append, ())

    assert (type(reason), received) == (BrokerUnavailableError, [DescribeClusterResponse()])


@pytest.mark.parametrize("http_status", ["200", "503"])
async def test_status_without_a_body_has_its_text(transport, http_status):
    status = [("grpc-status", "5"), ("grpc-message", "caf%C3%A9 100%25")]
    headers = [(":status", http_status), GRPC_HEADERS[1], *status]
    async with transport.with_proxy(lambda each: each.respond(headers, trailers=())) as (client, _):
        with pytest.raises(rpc.call_errors()) as caught:
            await client.channel.unary_unary("/test/any")(b"", timeout=30)

    assert (caught.value.code().name, caught.value.details()) == ("NOT_FOUND", "café 100%")


async def test_request_has_the_specified_headers(transport):
    async with transport.with_proxy() as (client, proxy):
        await client.call(timeout_s=200_000)

    headers = proxy.requests[0].headers
    expected = {":method": "POST", ":path": "/test/echo", ":authority": str(client.address)}
    assert headers.items() >= (expected | {"te": "trailers", **dict(GRPC_HEADERS[1:])}).items()
    value, unit = int(headers["grpc-timeout"][:-1]), headers["grpc-timeout"][-1]
    assert value * {"S": 1, "M": 60, "H": 3600}[unit] == pytest.approx(200_000, rel=0.02)


async def test_calls_beyond_the_stream_limit_wait_for_their_turn(transport):
    requests = [b"%d" % number for number in range(20)]
    async with transport.with_proxy(streams_max=2) as (client, proxy):
        responses = await asyncio.gather(*(client.call(request=each) for each in requests))

    assert (responses, proxy.connections) == (requests, 1)


async def test_call_that_waits_for_its_turn_keeps_its_deadline(transport):
    async with transport.with_proxy(lambda _: None, streams_max=1) as (client, proxy):
        first = asyncio.create_task(client.call())
        await until(lambda: proxy.requests)
        with pytest.raises(NoResponseError):
            await client.call(timeout_s=0.02)
        proxy.requests[0].echo()

        assert (await first, len(proxy.requests)) == (b"x", 1)


async def test_call_that_a_goaway_excludes_is_repeated(transport):
    def respond(request):
        if len(proxy.requests) > 1:
            request.echo()
        else:
            request.go_away(last_id=0)

    async with transport.with_proxy(respond) as (client, proxy):
        assert await client.call() == b"x"


async def test_call_that_may_be_processed_is_not_repeated(transport):
    async with transport.with_proxy(lambda each: each.writer.transport.abort()) as (client, proxy):
        assert (await client.status(), len(proxy.requests)) == ("UNAVAILABLE", 1)


async def test_goaway_lets_its_calls_finish_and_moves_the_waiting_ones(transport):
    def respond(request):
        request.go_away(last_id=request.id)
        request.echo()

    async with transport.with_proxy(respond, streams_max=1) as (client, proxy):
        assert await asyncio.gather(*(client.call() for _ in range(4))) == [b"x"] * 4

    assert len(proxy.requests) == 4


async def test_cancelled_call_is_reset_at_the_peer(transport):
    async with transport.with_proxy(lambda _: None) as (client, proxy):
        call = client.stream("any", b"")
        await until(lambda: proxy.requests)
        call.cancel()

        assert await until(lambda: proxy.resets) == [ErrorCodes.CANCEL]


async def test_request_passes_a_tiny_window(transport):
    request = random.randbytes(10_000)
    async with transport.with_proxy(window_bytes=500) as (client, _):
        assert await client.call(request=request) == request


async def test_server_of_http_1_fails_a_call_before_its_deadline(transport):
    class WebServer(Listener):
        async def serve(self, reader, writer):
            writer.write(b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n")
            await super().serve(reader, writer)

    server = WebServer(tls=transport.server_tls())
    async with server, transport.client(server.port, connect_timeout_ms=60_000) as client:
        assert await client.status() == "UNAVAILABLE"


async def test_server_can_speak_first_on_a_stream_without_waiting_for_a_ping(transport):
    async with transport.grpc_server() as port, transport.client(port) as client:
        await client.call()
        async with asyncio.timeout(10 * rpc.PING_INTERVAL_MS / 1000):
            for _ in range(20):
                call = client.stream("greet")
                assert await call.read() == b"hello"
                call.cancel()


@pytest.mark.extended
async def test_large_messages_of_concurrent_calls_stay_apart(transport):
    requests = [random.randbytes(size) for size in (0, 8187, 8188, 65_531, 300_000, 5_000_000)]
    async with transport.grpc_server() as port, transport.client(port) as client:
        assert await asyncio.gather(*(client.call(request=each) for each in requests)) == requests


async def test_unread_or_cancelled_stream_does_not_block_other_calls(transport):
    async with transport.grpc_server() as port, transport.client(port) as client:
        calls = [client.stream("fill", b"1000000") for _ in range(4)]
        await client.call()
        for call in calls[1:]:
            call.cancel()

        assert len(await client.call("fill", b"1000000")) == 1_000_000
        calls[0].cancel()


async def test_oversized_response_is_rejected_by_its_announced_length(transport):
    prefix = b"\0" + (rpc.RESPONSE_BYTES_MAX + 1).to_bytes(4)

    def respond(request):
        request.respond(frames=[prefix])

    async with transport.with_proxy(respond) as (client, _):
        with pytest.raises((MessageTooLargeError, BrokerUnavailableError)):
            await client.call()


@pytest.mark.slow
async def test_oversized_request_is_not_sent(transport):
    async with transport.with_proxy() as (client, proxy):
        with pytest.raises(MessageTooLargeError):
            await client.call(request=bytes(REQUEST_BYTES_MAX + 1))

    assert not proxy.requests


@pytest.mark.slow
async def test_pings_become_rarer_if_the_peer_objects_to_them(transport):
    def respond(request):
        if len(proxy.requests) <= 3:
            request.go_away(request.id, ErrorCodes.ENHANCE_YOUR_CALM, b"too_many_pings")
            request.echo()

    async with transport.with_proxy(respond) as (client, proxy):
        for _ in range(3):
            await client.status()
        before = proxy.pings
        await client.status(timeout_s=5)

    assert proxy.pings - before <= 1
