"""Rows about ACLs, quotas and users."""

from ottla.model.acls import Operation, PatternType, Permission, ResourceType
from ottla.model.image import QuotaEntity
from tests.integration.access import secured_broker
from tests.integration.access.secured_broker import PASSWORD, USER
from tests.integration.rules.rule import Differs, Rejected, rule

ACL = secured_broker.rule("read topic", pattern_type=PatternType.LITERAL, principal="User:bob")
RATE = "producer_byte_rate"

ANY_NAME = Differs(
    None,
    because="Kafka stores any text as a name, its requests have no field to force one, and tools "
    "that copy a cluster's ACLs, quotas and users rely on that",
)


@rule("add_acl", "set_quota", outcome=(True, {RATE: 5}))
async def valid_acl_and_quota_are_stored(site, via):
    await via.add_acl(acl := ACL._replace(name=via.name))
    await via.set_quota(via.name, RATE, 5)
    quotas = await site.admin.list_quotas()
    return acl in await site.admin.list_acls(), quotas[QuotaEntity(user=via.name)]


@rule("add_acl", outcome=Rejected("a star is not a wildcard"), kafka=ANY_NAME)
async def acl_has_no_star_within_a_name(_, via):
    await via.add_acl(ACL._replace(name="hr.*", permission=Permission.DENY))


@rule("add_acl", outcome=Rejected("case matters"), kafka=ANY_NAME)
async def acl_spells_its_user_correctly(_, via):
    await via.add_acl(ACL._replace(principal=f"User:{USER.upper()}"))


@rule("add_acl", outcome=Rejected("no client has the principal"), kafka=ANY_NAME)
async def acl_is_for_a_user(_, via):
    await via.add_acl(ACL._replace(principal="Group:staff"))


@rule("add_acl", outcome=Rejected("host names are not resolved"), kafka=ANY_NAME)
async def acl_has_no_host_name(_, via):
    await via.add_acl(ACL._replace(host="gateway"))


@rule("add_acl", outcome=Rejected("is not a network"))
async def acl_is_not_for_a_malformed_network(_, via):
    await via.add_acl(ACL._replace(host="10.0.0.0/33"))


@rule(
    "add_acl",
    outcome=Rejected("has no operation write"),
    kafka=Differs(None, because="Kafka stores any operation for any type of resource"),
)
async def acl_has_an_operation_of_its_resource(_, via):
    await via.add_acl(ACL._replace(resource_type=ResourceType.GROUP, operation=Operation.WRITE))


@rule("add_acl", outcome=Rejected("is one of super.users"), kafka=ANY_NAME)
async def acl_denies_nothing_to_a_super_user(_, via):
    await via.add_acl(ACL._replace(principal=f"User:{USER}", permission=Permission.DENY))


@rule("test_access", outcome=Rejected("invalid character"))
async def access_is_tested_only_for_a_possible_request(_, via):
    await via.test_access("hr.*")


@rule("set_quota", outcome=Rejected("a star is not a wildcard"), kafka=ANY_NAME)
async def quota_has_no_star_within_a_name(_, via):
    await via.set_quota("app-*", RATE, 5)


@rule("add_user", outcome=Rejected("begins with a principal type"), kafka=ANY_NAME)
async def new_user_has_no_principal_type(_, via):
    await via.add_user(f"User:{via.name}")


@rule("add_user", outcome=Rejected("cannot be named"))
async def new_user_has_no_reserved_name(_, via):
    await via.add_user("ANONYMOUS")


@rule("delete_user", outcome=False)
async def other_user_is_deleted(site, via):
    await site.admin.set_password("leaver", PASSWORD)
    await via.delete_user("leaver")
    return "leaver" in await site.admin.list_users()


@rule(
    "delete_user",
    outcome=Rejected("would lock yourself out"),
    kafka=Differs(None, because="Kafka lets an administrator delete any credential"),
)
async def user_does_not_delete_their_own_password(site, via):
    await via.delete_user(USER)
    await site.admin.set_password(USER, PASSWORD)
