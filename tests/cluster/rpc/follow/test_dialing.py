"""A follower prefers the replication port, does without it at once, and notices a dead link."""

import asyncio
import socket
import time

import pytest

from ottla.cluster.replicas.replication.link_status import LinkStatus
from ottla.cluster.rpc.channels import CONNECT_TIMEOUT_MS, PING_INTERVAL_MS, PING_TIMEOUT_MS
from ottla.cluster.rpc.follow import framing
from ottla.cluster.rpc.follow.connection import TICK_MS, Patience
from ottla.cluster.rpc.follow.dialing import CallToLeader, LeaderDialer
from ottla.common.config.addresses import Address
from ottla.model.errors import BrokerNotAvailableError
from ottla.testing.broker_process import free_port
from simulation.loop import let_pass, now_ms, run_in_virtual_time
from tests.cluster.rpc.follow.ends import HOST, LEADER, echoed
from tests.cluster.rpc.follow.test_framing import frame
from tests.common.security.issuing import issue
from tests.support.polling import until

tls_only = pytest.mark.parametrize("site", ["tls"], indirect=True)


async def test_replication_port_is_preferred(site, caplog):
    grpc_address, port_address = await site.grpcio_leader(), await site.our_leader()

    call = await site.dialer().dial(grpc_address, port_address.port, LinkStatus(LEADER))

    assert (call.address, caplog.messages) == (port_address, [])


async def test_closed_port_is_reported_and_the_grpc_port_is_used(site, caplog):
    call = await site.dialer().dial(await site.grpcio_leader(), free_port(), LinkStatus(LEADER))

    assert await echoed(call, b"hello") == b"hello"
    await until(lambda: caplog.messages == ["replication.port_unreachable"])


@pytest.mark.extended
async def test_port_that_drops_connections_does_not_delay_the_call(site):
    """The kernel drops connections to a port whose backlog is full, as a firewall does."""
    address, dialer = await site.grpcio_leader(), site.dialer()
    full = site.enter_context(socket.create_server((HOST, 0), backlog=0))
    site.enter_context(socket.create_connection(full.getsockname()))

    async def time_to_dial_ms():
        began_s = time.monotonic()
        assert (
            await dialer.dial(address, full.getsockname()[1], LinkStatus(LEADER))
        ).address == address
        return 1000 * (time.monotonic() - began_s)

    assert min([await time_to_dial_ms() for _ in range(3)]) < CONNECT_TIMEOUT_MS


async def test_port_with_another_protocol_is_passed_over(site):
    address = await site.grpcio_leader()
    site.has_tls = not site.has_tls
    other = await site.our_leader()
    site.has_tls = not site.has_tls

    assert (await site.dialer().dial(address, other.port, LinkStatus(LEADER))).address == address


async def test_call_on_the_grpc_port_ends_without_an_error_when_the_port_opens(site):
    port = free_port()
    call = await site.dialer(port_retry_ms=10).dial(
        await site.grpcio_leader(), port, LinkStatus(LEADER)
    )

    await site.our_leader(port)

    assert await call.receive() is None


async def test_follower_waits_for_a_leader_that_is_down(site):
    address = Address(HOST, free_port())
    dialing = asyncio.create_task(site.our_follower(address))
    await asyncio.sleep(0)

    await site.our_leader(address.port)

    assert await echoed(await dialing, b"hello") == b"hello"


@tls_only
@pytest.mark.parametrize("defect", [{"authority": issue("CN=stranger")}, {"host": "elsewhere"}])
async def test_leader_must_have_a_certificate_of_the_ca_for_its_host(site, defect):
    address = await site.grpcio_leader()
    impostor = await site.our_leader(files=site.files("broker-1", **defect))

    assert (await site.dialer().dial(address, impostor.port, LinkStatus(LEADER))).address == address


@tls_only
async def test_follower_that_waits_for_its_leader_takes_new_certificates(site):
    stranger = site.files("broker-2", authority=issue("CN=stranger")).to_leaders()
    offered, right = iter([stranger()]), site.files("broker-2").to_leaders()()
    dialer = LeaderDialer(lambda: next(offered, right))
    site.push_async_callback(dialer.close)

    call = await dialer.dial(await site.our_leader(), None, LinkStatus(LEADER))

    assert await echoed(call, b"hello") == b"hello"


class Wire(asyncio.Transport):
    """A transport to a peer that the test plays."""

    def __init__(self):
        super().__init__()
        self.pings_ms, self.aborted_ms, self._began_ms = [], None, now_ms()

    def write(self, data):
        if data == frame(framing.PING, bytes(8)):
            self.pings_ms.append(now_ms() - self._began_ms)

    def is_closing(self):
        return self.aborted_ms is not None

    def abort(self):
        self.aborted_ms = now_ms() - self._began_ms


async def connected():
    call = CallToLeader(Address(HOST, 1), Patience(PING_INTERVAL_MS, PING_TIMEOUT_MS))
    call.connection_made(wire := Wire())
    call.data_received(frame(framing.SETTINGS))
    return call, wire


def test_silent_leader_is_pinged_once_and_then_given_up():
    async def scenario():
        call, wire = await connected()
        with pytest.raises(BrokerNotAvailableError, match="no response to a ping"):
            await call.receive()
        return wire

    wire = run_in_virtual_time(scenario())

    (ping_ms,) = wire.pings_ms
    assert PING_INTERVAL_MS - TICK_MS <= ping_ms <= PING_INTERVAL_MS
    assert wire.aborted_ms == pytest.approx(ping_ms + PING_TIMEOUT_MS, abs=2)


def test_link_on_which_a_frame_trickles_in_is_not_dead():
    async def scenario():
        call, wire = await connected()
        for byte in frame(0xC8, bytes(100)):
            await let_pass(PING_TIMEOUT_MS)
            call.data_received(bytes([byte]))
        return wire

    assert run_in_virtual_time(scenario()).aborted_ms is None
