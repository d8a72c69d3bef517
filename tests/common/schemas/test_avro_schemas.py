"""Avro schemas are identified whatever their spelling, and compared by Avro's resolution rules."""

import io
import random
import re

import pytest
from avro.compatibility import ReaderWriterCompatibilityChecker, SchemaCompatibilityType
from avro.io import BinaryDecoder, BinaryEncoder, DatumReader, DatumWriter

from ottla.common.schemas import checks
from ottla.common.schemas.errors import InvalidSchemaError, SchemaLimitError
from ottla.common.schemas.model import SchemaType
from ottla.common.schemas.parsing import parse_avro
from tests.common.schemas.formats import avro, fingerprint, problems, record, resolved
from tests.support.seeds import seeds


def enum(*symbols, **more):
    return {"type": "enum", "name": "State", "symbols": list(symbols), **more}


def logical(kind, name, **more):
    return {"type": kind, "logicalType": name, **more}


def decimal(precision, scale):
    return logical("bytes", "decimal", precision=precision, scale=scale)


ORDER = {
    **record(
        id=logical("string", "uuid"),
        at=(logical("long", "local-timestamp-micros"), {"doc": "größer", "aliases": ["t", "b"]}),
        total=logical("fixed", "decimal", precision=12, scale=2, size=8) | {"name": "Total"},
        state=enum("NEW", "PAID", default="NEW", aliases=["Status"]),
        earlier=({"type": "State"}, {"default": "NEW"}),
        tags={"type": "map", "values": {"type": "array", "items": "string"}},
        plain={**record("Plain", x="int"), "namespace": ""},
        again="Plain",
        parent=(["null", "Order"], {"default": None}),
    ),
    "namespace": "shop-eu.orders",
    "connect.name": "orders",
}


def test_normal_form_is_a_valid_schema_with_the_same_normal_form():
    first = checks.identify(avro(ORDER), normalize=True)

    assert checks.identify(resolved(SchemaType.AVRO, first.text), normalize=True) == first
    assert first.fingerprint == checks.identify(avro(ORDER)).normalized_fingerprint


def test_submitted_text_is_stored():
    assert checks.identify(resolved(SchemaType.AVRO, ' "int" ')).text == ' "int" '


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("string", {"type": "string"}),
        (record("a.Order", x="int"), {"namespace": "a", **record(x={"type": "int"})}),
        (record("a.R", x=record("a.S"), y="a.S"), record("a.R", x=record("S"), y="S")),
        (record(x=("int", {"a": 1, "b": 2})), record(x=("int", {"b": 2, "a": 1}))),
    ],
)
def test_spelling_does_not_change_the_fingerprint(one, other):
    assert fingerprint(avro(one)) == fingerprint(avro(other))


def test_everything_that_a_reader_can_observe_changes_the_fingerprint():
    schemas = [
        record(x="long"),
        record("a.Order", x="long"),
        record(x=("long", {"default": 1})),
        record(x=("long", {"default": True})),
        record(x=("long", {"doc": "x"})),
        record(x=logical("long", "timestamp-millis")),
        record(x="long", y="int"),
        record(y="int", x="long"),
        record(x=["null", "long"]),
        record(x=["long", "null"]),
    ]

    assert len({fingerprint(avro(one), normalize=True) for one in schemas}) == len(schemas)


@pytest.mark.parametrize(
    ("document", "message"),
    [
        (record(x="strng"), 'Order.x: the type "strng" is not defined'),
        (record(x=["int", "int"]), 'Order.x: a union contains "int" twice'),
        (record(x=["int", ["long"]]), "a union contains a union"),
        (record(x=record()), "is already defined"),
        (record(**{"a-b": "int"}), '"a-b" is not a valid Avro name'),
        (record(x={"type": "array"}), 'the array has no "items"'),
        (record(x=("int", {"aliases": "y"})), "specify a list of names"),
        (record(x=("int", {"order": []})), "order"),
        (record(x=enum("A", default="B")), "Enum default"),
        ({"type": "record", "name": "R"}, '"fields" is null'),
        ({"type": "fixed", "name": "F", "size": "4"}, "specify a number of bytes"),
        ({"type": "int", "logicalType": []}, "use a string"),
        ({"type": {"type": "int"}}, "is not an Avro type"),
        ({"type": "int", "doc": "\ud800"}, "not valid JSON"),
    ],
)
def test_invalid_schema_is_rejected_with_its_reason(document, message):
    with pytest.raises(InvalidSchemaError, match=message):
        checks.identify(avro(document))


def test_referenced_types_are_defined_once_however_often_they_are_reached():
    money = avro(record("a.Money", cents="long"))
    item = avro(record("a.Item", price="Money"), {"a.Money": money})
    refund = avro(record("a.Refund", amount=record("Money", cents="long")))

    parsed = parse_avro(avro(["a.Item", "a.Refund"], {"a.Item": item, "a.Refund": refund}))

    assert parsed.schemas[0].fields[0].type is parsed.schemas[1].fields[0].type


def test_conflicting_definition_of_a_referenced_type_is_rejected():
    money = avro(record("Money", cents="long"))

    with pytest.raises(InvalidSchemaError, match="different definition"):
        checks.identify(avro(record(x=record("Money", cents="int")), {"Money": money}))


def test_change_in_a_referenced_type_is_compared():
    old, new = (avro(record(x="M"), {"M": avro(record("M", c=one))}) for one in ("long", "int"))

    assert problems(old, new)[0].startswith("Order.x.c: the old schema writes long")


def test_long_chain_of_referenced_types_is_refused():
    chain = [record("T0"), *(record(f"T{n + 1}", x=f"T{n}") for n in range(1500))]

    with pytest.raises(SchemaLimitError, match="nested too deeply"):
        checks.identify(avro("T1500", {"chain": avro(chain)}))


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (ORDER, ORDER),
        (record(x="int"), record(x="double", y=(["null", "int"], {"default": None}))),
        (record(x="int", y="int"), record(x=["null", "long"])),
        (record(x="int"), record(y=("int", {"aliases": ["x"]}))),
        (record("a.Old"), {**record("a.New"), "aliases": ["Old"]}),
        (record("a.Order"), record("b.Order")),
        (enum("A", "B"), enum("A", default="A")),
        ("string", "bytes"),
        (decimal(8, 2), decimal(10, 2)),
        ("long", logical("long", "timestamp-millis")),
    ],
)
def test_compatible_change_is_accepted(old, new):
    assert problems(avro(old), avro(new)) == []


@pytest.mark.parametrize(
    ("old", "new", "explanation"),
    [
        (record(), record(x="int"), 'Order.x: the field is missing.*give it a "default"'),
        (record(), record(x=("string", {"default": None})), "default null .* does not match"),
        (record(), record(x=("int", {"default": 2**31})), "does not match its type"),
        (record(x="long"), record(x="int"), "writes long.*only int.*or use float or double"),
        (record(x=["null", "int"]), record(x="int"), "Order.x: the old schema writes null"),
        (record("A"), record("B"), 'add "A" to the "aliases"'),
        (enum("A", "B"), enum("A"), r'lacks the symbols \["B"\]'),
        (decimal(8, 2), decimal(9, 3), r"from decimal\(8, 2\) to decimal\(9, 3\)"),
        (logical("long", "timestamp-millis"), logical("long", "timestamp-micros"), "misread"),
        (*({"type": "fixed", "name": "F", "size": n} for n in (4, 8)), "from 4 to 8 bytes"),
        (
            *(
                record(items=["null", {"type": "array", "items": record("Item", price=kind)}])
                for kind in ("double", "int")
            ),
            r"Order\.items\[\]\.price: ",
        ),
    ],
)
def test_incompatible_change_is_explained(old, new, explanation):
    (problem,) = problems(avro(old), avro(new))

    assert re.search(explanation, problem), problem


def random_type(shape, change, name="R", depth=0):
    """Return a type that ``shape`` determines, except for a few choices of ``change``."""
    local = random.Random(shape.random())
    if depth and change.random() < 0.07:
        local = change
    kind = local.choice(["plain", "plain", "enum", "array", "map", "union", "record"])
    if depth == 0 or (kind == "record" and depth < 3):
        fields = {key: random_type(local, change, name + key, depth + 1) for key in "abc"}
        fields["next"] = (["null", name], {"default": None})
        return record(name, **{key: one for key, one in fields.items() if change.random() > 0.1})
    if kind == "enum":
        return {
            **enum(*(one for one in "ABC" if one == "A" or change.random() > 0.1)),
            "name": name,
        }
    if kind in ("array", "map") and depth < 3:
        element = random_type(local, change, name, depth + 1)
        return {"type": kind, "items" if kind == "array" else "values": element}
    plain = local.choice(["int", "long", "double", "string", "boolean"])
    return ["null", plain] if kind == "union" else plain


def random_value(schema, rng):
    match schema.type:
        case "record":
            return {field.name: random_value(field.type, rng) for field in schema.fields}
        case "union":
            return random_value(rng.choice([schema.schemas[0], *schema.schemas]), rng)
        case "array":
            return [random_value(schema.items, rng)]
        case "map":
            return {"key": random_value(schema.values, rng)}
        case "enum":
            return rng.choice(schema.symbols)
    values = {"int": 7, "long": 2**40, "double": 0.5, "string": "é", "boolean": True}
    return values.get(schema.type)


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(10, quick=1))
def test_verdict_is_the_librarys_and_old_data_is_readable_after_a_compatible_change(seed):
    rng, accepted = random.Random(seed), 0
    for _ in range(40):
        shape = rng.random()
        old, new = (avro(random_type(random.Random(shape), rng)) for _ in range(2))
        writer, reader = parse_avro(old), parse_avro(new)
        verdict = ReaderWriterCompatibilityChecker().get_compatibility(reader, writer)

        is_compatible = not problems(old, new)

        assert is_compatible == (verdict.compatibility is SchemaCompatibilityType.compatible)
        accepted += is_compatible and old != new
        for _ in range(3 * is_compatible):
            data = io.BytesIO()
            DatumWriter(writer).write(random_value(writer, rng), BinaryEncoder(data))
            data.seek(0)
            assert reader.validate(DatumReader(writer, reader).read(BinaryDecoder(data)))
    assert accepted
