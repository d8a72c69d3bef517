"""The users who send each request. Their rules never change, so no server has to catch up."""

from collections.abc import Iterator
from typing import Final, NamedTuple

from ottla.model.acls import (
    CLUSTER_NAME,
    EVERY,
    OPERATIONS,
    Acl,
    Operation,
    PatternType,
    Permission,
    ResourceType,
    word,
)

TOPIC: Final = "orders"
GROUP: Final = "billing"
TRANSACTIONAL_ID: Final = "checkout"
HIDDEN: Final = "hidden"
"""A topic and a group on which no user has a right."""

_PREFIXES: Final = {
    ResourceType.TOPIC: (TOPIC, "__"),
    ResourceType.GROUP: (GROUP,),
    ResourceType.TRANSACTIONAL_ID: (TRANSACTIONAL_ID,),
}

Right = tuple[Operation, ResourceType]


class User(NamedTuple):
    """A user, named after its rights."""

    name: str
    allowed: tuple[Right, ...] = ()
    denied: tuple[Right, ...] = ()
    prefix: str = ""
    """Put in front of the names in its rules, so that they cover other resources."""

    def rules(self) -> Iterator[Acl]:
        """Yield the user's rules."""
        for permission, rights in (
            (Permission.ALLOW, self.allowed),
            (Permission.DENY, self.denied),
        ):
            for operation, kind in rights:
                rest = (f"User:{self.name}", EVERY, operation, permission)
                if kind is ResourceType.CLUSTER:
                    yield Acl(kind, CLUSTER_NAME, PatternType.LITERAL, *rest)
                for name in _PREFIXES.get(kind, ()):
                    yield Acl(kind, self.prefix + name, PatternType.PREFIXED, *rest)

    def holds(self, kind: ResourceType, *operations: Operation) -> bool:
        """Return whether a rule allows the user one of these operations on a type of resource."""
        return any((operation, kind) in self.allowed for operation in operations)


def _all_on(*kinds: ResourceType) -> tuple[Right, ...]:
    return tuple((Operation.ALL, kind) for kind in kinds)


NOBODY: Final = User("nothing")
EVERYTHING: Final = User("everything", _all_on(*OPERATIONS))


def _users() -> Iterator[User]:
    yield NOBODY
    yield EVERYTHING
    yield User("everything-on-other-names", _all_on(*_PREFIXES), prefix="other-")
    for kind, operations in OPERATIONS.items():
        others = _all_on(*(each for each in _PREFIXES if each is not kind))
        yield User(f"all-{word(kind)}", _all_on(kind))
        yield User(f"nothing-on-{word(kind)}", others)
        for operation in sorted(operations):
            right, name = (operation, kind), f"{word(operation)}-{word(kind)}"
            yield User(name, (right,))
            yield User(f"everything-except-{name}", EVERYTHING.allowed, (right,))
            if kind is not ResourceType.CLUSTER:
                yield User(f"{name}-and-all-on-the-rest", (right, *others))


USERS: Final = tuple(_users())
"""No right, each single right, each right beside all on other types, and all but each right."""
