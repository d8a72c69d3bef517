"""Performs a server's TLS handshake, and explains a failure in an operator's terms."""

import asyncio
import socket
import ssl
from typing import Final

from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.scheduler import Work, running_scheduler, turn, work_for
from ottla.common.security.tls import report_handshake
from ottla.common.security.tls_reads import ExactReads
from ottla.model.limits import KAFKA_TLS_HANDSHAKE_TIME_MAX_S, KAFKA_TLS_SHUTDOWN_TIME_MAX_S
from ottla.model.load import NOT_LOGGED_IN

HANDSHAKE_FAILED: Final = Event("tls.handshake_failed", Severity.WARNING)

_NO_TLS: Final = "the client does not use TLS, but this listener does; set security.protocol"

_REASONS: Final = {
    "HTTP_REQUEST": _NO_TLS,
    "WRONG_VERSION_NUMBER": _NO_TLS,
    "PACKET_LENGTH_TOO_LONG": _NO_TLS,
    "RECORD_LAYER_FAILURE": _NO_TLS,
    "UNSUPPORTED_PROTOCOL": "the client supports only TLS versions older than 1.2",
    "NO_SHARED_CIPHER": "the client has no cipher in common with this broker",
    "PEER_DID_NOT_RETURN_A_CERTIFICATE": "the client presented no certificate, but this listener "
    "requires one issued by ssl.ca.location",
    "TLSV1_ALERT_UNKNOWN_CA": "the client does not trust the CA of this broker's certificate",
    "TLSV13_ALERT_CERTIFICATE_REQUIRED": "the client requires a certificate",
    "SSLV3_ALERT_BAD_CERTIFICATE": "the client does not accept this broker's certificate",
    "SSLV3_ALERT_CERTIFICATE_UNKNOWN": "the client does not accept this broker's certificate",
    "SSLV3_ALERT_CERTIFICATE_EXPIRED": "the client reports that this broker's certificate has "
    "expired; check both clocks, or run 'ottla certs renew --out DIR'",
}

HANDSHAKE_COST_S: Final = 0.004
"""The event loop's time for a handshake on a slow machine."""


async def wait_to_shake_hands(host: str) -> None:
    """Wait for the turn of a client's handshake, which then runs in the transport's callbacks."""
    work_for(NOT_LOGGED_IN, "", host)
    await turn(Work.REQUEST)
    running_scheduler().charge(HANDSHAKE_COST_S)


async def accept_tls(
    accepted: socket.socket, protocol: asyncio.Protocol, context: ssl.SSLContext, *, port: str
) -> asyncio.Transport:
    """Connect ``protocol`` to a client over TLS; log and raise :exc:`OSError` if that fails."""
    host = accepted.getpeername()[0]
    await wait_to_shake_hands(host)
    try:
        transport, _ = await asyncio.get_running_loop().connect_accepted_socket(
            lambda: ExactReads(protocol),
            accepted,
            ssl=context,
            ssl_handshake_timeout=KAFKA_TLS_HANDSHAKE_TIME_MAX_S,
            ssl_shutdown_timeout=KAFKA_TLS_SHUTDOWN_TIME_MAX_S,
        )
    except OSError as error:
        reason = why_no_handshake(error)
        emit(HANDSHAKE_FAILED, about=(port, host, reason), port=port, client=host, reason=reason)
        raise
    report_handshake(context, transport)
    return transport


def why_no_handshake(error: OSError) -> str:
    """Return what the client, or its certificate, did wrong."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"the client's certificate is not accepted: {error.verify_message}"
    reason = getattr(error, "reason", None)
    if isinstance(reason, str):
        return _REASONS.get(reason, f"TLS failed: {reason.lower().replace('_', ' ')}")
    return str(error) or "the client disconnected or sent nothing"
