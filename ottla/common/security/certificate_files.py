"""A broker's certificate files, and the TLS objects that are rebuilt when they change.

Certificates are renewed while brokers run. Each user of the files gets a function that returns the
latest object, and calls it for each new connection. The files are replaced one at a time, so a key
may briefly not match its certificate; the previous objects then stay in use.
"""

import ssl
import time
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import grpc

from ottla.common.config.brokers.broker_config import TlsConfig
from ottla.common.security.tls import (
    grpc_context,
    peer_credentials,
    server_configuration,
    server_context,
    stamps_of,
)

if TYPE_CHECKING:
    from ottla.common.security.chains import Authorities
    from ottla.common.security.vouched_connections import VouchedConnections


type Current[T] = Callable[[], T]
"""A function that returns the newest value."""

HANDSHAKE_START_S: Final = 0.1
"""How long a renewal waits for gRPC's threads to start their handshakes; they need microseconds."""


class _Use[T]:
    def __init__(self, make: Callable[[], T]) -> None:
        self.make = make
        self.made = make()

    def newest(self) -> T:
        return self.made


class _Renewals:
    """Responds to a gRPC port, which asks for each new connection whether its certificate changed.

    gRPC frees the previous configuration as soon as it gets one, even if another thread is about to
    start a handshake with it, and the process then crashes (grpc/grpc#36693). So it gets each one
    only once, and after a pause, during which gRPC's own lock holds back further connections.
    """

    def __init__(self, newest: Current[grpc.ServerCertificateConfiguration]) -> None:
        self._newest = newest
        self.in_use = newest()

    def __call__(self) -> grpc.ServerCertificateConfiguration | None:
        if (newest := self._newest()) is self.in_use:
            return None
        time.sleep(HANDSHAKE_START_S)
        self.in_use = newest
        return newest


class CertificateFiles:
    """One for a broker; without TLS, it has none."""

    def __init__(self, tls: TlsConfig) -> None:
        self.tls = tls
        self._uses: list[_Use[Any]] = []
        self._seen = self._stamps()
        self.connections: VouchedConnections | None = None
        """The connections that other parties have opened; ``None`` without a file of CAs."""
        self.after_withdrawal: list[Callable[[], Awaitable[None]]] = []
        """The callbacks that close the connections that this broker has opened."""
        if tls.enabled and tls.ca is not None:
            from ottla.common.security.vouched_connections import VouchedConnections  # noqa: PLC0415

            self.connections = VouchedConnections(self.use(self._read_authorities))

    def use[T](self, make: Callable[[], T]) -> Current[T]:
        """Make something of the files, and return what gives the newest.

        Raises :exc:`InvalidConfigError` if they cannot be used. Waits for the disk.
        """
        use = _Use(make)
        self._uses.append(use)
        return use.newest

    def reload(self) -> bool:
        """Make everything again if a file has changed; return whether that was so.

        Raises :exc:`InvalidConfigError` if they cannot be used; then the next call tries again.
        Waits for the disk.
        """
        stamps = self._stamps()
        if stamps == self._seen:
            return False
        uses = list(self._uses)
        made = [use.make() for use in uses]
        if self._stamps() != stamps:
            return False  # some were made of other files than the rest
        for use, new in zip(uses, made, strict=True):
            use.made = new
        self._seen = stamps
        return True

    def to_brokers(self) -> Current[grpc.ChannelCredentials] | None:
        """Return with what this broker connects to others; ``None``: without TLS."""
        tls = self.tls
        if tls.certificate is None or tls.key is None:
            return None
        certificate, key = tls.certificate, tls.key
        return self.use(lambda: peer_credentials(certificate=certificate, key=key, ca=tls.ca))

    def to_leaders(self) -> Current[ssl.SSLContext] | None:
        """Return the same for the calls of followers, which use OpenSSL."""
        tls = self.tls
        if tls.certificate is None or tls.key is None:
            return None
        return self.use(partial(grpc_context, certificate=tls.certificate, key=tls.key, ca=tls.ca))

    def of_grpc_server(self) -> Callable[[], grpc.ServerCredentials] | None:
        """Return what makes credentials for one gRPC port at one address; ``None``: no TLS.

        They take new files by themselves, and must not be shared.
        """
        tls = self.tls
        if tls.certificate is None or tls.key is None:
            return None
        certificate, key = tls.certificate, tls.key
        newest = self.use(
            lambda: server_configuration(
                certificate=certificate,
                key=key,
                ca=tls.ca,
                client_certificate_required=tls.client_certificate_required,
            )
        )

        def credentials() -> grpc.ServerCredentials:
            renewals = _Renewals(newest)
            return grpc.dynamic_ssl_server_credentials(
                renewals.in_use,
                renewals,  # type: ignore[arg-type]  # the stub omits None, which gRPC documents
                require_client_authentication=tls.client_certificate_required,
            )

        return credentials

    def with_optional_client(self, protocol: str) -> Current[ssl.SSLContext] | None:
        """Return TLS for a port whose clients may log in instead of showing a certificate.

        ``protocol`` is its name in ALPN. ``None``: no TLS.
        """
        return self.of_port(is_optional=True, protocols=[protocol])

    def of_port(
        self, *, asks_clients: bool = True, is_optional: bool = False, protocols: Sequence[str] = ()
    ) -> Current[ssl.SSLContext] | None:
        """Return TLS for a port that OpenSSL serves; ``None``: no TLS."""
        tls = self.tls
        if tls.certificate is None or tls.key is None:
            return None
        certificate, key, connections = tls.certificate, tls.key, self.connections

        def make() -> ssl.SSLContext:
            context = server_context(
                certificate=certificate,
                key=key,
                ca=tls.ca,
                client_certificate_required=tls.client_certificate_required and asks_clients,
                is_optional=is_optional,
            )
            if protocols:
                context.set_alpn_protocols(protocols)
            if connections is not None:
                context.accepted = partial(connections.accepted, self._read_authorities())
            return context

        return self.use(make)

    def _read_authorities(self) -> Authorities:
        from ottla.common.security.chains import authorities_in  # noqa: PLC0415 -- large

        assert self.tls.ca is not None
        return authorities_in(self.tls.ca)

    def _stamps(self) -> object:
        return stamps_of((self.tls.certificate, self.tls.key, self.tls.ca))
