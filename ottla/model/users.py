"""The stored credentials of users with passwords; never the password itself."""

from enum import IntEnum
from typing import NamedTuple


class ScramMechanism(IntEnum):
    """How a password is proved (RFC 5802, RFC 7677), with Kafka's numbers."""

    SHA_256 = 1
    SHA_512 = 2

    @property
    def title(self) -> str:
        """Its name in SASL."""
        return f"SCRAM-{self.name.replace('_', '-')}"

    @property
    def digest(self) -> str:
        """The hash function, as :mod:`hashlib` calls it."""
        return self.name.replace("_", "").lower()


class ScramCredential(NamedTuple):
    """What a broker checks a password with."""

    salt: bytes
    stored_key: bytes
    server_key: bytes
    iterations: int

    def __repr__(self) -> str:
        return f"<ScramCredential of {self.iterations} iterations>"


class UserMechanism(NamedTuple):
    """One way in which one user proves who it is."""

    user: str
    mechanism: ScramMechanism
