"""The server's side of SCRAM (RFC 5802), as Kafka's clients speak it.

::

    client first   n,[a=USER],n=USER,r=CLIENT_NONCE[,extensions]
    server first   r=NONCE,s=SALT,i=ITERATIONS
    client final   c=base64(n,[a=USER],),r=NONCE[,extensions],p=PROOF
    server final   v=SIGNATURE

Libraries that follow the RFC to the letter reject logins that Kafka accepts, so the four messages
are handled here. Names are compared as they are sent, without SASLprep, as by PLAIN and gRPC. A
salt may have any length. There is no channel binding.
"""

import base64
import hashlib
import hmac
import re
import secrets
from typing import Final, NamedTuple

from ottla.common.security.passwords import Passwords, Proof, WrongCredentialsError
from ottla.model.errors import AuthenticationError
from ottla.model.users import ScramCredential, ScramMechanism

_NAME: Final = r"(?:[^=,]|=2C|=3D)+"
_NONCE: Final = r"[\x21-\x2b\x2d-\x7e]+"
_EXTENSIONS: Final = r"(?:,[A-Za-z]+=[^,]*)*"
_CLIENT_FIRST: Final = re.compile(
    # The library that Sarama is used with omits the "a=".
    rf"(?P<header>[ny],(?:(?:a=)?(?P<authzid>{_NAME}))?,)"
    rf"(?P<bare>n=(?P<user>{_NAME}),r=(?P<nonce>{_NONCE})(?P<extensions>{_EXTENSIONS}))"
)
_CLIENT_FINAL: Final = re.compile(
    rf"(?P<signed>c=(?P<header>[^,]+),r=(?P<nonce>{_NONCE}){_EXTENSIONS}),p=(?P<proof>[^,]+)"
)
_NONCE_BYTES: Final = 24

ACTS_FOR_ANOTHER: Final = "a client cannot act for another user; leave authzid empty"


class _Challenge(NamedTuple):
    """What the first two messages have established."""

    user: str
    credential: ScramCredential
    headers: tuple[str, ...]
    """What the client's final message may have as ``c``."""
    nonces: tuple[str, ...]
    """What it may have as ``r``."""
    transcript: str


class ScramExchange:
    """A user that proves its password without sending it."""

    ends_s: float | None = None
    failure: AuthenticationError | None = None

    def __init__(self, passwords: Passwords, mechanism: ScramMechanism) -> None:
        self._passwords = passwords
        self._mechanism = mechanism
        self._challenge: _Challenge | None = None
        self.user: str | None = None
        self.proof: Proof | None = None

    async def step(self, message: bytes) -> bytes:
        """See :class:`~ottla.common.security.session.Exchange`."""
        try:
            text = message.decode()
        except UnicodeDecodeError:
            raise AuthenticationError("the SCRAM message is not UTF-8") from None
        # A challenge is good for one proof.
        challenge, self._challenge = self._challenge, None
        return (self._first(text) if challenge is None else self._final(text, challenge)).encode()

    def _first(self, text: str) -> str:
        if text.startswith("p="):
            raise AuthenticationError("SCRAM with channel binding is not supported; turn it off")
        first = _CLIENT_FIRST.fullmatch(text)
        if first is None:
            raise AuthenticationError(
                "the first SCRAM message is malformed; a client must write '=' and ',' in a user's "
                "name as =3D and =2C"
            )
        if first["authzid"] not in (None, first["user"]):
            raise AuthenticationError(ACTS_FOR_ANOTHER)
        if "tokenauth=true" in first["extensions"].split(","):
            raise AuthenticationError("delegation tokens are not supported; use a password")
        user = first["user"].replace("=2C", ",").replace("=3D", "=")
        credential = self._passwords.credential_or_decoy(user, self._mechanism)
        nonce = first["nonce"] + secrets.token_hex(_NONCE_BYTES)
        response = f"r={nonce},s={_base64(credential.salt)},i={credential.iterations}"
        self._challenge = _Challenge(
            user,
            credential,
            # Some clients leave their authzid out of the final message.
            headers=(_base64(first["header"].encode()), _base64(f"{text[0]},,".encode())),
            # librdkafka before 2.6.1 repeats its own part. The broker's part, which prevents a
            # replay, is required in both forms.
            nonces=(nonce, first["nonce"] + nonce),
            transcript=f"{first['bare']},{response}",
        )
        return response

    def _final(self, text: str, challenge: _Challenge) -> str:
        final = _CLIENT_FINAL.fullmatch(text)
        if final is None:
            raise AuthenticationError("the final SCRAM message is malformed")
        if final["header"] not in challenge.headers:
            raise AuthenticationError(
                "the header of the final SCRAM message differs from that of the first"
            )
        if final["nonce"] not in challenge.nonces:
            raise AuthenticationError("the final SCRAM message does not have the broker's nonce")
        digest, credential = self._mechanism.digest, challenge.credential
        signed = f"{challenge.transcript},{final['signed']}".encode()
        signature = hmac.digest(credential.stored_key, signed, digest)
        try:
            proof = base64.b64decode(final["proof"], validate=True)
            client_key = bytes(a ^ b for a, b in zip(proof, signature, strict=True))
        except ValueError:
            raise AuthenticationError(
                f"the proof in the final SCRAM message is not valid for {self._mechanism.title}"
            ) from None
        if not hmac.compare_digest(hashlib.new(digest, client_key).digest(), credential.stored_key):
            raise WrongCredentialsError(self._passwords.why_wrong(challenge.user, self._mechanism))
        self.proof = self._passwords.proof(challenge.user, self._mechanism, credential)
        self.user = challenge.user
        return f"v={_base64(hmac.digest(credential.server_key, signed, digest))}"


def _base64(content: bytes) -> str:
    return base64.b64encode(content).decode()
