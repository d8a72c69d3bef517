"""The public keys of an OpenID Connect provider (JWKS), kept while the provider is unavailable.

Keys are fetched when a token needs them: if they are older than ``TOKEN_KEYS_REFRESH_MS``, or if
the token's key is not among them. One fetch runs at a time, on a thread of its own, and
``TOKEN_KEYS_PAUSE_MS`` passes before the next, whatever clients send. A fetch that fails, or
returns anything but usable keys, leaves the last keys in force for ``TOKEN_KEYS_KEPT_MS``.
"""

import asyncio
import http.client
import json
import math
import time
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final, NamedTuple

import jwt

from ottla import __version__
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.model.limits import MIB, TOKEN_KEYS_FETCH_TIMEOUT_MS

TOKEN_KEYS_REFRESH_MS: Final = 300_000
"""The age at which a token provider's keys are fetched again, so that withdrawn keys expire."""

TOKEN_KEYS_KEPT_MS: Final = 24 * 3_600_000
"""How long a token provider's last keys stay valid while fetching fails. It is longer than a
provider's outage, but finite, so that blocking the broker's access to the provider cannot keep a
stolen key valid forever.
"""

TOKEN_KEYS_PAUSE_MS: Final = 5_000
"""The minimum interval between two fetches of token keys, because any client can cause a fetch with
a token of an unknown key.
"""

TOKEN_KEYS_BYTES_MAX: Final = 1 * MIB
"""The largest key set of a token provider. A key with its certificate has about 2 KiB."""

KEYS_NOT_FETCHED: Final = Event("access.token_keys_not_fetched", Severity.WARNING)
"""The token provider did not return its keys; the last ones stay in force for ``kept_s``."""

_ALGORITHMS_BY_TYPE: Final[dict[tuple[str, str | None], tuple[str, ...]]] = {
    ("RSA", None): ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512"),
    ("EC", "P-256"): ("ES256",),
    ("EC", "P-384"): ("ES384",),
    ("EC", "P-521"): ("ES512",),
    ("OKP", "Ed25519"): ("EdDSA",),
    ("OKP", "Ed448"): ("EdDSA",),
}
ALGORITHMS: Final = tuple(
    dict.fromkeys(name for names in _ALGORITHMS_BY_TYPE.values() for name in names)
)
"""Those with a public key: with a shared secret, whoever checks tokens could also make them."""

_PUBLIC_MEMBERS: Final = ("kty", "crv", "n", "e", "x", "y")


class Key(NamedTuple):
    """One key that signs tokens."""

    id: str | None
    algorithms: tuple[str, ...]
    """The one that the provider names, or else all for this type of key."""
    public: Any
    """A public key of :mod:`cryptography`."""


class ProviderKeys:
    """One broker's copy of the keys. ``download`` blocks; ``now_ms`` is monotonic."""

    def __init__(self, download: Callable[[], bytes], now_ms: Callable[[], float]) -> None:
        self._download = download
        self._now_ms = now_ms
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="ottla-token-keys")
        self._keys: tuple[Key, ...] = ()
        self._fetch: asyncio.Future[tuple[Key, ...] | str] | None = None
        self._fetch_began_ms = -math.inf
        self._next_fetch_ms = -math.inf
        self.as_of_ms = -math.inf
        """When the last successful fetch began."""
        self.failure = ""
        """Why the last fetch failed; empty if it succeeded."""

    @property
    def held(self) -> tuple[Key, ...]:
        """The keys in force."""
        return self._keys if self._now_ms() - self.as_of_ms < TOKEN_KEYS_KEPT_MS else ()

    @property
    def is_stale(self) -> bool:
        """Whether the keys are due to be fetched again."""
        return self._now_ms() - self.as_of_ms >= TOKEN_KEYS_REFRESH_MS

    async def refresh(self, *, wait_ms: float) -> None:
        """Start a fetch if one is allowed; wait until it ends or has run for ``wait_ms``."""
        if self._fetch is None:
            if self._now_ms() < self._next_fetch_ms:
                return
            self._fetch_began_ms = self._now_ms()
            self._fetch = asyncio.get_running_loop().run_in_executor(self._thread, self._fetched)
            self._fetch.add_done_callback(self._take)
        left_ms = self._fetch_began_ms + wait_ms - self._now_ms()
        if left_ms > 0:
            await asyncio.wait((self._fetch,), timeout=left_ms / 1000)

    def _fetched(self) -> tuple[Key, ...] | str:
        """Return the provider's keys, or why there are none."""
        try:
            return keys_in(self._download())
        except (OSError, ValueError, http.client.HTTPException) as error:
            return str(error)[:200] or type(error).__name__

    def _take(self, fetch: asyncio.Future[tuple[Key, ...] | str]) -> None:
        self._fetch = None
        self._next_fetch_ms = self._now_ms() + TOKEN_KEYS_PAUSE_MS
        outcome = fetch.result()
        if isinstance(outcome, str):
            self.failure = outcome
            kept_ms = max(0, self.as_of_ms + TOKEN_KEYS_KEPT_MS - self._now_ms())
            emit(KEYS_NOT_FETCHED, about=outcome, reason=outcome, kept_s=int(kept_ms / 1000))
        else:
            self._keys, self.as_of_ms, self.failure = outcome, self._fetch_began_ms, ""


def download(url: str) -> bytes:
    """Return the document at ``url``, within the limits of time and size."""
    timeout_s = TOKEN_KEYS_FETCH_TIMEOUT_MS / 1000
    deadline_s = time.monotonic() + timeout_s
    # Firewalls in front of some providers reject the user agent of urllib.
    request = urllib.request.Request(url, headers={"User-Agent": f"ottla/{__version__}"})  # noqa: S310
    content = bytearray()
    with urllib.request.urlopen(request, timeout=timeout_s) as response:  # noqa: S310 -- a setting
        while part := response.read1(TOKEN_KEYS_BYTES_MAX):
            content += part
            if len(content) > TOKEN_KEYS_BYTES_MAX:
                raise ValueError(f"the response has more than {TOKEN_KEYS_BYTES_MAX} bytes")
            if time.monotonic() > deadline_s:
                raise TimeoutError(f"the response took more than {timeout_s:g} s")
    return bytes(content)


def keys_in(document: bytes) -> tuple[Key, ...]:
    """Return the usable keys of a key set; raise :exc:`ValueError` if there are none."""
    try:
        members = list(json.loads(document)["keys"])
    except ValueError, KeyError, TypeError, RecursionError:
        raise ValueError("the response is not a JSON Web Key Set") from None
    keys = tuple(key for member in members if (key := _key(member)) is not None)
    if not keys:
        raise ValueError("the key set has no public key for signatures")
    return keys


def _key(member: object) -> Key | None:
    """Return ``None`` for a key that is damaged or has another purpose; the others still count."""
    if not isinstance(member, dict) or member.get("use", "sig") != "sig":
        return None
    try:
        possible = _ALGORITHMS_BY_TYPE[member["kty"], member.get("crv")]
        algorithms = tuple(name for name in possible if member.get("alg") in (None, name))
        public = {name: member[name] for name in _PUBLIC_MEMBERS if name in member}
        return Key(member.get("kid"), algorithms, jwt.PyJWK(public, algorithms[0]).key)
    except jwt.PyJWTError, LookupError, TypeError, ValueError:
        return None
