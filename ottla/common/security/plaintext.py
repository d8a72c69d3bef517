"""Decides whether a password may cross a connection, for the HTTP APIs, metrics and the console."""

from functools import lru_cache
from ipaddress import ip_address


def is_private(local_host: str, *, is_encrypted: bool) -> bool:
    """Return whether a connection to this address is encrypted, or stays on this machine."""
    return is_encrypted or _is_loopback(local_host)


def plaintext_rejection(*, has_tls: bool) -> str:
    """Return the reason and the remedy for a login on a connection that is not private."""
    needs = "" if has_tls else ", for which the broker needs ssl.certificate.location"
    return f"a login would be sent in plaintext; use https{needs}"


@lru_cache(maxsize=64)
def _is_loopback(local_host: str) -> bool:
    try:
        return ip_address(local_host).is_loopback
    except ValueError:
        return False
