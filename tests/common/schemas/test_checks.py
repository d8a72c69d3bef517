"""Levels, references and limits apply to all formats, whose libraries are loaded only on demand."""

import subprocess
import sys

import pytest

from ottla.common.schemas import checks
from ottla.common.schemas.errors import InvalidSchemaError, SchemaLimitError
from ottla.common.schemas.model import (
    INCOMPATIBILITIES_MAX,
    SCHEMA_BYTES_MAX,
    CompatibilityLevel,
    Reference,
    ResolvedSchema,
    Schema,
    SchemaType,
    SchemaVersion,
    missing_references,
    resolve,
)
from tests.common.schemas.formats import (
    avro,
    fingerprint,
    json_schema,
    problems,
    proto3,
    record,
    resolved,
)


def referring(*names, version=1):
    return Schema(SchemaType.AVRO, '"int"', tuple(Reference(one, one, version) for one in names))


@pytest.mark.parametrize(
    ("history", "rejecting"),
    [
        (["long", "long", "long"], ""),
        (["int", "int", "long"], "FORWARD FORWARD_TRANSITIVE FULL FULL_TRANSITIVE"),
        (["long", "long", "int"], "BACKWARD BACKWARD_TRANSITIVE FULL FULL_TRANSITIVE"),
        (["int", "long", "long"], "FORWARD_TRANSITIVE FULL_TRANSITIVE"),
        (["long", "int", "int"], "BACKWARD_TRANSITIVE FULL_TRANSITIVE"),
    ],
)
def test_level_selects_directions_and_versions(history, rejecting):
    *earlier, new = map(avro, history)
    versions = [SchemaVersion(number, one) for number, one in enumerate(earlier, 1)]

    levels = [level for level in CompatibilityLevel if checks.compare(new, versions, level)]

    assert levels == rejecting.split()


def test_rejection_names_field_reason_version_and_a_remedy_for_its_direction():
    assert problems(avro(record(id="int")), avro(record()), "FULL") == [
        (
            "Order.id: the field is missing in the new schema, and has no default in the old "
            "schema (not forward compatible with version 1); keep the field, or first register a "
            'version in which it has a "default"'
        )
    ]


def test_rejection_lists_a_bounded_number_of_reasons():
    new = avro(record(**{f"f{n}": "int" for n in range(100)}))

    assert len(problems(avro(record()), new)) == INCOMPATIBILITIES_MAX


def test_another_format_is_another_schema_and_incompatible():
    old, new = avro({"type": "string"}), json_schema({"type": "string"})

    assert fingerprint(old) != fingerprint(new)
    assert "from AVRO to JSON" in problems(old, new)[0]


def test_version_of_a_reference_changes_the_fingerprint():
    one, other = (resolve(referring("a", version=n), lambda _: referring()) for n in (1, 2))

    assert fingerprint(one) != fingerprint(other)


def test_fingerprints_are_those_that_registries_have_stored():
    schemas = [avro(record(id="int")), proto3("message M { int32 id = 1; }"), json_schema({})]

    assert [fingerprint(one)[:12] for one in schemas] == [
        "e2ecbd8ac5c9",
        "1eece86e2751",
        "7c4f20e212bd",
    ]


def test_dependencies_come_before_the_schemas_that_use_them():
    registry = {"a": referring("c"), "b": referring("c", "a"), "c": referring()}

    schema = resolve(referring("b", "a"), lambda reference: registry[reference.subject])

    assert [name for name, _ in schema.dependencies] == ["c", "a", "b"]


def test_missing_references_are_found_level_by_level():
    schema = referring("a")
    known = {schema.references[0]: referring("b")}

    assert missing_references(schema, {}) == [Reference("a", "a", 1)]
    assert missing_references(schema, known) == [Reference("b", "b", 1)]


@pytest.mark.parametrize(
    ("look_up", "reason"),
    [
        (lambda _: None, "version 1 of subject 'a', which does not exist"),
        (lambda _: Schema(SchemaType.JSON, "{}"), "has the type JSON"),
        (lambda reference: referring(reference.name + "a"), "more than 200 schemas"),
    ],
)
def test_unusable_reference_is_rejected(look_up, reason):
    with pytest.raises(InvalidSchemaError, match=reason):
        resolve(referring("a"), look_up)


@pytest.mark.parametrize("kind", SchemaType)
def test_large_schema_is_refused(kind):
    with pytest.raises(SchemaLimitError, match="the limit is 524288"):
        checks.identify(ResolvedSchema(Schema(kind, " " * (SCHEMA_BYTES_MAX + 1))))


@pytest.mark.parametrize("kind", [SchemaType.AVRO, SchemaType.JSON])
@pytest.mark.parametrize("depth", [101, 100_000])
def test_deep_schema_is_refused(kind, depth):
    with pytest.raises(SchemaLimitError, match="more than 100 levels"):
        checks.identify(resolved(kind, "[" * depth + "]" * depth))


WITHOUT_THE_EXTRA = """
import sys
sys.modules.update(dict.fromkeys(["avro", "grpc_tools", "jsonschema", "referencing"]))
from ottla.common.schemas import checks, errors, model, parsing
for kind, parse in zip(model.SchemaType, ["parse_avro", "parse_protobuf", "parse_json"]):
    for function in (checks.identify, getattr(parsing, parse)):
        try:
            function(model.ResolvedSchema(model.Schema(kind, "{}")))
        except errors.SchemaLibraryMissingError as error:
            print(error)
"""


@pytest.mark.integration
@pytest.mark.slow
def test_without_the_extra_modules_load_and_errors_say_what_to_install():
    output = subprocess.check_output([sys.executable, "-c", WITHOUT_THE_EXTRA], text=True)

    assert output.count("pip install '.[schemas]'") == 6
