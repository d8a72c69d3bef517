"""Examines a submitted schema against states of the registry. The checker does the parsing."""

import hashlib
import zlib
from collections.abc import Sequence
from functools import cache
from itertools import islice
from typing import Final

from ottla.cluster.api.schemas import RegisteredSchema
from ottla.common.schemas.bare_bytes import without_mark
from ottla.common.schemas.errors import InvalidSchemaError, SchemaLimitError
from ottla.common.schemas.model import (
    SCHEMA_REFERENCES_MAX,
    CompatibilityLevel,
    Incompatibility,
    Reference,
    ResolvedSchema,
    Schema,
    SchemaChecker,
    SchemaVersion,
    check_size,
    resolve,
)
from ottla.common.schemas.protobuf_source import outline_of
from ottla.model.registry import Registry, SchemaContent, StoredReference, StoredVersion
from ottla.model.replacing import replace

VERBATIM_COMPARISONS_MAX: Final = 4
"""Versions of the same size that are decompressed on the event loop, in search of the same text."""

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

    def stored(self, schema: Schema) -> ResolvedSchema:
        """Like :meth:`resolved`, for a schema that the registry has."""
        return replace(self.resolved(schema), is_stored=True)

    def _schema_of(self, reference: Reference) -> Schema | None:
        found = self._registry.subject(reference.subject).find(reference.version, deleted=True)
        return None if found is None else registered_in(self._registry, found.schema_id).schema


class Candidate:
    """A schema that a client has submitted for a subject. It is parsed at most once.

    Its methods raise :exc:`InvalidSchemaError`, also if a reference is missing.
    """

    def __init__(
        self,
        subject: str,
        schema: Schema,
        checker: SchemaChecker,
        *,
        normalize: bool = False,
        deleted: bool = False,
    ) -> None:
        """With ``deleted``, soft-deleted versions count, also as references."""
        if len(schema.references) > SCHEMA_REFERENCES_MAX:
            raise SchemaLimitError(
                f"the schema has {len(schema.references)} references; specify at most "
                f"{SCHEMA_REFERENCES_MAX}"
            )
        self.subject: Final = subject
        self._schema = schema
        self._checker = checker
        self._normalize = normalize
        self._deleted = deleted
        self._contents: dict[tuple[StoredVersion, ...], SchemaContent] = {}
        """By the versions that its references meant."""
        self._former_fingerprints: set[bytes] = set()

    def reference_ids(self, registry: Registry) -> tuple[int, ...]:
        """Return the schemas that its references mean."""
        return tuple(version.schema_id for version in self._referenced(registry))

    async def find(self, registry: Registry) -> StoredVersion | None:
        """Return the subject's latest version with this schema; a live one if there is any."""
        versions = registry.subject(self.subject).listed(deleted=self._deleted)
        versions.sort(key=lambda version: (version.is_deleted, -version.number))
        stored = [(version, registry.schemas[version.schema_id]) for version in versions]
        # Producers repeat exactly what they have registered, and need not wait for the checker.
        references = self._references(registry)
        check_size(self._schema)
        shape = (_size_bytes(self._schema.text, references), self._schema.type, references)
        alike = (
            (version, each)
            for version, each in stored
            if (each.size_bytes, each.schema_type, each.references) == shape
        )
        is_renumbered = self._normalize and "map_entry" in self._schema.text
        for version, each in islice(alike, 0 if is_renumbered else VERBATIM_COMPARISONS_MAX):
            if each.text == self._schema.text:
                return version
        wanted = (await self.content(registry)).fingerprint
        for version, each in stored:
            known = {each.fingerprint, each.normal_fingerprint if self._normalize else None}
            # Only version 0.3.0 stored ambiguous text, which keeps its id and its positions.
            if without_mark(wanted) in map(without_mark, filter(None, known)) or (
                self._former_fingerprints & known and outline_of(each.text).is_ambiguous
            ):
                return version
        return None

    async def content(self, registry: Registry) -> SchemaContent:
        """Check that the schema is valid, and return it as it would be stored."""
        referenced = self._referenced(registry)
        if (known := self._contents.get(referenced)) is not None:
            return known
        references = self._references(registry)
        resolved = Resolver(registry).resolved(self._pinned(registry))
        identity = await self._checker.identify(resolved, normalize=self._normalize)
        # The number of a deleted version can be used again, so its content is part of the identity.
        targets = b"".join(sorted(registry.schemas[v.schema_id].fingerprint for v in referenced))
        fingerprint, normal = (
            hashlib.sha256(each.encode() + targets).digest()
            for each in (identity.fingerprint, identity.normalized_fingerprint)
        )
        if former := identity.former_fingerprint:
            self._former_fingerprints.add(hashlib.sha256(former.encode() + targets).digest())
        self._contents[referenced] = content = SchemaContent(
            schema_type=self._schema.type.value,
            compressed_text=zlib.compress(identity.text.encode(), _COMPRESSION_LEVEL),
            size_bytes=_size_bytes(identity.text, references),
            fingerprint=fingerprint,
            normal_fingerprint=b"" if normal == fingerprint else normal,
            references=references,
        )
        return content

    async def compare(
        self, registry: Registry, versions: Sequence[StoredVersion], level: CompatibilityLevel
    ) -> Sequence[Incompatibility]:
        """Return the conflicts with the newest of these versions that has any.

        Versions are decompressed one at a time, so a long history does not block the event loop.
        """
        resolver = Resolver(registry)
        resolved = resolver.resolved(self._pinned(registry))
        for number, schema_id, _ in reversed(versions):
            earlier = resolver.stored(registered_in(registry, schema_id).schema)
            if found := await self._checker.compare(
                resolved, [SchemaVersion(number, earlier)], level
            ):
                return found
        return ()

    def _referenced(self, registry: Registry) -> tuple[StoredVersion, ...]:
        return tuple(
            _version_of(registry, each, deleted=self._deleted) for each in self._schema.references
        )

    def _references(self, registry: Registry) -> tuple[StoredReference, ...]:
        """Return its references, with a number in place of "latest"."""
        pairs = zip(self._schema.references, self._referenced(registry), strict=True)
        return tuple(StoredReference(each.name, each.subject, v.number) for each, v in pairs)

    def _pinned(self, registry: Registry) -> Schema:
        references = tuple(Reference(*each) for each in self._references(registry))
        return Schema(self._schema.type, self._schema.text, references)


def _size_bytes(text: str, references: Sequence[StoredReference]) -> int:
    return len("".join([text, *(each.name + each.subject for each in references)]).encode())


def _version_of(registry: Registry, reference: Reference, *, deleted: bool) -> StoredVersion:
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
