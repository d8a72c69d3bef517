"""Closes the connections that a withdrawn CA has vouched for, or whose certificate has expired.

TLS checks a certificate only in the handshake, and removing a CA is the only way to revoke one. So
every listener records each client's certificates, with the CAs that were trusted at the time. When
one of those is gone, the certificates are judged again. A client's connection also ends
with its certificate. That of a broker does not, so that replication outlasts a late renewal.

A guard without its proof is closed. So a withdrawal also closes the valid connections on gRPC's own
ports that have made no call, because gRPC reveals a certificate only with a call.

Records are kept by the connection's addresses, and are forgotten when no socket has those.
"""

import asyncio
import ssl
from collections.abc import Callable
from functools import cache, partial
from typing import Final, NamedTuple

from cryptography import x509

from ottla.common.runtime.dropping import Ends, drop_where
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.security.chains import Authorities, certificates_of, is_vouched_for
from ottla.common.security.identity import is_broker_name

CONNECTION_CLOSED: Final = Event("tls.connection_closed", Severity.WARNING)

FORGETTING_MIN: Final = 1_000
"""Closed connections are looked for when the records have doubled, and are at least so many."""

_WITHDRAWN: Final = "its certificate is not known to be from a CA in ssl.ca.location"
_EXPIRED: Final = "its certificate has expired"


class _Record(NamedTuple):
    certificates: bytes
    """In PEM form; the peer's own is the first."""
    trusted: Authorities


class VouchedConnections:
    """Of one broker. :meth:`review` runs on a thread, beside the other methods."""

    def __init__(self, authorities: Callable[[], Authorities]) -> None:
        """``authorities`` returns those that new handshakes trust."""
        self._authorities = authorities
        self._reviewed = authorities()
        self._records: dict[Ends, _Record] = {}
        self._grpc_ports: set[int] = set()
        self._forgetting_at = FORGETTING_MIN

    def __len__(self) -> int:
        return len(self._records)

    def accepted(self, trusted: Authorities, transport: asyncio.BaseTransport) -> None:
        """Record a connection whose handshake has trusted these CAs."""
        tls, peer = transport.get_extra_info("ssl_object"), transport.get_extra_info("peername")
        own = None if tls is None or peer is None else tls.getpeercert(binary_form=True)
        if own is not None:
            chain = [own, *tls.get_verified_chain()[1:]]
            ends = Ends.of(transport.get_extra_info("sockname")[1], peer)
            pem = "".join(map(ssl.DER_cert_to_PEM_cert, chain)).encode()
            self._records[ends] = _Record(pem, trusted)

    def expect_calls(self, port: int) -> None:
        """Note a port of gRPC's own, on which every connection has a certificate."""
        self._grpc_ports = self._grpc_ports | {port}

    def called(self, ends: Ends, certificates: bytes) -> None:
        """Record the connection of a call on such a port."""
        known = self._records.get(ends)
        if known is None or known.certificates != certificates:
            # Its handshake may have preceded a reload that is not reviewed yet.
            self._records[ends] = _Record(certificates, self._reviewed | self._authorities())

    def review(self, now_ms: int) -> bool:
        """Close what is no longer vouched for; return whether a CA was withdrawn since last time.

        Raises :exc:`OSError` if the sockets cannot be listed; the next call then does the work.
        """
        current, before = self._authorities(), self._records.copy()
        is_withdrawal = not self._reviewed <= current
        objection = cache(partial(self._objection, current=current, now_ms=now_ms))
        if (
            is_withdrawal
            or len(before) >= self._forgetting_at
            or any(map(objection, before.values()))
        ):
            self._sweep(before, objection, current, closes_unknown=is_withdrawal)
        self._reviewed = current
        return is_withdrawal

    def _sweep(
        self,
        before: dict[Ends, _Record],
        objection: Callable[[_Record], str],
        current: Authorities,
        *,
        closes_unknown: bool,
    ) -> None:
        still_open: set[Ends] = set()

        def is_dropped(ends: Ends) -> bool:
            still_open.add(ends)
            if (record := self._records.get(ends)) is not None:
                reason = objection(record)
            else:
                is_unknown = ends.peer_ip and ends.local_port in self._grpc_ports
                reason = _WITHDRAWN if closes_unknown and is_unknown else ""
            if reason:
                host, port = ends.peer_ip, ends.local_port
                emit(CONNECTION_CLOSED, about=(host, port), client=host, port=port, reason=reason)
            return bool(reason)

        drop_where(is_dropped)
        for ends, record in before.items():
            if self._records.get(ends) is not record:
                continue  # a new connection has the same addresses
            if ends not in still_open:
                del self._records[ends]
            elif not objection(record):
                self._records[ends] = record._replace(trusted=current)
        self._forgetting_at = max(FORGETTING_MIN, 2 * len(self._records))

    def _objection(self, record: _Record, *, current: Authorities, now_ms: int) -> str:
        """Return why a connection must be closed; empty if it need not."""
        certificates = certificates_of(record.certificates)
        if not record.trusted <= current and not is_vouched_for(certificates, current):
            return _WITHDRAWN
        if any(_is_of_expired_client(each, now_ms) for each in certificates[:1]):
            return _EXPIRED
        return ""


def _is_of_expired_client(certificate: x509.Certificate, now_ms: int) -> bool:
    if certificate.not_valid_after_utc.timestamp() * 1000 >= now_ms:
        return False
    names = certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
    return not any(is_broker_name(str(each.value)) for each in names)
