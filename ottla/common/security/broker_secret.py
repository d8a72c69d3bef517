"""The secret that brokers share, and the proof with which a call shows that its caller has it.

The secret never leaves a broker. Each call carries an HMAC-SHA-256 of its method, the ids of the
brokers that it is meant for, and the time::

    1:1767225600000:2:9f86d081...        version:issued_ms:callees:signature

A broker that joins does not know the id of its bootstrap server, and signs that one call for ``*``.

Someone who reads a proof can repeat it for that method and broker until it expires. Only TLS
prevents that, as it does for the passwords of clients.
"""

import hmac
import os
import re
import secrets
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Final

from ottla.common.config.brokers.inter_broker_settings import SECRET_LOCATION, InterBrokerConfig
from ottla.common.config.brokers.values import Secrets
from ottla.model.errors import ClusterAuthorizationError, InvalidConfigError
from ottla.model.ids import BrokerId

BROKER_PROOF_LIFETIME_MS: Final = 300_000
"""How far the time in a broker's signature may be from the callee's clock, in either direction.
Clocks that are synchronized at all differ by far less."""

BROKER_SECRET_FILE_BYTES_MAX: Final = 4_096
"""The largest file of inter-broker secrets. A rotation needs two secrets of 64 characters."""

PROOF_HEADER: Final = "ottla-broker-proof"

_ANY_BROKER: Final = "*"

_PROOF: Final = re.compile(r"(1:([0-9]{1,19}):([0-9,]*|\*)):([0-9a-f]{64})")


class BrokerSecret:
    """Signs with the first secret and accepts all, so that a secret can be rotated."""

    def __init__(self, texts: Sequence[str]) -> None:
        assert texts, "no secret"
        self._keys = [text.encode() for text in texts]

    def proof(self, method: str, callees: Iterable[BrokerId] | None, *, wall_ms: int) -> str:
        """Return the proof for one call of ``method`` at any of ``callees``; ``None``: anywhere."""
        listed = _ANY_BROKER if callees is None else ",".join(map(str, sorted(callees)))
        claim = f"1:{wall_ms}:{listed}"
        return f"{claim}:{_signature(self._keys[0], claim, method)}"

    def check(self, proof: str, method: str, callee: BrokerId, *, wall_ms: int) -> None:
        """Raise :exc:`ClusterAuthorizationError` unless ``proof`` is valid for this call."""
        match = _PROOF.fullmatch(proof)
        if match is None or not any(
            hmac.compare_digest(_signature(key, match[1], method), match[4]) for key in self._keys
        ):
            raise ClusterAuthorizationError(
                f"the call is not signed with a secret of broker {callee}; give all brokers the "
                f"same secret ({SECRET_LOCATION})"
            )
        if match[3] != _ANY_BROKER and str(callee) not in match[3].split(","):
            raise ClusterAuthorizationError(
                f"the call is signed for broker {match[3] or '(unknown)'}, and this is broker "
                f"{callee}; check controller.quorum.voters and grpc.advertised"
            )
        if (apart_ms := abs(wall_ms - int(match[2]))) > BROKER_PROOF_LIFETIME_MS:
            raise ClusterAuthorizationError(
                f"the time in the call's signature differs by {apart_ms // 1000} s from the clock "
                f"of broker {callee}, more than the allowed {BROKER_PROOF_LIFETIME_MS // 1000} s; "
                "synchronize the brokers' clocks"
            )


def _signature(key: bytes, claim: str, method: str) -> str:
    return hmac.digest(key, f"{PROOF_HEADER}\n{method}\n{claim}".encode(), "sha256").hex()


def load_secret(config: InterBrokerConfig) -> BrokerSecret | None:
    """Return the configured secret, if any. Raises :exc:`InvalidConfigError`; reads a file."""
    file = config.secret_file
    if file is None:
        return BrokerSecret(config.secrets) if config.secrets else None
    try:
        with file.open("rb") as stream:
            content = stream.read(BROKER_SECRET_FILE_BYTES_MAX + 1)
    except OSError as error:
        raise InvalidConfigError(
            f"cannot read the brokers' secret in {file}: {error.strerror}; check {SECRET_LOCATION}"
        ) from error
    kind = Secrets()
    texts = kind.canonical(content.decode("latin-1"))
    if not texts or len(content) > BROKER_SECRET_FILE_BYTES_MAX:
        raise InvalidConfigError(
            f"{file} is not a valid file for {SECRET_LOCATION}: it takes {kind.takes}, in at most "
            f"{BROKER_SECRET_FILE_BYTES_MAX} bytes"
        )
    return BrokerSecret(texts.split(","))


def create_secret_file(file: Path) -> None:
    """Write a random secret that only its owner can read, unless ``file`` exists.

    Raises :exc:`OSError`.
    """
    if file.exists():
        return
    file.parent.mkdir(parents=True, exist_ok=True)
    new = file.with_name(f".{file.name}.new")
    new.unlink(missing_ok=True)
    with os.fdopen(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as stream:
        stream.write(f"{secrets.token_hex(32)}\n")
        stream.flush()
        os.fsync(stream.fileno())
    new.replace(file)
