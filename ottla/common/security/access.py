"""Evaluates ACLs: deny takes precedence over allow, and most permissions imply describe.

A decision is the first of these that holds:

1. the principal is in ``super.users``: allowed;
2. a rule denies it: denied;
3. a rule allows it: allowed. Read, write, delete and alter imply describe, and alter configs
   implies describe configs;
4. no rule covers the resource: ``allow.everyone.if.no.acl.found`` decides;
5. otherwise: denied.

Hosts are compared as addresses, whatever their spelling, and a rule may name a network. The rules
never change: new ones make a new :class:`AccessRules`.
"""

from collections.abc import Collection, Iterable
from itertools import chain
from typing import Final, NamedTuple

from ottla.common.runtime.cache import Memo
from ottla.common.runtime.memory import memory_budget
from ottla.common.security.peer import spellings_of
from ottla.model.acl_set import AclSet
from ottla.model.acls import (
    EVERY,
    EVERY_USER,
    OPERATIONS,
    Acl,
    Operation,
    PatternType,
    Permission,
    Resource,
    ResourceType,
)
from ottla.model.ip_addresses import covers
from ottla.model.limits import TOPIC_NAME_CHARACTERS_MAX
from ottla.model.topic_names import SCHEDULED_RECORDS

_IMPLIED_BY: Final = {
    Operation.DESCRIBE: frozenset(
        {Operation.READ, Operation.WRITE, Operation.DELETE, Operation.ALTER}
    ),
    Operation.DESCRIBE_CONFIGS: frozenset({Operation.ALTER_CONFIGS}),
}

_ANY_SUFFIX: Final = "\0"
"""A suffix that turns a prefix into a name that no more specific rule covers."""

_SCHEDULED_RECORDS: Final = Resource(ResourceType.TOPIC, SCHEDULED_RECORDS)
_RESERVED: Final = frozenset(
    {Operation.READ, Operation.DELETE, Operation.ALTER, Operation.ALTER_CONFIGS}
)


def is_reserved(operation: Operation, resource: Resource) -> bool:
    """Whether no rule can allow it, because it would expose or destroy other users' records."""
    return resource == _SCHEDULED_RECORDS and operation in _RESERVED


class Verdict(NamedTuple):
    """A decision, and why."""

    is_allowed: bool
    reason: str
    acl: Acl | None = None
    """The rule that decided, if it was one."""


class AccessRules:
    """All rules of a cluster at one moment."""

    def __init__(
        self,
        acls: Iterable[Acl] = (),
        *,
        super_users: Collection[str] = (),
        allow_without_rule: bool = False,
    ) -> None:
        """``super_users`` are principals; ``allow_without_rule`` is for resources without rules."""
        self._super_users = frozenset(super_users)
        self._allow_without_rule = allow_without_rule
        self._acls = AclSet.of(acls)
        self._remembered: Memo[tuple[str, str, Operation, Resource], bool] = Memo(
            memory_budget().cache_bytes
        )

    def allows(self, principal: str, host: str, operation: Operation, resource: Resource) -> bool:
        """Whether it is allowed; quick for what was asked before."""
        requested = (principal, host, operation, resource)
        found = self._remembered.get(requested)
        if found is None:
            found = self.decide(*requested).is_allowed
            if len(resource.name) <= TOPIC_NAME_CHARACTERS_MAX:  # Others would displace many.
                self._remembered.put(requested, found)
        return found

    def decide(
        self, principal: str, host: str, operation: Operation, resource: Resource
    ) -> Verdict:
        """Decide, and say which rule it was."""
        spellings = spellings_of(principal)
        if not self._super_users.isdisjoint(spellings):
            return Verdict(is_allowed=True, reason=f"{principal} is one of super.users")
        if is_reserved(operation, resource):
            reason = "it holds records for other topics, so only super.users may do that"
            return Verdict(is_allowed=False, reason=reason)
        return self._decide_by_rules(spellings, host, operation, resource)

    def _decide_by_rules(
        self, spellings: Collection[str], host: str, operation: Operation, resource: Resource
    ) -> Verdict:
        covering = self._acls.covering(resource)
        allowing: Acl | None = None
        implied_by = _IMPLIED_BY.get(operation, frozenset())
        principals = dict.fromkeys((*spellings, EVERY_USER))
        own = (acl for rules in covering for each in principals for acl in rules.get(each, ()))
        for acl in own:
            if acl.host not in (EVERY, host) and not covers(acl.host, host):
                continue
            is_exact = acl.operation in (operation, Operation.ALL)
            if acl.permission is Permission.DENY:
                if is_exact:
                    return Verdict(is_allowed=False, reason=f"a rule denies it: {acl}", acl=acl)
            elif allowing is None and (is_exact or acl.operation in implied_by):
                allowing = acl
        if allowing is not None:
            return Verdict(is_allowed=True, reason=f"a rule allows it: {allowing}", acl=allowing)
        if covering or not self._allow_without_rule:
            return Verdict(is_allowed=False, reason="no rule allows it")
        return Verdict(
            is_allowed=True,
            reason="no rule covers the resource, and allow.everyone.if.no.acl.found is true",
        )

    def allows_some(
        self, principal: str, host: str, operation: Operation, resource_type: ResourceType
    ) -> bool:
        """Whether it is allowed with at least one resource of a type, as far as rules can say."""
        spellings = spellings_of(principal)
        if not self._super_users.isdisjoint(spellings):
            return True
        names = (
            pattern.name + _ANY_SUFFIX * (pattern.pattern_type is PatternType.PREFIXED)
            for each in (*spellings, EVERY_USER)
            for pattern in self._acls.of_principal(each)
            if pattern.resource_type is resource_type
        )
        return any(
            self.decide(principal, host, operation, Resource(resource_type, name)).is_allowed
            for name in chain([""], names)
        )

    def operations(self, principal: str, host: str, resource: Resource) -> frozenset[Operation]:
        """Return all that is allowed with a resource."""
        return frozenset(
            operation
            for operation in OPERATIONS[resource.type]
            if self.allows(principal, host, operation, resource)
        )
