"""Encodes a producer's keys and values as ``key_schema`` and ``value_schema`` specify.

The first value of a class in a topic registers the class's schema under ``TOPIC-value`` or
``TOPIC-key``. After that, encoding needs no request. A dictionary has no schema of its own, so it
is encoded by the subject's latest version, which is fetched again when a value does not match it.
"""

from __future__ import annotations

import asyncio
import base64
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from google.protobuf.descriptor_pb2 import FileDescriptorProto

from ottla.client.schemas.deriving import avro_schema, json_schema
from ottla.client.schemas.errors import (
    IncompatibleSchemaError,
    SchemaNotFoundError,
    SchemaRegistryUnavailableError,
)
from ottla.client.schemas.reading import registry_of
from ottla.client.serialization import protobuf_class
from ottla.client.settings import ProducerSettings
from ottla.model.errors import InvalidConfigError
from ottla.runtime.cache import Cache
from ottla.schemas.codec.base import Codec, SchemaMismatchError
from ottla.schemas.codec.formats import codec_for
from ottla.schemas.codec.framing import Part, encode_message_path, prefix_of
from ottla.schemas.codec.json_values import write_json
from ottla.schemas.codec.numpy_values import is_of_numpy, without_numpy
from ottla.schemas.codec.protobuf_types import Descriptor
from ottla.schemas.codec.reviewing import write_tolerant_json
from ottla.schemas.codec.second_attempt import write_again
from ottla.schemas.model import Reference, ResolvedSchema, Schema, SchemaType
from ottla.schemas.parsing import is_built_in_import
from ottla.schemas.protobuf_positions import declared_first, path_in

if TYPE_CHECKING:
    from ottla.client.schemas.registry import RegisteredSchema

type Encode = Callable[[Any], bytes]

ENCODERS_MAX: Final = 10_000
"""Combinations of topic and class that are remembered."""

_UNCHANGED: Final = (bytes, bytearray, memoryview, type(None))
_WITHOUT_SCHEMA: Final = (Mapping, list, tuple, set, frozenset)


class SchemaWriter:
    """See above. Only :meth:`encode` needs the event loop; the other methods are thread-safe."""

    def __init__(self, settings: ProducerSettings) -> None:
        self._settings = settings
        self._formats = {"key": settings.key_schema, "value": settings.value_schema}
        self._registry = registry_of(settings)
        self._encoders: Cache[tuple[str, Part, type], Encode] = Cache(ENCODERS_MAX)
        self._lock = asyncio.Lock()

    def encode_now(self, topic: str, key: object, value: object) -> tuple[Any, Any] | None:
        """Return key and value, or ``None`` if that needs the registry.

        Raises :exc:`SchemaMismatchError`.
        """
        encode_key = _unchanged if key is None else self._encoder(topic, "key", key)
        encode_value = self._encoder(topic, "value", value)
        if encode_key is None or encode_value is None:
            return None
        return encode_key(key), encode_value(value)

    def try_encode(self, topic: str, key: object, value: object) -> tuple[Any, Any] | None:
        """Like :meth:`encode_now`, but leaves a mismatch to :meth:`encode`."""
        try:
            return self.encode_now(topic, key, value)
        except SchemaMismatchError:
            return None

    async def encode(self, topic: str, key: object, value: object) -> tuple[Any, Any]:
        """Return key and value, after registering or fetching their schemas if necessary."""
        if (encoded := self.try_encode(topic, key, value)) is not None:
            return encoded
        timeout_ms = max(self._settings.max_block_ms, self._settings.request_timeout_ms)
        try:
            async with asyncio.timeout(timeout_ms / 1000), self._lock:
                return (
                    await self._encode(topic, "key", key),
                    await self._encode(topic, "value", value),
                )
        except TimeoutError:
            raise SchemaRegistryUnavailableError(
                f"the schemas of topic {topic!r} were not available within {timeout_ms} ms; check "
                "that the schema registry is reachable"
            ) from None

    def _encoder(self, topic: str, part: Part, content: object) -> Callable[[Any], Any] | None:
        if self._formats[part] is None or isinstance(content, _UNCHANGED):
            return _unchanged
        return self._encoders.get((topic, part, type(content)))

    async def _encode(self, topic: str, part: Part, content: object) -> object:
        kind, subject = _class_of(content), f"{topic}-{part}"
        uses_latest = self._formats[part] == "latest" or issubclass(kind, _WITHOUT_SCHEMA)
        if (known := self._encoder(topic, part, content)) is not None:
            try:
                return known(content)
            except SchemaMismatchError:
                if not uses_latest:
                    raise
        encode = await (self._latest if uses_latest else self._own)(subject, part, kind)
        self._encoders.put((topic, part, type(content)), encode)
        return encode(content)

    async def _latest(self, subject: str, part: Part, kind: type) -> Encode:
        try:
            latest = await self._registry.version(subject)
        except SchemaNotFoundError as error:
            raise SchemaNotFoundError(
                f"subject {subject!r} has no schema to encode a {kind.__name__} with; register one "
                "first",
                error.error_code,
            ) from None
        codec = await self._registry.codec(latest.id)
        return self._framed(latest.id, *_writers(codec, kind, part))

    async def _own(self, subject: str, part: Part, kind: type) -> Encode:
        chosen, message = self._formats[part], protobuf_class(kind)
        if (chosen == "protobuf") != (message is not None):
            raise InvalidConfigError(
                f"{part}_schema is {chosen!r}, but the {part} is a {kind.__name__}; use 'protobuf' "
                "for Protobuf messages, and 'avro' or 'json' for other classes"
            )
        if message is not None:
            descriptor = message.DESCRIPTOR
            version, file = await self._register_file(subject, descriptor.file, {})
            path = path_in(file, descriptor.full_name)
            prefix = prefix_of(version.id) + encode_message_path(path)
            return lambda each: prefix + each.SerializeToString(deterministic=part == "key")
        if chosen == "json":
            schema_id = await self._register_json(subject, kind)
            exact = partial(write_json, is_key=part == "key")
            tolerant = partial(write_tolerant_json, is_key=part == "key", must_read=True)
            return self._framed(schema_id, exact, tolerant)
        schema = avro_schema(kind)
        codec = await asyncio.to_thread(codec_for, ResolvedSchema(schema))
        writers = _writers(codec, kind, part)
        return self._framed(await self._register(subject, schema), *writers)

    def _framed(self, schema_id: int, exact: Encode, tolerant: Encode) -> Encode:
        prefix = prefix_of(schema_id)

        def encode(content: object) -> bytes:
            try:
                return prefix + exact(content)
            except Exception as error:  # noqa: BLE001 -- the application's validators have run
                return prefix + write_again(content, error, exact, tolerant)

        return encode

    async def _register_file(
        self, subject: str, file: Descriptor, registered: dict[str, Reference]
    ) -> tuple[RegisteredSchema, FileDescriptorProto]:
        """Return a Protobuf file's version and its positions, after registering its imports."""
        imports = [each for each in file.dependencies if not is_built_in_import(each.name)]
        for each in imports:
            if each.name not in registered:
                version, _ = await self._register_file(each.name, each, registered)
                registered[each.name] = Reference(each.name, each.name, version.version)
        references = tuple(registered[each.name] for each in imports)

        def schema_of(form: FileDescriptorProto) -> Schema:
            text = base64.b64encode(form.SerializeToString()).decode()
            return Schema(SchemaType.PROTOBUF, text, references)

        own = FileDescriptorProto.FromString(file.serialized_pb)
        as_text = declared_first(own)  # The subject may have the file's text.
        for form in [own] if as_text == own else [own, as_text]:
            with suppress(SchemaNotFoundError):
                return await self._registry.look_up(subject, schema_of(form)), form
        await self._registry.register(subject, schema_of(own))
        return await self._registry.look_up(subject, schema_of(own)), own

    async def _register_json(self, subject: str, kind: type) -> int:
        try:
            return await self._register(subject, json_schema(kind))
        except IncompatibleSchemaError:
            with suppress(SchemaNotFoundError):  # release 0.3.0 may have registered the class
                earlier = json_schema(kind, by_read_names=True)
                return (await self._registry.look_up(subject, earlier)).id
            raise

    async def _register(self, subject: str, schema: Schema) -> int:
        """Return the schema's id. One that is registered already needs no right to write."""
        try:
            return (await self._registry.look_up(subject, schema)).id
        except SchemaNotFoundError:
            return await self._registry.register(subject, schema)


def _class_of(content: object) -> type:
    """Return the class whose schema a value has: ``int`` for an integer of numpy."""
    plain = without_numpy(content) if is_of_numpy(content) else content
    return type(content if plain is None else plain)


def _writers(codec: Codec, kind: type, part: Part) -> tuple[Encode, Encode]:
    is_key = part == "key"
    return codec.writer(kind, is_key=is_key), codec.tolerant_writer(kind, is_key=is_key)


def _unchanged(content: object) -> object:
    return content
