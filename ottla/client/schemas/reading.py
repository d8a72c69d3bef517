"""Reads keys and values that name a schema as the application's ``key_type`` and ``value_type``.

The writer's schema and the type give one conversion, which is built once for the pair. If they
differ, the subject's other versions are loaded first, because only they have the aliases and field
numbers of renamed fields. A Protobuf class is its own schema, so it needs the registry only for a
record that selects another message of the file.

Reading never waits. It raises :exc:`SchemaPendingError`; the caller awaits
:meth:`SchemaLookups.load` and reads the record again. Only a definite response from the registry
makes a record undecodable: an outage, a denied request or a missing library fails ``load`` instead.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final

from ottla.client.clock import monotonic_ms
from ottla.client.schemas.errors import NoSchemaRegistryError, SchemaNotFoundError
from ottla.client.serialization import protobuf_class
from ottla.client.settings import (
    ConsumerSettings,
    Deserializer,
    SchemaSettings,
    connection_options,
)
from ottla.common.record.builder import Headers
from ottla.common.runtime.cache import Cache
from ottla.common.runtime.futures import may_go_unretrieved, shield
from ottla.common.schemas.codec.base import Codec, Read, SchemaMismatchError, VersionsNeededError
from ottla.common.schemas.codec.framing import (
    Part,
    SchemaId,
    frame_of,
    looks_like_json,
    split_message_path,
)
from ottla.common.schemas.errors import InvalidSchemaError
from ottla.common.schemas.model import SchemaType
from ottla.model.errors import OttlaError

if TYPE_CHECKING:
    from ottla.client.schemas.registry import SchemaRegistry

UNKNOWN_IDS_MAX: Final = 10_000
UNKNOWN_ID_MS: Final = 10_000
"""How many unknown ids are remembered, and for how long: an import may still add them."""

READERS_MAX: Final = 1_000
"""The pairs of a topic and a schema for which a conversion, and the other versions, are kept."""

VERSION_IDS_MAX: Final = 10_000
"""The versions of subjects whose ids are kept."""

TEXT_ID_MAX: Final = 2**24 - 1
"""Valid text may begin with a zero byte. With ``str``, only two of them start a look-up."""


class SchemaPendingError(OttlaError):
    """A record's schema must be loaded first. Applications never see this error."""

    def __init__(self, schema_id: SchemaId) -> None:
        super().__init__(f"schema {schema_id} is not loaded yet")
        self.schema_id = schema_id


def registry_of(settings: SchemaSettings) -> SchemaRegistry:
    """Return the registry that a client uses. This sends nothing."""
    from ottla.client.schemas.registry import SchemaRegistry  # noqa: PLC0415 -- rarely needed

    given = settings.schema_registry
    if given is None:
        return SchemaRegistry.of_cluster(settings.bootstrap_servers, **connection_options(settings))
    if isinstance(given, SchemaRegistry):
        return given
    return SchemaRegistry(
        str(given),
        request_timeout_ms=settings.request_timeout_ms,
        connect_timeout_ms=settings.connect_timeout_ms,
    )


@dataclass(slots=True)
class _Unknown:
    reason: str
    first_use_ms: float | None = None
    """It expires only after it was used, however rarely the application asks for records."""


class SchemaLookups:
    """The codecs of one client. :meth:`codec` is thread-safe."""

    def __init__(self, settings: SchemaSettings) -> None:
        self._settings = settings
        self._registry: SchemaRegistry | None = None
        self._unknown: Cache[SchemaId, _Unknown] = Cache(UNKNOWN_IDS_MAX)
        self._loading: dict[SchemaId, asyncio.Task[None]] = {}
        self._versions: Cache[tuple[SchemaId, str], list[Codec]] = Cache(READERS_MAX)
        self._ids: Cache[tuple[str, int], int] = Cache(VERSION_IDS_MAX)
        self._wanted: set[tuple[SchemaId, str]] = set()

    def codec(self, schema_id: SchemaId) -> Codec:
        """Return a codec; raises :exc:`SchemaPendingError` or :exc:`SchemaMismatchError`."""
        if self._registry is not None and (codec := self._registry.cached_codec(schema_id)):
            return codec
        if (unknown := self._unknown.get(schema_id)) is not None:
            unknown.first_use_ms = unknown.first_use_ms or monotonic_ms()
            if monotonic_ms() < unknown.first_use_ms + UNKNOWN_ID_MS:
                raise SchemaMismatchError(f"the data names schema {schema_id}: {unknown.reason}")
        raise SchemaPendingError(schema_id)

    def versions(self, schema_id: SchemaId, subject: str) -> list[Codec]:
        """Return a schema's other versions, newest first; raises :exc:`SchemaPendingError`."""
        if (versions := self._versions.get((schema_id, subject))) is None:
            self._wanted.add((schema_id, subject))
            raise SchemaPendingError(schema_id)
        return versions

    async def load(self, schema_id: SchemaId) -> None:
        """Look a schema up, once for all callers. If they are cancelled, the look-up continues."""
        if schema_id not in self._loading:
            task = self._loading[schema_id] = may_go_unretrieved(
                asyncio.create_task(self._load(schema_id), name=f"ottla-schema-{schema_id}")
            )
            task.add_done_callback(lambda _: self._loading.pop(schema_id))
        await shield(self._loading[schema_id])

    async def stop(self) -> None:
        """Cancel the look-ups."""
        if tasks := list(self._loading.values()):
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)

    async def _load(self, schema_id: SchemaId) -> None:
        self._registry = self._registry or registry_of(self._settings)
        try:
            await self._registry.codec(schema_id)
        except (SchemaNotFoundError, NoSchemaRegistryError, InvalidSchemaError) as error:
            self._unknown.put(schema_id, _Unknown(str(error)))
        for wanted in [each for each in self._wanted.copy() if each[0] == schema_id]:
            from ottla.client.schemas.versions import other_versions  # noqa: PLC0415 -- as above

            self._versions.put(wanted, await other_versions(self._registry, *wanted, self._ids))
            self._wanted.discard(wanted)


class TypedReader:
    """Reads keys or values as ``kind``. ``plain`` reads those that name no schema."""

    def __init__(
        self, kind: object, part: Part, plain: Deserializer, lookups: SchemaLookups
    ) -> None:
        self._kind = kind
        self._part: Part = part
        self._plain = plain
        self._lookups = lookups
        self._message = protobuf_class(kind)
        self._is_text = plain is bytes.decode
        self._readers: Cache[tuple[SchemaId, str], Read] = Cache(READERS_MAX)
        self._latest: tuple[bytes | None, str, Read] = None, "", plain
        """The prefix, topic and conversion of the previous record, which the next mostly shares."""

    def __call__(self, content: bytes, headers: Headers, topic: str = "") -> Any:  # noqa: ANN401
        """Raise :exc:`SchemaPendingError`, or whatever makes the record undecodable."""
        prefix, known_topic, known = self._latest
        if not headers and content[:5] == prefix and topic == known_topic:
            try:
                return known(content[5:])
            except VersionsNeededError:
                pass
        return self._read(content, headers, topic)

    def _read(self, content: bytes, headers: Headers, topic: str) -> object:
        frame = frame_of(content, headers, self._part)
        if frame is None:
            return self._plain(content)
        schema_id, body = frame
        if self._message is not None:
            return self._parse_message(schema_id, body)
        if headers and looks_like_json(content):
            with suppress(ValueError):
                return self._plain(content)
        if self._is_text:
            return self._text(content, schema_id, body)
        try:
            read = self._readers.get((schema_id, topic)) or self._reader(schema_id, topic, None)
            if not headers:
                self._latest = content[:5], topic, read
            return read(body)
        except VersionsNeededError:
            versions = self._lookups.versions(schema_id, f"{topic}-{self._part}")
            return self._reader(schema_id, topic, versions)(body)

    def _reader(self, schema_id: SchemaId, topic: str, versions: list[Codec] | None) -> Read:
        read = self._lookups.codec(schema_id).reader(self._kind, versions)
        self._readers.put((schema_id, topic), read)
        return read

    def _parse_message(self, schema_id: SchemaId, body: bytes) -> object:
        path, data = split_message_path(body)
        if path != self._own_path:
            try:
                codec: Any = self._lookups.codec(schema_id)
            except SchemaMismatchError:  # the class needs no schema
                return self._plain(data)
            if codec.type is not SchemaType.PROTOBUF:
                raise SchemaMismatchError(f"schema {schema_id} is {codec.type}, not Protobuf")
            codec.check_message(body, self._message.DESCRIPTOR)
        return self._plain(data)

    @cached_property
    def _own_path(self) -> tuple[int, ...] | None:
        from ottla.common.schemas.codec.protobuf import path_of  # noqa: PLC0415 -- rarely needed

        return path_of(self._message.DESCRIPTOR)

    def _text(self, content: bytes, schema_id: SchemaId, body: bytes) -> str:
        """Return a decoded string, other decoded values as JSON, or else the bytes as text."""
        if not isinstance(schema_id, int) or schema_id <= TEXT_ID_MAX:
            with suppress(SchemaMismatchError):
                codec = self._lookups.codec(schema_id)
                value = codec.decode(body)
                return value if isinstance(value, str) else codec.to_json(body).decode()
        return content.decode()


class TypedRecords:
    """Reads the key and the value of a consumer's records."""

    def __init__(self, settings: ConsumerSettings) -> None:
        self.lookups = SchemaLookups(settings)
        self._key = self._reader(settings.key_type, "key", settings.key_deserializer)
        self._value = self._reader(settings.value_type, "value", settings.value_deserializer)

    def read(
        self, key: bytes | None, value: bytes | None, headers: Headers, topic: str = ""
    ) -> tuple[Any, Any]:
        """Return the key and the value; raises as :class:`TypedReader`."""
        return (
            None if key is None else self._key(key, headers, topic),
            None if value is None else self._value(value, headers, topic),
        )

    def _reader(
        self, kind: object, part: Part, plain: Deserializer | None
    ) -> Callable[[bytes, Headers, str], Any]:
        if plain is None:
            return lambda content, *_: content
        if kind is None:
            return lambda content, *_: plain(content)
        return TypedReader(kind, part, plain, self.lookups)
