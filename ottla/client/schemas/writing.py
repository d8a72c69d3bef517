"""Encodes a producer's keys and values, as their topic's contract and its settings specify.

Without ``key_schema`` and ``value_schema``, the topic's own schemas apply, if it has any. With
them, the first value of a class in a topic registers the class's schema under ``TOPIC-value`` or
``TOPIC-key``; a dictionary has no schema of its own, so it gets the subject's latest version. After
that, encoding needs no request. A latest version is fetched again when a value does not match it.

Keys always keep the schema that the topic's keys have, because its id is part of their bytes.
"""

import asyncio
import base64
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from google.protobuf.descriptor_pb2 import FileDescriptorProto

from ottla.client.contracts import ContractCalls
from ottla.client.schemas.deriving import avro_schema, json_schema
from ottla.client.schemas.errors import (
    IncompatibleSchemaError,
    SchemaNotFoundError,
    SchemaRegistryUnavailableError,
)
from ottla.client.schemas.reading import registry_of
from ottla.client.schemas.topic_schemas import TopicSchemas, kept_schema
from ottla.client.serialization import RAW_TYPES, protobuf_class
from ottla.client.settings import ProducerSettings
from ottla.common.runtime.cache import Cache
from ottla.common.schemas.codec.base import Codec, SchemaMismatchError
from ottla.common.schemas.codec.conversion import json_writer
from ottla.common.schemas.codec.formats import codec_for
from ottla.common.schemas.codec.framing import (
    Part,
    encode_message_path,
    key_form,
    looks_like_json,
    prefix_of,
)
from ottla.common.schemas.codec.json_values import write_json
from ottla.common.schemas.codec.numpy_values import is_of_numpy, without_numpy
from ottla.common.schemas.codec.protobuf_types import Descriptor
from ottla.common.schemas.codec.reviewing import write_tolerant_json
from ottla.common.schemas.codec.second_attempt import write_again
from ottla.common.schemas.model import Reference, Schema, SchemaType
from ottla.common.schemas.parsing import is_built_in_import
from ottla.common.schemas.protobuf_positions import declared_first, path_in
from ottla.common.schemas.writer_schema import WriterSchema
from ottla.model.contract import NO_SCHEMA, Contract
from ottla.model.errors import InvalidConfigError

if TYPE_CHECKING:
    from ottla.client.schemas.registry import RegisteredSchema

type Encode = Callable[[Any], bytes]

ENCODERS_MAX: Final = 10_000
"""Combinations of topic and class that are remembered."""

FETCHED_MAX: Final = 1_000
"""Topics' own schemas that are kept for further classes."""

_PARTS: Final[tuple[Part, ...]] = ("key", "value")
_OPEN: Final = Contract()
_WITHOUT_SCHEMA: Final = (Mapping, list, tuple, set, frozenset)


class _Fetched(NamedTuple):
    """A topic's own schema for keys or values."""

    schema: WriterSchema
    codec: Codec


class SchemaWriter:
    """See above. Only the coroutines need the event loop; the other methods are thread-safe."""

    def __init__(self, settings: ProducerSettings, calls: ContractCalls | None = None) -> None:
        """Without ``calls``, only the parts for which the settings name a format are encoded."""
        self._settings = settings
        self._formats = {"key": settings.key_schema, "value": settings.value_schema}
        self._registry = registry = registry_of(settings)
        self._is_external = is_external = settings.schema_registry is not None
        self._schemas: TopicSchemas | None = None
        if calls is not None:
            self._schemas = TopicSchemas(calls, lambda: registry, is_external=is_external)
        self._is_implied = {
            "key": bool(calls) and not (settings.key_schema or settings.key_serializer),
            "value": bool(calls) and not (settings.value_schema or settings.value_serializer),
        }
        self._fetched: Cache[tuple[str, Part], tuple[_Fetched | None]] = Cache(FETCHED_MAX)
        self._encoders: Cache[tuple[str, Part, type, int], Encode] = Cache(ENCODERS_MAX)
        self._lock = asyncio.Lock()

    def encode_now(
        self, topic: str, key: object, value: object, contract: Contract = _OPEN
    ) -> tuple[Any, Any] | None:
        """Return key and value, or ``None`` if that needs a request.

        Raises :exc:`SchemaMismatchError`.
        """
        encode_key = _unchanged if key is None else self._encoder(topic, "key", key, contract)
        encode_value = self._encoder(topic, "value", value, contract)
        if encode_key is None or encode_value is None:
            return None
        return encode_key(key), encode_value(value)

    def try_encode(
        self, topic: str, key: object, value: object, contract: Contract = _OPEN
    ) -> tuple[Any, Any] | None:
        """Like :meth:`encode_now`, but leaves a mismatch to :meth:`encode`."""
        try:
            return self.encode_now(topic, key, value, contract)
        except SchemaMismatchError:
            return None

    async def encode(
        self, topic: str, key: object, value: object, contract: Contract = _OPEN
    ) -> tuple[Any, Any]:
        """Return key and value, after registering or fetching their schemas if necessary."""
        if (encoded := self.try_encode(topic, key, value, contract)) is not None:
            return encoded
        async with self._turn(topic):
            return (
                await self._encode(topic, "key", key, contract),
                await self._encode(topic, "value", value, contract),
            )

    async def prepare(self, topic: str, contract: Contract) -> None:
        """Fetch the topic's own schemas, so that :meth:`encode_now` can use them."""
        async with self._turn(topic):
            for part in _PARTS:
                if self._may_be_implied(part, contract) and not self._has(topic, part, contract):
                    await self._fetch(topic, part)

    @asynccontextmanager
    async def _turn(self, topic: str) -> AsyncIterator[None]:
        timeout_ms = max(self._settings.max_block_ms, self._settings.request_timeout_ms)
        try:
            async with asyncio.timeout(timeout_ms / 1000), self._lock:
                yield
        except TimeoutError:
            raise SchemaRegistryUnavailableError(
                f"the schemas of topic {topic!r} were not available within {timeout_ms} ms; check "
                "that the schema registry is reachable"
            ) from None

    def _encoder(
        self, topic: str, part: Part, content: object, contract: Contract
    ) -> Callable[[Any], Any] | None:
        is_chosen = self._formats[part] is not None
        if isinstance(content, RAW_TYPES) or not (
            is_chosen or self._may_be_implied(part, contract)
        ):
            return _unchanged
        place = topic, part, type(content), self._key_id(contract) if part == "key" else NO_SCHEMA
        encode = self._encoders.get(place)
        if encode is None and not is_chosen and (found := self._has(topic, part, contract)):
            if found[0] is None:
                return _unchanged
            self._encoders.put(place, encode := _by_topic(found[0], part, _class_of(content)))
        return encode

    def _may_be_implied(self, part: Part, contract: Contract) -> bool:
        if self._is_external:
            return self._is_implied[part] and (part == "value" or contract.key_form != NO_SCHEMA)
        return self._is_implied[part] and contract.schema_id_of(part) != NO_SCHEMA

    def _key_id(self, contract: Contract) -> int:
        """Return the schema id that keys must have, or 0 if this writer chooses it."""
        if self._is_external:
            return contract.key_form or NO_SCHEMA
        return contract.key_schema_id if contract.key_form or self._is_implied["key"] else NO_SCHEMA

    def _has(self, topic: str, part: Part, contract: Contract) -> tuple[_Fetched | None] | None:
        """Return the result of :meth:`_fetch`, if it still applies."""
        found = self._fetched.get((topic, part))
        if found is None or found[0] is None:
            return found if self._is_external else None
        is_current = part == "value" or self._key_id(contract) in (NO_SCHEMA, found[0].schema.id)
        return found if is_current else None

    async def _fetch(self, topic: str, part: Part) -> _Fetched | None:
        assert self._schemas is not None
        find = self._schemas.implied if self._is_implied[part] else self._schemas.required
        fetched = None
        if (schema := await find(topic, part)) is not None:
            fetched = _Fetched(schema, await asyncio.to_thread(codec_for, schema.resolved))
        self._fetched.put((topic, part), (fetched,))
        return fetched

    async def _encode(self, topic: str, part: Part, content: object, contract: Contract) -> object:
        kind, subject = _class_of(content), f"{topic}-{part}"
        key_id = self._key_id(contract) if part == "key" else NO_SCHEMA
        is_own = self._formats[part] not in (None, "latest") and not issubclass(
            kind, _WITHOUT_SCHEMA
        )
        if (known := self._encoder(topic, part, content, contract)) is not None:
            try:
                return known(content)
            except SchemaMismatchError:
                if is_own:
                    raise
        encode = await self._own(subject, part, kind) if is_own else None
        if encode is not None and key_id and key_form(encode(content)) != key_id:
            encode = None
        if encode is None and key_id and self._schemas is None:
            kept = await kept_schema(self._registry, subject, key_id)
            encode = _by_topic(_Fetched(kept, await self._registry.codec(key_id)), part, kind)
        if encode is None and (key_id or self._is_implied[part]):
            if (fetched := await self._fetch(topic, part)) is None:
                return content
            encode = _by_topic(fetched, part, kind)
        encode = encode or await self._latest(subject, part, kind)
        self._encoders.put((topic, part, type(content), key_id), encode)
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
        return _framed(latest.id, *_writers(codec, kind, part))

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
            return _framed(schema_id, exact, tolerant)
        schema_id = await self._register(subject, avro_schema(kind))
        return _framed(schema_id, *_writers(await self._registry.codec(schema_id), kind, part))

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


def _framed(schema_id: int, exact: Encode, tolerant: Encode) -> Encode:
    prefix = prefix_of(schema_id)

    def encode(content: object) -> bytes:
        try:
            return prefix + exact(content)
        except Exception as error:  # noqa: BLE001 -- the application's validators have run
            return prefix + write_again(content, error, exact, tolerant)

    return encode


def _by_topic(fetched: _Fetched, part: Part, kind: type) -> Encode:
    """Return the encoder for a topic's own schema. Text that does not match it may be JSON."""
    schema, codec = fetched
    framed = _framed(schema.id, *_writers(codec, kind, part))

    def encode(content: object) -> bytes:
        try:
            return framed(content)
        except SchemaMismatchError as error:
            reason = error
        if isinstance(content, str):
            try:
                return prefix_of(schema.id) + json_writer(codec, is_key=part == "key")(
                    content.encode()
                )
            except SchemaMismatchError as error:
                reason = error if looks_like_json(content.encode()) else reason
        raise SchemaMismatchError(
            f"the {part} does not match {schema.title}: {reason}; correct it, or pass bytes to "
            "send it unchanged"
        ) from None

    return encode


def _class_of(content: object) -> type:
    """Return the class whose schema a value has: ``int`` for an integer of numpy."""
    plain = without_numpy(content) if is_of_numpy(content) else content
    return type(content if plain is None else plain)


def _writers(codec: Codec, kind: type, part: Part) -> tuple[Encode, Encode]:
    is_key = part == "key"
    return codec.writer(kind, is_key=is_key), codec.tolerant_writer(kind, is_key=is_key)


def _unchanged(content: object) -> object:
    return content
