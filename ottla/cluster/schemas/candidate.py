"""Examines a submitted schema against one state of the registry. The checker does the parsing."""

from __future__ import annotations

import hashlib
import zlib
from collections.abc import Sequence
from functools import cache
from typing import Final

from ottla.cluster.api.schemas import RegisteredSchema
from ottla.model.registry import Registry, SchemaContent, StoredReference, StoredVersion
from ottla.schemas.errors import InvalidSchemaError, SchemaLimitError
from ottla.schemas.model import (
    SCHEMA_REFERENCES_MAX,
    CompatibilityLevel,
    Incompatibility,
    Reference,
    ResolvedSchema,
    Schema,
    SchemaChecker,
    SchemaVersion,
    resolve,
)

_COMPRESSION_LEVEL: Final = 3
"""A few milliseconds for the largest schema."""


class Resolver:
    """Resolves references in one state, and decompresses each referenced schema once."""

    def __init__(self, registry: Registry) -> None:
        self._registry = registry
        self._look_up = cache(self._schema_of)

    def resolved(self, schema: Schema) -> ResolvedSchema:
        """Return a schema with its references, which may be soft-deleted."""
        return resolve(schema, self._look_up)

    def _schema_of(self, reference: Reference) -> Schema | None:
        found = self._registry.subject(reference.subject).find(reference.version, deleted=True)
        return None if found is None else registered_in(self._registry, found.schema_id).schema


class Candidate:
    """A schema that a client has submitted for a subject.

    With ``deleted``, soft-deleted versions count, also as references. Raises
    :exc:`InvalidSchemaError` if a reference is missing or a limit is exceeded.
    """

    def __init__(
        self,
        registry: Registry,
        subject: str,
        schema: Schema,
        checker: SchemaChecker,
        *,
        deleted: bool = False,
    ) -> None:
        if len(schema.references) > SCHEMA_REFERENCES_MAX:
            raise SchemaLimitError(
                f"the schema has {len(schema.references)} references; specify at most "
                f"{SCHEMA_REFERENCES_MAX}"
            )
        self._registry = registry
        self._versions = registry.subject(subject).listed(deleted=deleted)
        self._checker = checker
        self._resolver = Resolver(registry)
        referenced = [_referenced(registry, each, deleted=deleted) for each in schema.references]
        self.reference_ids: Final = tuple(version.schema_id for version in referenced)
        self._references = tuple(
            StoredReference(each.name, each.subject, version.number)
            for each, version in zip(schema.references, referenced, strict=True)
        )
        pinned = tuple(Reference(*each) for each in self._references)  # none is "latest" any more
        self._resolved = self._resolver.resolved(Schema(schema.type, schema.text, pinned))

    def verbatim(self) -> StoredVersion | None:
        """Return the version that has exactly this text; finding it needs no parsing."""
        schema = self._resolved.schema
        wanted = (self._size_bytes(schema.text), schema.type, self._references)
        for version in self._newest_first():
            stored = self._registry.schemas[version.schema_id]
            if (stored.size_bytes, stored.schema_type, stored.references) == wanted:
                return version if stored.text == schema.text else None
        return None

    async def content(self, *, normalize: bool, guid: bytes = b"") -> SchemaContent:
        """Check that the schema is valid, and return it as it would be stored."""
        identity = await self._checker.identify(self._resolved, normalize=normalize)
        is_normal = identity.normalized_fingerprint == identity.fingerprint
        return SchemaContent(
            schema_type=self._resolved.schema.type.value,
            compressed_text=zlib.compress(identity.text.encode(), _COMPRESSION_LEVEL),
            size_bytes=self._size_bytes(identity.text),
            fingerprint=self._fingerprint(identity.fingerprint),
            normal_fingerprint=(
                b"" if is_normal else self._fingerprint(identity.normalized_fingerprint)
            ),
            references=self._references,
            imported_guid=guid,
        )

    def equivalent(self, content: SchemaContent, *, normalize: bool) -> StoredVersion | None:
        """Return the version that has the same schema, or with ``normalize`` its normal form."""
        for version in self._newest_first():
            stored = self._registry.schemas[version.schema_id]
            if stored.fingerprint == content.fingerprint or (
                normalize and stored.normal_fingerprint == content.fingerprint
            ):
                return version
        return None

    async def compare(
        self, versions: Sequence[StoredVersion], level: CompatibilityLevel
    ) -> Sequence[Incompatibility]:
        """Return the conflicts with the newest of these versions that has any.

        Versions are decompressed one at a time, so a long history does not block the event loop.
        """
        for number, schema_id, _ in reversed(versions):
            earlier = self._resolver.resolved(registered_in(self._registry, schema_id).schema)
            compared = (SchemaVersion(number, earlier),)
            if found := await self._checker.compare(self._resolved, compared, level):
                return found
        return ()

    def _newest_first(self) -> list[StoredVersion]:
        """Return the subject's versions, with the soft-deleted ones last."""
        return sorted(self._versions, key=lambda version: (version.is_deleted, -version.number))

    def _size_bytes(self, text: str) -> int:
        names = "".join(each.name + each.subject for each in self._references)
        return len(text.encode()) + len(names.encode())

    def _fingerprint(self, own: str) -> bytes:
        """Include the referenced schemas, because a deleted version's number can be used again."""
        referenced = sorted(self._registry.schemas[each].fingerprint for each in self.reference_ids)
        return hashlib.sha256(b"".join([own.encode(), *referenced])).digest()


def _referenced(registry: Registry, reference: Reference, *, deleted: bool) -> StoredVersion:
    found = registry.subject(reference.subject).find(reference.version, deleted=deleted)
    if found is None:
        raise InvalidSchemaError(
            f"the reference {reference.name[:200]!r} names version {reference.version} of subject "
            f"{reference.subject[:200]!r}, which does not exist or is deleted; register it first"
        )
    return found


def registered_in(registry: Registry, schema_id: int) -> RegisteredSchema:
    """Return a schema that exists."""
    return RegisteredSchema(schema_id, registry.schemas[schema_id])
