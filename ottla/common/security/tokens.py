"""Verifies the tokens of an OpenID Connect provider, and returns their user and expiry.

A token is a signed JWT, which PyJWT checks with the keys of
:mod:`ottla.common.security.provider_keys`. Only a token whose key is not among them depends on the
provider. It is rejected once keys that were fetched after its key was first seen still lack that
key. Until then the broker cannot tell, and the error is retriable.
"""

import hashlib
import time
from collections.abc import Callable
from functools import partial
from typing import Any, Final, NamedTuple

import jwt

from ottla.common.config.brokers.access_settings import TokenConfig
from ottla.common.runtime.cache import Cache, ExpiringCache, entry_bytes
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.system_clock import SystemClock
from ottla.common.security.provider_keys import ALGORITHMS, Key, ProviderKeys, download
from ottla.model.errors import AuthenticationError, AuthenticationUnavailableError
from ottla.model.limits import MIB, SMALL_CACHE_BYTES_MAX, TOKEN_KEYS_FETCH_TIMEOUT_MS

TOKEN_KEYS_STALE_WAIT_MS: Final = 500
"""How long a fetch of stale keys may delay new tokens of known keys. A healthy provider responds
sooner, so a broker that was idle does not accept a key that has been withdrawn meanwhile."""

_VERIFIED_BYTES_MAX: Final = 4 * MIB
"""About 10,000 tokens that need not be checked again; gRPC clients send theirs with every call."""


class Verified(NamedTuple):
    """Who has a token."""

    user: str
    ends_s: float
    """Until when it is accepted here, since 1970; this includes the allowed clock skew."""


class TokenVerifier:
    """Checks the tokens that clients of one broker bring, by either protocol."""

    def __init__(
        self,
        rules: TokenConfig,
        *,
        download: Callable[[str], bytes] = download,
        clock: Clock | None = None,
    ) -> None:
        self._rules = rules
        self._clock = clock or SystemClock()
        self._keys = ProviderKeys(partial(download, rules.keys_url), self._clock.now_ms)
        self._verified: ExpiringCache[bytes, tuple[Verified, tuple[Key, ...]]] = ExpiringCache(
            _VERIFIED_BYTES_MAX, self._clock, weigh=lambda key, known: entry_bytes(key, known[0])
        )
        """By a token's fingerprint; valid while the same keys are in force."""
        self._unknown_since_ms: Cache[bytes, int] = Cache(SMALL_CACHE_BYTES_MAX, weigh=entry_bytes)
        """By the fingerprint of a key id, or of a token that names none."""

    async def verify(self, token: str) -> Verified:
        """Return who has a token. No error repeats any part of it.

        Raises:
            AuthenticationError: the token is invalid.
            AuthenticationUnavailableError: its key is not known, and cannot be looked up now.
        """
        keys, fingerprint = self._keys, _fingerprint(token)
        known = self._verified.get(fingerprint)
        if known is not None and known[0].ends_s > time.time() and known[1] is keys.held:
            if keys.is_stale:
                await keys.refresh(wait_ms=0)
            return known[0]
        arrived_ms = self._clock.now_ms()
        key_id, algorithm = _header(token)
        if keys.is_stale:
            await keys.refresh(wait_ms=TOKEN_KEYS_STALE_WAIT_MS)
        verified = self._verify(token, key_id, algorithm)
        if verified is None:
            await keys.refresh(wait_ms=TOKEN_KEYS_FETCH_TIMEOUT_MS)
            verified = self._verify(token, key_id, algorithm)
        if verified is None:
            raise self._unknown_key(_fingerprint(key_id or token), arrived_ms)
        self._verified.put(fingerprint, (verified, keys.held))
        return verified

    def _verify(self, token: str, key_id: str | None, algorithm: str) -> Verified | None:
        """Return ``None`` if the token's key is not among those in force."""
        held = self._keys.held
        named = [key for key in held if key_id is not None and key.id == key_id]
        for key in named or [key for key in held if key_id is None or key.id is None]:
            if algorithm in key.algorithms:
                try:
                    return self._holder(token, key, algorithm)
                except jwt.InvalidSignatureError:
                    continue
                except (jwt.PyJWTError, TypeError, ValueError, OverflowError) as error:
                    raise _invalid(str(error)) from None
        if named:
            raise _invalid(f"its {algorithm} signature does not match the key that it names")
        return None

    def _holder(self, token: str, key: Key, algorithm: str) -> Verified:
        rules = self._rules
        claims: dict[str, Any] = jwt.decode(
            token,
            jwt.Key.load(key.public, algorithm),
            algorithms=[algorithm],
            audience=rules.audiences,
            issuer=rules.issuer,
            leeway=rules.clock_skew_s,
            options={
                "require": ["exp", rules.user_claim],
                # Some providers write these as numbers.
                "verify_sub": False,
                "verify_jti": False,
            },
        )
        user = claims[rules.user_claim]
        if type(user) not in (str, int) or user == "":
            raise _invalid(
                f"its claim {rules.user_claim!r} is not a valid user name; see "
                "sasl.oauthbearer.sub.claim.name"
            )
        return Verified(str(user), float(claims["exp"]) + rules.clock_skew_s)

    def _unknown_key(
        self, key: bytes, arrived_ms: int
    ) -> AuthenticationError | AuthenticationUnavailableError:
        if (since_ms := self._unknown_since_ms.get(key)) is None:
            since_ms = arrived_ms
            self._unknown_since_ms.put(key, since_ms)
        keys = self._keys
        if not keys.failure and not keys.is_stale and keys.as_of_ms >= since_ms:
            return _invalid("no key at sasl.oauthbearer.jwks.endpoint.url has signed it")
        cause = "failed; see the broker's log" if keys.failure else "is due in a few seconds"
        return AuthenticationUnavailableError(
            "the token cannot be checked now: its key is not known, and the lookup at "
            f"sasl.oauthbearer.jwks.endpoint.url {cause}"
        )


def _header(token: str) -> tuple[str | None, str]:
    """Return the id of the token's key, and its algorithm."""
    try:
        header = jwt.get_unverified_header(token)
    except jwt.PyJWTError, ValueError, RecursionError:
        raise _invalid("it is not a signed JWT") from None
    if header.get("alg") not in ALGORITHMS:
        raise _invalid(f"its algorithm is not one of {', '.join(ALGORITHMS)}")
    return header.get("kid"), header["alg"]


def _invalid(reason: str) -> AuthenticationError:
    return AuthenticationError(f"the token is invalid: {reason}")


def _fingerprint(text: str) -> bytes:
    return hashlib.sha256(text.encode(errors="surrogatepass")).digest()
