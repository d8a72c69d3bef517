"""Access control lists: who may do what with which resource, in Kafka's terms.

The numbers are those of Kafka's protocol; Ottla's metadata log has the same.
"""

from enum import Enum, IntEnum
from typing import Final, NamedTuple


class ResourceType(IntEnum):
    """What a rule is about."""

    ANY = 1
    """Of filters only."""
    TOPIC = 2
    GROUP = 3
    CLUSTER = 4
    TRANSACTIONAL_ID = 5


class PatternType(IntEnum):
    """How the name of a rule, or of a filter, is compared."""

    ANY = 1
    """Of filters: every pattern of that name."""
    MATCH = 2
    """Of filters: every pattern that a resource of that name matches."""
    LITERAL = 3
    PREFIXED = 4


class Operation(IntEnum):
    """What is done."""

    ANY = 1
    """Of filters only."""
    ALL = 2
    READ = 3
    WRITE = 4
    CREATE = 5
    DELETE = 6
    ALTER = 7
    DESCRIBE = 8
    CLUSTER_ACTION = 9
    DESCRIBE_CONFIGS = 10
    ALTER_CONFIGS = 11
    IDEMPOTENT_WRITE = 12


class Permission(IntEnum):
    """Whether a rule allows or denies."""

    ANY = 1
    """Of filters only."""
    DENY = 2
    ALLOW = 3


CLUSTER_NAME: Final = "kafka-cluster"
"""The one resource of the type ``CLUSTER``."""

EVERY: Final = "*"
"""Every resource, where it is the whole name of a literal pattern; every host."""

EVERY_USER: Final = "User:*"

OPERATIONS: Final = {
    ResourceType.TOPIC: frozenset(
        {
            Operation.READ,
            Operation.WRITE,
            Operation.CREATE,
            Operation.DELETE,
            Operation.ALTER,
            Operation.DESCRIBE,
            Operation.DESCRIBE_CONFIGS,
            Operation.ALTER_CONFIGS,
        }
    ),
    ResourceType.GROUP: frozenset(
        {
            Operation.READ,
            Operation.DELETE,
            Operation.DESCRIBE,
            Operation.DESCRIBE_CONFIGS,
            Operation.ALTER_CONFIGS,
        }
    ),
    ResourceType.CLUSTER: frozenset(
        {
            Operation.CREATE,
            Operation.ALTER,
            Operation.DESCRIBE,
            Operation.CLUSTER_ACTION,
            Operation.DESCRIBE_CONFIGS,
            Operation.ALTER_CONFIGS,
            Operation.IDEMPOTENT_WRITE,
        }
    ),
    ResourceType.TRANSACTIONAL_ID: frozenset({Operation.WRITE, Operation.DESCRIBE}),
}
"""What can be done with a resource; ``ALL`` stands for these."""


class Resource(NamedTuple):
    """One thing that operations are done with."""

    type: ResourceType
    name: str


CLUSTER: Final = Resource(ResourceType.CLUSTER, CLUSTER_NAME)


class Acl(NamedTuple):
    """One rule."""

    resource_type: ResourceType
    name: str
    pattern_type: PatternType
    principal: str
    """``User:alice``, or ``User:*``."""
    host: str
    """An address, a network in CIDR notation, or ``*``."""
    operation: Operation
    permission: Permission

    def __str__(self) -> str:
        verb = "may" if self.permission is Permission.ALLOW else "may not"
        host = "" if self.host == EVERY else f" from {self.host}"
        action = word(self.operation)
        if self.operation is Operation.ALL:
            action = "do everything with" if verb == "may" else "do anything with"
        return f"{self.principal} {verb} {action} {self.resources}{host}"

    @property
    def resources(self) -> str:
        """The resources that the rule covers, in words; a prefix never looks like a name."""
        if self.resource_type is ResourceType.CLUSTER and self.name == CLUSTER_NAME:
            return "the cluster"
        if self.pattern_type is PatternType.PREFIXED:
            return f"every {word(self.resource_type)} with the prefix {self.name!r}"
        return f"{word(self.resource_type)} {self.name}"

    def is_about(self, name: str) -> bool:
        """Whether a resource of that name, and of this rule's type, is one that it speaks of."""
        if self.pattern_type is PatternType.PREFIXED:
            return name.startswith(self.name)
        return self.name in (name, EVERY)


class AclFilter(NamedTuple):
    """Selects rules; ``None`` and ``ANY`` match everything."""

    resource_type: ResourceType = ResourceType.ANY
    name: str | None = None
    pattern_type: PatternType = PatternType.ANY
    principal: str | None = None
    host: str | None = None
    operation: Operation = Operation.ANY
    permission: Permission = Permission.ANY

    def matches(self, acl: Acl) -> bool:
        """Whether a rule is selected."""
        return (
            self.resource_type in (ResourceType.ANY, acl.resource_type)
            and self._matches_name(acl)
            and self.principal in (None, acl.principal)
            and self.host in (None, acl.host)
            and self.operation in (Operation.ANY, acl.operation)
            and self.permission in (Permission.ANY, acl.permission)
        )

    def _matches_name(self, acl: Acl) -> bool:
        if self.pattern_type is PatternType.MATCH:
            return self.name is None or acl.is_about(self.name)
        return self.pattern_type in (PatternType.ANY, acl.pattern_type) and self.name in (
            None,
            acl.name,
        )


def word(value: Enum) -> str:
    """Return a value in lower case, as people write it: ``describe-configs``."""
    return value.name.lower().replace("_", "-")
