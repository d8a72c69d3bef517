"""The authentication state of one connection, and when it expires."""

from collections.abc import Callable, Mapping
from typing import NamedTuple, Protocol

from ottla.common.security.passwords import Proof
from ottla.model.errors import AuthenticationError


class Exchange(Protocol):
    """One attempt to prove who a client is, by one mechanism of SASL."""

    @property
    def user(self) -> str | None:
        """Who it is; ``None``: not proved yet."""

    @property
    def proof(self) -> Proof | None:
        """The credential that the user's password has matched, if it has used one."""

    @property
    def ends_s(self) -> float | None:
        """Until when, since 1970; ``None``: the proof does not end."""

    @property
    def failure(self) -> AuthenticationError | None:
        """Why the attempt has failed, if the client is told so in an answer and may say more."""

    async def step(self, message: bytes) -> bytes:
        """Take a message of the client and return the answer.

        Raises :exc:`~ottla.model.errors.AuthenticationError` for what proves nothing, and
        :exc:`~ottla.model.errors.AuthenticationUnavailableError` if that cannot be decided now.
        """


Mechanisms = Mapping[str, Callable[[], Exchange]]
"""What begins an attempt, by the mechanism's name."""


class Sasl(NamedTuple):
    """How clients of a listener prove who they are."""

    mechanisms: Mechanisms
    session_max_ms: int | None = None
    """After so long they do it again; ``None``: when their token ends."""


def session_end_s(
    now_s: float, *, proof_ends_s: float | None, session_max_ms: int | None
) -> float | None:
    """Return when a client has to prove again who it is, since 1970; ``None``: never."""
    ends = [] if proof_ends_s is None else [proof_ends_s]
    if session_max_ms is not None:
        ends.append(now_s + session_max_ms / 1000)
    return min(ends, default=None)


class SaslSession:
    """The proof of one connection."""

    __slots__ = (
        "changes_passwords",
        "deadline_s",
        "ends_s",
        "exchange",
        "expects_bare_token",
        "has_failed",
        "logged_in",
        "mechanisms",
        "principal",
        "proof",
        "session_max_ms",
    )

    def __init__(self, sasl: Sasl, logged_in: Callable[[], None] = lambda: None) -> None:
        self.logged_in = logged_in
        """To be called when the client has proved who it is."""
        self.mechanisms, self.session_max_ms = sasl
        self.principal: str | None = None
        """Who the client is; ``None`` until it has proved it."""
        self.proof: Proof | None = None
        """The credential with which the login ends."""
        self.changes_passwords = False
        """A request to change passwords is under way. It gets its response in any case."""
        self.deadline_s: float | None = None
        """When the client has to prove it again, on the monotonic clock; ``None``: never."""
        self.ends_s: float | None = None
        """When its token expires, since 1970. That comes first if the wall clock jumps forward."""
        self.exchange: Exchange | None = None
        """The attempt under way."""
        self.expects_bare_token = False
        """The attempt began with ``SaslHandshake`` version 0: its messages have no headers."""
        self.has_failed = False
        """An attempt has failed: the connection is to be closed."""
