"""Identifies the peer of a connection by its certificate.

A broker's certificate has the common name ``broker-<node.id>``, as written by ``ottla certs
create``; any other name is a client's. The client verifies a certificate's host names, which say
where a broker may be found. The server verifies the common name, which says who the peer is: a
client's certificate comes from the same CA, but is not a broker's.
"""

import re
from collections.abc import Iterable, Mapping
from typing import Final

from ottla.model.errors import ClusterAuthorizationError
from ottla.model.ids import BrokerId

BROKER_NAME_PREFIX: Final = "broker-"

INSTALLER: Final = "ottla-server"
"""The name in the certificate with which a server's installation changes its cluster."""

INSTALLER_PRINCIPAL: Final = f"User:CN={INSTALLER}"
"""A super user of the brokers that were installed from a join file, and only of those."""

_BROKER_NAME = re.compile(r"broker-(0|[1-9][0-9]{0,9})\Z")
_BROKER_ID_MAX: Final = 2**31 - 1
ANONYMOUS: Final = "User:ANONYMOUS"
"""A client without an identity, in Kafka's words."""

_COMMON_NAME: Final = "x509_common_name"
_CERTIFICATE: Final = "x509_pem_cert"


def authentication_of(pem: str, name: str | None) -> dict[str, list[bytes]]:
    """Return the ``auth_context()`` of a peer with this certificate and common name."""
    return {_CERTIFICATE: [pem.encode()], _COMMON_NAME: [] if name is None else [name.encode()]}


def common_name(authentication: Mapping[str, Iterable[bytes]]) -> str | None:
    """Return the name in the certificate that a gRPC peer has shown; ``None`` without one.

    ``authentication`` is a call's ``auth_context()``.
    """
    names = list(authentication.get(_COMMON_NAME, ()))
    return names[0].decode(errors="replace") if len(names) == 1 else None


def has_certificate(authentication: Mapping[str, Iterable[bytes]]) -> bool:
    """Return whether a gRPC peer has shown a certificate, which the handshake has verified."""
    return _CERTIFICATE in authentication or _COMMON_NAME in authentication


def is_broker_name(name: str) -> bool:
    """Return whether a certificate's common name has the form of a broker's."""
    return _BROKER_NAME.match(name) is not None


def broker_of(authentication: Mapping[str, Iterable[bytes]]) -> BrokerId | None:
    """Return the broker that a certificate was made for; ``None`` if it is not a broker's."""
    match = _BROKER_NAME.match(common_name(authentication) or "")
    if match is None or int(match[1]) > _BROKER_ID_MAX:
        return None
    return BrokerId(int(match[1]))


def check_broker(authentication: Mapping[str, Iterable[bytes]], claimed: BrokerId) -> None:
    """Check that the caller that claims to be broker ``claimed`` may do so.

    If it has shown a certificate, that must be the broker's. This does not authenticate a caller
    without one: :mod:`ottla.cluster.rpc.guard` has done that before.

    ``authentication`` is a call's ``auth_context()``. Raises :exc:`ClusterAuthorizationError`.
    """
    if not has_certificate(authentication):
        return
    if broker_of(authentication) != claimed:
        raise ClusterAuthorizationError(
            f"the caller claims to be broker {claimed}, but its certificate has the common name "
            f"{common_name(authentication)!r}, not {BROKER_NAME_PREFIX}{claimed}; give every "
            "broker a certificate of its own from the cluster's CA (ottla certs create --out "
            "CA_DIR --brokers N)"
        )
