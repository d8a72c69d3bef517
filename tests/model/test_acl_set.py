"""The indexes of the ACL rules give the same results as a search of all rules."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ottla.common.security.access import AccessRules
from ottla.model.acl_set import AclSet
from ottla.model.acls import Acl, AclFilter, Operation, PatternType, Permission, ResourceType

NAMES = st.sampled_from(["*", "a", "ab", "abc", "b"])
PRINCIPALS = st.sampled_from(["User:ann", "User:bob", "User:*"])
RULES = st.builds(
    Acl,
    st.sampled_from([ResourceType.TOPIC, ResourceType.GROUP]),
    NAMES,
    st.sampled_from([PatternType.LITERAL, PatternType.PREFIXED]),
    PRINCIPALS,
    st.just("*"),
    st.sampled_from([Operation.READ, Operation.WRITE]),
    st.just(Permission.ALLOW),
)
FILTERS = st.builds(
    AclFilter,
    st.sampled_from([ResourceType.ANY, ResourceType.TOPIC]),
    st.none() | NAMES,
    st.sampled_from(PatternType),
    st.none() | PRINCIPALS,
)


@pytest.mark.extended
@settings(max_examples=40, deadline=None)
@given(st.lists(RULES, min_size=15, max_size=30), st.lists(FILTERS, min_size=10, max_size=10))
def test_filter_selects_the_rules_that_it_matches(rules, filters):
    first = AclSet.of(rules)
    later = first.changed(dict.fromkeys(rules[:5], False))

    for acls, plain in ((first, set(rules)), (later, set(rules) - set(rules[:5]))):
        assert acls == plain
        for which in filters:
            assert acls.matching(which) == sorted(filter(which.matches, plain))


def test_prefix_allows_some_topic_although_the_topic_of_exactly_that_name_is_denied():
    allowed = Acl(
        ResourceType.TOPIC,
        "a",
        PatternType.PREFIXED,
        "User:ann",
        "*",
        Operation.WRITE,
        Permission.ALLOW,
    )
    denied = allowed._replace(pattern_type=PatternType.LITERAL, permission=Permission.DENY)

    assert AccessRules([allowed, denied]).allows_some(
        "User:ann", "127.0.0.1", Operation.WRITE, ResourceType.TOPIC
    )
