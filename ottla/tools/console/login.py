"""Logging in and out, with HTTP Basic authentication.

The browser keeps the password and sends it with each request, so every broker serves the same
login, and no cookie reaches the other ports of a host. A browser cannot be told to forget a
password. To log out, ``console.js`` therefore logs in again as :data:`LOGGED_OUT`, which replaces
it, and which counts as no login.
"""

import base64
import binascii
import re
from typing import Final

from starlette.requests import Request
from starlette.responses import RedirectResponse, Response

from ottla.broker.http.port.errors import LOGIN
from ottla.model.errors import AuthenticationError, OttlaError
from ottla.tools.console.clients import Credentials
from ottla.tools.console.page import Page, sentence_of

LOGGED_OUT: Final = Credentials("logged-out", "logged-out")
UNAUTHORIZED: Final = 401

_LOGGED_OUT_HERE: Final = (
    "You are logged out at this address. If you have logged in at another broker's address, log "
    "out there too, or close the browser."
)

_CHALLENGE: Final = dict([LOGIN])
_OWN_PAGE: Final = re.compile(r"/[a-z][!-~]*")


def user_of(request: Request) -> Credentials:
    """Return who has logged in; empty if nobody has."""
    sent = _sent(request)
    return Credentials() if sent == LOGGED_OUT else sent


async def log_in(page: Page) -> Response:
    """Make the browser ask for a user name and password, and verify them."""
    if not page.user.username:
        raise AuthenticationError("log in with a user of the cluster")
    await page.admin()
    target = page.asked("next")
    return RedirectResponse(target, 303) if _OWN_PAGE.fullmatch(target) else page.go_to()


async def log_out(page: Page) -> Response:
    """Reject every login but :data:`LOGGED_OUT`, so that the browser keeps that one."""
    if _sent(page.request) == LOGGED_OUT:
        return Response(status_code=204)
    return Response(status_code=UNAUTHORIZED, headers=_CHALLENGE)


async def login_page(page: Page, error: OttlaError) -> Response:
    """Say how to log in. The browser asks at once, but not after a logout, or in a refresh."""
    is_logged_out = _sent(page.request) == LOGGED_OUT
    response = await page.render(
        "login.html",
        status=UNAUTHORIZED,
        sentence=_LOGGED_OUT_HERE if is_logged_out else sentence_of(error),
    )
    if page.request.url.path == "/login" or not (is_logged_out or page.is_refresh):
        response.headers.update(_CHALLENGE)
    return response


def _sent(request: Request) -> Credentials:
    """Parse the credentials that a browser sent; empty if they are malformed."""
    scheme, _, encoded = request.headers.get("authorization", "").partition(" ")
    if scheme.lower() != "basic":
        return Credentials()
    try:
        name, _, password = base64.b64decode(encoded, validate=True).decode().partition(":")
    except binascii.Error, UnicodeDecodeError:
        return Credentials()
    return Credentials(name, password)
