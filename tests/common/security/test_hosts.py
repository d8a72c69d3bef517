"""A broker's own check, OpenSSL's connections and gRPC agree on the hosts of a certificate."""

import asyncio
import socket
import ssl

import grpc
import pytest
from cryptography import x509

from ottla.cluster.rpc.channels import why_unconnected
from ottla.cluster.rpc.follow.port import ReplicationPort
from ottla.common.security.chains import missing_hosts
from ottla.common.security.hosts import spelled_for_grpc
from ottla.common.security.tls import (
    channel_credentials,
    client_context,
    grpc_context,
    server_context,
)
from tests.common.security.issuing import issue
from tests.support.polling import until

AUTHORITY = issue("CN=authority")
URI = x509.UniformResourceIdentifier("spiffe://example.org/broker")


@pytest.fixture
async def serve(tmp_path):
    """Return a function that starts a server with a certificate, and returns its port."""
    (ca := tmp_path / "ca.pem").write_bytes(AUTHORITY.pem)
    servers = []

    async def start(common_name, names):
        certificate, key = issue(f"CN={common_name}", AUTHORITY, names=names).write(tmp_path, "it")
        context = server_context(
            certificate=certificate, key=key, ca=ca, client_certificate_required=False
        )
        context.set_alpn_protocols(["h2"])
        servers.append(ReplicationPort(streams=None, guard=None, tls=lambda: context))
        return await servers[-1].start("127.0.0.1", 0)

    yield start
    for server in servers:
        await server.stop(grace_s=0)


async def openssl_accepts(context, port, host):
    try:
        _, writer = await asyncio.open_connection(
            "127.0.0.1", port, ssl=context, server_hostname=host
        )
    except ssl.SSLCertVerificationError:
        return False
    writer.transport.abort()
    return True


async def why_grpc_rejects(ca, port, host):
    name = f"[{spelled_for_grpc(host)}]" if ":" in host else host
    options = [("grpc.ssl_target_name_override", name), ("grpc.enable_http_proxy", 0)]
    ends = {grpc.ChannelConnectivity.READY, grpc.ChannelConnectivity.TRANSIENT_FAILURE}
    async with grpc.aio.secure_channel(
        f"127.0.0.1:{port}", channel_credentials(ca=ca), options
    ) as channel:
        await until(lambda: channel.get_state(try_to_connect=True) in ends)
        return await why_unconnected(channel)


@pytest.mark.parametrize(
    ("common_name", "names", "host", "is_valid"),
    [
        ("broker", ["a.example.org"], "A.Example.org", True),
        ("broker", ["a.example.org"], "b.example.org", False),
        ("broker", ["a.example.org"], "a.example.org.", True),
        ("broker", ["a.example.org."], "a.example.org", True),
        ("broker", ["*.example.org"], "a.example.org.", True),
        ("broker", ["*.example.org"], "my_broker.example.org", True),
        ("broker", ["*.my_net.internal"], "a.my_net.internal", True),
        ("broker", ["*.example.org"], "a.b.example.org", False),
        ("broker", ["*.example.org"], "example.org", False),
        ("broker", ["a*.example.org"], "ab.example.org", False),
        ("broker", ["10.0.0.1"], "10.0.0.1", True),
        ("broker", ["10.0.0.1"], "10.0.0.2", False),
        ("broker", [x509.DNSName("10.0.0.1")], "10.0.0.1", True),
        ("broker", ["fd00::a"], "FD00:0:0:0:0:0:0:A", True),
        ("broker", [x509.DNSName("fd00::a")], "fd00::a", True),
        ("broker", [], "broker", True),
        ("*.example.org", [], "a.example.org", True),
        ("broker", ["a.example.org"], "broker", False),
    ],
)
async def test_all_agree(serve, tmp_path, *, common_name, names, host, is_valid):
    port, ca = await serve(common_name, names), tmp_path / "ca.pem"

    verdicts = (
        not missing_hosts(tmp_path / "it.pem", [host]),
        await openssl_accepts(grpc_context(certificate=None, key=None, ca=ca), port, host),
        await why_grpc_rejects(ca, port, host) is None,
    )

    assert verdicts == (is_valid,) * 3


async def test_reason_of_grpc_is_found_out(serve, tmp_path):
    port = await serve("broker", ["elsewhere"])

    reason = await why_grpc_rejects(tmp_path / "ca.pem", port, "broker")

    assert "Hostname Verification" in reason or "not in peer certificate" in reason


@pytest.mark.parametrize(
    ("common_name", "names", "host"),
    [
        ("broker", ["*.internal"], "a.internal"),
        ("10.0.0.1", [], "10.0.0.1"),
        ("broker", ["10.0.0.1"], "broker"),
        ("broker", [URI], "broker"),
    ],
)
async def test_name_that_only_some_clients_accept_fails_only_the_brokers_check(
    serve, tmp_path, common_name, names, host
):
    context = client_context(certificate=None, key=None, ca=tmp_path / "ca.pem")

    assert await openssl_accepts(context, await serve(common_name, names), host)
    assert missing_hosts(tmp_path / "it.pem", [host]) == [host]


@pytest.mark.parametrize("host", ["other", None])
async def test_blocking_socket_is_verified_too(serve, tmp_path, host):
    context = client_context(certificate=None, key=None, ca=tmp_path / "ca.pem")

    plain = socket.create_connection(("127.0.0.1", await serve("broker", ["broker"])))

    with plain, pytest.raises(ssl.SSLCertVerificationError, match="is valid for broker, but not"):
        await asyncio.to_thread(context.wrap_socket, plain, server_hostname=host)
