"""Clients on either transport, and the certificates of their servers."""

import ssl
from contextlib import asynccontextmanager

from ottla.client import rpc, slow_links
from ottla.client.addresses import Address
from ottla.client.connections import Connections
from ottla.client.settings import ConnectionSettings, read_settings
from tests.client.transports.peers import Http2Server, Request, grpc_server
from tests.common.security.server_credentials import server_credentials
from tests.common.security.test_tls import Authority


class BrokersAuthority(Authority):
    def __init__(self, directory):
        super().__init__(directory, "authority")
        self.files = directory / "broker.pem", directory / "broker.key"
        names = "subjectAltName=IP:127.0.0.1,IP:::1,DNS:localhost,DNS:broker.test"
        signer = "-CA", str(self.ca), "-CAkey", str(self._key)
        self._make(*self.files, "broker", "-addext", names, *signer)


class Client:
    """Calls one address through the connections that Ottla's clients use."""

    def __init__(self, connections, address):
        self.connections = connections
        self.address = address

    @property
    def channel(self):
        return self.connections.to(self.address).channel

    async def call(self, method="echo", request=b"x", *, timeout_s=30, **conversions):
        """Return the response, or raise Ottla's error."""
        invoke = self.channel.unary_unary(f"/test/{method}", **conversions)
        return await rpc.call(invoke, request, address=self.address, timeout_ms=timeout_s * 1000)

    async def status(self, method="echo", request=b"x", *, timeout_s=30):
        try:
            await self.channel.unary_unary(f"/test/{method}")(request, timeout=timeout_s)
        except rpc.call_errors() as error:
            return error.code().name
        return "OK"

    def stream(self, method, request=None):
        conversions = {"request_serializer": bytes, "response_deserializer": bytes}
        if request is None:
            return self.channel.stream_stream(f"/test/{method}", **conversions)()
        return self.channel.unary_stream(f"/test/{method}", **conversions)(request)


class Transport:
    """Makes clients, and servers that match their use of TLS."""

    def __init__(self, name, authority):
        self.uses_sockets = name == "sockets"
        self.authority = authority

    @asynccontextmanager
    async def client(self, port, host="127.0.0.1", *, has_small_responses=False, **options):
        if self.authority:
            options = {"ssl_ca_location": self.authority.ca} | options
        address = Address(host, port)
        settings = read_settings(ConnectionSettings, str(address), options)
        connections = Connections(
            settings, uses_sockets=self.uses_sockets, has_small_responses=has_small_responses
        )
        try:
            yield Client(connections, address)
        finally:
            await connections.close()
            slow_links.acquit(address)

    def grpc_server(self):
        if not self.authority:
            return grpc_server()
        files = dict(zip(("certificate", "key"), self.authority.files, strict=True))
        return grpc_server(server_credentials(**files, ca=None, client_certificate_required=False))

    def server_tls(self):
        if not self.authority:
            return None
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*self.authority.files)
        context.set_alpn_protocols(["h2"])
        return context

    @asynccontextmanager
    async def with_proxy(self, handle=Request.echo, **settings):
        """Yield a client and the HTTP/2 server that it calls."""
        server = Http2Server(handle, tls=self.server_tls(), **settings)
        async with server, self.client(server.port) as client:
            yield client, server
