"""Derives the credentials that the metadata log stores, and verifies passwords against them.

Names and passwords are taken as their UTF-8 bytes, without normalization, as in Kafka. The messages
of SCRAM (RFC 5802) are in :mod:`ottla.common.security.scram`.
"""

import asyncio
import hashlib
import hmac
import secrets
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from ottla.model.errors import AuthenticationError, AuthenticationUnavailableError, OttlaError
from ottla.model.users import ScramCredential, ScramMechanism, UserMechanism

ITERATIONS: Final = 4096
"""RFC 7677's; what Kafka's tools use, too."""

LOGIN_WAIT_MAX_S: Final = 10
"""How long a password waits for its check, which takes milliseconds, behind other logins."""

_SALT_BYTES: Final = 20

Credentials = Mapping[UserMechanism, ScramCredential]
_Attempt = tuple[str, str, ScramMechanism, ScramCredential]
"""A user, a password, and a credential to check it against."""


REVOKED: Final = "the user's password was changed or removed"


class Proof(NamedTuple):
    """The credential that a client's password has matched. Its login ends with that."""

    of: UserMechanism
    credential: ScramCredential

    def is_revoked(self, credentials: Credentials) -> bool:
        """Whether the password has been set again or removed."""
        return credentials.get(self.of) != self.credential


class WrongCredentialsError(AuthenticationError):
    """A client does not learn what was wrong, so that it cannot find out which names exist."""

    def __init__(self, cause: str) -> None:
        """``cause`` is for the broker's log."""
        super().__init__("user or password is wrong")
        self.cause = cause


def logged_reason(error: OttlaError) -> str:
    """Return what the broker's log says about a failed login."""
    return f"{error}: {error.cause}" if isinstance(error, WrongCredentialsError) else str(error)


def credential_for(
    password: str, mechanism: ScramMechanism, *, iterations: int = ITERATIONS
) -> ScramCredential:
    """Return what a broker keeps of a new password."""
    salt = secrets.token_bytes(_SALT_BYTES)
    return credential_of_salted(
        _salted(password, mechanism, salt, iterations), mechanism, salt, iterations
    )


def credential_of_salted(
    salted_password: bytes, mechanism: ScramMechanism, salt: bytes, iterations: int
) -> ScramCredential:
    """Return the same where a client has salted the password, as Kafka's tools do."""
    digest = mechanism.digest
    client_key = hmac.digest(salted_password, b"Client Key", digest)
    return ScramCredential(
        salt=salt,
        stored_key=hashlib.new(digest, client_key).digest(),
        server_key=hmac.digest(salted_password, b"Server Key", digest),
        iterations=iterations,
    )


class Passwords:
    """The passwords of a cluster's users, as one broker checks them."""

    def __init__(self, credentials: Callable[[], Credentials]) -> None:
        """``credentials`` returns those that hold now."""
        self._credentials = credentials
        self._key = secrets.token_bytes(32)
        self._decoy_keys = {
            each: secrets.token_bytes(hashlib.new(each.digest).digest_size)
            for each in ScramMechanism
        }
        self._hashing = asyncio.Lock()
        self._checked: dict[bytes, Proof] = {}
        """What was right before, because finding that out takes milliseconds: the password's
        fingerprint with a key of this process, and the credential that it was right for."""

    def check(self, user: str, password: str) -> Proof:
        """Raise :exc:`WrongCredentialsError` unless it is a password of the user.

        A user may have another password for each mechanism, and either counts.
        """
        logins = [(user, password)]
        return self._remembered(logins) or self._accept(
            _first_right(self._attempts(logins)), logins
        )

    async def first_match_in_thread(self, logins: Sequence[tuple[str, str]]) -> Proof:
        """Find the first pair of user and password that passes :meth:`check`.

        This hashes outside the event loop, one login at a time.

        Raises :exc:`AuthenticationUnavailableError` if too many logins are waiting.
        """
        if proof := self._remembered(logins):
            return proof
        try:
            async with asyncio.timeout(LOGIN_WAIT_MAX_S):
                await self._hashing.acquire()
        except TimeoutError:
            raise AuthenticationUnavailableError(
                f"the password could not be checked within {LOGIN_WAIT_MAX_S} s, because too many "
                "logins are waiting; retry here or on another broker"
            ) from None
        try:
            return self._remembered(logins) or self._accept(
                await asyncio.to_thread(_first_right, self._attempts(logins)), logins
            )
        finally:
            self._hashing.release()

    def _attempts(self, logins: Sequence[tuple[str, str]]) -> list[_Attempt]:
        return [
            (user, password, mechanism, self.credential_or_decoy(user, mechanism))
            for user, password in logins
            for mechanism in ScramMechanism
        ]

    def _remembered(self, logins: Sequence[tuple[str, str]]) -> Proof | None:
        for user, password in logins:
            proof = self._checked.get(self._fingerprint(user, password))
            if proof and proof.of.user == user and not proof.is_revoked(self._credentials()):
                return proof
        return None

    def _accept(self, right: _Attempt | None, logins: Sequence[tuple[str, str]]) -> Proof:
        if right is None:
            raise WrongCredentialsError(self.why_wrong(logins[0][0]))
        user, password, mechanism, credential = right
        if len(self._checked) >= 2 * len(self._credentials()):
            self._checked.clear()  # at least half are of changed passwords or deleted users
        proof = self.proof(user, mechanism, credential)
        self._checked[self._fingerprint(user, password)] = proof
        return proof

    def proof(self, user: str, mechanism: ScramMechanism, matched: ScramCredential) -> Proof:
        """Complete a login; raises :exc:`AuthenticationUnavailableError` if it must be repeated."""
        proof = Proof(UserMechanism(user, mechanism), matched)
        if proof.is_revoked(self._credentials()):
            raise AuthenticationUnavailableError(f"{REVOKED} during the login; retry")
        return proof

    def has_user(self, user: str) -> bool:
        """Whether the user has a password."""
        credentials = self._credentials()
        return any(UserMechanism(user, each) in credentials for each in ScramMechanism)

    def why_wrong(self, user: str, mechanism: ScramMechanism | None = None) -> str:
        """Return why a login failed. An unknown name is left out: it may be a misplaced secret."""
        if not self.has_user(user):
            return "no such user"
        if mechanism is not None and UserMechanism(user, mechanism) not in self._credentials():
            return f"user {user!r} has no {mechanism.title} credential"
        return f"wrong password for user {user!r}"

    def credential_or_decoy(self, user: str, mechanism: ScramMechanism) -> ScramCredential:
        """Return what to check a password with; an unknown user's check takes as long."""
        found = self._credentials().get(UserMechanism(user, mechanism))
        return self.decoy(user, mechanism) if found is None else found

    def decoy(self, user: str, mechanism: ScramMechanism) -> ScramCredential:
        """Return a credential that no password fits, with the same salt whenever it is wanted."""
        salt = hmac.digest(self._key, f"{mechanism.title} {user}".encode(), "sha256")[:_SALT_BYTES]
        key = self._decoy_keys[mechanism]
        return ScramCredential(salt, key, key, ITERATIONS)

    def _fingerprint(self, user: str, password: str) -> bytes:
        return hmac.digest(self._key, f"{user}\0{password}".encode(), "sha256")


def _first_right(attempts: Sequence[_Attempt]) -> _Attempt | None:
    for attempt in attempts:
        _, password, mechanism, credential = attempt
        salt, iterations = credential.salt, credential.iterations
        salted = _salted(password, mechanism, salt, iterations)
        expected = credential_of_salted(salted, mechanism, salt, iterations).stored_key
        if hmac.compare_digest(expected, credential.stored_key):
            return attempt
    return None


def _salted(password: str, mechanism: ScramMechanism, salt: bytes, iterations: int) -> bytes:
    return hashlib.pbkdf2_hmac(mechanism.digest, password.encode(), salt, iterations)
