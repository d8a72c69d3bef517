"""Either end of a call behaves like grpcio's, towards grpcio and towards our other end."""

import random

import grpc
import pytest

from ottla.cluster.rpc.follow.dialing import WINDOW_BYTES
from ottla.common.security.broker_secret import BrokerSecret
from ottla.model.errors import BrokerNotAvailableError
from ottla.model.limits import KIB, MIB
from tests.cluster.rpc.follow.ends import LEADER, REJECTION, GrpcioFollower, echoed, wall_ms
from tests.support.polling import until

SMALL_WINDOWS = [
    ("grpc.http2.bdp_probe", 0),
    ("grpc.http2.lookahead_bytes", KIB),
    ("grpc.http2.max_frame_size", 16 * KIB),
]
PINGS = [
    ("grpc.keepalive_time_ms", 1),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.http2.min_time_between_pings_ms", 0),
]
SECRET = BrokerSecret(["s" * 64])

plain_only = pytest.mark.parametrize("site", ["plain"], indirect=True)
tls_only = pytest.mark.parametrize("site", ["tls"], indirect=True)


@pytest.fixture(params=["our-grpcio", "grpcio-our", "our-our"])
def call_leader(request, site):
    """Starts a leader, and calls it."""
    follower, leader = request.param.split("-")

    async def call(**identity):
        address = await getattr(site, f"{leader}_leader")()
        return await getattr(site, f"{follower}_follower")(address, **identity)

    return call


def signed_with(secret):
    return lambda _address, method: [secret.proof(method, [LEADER], wall_ms=wall_ms())]


def generated_messages():
    drawn = random.Random(1)
    sizes = [0, 1, 16 * KIB - 5, 16 * KIB - 4, 64 * KIB, 3 * MIB]
    sizes += [int(2 ** drawn.uniform(0, 17)) for _ in range(60)]
    drawn.shuffle(sizes)
    return [drawn.choice([b"", b"", b"slowly"]) + drawn.randbytes(size) for size in sizes]


async def echoes_of(call, messages):
    for message in messages:
        call.send(message)
    return [bytes(await call.receive()) for _ in messages]


@pytest.mark.extended
async def test_messages_of_all_sizes_arrive_whole_and_in_order(call_leader):
    messages = generated_messages()

    assert await echoes_of(await call_leader(), messages) == messages


@pytest.mark.extended
@pytest.mark.parametrize("options", [SMALL_WINDOWS, PINGS], ids=["small windows", "pings"])
async def test_our_follower_obeys_the_options_of_grpcio(site, options):
    messages = generated_messages()
    call = await site.our_follower(await site.grpcio_leader(options))

    assert await echoes_of(call, messages) == messages


@pytest.mark.extended
@pytest.mark.parametrize("options", [SMALL_WINDOWS, PINGS], ids=["small windows", "pings"])
async def test_our_leader_obeys_the_options_of_grpcio(site, options):
    messages = generated_messages()
    call = GrpcioFollower(site.channel(await site.our_leader(), options=options))

    assert await echoes_of(call, messages) == messages


@pytest.mark.extended
@plain_only
async def test_call_outlasts_its_first_window(call_leader):
    call, size = await call_leader(), 20 * MIB

    sizes = [len(await echoed(call, b"send %d" % size)) for _ in range(WINDOW_BYTES // size + 1)]

    assert set(sizes) == {size}


async def test_rejection_arrives_with_its_status_and_text(call_leader):
    with pytest.raises(BrokerNotAvailableError) as raised:
        await echoed(await call_leader(), b"reject")

    assert str(raised.value).endswith(f"FAILED_PRECONDITION: {REJECTION}")


async def test_cancelled_call_ends_at_the_leader(site, call_leader):
    call = await call_leader()
    await echoed(call, b"hello")

    call.cancel()

    await until(lambda: not site.echo.calls)


async def test_follower_learns_that_its_leader_has_stopped(site, call_leader):
    call = await call_leader()
    await echoed(call, b"hello")

    is_grpcio = isinstance(site.server, grpc.aio.Server)
    await (site.server.stop(None) if is_grpcio else site.server.stop(grace_s=0))

    with pytest.raises(BrokerNotAvailableError):
        await call.receive()


async def test_channel_of_grpcio_makes_one_call_after_another(site):
    channel = site.channel(await site.our_leader())
    with pytest.raises(BrokerNotAvailableError):
        await echoed(GrpcioFollower(channel), b"reject")
    await until(lambda: channel.get_state() is not grpc.ChannelConnectivity.READY)

    assert await echoed(GrpcioFollower(channel), b"again") == b"again"


async def test_call_that_grpcio_closes_ends_with_ok(site):
    call = GrpcioFollower(site.channel(await site.our_leader()))
    await echoed(call, b"hello")

    await call.grpcio.done_writing()

    assert await call.receive() is grpc.aio.EOF
    assert await call.grpcio.code() is grpc.StatusCode.OK


@tls_only
@pytest.mark.parametrize(
    ("name", "reason"),
    [("billing", "only brokers may call"), ("broker-3", "claims to be broker 2")],
)
async def test_certificate_must_be_that_of_the_follower(call_leader, name, reason):
    with pytest.raises(BrokerNotAvailableError, match=f"PERMISSION_DENIED: .*{reason}"):
        await (await call_leader(name=name)).receive()


@plain_only
async def test_call_that_is_signed_with_the_secret_is_served(site, call_leader):
    site.guard = site.guard_with(SECRET)

    assert await echoed(await call_leader(sign=signed_with(SECRET)), b"hello") == b"hello"


@plain_only
@pytest.mark.parametrize("sign", [None, signed_with(BrokerSecret(["x" * 64]))], ids=["no", "wrong"])
async def test_call_without_the_secret_is_rejected_and_logged(site, call_leader, sign, caplog):
    site.guard = site.guard_with(SECRET)

    with pytest.raises(BrokerNotAvailableError, match="PERMISSION_DENIED"):
        await (await call_leader(sign=sign)).receive()

    assert caplog.messages == ["access.broker_call_rejected"]
