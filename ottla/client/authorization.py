"""The credentials that a client sends with each call: a user and password, or a token.

Tokens expire. The token source is called again when a fifth of the token's lifetime is left. That
happens on a thread, because it may contact a provider, and calls never wait for it. If it fails it
is retried, and the current token is still sent. Only an event loop that was paused can miss that
moment; its next call then waits for a token.
"""

import asyncio
import base64
import logging
import time
from collections.abc import Callable
from typing import Final, Protocol

from ottla.client.backoff import Backoff
from ottla.client.profile import TOKEN_LIFETIME_S, token_end_s, token_supply
from ottla.client.settings import ConnectionSettings
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.model.errors import AuthenticationError

RENEWED_AFTER: Final = 0.8
"""Of the time that is left when a token comes. librdkafka's figure."""

OVERDUE_AFTER: Final = 0.95
"""Of the same time. The rest is for the way to the broker, and for its clock."""

RENEWAL_INTERVAL_MIN_S: Final = 1.0
"""Between two questions for a token that ends at once."""

RENEWAL_INTERVAL_MAX_S: Final = 3_600.0
"""Clocks are set, and machines sleep: look at the time now and then."""

RETRY_MIN_MS: Final = 1_000
RETRY_MAX_MS: Final = 30_000
"""A provider that is down has many clients that ask."""

SUPPLY_TIME_MAX_S: Final = 30
"""For one token. Its function goes on in its thread, but is not waited for."""

_log = logging.getLogger(__name__)


class TokenTimeoutError(AuthenticationError):
    """The token provider did not respond in time; no credentials were rejected."""

    retriable = True


class Authorization(Protocol):
    """Says who the client is."""

    @property
    def header(self) -> str:
        """HTTP's ``authorization``."""

    async def current_header(self) -> str:
        """Return the header, after trying to replace a token that is about to expire."""

    async def begin(self) -> None:
        """Have a header ready. Harmless if there is one."""

    async def end(self) -> None:
        """Ask for nothing any more."""


class PasswordAuthorization:
    """A user and its password; never changes."""

    def __init__(self, user: str, password: str) -> None:
        encoded = base64.b64encode(f"{user}:{password}".encode()).decode()
        self.header = f"Basic {encoded}"

    async def current_header(self) -> str:
        """See :class:`Authorization`."""
        return self.header

    async def begin(self) -> None:
        """See :class:`Authorization`."""

    async def end(self) -> None:
        """See :class:`Authorization`."""


class TokenAuthorization:
    """The newest token of whatever gives them."""

    def __init__(self, supply: Callable[[], str]) -> None:
        self._supply = supply
        self._renewal: asyncio.Task[None] | None = None
        self._overdue_s = 0.0
        self._catching_up: asyncio.Task[float] | None = None
        self.header = ""

    async def current_header(self) -> str:
        """See :class:`Authorization`. If the provider fails, the broker judges the old token."""
        if time.time() >= self._overdue_s:
            if self._catching_up is None or self._catching_up.done():
                self._catching_up = may_go_unretrieved(asyncio.create_task(self.renew()))
            await asyncio.wait([self._catching_up])
        return self.header

    async def begin(self) -> None:
        """See :class:`Authorization`. Raises what the supply of tokens raises."""
        if not self.header:
            until_next_s = await self.renew()
            if self._renewal is None:
                self._renewal = asyncio.create_task(self._keep_new(until_next_s))

    async def end(self) -> None:
        """See :class:`Authorization`."""
        tasks = [each for each in (self._renewal, self._catching_up) if each is not None]
        self._renewal, self.header = None, ""
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def renew(self) -> float:
        """Take the next token; return after how many seconds to ask for another."""
        try:
            async with asyncio.timeout(SUPPLY_TIME_MAX_S):
                token = await asyncio.to_thread(self._supply)
        except TimeoutError:
            raise TokenTimeoutError(
                f"the token provider returned no token within {SUPPLY_TIME_MAX_S} s; retry later"
            ) from None
        token = token.strip()
        if not (token.isascii() and token.isprintable()):
            raise AuthenticationError("the token has characters other than printable ASCII")
        self.header = f"Bearer {token}"
        now_s = time.time()
        left_s = (token_end_s(token) or now_s + TOKEN_LIFETIME_S) - now_s
        self._overdue_s = now_s + left_s * OVERDUE_AFTER
        return min(max(left_s * RENEWED_AFTER, RENEWAL_INTERVAL_MIN_S), RENEWAL_INTERVAL_MAX_S)

    async def _keep_new(self, until_next_s: float) -> None:
        backoff = Backoff(RETRY_MIN_MS, RETRY_MAX_MS)
        while True:
            await asyncio.sleep(until_next_s)
            # The application's function may raise anything.
            (renewed,) = await asyncio.gather(self.renew(), return_exceptions=True)
            if isinstance(renewed, BaseException):
                # Its name and no more: the message of an HTTP library may have a secret.
                _log.warning(
                    "cannot refresh the token, still using the old one: %s", type(renewed).__name__
                )
                until_next_s = backoff.next_delay_ms() / 1000
            else:
                until_next_s = renewed
                backoff.succeeded()


def authorization_of(settings: ConnectionSettings) -> Authorization | None:
    """Return what says who the client is; ``None``: its certificate, or nothing."""
    if settings.username is not None:
        return PasswordAuthorization(settings.username, settings.password or "")
    supply = token_supply(settings.token, settings.token_location)
    return None if supply is None else TokenAuthorization(supply)
