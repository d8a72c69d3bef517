"""Turns PEM files into credentials, and reports their errors before anything starts.

gRPC accepts any bytes as a certificate, and reports a bad one only much later, as a failed
connection in the peer's log. So the files are first loaded with OpenSSL, through the standard
library, to check that they are PEM, that the key has no password, and that key and certificate
match. Every problem is an :exc:`~ottla.model.errors.InvalidConfigError` that names the file.

Whether others would accept a broker's certificate is decided in
:mod:`ottla.common.security.certificate_checks`.
"""

import codecs
import os
import ssl
from collections.abc import Callable, Iterable
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Final

from ottla.common.security.hosts import verify_hosts
from ottla.model.errors import InvalidConfigError

if TYPE_CHECKING:
    import asyncio

    import grpc

PEM_BYTES_MAX: Final = 4 << 20
"""All authorities that browsers trust are a twentieth of this."""

_GRPC_ROOTS_VARIABLE: Final = "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"


def server_configuration(
    *, certificate: Path, key: Path, ca: Path | None, client_certificate_required: bool
) -> grpc.ServerCertificateConfiguration:
    """Return a gRPC server's TLS configuration; mutual TLS if clients must show certificates.

    Raises :exc:`InvalidConfigError`. Reads files: may wait for the disk.
    """
    import grpc  # noqa: PLC0415 -- not every client loads it

    assert ca is not None or not client_certificate_required, "nothing to check clients against"
    authorities = None if ca is None else _checked_authorities(ca)
    return grpc.ssl_server_certificate_configuration(
        [_checked_pair(certificate, key)], root_certificates=authorities
    )


class ServerContext(ssl.SSLContext):
    """TLS for a port."""

    accepted: Callable[[asyncio.BaseTransport], None] | None = None
    """Gets each connection after its handshake, from :func:`report_handshake`."""


def report_handshake(context: ssl.SSLContext, transport: asyncio.BaseTransport) -> None:
    """Call it for each connection that a port has accepted, before it is served."""
    if isinstance(context, ServerContext) and context.accepted is not None:
        context.accepted(transport)


def server_context(
    *,
    certificate: Path,
    key: Path,
    ca: Path | None,
    client_certificate_required: bool,
    is_optional: bool = False,
) -> ServerContext:
    """Return what a port needs to serve TLS by OpenSSL; the files mean what they mean for gRPC.

    With ``is_optional`` a client may omit the required certificate; one that it shows is verified.

    Raises :exc:`InvalidConfigError`. Reads files: may wait for the disk.
    """
    assert ca is not None or not client_certificate_required, "nothing to check clients against"
    context = ServerContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    _checked_pair(certificate, key, context)
    if ca is not None and client_certificate_required:
        _checked_authorities(ca, context)
        context.verify_mode = ssl.CERT_OPTIONAL if is_optional else ssl.CERT_REQUIRED
    return context


def client_context(
    *, certificate: Path | None, key: Path | None, ca: Path | None
) -> ssl.SSLContext:
    """Return the other side of :func:`server_context`. Raises as that does.

    Without ``ca``, the system's authorities are trusted.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    verify_hosts(context)
    if certificate is not None and key is not None:
        _checked_pair(certificate, key, context)
    if ca is None:
        context.load_default_certs()
    else:
        _checked_authorities(ca, context)
    return context


def channel_credentials(
    *, ca: Path | None, certificate: Path | None = None, key: Path | None = None
) -> grpc.ChannelCredentials:
    """Return what a gRPC client needs to connect over TLS.

    ``ca`` has the authorities to trust; ``None``: those that gRPC brings along. ``certificate`` and
    ``key`` are for brokers that ask who is there (mutual TLS); both or neither.

    Raises :exc:`InvalidConfigError`. Reads files: may wait for the disk.
    """
    import grpc  # noqa: PLC0415 -- not every client loads it

    if (certificate is None) != (key is None):
        raise InvalidConfigError(
            "a certificate and its private key must be specified together, but only "
            f"{certificate or key} is set"
        )
    if certificate is None or key is None:
        return grpc.ssl_channel_credentials(None if ca is None else _checked_authorities(ca))
    credentials = peer_credentials(certificate=certificate, key=key, ca=ca)
    from ottla.common.security.chains import chain_of, why_unusable_by_grpc  # noqa: PLC0415 -- large

    if reason := why_unusable_by_grpc(chain_of(certificate, ca)):
        raise InvalidConfigError(f"gRPC cannot use the certificate in {certificate}: {reason}")
    return credentials


def peer_credentials(*, certificate: Path, key: Path, ca: Path | None) -> grpc.ChannelCredentials:
    """Return what a broker needs to connect to the other brokers of its cluster over TLS.

    It shows its own certificate, the one that it serves with, and trusts the authorities that it
    has clients checked against; without any, those that gRPC brings along.

    Raises :exc:`InvalidConfigError`. Reads files: may wait for the disk.
    """
    import grpc  # noqa: PLC0415 -- not every client loads it

    authorities = None if ca is None else _checked_authorities(ca)
    return grpc.ssl_channel_credentials(authorities, *_checked_pair(certificate, key))


def grpc_context(*, certificate: Path | None, key: Path | None, ca: Path | None) -> ssl.SSLContext:
    """Return :func:`channel_credentials` for OpenSSL: it accepts the same certificates."""
    context = client_context(certificate=certificate, key=key, ca=ca or _authorities_of_grpc())
    context.set_alpn_protocols(["h2"])
    return context


def _authorities_of_grpc() -> Path | None:
    """Return the file that grpcio trusts by default; Debian's has none, and trusts the system's."""
    files = [Path(os.environ.get(_GRPC_ROOTS_VARIABLE, ""))]
    if (package := find_spec("grpc")) is not None and package.origin is not None:
        files.append(Path(package.origin).parent / "_cython" / "_credentials" / "roots.pem")
    return next(filter(Path.is_file, files), None)


def stamps_of(files: Iterable[Path | None]) -> list[tuple[int, int, int] | None]:
    """Return what changes with each file. Waits for the disk."""
    found: list[tuple[int, int, int] | None] = []
    for file in files:
        try:
            status = None if file is None else file.stat()
        except OSError:
            status = None
        found.append(status and (status.st_mtime_ns, status.st_ino, status.st_size))
    return found


def _checked_authorities(ca: Path, context: ssl.SSLContext | None = None) -> bytes:
    """Return the file's content, after loading it into ``context``."""
    content = _read(ca, "CA certificates")
    context = context or ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    # As for gRPC and Java, an intermediate authority in the file is trusted without its root.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    try:
        context.load_verify_locations(cafile=ca)
    except ssl.SSLError as error:
        raise InvalidConfigError(
            f"{ca} has no certificate in PEM form (-----BEGIN CERTIFICATE-----); specify a file "
            "with the trusted CA certificates"
        ) from error
    except OSError as error:  # replaced since it was read
        raise InvalidConfigError(f"cannot read {ca}: {error.strerror}") from error
    return content


def _checked_pair(
    certificate: Path, key: Path, context: ssl.SSLContext | None = None
) -> tuple[bytes, bytes]:
    """Return the contents of key and certificate, after loading them into ``context``."""
    certificate_pem = _read(certificate, "certificate")
    key_pem = _read(key, "private key")
    _check_has(certificate, certificate_pem, b"CERTIFICATE-----", "certificate")
    _check_has(key, key_pem, b"PRIVATE KEY-----", "private key")

    def no_password() -> str:
        raise InvalidConfigError(
            f"the private key {key} has a password, which Ottla does not support; remove it with: "
            f"openssl pkey -in {key} -out NEW"
        )

    context = context or ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    try:
        context.load_cert_chain(certificate, key, no_password)
    except ssl.SSLError as error:
        if error.reason == "KEY_VALUES_MISMATCH":
            raise InvalidConfigError(
                f"the private key {key} does not belong to the certificate {certificate}; specify "
                "the matching key, and put that certificate first in its file"
            ) from error
        raise InvalidConfigError(
            f"OpenSSL cannot use the certificate {certificate} with the private key {key}: "
            f"{error.reason or error}; inspect both with: openssl x509 -text, openssl pkey -check"
        ) from error
    except OSError as error:  # replaced since it was read
        raise InvalidConfigError(f"cannot read {certificate} or {key}: {error.strerror}") from error
    return key_pem, certificate_pem


def _check_has(file: Path, content: bytes, label: bytes, what: str) -> None:
    if label not in content:
        raise InvalidConfigError(
            f"{file} has no {what} in PEM form (-----BEGIN ... {label.decode()}); specify a PEM "
            "file"
        )


def _read(file: Path, what: str) -> bytes:
    try:
        with file.open("rb") as stream:
            content = stream.read(PEM_BYTES_MAX + 1)
    except OSError as error:
        raise InvalidConfigError(f"cannot read the {what} in {file}: {error.strerror}") from error
    if len(content) > PEM_BYTES_MAX:
        raise InvalidConfigError(f"{file} has more than {PEM_BYTES_MAX} bytes; specify a PEM file")
    # OpenSSL skips byte order marks, and gRPC's library does not.
    return content.replace(codecs.BOM_UTF8, b"")
