"""SASL authentication for one connection: PLAIN, SCRAM and OAUTHBEARER.

::

    mechanism ──► exchange ──step()──► answer ──► … ──► user

There is an :class:`~ottla.common.security.session.Exchange` for each attempt. It raises
:exc:`AuthenticationError`, with the same words for an unknown user as for a wrong password.
"""

import re
from collections.abc import Collection
from typing import TYPE_CHECKING, Final

from ottla.common.security.passwords import Passwords, Proof
from ottla.common.security.scram import ACTS_FOR_ANOTHER, ScramExchange
from ottla.common.security.session import Mechanisms
from ottla.model.errors import AuthenticationError
from ottla.model.users import ScramMechanism

if TYPE_CHECKING:
    from ottla.common.security.tokens import TokenVerifier

PLAIN: Final = "PLAIN"
OAUTHBEARER: Final = "OAUTHBEARER"

_BEARER: Final = re.compile(rb"\x01auth=(?i:bearer) +([A-Za-z0-9._~+/=-]+)\x01")


class PlainExchange:
    """A user and its password in one message (RFC 4616)."""

    ends_s: float | None = None
    failure: AuthenticationError | None = None

    def __init__(self, passwords: Passwords) -> None:
        self._passwords = passwords
        self.user: str | None = None
        self.proof: Proof | None = None

    async def step(self, message: bytes) -> bytes:
        try:
            identity, user, password = message.decode().split("\0")
        except ValueError:
            raise AuthenticationError("the PLAIN message is malformed") from None
        if identity not in ("", user):
            raise AuthenticationError(ACTS_FOR_ANOTHER)
        self.proof = self._passwords.check(user, password)
        self.user = user
        return b""


class BearerExchange:
    """A token of an OpenID Connect provider (RFC 7628)."""

    proof: Proof | None = None

    def __init__(self, tokens: TokenVerifier) -> None:
        self._tokens = tokens
        self.failure: AuthenticationError | None = None
        self.user: str | None = None
        self.ends_s: float | None = None

    async def step(self, message: bytes) -> bytes:
        if self.failure is not None:
            # The client has read why, and closes the exchange.
            raise self.failure
        found = _BEARER.search(message)
        if found is None:
            raise AuthenticationError("the OAUTHBEARER message has no token")
        try:
            self.user, self.ends_s = await self._tokens.verify(found[1].decode())
        except AuthenticationError as error:
            self.failure = error
            return b'{"status":"invalid_token"}'
        return b""


def mechanisms(
    passwords: Passwords, tokens: TokenVerifier | None, enabled: Collection[str]
) -> Mechanisms:
    """Return what begins an attempt, by the name of each mechanism that is enabled."""
    every: Mechanisms = {
        PLAIN: lambda: PlainExchange(passwords),
        ScramMechanism.SHA_256.title: lambda: ScramExchange(passwords, ScramMechanism.SHA_256),
        ScramMechanism.SHA_512.title: lambda: ScramExchange(passwords, ScramMechanism.SHA_512),
    }
    if tokens is not None:
        every = {**every, OAUTHBEARER: lambda: BearerExchange(tokens)}
    return {name: begin for name, begin in every.items() if name in enabled}
