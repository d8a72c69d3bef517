"""Conversions leave to the libraries what needs no check, and bound the work that they do."""

import gc
import sys
from dataclasses import make_dataclass
from functools import partial
from typing import Annotated, Any, Literal
from uuid import UUID

import msgspec
import pydantic
import pytest

from ottla.common.schemas.codec.base import DecodingLimitError, SchemaMismatchError
from ottla.common.schemas.codec.conversion import TURN_BYTES, JsonConverter
from ottla.common.schemas.codec.json_values import json_reader, write_json
from ottla.common.schemas.codec.plain_storing import (
    FAILED_BRANCHES_MAX,
    PlainStores,
    check_oneofs,
    failed_branches,
)
from ottla.common.schemas.codec.protobuf_types import ProtobufTypes
from ottla.common.schemas.codec.shapes import shape_of
from ottla.common.schemas.codec.storing import Stores
from ottla.common.schemas.model import ResolvedSchema, Schema, SchemaType
from tests.common.schemas.codec.small_schemas import (
    array,
    avro,
    enum,
    fixed,
    logical,
    mapping,
    model,
    of,
    protobuf,
    protobuf_file,
    record,
)
from tests.common.schemas.codec.test_bounds import TEXT, text_body
from tests.common.schemas.values.test_plain_json import Mixed
from tests.common.schemas.values.test_writing_classes import POSITIVE, A, B, E

ID = UUID(int=5)


def calls(function, *arguments, without=None):
    """Return the number of Python functions that a call runs, after one that prepares it."""
    function(*arguments)
    events, before = [], sys.getprofile()
    gc.disable()  # a collection calls Hypothesis's callback, and finalizers
    sys.setprofile(lambda frame, event, _argument: events.append((event, frame.f_code.co_filename)))
    try:
        function(*arguments)
    finally:
        sys.setprofile(before)
        gc.enable()
    return sum(event == "call" and file != without for event, file in events)


def named(count, value):
    return {f"f{number}": value for number in range(count)}


@pytest.mark.parametrize(
    ("fields", "size_bytes", "is_checked"),
    [
        ({}, 0, False),
        (named(17, "long"), 17, False),
        (named(16, "null"), 0, False),
        (named(17, "null"), 0, True),
        (named(1, record("Empty")), 0, True),
        ({"a": "null", "b": record("Nulls", a="null")}, 0, True),
        (named(1, record("Partly", a="null", b="long")), 1, False),
        (named(1, array("null")), 1, True),
        (named(1, array(fixed(0))), 1, True),
        (named(1, array(fixed(1))), 1, False),
        (named(1, mapping("null")), 1, False),
        (named(1, ["null", "R"]), 1, True),
    ],
    ids=lambda each: str(each)[:60],
)
def test_avro_is_checked_before_it_is_read_only_if_its_size_does_not_bound_it(
    fields, size_bytes, is_checked
):
    codec, rest = avro(record(x=array("long"), **fields)), bytes(size_bytes)
    read = codec.reader(of(list[int]))

    more = calls(read, b"\4\2\2\0" + rest) - calls(read, b"\2\2\0" + rest)

    assert (more > 0) is is_checked


@pytest.mark.parametrize(
    ("fields", "is_checked"),
    [
        ("".join(f"; bool f{number}" for number in range(63)), False),
        ("".join(f"; bool f{number}" for number in range(64)), True),
        ("; .Struct any", True),
    ],
    ids=["64 fields", "65 fields", "struct"],
)
def test_protobuf_is_scanned_before_it_is_read_only_if_a_message_may_be_wide(fields, is_checked):
    read = protobuf(f"repeated string x{fields}").reader(of(list[str]))

    assert (calls(read, b"\0\n\0\n\0") > calls(read, b"\0\n\0")) is is_checked


@pytest.mark.parametrize(("fields", "longer"), [("string x", 1_000), ("string x; R next", 150)])
def test_protobuf_that_cannot_be_too_deep_is_not_scanned_when_it_is_written(fields, longer):
    write = protobuf(fields).encode

    assert calls(write, {"x": "a" * longer}) == calls(write, {"x": ""})


@pytest.mark.parametrize(
    ("item", "value", "annotation"),
    [
        ("long", 1, int),
        ("long", 1, int | None),
        ("string", "a", Any),
        (["null", "long"], 1, Any),
        (["long", "null"], 1, int | None),
        (logical("string", "uuid"), ID, Any),
    ],
    ids=repr,
)
def test_reading_calls_no_python_function_for_each_unconverted_value(item, value, annotation):
    def costs(count):
        fields = named(count, value)
        wide = make_dataclass("R", named(count, annotation).items())
        cases = [
            (array(item), list(fields.values()), list[annotation]),
            (mapping(item), fields, dict[str, annotation]),
            (mapping(item), fields, dict[Any, annotation]),
            (record(**named(count, item)), fields, wide),
        ]
        codecs = [(avro(schema), plain, kind) for schema, plain, kind in cases]
        return [calls(codec.reader(kind), codec.encode(plain)) for codec, plain, kind in codecs]

    assert costs(3) == costs(1)


@pytest.mark.parametrize(
    ("build", "annotation", "calls_per_field"),
    [
        (lambda names: avro(record(**dict.fromkeys(names, "long"))), int, 0),
        (lambda names: avro(record(**{name: ["null", "long"] for name in names})), int | None, 2),
        (lambda names: avro(record(**{name: ["long", "null"] for name in names})), int | None, 2),
        (lambda names: protobuf(";".join(f"int64 {name}" for name in names)), int, 0),
        (lambda names: protobuf(";".join(f"int64 {n}" for n in names), syntax="proto2"), int, 0),
    ],
)
def test_writing_leaves_the_check_of_a_native_field_to_the_library(
    build, annotation, calls_per_field
):
    def costs(count):
        fields = named(count, 1)
        codec, cls = build(fields), make_dataclass("R", named(count, annotation).items())
        own_calls = partial(calls, without="<frozen abc>")  # with which fastavro checks an integer
        return own_calls(codec.encode, fields), own_calls(codec.writer(cls), cls(**fields))

    for wider, narrower in zip(costs(2), costs(1), strict=True):
        assert wider - narrower <= calls_per_field


@pytest.mark.parametrize("value", [{}, A(1)])
def test_omitted_protobuf_field_costs_nothing(value):
    wider, narrower = (protobuf(each).writer(type(value)) for each in ("int32 x; E y", "int32 x"))

    assert calls(wider, value) == calls(narrower, value)


@pytest.mark.parametrize("fields", ["int32 a; int32 b", "oneof int32 a; int32 b"])
def test_message_without_a_oneof_of_several_fields_has_no_check_for_one(fields):
    message = protobuf_file(fields).message_types_by_name["R"]

    assert check_oneofs(ProtobufTypes(dict).of_message(message)) is None


@pytest.mark.parametrize(
    ("annotation", "schema", "needs_proof"),
    [
        (int, "long", False),
        (int, "double", True),
        (POSITIVE, "long", True),
        (POSITIVE | None, ["null", "long"], True),
        (Any, "long", False),
        (Any | None, ["null", "long"], False),
        (int | None, ["null", "long"], False),
        (int | float, "double", True),
        (UUID, "string", False),
        (UUID, "bytes", True),
        (UUID | None, ["null", "string"], False),
        (A | B, [record("A", x="long"), record("B", x="long")], False),
        (E, enum("A", "B"), False),
        (E, "string", False),
        (Literal["A"], enum("A"), False),
        (Mixed, "string", True),
        (tuple[POSITIVE, E], array(["long", enum("A", "B")]), True),
        (dict[E, int], mapping("long"), False),
        (dict[Any, int], mapping("long"), False),
        (dict[int, int], mapping("long"), False),
        (dict[float, int], mapping("long"), True),
        (Annotated[E, msgspec.Meta(title="State")], enum("A", "B"), True),
    ],
    ids=repr,
)
def test_value_is_read_back_only_if_the_types_do_not_prove_that_it_arrives(
    annotation, schema, needs_proof
):
    stores = Stores(reread=None)

    stores.build(shape_of(of(annotation)), avro(record(x=schema)).root)

    assert stores.needs_proof is needs_proof


@pytest.mark.parametrize(
    ("annotation", "item"), [(int, 1), (float | None, 0.5), (Literal["a"], "a"), (E, E.A)]
)
def test_json_of_a_simple_class_is_compared_without_a_call_for_each_value(annotation, item):
    cls = of(list[annotation])

    assert calls(write_json, cls([item] * 3)) == calls(write_json, cls([item]))


def test_plain_json_is_compared_without_a_call_for_each_value():
    assert calls(write_json, [0.5] * 3) == calls(write_json, [0.5])


@pytest.mark.parametrize(
    "kind", [of(list[A]), make_dataclass("R", [("x", list[A]), ("y", int, 0)])]
)
def test_reading_json_visits_no_class_without_defaults(kind):
    read = json_reader(kind)

    assert calls(read, b'{"x":[{"x":1},{"x":1}]}') == calls(read, b'{"x":[]}')


def test_json_that_fits_one_class_of_a_union_is_not_written_again_to_rank_it():
    written = []
    cls = model(Annotated[str, pydantic.PlainSerializer(written.append)])

    assert json_reader(A | cls)(b'{"x":"a"}') == cls(x="a")
    assert not written


def test_each_branch_that_fails_is_counted_once_for_each_value():
    codec = avro([record(x="int"), "string"])

    for _ in range(2):
        with pytest.raises(SchemaMismatchError):
            codec.encode({"x": "a"})
        assert failed_branches.count == 2


def test_value_is_rejected_after_a_million_branches_have_failed():
    store = PlainStores(lambda *_: None).of(avro(["int", "long"]).root)
    failed_branches.count = FAILED_BRANCHES_MAX - 1

    store(2**31)
    with pytest.raises(DecodingLimitError, match="too many branches"):
        store(2**31)


def test_converter_parses_a_schema_once():
    converter = JsonConverter()

    assert 2 * calls(converter.convert, TEXT, []) < calls(lambda: JsonConverter().convert(TEXT, []))


def test_turn_may_fill_its_size_exactly():
    converter, bodies = JsonConverter(), [text_body(2), text_body(TURN_BYTES - 2), text_body(2)]

    # A busy machine may end a turn by its time limit, but not each of many turns.
    assert any(len(converter.convert(TEXT, bodies)) == 2 for _ in range(100))


def test_turn_of_many_small_bodies_ends_by_its_time_limit():
    numbers = ResolvedSchema(Schema(SchemaType.AVRO, '"int"'))

    assert len(JsonConverter().convert(numbers, [b"\0"] * TURN_BYTES)) < TURN_BYTES
