"""Parsing and comparing schemas takes about linear time in the length of their lists."""

import sys
import time

import pytest

from ottla.common.schemas import checks
from tests.common.schemas.formats import avro, json_schema, problems, proto3, record

STRING = {"type": "string"}
DRAFT_2020 = {"$schema": "https://json-schema.org/draft/2020-12/schema"}


def code(n):
    return {"const": f"D{n}", "title": f"Depot {n}"}


def tagged(n, **properties):
    properties = {"kind": {"const": f"k{n}"}, f"f{n}": STRING, **properties}
    return {"type": "object", "properties": properties, "required": ["kind"]}


def closed(*names, **more):
    return {
        "type": "object",
        "properties": dict.fromkeys(names, STRING) | more,
        "required": list(names),
        "additionalProperties": False,
    }


def choice(keyword, branch, **more):
    return lambda numbers, _: json_schema({keyword: list(map(branch, numbers)), **more})


def referring(numbers, is_new):
    shared = {"type": "number" if is_new else "integer"}
    definitions = {f"t{n}": tagged(n, size=shared, inner={"$ref": "#"}) for n in numbers}
    branches = [{"$ref": f"#/$defs/t{n}"} for n in numbers]
    return json_schema({**DRAFT_2020, "oneOf": branches, "$defs": definitions})


def one_required(numbers, _):
    return json_schema(
        {
            **closed(**{f"p{n}": STRING for n in numbers}),
            "oneOf": [{"required": [f"p{n}"]} for n in numbers],
        }
    )


def conditions(numbers, is_new):
    rules = [{"if": tagged(n), "then": {"required": [f"f{n}"]}} for n in numbers if n]
    return json_schema({"allOf": rules, "maxProperties": 5 + is_new})


def message(member, around="{}"):
    return lambda numbers, _: proto3(
        f"message M {{ {around.format(' '.join(member.format(n=n + 1) for n in numbers))} }}"
    )


LISTS = {
    "json oneOf of codes": choice("oneOf", code),
    "json anyOf of codes": choice("anyOf", code, type="string", **DRAFT_2020),
    "json enum": choice("enum", lambda n: f"D{n}", maxLength=9),
    "json enum of objects": choice(
        "enum", lambda n: {"n": n}, **{"$schema": "http://json-schema.org/draft-04/schema#"}
    ),
    "json tagged objects": choice("oneOf", tagged),
    "json tags without a type": choice(
        "oneOf", lambda n: {"properties": {"kind": code(n)}}, type="object", required=["kind"]
    ),
    "json closed objects": choice("oneOf", lambda n: closed("id", f"f{n}")),
    "json nested tags": choice(
        "oneOf", lambda n: closed("head") | {"properties": {"head": tagged(n)}}
    ),
    "json open objects that all change": lambda ns, is_new: json_schema(
        {
            "anyOf": [
                {"type": "object", "required": [f"f{n}"], "maxProperties": 5 + is_new} for n in ns
            ]
        }
    ),
    "json properties that share a list": lambda ns, _: json_schema(
        closed(**{f"p{n}": {"oneOf": [{"type": "null"}, {"$ref": "#/$defs/code"}]} for n in ns})
        | {"$defs": {"code": STRING | {"enum": [f"D{n}" for n in ns]}}}
    ),
    "json ranges": choice("oneOf", lambda n: {"type": "integer", "minimum": n, "maximum": n}),
    "json patterns": choice("anyOf", lambda n: {"pattern": f"^{n}$"}),
    "json references that all change": referring,
    "json one required property": one_required,
    "json conditions": conditions,
    "json properties": lambda ns, _: json_schema(closed(**{f"p{n}": code(n) for n in ns})),
    "avro union": lambda ns, _: avro([record(f"R{n}", x="int") for n in ns]),
    "avro union in a new namespace": lambda ns, is_new: avro(
        [record(f"v{is_new}.R{n}") for n in ns]
    ),
    "avro enum": lambda ns, _: avro(
        {"type": "enum", "name": "E", "symbols": [f"S{n}" for n in ns]}
    ),
    "avro fields": lambda ns, _: avro(record(**{f"f{n}": ("int", {"default": 0}) for n in ns})),
    "protobuf oneof": message("string f{n} = {n};", "oneof o {{ {} }}"),
    "protobuf oneofs": message("oneof o{n} {{ string f{n} = {n}; }}"),
    "protobuf enum": message("V{n} = {n};", "enum E {{ NONE = 0; {} }} E e = 1;"),
    "protobuf messages and maps": message("map<string, N{n}> f{n} = {n}; message N{n} {{}}"),
}


def grow(schema_of, count):
    """Add one item and reverse the others; then check the opposite change, which may fail."""
    old, new = schema_of(range(1, count + 1), 0), schema_of(range(count, -1, -1), 1)
    checks.identify(new)
    assert problems(old, new) == []
    problems(new, old)


def lines_run(function, *arguments):
    count = 0

    def trace(*_):
        nonlocal count
        count += 1
        return trace

    previous = sys.gettrace()
    sys.settrace(trace)
    try:
        function(*arguments)
    finally:
        sys.settrace(previous)
    return count


@pytest.mark.slow
@pytest.mark.parametrize("name", LISTS)
def test_four_times_the_items_take_less_than_five_times_the_work(name):
    grow(LISTS[name], 2)

    assert lines_run(grow, LISTS[name], 200) < 5 * lines_run(grow, LISTS[name], 50)


@pytest.mark.slow
@pytest.mark.parametrize("name", LISTS)
def test_thousand_items_take_little_cpu_time(name):
    grow(LISTS[name], 2)
    start = time.process_time()

    grow(LISTS[name], 1000)

    # Two schemas are parsed and compared both ways, mostly in under a second altogether.
    assert time.process_time() - start < 5


@pytest.mark.extended
def test_list_of_codes_can_grow_but_not_shrink():
    old, new = (json_schema({"oneOf": list(map(code, range(count)))}) for count in (300, 301))

    assert problems(old, new) == []
    assert 'allows "D300", but' in problems(new, old)[0]
