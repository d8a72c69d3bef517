"""The one rule by which a server's certificate is valid for a host.

gRPC's library has a rule that cannot be changed, and OpenSSL has another. So connections by OpenSSL
do not use OpenSSL's rule but this one, which is gRPC's:

* Names are compared without regard to case, or to a dot at the end.
* ``*.example.org`` stands for exactly one label.
* An IP address may also be written as a DNS name.
* The common name counts only if there is no DNS name.

A broker checks its own certificate by the same rule, but leaves out the names that some clients
ignore (:func:`ottla.common.security.chains.hosts_in`). So whatever passes that check passes
everywhere.
"""

import ssl
from collections.abc import Iterable
from ipaddress import ip_address
from typing import Any, Final

_HOSTS_NAMED_MAX: Final = 5
"""Of a certificate's hosts, in an error."""


def is_among(host: str, hosts: Iterable[str]) -> bool:
    """Return whether a certificate with ``hosts`` is valid for ``host``."""
    if (address := as_address(host)) is not None:
        return address in map(as_address, hosts)
    name = _as_name(host)
    return not {name, f"*.{name.partition('.')[2]}"}.isdisjoint(map(_as_name, hosts))


def spelled_for_grpc(host: str) -> str:
    """Return an IPv6 address in its usual form, because gRPC compares addresses as text."""
    return host if "%" in host or "." in host else as_address(host) or host


def verify_hosts(context: ssl.SSLContext) -> None:
    """Make a client's handshakes fail unless the certificate is valid for ``server_hostname``."""
    context.check_hostname = False
    context.sslobject_class = _VerifyingObject
    context.sslsocket_class = _VerifyingSocket


class _VerifyingObject(ssl.SSLObject):
    def do_handshake(self) -> None:
        super().do_handshake()
        _verify(self)


class _VerifyingSocket(ssl.SSLSocket):
    def do_handshake(self, block: bool = False) -> None:  # noqa: FBT001, FBT002 -- as in ssl
        super().do_handshake(block)
        _verify(self)


def _verify(end: ssl.SSLObject | ssl.SSLSocket) -> None:
    if end.context.verify_mode == ssl.CERT_NONE:
        return
    certificate: dict[str, Any] = end.getpeercert() or {}
    alternative = certificate.get("subjectAltName", ())
    hosts = [name for kind, name in alternative if kind in {"DNS", "IP Address"}]
    if "DNS" not in dict(alternative):
        parts = (part for parts in certificate.get("subject", ()) for part in parts)
        hosts += [value for key, value in parts if key == "commonName"]
    if not end.server_hostname or not is_among(end.server_hostname, hosts):
        named = ", ".join(hosts[:_HOSTS_NAMED_MAX]) or "no host"
        mismatch = f"it is valid for {named}, but not for {end.server_hostname}"
        error = ssl.SSLCertVerificationError(
            ssl.SSL_ERROR_SSL, f"certificate verify failed: {mismatch}"
        )
        error.reason, error.verify_message = "CERTIFICATE_VERIFY_FAILED", mismatch
        raise error


def _as_name(host: str) -> str:
    return host.lower().removesuffix(".")


def as_address(host: str) -> str | None:
    """Return an IP address in its usual form, or ``None`` for a name."""
    try:
        return str(ip_address(host.partition("%")[0].strip()))
    except ValueError:
        return None
