"""The rights that each purpose needs, for ``ottla acl grant``, the console and the manual.

In a right, ``NAME`` stands for the name that the user gives, and a final ``*`` makes a prefix.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from ottla.model.acls import (
    CLUSTER_NAME,
    EVERY,
    Acl,
    Operation,
    PatternType,
    Permission,
    ResourceType,
)

NAME: Final = "NAME"

type Wishes = Mapping[str, Sequence[str]]
"""The names for each purpose. A purpose that takes no name has one empty name."""


class Right(NamedTuple):
    """Operations on one resource, or on all with a prefix."""

    operations: str
    resource_type: ResourceType
    pattern: str = CLUSTER_NAME

    def rules(self, principal: str, name: str) -> Iterator[Acl]:
        """Yield the rules. A name that ends with ``*`` stands for all that begin like it."""
        before, placeholder, after = self.pattern.partition(NAME)
        text = before + (name if name.endswith(EVERY) else name + after) if placeholder else before
        is_prefix = text != EVERY and text.endswith(EVERY)
        for each in self.operations.split():
            yield Acl(
                self.resource_type,
                text[:-1] if is_prefix else text,
                PatternType.PREFIXED if is_prefix else PatternType.LITERAL,
                principal,
                EVERY,
                Operation[each.upper().replace("-", "_")],
                Permission.ALLOW,
            )

    def name_in(self, rule: Acl) -> str:
        """Return the name for which this right may have made a rule."""
        before, _, after = self.pattern.partition(NAME)
        text = rule.name + EVERY * (rule.pattern_type is PatternType.PREFIXED)
        return text.removeprefix(before).removesuffix(after)


class Purpose(NamedTuple):
    """Something that a user does."""

    action: str
    """Completes "to ..."; ``NAME`` is in it unless the purpose takes no name."""
    rights: Sequence[Right]
    reads_settings: bool = False
    """Whether it must describe the settings of the topics that its user consumes and produces."""


def _topic(operations: str, pattern: str = NAME) -> Right:
    return Right(operations, ResourceType.TOPIC, pattern)


def _group(operations: str, pattern: str = NAME) -> Right:
    return Right(operations, ResourceType.GROUP, pattern)


def _transactions(pattern: str) -> Right:
    return Right("write", ResourceType.TRANSACTIONAL_ID, pattern)


def _cluster(operations: str) -> Right:
    return Right(operations, ResourceType.CLUSTER)


_SCHEDULE: Final = _topic("write", "__scheduled_records")
_OWN_TOPIC: Final = "read write create delete describe-configs alter-configs"
_INTERNAL_TOPICS: Final = (
    "changelog__NAME--*",
    "repartition__NAME--*",
    "late__NAME",
    "unmatched__NAME",
    "watermarks__NAME",
)

PURPOSES: Final[Mapping[str, Purpose]] = {
    "produce": Purpose("write to the topic NAME, and create it", [_topic("write create")]),
    "consume": Purpose("read the topic NAME", [_topic("read")]),
    "group": Purpose("consume in the group NAME", [_group("read")]),
    "schedule": Purpose("schedule records for the topic NAME", [_topic("write"), _SCHEDULE]),
    "work": Purpose("work on the queue NAME", [_topic("read"), _group("read describe-configs")]),
    "stream": Purpose(
        "run a stream application with the group NAME",
        [
            _group("read"),
            _transactions("NAME-*"),
            *(_topic(_OWN_TOPIC, each) for each in _INTERNAL_TOPICS),
            _topic("write create", "dlq.NAME"),
            _topic("read", "connect-tables"),
        ],
        reads_settings=True,
    ),
    "celery": Purpose(
        "send and run Celery's tasks in the queue NAME",
        [
            *(_topic("read write create", each) for each in (NAME, "NAME---*")),
            *(_topic("read write create", each) for each in ("dlq.NAME", "dlq.NAME---*")),
            _topic("read", "dlq.NAME.*"),
            *(_group("read describe-configs alter-configs", each) for each in (NAME, "NAME---*")),
            _topic("read write create", "celery---*"),
            _topic("delete alter-configs", "celery---states"),
            _SCHEDULE,
        ],
    ),
    "connector": Purpose(
        "run a Connect worker that captures a database as NAME",
        [
            _group("read", "ottla-connect"),
            *(_topic("all", each) for each in ("connect-*", "__debezium-heartbeat.*", "NAME.*")),
            _transactions("ottla-connect-*"),
            _transactions("connect-cluster-ottla-connect"),
        ],
    ),
    "loader": Purpose(
        "run a Connect worker with the loader NAME",
        [
            _group("read", "connect-NAME"),
            _group("read", "ottla-connect"),
            _topic("all", "connect-*"),
            _transactions("connect-cluster-ottla-connect"),
            _cluster("describe-configs"),
        ],
        reads_settings=True,
    ),
    "erase": Purpose("erase records of the topic NAME", [_topic("read delete")]),
    "backup": Purpose("create backups", [_cluster("alter"), _topic("read", EVERY)]),
}

_SETTINGS: Final = _topic("describe-configs")


def rules_for(principal: str, wishes: Wishes) -> list[Acl]:
    """Return the rules that let a principal do all of this, sorted."""
    rules = {
        rule
        for purpose, names in wishes.items()
        for name in names
        for right in PURPOSES[purpose].rights
        for rule in right.rules(principal, name)
    }
    if any(names and PURPOSES[purpose].reads_settings for purpose, names in wishes.items()):
        for topic in (*wishes.get("consume", ()), *wishes.get("produce", ())):
            rules.update(_SETTINGS.rules(principal, topic))
    return sorted(rules)


def rules_to_revoke(principal: str, wishes: Wishes, held: Collection[Acl]) -> list[Acl]:
    """Return the held rules of these purposes, except shared ones that another purpose needs.

    A rule is shared if it does not depend on a name, like that for scheduling. Rules do not record
    why they were added, so another purpose counts as granted if the principal has all its rules.
    """
    revoked = set(rules_for(principal, wishes)).intersection(held)
    shared = {rule for each in wishes for rule in _shared_rules(principal, PURPOSES[each])}
    remaining = set(held) - (revoked - shared)
    for key, purpose in PURPOSES.items():
        named = [right for right in purpose.rights if NAME in right.pattern]
        for name in {right.name_in(rule) for right in named for rule in remaining - shared}:
            if remaining.issuperset(needed := rules_for(principal, {key: [name]})):
                revoked.difference_update(needed)
    return sorted(revoked)


def _shared_rules(principal: str, purpose: Purpose) -> Iterator[Acl]:
    for right in purpose.rights if NAME in purpose.action else ():
        if NAME not in right.pattern:
            yield from right.rules(principal, "")
