"""Turns schemas into the objects of their libraries, for encoding and decoding.

A library is imported only when a schema of its format is parsed. These functions raise the errors
of :mod:`ottla.common.schemas.errors`, and cache nothing.
"""

# ruff: noqa: PLC0415

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from ottla.common.schemas.errors import SchemaLibraryMissingError, refusing_deep_recursion
from ottla.common.schemas.model import ResolvedSchema
from ottla.model.extras import how_to_install

if TYPE_CHECKING:
    import avro.schema
    from google.protobuf.descriptor import FileDescriptor
    from jsonschema.protocols import Validator


@contextmanager
def requiring_libraries() -> Iterator[None]:
    """Turn a failed import into an error that says what to install."""
    try:
        yield
    except ModuleNotFoundError as error:
        raise SchemaLibraryMissingError(
            f"schemas need the Python module {error.name}, which is not installed; "
            + how_to_install("schemas")
        ) from None


def is_built_in_import(path: str) -> bool:
    """Return whether every registry has this Protobuf import, so that clients never register it."""
    return path.startswith(("google/protobuf/", "google/type/", "confluent/"))


def parse_avro(schema: ResolvedSchema) -> avro.schema.Schema:
    """Return an Avro schema that includes the types of its references."""
    with requiring_libraries(), refusing_deep_recursion():
        from ottla.common.schemas.avro_schema import AvroSchema

        return AvroSchema(schema).parsed


def parse_protobuf(schema: ResolvedSchema) -> FileDescriptor:
    """Return a Protobuf file in a descriptor pool of its own, which has its imports too.

    Text is compiled in a child process, which takes about 50 ms per file.
    """
    with requiring_libraries(), refusing_deep_recursion():
        from ottla.common.schemas.protobuf_schema import ProtobufSchema
        from ottla.common.schemas.protoc import run_in_child_process

        return ProtobufSchema(schema, run_in_child_process).descriptor


def parse_json(schema: ResolvedSchema) -> Validator:
    """Return a validator for a JSON schema, which resolves only its registered references."""
    with requiring_libraries(), refusing_deep_recursion():
        from ottla.common.schemas.json_schema import JsonSchema

        return JsonSchema(schema).validator
