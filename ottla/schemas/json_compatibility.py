"""Whether one JSON schema accepts every value that another one accepts.

The comparison looks for a proof, keyword by keyword, that the writer's values satisfy the reader.
A change without a proof is incompatible. If the writer has alternatives, each is proved separately;
if it has few values, they are validated.

Recursive schemas lead back to a claim that is still being proved. It is then assumed, which is
sound because each cycle passes through a property or an item, and values are finite. If the claim
fails after all, everything that was proved in the meantime is discarded.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from fractions import Fraction
from itertools import islice
from typing import Final, TypeAlias

from msgspec.structs import replace

from ottla.schemas.direction import Direction
from ottla.schemas.errors import VALIDATION_ERRORS, SchemaLimitError, abbreviated
from ottla.schemas.json_schema import ANYTHING, NOTHING, JsonSchema, Node
from ottla.schemas.json_text import Json, compact, quoted
from ottla.schemas.json_values import (
    OF_TYPE,
    TYPES,
    Values,
    accepts,
    are_same,
    item_schema,
    property_schemas,
    types_of,
)
from ottla.schemas.model import INCOMPATIBILITIES_MAX, Incompatibility

COMPARISON_STEPS_MAX: Final = 300_000
"""The nodes that one comparison may visit. Combined alternatives multiply the visits."""

_Problems: TypeAlias = tuple[Incompatibility, ...]
_Found: TypeAlias = Iterator[Incompatibility]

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
    yield from _under("$", _Comparison(direction).check(reader.root, Values([writer.root])))


def _under(step: str, problems: Iterable[Incompatibility]) -> _Found:
    return (replace(problem, path=abbreviated(step + problem.path)) for problem in problems)


def _type_names(types: set[str]) -> str:
    shown = types - {"integer"} if "number" in types else types
    return " or ".join(name for name in TYPES if name in shown)


class _Comparison:
    def __init__(self, direction: Direction) -> None:
        self._direction = direction
        self._steps = 0
        self._proved: dict[object, None] = {}
        """Claims that are proved or assumed, in that order of time."""
        self._refuted: dict[object, _Problems] = {}
        self._exclusions: dict[tuple[Node, int], Node] = {}

    def check(self, reader: Node, values: Values) -> _Problems:
        """Return why ``reader`` may reject one of ``values``, with paths relative to them."""
        while reader.keys() == {"allOf"} and len(reader["allOf"]) == 1:  # A plain $ref.
            (reader,) = reader["allOf"]
        claim = (reader, values.key)
        if not reader or claim in self._proved:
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

    def _prove(self, reader: Node, values: Values) -> _Found:
        if any(are_same(reader, node) for node in values.nodes):
            return
        if values.listed is not None:
            yield from self._listed(reader, values.listed)
            return
        problems = tuple(islice(self._keywords(reader, values), INCOMPATIBILITIES_MAX))
        if problems and values.undecided:
            # Only the first alternative that fails is reported: combinations may be countless.
            attempts = (self.check(reader, branch) for branch in self._branches(values))
            problems = next(filter(None, attempts), ())
        yield from problems

    def _branches(self, values: Values) -> Iterator[Values]:
        assert values.undecided is not None
        node, keyword = choice = values.undecided
        for index, branch in enumerate(node[keyword]):
            if keyword == "anyOf":
                yield values.narrowed(branch, decided=choice)
                continue
            if (node, index) not in self._exclusions:
                others = Node(anyOf=node[keyword][:index] + node[keyword][index + 1 :])
                self._exclusions[node, index] = Node({"not": others})
            yield values.narrowed(branch, self._exclusions[node, index], decided=choice)

    def _listed(self, reader: Node, listed: list[Json]) -> _Found:
        direction = self._direction
        if reader.keys() <= {"enum", "type"} and "enum" in reader:  # Avoids quadratic time.
            known = {compact(value) for value in reader["enum"]}
            of_type = Node(type=reader.get("type", list(TYPES)))
            listed = [
                one for one in listed if compact(one) not in known or not accepts(of_type, one)
            ]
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
            return is_bounded and are_same(reader["contains"], writer["contains"])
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
        declared = {name: None for one in values.all_of("properties") for name in one}
        for name in {**reader.get("properties", {}), **declared}:
            written = values.of_property(name)
            for schema in property_schemas(reader, name):
                if not (problems := self.check(schema, written)):
                    continue
                if name not in declared and not written.nodes:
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
            alike = [one for one in values.nodes if "if" in one and are_same(one["if"], condition)]
            then = values.narrowed(condition, *(one.get("then", ANYTHING) for one in alike))
            otherwise = values.narrowed(*(one.get("else", ANYTHING) for one in alike))
            if self.check(reader.get("then", ANYTHING), then) or (
                self.check(reader.get("else", ANYTHING), otherwise)
            ):
                yield self._stricter(reader, "if")

    def _alternatives(self, reader: Node, keyword: str, values: Values) -> _Found:
        branches = reader[keyword]
        for node in values.nodes:
            if keyword in node and are_same(
                Node({keyword: branches}), Node({keyword: node[keyword]})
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
            yield from self._listed(Node({keyword: reader[keyword]}), values.listed)
            return
        candidates = [one for one in reader[keyword] if not self._are_disjoint(values, one)]
        attempts = []
        for index, branch in enumerate(candidates):
            if problems := self.check(branch, values):
                attempts.append(problems)
                continue
            others = candidates[:index] + candidates[index + 1 :]
            if keyword == "oneOf" and not all(self._excludes(values, one) for one in others):
                yield direction.problem(
                    "",
                    f'a value of {direction.writer} may match several branches of "oneOf" in '
                    f"{direction.reader}",
                    'use "anyOf", or give each branch a required property with its own "const"',
                    'keep the branches of "oneOf" unchanged',
                )
            return
        if attempts:
            yield from min(attempts, key=len)
        else:
            yield direction.problem(
                "",
                f'no branch of "{keyword}" in {direction.reader} matches an alternative of type '
                f"{_type_names(values.types)} that {direction.writer} allows",
                "keep a branch for it",
                "do not add the alternative",
            )

    def _excludes(self, values: Values, node: Node) -> bool:
        """Return whether it is certain that ``node`` accepts none of ``values``."""
        return self._are_disjoint(values, node) or any(
            not self.check(excluded, Values([node])) for excluded in values.all_of("not")
        )

    def _are_disjoint(self, values: Values, node: Node) -> bool:
        """Like :meth:`_excludes`, but only by types, and by properties that tell objects apart."""
        self._count_steps(values)
        both = values.narrowed(node)
        if not both.types or (
            both.types == {"object"}
            and any(both.of_property(name).listed == [] for name in both.required)
        ):
            return True
        return both.listed == []
