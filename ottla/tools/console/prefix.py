"""Serves the console under a sub-path of a reverse proxy.

The proxy removes the sub-path from each request, and names it in ``X-Forwarded-Prefix``. Pages and
templates write their links from the root; the prefix is added here, to all of them at once.
"""

import re
from collections.abc import Mapping
from typing import Final
from urllib.parse import urlsplit

from starlette.datastructures import Headers, MutableHeaders
from starlette.types import ASGIApp, Message, Receive, Scope, Send

_PREFIX: Final = re.compile(r"(/[A-Za-z0-9._~%:@-]+)+")
"""A path that needs no escaping in HTML, and that a browser cannot take for another host."""

_LINK: Final = re.compile(r'\s(?:href|src|action|formaction)="(?=/)')
"""Matches no text of users, because templates escape their quotation marks."""


def _prefix_in(headers: Mapping[str, str]) -> str:
    prefix = headers.get("x-forwarded-prefix", "").rstrip("/")
    return prefix if _PREFIX.fullmatch(prefix) else ""


def with_prefix(html: str, headers: Mapping[str, str]) -> str:
    """Return a page whose links have the prefix of the request with these headers."""
    prefix = _prefix_in(headers)
    return _LINK.sub(rf"\g<0>{prefix}", html) if prefix else html


class PrefixedRedirects:
    """Middleware that gives redirects the prefix, and no host: a proxy may have replaced that."""

    def __init__(self, app: ASGIApp) -> None:
        self._application = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Serve one request."""

        async def send_prefixed(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = MutableHeaders(scope=message)
                if location := headers.get("location"):
                    path = urlsplit(location)._replace(scheme="", netloc="").geturl()
                    headers["location"] = _prefix_in(Headers(scope=scope)) + path
            await send(message)

        await self._application(scope, receive, send_prefixed)
