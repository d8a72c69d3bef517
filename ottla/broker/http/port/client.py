"""The client of an HTTP connection."""

import ssl
from collections.abc import Sequence
from typing import Any

from msgspec import Struct

from ottla.common.security.plaintext import is_private


class Client(Struct, frozen=True, kw_only=True):
    """What the connection shows of a client."""

    local: tuple[str, int]
    remote: tuple[str, int]
    is_encrypted: bool
    certificate: str | None
    """In PEM form; the handshake has verified it."""

    @classmethod
    def of(cls, local: Sequence[Any], remote: Sequence[Any], tls: ssl.SSLObject | None) -> Client:
        """Describe a connection by the addresses of its socket, after any handshake."""
        certificate = None if tls is None else tls.getpeercert(binary_form=True)
        return cls(
            local=(local[0].removeprefix("::ffff:"), local[1]),
            remote=(remote[0].removeprefix("::ffff:"), remote[1]),
            is_encrypted=tls is not None,
            certificate=None if certificate is None else ssl.DER_cert_to_PEM_cert(certificate),
        )

    @property
    def is_private(self) -> bool:
        """Whether a password is safe on the connection: it is encrypted, or stays here."""
        return is_private(self.local[0], is_encrypted=self.is_encrypted)
