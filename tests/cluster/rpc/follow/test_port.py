"""The replication port closes what is not a follower's call, and bounds what a follower costs."""

import asyncio

import grpc
import pytest

from ottla.cluster.rpc.follow import framing
from ottla.model.errors import BrokerNotAvailableError
from ottla.model.limits import MIB, ORDINARY_REQUEST_BYTES
from tests.cluster.rpc.follow.ends import GrpcioFollower, echoed
from tests.cluster.rpc.follow.test_framing import frame
from tests.support.polling import until

plain_only = pytest.mark.parametrize("site", ["plain"], indirect=True)


async def connect(site, address):
    tls = site.files("broker-2").to_leaders()
    reader, writer = await asyncio.open_connection(*address, ssl=tls and tls())
    site.callback(writer.close)
    site.callback(writer.transport.abort)
    return reader, writer


async def closed(reader):
    try:
        await reader.read()
    except ConnectionResetError:
        return


@pytest.mark.parametrize(
    "sent", [b"GET / HTTP/1.1\r\n\r\n", b"\0\0\0\x12\0\x12", framing.PREFACE + bytes(100)]
)
async def test_other_bytes_get_a_closed_connection_and_one_log_line(site, sent, caplog):
    reader, writer = await connect(site, await site.our_leader())

    writer.write(sent)
    await closed(reader)

    assert caplog.messages == ["replication.connection_rejected"]


async def test_check_of_the_port_is_not_logged(site, caplog):
    reader, writer = await asyncio.open_connection(*await site.our_leader())

    writer.write_eof()
    await closed(reader)
    writer.close()

    assert caplog.messages == []


async def test_connection_without_a_call_is_closed(site):
    reader, _ = await connect(site, await site.our_leader(headers_timeout_ms=200))

    await closed(reader)

    assert reader.at_eof() or reader.exception()


async def test_client_is_told_to_use_the_grpc_port(site):
    channel = site.channel(await site.our_leader())

    with pytest.raises(grpc.aio.AioRpcError) as raised:
        await channel.unary_unary("/ottla.v1.Cluster/DescribeCluster")(b"")

    assert raised.value.code() is grpc.StatusCode.UNIMPLEMENTED
    assert "connect clients to the gRPC port" in raised.value.details()


@plain_only
async def test_bug_ends_its_call_as_an_incident(site):
    call = await site.our_follower(await site.our_leader())

    with pytest.raises(BrokerNotAvailableError, match="search its log for incident"):
        await echoed(call, b"a bug")


@plain_only
async def test_message_above_the_limit_ends_the_call(site, caplog):
    call = await site.our_follower(await site.our_leader())

    with pytest.raises(BrokerNotAvailableError):
        await echoed(call, bytes(ORDINARY_REQUEST_BYTES + 1))

    await until(lambda: "replication.connection_rejected" in caplog.messages)


@plain_only
async def test_peer_that_pings_without_reading_is_disconnected(site, caplog):
    _, writer = await connect(site, await site.our_leader())
    writer.transport.pause_reading()
    writer.write(framing.PREFACE + frame(framing.SETTINGS))

    def flood():
        if not writer.is_closing() and not writer.transport.get_write_buffer_size():
            writer.write(frame(framing.PING, bytes(8)) * 10_000)
        return caplog.messages

    await until(flood)

    assert caplog.messages == ["replication.connection_rejected"]


async def test_call_is_writable_only_when_the_follower_has_read(site):
    options = [("grpc.http2.bdp_probe", 0)]
    follower = GrpcioFollower(site.channel(await site.our_leader(), options=options))
    await echoed(follower, b"hello")
    (leader,) = site.echo.calls
    leader.send(bytes(MIB))
    leader.send(bytes(MIB))
    writable = asyncio.create_task(leader.writable())

    await follower.receive()
    was_writable = writable.done()
    await follower.receive()
    await writable

    assert not was_writable
