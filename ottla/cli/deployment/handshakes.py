"""Finds out which certificates a running broker presents and accepts, by a TLS handshake."""

import socket
import ssl
from pathlib import Path
from typing import Final

from cryptography import x509

from ottla.common.config.addresses import Address
from ottla.common.security.hosts import verify_hosts

HANDSHAKE_TIMEOUT_S: Final = 3.0
RELOADED_WITHIN_S: Final = 20.0
"""A broker looks at its files every five seconds."""

CERTIFICATE_NOT_ACCEPTED: Final = "its certificate is not accepted"


def presented_certificate(
    address: Address, authorities: str, credential: Path | None = None
) -> bytes:
    """Return a broker's certificate as DER.

    Raises :exc:`ssl.SSLError` if none of ``authorities`` vouches for it, and :exc:`OSError` if
    the broker is unavailable or rejects ``credential``, a file with a certificate and its key.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    verify_hosts(context)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    # In TLS 1.3, a client's handshake ends before the server has checked its certificate.
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.load_verify_locations(cadata=authorities)
    context.set_alpn_protocols(["h2"])
    if credential is not None:
        context.load_cert_chain(credential)
    with (
        socket.create_connection(address, HANDSHAKE_TIMEOUT_S) as plain,
        context.wrap_socket(plain, server_hostname=address.host) as connection,
    ):
        return connection.getpeercert(binary_form=True) or b""


def why_not_serving(address: Address, authorities: str) -> str | None:
    """Return why no broker with a certificate of these CAs responds there; ``None`` if one does."""
    try:
        presented_certificate(address, authorities)
    except ssl.SSLCertVerificationError as error:
        return f"{CERTIFICATE_NOT_ACCEPTED}, {error.verify_message}"
    except OSError as error:
        return error.strerror or "no response"
    return None


def issuer_at(address: Address) -> str | None:
    """Return the name of the CA in the certificate that is presented there, without trusting it."""
    try:
        presented = ssl.get_server_certificate(address, timeout=HANDSHAKE_TIMEOUT_S)
        issuer = x509.load_pem_x509_certificate(presented.encode()).issuer
    except OSError, ValueError:
        return None
    return issuer.rfc4514_string().removeprefix("CN=")


def is_listening(address: Address) -> bool:
    """Return whether anything accepts connections there."""
    try:
        socket.create_connection(address, HANDSHAKE_TIMEOUT_S).close()
    except OSError:
        return False
    return True
