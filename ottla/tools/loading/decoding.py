"""Decodes the keys and values of records, as JSON or by their schemas."""

import asyncio
import re
from collections.abc import Mapping
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import Any, Final, NamedTuple

from ottla.client.schemas.errors import NoSchemaRegistryError, SchemaNotFoundError
from ottla.client.schemas.registry import SchemaRegistry
from ottla.common.config.registry_urls import parse_urls
from ottla.common.postgresql import digits
from ottla.common.postgresql.shapes import Shape, shape_in
from ottla.common.record.tabular import RAW_VALUE
from ottla.common.schemas import parsing
from ottla.common.schemas.cache import SchemaCache
from ottla.common.schemas.codec.base import Codec
from ottla.common.schemas.codec.formats import codec_for
from ottla.common.schemas.codec.framing import (
    Frame,
    Part,
    SchemaId,
    frame_of,
    looks_like_json,
    split_message_path,
)
from ottla.common.schemas.model import ResolvedSchema, SchemaType
from ottla.tools.connect.cluster_login import CERTIFICATE_FILE, KEY_FILE
from ottla.tools.connect.loaders import REGISTRY
from ottla.tools.loading.messages import Record, Start

_REGISTRY_TIMEOUT_MS: Final = 3_000
"""The other tables wait meanwhile."""


class Row(NamedTuple):
    """A record with its decoded value, which is ``None`` in a tombstone."""

    record: Record
    value: dict[str, Any] | None
    shape: Shape


class _Schema(NamedTuple):
    resolved: ResolvedSchema
    codec: Codec
    shapes: dict[tuple[int, ...], Shape]
    """By the path of a Protobuf message."""


class Decoder:
    """Methods raise :exc:`ValueError` for a bad record, and the errors of the schema registry."""

    def __init__(self, start: Start) -> None:
        self._start = start
        self._schemas: SchemaCache[SchemaId, _Schema] = SchemaCache()

    def row(self, record: Record) -> Row:
        """Return a record's row. A value that is not an object is the column ``_value``."""
        shape = shape_in(record.headers)
        if record.value is None:
            return Row(record, None, shape)
        if frame := _frame(record, record.value, "value"):
            value, shape = self._decoded(frame), self._shape(frame)
        else:
            try:
                value = digits.decode_exactly(record.value)
            except ValueError as error:
                raise ValueError(f"its value has no schema, and is not JSON ({error})") from error
        return Row(record, value if isinstance(value, dict) else {RAW_VALUE: value}, shape)

    def key(self, record: Record) -> object:
        """Return a key by its schema, or as a JSON object, or else as text."""
        if record.key is None:
            return None
        with suppress(ValueError, NoSchemaRegistryError):  # binary keys can look framed
            if frame := _frame(record, record.key, "key"):
                return self._decoded(frame)
            if record.key.startswith(b"{"):
                return digits.decode_exactly(record.key)
        with suppress(UnicodeDecodeError):
            if b"\0" not in record.key:
                return record.key.decode()
        return f"\\x{record.key.hex()}"

    def _decoded(self, frame: Frame) -> object:
        return digits.decode_exactly(self._schema(frame.schema_id).codec.to_json(frame.body))

    def _shape(self, frame: Frame) -> Shape:
        schema = self._schema(frame.schema_id)
        is_protobuf = schema.codec.type is SchemaType.PROTOBUF
        path = tuple(split_message_path(frame.body)[0]) if is_protobuf else ()
        if path not in schema.shapes:
            with parsing.requiring_libraries():
                from ottla.tools.loading.schema_shapes import shape_of_schema  # noqa: PLC0415 -- an extra

            version = frame.schema_id if isinstance(frame.schema_id, int) else 0
            schema.shapes[path] = shape_of_schema(schema.resolved, path, version)
        return schema.shapes[path]

    def _schema(self, schema_id: SchemaId) -> _Schema:
        if (schema := self._schemas.get(schema_id)) is None:
            try:
                resolved = asyncio.run(self._registry.resolved(schema_id))
            except SchemaNotFoundError as error:
                raise ValueError(f"the registry does not have its schema {schema_id}") from error
            schema = _Schema(resolved, codec_for(resolved), {})
            self._schemas.put_for(resolved, schema_id, schema)
        return schema

    @cached_property
    def _registry(self) -> SchemaRegistry:
        """The worker's credentials go only to the registry that its brokers advertise."""
        options: dict[str, Any] = dict.fromkeys(
            ("request_timeout_ms", "connect_timeout_ms"), _REGISTRY_TIMEOUT_MS
        )
        if url := self._start.config.get(REGISTRY):
            return SchemaRegistry(url, **options)
        kafka = self._start.kafka
        scheme = "https" if "SSL" in kafka.get("security.protocol", "").upper() else "http"
        urls = [
            url if "://" in url else f"{scheme}://{url}"
            for text in self._start.advertised_registries
            for url in parse_urls(text).values()
        ]
        if not urls:
            raise NoSchemaRegistryError(
                "the worker found no schema registry; allow it to describe the cluster's configs, "
                "or add the loader again with --replace and --schema-registry URL"
            )
        urls = [url for url in urls if url.startswith(f"{scheme}:")] or urls
        return SchemaRegistry(",".join(urls), **options, **credentials(kafka))


def _frame(record: Record, content: bytes, part: Part) -> Frame | None:
    if looks_like_json(content) and not record.headers:
        return None
    frame = frame_of(content, list(record.headers.items()), part)
    if frame is not None and looks_like_json(content):
        with suppress(ValueError):  # a program that transformed the record kept its headers
            digits.decode_exactly(content)
            return None
    return frame


def credentials(kafka: Mapping[str, str]) -> dict[str, Any]:
    """Return the arguments of Ottla's clients for the settings of a Java client."""
    login = re.findall(
        r'\b(username|password)="((?:[^"\\]|\\.)*)"', kafka.get("sasl.jaas.config", "")
    )
    found: dict[str, Any] = {name: re.sub(r"\\(.)", r"\1", text) for name, text in login}
    if kafka.get("ssl.truststore.type") == "PEM" and "ssl.truststore.location" in kafka:
        found["ssl_ca_location"] = Path(kafka["ssl.truststore.location"])
    if CERTIFICATE_FILE in kafka:
        found["ssl_certificate_location"] = Path(kafka[CERTIFICATE_FILE])
        found["ssl_key_location"] = Path(kafka[KEY_FILE])
    if kafka.get("ssl.keystore.type") == "PEM" and (both := kafka.get("ssl.keystore.location")):
        found["ssl_certificate_location"] = found["ssl_key_location"] = Path(both)
    return found
