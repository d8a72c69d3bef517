"""A token is accepted only if its provider signed it for this cluster, and until it expires."""

import asyncio
import time

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import rsa

from ottla.common.config.brokers.access_settings import TokenConfig
from ottla.common.config.brokers.broker_config import BadConfigurationError, broker_config
from ottla.common.security.sasl import BearerExchange
from ottla.common.security.tokens import TokenVerifier
from ottla.model.errors import AuthenticationError
from tests.integration.access.token_provider import AUDIENCE, ISSUER, Provider


@pytest.fixture(scope="module")
def provider():
    with Provider() as started:
        yield started


def verifier_of(provider, **changes):
    settings = {
        "keys_url": provider.url,
        "issuer": ISSUER,
        "audiences": ("another", AUDIENCE),
        "user_claim": "name",
        "clock_skew_s": 0,
    }
    return TokenVerifier(TokenConfig(**settings | changes))


def signed(key, *, without="", algorithm="RS256"):
    claims = {"name": "ann", "iss": ISSUER, "aud": AUDIENCE, "exp": int(time.time()) + 600}
    claims.pop(without, None)
    key = key and jwt.Key.load(key, algorithm)
    return jwt.encode(claims, key, algorithm=algorithm, headers={"kid": "first"})


async def test_each_token_keeps_its_own_user_and_expiry(provider):
    verifier = verifier_of(provider, clock_skew_s=30)
    expires_s = int(time.time()) + 600
    tokens = {user: provider.token(user, exp=expires_s) for user in ("ann", "bob")}

    for user in ("ann", "bob", "ann", "bob"):
        assert await verifier.verify(tokens[user]) == (user, expires_s + 30)


async def test_token_that_was_accepted_is_rejected_after_it_expires(provider):
    # Expiry has whole seconds, so the skew sets the lifetime. A busy machine needs a longer one.
    for lifetime_s in (0.1, 0.5, 2, 10):
        now_s = time.time()
        verifier = verifier_of(provider, clock_skew_s=now_s % 1 + lifetime_s)
        token = provider.token("ann", exp=int(now_s))
        try:
            await verifier.verify(token)
            break
        except AuthenticationError:
            assert lifetime_s < 10
    while time.time() <= now_s + lifetime_s + 0.001:  # noqa: ASYNC110 -- the clock is the condition
        await asyncio.sleep(0.01)

    with pytest.raises(AuthenticationError, match="expired"):
        await verifier.verify(token)


@pytest.mark.parametrize(
    "claims", [{"iss": "https://other.example"}, {"aud": "other"}, {"exp": 1}, {"nbf": 2**32}]
)
async def test_token_with_a_wrong_claim_is_rejected_every_time(provider, claims):
    verifier, token = verifier_of(provider), provider.token("ann", **claims)
    await verifier.verify(provider.token("ann"))

    for _ in range(2):
        with pytest.raises(AuthenticationError, match="invalid"):
            await verifier.verify(token)


@pytest.mark.parametrize("claim", ["exp", "name", "iss", "aud"])
async def test_token_without_a_required_claim_is_rejected(provider, claim):
    with pytest.raises(AuthenticationError, match=claim):
        await verifier_of(provider).verify(signed(provider.keys["first"], without=claim))


@pytest.mark.parametrize("claim", ["issuer", "audience"])
def test_broker_accepts_no_tokens_without_an_expected_issuer_and_audience(provider, claim):
    key = f"sasl.oauthbearer.expected.{claim}"

    with pytest.raises(BadConfigurationError, match=f"{key} is not"):
        broker_config({"log.dir": "/data", **provider.settings(), key: ""})


async def test_clock_skew_extends_a_token_by_that_much_only(provider):
    verifier, now_s = verifier_of(provider, clock_skew_s=100), int(time.time())

    await verifier.verify(provider.token("ann", exp=now_s - 10))
    with pytest.raises(AuthenticationError, match="expired"):
        await verifier.verify(provider.token("ann", exp=now_s - 110))


@pytest.mark.extended
async def test_claims_of_an_accepted_token_are_rejected_with_another_signature(provider):
    verifier, token = verifier_of(provider), signed(provider.keys["first"])
    await verifier.verify(token)
    other = signed(rsa.generate_private_key(public_exponent=65537, key_size=2048))
    resigned = f"{token.rpartition('.')[0]}.{other.rpartition('.')[2]}"

    for wrong in (resigned, signed(None, algorithm="none"), signed("0" * 32, algorithm="HS256")):
        with pytest.raises(AuthenticationError, match="invalid"):
            await verifier.verify(wrong)


@pytest.mark.extended
async def test_sasl_exchange_that_failed_accepts_no_second_token(provider):
    exchange = BearerExchange(verifier_of(provider))

    def message(**claims):
        return f"n,,\x01auth=Bearer {provider.token('ann', **claims)}\x01\x01".encode()

    assert b"invalid_token" in await exchange.step(message(exp=1))
    with pytest.raises(AuthenticationError):
        await exchange.step(message())
    assert exchange.user is None
