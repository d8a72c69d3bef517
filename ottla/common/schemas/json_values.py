"""What can be proved about the values that a JSON schema accepts.

A :class:`Values` stands for the values that satisfy all of several nodes. Each of its properties
is an upper bound: it may ignore a keyword and so claim too many values, but never too few.
"""

import math
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator
from functools import cached_property, reduce, wraps
from itertools import islice
from operator import or_
from typing import Final
from weakref import WeakKeyDictionary

from jsonschema import Draft202012Validator, ValidationError, validators

from ottla.common.schemas.json_schema import ANYTHING, NOTHING, Node
from ottla.common.schemas.json_text import Json, value_key

type Choice = tuple[Node, str]
"""An ``anyOf`` or ``oneOf``: its node and its keyword."""

TYPES: Final = ("null", "boolean", "integer", "number", "string", "array", "object")
OF_TYPE: Final = {name: Node(type=name) for name in TYPES}
_WITH_ALL_OF: Final = ("allOf", "unevaluatedProperties", "unevaluatedItems")
_TYPE_OF: Final = dict(zip((type(None), bool, int, float, str, list, dict), TYPES, strict=True))


def per_node[T](compute: Callable[..., T]) -> Callable[..., T]:
    """Keep a function's results in the node that is its first argument."""

    @wraps(compute)
    def remembered(node: Node, *arguments: Hashable) -> T:
        known: dict[Hashable, T] = vars(node).setdefault(compute.__name__, {})
        if arguments not in known:
            known[arguments] = compute(node, *arguments)
        return known[arguments]

    return remembered


def accepts(node: Node, value: Json) -> bool:
    """Return whether a value is valid; raises :exc:`re.error` for a pattern of another dialect."""
    if "enum" in node and value_key(value) not in _enum_keys(node):
        return False
    if node.keys() <= {"enum", "type", "allOf"}:  # Much faster than the library.
        return _type_of(value) in types_of(node) and all(
            accepts(part, value) for part in node.get("allOf", ())
        )
    return bool(_Validator(node).is_valid(value))


def _type_of(value: Json) -> str:
    return "integer" if isinstance(value, float) and value.is_integer() else _TYPE_OF[type(value)]


@per_node
def _enum_keys(node: Node) -> set[Hashable]:
    return set(map(value_key, node["enum"]))


@per_node
def _without_all_of(node: Node) -> Node:
    if node.keys().isdisjoint(_WITH_ALL_OF):
        return node
    return Node({key: value for key, value in node.items() if key not in _WITH_ALL_OF})


def _indexed(keyword: str) -> Callable[..., Iterator[ValidationError]]:
    """Return the check of a keyword whose list the library would search from its start."""

    def check(_validator: object, _list: object, value: Json, node: Node) -> Iterator[Json]:
        if keyword == "enum":
            count = int(value_key(value) in _enum_keys(node))
        else:
            candidates = positions(branches_of(node, keyword).for_value(value))
            matches = (1 for index in candidates if accepts(node[keyword][index], value))
            count = sum(islice(matches, 2 if keyword == "oneOf" else 1))
        if count != 1:
            yield ValidationError(keyword)

    return check


_Validator: Final = validators.extend(
    Draft202012Validator, {keyword: _indexed(keyword) for keyword in ("enum", "anyOf", "oneOf")}
)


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


class Values:
    """See the module."""

    def __init__(
        self, nodes: Iterable[Node], decided: frozenset[tuple[Choice, int]] = frozenset()
    ) -> None:
        """``decided`` has each choice that has a branch among the nodes, with its position."""
        found: dict[Node, None] = {}
        pending = list(nodes)
        for node in pending:
            if node and node not in found:
                found[node] = None
                pending += node.get("allOf", ())
        self.nodes = tuple(node for node in found if len(node) > 1 or "allOf" not in node)
        self.decided = decided
        self.key = frozenset(self.nodes)

    def narrowed(self, *nodes: Node) -> Values:
        """Return the values that also satisfy ``nodes``."""
        return Values([*self.nodes, *nodes], self.decided)

    def divided(self, choice: Choice) -> Iterator[Values]:
        """Yield the values of each branch."""
        node, keyword = choice
        for index, branch in enumerate(node[keyword]):
            yield Values([*self.nodes, branch], self.decided | {(choice, index)})

    def all_of(self, keyword: str) -> list[Json]:
        """Return the values of a keyword in all nodes that have it."""
        return [node[keyword] for node in self.nodes if keyword in node]

    @cached_property
    def types(self) -> set[str]:
        return set(TYPES).intersection(*map(types_of, self.nodes))

    @cached_property
    def required(self) -> set[str]:
        return set().union(*self.all_of("required"))

    @property
    def enum(self) -> list[Json] | None:
        """The shortest ``enum``, which may have values that other keywords reject."""
        return min(self.all_of("enum"), key=len, default=None)

    @cached_property
    def listed(self) -> list[Json] | None:
        """All values, if there are few enough to list."""
        if (candidates := self.enum) is None:
            if not self.types <= {"null", "boolean"}:
                return None
            candidates = [None, False, True]
        nodes = list(map(_without_all_of, self.nodes))
        return [value for value in candidates if all(accepts(node, value) for node in nodes)]

    @cached_property
    def undecided(self) -> Choice | None:
        """An ``anyOf`` or ``oneOf`` by whose branches the values can be divided."""
        decided = {choice for choice, _ in self.decided}
        choices = ((node, key) for node in self.nodes for key in ("anyOf", "oneOf") if key in node)
        return next((choice for choice in choices if choice not in decided), None)

    def is_empty(self, depth: int) -> bool:
        """Return whether there is certainly no value, looking ``depth`` levels into objects."""
        if not self.types or self.listed == []:
            return True
        if self.types == {"object"} and depth:
            return any(self.of_property(name).is_empty(depth - 1) for name in self.required)
        return self.types <= {"integer", "number"} and any(
            self.is_within(opposite, limit)
            for keyword, opposite in (
                ("minimum", "exclusiveMaximum"),
                ("exclusiveMinimum", "maximum"),
            )
            for limit in self.all_of(keyword)
        )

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


def positions(mask: int) -> Iterator[int]:
    """Yield the positions of a mask's bits, lowest first."""
    while mask:
        lowest = mask & -mask
        yield lowest.bit_length() - 1
        mask ^= lowest


def _union(masks: Iterable[int]) -> int:
    return reduce(or_, masks, 0)


def _is_closed(node: Node) -> bool:
    return node.get("additionalProperties") is NOTHING and "patternProperties" not in node


class _Enums:
    """The branches that have an ``enum`` at one place, by its values."""

    def __init__(self) -> None:
        self._all = 0
        self._by_value: defaultdict[Hashable, int] = defaultdict(int)

    def add(self, bit: int, enum: list[Json] | None) -> None:
        self._all |= 0 if enum is None else bit
        for value in enum or ():
            self._by_value[value_key(value)] |= bit

    def rejecting(self, enum: list[Json] | None) -> int:
        """Return the branches that reject all of these values."""
        if enum is None:
            return 0
        return self._all & ~_union(self._by_value.get(value_key(value), 0) for value in enum)


class Branches:
    """Finds the branches of a choice that may accept a value, without trying each one.

    A set of branches is a mask of bits. Branches are told apart by their types, their ``enum``, the
    ``enum`` of a property, and the properties that they require or forbid.
    """

    def __init__(self, branches: list[Node]) -> None:
        self._by_type = dict.fromkeys(TYPES, 0)
        self._enums = _Enums()
        self._tags: defaultdict[str, _Enums] = defaultdict(_Enums)
        self._requiring: defaultdict[str, int] = defaultdict(int)
        self._closed = 0
        self._closed_with: defaultdict[str, int] = defaultdict(int)
        self._by_rarest: defaultdict[str | None, int] = defaultdict(int)
        """By the required property that the fewest other branches require."""
        self._conflicts: WeakKeyDictionary[Node, list[tuple[str | None, int]]] = WeakKeyDictionary()
        everything = [Values([branch]) for branch in branches]
        counts = Counter(name for values in everything for name in values.required)
        for index, values in enumerate(everything):
            self._add(1 << index, values)
            self._by_rarest[min(values.required, key=counts.__getitem__, default=None)] |= (
                1 << index
            )

    def _add(self, bit: int, values: Values) -> None:
        for name in values.types:
            self._by_type[name] |= bit
        self._enums.add(bit, values.enum)
        for name in values.required:
            self._requiring[name] |= bit
        for node in values.nodes:
            for name, schema in node.get("properties", {}).items():
                if (enum := Values([schema]).enum) is not None:
                    self._tags[name].add(bit, enum)
            if _is_closed(node):
                self._closed |= bit
                for name in node.get("properties", ()):
                    self._closed_with[name] |= bit

    def requiring(self, names: Iterable[str]) -> int:
        """Return the branches that are best told apart by requiring one of these properties."""
        return _union(self._by_rarest.get(name, 0) for name in names)

    def for_value(self, value: Json) -> int:
        """Return the branches that may accept a value."""
        return self._by_type[_type_of(value)] & ~self._enums.rejecting([value])

    def for_values(self, values: Values) -> int:
        """Return the branches that may accept some of the values."""
        found = _union(self._by_type[name] for name in values.types)
        if values.types != {"object"}:
            return found
        for node in values.nodes:
            if node not in self._conflicts:
                self._conflicts[node] = [one for one in self._conflicts_of(node) if one[1]]
            for name, rejecting in self._conflicts[node]:
                if name is None or name in values.required:
                    found &= ~rejecting
        return found

    def _conflicts_of(self, node: Node) -> Iterator[tuple[str | None, int]]:
        """Yield branches that reject the node's objects; with a name, those with that property."""
        properties = node.get("properties", {})
        for name in properties.keys() & self._tags.keys():
            rejecting = self._tags[name].rejecting(Values([properties[name]]).enum)
            yield from ((name, rejecting), (None, rejecting & self._requiring.get(name, 0)))
        for name in node.get("required", ()):
            yield None, self._closed & ~self._closed_with.get(name, 0)
        if _is_closed(node):
            yield None, ~(self._by_rarest.get(None, 0) | self.requiring(properties))


@per_node
def branches_of(node: Node, keyword: str) -> Branches:
    """Return the index of a node's ``anyOf`` or ``oneOf``."""
    return Branches(node[keyword])
