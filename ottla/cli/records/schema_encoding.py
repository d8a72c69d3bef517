"""Encodes the JSON keys and values of ``ottla produce`` by the schemas of their subjects."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Final

from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.records.column_types import ColumnTypes, column_types
from ottla.cli.records.line_records import Encode
from ottla.cli.records.record_json import InputRecord
from ottla.cli.records.schema_choice import SchemaChoice
from ottla.cli.schema_registry import open_registry
from ottla.client.admin.admin import Admin
from ottla.client.admin.key_sample import has_schema
from ottla.client.schemas.errors import (
    SchemaNotFoundError,
    SchemaRegistryError,
)
from ottla.client.schemas.json_encoding import JsonEncoder, json_encoder
from ottla.client.schemas.registry import SchemaRegistry
from ottla.schemas.codec.framing import ID_HEADERS, Part, frame_of

_OPT_OUTS: Final[dict[Part, str]] = {"key": "--no-key-schema", "value": "--no-schema"}


async def without_missing(choice: SchemaChoice, connection: Connection, topic: str) -> SchemaChoice:
    """Return the choice without the implied parts whose subjects do not exist."""
    missing = set[str]()
    registry = open_registry(connection, choice.registry_url)
    for part in (each for each in _OPT_OUTS if each in choice.implied):
        admin = Admin(connection.servers, **connection.options())
        try:
            if not await has_schema(registry, topic, part, admin):
                missing.add(part)
        except SchemaRegistryError as error:
            raise CommandError(
                f"cannot determine whether subject {choice.subjects[part]!r} exists: {error}; to "
                f"use {part}s unchanged, specify {_OPT_OUTS[part]}"
            ) from error
    return choice.without_implied(missing)


async def load_encoding(
    choice: SchemaChoice, connection: Connection, *, has_columns: bool
) -> tuple[Encode, ColumnTypes]:
    """Fetch the schemas; return the function that encodes a record, and the types of columns."""
    registry = open_registry(connection, choice.registry_url)
    encoder = partial(_encoder, registry)
    key = await encoder("key", choice.key_subject)
    value = await encoder("value", choice.value_subject, choice.version, choice.message)

    def encode(record: InputRecord) -> InputRecord:
        for each in filter(None, (key, value)):
            record = _encoded(record, each, is_implied=each.part in choice.implied)
        return record

    if value is None or not has_columns:
        return encode, {}
    schema = await registry.resolved(value.registered.id)
    return encode, await asyncio.to_thread(column_types, schema, choice.message)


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


async def _encoder(
    registry: SchemaRegistry,
    part: Part,
    subject: str | None,
    version: int | None = None,
    message: str | None = None,
) -> JsonEncoder | None:
    if subject is None:
        return None
    try:
        return await json_encoder(registry, part, subject, version, message)
    except SchemaNotFoundError:
        wanted = "no schema" if version is None else f"no version {version}"
        raise CommandError(
            f"subject {subject!r} has {wanted} to encode {part}s with; register it first"
        ) from None
