"""The commands and the console add and remove users safely, and report what is really in force."""

import pytest

from ottla.cli.access.commands import acl, user
from ottla.cli.access.quotas import quota
from ottla.client import Admin
from ottla.client.admin.users import plan_removal, remove_user, save_user
from ottla.model.acls import Permission
from ottla.model.errors import InvalidRequestError, UnacceptableCredentialError
from ottla.tools.health.collect import Collector
from tests.integration.access.secured_broker import PASSWORD, TOPIC, USER, SecuredBroker, rule
from tests.integration.access.test_unmatchable import run
from tests.tools.console.browser import hidden_fields, visit

pytestmark = pytest.mark.asyncio(loop_scope="module")

ALLOWS = rule("read topic", principal="User:bob")
DENIES = rule("write topic", principal="User:bob", permission=Permission.DENY)
TEST = {"user": "bob", "operation": "read", "type": "topic", "name": TOPIC}


@pytest.mark.parametrize("name", ["*", "User:bob", "user: bob", "ANONYMOUS", " bob", "b\tob"])
async def test_user_whom_rules_could_not_tell_from_others_is_not_added(broker, name):
    with pytest.raises((InvalidRequestError, UnacceptableCredentialError)):
        await save_user(broker.admin, name, "x")

    assert name not in await broker.admin.list_users()


@pytest.mark.parametrize(("name", "password"), [("*", "x"), ("ANONYMOUS", "x"), ("dan", "")])
async def test_admin_client_rejects_a_reserved_name_and_an_empty_password(broker, name, password):
    with pytest.raises(UnacceptableCredentialError):
        await broker.admin.set_password(name, password)

    assert name not in await broker.admin.list_users()


async def test_adding_a_user_is_told_from_changing_a_password(broker):
    await broker.set_rules(rule("read topic", principal="User:cleo"))

    said = [await save_user(broker.admin, "cleo", "x") for _ in range(2)]

    assert said == [
        "user cleo was added, and has the 1 existing rule for that name",
        "user cleo has a new password",
    ]


async def test_removed_user_takes_its_rules_along(broker):
    await broker.admin.set_password("bob", "x")
    await broker.set_rules(ALLOWS, DENIES, rule("read topic"))

    said = (await run(broker, user, "remove bob --yes")).stdout

    assert set(await broker.admin.list_acls()) == {rule("read topic")}
    assert f"removed: {ALLOWS}" in said


async def test_command_removes_no_user_and_no_rule_without_confirmation(broker):
    await broker.admin.set_password("bob", "x")
    await broker.set_rules(ALLOWS)

    said = (await run(broker, user, "remove bob")).stderr

    assert "permanently deletes its password, and 1 rule" in said
    assert "bob" in await broker.admin.list_users()
    assert await broker.admin.list_acls() == [ALLOWS]


@pytest.mark.extended
async def test_rule_is_kept_where_its_removal_would_open_the_topic_to_everybody():
    broker = SecuredBroker({"allow.everyone.if.no.acl.found": "true"})
    await broker.start()
    try:
        await broker.admin.set_password("bob", "x")
        await broker.set_rules(ALLOWS)

        await remove_user(broker.admin, await plan_removal(broker.admin, "bob"))

        assert await broker.admin.list_acls() == [ALLOWS]
    finally:
        await broker.stop()


async def test_user_cannot_remove_itself(broker):
    await broker.set_rules(rule("all cluster"))

    async with Admin(broker.address, username=USER, password=PASSWORD) as own:
        with pytest.raises(InvalidRequestError, match="would lock yourself out"):
            await plan_removal(own, USER)


@pytest.mark.extended
async def test_console_asks_again_if_the_user_has_another_rule_by_now(broker):
    await broker.admin.set_password("bob", "x")
    await broker.set_rules()
    question = await visit(broker.console, "GET", "/access/remove-user", {"name": "bob"})
    await broker.set_rules(ALLOWS)

    reply = await visit(broker.console, "POST", "/access/remove-user", hidden_fields(question.text))

    assert reply.status == 409
    assert "bob" in await broker.admin.list_users()


async def test_permission_test_says_that_there_is_no_such_user(broker):
    await broker.set_rules(rule("read topic", principal="User:gone"))

    page = await visit(broker.console, "GET", "/access", TEST | {"user": "gone"})
    command = await run(broker, acl, f"test gone read --topic {TOPIC}")

    assert "There is no user" in page.text
    assert "there is no user 'gone'" in command.stderr


@pytest.mark.parametrize(("host", "verdict"), [("10.0.0.1", "Allowed"), ("10.0.0.2", "Denied")])
async def test_permission_test_of_the_console_takes_an_address(broker, host, verdict):
    await broker.admin.set_password("bob", "x")
    await broker.set_rules(ALLOWS._replace(host="10.0.0.1"))

    page = await visit(broker.console, "GET", "/access", TEST | {"host": host})

    assert f"{verdict}: " in page.text


@pytest.mark.extended
async def test_deny_rule_for_a_super_user_is_rejected_and_a_stored_one_reported(broker):
    await broker.set_rules(DENIES)
    await broker.admin.create_acls([DENIES._replace(principal="User:ANONYMOUS")], force=True)

    added = await run(broker, acl, f"add ANONYMOUS read --topic {TOPIC} --deny")

    assert "is one of super.users" in str(added.exception) + added.stderr
    assert (await run(broker, acl, "list")).stdout.count("is one of super.users") == 1
    assert (await Collector(broker.admin).collect()).unmatchable.denying_rules == 1


async def test_command_does_not_report_a_quota_as_removed_that_was_not_set(broker):
    said = (await run(broker, quota, "remove nobody producer_byte_rate")).stdout

    assert said == "user nobody: producer_byte_rate was not set\n"
