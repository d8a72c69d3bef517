"""Rejects cross-site requests, and restricts what a page may load.

On an open cluster the port needs no login. Another site must therefore neither send forms here,
which ``Origin`` reveals, nor read pages by pointing its own name at this machine, which ``Host``
reveals.

A reverse proxy may send the broker's address as ``Host``. Then a form is taken if its ``Origin`` is
a name in ``http.console.hosts``, or is a known name that the browser or the proxy confirms.
"""

import re
from collections.abc import Collection, Mapping
from typing import Final, NamedTuple

from ottla.broker.http.port.cross_site import is_known, name_of

SAFE_METHODS: Final = frozenset({"GET", "HEAD"})
FORM_TYPE: Final = "application/x-www-form-urlencoded"

_OTHER_SITE: Final = (
    "A page of another site sent this. Nothing was changed. If the console is behind a proxy, add "
    "the proxy's name, with its port if the address has one, to http.console.hosts."
)
_FORM_START: Final = re.compile(rb"[\w.%+*~-]+=|\Z")

HEADERS: Final[Mapping[str, str]] = {
    "Content-Security-Policy": "default-src 'none'; style-src 'self'; script-src 'self'; "
    "img-src 'self' data:; connect-src 'self'; form-action 'self'; "
    "base-uri 'none'; frame-ancestors 'none'",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "same-origin",
    "Cache-Control": "no-store",
}


class Transport(NamedTuple):
    """How a request has come."""

    is_encrypted: bool = False
    has_certificate: bool = False
    """The client has shown one, and the handshake has verified it."""


def why_refused(
    method: str, headers: Mapping[str, str], names: Collection[str], proxies: Collection[str] = ()
) -> str | None:
    """Return in one sentence why a request is not served; ``None``: it is.

    ``headers`` has lower-case names; ``names`` are all that the console may be opened by, and
    ``proxies`` the configured ones among them.
    """
    names = {*names, *map(name_of, proxies)}
    host = headers.get("host", "")
    if not is_known(name_of(host), names):
        return (
            f"This console does not know the name {name_of(host)!r}. Open it by the broker's "
            "address, or add the name to http.console.hosts."
        )
    if method in SAFE_METHODS:
        return None
    origin = headers.get("origin")
    if origin is not None and not _is_own(origin.partition("://")[2], headers, names, proxies):
        return _OTHER_SITE
    if headers.get("sec-fetch-site", "same-origin") not in {"same-origin", "none"}:
        return _OTHER_SITE
    return None


def is_form(headers: Mapping[str, str], body: bytes) -> bool:
    """Return whether a body is a form; programs such as curl label any body as one."""
    kind = headers.get("content-type", FORM_TYPE).partition(";")[0].strip().lower()
    return kind == FORM_TYPE and _FORM_START.match(body) is not None


def _is_own(
    origin: str, headers: Mapping[str, str], names: Collection[str], proxies: Collection[str]
) -> bool:
    """Return whether the page at ``origin``, a host with its port, is one of this console."""
    if origin == headers.get("host") or origin.lower() in proxies:
        return True
    # No page can set either header: the first is the browser's, the second needs our consent.
    forwarded = headers.get("x-forwarded-host", "").partition(",")[0].strip()
    is_confirmed = headers.get("sec-fetch-site") == "same-origin" or origin == forwarded
    return is_confirmed and is_known(name_of(origin), names)
