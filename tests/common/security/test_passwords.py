"""Passwords are checked without telling who has one."""

import asyncio
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from ottla.common.security.passwords import Passwords, credential_for
from ottla.model.errors import AuthenticationError
from ottla.model.users import ScramMechanism, UserMechanism

SHA_256 = ScramMechanism.SHA_256


def test_right_password_passes_and_others_do_not() -> None:
    kept = {UserMechanism("ann", SHA_256): credential_for("secret", SHA_256)}
    passwords = Passwords(lambda: kept)

    passwords.check("ann", "secret")
    for user, password in (("ann", "guess"), ("ben", "secret"), ("ben", "")):
        with pytest.raises(AuthenticationError, match="user or password is wrong"):
            passwords.check(user, password)


def test_user_that_does_not_exist_has_the_same_salt_each_time() -> None:
    passwords = Passwords(dict)

    assert passwords.decoy("ben", SHA_256).salt == passwords.decoy("ben", SHA_256).salt
    assert passwords.decoy("ben", SHA_256).salt != passwords.decoy("ann", SHA_256).salt


class CountingExecutor(ThreadPoolExecutor):
    calls = 0

    def submit(self, *arguments):
        self.calls += 1
        return super().submit(*arguments)


async def test_password_is_hashed_outside_the_event_loop_and_only_once():
    kept = {UserMechanism("ann", SHA_256): credential_for("secret", SHA_256)}
    passwords = Passwords(lambda: kept)
    asyncio.get_running_loop().set_default_executor(threads := CountingExecutor())

    for _ in range(2):
        assert (await passwords.first_match_in_thread([("ann", "secret")])).of.user == "ann"

    assert threads.calls == 1
    kept[UserMechanism("ann", SHA_256)] = credential_for("changed", SHA_256)
    with pytest.raises(AuthenticationError):
        await passwords.first_match_in_thread([("ann", "secret")])


def test_credentials_of_deleted_users_do_not_accumulate():
    credential = credential_for("secret", SHA_256, iterations=1)
    passwords, references = Passwords(lambda: kept), sys.getrefcount(credential)

    for user in map(str, range(50)):
        kept = {UserMechanism(user, SHA_256): credential}
        passwords.check(user, "secret")

    assert sys.getrefcount(credential) - references < 5
