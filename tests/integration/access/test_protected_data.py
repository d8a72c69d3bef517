"""Data that was served with access control is not served without it, unless an operator asks."""

import stat
from contextlib import asynccontextmanager

import pytest

from ottla.broker.lifecycle import Broker
from ottla.client import Admin, AuthenticationError, Producer
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.runtime.posix import PosixFileSystem, close_to_others
from ottla.model.acl_set import AclSet
from ottla.model.data_protection import DataProtection
from ottla.model.errors import InvalidConfigError
from ottla.model.image import ClusterImage
from ottla.model.metadata_levels import DATA_PROTECTION
from tests.integration.access.secured_broker import rule

RULES = {"authorizer.enable": "true", "super.users": "User:ANONYMOUS"}
LOGINS = {"listeners": "SASL_PLAINTEXT://127.0.0.1:0"}
RESET = {"data.protection.reset": "true"}


@pytest.fixture
def running(tmp_path):
    @asynccontextmanager
    async def run(settings):
        own = {
            "grpc.listen": "127.0.0.1:0",
            "http.listen": "127.0.0.1:0",
            "listeners": "PLAINTEXT://127.0.0.1:0",
            "schema.registry.listen": "off",
            "log.dir": str(tmp_path / "data" / "broker-0"),
            "log.ephemeral": "true",
        }
        broker = Broker(broker_config(own | settings))
        try:
            yield str((await broker.start()).grpc)
        finally:
            await broker.stop()

    return run


@pytest.fixture
def start(running):
    async def run(*starts):
        for settings in starts:
            async with running(settings):
                pass

    return run


@pytest.mark.extended
@pytest.mark.parametrize(
    ("before", "after", "missing"),
    [
        (RULES, {}, "rules"),
        (LOGINS, {}, "a login on every listener"),
        (RULES | LOGINS, LOGINS, "by rules"),
        (RULES | LOGINS, RULES, "a login on every listener, which"),
        (LOGINS, LOGINS | {"grpc.authentication.required": "false"}, "a login"),
    ],
)
async def test_start_with_less_protection_is_refused(start, before, after, missing):
    await start({}, before)

    with pytest.raises(InvalidConfigError, match=missing):
        await start(after)

    await start(before)


async def test_protection_is_removed_by_one_start_and_returns_with_the_settings(start):
    await start(RULES | LOGINS, RESET, {}, RULES)

    with pytest.raises(InvalidConfigError, match="--insecure"):
        await start({})


@pytest.mark.extended
async def test_rules_of_data_that_was_opened_do_not_protect_it_again(running, start):
    async with running(RULES) as address, Admin(address) as admin:
        await admin.create_acls([rule("read topic")])

    await start(RESET, {})


@pytest.mark.extended
async def test_login_on_every_kafka_listener_closes_grpc_to_all_but_users(running):
    async with running({}) as address, Admin(address) as admin:
        await admin.set_password("ann", "secret")

    async with running(LOGINS) as address:
        async with Admin(address, username="ann", password="secret") as admin:
            assert "ann" in await admin.list_users()
        with pytest.raises(AuthenticationError):
            async with Admin(address) as admin:
                await admin.list_users()


@pytest.mark.parametrize(
    ("stored", "level", "required"),
    [
        ({"acls": AclSet.of([rule("read topic")])}, DATA_PROTECTION - 1, ["rules"]),
        ({"user_credentials": {"admin": None}}, DATA_PROTECTION - 1, ["access"]),
        ({"user_credentials": {"admin": None}}, DATA_PROTECTION, []),
        ({}, DATA_PROTECTION - 1, []),
    ],
)
def test_data_without_a_record_is_protected_by_what_it_contains(stored, level, required):
    image = ClusterImage(cluster_id="c", metadata_level=level, **stored)

    missing = DataProtection().lacks(image.required_protection)

    assert [each.split()[0] for each in missing] == required


# --- Other accounts on the machine ---


def mode(path):
    return stat.S_IMODE(path.stat().st_mode)


@pytest.mark.extended
async def test_no_other_account_can_read_a_brokers_files(running, tmp_path):
    tmp_path.chmod(0o755)
    async with running({}) as address, Producer(address) as producer:
        await producer.send_and_wait("salaries", b"secret")

    assert {mode(each) for each in tmp_path.rglob("*")} == {0o700, 0o600}


def test_group_that_was_granted_a_directory_can_read_new_files(tmp_path):
    tmp_path.chmod(0o750)
    files = PosixFileSystem(sync=False)

    files.make_directory(tmp_path / "a" / "b")
    files.replace(tmp_path / "a" / "b" / "c", b"")

    assert [mode(tmp_path / each) for each in ("a", "a/b", "a/b/c")] == [0o750, 0o750, 0o640]


@pytest.mark.parametrize(("before", "after"), [(0o755, 0o700), (0o750, 0o750), (0o1777, 0o1777)])
def test_existing_directory_is_closed_unless_it_is_shared_on_purpose(tmp_path, before, after):
    tmp_path.chmod(before)

    close_to_others(tmp_path)

    assert mode(tmp_path) == after
