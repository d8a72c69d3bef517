"""Rules decide as Kafka's do: deny first, and who may do something may see it."""

import random

import pytest

from ottla.common.security.access import AccessRules
from ottla.model.acls import (
    EVERY,
    EVERY_USER,
    Acl,
    AclFilter,
    Operation,
    PatternType,
    Permission,
    Resource,
    ResourceType,
)

ANN, BEN = "User:ann", "User:ben"
HOST = "10.0.0.1"
WEB = Resource(ResourceType.TOPIC, "web")


def rule(
    name: str = "web",
    operation: Operation = Operation.READ,
    *,
    pattern: PatternType = PatternType.LITERAL,
    principal: str = ANN,
    host: str = EVERY,
    permission: Permission = Permission.ALLOW,
    kind: ResourceType = ResourceType.TOPIC,
) -> Acl:
    return Acl(kind, name, pattern, principal, host, operation, permission)


def may(rules: list[Acl], operation: Operation, name: str = "web", principal: str = ANN) -> bool:
    resource = Resource(ResourceType.TOPIC, name)
    return AccessRules(rules).allows(principal, HOST, operation, resource)


def test_nothing_is_allowed_without_a_rule() -> None:
    assert not may([], Operation.READ)


def test_rule_allows_what_it_names() -> None:
    assert may([rule()], Operation.READ)


@pytest.mark.parametrize(
    "other",
    [
        {"principal": BEN},
        {"host": "10.0.0.2"},
        {"name": "webs"},
        {"operation": Operation.WRITE},
        {"kind": ResourceType.GROUP},
    ],
)
def test_rule_allows_nothing_else(other: dict[str, object]) -> None:
    assert not may([rule(**other)], Operation.READ)  # type: ignore[arg-type]


@pytest.mark.parametrize(
    "wide",
    [
        {"name": EVERY},
        {"principal": EVERY_USER},
        {"host": HOST},
        {"operation": Operation.ALL},
        {"name": "w", "pattern": PatternType.PREFIXED},
        {"name": "web", "pattern": PatternType.PREFIXED},
    ],
)
def test_wide_rules_allow_what_they_cover(wide: dict[str, object]) -> None:
    assert may([rule(**wide)], Operation.READ)  # type: ignore[arg-type]


@pytest.mark.parametrize(
    "allowed", [Operation.READ, Operation.WRITE, Operation.DELETE, Operation.ALTER]
)
def test_who_may_use_a_topic_may_describe_it(allowed: Operation) -> None:
    assert may([rule(operation=allowed)], Operation.DESCRIBE)


def test_who_may_alter_settings_may_read_them() -> None:
    assert may([rule(operation=Operation.ALTER_CONFIGS)], Operation.DESCRIBE_CONFIGS)


def test_denial_outranks_every_permission() -> None:
    deny = rule("w", pattern=PatternType.PREFIXED, permission=Permission.DENY)

    assert not may([rule(operation=Operation.ALL), deny], Operation.READ)


def test_denied_reading_leaves_a_topic_visible_to_who_may_write() -> None:
    rules = [rule(operation=Operation.WRITE), rule(permission=Permission.DENY)]

    assert may(rules, Operation.DESCRIBE)


def test_super_user_is_subject_to_no_rule() -> None:
    rules = AccessRules([rule(permission=Permission.DENY)], super_users=[ANN])

    assert rules.allows(ANN, HOST, Operation.READ, WEB)


def test_resource_without_rules_is_open_where_the_setting_says_so() -> None:
    rules = AccessRules([rule("other")], allow_without_rule=True)

    assert rules.allows(BEN, HOST, Operation.READ, WEB)
    assert not rules.allows(BEN, HOST, Operation.READ, Resource(ResourceType.TOPIC, "other"))


def test_deciding_rule_is_named() -> None:
    deny = rule(permission=Permission.DENY)

    verdict = AccessRules([rule(), deny]).decide(ANN, HOST, Operation.READ, WEB)

    assert verdict.acl == deny
    assert verdict.reason == "a rule denies it: User:ann may not read topic web"


def test_rules_found_by_index_decide_as_a_look_at_each_of_them_does() -> None:
    randomly = random.Random(7)
    names = ["", "a", "ab", "abc", "b", EVERY]
    for _ in range(300):
        acls = [
            rule(
                randomly.choice(names[1:]),
                randomly.choice([Operation.READ, Operation.WRITE, Operation.ALL]),
                pattern=randomly.choice([PatternType.LITERAL, PatternType.PREFIXED]),
                principal=randomly.choice([ANN, BEN, EVERY_USER]),
                permission=randomly.choice([Permission.ALLOW, Permission.ALLOW, Permission.DENY]),
            )
            for _ in range(randomly.randrange(6))
        ]
        name = randomly.choice(["a", "ab", "abc", "abcd", "b", "c"])
        about = [
            acl
            for acl in acls
            if acl.is_about(name)
            and acl.principal in (ANN, EVERY_USER)
            and acl.operation in (Operation.READ, Operation.ALL)
        ]
        expected = bool(about) and all(acl.permission is Permission.ALLOW for acl in about)

        assert may(acls, Operation.READ, name) == expected, (acls, name)


def test_filter_for_what_matches_a_name_finds_literal_prefixed_and_every() -> None:
    rules = [rule("web"), rule("we", pattern=PatternType.PREFIXED), rule(EVERY), rule("other")]

    found = AclFilter(name="web", pattern_type=PatternType.MATCH)

    assert [acl.name for acl in rules if found.matches(acl)] == ["web", "we", EVERY]


def test_decisions_about_very_long_names_are_not_cached() -> None:
    rules, long = AccessRules([rule(EVERY)]), Resource(ResourceType.TOPIC, "x" * 30_000)

    assert rules.allows(ANN, HOST, Operation.READ, long)
    assert not rules._remembered
