"""Requests the probes of a broker on this machine."""

import http.client
from typing import Final

from ottla.cli.failure import CommandError
from ottla.common.config.addresses import Address

ANSWER_TIMEOUT_S: Final = 3.0
"""Less than a health check of Docker's or Kubernetes' usually waits."""

REASON_BYTES_MAX: Final = 1_000


def probe(listen: Address, *, synced: bool) -> str:
    """Return the response of a probe that passes; raises :exc:`CommandError` with the reason."""
    address = listen._replace(host="localhost") if listen.is_wildcard else listen
    path = "/syncedz?strict" if synced else "/readyz"
    connection = http.client.HTTPConnection(*address, timeout=ANSWER_TIMEOUT_S)
    try:
        connection.request("GET", path)
        answer = connection.getresponse()
        reason = answer.read(REASON_BYTES_MAX).decode(errors="replace").strip()
    except (OSError, http.client.HTTPException) as error:
        raise CommandError(f"no broker responds at http://{address}{path}: {error}") from error
    finally:
        connection.close()
    if answer.status != http.client.OK:
        raise CommandError(reason)
    return reason


def why_unhealthy(listen: Address, *, synced: bool) -> str | None:
    """Return why a probe fails; ``None`` if it passes."""
    try:
        probe(listen, synced=synced)
    except CommandError as error:
        return error.message
    return None
