"""Trouble at the token provider affects only tokens of unknown keys, and these can be retried."""

import asyncio
import http.client
import itertools
import json
import threading
import time

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from ottla.common.config.brokers.access_settings import TokenConfig
from ottla.common.runtime.cache import IDLE_MS
from ottla.common.security.provider_keys import (
    TOKEN_KEYS_BYTES_MAX,
    TOKEN_KEYS_KEPT_MS,
    TOKEN_KEYS_PAUSE_MS,
    TOKEN_KEYS_REFRESH_MS,
    download,
)
from ottla.common.security.tokens import TOKEN_KEYS_STALE_WAIT_MS, TokenVerifier
from ottla.model.errors import AuthenticationError, AuthenticationUnavailableError
from tests.cluster.world import ManualClock

OLD, NEW = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
RULES = TokenConfig(
    keys_url="", issuer="us", audiences=("ottla",), user_claim="sub", clock_skew_s=0
)
SERIALS = itertools.count()
FAILURES = [
    ConnectionRefusedError(),
    http.client.IncompleteRead(b""),
    b"<html>Down for maintenance</html>",
    b"\xff",
    b"[]",
    b'{"keys": null}',
    b'{"keys": []}',
    b'{"keys": [1, {"kty": "RSA"}, {"kty": []}, {"kty": "oct", "k": "AA"}]}',
]


def jwk(key, algorithm="ES256", **members):
    public = jwt.get_algorithm_by_name(algorithm).to_jwk(key.public_key(), as_dict=True)
    return {**public, **members}


def token(key=OLD, kid="old", algorithm="ES256", **claims):
    content = {"sub": "ann", "exp": int(time.time()) + 600, "jti": next(SERIALS)}
    content |= {"iss": "us", "aud": "ottla", **claims}
    return jwt.encode(content, jwt.Key.load(key, algorithm), headers={"kid": kid} if kid else None)


class World:
    """A provider, a clock, and a verifier that uses both."""

    def __init__(self, *keys):
        self.clock, self.fetches = ManualClock(), 0
        self.responds = threading.Event()
        self.responds.set()
        self.publish(*keys or [jwk(OLD, kid="old")])
        self.verifier = TokenVerifier(RULES, download=self.download, clock=self.clock)

    def publish(self, *keys):
        self.response = json.dumps({"keys": keys}).encode()

    def download(self, _url):
        self.fetches += 1
        assert self.responds.wait(10)
        if isinstance(self.response, Exception):
            raise self.response
        return self.response

    async def outcome(self, token, *, after_ms=1):
        self.clock.passed_ms += after_ms
        try:
            return (await self.verifier.verify(token)).user
        except AuthenticationUnavailableError:
            return "retry"
        except AuthenticationError:
            return "rejected"


@pytest.mark.parametrize("failure", FAILURES, ids=str)
async def test_last_keys_stay_in_force_for_a_day_of_failures(failure):
    world = World()
    await world.outcome(token())
    world.response = failure

    assert await world.outcome(token(), after_ms=TOKEN_KEYS_KEPT_MS - 10) == "ann"
    assert await world.outcome(token(NEW, "new")) == "retry"
    assert await world.outcome(token()) == "ann"
    assert await world.outcome(token(), after_ms=10) == "retry"
    assert world.fetches == 2
    world.publish(jwk(OLD, kid="old"))
    assert await world.outcome(token(), after_ms=TOKEN_KEYS_PAUSE_MS) == "ann"


@pytest.mark.parametrize("kid", ["new", None])
async def test_key_that_is_published_just_after_a_fetch_is_never_rejected(kid):
    world = World()
    await world.outcome(token())
    world.publish(jwk(OLD, kid="old"), jwk(NEW, kid="new"))

    assert await world.outcome(token(NEW, kid)) == "retry"
    assert await world.outcome(token(NEW, kid), after_ms=TOKEN_KEYS_PAUSE_MS) == "ann"


async def test_key_that_a_later_fetch_lacks_is_rejected_whoever_caused_that_fetch():
    world = World()
    await world.outcome(token())

    assert await world.outcome(token(NEW, "a")) == "retry"
    assert await world.outcome(token(NEW, "b"), after_ms=TOKEN_KEYS_PAUSE_MS) == "rejected"
    assert await world.outcome(token(NEW, "a")) == "rejected"


async def test_many_unknown_keys_cause_one_fetch_per_pause():
    world = World()

    for _ in range(2):
        await asyncio.gather(*(world.outcome(token(NEW, str(next(SERIALS)))) for _ in range(20)))
    assert world.fetches == 1


async def test_provider_that_hangs_holds_back_only_tokens_of_unknown_keys():
    world = World()
    await world.outcome(token())
    world.responds.clear()
    world.publish(jwk(NEW, kid="new"))
    unknown = asyncio.create_task(world.outcome(token(NEW, "new"), after_ms=TOKEN_KEYS_REFRESH_MS))
    await asyncio.sleep(0)

    assert await world.outcome(token(), after_ms=TOKEN_KEYS_STALE_WAIT_MS) == "ann"
    assert not unknown.done()
    world.responds.set()
    assert await unknown == "ann"


class LoopWithoutTimeouts(asyncio.SelectorEventLoop):
    """Its time stands still, so a provider responds in time even if its thread is delayed."""

    def time(self):
        return 0


def test_withdrawn_key_ends_new_tokens_and_those_that_were_accepted():
    world, accepted = World(), token()
    with asyncio.Runner(loop_factory=LoopWithoutTimeouts) as runner:
        runner.run(world.outcome(accepted))
        world.publish(jwk(NEW, kid="new"))

        assert runner.run(world.outcome(token(), after_ms=TOKEN_KEYS_REFRESH_MS)) == "rejected"
        assert runner.run(world.outcome(accepted)) == "rejected"


async def test_key_without_an_algorithm_serves_all_of_its_type_and_with_one_only_that():
    key, edwards = rsa.generate_private_key(65537, 2048), ed25519.Ed25519PrivateKey.generate()
    world = World(
        jwk(key, "RS256", kid="any"),
        jwk(key, "RS256", kid="fixed", alg="RS256"),
        jwk(edwards, "EdDSA", kid="any"),
    )

    for algorithm in ("RS256", "RS512", "PS256"):
        assert await world.outcome(token(key, "any", algorithm)) == "ann"
    assert await world.outcome(token(edwards, "any", "EdDSA")) == "ann"
    assert await world.outcome(token(key, "fixed", "PS256")) == "rejected"
    assert await world.outcome(token(OLD, "any")) == "rejected"


@pytest.mark.parametrize(("published", "named"), [({"kid": "new"}, None), ({}, None), ({}, "new")])
async def test_key_id_may_be_missing_on_either_side(published, named):
    world = World({"kty": "unknown"}, jwk(OLD, kid="old"), jwk(NEW, **published))

    assert await world.outcome(token(NEW, named)) == "ann"


async def test_key_for_encryption_signs_nothing():
    world = World(jwk(OLD, kid="old"), jwk(NEW, kid="new", use="enc"))

    assert await world.outcome(token(NEW, "new")) == "rejected"


@pytest.mark.parametrize(("subject", "user"), [(17, "17"), ("", "rejected"), (["a"], "rejected")])
async def test_user_is_a_text_or_a_number(subject, user):
    assert await World().outcome(token(sub=subject)) == user


@pytest.mark.parametrize("text", ["", "opaque", "a.b.c", "é.é.é", "e30.e30."])
async def test_text_that_is_not_a_token_is_rejected_without_a_fetch(text):
    world = World()

    assert await world.outcome(text) == "rejected"
    assert world.fetches == 0


def test_download_is_bounded(tmp_path):
    file = tmp_path / "keys"
    file.write_bytes(bytes(TOKEN_KEYS_BYTES_MAX))
    assert len(download(file.as_uri())) == TOKEN_KEYS_BYTES_MAX

    file.write_bytes(bytes(TOKEN_KEYS_BYTES_MAX + 1))
    with pytest.raises(ValueError, match="more than"):
        download(file.as_uri())


@pytest.mark.parametrize(("idle_ms", "is_kept"), [(IDLE_MS - 1, True), (IDLE_MS, False)])
async def test_new_token_displaces_only_one_that_has_long_been_idle(idle_ms, is_kept):
    world, first = World(), token()
    verified = await world.verifier.verify(first)
    world.response = ConnectionRefusedError()  # so that the same keys stay in force

    await world.outcome(token(), after_ms=idle_ms)

    assert (await world.verifier.verify(first) is verified) == is_kept
