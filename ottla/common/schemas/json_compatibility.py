"""Whether one JSON schema accepts every value that another one accepts.

The comparison looks for a proof, keyword by keyword, that the writer's values satisfy the reader.
A change without a proof is incompatible. If the writer has alternatives, each is proved separately;
if it has few values, they are validated. The branches that may match an alternative are looked up,
so a long list of them takes about linear time.

Recursive schemas lead back to a claim that is still being proved. It is then assumed, which is
sound because each cycle passes through a property or an item, and values are finite. If the claim
fails after all, everything that was proved in the meantime is discarded.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from fractions import Fraction
from itertools import chain, islice
from typing import Final

from msgspec.structs import replace

from ottla.common.schemas.direction import Direction
from ottla.common.schemas.errors import VALIDATION_ERRORS, SchemaLimitError, abbreviated
from ottla.common.schemas.json_classes import Classes, target_of
from ottla.common.schemas.json_schema import ANYTHING, NOTHING, JsonSchema, Node
from ottla.common.schemas.json_text import Json, compact, quoted
from ottla.common.schemas.json_values import (
    OF_TYPE,
    TYPES,
    Choice,
    Values,
    accepts,
    branches_of,
    item_schema,
    per_node,
    positions,
    property_schemas,
    types_of,
)
from ottla.common.schemas.model import INCOMPATIBILITIES_MAX, Incompatibility

COMPARISON_STEPS_MAX: Final = 300_000
"""The nodes that one comparison may visit. Combined alternatives multiply the visits."""

TAG_DEPTH_MAX: Final = 3
"""The levels of required properties in which a tag may tell two branches apart."""

type _Problems = tuple[Incompatibility, ...]
type _Found = Iterator[Incompatibility]

_KEYWORDS: Final = {
    "integer": ("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"),
    "string": ("minLength", "maxLength", "pattern", "format"),
    "array": ("minItems", "maxItems", "uniqueItems", "contains", "unevaluatedItems"),
    "object": ("minProperties", "maxProperties", "unevaluatedProperties"),
}
"""The keywords that are compared one at a time, by the type of value that they constrain."""


def incompatibilities(reader: JsonSchema, writer: JsonSchema, direction: Direction) -> _Found:
    """Yield the reasons why ``reader`` may reject a value that ``writer`` accepts."""
    if compact(reader.documents, sort_keys=True) == compact(writer.documents, sort_keys=True):
        return
    if reader.has_dynamic_references or writer.has_dynamic_references:
        reason = "changes to a schema with $dynamicRef or $recursiveRef cannot be checked"
        yield direction.problem("$", reason, "use $ref, or the compatibility level NONE")
        return
    comparison = _Comparison(direction, Classes([reader.root, writer.root]))
    yield from _under("$", comparison.check(reader.root, Values([writer.root])))


def _under(step: str, problems: Iterable[Incompatibility]) -> _Found:
    return (replace(problem, path=abbreviated(step + problem.path)) for problem in problems)


def _type_names(types: set[str]) -> str:
    shown = types - {"integer"} if "number" in types else types
    return " or ".join(name for name in TYPES if name in shown)


@per_node
def _only(node: Node, keyword: str) -> Node:
    return node if len(node) == 1 else Node({keyword: node[keyword]})


@per_node
def _parts(node: Node) -> list[Node]:
    """Return a node's choices and its other keywords as separate nodes, if they are independent."""
    if not node.keys().isdisjoint(("unevaluatedProperties", "unevaluatedItems")):
        return [node]
    rest = Node({key: value for key, value in node.items() if key not in ("anyOf", "oneOf")})
    choices = [_only(node, key) for key in ("anyOf", "oneOf") if key in node]
    return [part for part in (rest, *choices) if part]


class _Comparison:
    def __init__(self, direction: Direction, classes: Classes) -> None:
        self._direction = direction
        self._class_of = classes.of
        self._steps = 0
        self._proved: dict[object, None] = {}
        """Claims that are proved or assumed, in that order of time."""
        self._refuted: dict[object, _Problems] = {}
        self._written: dict[object, frozenset[int]] = {}
        self._by_class: dict[Choice, dict[int, int]] = {}
        self._shared: dict[tuple[Choice, Choice], int] = {}
        self._last_match: dict[Choice, int] = {}

    def check(self, reader: Node, values: Values) -> _Problems:
        """Return why ``reader`` may reject one of ``values``, with paths relative to them."""
        reader = target_of(reader)
        if not reader or self._class_of(reader) in self._classes(values):
            return ()
        decided = frozenset((self._class_of(node), key, at) for (node, key), at in values.decided)
        claim = (self._class_of(reader), self._classes(values), decided)
        if claim in self._proved:
            return ()
        if claim in self._refuted:
            return self._refuted[claim]
        self._count_steps(values)
        proved_before = len(self._proved)
        self._proved[claim] = None
        try:
            found = islice(self._prove(reader, values), INCOMPATIBILITIES_MAX)
            problems = tuple(dict.fromkeys(found))
        except VALIDATION_ERRORS as error:
            reason = f"a pattern or number cannot be evaluated ({error}), so changes are unchecked"
            problems = (self._direction.problem("", reason, "keep this part of the schema"),)
        if problems:
            while len(self._proved) > proved_before:
                self._proved.popitem()
            self._refuted[claim] = problems
        return problems

    def _count_steps(self, values: Values) -> None:
        self._steps += 1 + len(values.nodes)
        if self._steps > COMPARISON_STEPS_MAX:
            raise SchemaLimitError(
                f"comparing the schemas takes more than {COMPARISON_STEPS_MAX} steps; combine "
                "fewer anyOf and oneOf, or use the compatibility level NONE"
            )

    def _classes(self, values: Values) -> frozenset[int]:
        """Return the classes of the nodes that all of ``values`` satisfy."""
        if values.key not in self._written:
            self._written[values.key] = frozenset(map(self._class_of, values.nodes))
        return self._written[values.key]

    def _are_same(self, first: Node, second: Node) -> bool:
        return self._class_of(first) == self._class_of(second)

    def _prove(self, reader: Node, values: Values) -> _Found:
        if values.listed is not None:
            yield from self._listed(reader, values.listed)
            return
        problems = tuple(islice(self._keywords(reader, values), INCOMPATIBILITIES_MAX))
        if problems and values.undecided:
            if len(parts := _parts(reader)) > 1:  # What holds anyway is not proved per alternative.
                yield from chain.from_iterable(self.check(part, values) for part in parts)
                return
            # Only the first alternative that fails is reported: combinations may be countless.
            attempts = (self.check(reader, branch) for branch in values.divided(values.undecided))
            problems = next(filter(None, attempts), ())
        yield from problems

    def _listed(self, reader: Node, listed: list[Json]) -> _Found:
        direction = self._direction
        if rejected := [value for value in listed if not accepts(reader, value)]:
            shown = quoted(rejected)[1:].removesuffix("]")
            yield direction.problem(
                "",
                f"{direction.writer} allows {shown}, but {direction.reader} does not",
                "keep allowing these values",
                "do not allow these values, or put them into a new property",
            )

    def _keywords(self, reader: Node, values: Values) -> _Found:
        direction = self._direction
        if extra := values.types - types_of(reader):
            yield direction.problem(
                "",
                f"{direction.writer} allows the type {_type_names(extra)}, but {direction.reader} "
                f"only {_type_names(types_of(reader))}",
                f"allow {_type_names(values.types)}, or use a new property for the new type",
                f"keep the type {_type_names(types_of(reader))}",
            )
            return
        for part in reader.children("allOf"):
            yield from self.check(part, values)
        applicable = [one for name in _KEYWORDS if name in values.types for one in _KEYWORDS[name]]
        for keyword in ("enum", *applicable):
            if keyword in reader and not self._satisfies(reader, keyword, values):
                yield self._stricter(reader, keyword)
        if "array" in values.types:
            yield from self._items(reader, values)
        if "object" in values.types:
            yield from self._required(reader, values)
            yield from self._properties(reader, values)
            yield from self._other_properties(reader, values)
        yield from self._conditions(reader, values)
        for keyword in ("anyOf", "oneOf"):
            if keyword in reader:
                yield from self._alternatives(reader, keyword, values)

    def _stricter(self, reader: Node, keyword: str) -> Incompatibility:
        direction = self._direction
        if reader is NOTHING:
            reason = f"{direction.reader} allows no value here, but {direction.writer} does"
            return direction.problem("", reason, "keep allowing it", "do not allow it")
        if reader.children(keyword):
            return direction.problem(
                "",
                f'"{keyword}" in {direction.reader} may reject values that {direction.writer} '
                "allows",
                f'remove "{keyword}", or keep it and the schemas that it depends on unchanged',
                f'keep "{keyword}" and the schemas that it depends on unchanged',
            )
        constraint = f'"{keyword}": {quoted(reader[keyword])}'
        return direction.problem(
            "",
            f"{direction.reader} has {constraint}, which {direction.writer} does not guarantee",
            f'remove "{keyword}", or make it no stricter than before',
            f"keep {constraint}",
        )

    def _satisfies(self, reader: Node, keyword: str, values: Values) -> bool:
        limit = reader[keyword]
        match keyword:
            case "minimum" | "maximum" | "exclusiveMinimum" | "exclusiveMaximum":
                holds = values.is_within(keyword, limit)
            case "minLength" | "minItems" | "minProperties":
                holds = values.size_min(keyword) >= limit
            case "maxLength" | "maxItems" | "maxProperties":
                holds = values.size_max(keyword) <= limit
            case "multipleOf":
                factors = values.all_of(keyword) + ([] if "number" in values.types else [1])
                holds = any(Fraction(str(one)) % Fraction(str(limit)) == 0 for one in factors)
            case "uniqueItems":
                holds = not limit or any(values.all_of(keyword)) or values.size_max("maxItems") <= 1
            case "pattern" | "format" | "enum":
                holds = limit in values.all_of(keyword)
            case "contains":
                holds = any(self._contains(reader, node) for node in values.nodes)
            case _:  # What is unevaluated depends on the whole node, which has changed.
                holds = not limit
        return bool(holds)

    def _contains(self, reader: Node, writer: Node) -> bool:
        if "contains" not in writer or writer.get("minContains", 1) < reader.get("minContains", 1):
            return False
        if "maxContains" in reader:
            is_bounded = "maxContains" in writer and writer["maxContains"] <= reader["maxContains"]
            return is_bounded and self._are_same(reader["contains"], writer["contains"])
        return not self.check(reader["contains"], Values([writer["contains"]]))

    def _items(self, reader: Node, values: Values) -> _Found:
        prefix = max(len(node.get("prefixItems", ())) for node in (reader, *values.nodes))
        for index in range(int(min(values.size_max("maxItems"), prefix + 1))):
            problems = self.check(item_schema(reader, index), values.of_item(index))
            yield from _under("[]" if index == prefix else f"[{index}]", problems)

    def _required(self, reader: Node, values: Values) -> _Found:
        direction = self._direction
        for name in reader.get("required", ()):
            if name not in values.required:
                yield direction.problem(
                    f".{name}",
                    f"the property is required in {direction.reader}, but not in "
                    f"{direction.writer}",
                    'remove it from "required"',
                    'keep it in "required"',
                )
        for name, needed in reader.get("dependentRequired", {}).items():
            present = values.required.union(
                [name], *(one.get(name, ()) for one in values.all_of("dependentRequired"))
            )
            if not present.issuperset(needed) and values.of_property(name).listed != []:
                yield self._stricter(Node(dependentRequired={name: needed}), "dependentRequired")

    def _properties(self, reader: Node, values: Values) -> _Found:
        direction = self._direction
        declared = values.all_of("properties")
        has_others = "additionalProperties" in reader or "patternProperties" in reader
        names = chain(reader.get("properties", ()), *(declared if has_others else ()))
        for name in dict.fromkeys(names):
            written = values.of_property(name)
            for schema in property_schemas(reader, name):
                if not (problems := self.check(schema, written)):
                    continue
                if not written.nodes and not any(name in one for one in declared):
                    yield direction.problem(
                        f".{name}",
                        f"only {direction.reader} defines the property, and {direction.writer} "
                        'allows any value for it because "additionalProperties" is not false',
                        'a property can be added only if the old schema has "additionalProperties"'
                        ": false; otherwise define it as {}, or use the compatibility level "
                        "FORWARD",
                        'keep the property, or set "additionalProperties": false',
                    )
                elif schema is NOTHING and name not in reader.get("properties", ()):
                    yield direction.problem(
                        f".{name}",
                        f"only {direction.writer} defines the property, and {direction.reader} "
                        'has "additionalProperties": false',
                        "keep the property, or allow additional properties",
                        "do not add the property, or use the compatibility level BACKWARD",
                    )
                else:
                    yield from _under(f".{name}", problems)

    def _other_properties(self, reader: Node, values: Values) -> _Found:
        """Check the properties that no schema lists by name."""
        direction = self._direction
        patterns = reader.get("patternProperties", {})
        additional = reader.get("additionalProperties", ANYTHING)
        for pattern, schema in [*patterns.items(), (None, additional)]:
            attempts = []
            for node in values.nodes or [ANYTHING]:
                own = node.get("patternProperties", {})
                if pattern in own:
                    sources = [own[pattern]]
                else:
                    sources = [node.get("additionalProperties", ANYTHING)]
                    sources += [
                        own[one] for one in own if pattern is not None or one not in patterns
                    ]
                attempts.append([one for of in sources for one in self.check(schema, Values([of]))])
            if not all(attempts):
                continue
            if schema is NOTHING and pattern is None:
                yield direction.problem(
                    "",
                    f'{direction.reader} has "additionalProperties": false, but '
                    f"{direction.writer} allows other properties",
                    "keep allowing them, or use the compatibility level FORWARD",
                    'keep "additionalProperties": false, and add no "patternProperties"',
                )
            else:
                yield from _under(".*" if pattern is None else f"./{pattern}/", attempts[-1])
        if "propertyNames" in reader:
            names = Values([OF_TYPE["string"], *values.all_of("propertyNames")])
            yield from _under(".(property names)", self.check(reader["propertyNames"], names))

    def _conditions(self, reader: Node, values: Values) -> _Found:
        if "not" in reader and not self._excludes(values, reader["not"]):
            yield self._stricter(reader, "not")
        for name, schema in reader.get("dependentSchemas", {}).items():
            if "object" in values.types and values.of_property(name).listed != []:
                implied = [one[name] for one in values.all_of("dependentSchemas") if name in one]
                if self.check(schema, values.narrowed(OF_TYPE["object"], *implied)):
                    yield self._stricter(reader, "dependentSchemas")
        if "if" in reader:
            condition = reader["if"]
            alike = [
                one for one in values.nodes if "if" in one and self._are_same(one["if"], condition)
            ]
            then = values.narrowed(condition, *(one.get("then", ANYTHING) for one in alike))
            otherwise = values.narrowed(*(one.get("else", ANYTHING) for one in alike))
            if self.check(reader.get("then", ANYTHING), then) or (
                self.check(reader.get("else", ANYTHING), otherwise)
            ):
                yield self._stricter(reader, "if")

    def _alternatives(self, reader: Node, keyword: str, values: Values) -> _Found:
        own = self._class_of(_only(reader, keyword))
        if any(
            self._class_of(_only(one, keyword)) == own for one in values.nodes if keyword in one
        ):
            return
        if values.undecided:  # The caller proves each of the writer's alternatives instead.
            yield self._stricter(reader, keyword)
            return
        kinds = [name for name in TYPES if name in values.types]
        if "number" in kinds:
            kinds.remove("integer")
        for kind in kinds:
            yield from self._one_alternative(reader, keyword, values.narrowed(OF_TYPE[kind]))

    def _one_alternative(self, reader: Node, keyword: str, values: Values) -> _Found:
        """Prove that one branch accepts values of a single type."""
        direction = self._direction
        if values.listed is not None:
            yield from self._listed(_only(reader, keyword), values.listed)
            return
        choice, attempts = (reader, keyword), []
        candidates = branches_of(reader, keyword).for_values(values)
        for index in self._likeliest_first(choice, candidates, values):
            if problems := self.check(reader[keyword][index], values):
                attempts.append((index, problems))
                continue
            self._last_match[choice] = index
            others = candidates & ~(1 << index)
            if keyword == "oneOf" and not self._excludes_branches(values, choice, others):
                yield direction.problem(
                    "",
                    f'a value of {direction.writer} may match several branches of "oneOf" in '
                    f"{direction.reader}",
                    'use "anyOf", or give each branch a required property with its own "const"',
                    'keep the branches of "oneOf" unchanged',
                )
            return
        attempts.sort(key=lambda attempt: (len(attempt[1]), attempt[0]))
        near = (one for i, one in attempts if not self._are_disjoint(values, reader[keyword][i]))
        if nearest := next(near, None):
            yield from nearest
        else:
            yield direction.problem(
                "",
                f'no branch of "{keyword}" in {direction.reader} matches an alternative of type '
                f"{_type_names(values.types)} that {direction.writer} allows",
                "keep a branch for it",
                "do not add the alternative",
            )

    def _branches_by_class(self, choice: Choice) -> dict[int, int]:
        if choice not in self._by_class:
            masks = self._by_class[choice] = defaultdict(int)
            for index, branch in enumerate(choice[0][choice[1]]):
                masks[self._class_of(branch)] |= 1 << index
        return self._by_class[choice]

    def _likeliest_first(self, choice: Choice, candidates: int, values: Values) -> Iterator[int]:
        """Yield unchanged branches, similar ones, and then the rest from the previous match on."""
        masks = self._branches_by_class(choice)
        written = (self._class_of(node[keyword][at]) for (node, keyword), at in values.decided)
        same = candidates & sum(masks.get(one, 0) for one in {*self._classes(values), *written})
        earlier = (1 << self._last_match.get(choice, -1) + 1) - 1
        similar = branches_of(*choice).requiring(values.required)
        for mask in (same, similar, ~earlier, earlier):
            yield from positions(candidates & mask)
            candidates &= ~mask

    def _excludes_branches(self, values: Values, choice: Choice, branches: int) -> bool:
        """Like :meth:`_excludes`; a branch that the writer's ``oneOf`` also has needs no proof."""
        masks = self._branches_by_class(choice)
        for written, index in values.decided:
            if written[1] == "oneOf":
                if (choice, written) not in self._shared:
                    shared = masks.keys() & self._branches_by_class(written).keys()
                    self._shared[choice, written] = sum(masks[one] for one in shared)
                own = masks.get(self._class_of(written[0]["oneOf"][index]), 0)
                branches &= own | ~self._shared[choice, written]
        return all(self._excludes(values, choice[0]["oneOf"][at]) for at in positions(branches))

    def _excludes(self, values: Values, node: Node) -> bool:
        """Return whether it is certain that ``node`` accepts none of ``values``."""
        if self._are_disjoint(values, node):
            return True
        kinds = [OF_TYPE[name] for name in TYPES if name in values.types]
        own = Values([node, *kinds] if len(kinds) == 1 else [node])
        others = (
            writer["oneOf"][other]
            for (writer, keyword), index in values.decided
            if keyword == "oneOf"
            for other in positions(branches_of(writer, keyword).for_values(own) & ~(1 << index))
        )
        return any(not self.check(one, own) for one in chain(values.all_of("not"), others))

    def _are_disjoint(self, values: Values, node: Node) -> bool:
        """Like :meth:`_excludes`, but only by types, ranges, and tags of objects."""
        self._count_steps(values)
        return values.narrowed(node).is_empty(TAG_DEPTH_MAX)
