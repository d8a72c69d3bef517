"""A SASL exchange names a user only after that user's current password was proved."""

import hashlib

import pytest
from scramp import ScramClient

from ottla.common.security.passwords import (
    Passwords,
    credential_for,
    credential_of_salted,
    logged_reason,
)
from ottla.common.security.sasl import mechanisms
from ottla.common.security.session import session_end_s
from ottla.model.errors import AuthenticationError
from ottla.model.users import ScramMechanism, UserMechanism
from tests.common.security.scram_client import scram_login

NAMES = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")


class Users:
    def __init__(self):
        self.credentials = {}
        self.mechanisms = mechanisms(Passwords(lambda: self.credentials), None, NAMES)
        self.set_password("ann", "first")
        self.set_password("bob", "bob's")

    def set_password(self, user, password, kinds=ScramMechanism):
        self.credentials = {key: each for key, each in self.credentials.items() if key[0] != user}
        for kind in kinds:
            self.credentials[UserMechanism(user, kind)] = credential_for(password, kind)

    async def log_in(self, name, user, password):
        """Return the user that the exchange has proved, or ``None``."""
        exchange = self.mechanisms[name]()
        try:
            if name == "PLAIN":
                await exchange.step(f"\0{user}\0{password}".encode())
            else:
                client = await begin_scram(exchange, name, user, password)
                final = await exchange.step(client.get_client_final().encode())
                client.set_server_final(final.decode())
        except AuthenticationError as error:
            assert str(error) == "user or password is wrong"  # noqa: PT017 -- both are outcomes
        return exchange.user


async def begin_scram(exchange, name, user, password):
    client = ScramClient([name], user, password, c_nonce="always-the-same")
    client.set_server_first((await exchange.step(client.get_client_first().encode())).decode())
    assert exchange.user is None
    return client


@pytest.mark.parametrize("name", NAMES)
async def test_only_the_users_own_password_is_accepted(name):
    users = Users()

    assert await users.log_in(name, "ann", "first") == "ann"
    for user, password in (("ann", "guess"), ("ann", "guess"), ("bob", "first"), ("eve", "first")):
        assert await users.log_in(name, user, password) is None


@pytest.mark.parametrize("name", NAMES)
async def test_password_that_was_accepted_is_rejected_after_a_change(name):
    users = Users()

    for current, other in (("first", "second"), ("second", "first"), ("first", "second")):
        users.set_password("ann", current)
        assert await users.log_in(name, "ann", other) is None
        assert await users.log_in(name, "ann", current) == "ann"
    users.set_password("ann", "", kinds=())
    assert await users.log_in(name, "ann", "first") is None


@pytest.mark.parametrize("kind", ScramMechanism)
async def test_password_of_one_scram_mechanism_serves_that_one_and_plain(kind):
    users = Users()
    users.set_password("ann", "first", kinds=[kind])

    accepted = {name for name in NAMES if await users.log_in(name, "ann", "first")}

    assert accepted == {"PLAIN", kind.title}


async def test_scram_proof_of_an_earlier_exchange_is_rejected():
    users, name = Users(), "SCRAM-SHA-256"
    earlier, later = users.mechanisms[name](), users.mechanisms[name]()
    proof = (await begin_scram(earlier, name, "ann", "first")).get_client_final().encode()
    await earlier.step(proof)
    await begin_scram(later, name, "ann", "first")

    with pytest.raises(AuthenticationError):
        await later.step(proof)
    assert later.user is None


@pytest.mark.parametrize("message", [b"bob\0ann\0first", b"ann\0first", b"\0ann\0\xff", b""])
async def test_plain_message_for_another_user_or_malformed_is_rejected(message):
    exchange = Users().mechanisms["PLAIN"]()

    with pytest.raises(AuthenticationError):
        await exchange.step(message)
    assert exchange.user is None


def test_only_enabled_mechanisms_are_offered_and_tokens_need_a_provider():
    assert set(mechanisms(Passwords(dict), None, ("PLAIN", "OAUTHBEARER"))) == {"PLAIN"}


@pytest.mark.parametrize(
    ("proof_ends_s", "session_max_ms", "expected"),
    [(None, None, None), (150, None, 150), (None, 2000, 102), (150, 2000, 102), (101, 2000, 101)],
)
def test_session_expires_with_the_earlier_of_its_limits(proof_ends_s, session_max_ms, expected):
    assert session_end_s(100, proof_ends_s=proof_ends_s, session_max_ms=session_max_ms) == expected


async def by_scram(users, user="ann", password="first", **variant):
    exchange = users.mechanisms["SCRAM-SHA-256"]()
    await scram_login(exchange.step, user, password, **variant)
    return exchange.user


@pytest.mark.parametrize(
    "variant",
    [
        {"header": "n,a=ann,"},
        {"header": "n,a=ann,", "final_header": "n,,"},
        {"header": "n,ann,"},
        {"header": "y,,"},
        {"extensions": ",trace=1"},
        {"final_nonce": "{client}{both}"},
    ],
)
async def test_scram_variant_of_a_real_client_needs_the_right_password(variant):
    users = Users()

    assert await by_scram(users, **variant) == "ann"
    with pytest.raises(AuthenticationError, match="password is wrong"):
        await by_scram(users, password="guess", **variant)


@pytest.mark.parametrize(
    ("variant", "reason"),
    [
        ({"header": "n,a=bob,"}, "another user"),
        ({"header": "n,bob,"}, "another user"),
        ({"header": "p=tls-unique,,"}, "channel binding"),
        ({"header": "x,,"}, "malformed"),
        ({"final_header": "y,,"}, "differs from that of the first"),
        ({"extensions": ",tokenauth=true"}, "delegation tokens"),
        ({"final_nonce": "{client}"}, "nonce"),
        ({"final_nonce": "other{both}"}, "nonce"),
        ({"final_nonce": "{both}{client}"}, "nonce"),
    ],
)
async def test_scram_message_that_is_rejected_has_a_reason_of_its_own(variant, reason):
    with pytest.raises(AuthenticationError, match=reason):
        await by_scram(Users(), **variant)


async def test_scram_accepts_a_short_salt():
    users, kind = Users(), ScramMechanism.SHA_256
    salted = hashlib.pbkdf2_hmac("sha256", b"first", b"s", 4096)
    users.credentials[UserMechanism("ann", kind)] = credential_of_salted(salted, kind, b"s", 4096)

    assert await by_scram(users) == "ann"


@pytest.mark.parametrize(
    ("user", "cause"),
    [
        ("eve", "no such user"),
        ("bob", "wrong password for user 'bob'"),
        ("ann", "user 'ann' has no SCRAM-SHA-256 credential"),
    ],
)
async def test_only_the_log_tells_why_a_password_was_rejected(user, cause):
    users = Users()
    users.set_password("ann", "first", kinds=[ScramMechanism.SHA_512])

    with pytest.raises(AuthenticationError) as raised:
        await by_scram(users, user)

    assert str(raised.value) == "user or password is wrong"
    assert logged_reason(raised.value) == f"user or password is wrong: {cause}"


async def test_plain_accepts_the_password_of_either_scram_mechanism():
    users, kind = Users(), ScramMechanism.SHA_512
    users.credentials[UserMechanism("ann", kind)] = credential_for("second", kind)

    for password in ("first", "second", "first", "second"):
        assert await users.log_in("PLAIN", "ann", password) == "ann"
