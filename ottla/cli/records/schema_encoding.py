"""Encodes the JSON keys and values of ``ottla produce`` by the schemas of their subjects."""

import asyncio
from collections.abc import Callable, Mapping
from functools import cache, partial
from typing import Final

from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.records.column_types import ColumnTypes, column_types
from ottla.cli.records.input_record import InputRecord
from ottla.cli.records.line_records import Encode
from ottla.cli.records.schema_choice import SchemaChoice
from ottla.cli.schema_registry import open_registry
from ottla.client.admin.admin import Admin
from ottla.client.admin.contracts import contract_calls
from ottla.client.schemas.errors import (
    SchemaNotFoundError,
    SchemaRegistryError,
)
from ottla.client.schemas.json_encoding import JsonEncoder, json_encoder
from ottla.client.schemas.registry import SchemaRegistry
from ottla.client.schemas.topic_schemas import TopicSchemas, version_of
from ottla.common.schemas.codec.framing import ID_HEADERS, Part, frame_of
from ottla.common.schemas.writer_schema import WriterSchema

_OPT_OUTS: Final[dict[Part, str]] = {"key": "--no-key-schema", "value": "--no-schema"}


type Schemas = Mapping[Part, WriterSchema]


async def find_schemas(
    choice: SchemaChoice, connection: Connection, topic: str
) -> tuple[SchemaChoice, Schemas]:
    """Return the choice without the implied parts that have no schema, and the others' schemas."""
    if not choice.subjects:
        return choice, {}
    registry = cache(partial(open_registry, connection, choice.registry_url))
    async with Admin(connection.servers, **connection.options()) as admin:
        is_external = choice.registry_url is not None
        schemas = TopicSchemas(contract_calls(admin), registry, is_external=is_external)
        found = {
            part: schema
            for part in _OPT_OUTS
            if part in choice.subjects
            and (schema := await _schema(choice, topic, part, schemas, registry))
        }
    return choice.without_implied(choice.implied - found.keys()), found


async def _schema(
    choice: SchemaChoice,
    topic: str,
    part: Part,
    schemas: TopicSchemas,
    registry: Callable[[], SchemaRegistry],
) -> WriterSchema | None:
    subject, version = choice.subjects[part], choice.version if part == "value" else None
    if part in choice.implied:
        try:
            return await schemas.implied(topic, part)
        except SchemaRegistryError as error:
            raise CommandError(
                f"cannot determine whether subject {subject!r} exists: {error}; to use {part}s "
                f"unchanged, specify {_OPT_OUTS[part]}"
            ) from error
    try:
        if version is None and subject == f"{topic}-{part}":
            return await schemas.required(topic, part)
        return await version_of(registry(), subject, version)
    except SchemaNotFoundError:
        wanted = "no schema" if version is None else f"no version {version}"
        raise CommandError(
            f"subject {subject!r} has {wanted} to encode {part}s with; register it first"
        ) from None


async def load_encoding(
    choice: SchemaChoice, schemas: Schemas, *, has_columns: bool
) -> tuple[Encode, ColumnTypes]:
    """Return the function that encodes a record, and the types of columns."""
    encoders = [
        await json_encoder(schema, part, choice.message if part == "value" else None)
        for part, schema in schemas.items()
    ]

    def encode(record: InputRecord) -> InputRecord:
        for each in encoders:
            record = _encoded(record, each, is_implied=each.part in choice.implied)
        return record

    if "value" not in schemas or not has_columns:
        return encode, {}
    return encode, await asyncio.to_thread(column_types, schemas["value"].resolved, choice.message)


def _encoded(record: InputRecord, encoder: JsonEncoder, *, is_implied: bool) -> InputRecord:
    part = encoder.part
    content = record.key if part == "key" else record.value
    if is_implied and frame_of(content, record.headers, part):
        return record
    try:
        content = None if content is None else encoder.encode(content)
    except ValueError as error:
        remedy = f"; correct it, or specify {_OPT_OUTS[part]} to use it unchanged" * is_implied
        raise ValueError(f"{error}{remedy}") from None
    # A copied header would outrank the new prefix.
    record = record._replace(headers=tuple(h for h in record.headers if h[0] != ID_HEADERS[part]))
    return record._replace(key=content) if part == "key" else record._replace(value=content)
