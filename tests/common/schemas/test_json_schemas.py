"""A change to a JSON schema is compatible only if the reader accepts all of the writer's values."""

import datetime as dt
import enum
import random
import re
from typing import Annotated, Literal

import pydantic
import pytest

from ottla.common.schemas import checks
from ottla.common.schemas.errors import InvalidSchemaError, SchemaLimitError
from ottla.common.schemas.model import SchemaType
from ottla.common.schemas.parsing import parse_json
from tests.common.schemas.formats import fingerprint, json_schema, problems, resolved
from tests.support.seeds import seeds

STRING, INTEGER, NUMBER, NULL = ({"type": one} for one in ("string", "integer", "number", "null"))
DRAFT_4 = {"$schema": "http://json-schema.org/draft-04/schema#"}
DRAFT_2020 = {"$schema": "https://json-schema.org/draft/2020-12/schema"}


def opened(*required, **properties):
    return {"type": "object", "properties": properties, "required": list(required)}


def closed(*required, **properties):
    return {**opened(*required, **properties), "additionalProperties": False}


def tagged(tag, **properties):
    return opened("kind", kind={"const": tag}, **properties)


def tree(leaf):
    return closed(value=leaf, children={"type": "array", "items": {"$ref": "#"}})


def test_order_of_keys_counts_only_without_normalize():
    one, other = json_schema(opened(a=STRING, b=NULL)), json_schema(opened(b=NULL, a=STRING))

    assert fingerprint(one) != fingerprint(other)
    assert fingerprint(one, normalize=True) == fingerprint(other, normalize=True)


def test_white_space_does_not_count():
    assert fingerprint(resolved(SchemaType.JSON, '{\n"type":"null"}')) == fingerprint(
        json_schema(NULL)
    )


@pytest.mark.parametrize(
    ("document", "reason"),
    [
        (opened(a={"type": "text"}), "#/properties/a/type: 'text' is not"),
        ([], "not valid JSON Schema"),
        ({"maximum": float("inf")}, "not valid JSON"),
        ({"$schema": "http://json-schema.org/draft-03/schema#"}, "not supported"),
        ({"$ref": "#/definitions/gone"}, "cannot be resolved"),
        ({"$ref": "#/x", "x": {"type": 1}}, r"in the target of a \$ref"),
        ({"$ref": "#/x/y", "x": [1]}, "cannot be resolved"),
        ({"anyOf": [{"$ref": "#"}]}, "leads back to itself"),
        ({"$id": "http://[", "items": {"$id": "a"}}, "not a valid URI"),
    ],
)
def test_invalid_schema_is_rejected_with_its_reason(document, reason):
    with pytest.raises(InvalidSchemaError, match=reason):
        checks.identify(json_schema(document))


def test_reference_never_reads_a_file(tmp_path):
    path = tmp_path / "private.json"
    path.write_text("{}")

    with pytest.raises(InvalidSchemaError, match="URLs and files are never read"):
        parse_json(json_schema(opened(a={"$ref": path.as_uri()})))


@pytest.mark.parametrize("root", [{}, {"$id": "urn:shop"}, {"$id": "registry://shop/a/order.json"}])
@pytest.mark.parametrize("name", ["customer.json", "common/customer.json", "urn:shop:customer"])
def test_references_are_found_by_name_whatever_the_ids(root, name):
    age = json_schema({"definitions": {"age": INTEGER}})
    customer = json_schema(opened(age={"$ref": "age.json#/definitions/age"}), {"age.json": age})

    validator = parse_json(json_schema(root | opened(by={"$ref": name}), {name: customer}))

    assert [validator.is_valid({"by": {"age": one}}) for one in (1, "1")] == [True, False]


def test_change_in_a_referenced_schema_is_compared():
    old, new = (
        json_schema(opened(a={"$ref": "a"}), {"a": json_schema(one)}) for one in (NUMBER, INTEGER)
    )

    assert problems(old, new)[0].startswith("$.a: the old schema allows the type number")


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (closed(a=INTEGER), closed(a=NUMBER, b=STRING)),
        (opened("a", a=STRING, b=STRING), opened(a={**STRING, "description": "x"})),
        (opened(), opened(a={})),
        (STRING, {"anyOf": [STRING, NULL]}),
        ({"type": ["string", "null"]}, {"oneOf": [NULL, STRING, INTEGER]}),
        ({"oneOf": [NULL, STRING]}, {"type": ["string", "null"]}),
        ({"oneOf": [tagged("a"), tagged("b")]}, {"oneOf": [tagged(one) for one in "cba"]}),
        ({"oneOf": [opened("a"), opened("b")]}, {"oneOf": [opened("b"), opened("a"), NULL]}),
        ({"enum": ["a"]}, {**STRING, "enum": ["a", "b"]}),
        ({"const": 3}, {**INTEGER, "maximum": 3}),
        ({**INTEGER, "exclusiveMinimum": 0}, {"minimum": 1, "multipleOf": 0.5}),
        ({**DRAFT_4, "minimum": 0, "exclusiveMinimum": True}, {"exclusiveMinimum": 0}),
        ({"items": [INTEGER], "additionalItems": False}, {"prefixItems": [NUMBER], "maxItems": 1}),
        ({"dependencies": {"a": ["b", "c"]}}, {"dependentRequired": {"a": ["b"]}}),
        ({"allOf": [opened("a"), opened("b")]}, opened("a", "b")),
        (closed(a=STRING), {**closed(a={"$ref": "#/$defs/a"}), "$defs": {"a": STRING}}),
        (tree(INTEGER), tree(NUMBER)),
        ({"pattern": r"\p{L}", "maxLength": 1}, {"pattern": r"\p{L}", "maxLength": 2}),
        ({"patternProperties": {"^x": INTEGER}}, {"patternProperties": {"^x": NUMBER}}),
        ({"if": opened("a"), "then": opened("b", "c")}, {"if": opened("a"), "then": opened("b")}),
        ({"not": NUMBER}, {"not": INTEGER}),
        ({**opened(), "unevaluatedProperties": False}, closed(a=STRING)),
    ],
)
def test_compatible_change_is_accepted(old, new):
    assert problems(json_schema(old), json_schema(new)) == []


@pytest.mark.parametrize(
    ("old", "new", "explanation"),
    [
        (opened(), opened(a=STRING), r'\$\.a: .* because "additionalProperties" is not false'),
        (closed(a=STRING), closed(), r"\$\.a: only the old schema defines the property"),
        (opened(), closed(), "allows other properties"),
        (closed(), closed("a", a={**STRING, "default": ""}), 'remove it from "required"'),
        (tree(NUMBER), tree(INTEGER), r"\$\.value: .* type number"),
        ({"enum": [1, "b"]}, {"enum": [True, "b"]}, "allows 1, but"),
        (STRING, {"enum": ["a"]}, '"enum": '),
        (STRING, {**STRING, "format": "date"}, '"format": "date"'),
        ({"maxLength": 5}, {"maxLength": 4}, "no stricter than before"),
        ({"minimum": 0}, {"exclusiveMinimum": 0}, "exclusiveMinimum"),
        ({"items": STRING}, {"items": NULL}, r"\$\[\]: "),
        ({"anyOf": [STRING, NULL]}, STRING, "allows null"),
        (INTEGER, {"oneOf": [INTEGER, NUMBER]}, "several branches"),
        ({"anyOf": [tagged("a"), tagged("b")]}, {"anyOf": [tagged("a"), NULL]}, "no branch"),
        (*({"anyOf": [NULL, closed(a=one)]} for one in (STRING, INTEGER)), r"\$\.a: "),
        ({"const": "a"}, {"pattern": r"\p{L}"}, "cannot be evaluated"),
        ({"const": "a"}, {"pattern": "(?a)(?u)a"}, "cannot be evaluated"),
        (DRAFT_2020, {"allOf": [{}], "unevaluatedProperties": False}, "unevaluatedProperties"),
        ({}, {"$dynamicAnchor": "a", "items": {"$dynamicRef": "#a"}}, "cannot be checked"),
    ],
)
def test_incompatible_change_is_explained(old, new, explanation):
    (problem,) = problems(json_schema(old), json_schema(new))

    assert re.search(explanation, problem), problem


def test_assumption_about_a_recursive_schema_is_withdrawn_when_it_fails():
    def schema(leaf, first):
        definitions = {
            "a": closed(b={"$ref": "#/$defs/b"}, z=leaf),
            "b": closed(a={"$ref": "#/$defs/a"}),
        }
        return json_schema({**closed(x=first, y={"$ref": "#/$defs/b"}), "$defs": definitions})

    old = schema(NUMBER, {"$ref": "#/$defs/a"})
    new = schema(INTEGER, {"anyOf": [{"$ref": "#/$defs/a"}, opened()]})

    assert problems(old, new)[0].startswith("$.y.a.z: ")


def pydantic_schema(*colors, **more):
    forbidding = pydantic.ConfigDict(extra="forbid")
    card = pydantic.create_model("Card", kind=(Literal["card"], ...), __config__=forbidding, **more)
    cash = pydantic.create_model("Cash", kind=(Literal["cash"], ...))
    order = pydantic.create_model(
        "Order",
        at=(dt.datetime, ...),
        color=(enum.Enum("Color", {one: one for one in colors}) | None, None),
        payments=(list[Annotated[card | cash, pydantic.Field(discriminator="kind")]], ...),
        position=(tuple[float, float], (0, 0)),
        counts=(dict[str, pydantic.PositiveInt], {}),
    )
    return json_schema(order.model_json_schema())


@pytest.mark.slow
def test_pydantic_model_can_gain_optional_fields_and_enum_members_but_not_lose_them():
    old, new = pydantic_schema("red"), pydantic_schema("red", "blue", note=(str | None, None))

    assert problems(old, new) == []
    assert [one.split(":")[0] for one in problems(new, old)] == ["$.color", "$.payments[].note"]


CHOICES = [{"anyOf": [{"minLength": n}, {"maxLength": n}]} for n in range(30)]


def test_incompatibility_is_found_without_trying_all_combinations_of_alternatives():
    assert problems(json_schema({"allOf": CHOICES}), json_schema({"pattern": "a"}))


@pytest.mark.slow
@pytest.mark.timeout(180)
def test_too_many_combinations_of_alternatives_are_refused():
    choices = [*CHOICES, {"anyOf": [{"pattern": "a"}, NULL]}]

    with pytest.raises(SchemaLimitError, match="steps"):
        problems(json_schema({"allOf": choices}), json_schema({"pattern": "a"}))


SCALARS = [None, True, 0, 1, 2, 1.5, "", "a", "ab"]
TYPES = ["null", "boolean", "integer", "number", "string", "array", "object"]


def random_schema(shape, change, depth=0):
    """Return a schema that ``shape`` determines, except for a few choices of ``change``."""
    result = {}
    for _ in range(2 if depth else 3):
        rng = random.Random(shape.random())
        if change.random() < 0.12:
            rng = change

        def child(rng=rng):
            return random_schema(rng, change, depth + 1) if rng.random() < 0.85 else False

        def part(rng=rng):
            return {"$ref": "#"} if rng.random() < 0.15 else child()

        plain = {
            "type": rng.sample(TYPES, rng.randint(1, 4)),
            "enum": rng.sample(SCALARS, 4),
            "required": [rng.choice("ab")],
            "dependentRequired": {"a": ["b"]},
            "uniqueItems": True,
            "pattern": rng.choice("ab"),
            rng.choice(["minimum", "maximum", "exclusiveMinimum", "multipleOf"]): change.choice(
                [1, 1, 2]
            ),
            rng.choice(["minLength", "maxLength", "minItems", "maxItems", "maxProperties"]): 1,
        }
        nested = {
            "properties": lambda rng=rng: {rng.choice("ab"): part()},
            "patternProperties": lambda rng=rng: {rng.choice(["^a", "b"]): part()},
            "dependentSchemas": lambda: {"a": child()},
            **dict.fromkeys(["items", "additionalProperties", "contains"], part),
            **dict.fromkeys(["not", "if", "then", "propertyNames", "unevaluatedProperties"], child),
            **dict.fromkeys(["anyOf", "oneOf", "allOf", "prefixItems"], lambda: [child(), child()]),
        }
        keyword = rng.choice(["type", "type", *plain, *(nested if depth < 2 else ())])
        if change.random() > 0.1:
            result[keyword] = plain[keyword] if keyword in plain else nested[keyword]()
    return result


def random_value(rng, depth=0):
    kind = rng.randrange(3) if depth < 2 else 0
    if kind == 1:
        return [random_value(rng, depth + 1) for _ in range(rng.randrange(3))]
    if kind == 2:
        keys = rng.sample(["a", "b", "ab", "c"], rng.randrange(3))
        return {key: random_value(rng, depth + 1) for key in keys}
    return rng.choice(SCALARS)


@pytest.mark.parametrize("seed", seeds(60, quick=1))
def test_old_values_are_valid_after_a_compatible_change(seed):
    rng, checked = random.Random(seed), 0
    values = SCALARS + [random_value(rng) for _ in range(60)]
    for _ in range(20):
        shape = rng.random()
        old, new = (
            json_schema(DRAFT_2020 | random_schema(random.Random(shape), rng)) for _ in range(2)
        )
        if old == new or problems(old, new):
            continue
        writer, reader = parse_json(old), parse_json(new)
        for value in filter(writer.is_valid, values):
            assert reader.is_valid(value), (old.schema.text, new.schema.text, value)
            checked += 1
    assert checked


def random_branch(rng):
    """Return a branch with some of the keywords by which branches are told apart."""
    tags = [{"const": rng.choice(SCALARS)}, {"enum": rng.sample(SCALARS, 2)}, {}, {"$ref": "#"}]
    keywords = {
        "type": rng.choice(["object", "object", "object", "integer", ["object", "null"]]),
        "properties": {name: rng.choice(tags) for name in rng.sample("abc", rng.randint(1, 2))},
        "required": rng.sample("abc", rng.randint(1, 2)),
        "additionalProperties": False,
        rng.choice(["minimum", "exclusiveMinimum", "maximum", "exclusiveMaximum"]): rng.randrange(
            3
        ),
    }
    if rng.random() < 0.15:
        return rng.choice(tags[:2])
    return {keyword: value for keyword, value in keywords.items() if rng.random() < 0.7}


@pytest.mark.parametrize("seed", seeds(60, quick=1))
def test_old_values_are_valid_after_a_compatible_change_of_branches(seed):
    rng, checked = random.Random(seed), 0
    names = [rng.sample("abc", rng.randint(1, 2)) for _ in range(80)]
    values = SCALARS + [{}] + [{name: rng.choice(SCALARS) for name in one} for one in names]
    for _ in range(25):
        branches = [random_branch(rng) for _ in range(4)]
        old, new = (
            json_schema({rng.choice(["oneOf", "oneOf", "anyOf"]): rng.sample(branches, count)})
            for count in (2, rng.choice([3, 4]))
        )
        if not problems(old, new):
            writer, reader = parse_json(old), parse_json(new)
            for value in filter(writer.is_valid, values):
                assert reader.is_valid(value), (old.schema.text, new.schema.text, value)
                checked += 1
    assert checked
