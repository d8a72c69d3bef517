"""A model of Kafka's rights, independent of the broker's: who holds what, and what is enough.

A right is written ``"read topic"``. A requirement is written with ``and`` and ``or``, where ``and``
binds more tightly: ``"describe topic and create topic or describe topic and create cluster"``.
"""

from collections.abc import Awaitable, Callable, Iterator, Mapping
from types import MappingProxyType
from typing import Any, NamedTuple

OPERATIONS = {
    "topic": "read write create delete alter describe describe_configs alter_configs",
    "group": "read delete describe describe_configs alter_configs",
    "cluster": "create alter describe describe_configs alter_configs cluster_action "
    "idempotent_write",
    "transactional_id": "write describe",
}
RIGHTS = [
    f"{operation} {resource}"
    for resource, operations in OPERATIONS.items()
    for operation in (*operations.split(), "all")
]
EVERYTHING = frozenset(f"all {resource}" for resource in OPERATIONS)
IMPLIED_BY = {
    "describe": ("read", "write", "delete", "alter"),
    "describe_configs": ("alter_configs",),
}
NO_RIGHT = ""


class Holding(NamedTuple):
    """The rules about one user."""

    allowed: frozenset[str] = frozenset()
    denied: frozenset[str] = frozenset()
    on_other_names: bool = False
    """The rules name other resources than the requests do."""

    def __str__(self) -> str:
        text = "+".join(sorted(self.allowed)) or "nothing"
        text += "".join(f" except {right}" for right in sorted(self.denied))
        return (text + " on other names" * self.on_other_names).replace(" ", "-")

    def has(self, right: str) -> bool:
        operation, resource = right.split()
        enough = (operation, "all", *IMPLIED_BY.get(operation, ()))
        return (
            not self.on_other_names
            and right not in self.denied
            and any(f"{each} {resource}" in self.allowed for each in enough)
        )


def holding(*rights: str) -> Holding:
    return Holding(frozenset(rights))


class Oversized(NamedTuple):
    """A request above one limit."""

    limit: str
    send: Callable[[Any], Awaitable[str]]
    """Sends it to a ``SecuredBroker``, and returns the reason for its rejection."""
    reason: str
    """A regular expression."""


class Entrance(NamedTuple):
    """How records pass through a request. Each function takes a ``SecuredBroker`` first."""

    oversized: tuple[Oversized, ...]
    """The first is sent most often, so it should be the cheapest."""
    write: Callable[..., Awaitable[str]] | None = None
    """Takes a topic, a value and headers; returns the reason for a rejection, or nothing."""
    read: Callable[[Any, str], Awaitable[str]] | None = None
    """Takes a topic; returns the response, with the topic's first records if it is served."""
    topic_configs: Mapping[str, str] = MappingProxyType({})
    """What a topic needs for this entrance."""
    is_serial: bool = False
    """Whether a client sends one request at a time."""
    quota_owners: tuple[str, ...] = ("user", "topic_prefix")
    """Whose byte rates apply."""


class Row(NamedTuple):
    """One use of a request, and the rights that it requires."""

    request: str
    requires: str
    is_served: Callable[[Any], Awaitable[bool]]
    """Sends the request to a ``SecuredBroker`` as its user."""
    variant: str = ""
    on_any_name: bool = False
    """The request names no resource, so a right on any name is enough."""
    entrance: Entrance | None = None
    is_costly: bool = False
    """It is tried only with its rights, and with all but one; other rows cover the request."""

    @property
    def name(self) -> str:
        return f"{self.request} {self.variant}".strip()

    def alternatives(self) -> list[frozenset[str]]:
        found = [
            frozenset(filter(None, each.split(" and "))) for each in self.requires.split(" or ")
        ]
        assert set().union(*found) <= set(RIGHTS), self.requires
        return found

    def allows(self, held: Holding) -> bool:
        if self.on_any_name:
            held = held._replace(on_other_names=False)
        return any(all(map(held.has, rights)) for rights in self.alternatives())

    def holdings(self) -> Iterator[Holding]:
        """Yield the holdings that the request is tried with."""
        for rights in self.alternatives():
            yield Holding(rights)
            yield from (Holding(EVERYTHING, denied=frozenset({right})) for right in rights)
        if self.is_costly:
            return
        yield holding()
        yield Holding(EVERYTHING - {"all cluster"}, on_other_names=True)
        yield from map(holding, RIGHTS)
        for rights in self.alternatives():
            for right in rights:
                yield from (Holding(rights - {right} | {other}) for other in RIGHTS)
