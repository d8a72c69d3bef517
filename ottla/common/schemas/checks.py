"""The checks of a registry for all formats: validity, identity and compatibility.

They may take long on hostile input, so a broker runs them in :mod:`ottla.common.schemas.worker`. A
format's library is imported at its first use.
"""

# ruff: noqa: PLC0415

import hashlib
from collections.abc import Callable, Iterator, Sequence
from functools import lru_cache
from itertools import islice
from typing import Any, Final

from msgspec.structs import replace

from ottla.common.schemas.direction import Direction
from ottla.common.schemas.errors import InvalidSchemaError, refusing_deep_recursion
from ottla.common.schemas.json_text import compact
from ottla.common.schemas.model import (
    INCOMPATIBILITIES_MAX,
    CompatibilityLevel,
    Identity,
    Incompatibility,
    ResolvedSchema,
    Schema,
    SchemaType,
    SchemaVersion,
    check_size,
)
from ottla.common.schemas.parsing import requiring_libraries

_PARSED_SCHEMAS_MAX: Final = 4
"""A new schema is parsed once for its identity and all of its comparisons."""

type _Parsed = Any
"""An ``AvroSchema``, ``ProtobufSchema`` or ``JsonSchema``."""
type _Compare = Callable[[_Parsed, _Parsed, Direction], Iterator[Incompatibility]]


def identify(schema: ResolvedSchema, *, normalize: bool = False) -> Identity:
    """Check that a schema is valid, and return its text and fingerprints."""
    with requiring_libraries(), refusing_deep_recursion():
        parsed, _ = _parse(schema)
        text, former = parsed.text, None
        canonical = parsed.canonical_text(normalize=normalize)
        normal_form = canonical if normalize else parsed.canonical_text(normalize=True)
        if schema.schema.type == SchemaType.PROTOBUF:
            former = parsed.former_text(normalize=normalize)
            if normalize:
                text, normal_form = parsed.normalized()
                canonical = normal_form
        elif normalize:
            text = normal_form
    stored = replace(schema.schema, text=text)
    check_size(stored)
    return Identity(
        text,
        _fingerprint(stored, canonical),
        _fingerprint(stored, normal_form),
        former and _fingerprint(stored, former),
    )


def compare(
    schema: ResolvedSchema, earlier: Sequence[SchemaVersion], level: CompatibilityLevel
) -> tuple[Incompatibility, ...]:
    """Return why ``schema`` may not follow ``earlier`` (oldest first); empty if it may.

    The reasons concern the latest version that it is incompatible with.
    """
    for version in reversed(level.versions_to_check(earlier)):
        with requiring_libraries(), refusing_deep_recursion():
            found = islice(_incompatibilities(schema, version, level), INCOMPATIBILITIES_MAX)
            if problems := tuple(replace(one, version=version.version) for one in found):
                return problems
    return ()


def added_logical_types(schema: ResolvedSchema, earlier: ResolvedSchema) -> list[str]:
    """Return warnings for a compatible Avro schema that gives the data of another a meaning."""
    if not schema.schema.type == earlier.schema.type == SchemaType.AVRO:
        return []
    with requiring_libraries(), refusing_deep_recursion():
        from ottla.common.schemas import avro_compatibility

        found = avro_compatibility.added_logical_types(_parse(schema)[0], _parse(earlier)[0])
    return found[:INCOMPATIBILITIES_MAX]


def serialize(schema: ResolvedSchema) -> str:
    """Return Protobuf as a descriptor in base64, and Avro with the types of its references."""
    kind = schema.schema.type
    if kind == SchemaType.JSON or (kind == SchemaType.AVRO and not schema.dependencies):
        return schema.schema.text
    with requiring_libraries(), refusing_deep_recursion():
        return str(_parse(schema)[0].serialized())


def _fingerprint(schema: Schema, canonical_text: str) -> str:
    references = [(one.name, one.subject, one.version) for one in sorted(set(schema.references))]
    return hashlib.sha256(compact([schema.type, references, canonical_text]).encode()).hexdigest()


def _incompatibilities(
    schema: ResolvedSchema, earlier: SchemaVersion, level: CompatibilityLevel
) -> Iterator[Incompatibility]:
    directions = [Direction.BACKWARD] * level.is_backward + [Direction.FORWARD] * level.is_forward
    new, incompatibilities = _parse(schema)
    old_type, new_type = earlier.schema.schema.type, schema.schema.type
    if old_type != new_type:
        reason = f"the schema type changed from {old_type} to {new_type}"
        yield directions[0].problem("schemaType", reason, f"keep {old_type}, or use a new subject")
        return
    try:
        old, _ = _parse(earlier.schema)
    except InvalidSchemaError as error:
        raise type(error)(f"version {earlier.version} cannot be compared: {error}") from None
    for direction in directions:
        reader, writer = (new, old) if direction is Direction.BACKWARD else (old, new)
        yield from incompatibilities(reader, writer, direction)


@lru_cache(maxsize=_PARSED_SCHEMAS_MAX)
def _parse(schema: ResolvedSchema) -> tuple[_Parsed, _Compare]:
    """Return a parsed schema, and the comparison of its format."""
    check_size(schema.schema)
    if schema.schema.type == SchemaType.AVRO:
        from ottla.common.schemas import avro_compatibility, avro_schema

        return avro_schema.AvroSchema(schema), avro_compatibility.incompatibilities
    if schema.schema.type == SchemaType.PROTOBUF:
        from ottla.common.schemas import protobuf_compatibility, protobuf_schema, protoc

        parsed = protobuf_schema.ProtobufSchema(schema, protoc.run_in_this_process)
        return parsed, protobuf_compatibility.incompatibilities
    from ottla.common.schemas import json_compatibility, json_schema

    return json_schema.JsonSchema(schema), json_compatibility.incompatibilities
