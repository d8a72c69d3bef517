"""Authenticates gRPC callers, by certificate or by the credentials sent with each call.

A password is sent in the call's metadata as in HTTP (``authorization: Basic ...``), which every
gRPC client can do; it is encrypted only if the client uses TLS. The client id for quotas is the
metadata ``client-id-bin``, or else the first comment in the user agent.
"""

import base64
import re
import time
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import TYPE_CHECKING, Final, NamedTuple

from ottla.cluster.api.access import CLIENT_ID, Caller
from ottla.common.runtime.cache import ExpiringCache, entry_bytes
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, emit
from ottla.common.runtime.system_clock import SystemClock
from ottla.common.security.identity import ANONYMOUS
from ottla.common.security.passwords import Passwords, Proof
from ottla.common.security.peer import principal_in
from ottla.common.security.session import session_end_s
from ottla.model.errors import AuthenticationError, AuthenticationUnavailableError
from ottla.model.limits import SMALL_CACHE_BYTES_MAX, USER_NAME_CHARACTERS_MAX

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context
    from ottla.common.security.tokens import TokenVerifier

LOGGED_IN: Final = Event("access.logged_in")
"""A client has proved who it is."""

_AUTHORIZATION: Final = "authorization"
_CLIENT_ID: Final = "client-id-bin"
_USER_AGENT: Final = "user-agent"
_BASIC: Final = "basic"
_BEARER: Final = "bearer"
_CERTIFICATE: Final = "x509_pem_cert"
_COLON: Final = re.compile(":")
_PEERS_REMEMBERED: Final = 1_024


@lru_cache(maxsize=_PEERS_REMEMBERED)
def host_of(peer: str) -> str:
    """Return the address in what gRPC calls a peer, such as ``ipv4:127.0.0.1:4711``."""
    _, _, address = peer.partition(":")
    host, _, _ = address.rpartition(":")
    return host.replace("%5B", "").replace("%5D", "").strip("[]")


def address_of(peer: str) -> tuple[str, int]:
    """Return the IP address and the port of a peer."""
    return host_of(peer), int(peer.rpartition(":")[2])


class Identified(NamedTuple):
    """Who makes a call."""

    caller: Caller
    ends_s: float | None = None
    """When that has to be proved again, since 1970; ``None``: never."""
    proof: Proof | None = None
    """The credential with which the login ends."""


class Callers:
    """Finds out who calls one broker."""

    def __init__(
        self,
        passwords: Passwords,
        tokens: TokenVerifier | None,
        *,
        checks_users: bool,
        requires_user: bool,
        session_max_ms: int | None,
        clock: Clock | None = None,
    ) -> None:
        """With ``requires_user`` a client that shows nothing is refused.

        Without ``checks_users`` only quotas depend on the user, and a failed login is anonymous.
        """
        self._checks_users = checks_users
        self._tokens = tokens
        self._passwords = passwords
        self._requires_user = requires_user
        self._session_max_ms = session_max_ms
        self._logged_in: ExpiringCache[Caller, bool] = ExpiringCache(
            SMALL_CACHE_BYTES_MAX, clock or SystemClock(), weigh=entry_bytes
        )

    async def caller_of(self, context: Context) -> Identified:
        """Return who makes a call.

        Raises:
            AuthenticationError: the password or token is wrong, or missing where one is needed.
            AuthenticationUnavailableError: the token cannot be checked now.
        """
        host = host_of(context.peer())
        metadata: dict[str, str | bytes] = dict(context.invocation_metadata() or ())
        CLIENT_ID.set(client_id_in(metadata))
        if _AUTHORIZATION in metadata:
            try:
                user, proof_ends_s, proof = await self._user(metadata[_AUTHORIZATION])
            except AuthenticationError, AuthenticationUnavailableError:
                if self._checks_users:
                    raise
            else:
                ends_s = session_end_s(
                    time.time(), proof_ends_s=proof_ends_s, session_max_ms=self._session_max_ms
                )
                return Identified(self._noted(Caller(f"User:{user}", host)), ends_s, proof)
        principal = _certified(context.auth_context())
        if principal == ANONYMOUS and self._requires_user:
            raise AuthenticationError(
                "this broker requires authentication; specify a user and password, or a certificate"
            )
        return Identified(self._noted(Caller(principal, host)))

    def _noted(self, caller: Caller) -> Caller:
        """Log a client that is new, or was idle for minutes: it authenticates with every call."""
        if self._checks_users and caller.principal != ANONYMOUS and not self._logged_in.get(caller):
            self._logged_in.put(caller, value=True)
            emit(LOGGED_IN, principal=caller.principal, client=caller.host)
        return caller

    async def _user(self, authorization: str | bytes) -> tuple[str, float | None, Proof | None]:
        """Return who it is, when its token expires, and what its password has matched."""
        text = authorization if isinstance(authorization, str) else authorization.decode("latin-1")
        scheme, _, encoded = text.partition(" ")
        encoded = encoded.strip()
        if scheme.lower() == _BEARER and self._tokens is not None:
            return *await self._tokens.verify(encoded), None
        if scheme.lower() != _BASIC:
            raise AuthenticationError(
                f"this broker does not accept authorization of type {scheme[:20]!r}; send a user "
                "and password (Basic)"
            )
        try:
            login = base64.b64decode(encoded, validate=True).decode()
        except ValueError:
            raise AuthenticationError("the call's authorization header is malformed") from None
        # Both a name and a password may contain colons, so any colon may be the separator.
        known = [
            (login[: colon.start()], login[colon.end() :])
            for colon in _COLON.finditer(login, 0, USER_NAME_CHARACTERS_MAX + 1)
            if self._passwords.has_user(login[: colon.start()])
        ]
        if not known and not self._checks_users:
            raise AuthenticationError("no such user")  # at once: no client gets this error
        user, _, password = login.partition(":")
        proof = await self._passwords.first_match_in_thread(known or [(user, password)])
        return proof.of.user, None, proof


def client_id_in(metadata: Mapping[str, str | bytes]) -> str:
    """Return the client id in a call's metadata."""
    if isinstance(given := metadata.get(_CLIENT_ID), bytes):
        return given.decode(errors="replace")
    user_agent = str(metadata.get(_USER_AGENT, ""))
    if user_agent.startswith("grpc-"):
        return ""  # the comment is gRPC's own, and names the platform
    return user_agent.partition("(")[2].partition(")")[0]


def _certified(authentication: Mapping[str, Iterable[bytes]]) -> str:
    pem = next(iter(authentication.get(_CERTIFICATE, ())), None)
    if pem is None:
        return ANONYMOUS
    return principal_in(pem)
