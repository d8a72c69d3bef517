"""Rules and quotas that cannot match are rejected with what was meant, or marked and removable."""

import asyncio
import html

import pytest
from click.testing import CliRunner

from ottla.cli.access.commands import acl
from ottla.cli.access.quotas import quota
from ottla.common.security.access import AccessRules
from ottla.model.acls import Operation, PatternType, Permission, Resource, ResourceType
from ottla.model.errors import InvalidRequestError
from ottla.model.image import QuotaEntity
from ottla.model.replacing import replace
from ottla.model.unmatchable import is_unmatchable_super_user, quota_problem, rule_problem
from ottla.tools.health.access_checks import check_super_users, check_unmatchable
from ottla.tools.health.collect import Collector
from tests.integration.access.kafka_rows import error_codes, send
from tests.integration.access.secured_broker import TOPIC, USER, rule
from tests.tools.console.browser import visit

pytestmark = pytest.mark.asyncio(loop_scope="module")

LITERAL = rule("write topic", pattern_type=PatternType.LITERAL)
PREFIXED = {"pattern_type": PatternType.PREFIXED}
OF_GROUP = {"resource_type": ResourceType.GROUP, "operation": Operation.READ}
RATE = "connection_creation_rate"


@pytest.mark.parametrize(
    ("changes", "remedy"),
    [
        ({"name": "hr.*"}, "write 'hr.' with --prefix"),
        ({"name": "hr-*"}, "write 'hr-' with --prefix"),
        ({"name": "hr-.*"}, "write 'hr-' with --prefix"),
        ({"name": r"^hr\..*$"}, "write 'hr.' with --prefix"),
        ({"name": ".*"}, "write '*' alone"),
        ({"name": "*.pay"}, "name each one"),
        ({"name": "*", **PREFIXED}, "write '*' without --prefix"),
        ({"name": "hr.*", **PREFIXED}, "write 'hr.'"),
        ({"name": "a,b"}, "one topic at a time"),
        ({"name": "hr/", **PREFIXED}, "has an invalid character"),
        ({"name": ".."}, "cannot be named"),
        ({"name": "x" * 250}, "too long"),
        ({"name": "app-*", **OF_GROUP}, "write 'app-' with --prefix"),
        ({"name": "app ", **OF_GROUP}, "white space"),
        ({"resource_type": ResourceType.GROUP}, "a group has no operation write"),
        ({"host": "10.0.0.0/33"}, "is not a network"),
        ({"host": "10.0.*"}, "is a network"),
        ({"host": "/10.0.0.1"}, "write 10.0.0.1"),
        ({"host": "[::1]:9092"}, "write ::1"),
        ({"host": "localhost"}, "127.0.0.1"),
        ({"host": ""}, "not an IP address"),
        ({"host": "0.0.0.0"}, "'*' is every address"),
        ({"principal": "user:ann"}, "write User:ann"),
        ({"principal": "Group:staff"}, "write User:NAME"),
        ({"principal": "User:user:ann"}, "the name alone"),
        ({"principal": "User:Ann"}, "write ann"),
        ({"principal": "User:anonymous"}, "write ANONYMOUS"),
        ({"principal": "User:app-*"}, "not a wildcard"),
        ({"principal": "User:CN=app, O=Example"}, "write CN=app,O=Example"),
        ({"principal": "User:cn = app"}, "write CN=app"),
        ({"principal": "User:/O=Example/CN=app"}, "write CN=app,O=Example"),
    ],
)
async def test_rule_that_cannot_match_is_explained(changes, remedy):
    assert remedy in rule_problem(LITERAL._replace(**changes), ["ann"])


@pytest.mark.parametrize(
    "changes",
    [
        {"name": "*"},
        {"name": ".", **PREFIXED},
        {"name": "team a/app:1", **OF_GROUP},
        {"operation": Operation.ALL},
        {"host": "::FFFF:10.0.0.1"},
        {"principal": "User:*"},
        {"principal": "User:CN=*.example.org,O=Example\\, Inc."},
        {"principal": "User:system:serviceaccount:shop:app"},
    ],
)
async def test_unusual_rule_that_can_match_is_accepted(changes):
    assert rule_problem(LITERAL._replace(**changes), ["ann"]) is None


@pytest.mark.parametrize(
    ("entity", "remedy"),
    [
        (QuotaEntity(ip="10.0.0.0/8"), "is a network"),
        (QuotaEntity(ip="gateway"), "not an IP address"),
        (QuotaEntity(topic_prefix="shop.*"), "write 'shop.'"),
        (QuotaEntity(topic_prefix="shop/"), "has an invalid character"),
        (QuotaEntity(user="User:ann"), "write ann"),
        (QuotaEntity(user="ANN"), "write ann"),
        (QuotaEntity(user="*"), "default"),
        (QuotaEntity(user="", client_id="app-*"), "not a wildcard"),
    ],
)
async def test_quota_that_cannot_match_is_explained(entity, remedy):
    assert remedy in quota_problem(entity, ["ann"])


@pytest.mark.parametrize(
    ("principal", "is_wrong"),
    [("User:a,User:b", True), ("User:*", True), ("User:CN=a, O=b", True), ("User:CN=a,O=b", False)],
)
async def test_super_user_that_cannot_match_is_found(principal, is_wrong):
    assert is_unmatchable_super_user(principal) == is_wrong


@pytest.mark.parametrize(
    ("stored", "client", "matches"),
    [
        ("0:0:0:0:0:0:0:1", "::1", True),
        ("2001:DB8::0001", "2001:db8::1", True),
        ("10.0.0.1", "::ffff:10.0.0.1", True),
        ("::ffff:a00:1", "10.0.0.1", True),
        ("fe80::1", "fe80::1%eth0", True),
        ("::2", "::1", False),
        ("10.0.0.1", "", False),
    ],
)
async def test_hosts_are_compared_as_addresses(stored, client, matches):
    rules = AccessRules([LITERAL, LITERAL._replace(host=stored, permission=Permission.DENY)])
    topic = Resource(ResourceType.TOPIC, TOPIC)

    assert rules.allows(f"User:{USER}", client, Operation.WRITE, topic) != matches


def address_of(broker):
    return str(broker.broker.addresses.grpc)


async def run(broker, command, line):
    arguments = [*line.split(), "--bootstrap", address_of(broker)]
    return await asyncio.to_thread(CliRunner().invoke, command, arguments)


async def page(broker, method, path, **fields):
    reply = await visit(broker.console, method, path, fields, authorization=broker.authorization)
    return reply._replace(text=html.unescape(reply.text))


async def store_by_kafka(broker, **values):
    await broker.set_rules(rule("all cluster"))
    fields = {"principal": "User:bob", "host": "*", **values}
    assert set(error_codes(await send(broker, "CREATE_ACLS", 3, **fields))) == {0}


@pytest.mark.extended
async def test_command_rejects_the_rule_and_stores_it_only_by_force(broker):
    await broker.set_rules()

    rejected = await run(broker, acl, "add ann write --topic hr.* --deny")
    assert "--prefix" in rejected.stderr
    assert not await broker.admin.list_acls()

    await run(broker, acl, "add ann write --topic hr.* --deny --force")
    assert len(await broker.admin.list_acls()) == 1


async def test_command_shows_a_prefix_without_a_star_and_notes_an_unknown_user(broker):
    await broker.set_rules()

    added = await run(broker, acl, "add bob write --topic hr. --prefix --host 0::1")
    listed = await run(broker, acl, "list")

    assert added.stdout == "User:bob may write every topic with the prefix 'hr.' from ::1\n"
    assert "there is no user 'bob'" in added.stderr
    assert listed.stdout == "User:bob\tmay\twrite\ttopic prefix\thr.\t::1\n"


async def test_command_marks_and_removes_a_stored_rule_of_another_principal_type(broker):
    await store_by_kafka(broker, principal="Group:staff")

    assert "cannot match: no client has" in (await run(broker, acl, "list Group:staff")).stdout
    assert "removed: Group:staff" in (await run(broker, acl, "remove Group:staff")).stdout


async def test_command_does_not_test_a_request_that_no_client_can_make(broker):
    assert (await run(broker, acl, "test ann write --topic hr.*")).exit_code == 2


async def test_grpc_still_rejects_an_operation_of_another_resource(broker):
    with pytest.raises(InvalidRequestError, match="has no operation"):
        await broker.admin.create_acls([LITERAL._replace(resource_type=ResourceType.GROUP)])


async def test_unsupported_rule_is_rejected_in_spite_of_force_and_the_others_are_stored(broker):
    await broker.set_rules()

    with pytest.raises(InvalidRequestError, match="no client has the principal"):
        await broker.admin.create_acls([LITERAL._replace(principal="Group:a"), LITERAL], force=True)

    assert await broker.admin.list_acls() == [LITERAL]


async def test_rule_for_a_malformed_network_is_rejected_over_grpc_and_in_spite_of_force(broker):
    await broker.set_rules()

    with pytest.raises(InvalidRequestError, match="is not a network"):
        await broker.admin.create_acls([LITERAL._replace(host="10.0.0.0/33")])
    forced = await run(broker, acl, "add ann write --topic hr --deny --host 10.0.0.0/33 --force")

    assert "is not a network" in forced.stderr
    assert not await broker.admin.list_acls()


async def test_omitted_host_means_every_host_over_grpc(broker):
    await broker.set_rules(LITERAL._replace(host=""))

    assert await broker.admin.list_acls() == [LITERAL._replace(host="*")]


@pytest.mark.extended
async def test_console_rejects_a_rule_and_a_quota(broker):
    await broker.set_rules(rule("all cluster"))

    of_rule = await page(
        broker, "POST", "/access/rules", user="ann", operation="read", type="topic", name="hr.*"
    )
    of_quota = await page(broker, "POST", "/quotas", ip="10.0.0.0/8", key=RATE, value="1")

    assert "write 'hr.' with “Prefix” selected" in of_rule.text
    assert "is a network" in of_quota.text


async def test_console_marks_a_stored_rule_and_removes_it_with_its_names_unchanged(broker):
    await store_by_kafka(broker, resource_name=" hr", host=" ", resource_type=3, operation=4)
    assert "Cannot match: " in (await page(broker, "GET", "/access")).text

    await page(
        broker, "POST", "/access/rules", user="User:bob", operation="write", type="group",
        name=" hr", host=" ", remove="1", stored="1",
    )  # fmt: skip

    assert await broker.admin.list_acls() == [rule("all cluster")]


@pytest.mark.parametrize("owner", ["--ip *", "--ip gateway"])
async def test_stored_quota_is_marked_and_removable(broker, owner):
    await broker.admin.alter_quotas(QuotaEntity(ip=owner.split()[1]), {RATE: 5}, force=True)

    assert "cannot match" in (await run(broker, quota, "list")).stdout
    await run(broker, quota, f"remove {owner} {RATE}")
    assert not await broker.admin.list_quotas()


async def test_command_sets_a_quota_of_a_certificate_but_none_of_a_starred_prefix(broker):
    await run(broker, quota, "set --topic-prefix shop.* producer_byte_rate=5")
    await run(broker, quota, "set CN=app,O=Example producer_byte_rate=5")

    assert list(await broker.admin.list_quotas()) == [QuotaEntity("CN=app,O=Example")]
    await run(broker, quota, "remove CN=app,O=Example producer_byte_rate")


async def test_quota_of_an_address_is_changed_in_any_spelling(broker):
    await broker.admin.alter_quotas(QuotaEntity(ip="0:0:0:0:0:0:0:2"), {RATE: 5})

    await broker.admin.alter_quotas(QuotaEntity(ip="::2"), {RATE: None})

    assert not await broker.admin.list_quotas()


async def test_doctor_counts_stored_rules_without_naming_them(broker):
    await store_by_kafka(broker, resource_name="hr.*", permission_type=2)

    facts = await Collector(broker.admin, address_of(broker)).collect()

    (finding,) = check_unmatchable(facts)
    assert finding.problem.startswith("1 deny rule cannot match")
    assert "hr.*" not in repr(facts)
    assert not list(check_super_users(facts))
    assert list(check_super_users(replace(facts, broker_settings={0: {"super.users": "User:*"}})))
