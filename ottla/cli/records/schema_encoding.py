"""Encodes the JSON keys and values of ``ottla produce`` by the schemas of their subjects."""

from __future__ import annotations

import asyncio
from functools import partial

from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.records.column_types import ColumnTypes, column_types
from ottla.cli.records.line_records import Encode
from ottla.cli.records.record_json import InputRecord
from ottla.cli.records.schema_choice import SchemaChoice
from ottla.cli.schema_registry import open_registry
from ottla.client.schemas.errors import SchemaNotFoundError
from ottla.client.schemas.json_encoding import JsonEncoder, json_encoder
from ottla.client.schemas.registry import SchemaRegistry
from ottla.schemas.codec.framing import ID_HEADERS, Part


async def load_encoding(
    choice: SchemaChoice, connection: Connection, *, has_columns: bool
) -> tuple[Encode, ColumnTypes]:
    """Fetch the schemas; return the function that encodes a record, and the types of columns."""
    registry = open_registry(connection, choice.registry_url)
    encoder = partial(_encoder, registry)
    key = await encoder("key", choice.key_subject)
    value = await encoder("value", choice.value_subject, choice.version, choice.message)
    # A copied header would outrank the new prefix.
    outdated = {ID_HEADERS[each.part] for each in (key, value) if each is not None}

    def encode(record: InputRecord) -> InputRecord:
        return record._replace(
            key=record.key if key is None or record.key is None else key.encode(record.key),
            value=(
                record.value
                if value is None or record.value is None
                else value.encode(record.value)
            ),
            headers=tuple(header for header in record.headers if header[0] not in outdated),
        )

    if value is None or not has_columns:
        return encode, {}
    schema = await registry.resolved(value.registered.id)
    return encode, await asyncio.to_thread(column_types, schema, choice.message)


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
