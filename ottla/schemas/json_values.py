"""What can be proved about the values that a JSON schema accepts.

A :class:`Values` stands for the values that satisfy all of several nodes. Each of its properties
is an upper bound: it may ignore a keyword and so claim too many values, but never too few.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterable
from functools import cached_property
from typing import Final

from jsonschema import Draft202012Validator

from ottla.schemas.json_schema import (
    ANYTHING,
    LIST_OF_SCHEMAS,
    NOTHING,
    ONE_SCHEMA,
    SCHEMAS_BY_NAME,
    Node,
)
from ottla.schemas.json_text import Json, compact

TYPES: Final = ("null", "boolean", "integer", "number", "string", "array", "object")
OF_TYPE: Final = {name: Node(type=name) for name in TYPES}
_WITH_ALL_OF: Final = ("allOf", "unevaluatedProperties", "unevaluatedItems")
_UNORDERED: Final = ("type", "required", "enum")


def accepts(node: Node, value: Json) -> bool:
    """Return whether a value is valid; raises :exc:`re.error` for a pattern of another dialect."""
    return bool(Draft202012Validator(node).is_valid(value))


def types_of(node: Node) -> set[str]:
    """Return the types that a node's own ``type`` allows; every integer is also a number."""
    declared = node.get("type", TYPES)
    types = {declared} if isinstance(declared, str) else set(declared)
    return types | {"integer"} if "number" in types else types


def property_schemas(node: Node, name: str) -> list[Node]:
    """Return the schemas that a node applies to the property ``name``."""
    patterns = node.get("patternProperties", {})
    schemas = [schema for pattern, schema in patterns.items() if re.search(pattern, name)]
    if name in node.get("properties", ()):
        schemas.append(node["properties"][name])
    return schemas or [node.get("additionalProperties", ANYTHING)]


def item_schema(node: Node, index: int) -> Node:
    """Return the schema that a node applies to the item at ``index``."""
    prefix = node.get("prefixItems", ())
    schema: Node = prefix[index] if index < len(prefix) else node.get("items", ANYTHING)
    return schema


def are_same(first: Node, second: Node) -> bool:
    """Return whether two nodes have the same keywords, and so do all nodes that they reach."""
    pending, visited = [(first, second)], set()
    while pending:
        one, other = pair = pending.pop()
        if one is other or pair in visited:
            continue
        visited.add(pair)
        if one.keys() != other.keys():
            return False
        for keyword in one:
            if _shape(keyword, one[keyword]) != _shape(keyword, other[keyword]):
                return False
            pending += zip(one.children(keyword), other.children(keyword), strict=True)
    return True


def _shape(keyword: str, value: Json) -> object:
    """Return a keyword's value without its schemas; as text, because Python equates 1 and true."""
    if keyword in SCHEMAS_BY_NAME:
        return value.keys()
    if keyword in LIST_OF_SCHEMAS:
        return len(value)
    if keyword in _UNORDERED and isinstance(value, list):
        return {compact(one, sort_keys=True) for one in value}
    return None if keyword in ONE_SCHEMA else compact(value, sort_keys=True)


class Values:
    """See the module."""

    def __init__(
        self, nodes: Iterable[Node], decided: frozenset[tuple[Node, str]] = frozenset()
    ) -> None:
        """``decided`` names each ``anyOf`` and ``oneOf`` that has a branch among the nodes."""
        found: dict[Node, None] = {}
        pending = list(nodes)
        for node in pending:
            if node and node not in found:
                found[node] = None
                pending += node.children("allOf")
        self.nodes = tuple(node for node in found if node.keys() != {"allOf"})
        self.decided = decided
        self.key = (frozenset(self.nodes), decided)

    def narrowed(self, *nodes: Node, decided: tuple[Node, str] | None = None) -> Values:
        """Return the values that also satisfy ``nodes``."""
        return Values([*self.nodes, *nodes], self.decided | {decided} if decided else self.decided)

    def all_of(self, keyword: str) -> list[Json]:
        """Return the values of a keyword in all nodes that have it."""
        return [node[keyword] for node in self.nodes if keyword in node]

    @cached_property
    def types(self) -> set[str]:
        return set(TYPES).intersection(*map(types_of, self.nodes))

    @cached_property
    def required(self) -> set[str]:
        return set().union(*self.all_of("required"))

    @cached_property
    def listed(self) -> list[Json] | None:
        """All values, if there are few enough to list."""
        if enums := self.all_of("enum"):
            candidates = min(enums, key=len)
        elif self.types <= {"null", "boolean"}:
            candidates = [None, False, True]
        else:
            return None
        # Checking a long enum against itself, also through an allOf, would take quadratic time.
        others = [
            Node({key: value for key, value in node.items() if key not in _WITH_ALL_OF})
            for node in self.nodes
            if node.get("enum") is not candidates
        ]
        others += [Node(type=sorted(self.types))]
        return [value for value in candidates if all(accepts(node, value) for node in others)]

    @property
    def undecided(self) -> tuple[Node, str] | None:
        """An ``anyOf`` or ``oneOf`` by whose branches the values can be divided."""
        choices = ((node, key) for node in self.nodes for key in ("anyOf", "oneOf") if key in node)
        return next((choice for choice in choices if choice not in self.decided), None)

    def of_property(self, name: str) -> Values:
        return Values(schema for node in self.nodes for schema in property_schemas(node, name))

    def of_item(self, index: int) -> Values:
        return Values(item_schema(node, index) for node in self.nodes)

    def size_max(self, keyword: str) -> float:
        """Return the limit of ``maxLength``, ``maxItems`` or ``maxProperties``."""
        limits: list[float] = self.all_of(keyword)
        if keyword == "maxItems":
            closed = [node for node in self.nodes if node.get("items") is NOTHING]
            limits += [len(node.get("prefixItems", ())) for node in closed]
        return min(limits, default=math.inf)

    def size_min(self, keyword: str) -> float:
        """Return the limit of ``minLength``, ``minItems`` or ``minProperties``."""
        implied = len(self.required) if keyword == "minProperties" else 0
        limits: list[float] = self.all_of(keyword)
        return max([implied, *limits])

    def is_within(self, keyword: str, limit: float) -> bool:
        """Return whether all numbers satisfy a minimum or maximum, which may be exclusive."""
        is_lower = keyword.lower().endswith("minimum")
        sign, name = (1, "Minimum") if is_lower else (-1, "Maximum")
        bounds = [(sign * bound, False) for bound in self.all_of(name.lower())]
        bounds += [(sign * bound, True) for bound in self.all_of(f"exclusive{name}")]
        if "number" not in self.types:
            bounds = [
                (math.floor(bound) + 1 if is_exclusive else math.ceil(bound), False)
                for bound, is_exclusive in bounds
            ]
        return any(bound >= (sign * limit, keyword.startswith("exclusive")) for bound in bounds)
