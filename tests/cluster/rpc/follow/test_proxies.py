"""A port is reachable only when the leader has responded on it, and failures have reasons."""

import asyncio

import pytest
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.events import RequestReceived

from ottla.cluster.replicas.replication.link_status import LinkStatus
from ottla.common.config.addresses import Address
from ottla.model.errors import BrokerNotAvailableError
from tests.cluster.rpc.follow.ends import HOST, LEADER, echoed
from tests.support.polling import until

plain_only = pytest.mark.parametrize("site", ["plain"], indirect=True)
GRPC = [(":status", "200"), ("content-type", "application/grpc")]


def unavailable(http, stream):
    http.send_headers(stream, [(":status", "503")], end_stream=True)


def html(status):
    def respond(http, stream):
        http.send_headers(stream, [(":status", status), ("content-type", "text/html")])
        http.send_data(stream, b"<html><body>No server</body></html>", end_stream=True)

    return respond


def grpc_status(http, stream):
    status = [("grpc-status", "14"), ("grpc-message", "no healthy upstream")]
    http.send_headers(stream, [*GRPC, *status], end_stream=True)


def reset(http, stream):
    http.reset_stream(stream, 2)


def silent(http, stream):
    pass


def only_headers(http, stream):
    http.send_headers(stream, GRPC)


async def proxy(site, respond):
    """Start an HTTP/2 server that sends settings, and responds to pings and to each call."""

    class Proxy(asyncio.Protocol):
        def connection_made(self, transport):
            self.transport, self.http = transport, H2Connection(H2Configuration(client_side=False))
            site.callback(transport.abort)
            self.http.initiate_connection()

        def data_received(self, data):
            for event in self.http.receive_data(data):
                if isinstance(event, RequestReceived):
                    respond(self.http, event.stream_id)
            self.transport.write(self.http.data_to_send())

    server = await asyncio.get_running_loop().create_server(Proxy, HOST)
    site.callback(server.close)
    return Address(*server.sockets[0].getsockname())


def reasons(caplog, event):
    return [each.ottla_fields["reason"] for each in caplog.records if each.message == event]


PROXIES = pytest.mark.parametrize(
    ("respond", "words"),
    [
        (unavailable, "HTTP status 503"),
        (html("502"), "HTTP status 502"),
        (html("200"), "content type text/html"),
        (grpc_status, "no healthy upstream"),
        (reset, "reset with HTTP/2 error 2"),
        (silent, "there was no response"),
        (only_headers, "there was no response"),
    ],
)


@pytest.mark.extended
@plain_only
@PROXIES
async def test_proxy_at_the_replication_port_is_passed_over_and_named(site, respond, words, caplog):
    address, port = await site.grpcio_leader(), (await proxy(site, respond)).port
    dialer, status = site.dialer(response_timeout_ms=300), LinkStatus(LEADER)

    call = await dialer.dial(address, port, status)
    if respond is only_headers:
        with pytest.raises(BrokerNotAvailableError):
            await echoed(call, b"hello")
        await until(lambda: status.of_port.reason)
        call = await dialer.dial(address, port, status)
    await until(lambda: reasons(caplog, "replication.port_unreachable"))

    assert await echoed(call, b"hello") == b"hello"
    assert words in reasons(caplog, "replication.port_unreachable")[0]
    assert words in status.of_port.reason


@plain_only
@PROXIES
async def test_call_to_a_proxy_at_the_grpc_port_fails_with_the_reason(site, respond, words):
    dialer = site.dialer(response_timeout_ms=300)

    call = await dialer.dial(await proxy(site, respond), None, LinkStatus(LEADER))

    with pytest.raises(BrokerNotAvailableError, match=words):
        await echoed(call, b"hello")


@plain_only
async def test_replication_port_of_another_broker_is_passed_over(site, caplog):
    address, other = await site.grpcio_leader(), await site.our_leader()

    call = await site.dialer().dial(address, other.port, LinkStatus(LEADER + 5))
    await until(lambda: caplog.messages)

    assert call.address == address
    assert "broker 1 responds there" in reasons(caplog, "replication.port_unreachable")[0]


@plain_only
async def test_replication_port_that_does_not_name_its_broker_is_used(site):
    port = await proxy(site, only_headers)

    call = await site.dialer().dial(await site.grpcio_leader(), port.port, LinkStatus(LEADER))

    assert call.address == port


@pytest.mark.extended
@plain_only
async def test_call_to_a_leader_that_has_nothing_to_send_is_kept(site):
    status = LinkStatus(LEADER)
    status.of_link.note("an earlier failure")

    call = await site.dialer(response_timeout_ms=300).dial(await site.our_leader(), None, status)
    await until(lambda: not status.of_link.reason)

    assert await echoed(call, b"hello") == b"hello"


@pytest.mark.parametrize("site", ["tls"], indirect=True)
async def test_rejected_certificate_is_logged_at_once(site, caplog):
    address = await site.our_leader(files=site.files("broker-1", host="elsewhere"))

    dialing = asyncio.create_task(site.our_follower(address))
    await until(lambda: reasons(caplog, "replication.leader_unreachable"))
    dialing.cancel()

    assert reasons(caplog, "replication.leader_unreachable")[0].endswith(
        "certificate is not accepted: it is valid for elsewhere, but not for 127.0.0.1"
    )
