"""The ACL rules of a cluster, as an immutable set that is indexed by resource and by principal.

A decision, a filter that names a principal or a resource, and a change all read only the rules
that they concern. The indexes are part of the cluster image, so no request waits for them.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from typing import NamedTuple

from ottla.model.acls import EVERY, Acl, AclFilter, PatternType, Resource, ResourceType
from ottla.model.shared_map import SharedMap


class Pattern(NamedTuple):
    """The resources that a rule covers."""

    resource_type: ResourceType
    name: str
    pattern_type: PatternType


Rules = tuple[Acl, ...]
"""The rules of one principal with one pattern."""


class AclSet(AbstractSet[Acl]):
    """Equal to any set of the same rules."""

    __slots__ = ("_by_pattern", "_by_principal", "_count", "_prefix_counts")

    def __init__(self) -> None:
        """Begin without rules."""
        self._by_pattern: SharedMap[Pattern, Mapping[str, Rules]] = SharedMap()
        self._by_principal: SharedMap[str, Mapping[Pattern, Rules]] = SharedMap()
        self._prefix_counts: Counter[int] = Counter()
        """The number of prefixed rules, by the length of their prefix."""
        self._count = 0

    @classmethod
    def of(cls, acls: Iterable[Acl]) -> AclSet:
        """Return a set of these rules."""
        return acls if isinstance(acls, AclSet) else cls().changed(dict.fromkeys(acls, True))

    @classmethod
    def _from_iterable[K](cls, items: Iterable[K], /) -> frozenset[K]:
        """Make the result of an operator of sets."""
        return frozenset(items)

    def __repr__(self) -> str:
        return f"<AclSet of {self._count} rules>"

    def __len__(self) -> int:
        return self._count

    def __iter__(self) -> Iterator[Acl]:
        return _all_of(self._by_pattern.values())

    def __contains__(self, acl: object) -> bool:
        return isinstance(acl, Acl) and acl in self.of_principal(acl.principal).get(
            _pattern_of(acl), ()
        )

    def of_principal(self, principal: str) -> Mapping[Pattern, Rules]:
        """Return the rules that name a principal in exactly this spelling."""
        return self._by_principal.get(principal, {})

    def covering(self, resource: Resource) -> list[Mapping[str, Rules]]:
        """Return the rules of each pattern that covers a resource, by principal."""
        kind, name = resource
        lengths = sorted(length for length in self._prefix_counts if length <= len(name))
        patterns = [
            *(Pattern(kind, each, PatternType.LITERAL) for each in dict.fromkeys((name, EVERY))),
            *(Pattern(kind, name[:length], PatternType.PREFIXED) for length in lengths),
        ]
        return list(filter(None, map(self._by_pattern.get, patterns)))

    def matching(self, which: AclFilter) -> list[Acl]:
        """Return the rules that a filter selects, sorted."""
        return sorted(filter(which.matches, self._candidates(which)))

    def changed(self, changes: Mapping[Acl, bool]) -> AclSet:
        """Return a copy in which each of these rules is present, or is not."""
        changes = {
            acl: is_present for acl, is_present in changes.items() if is_present != (acl in self)
        }
        if not changes:
            return self
        copy = AclSet()
        copy._count, prefix_counts = self._count, self._prefix_counts.copy()
        grouped: dict[tuple[Pattern, str], set[Acl]] = {}
        for acl, is_present in changes.items():
            pattern, step = _pattern_of(acl), 1 if is_present else -1
            if (pattern, acl.principal) not in grouped:
                grouped[pattern, acl.principal] = set(
                    self.of_principal(acl.principal).get(pattern, ())
                )
            grouped[pattern, acl.principal] ^= {acl}
            copy._count += step
            if acl.pattern_type is PatternType.PREFIXED:
                prefix_counts[len(acl.name)] += step
        rules = {key: tuple(sorted(acls)) for key, acls in grouped.items()}
        copy._by_pattern = _with_rules(self._by_pattern, rules)
        copy._by_principal = _with_rules(
            self._by_principal,
            {(principal, pattern): each for (pattern, principal), each in rules.items()},
        )
        copy._prefix_counts = +prefix_counts
        return copy

    def _candidates(self, which: AclFilter) -> Iterator[Acl]:
        if which.name is None:
            if which.principal is None:
                return iter(self)
            return _all_of([self.of_principal(which.principal)])
        kinds = [kind for kind in ResourceType if which.resource_type in (kind, ResourceType.ANY)]
        if which.pattern_type is PatternType.MATCH:
            found = [rules for kind in kinds for rules in self.covering(Resource(kind, which.name))]
        else:
            found = [
                self._by_pattern.get(Pattern(kind, which.name, pattern_type), {})
                for kind in kinds
                for pattern_type in (PatternType.LITERAL, PatternType.PREFIXED)
            ]
        if which.principal is None:
            return _all_of(found)
        return (acl for rules in found for acl in rules.get(which.principal, ()))


def _pattern_of(acl: Acl) -> Pattern:
    return Pattern(acl.resource_type, acl.name, acl.pattern_type)


def _all_of[K](groups: Iterable[Mapping[K, Rules]]) -> Iterator[Acl]:
    return (acl for group in groups for rules in group.values() for acl in rules)


def _with_rules[K, Inner](
    index: SharedMap[K, Mapping[Inner, Rules]], changes: Mapping[tuple[K, Inner], Rules]
) -> SharedMap[K, Mapping[Inner, Rules]]:
    changed: dict[K, dict[Inner, Rules]] = {}
    for (key, inner), rules in changes.items():
        if key not in changed:
            changed[key] = dict(index.get(key, {}))
        if rules:
            changed[key][inner] = rules
        else:
            del changed[key][inner]
    return index.changed({key: group or None for key, group in changed.items()})
