"""Keeps pages of other sites from using an API through their visitors' browsers.

A browser reaches ports that the page's author cannot, and adds its user's password or certificate
automatically. So these checks come before authentication, and apply to every method:

* ``Host`` must be a known name. Otherwise a site could point its own name at this machine (DNS
  rebinding), and would be the same origin.
* ``Origin``, which browsers send with every POST and with every request whose response a script may
  read, must be this port or an allowed origin.
* Without ``Origin``, neither ``Sec-Fetch-Site`` nor ``Referer`` may name another site.

Over plain HTTP, a page can still cause a GET without any of these headers, though it cannot read
the response. A GET that changes state must therefore also pass :meth:`CrossSiteGuard.check_intent`.
"""

from collections.abc import Collection, Mapping
from functools import lru_cache
from ipaddress import ip_address
from typing import Final

from ottla.broker.http.port.errors import Headers, HttpRequestError
from ottla.common.config.brokers.http_api_settings import ALLOWED_ORIGINS, HOSTS

CLIENT_ID_HEADER: Final = "Ottla-Client-Id"

PREFLIGHT_CACHE_S: Final = 600
"""How long a browser may reuse a preflight. Each request is still checked when it arrives."""

_ADDRESS_CHARACTERS_MAX: Final = 64
_ADDRESSES_REMEMBERED: Final = 64
_ALWAYS: Final = (
    ("Cache-Control", "no-store"),
    ("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'"),
    ("Cross-Origin-Resource-Policy", "same-origin"),
    ("Vary", "Origin"),
    ("X-Content-Type-Options", "nosniff"),
)


class CrossSiteGuard:
    """Decides by a request's headers, whose names are in lower case."""

    def __init__(self, *, hosts: Collection[str], allowed_origins: Collection[str]) -> None:
        """``hosts`` are accepted in addition to IP addresses and ``localhost``."""
        self._names = frozenset(map(name_of, hosts))
        self._allowed_origins = allowed_origins

    def check(self, headers: Mapping[str, str]) -> None:
        """Raise :exc:`HttpRequestError` if another site may have caused the request."""
        host = headers.get("host", "")
        if not is_known(name_of(host), self._names):
            raise HttpRequestError(
                403,
                f"the host name {name_of(host)!r} is not known; use the broker's address, or add "
                f"the name to {HOSTS}",
            )
        if origin := headers.get("origin") or _referring_origin(headers):
            if origin in self._allowed_origins or origin.partition("://")[2] == host:
                return
        elif headers.get("sec-fetch-site", "none") in {"same-origin", "none"}:
            return
        raise HttpRequestError(
            403,
            f"requests from pages of {origin or 'other sites'} are not allowed; add the origin to "
            f"{ALLOWED_ORIGINS}",
        )

    def check_intent(self, headers: Mapping[str, str]) -> None:
        """Raise :exc:`HttpRequestError` unless a checked GET cannot be from an image or a link."""
        is_own_page = (
            headers.get("sec-fetch-site") == "same-origin"
            or _referring_origin(headers).partition("://")[2] == headers.get("host", "?")
        ) and headers.get("sec-fetch-mode") not in {"no-cors", "navigate"}
        if not (is_own_page or "origin" in headers or CLIENT_ID_HEADER.lower() in headers):
            raise HttpRequestError(
                403,
                "this GET request would change a group, and a page of another site could have "
                f"caused it; add the header '{CLIENT_ID_HEADER}: NAME'",
            )

    def response_headers(self, headers: Mapping[str, str]) -> Headers:
        """Return the headers of every response; only an allowed origin may read it."""
        origin = headers.get("origin", "")
        if origin not in self._allowed_origins:
            return _ALWAYS
        return (
            *_ALWAYS,
            ("Access-Control-Allow-Origin", origin),
            ("Access-Control-Allow-Credentials", "true"),
            ("Access-Control-Expose-Headers", "Retry-After, ETag, Ottla-Offset"),
        )

    def preflight_headers(self, headers: Mapping[str, str], methods: Collection[str]) -> Headers:
        """Return the additional headers of the response to a checked OPTIONS request."""
        allow = ", ".join(methods)
        if headers.get("origin") not in self._allowed_origins:
            return (("Allow", allow),)
        return (
            ("Allow", allow),
            ("Access-Control-Allow-Methods", allow),
            ("Access-Control-Allow-Headers", headers.get("access-control-request-headers", "")),
            ("Access-Control-Allow-Private-Network", "true"),
            ("Access-Control-Max-Age", str(PREFLIGHT_CACHE_S)),
        )


def _referring_origin(headers: Mapping[str, str]) -> str:
    return "/".join(headers.get("referer", "").split("/")[:3])


def name_of(host: str) -> str:
    """Return the value of a ``Host`` header in lower case, without its port or final dot."""
    if host.startswith("["):
        return host[1:].partition("]")[0].lower()
    return (host.rpartition(":")[0] if ":" in host else host).lower().removesuffix(".")


def is_known(name: str, names: Collection[str]) -> bool:
    """Return whether a host name is in ``names``, or is one that no other site can control."""
    if name in names or name == "localhost" or name.endswith(".localhost"):
        return True
    return len(name) <= _ADDRESS_CHARACTERS_MAX and _is_address(name)


@lru_cache(maxsize=_ADDRESSES_REMEMBERED)
def _is_address(name: str) -> bool:
    try:
        ip_address(name)
    except ValueError:
        return False
    return True
