"""Decodes keys and values with the schemas of the metadata, for erasures that select by a field."""

import json
from contextlib import suppress
from functools import lru_cache
from typing import Final, Literal, Self
from uuid import UUID

from msgspec import Struct, field

from ottla.common.erasing.fields import plain_content
from ottla.common.record.builder import Headers
from ottla.common.schemas.cache import SchemaCache
from ottla.common.schemas.codec.base import Codec, SchemaMismatchError
from ottla.common.schemas.codec.formats import codec_for
from ottla.common.schemas.codec.framing import SchemaId, frame_of
from ottla.common.schemas.model import Reference, ResolvedSchema, Schema, resolve, schema_in
from ottla.model.registry import Registry, SchemaContent

KNOWN_IDS_MAX: Final = 64
"""The ids whose codecs one decoder finds without decompressing their schemas."""

_CODECS: Final[SchemaCache[ResolvedSchema, Codec]] = SchemaCache()


class StoredSchemas(Struct, frozen=True):
    """The schemas of a registry, in a form that a child process can be sent."""

    by_id: dict[int, SchemaContent] = field(default_factory=dict)
    ids_by_guid: dict[UUID, int] = field(default_factory=dict)
    referenced_ids: dict[str, dict[int, int]] = field(default_factory=dict)
    """By subject and version."""

    @classmethod
    def of(cls, registry: Registry) -> Self:
        """Return all schemas of a registry."""
        return cls(
            by_id=dict(registry.schemas.items()),
            ids_by_guid={UUID(bytes=guid): min(ids) for guid, ids in registry.guids.items()},
            referenced_ids={
                name: {each.number: each.schema_id for each in registry.subject(name).versions}
                for name in registry.importers
            },
        )

    def resolved(self, schema_id: SchemaId) -> ResolvedSchema | None:
        """Return a schema with its references; ``None`` if the registry does not have it."""
        number = self.ids_by_guid.get(schema_id) if isinstance(schema_id, UUID) else schema_id
        if (schema := self._schema(number)) is None:
            return None
        return ResolvedSchema(
            schema, resolve(schema, self._referenced).dependencies, is_stored=True
        )

    def _referenced(self, reference: Reference) -> Schema | None:
        return self._schema(self.referenced_ids.get(reference.subject, {}).get(reference.version))

    def _schema(self, number: int | None) -> Schema | None:
        content = None if number is None else self.by_id.get(number)
        return None if content is None else schema_in(content)


class ContentDecoder:
    """A :data:`~ottla.common.erasing.origins.Decode`. The first use of a schema parses it."""

    def __init__(self, schemas: StoredSchemas | Registry) -> None:
        """A registry is read only if a record names a schema."""
        self._schemas = schemas
        self._codec_of = lru_cache(KNOWN_IDS_MAX)(self._new_codec)

    def __call__(
        self, content: bytes | None, headers: Headers, part: Literal["key", "value"]
    ) -> object:
        """Raises :exc:`OttlaError` if the record's schema is known, but cannot be parsed here."""
        frame = frame_of(content, headers, part)
        if frame is not None and (codec := self._codec_of(frame.schema_id)) is not None:
            with suppress(SchemaMismatchError):
                return json.loads(codec.to_json(frame.body))
        return plain_content(content)

    def _new_codec(self, schema_id: SchemaId) -> Codec | None:
        if isinstance(self._schemas, Registry):
            self._schemas = StoredSchemas.of(self._schemas)
        if (schema := self._schemas.resolved(schema_id)) is None:
            return None
        if (codec := _CODECS.get(schema)) is None:
            _CODECS.put_for(schema, schema, codec := codec_for(schema))
        return codec
