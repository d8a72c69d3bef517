"""The state of the schema registry, which is part of the cluster image, and its errors.

A *schema* has an id, which records carry. A *subject* is a named history: each of its *versions*
points to a schema, and several subjects may point to the same one. Deleting a version *softly*
hides it, but its schema can still be looked up by id. A schema is removed with the *permanent*
deletion of its last version. Its id is then *retired*, and never given to another schema.

Nothing here parses a schema. Types and compatibility levels are the names of the enumerations in
:mod:`ottla.common.schemas.model`.
"""

import zlib
from bisect import bisect_left
from collections.abc import Container
from enum import IntEnum
from typing import Final, NamedTuple
from uuid import UUID

from msgspec import Struct

from ottla.model.errors import RefusedError
from ottla.model.shared_map import SharedMap

FIRST_SCHEMA_ID: Final = 1

NUMBER_MAX: Final = 2**31 - 1
"""The highest id or version: records and Java's clients have a signed 32-bit number."""

LATEST: Final = -1
"""The version number that stands for the highest version."""

DEFAULT_COMPATIBILITY: Final = "BACKWARD"

READWRITE: Final = "READWRITE"
READONLY: Final = "READONLY"
READONLY_OVERRIDE: Final = "READONLY_OVERRIDE"
"""A read-only mode that, as the registry's mode, also applies to subjects that have their own."""
IMPORT: Final = "IMPORT"
"""Schemas are registered with given ids and versions, and without a compatibility check."""
MODES: Final = (READWRITE, READONLY, READONLY_OVERRIDE, IMPORT)

GUID_BYTES: Final = 16


class Code(IntEnum):
    """The ``error_code`` of Confluent's REST API. Its first three digits are the HTTP status."""

    SUBJECT_NOT_FOUND = 40401
    VERSION_NOT_FOUND = 40402
    SCHEMA_NOT_FOUND = 40403
    SUBJECT_SOFT_DELETED = 40404
    SUBJECT_NOT_SOFT_DELETED = 40405
    VERSION_SOFT_DELETED = 40406
    VERSION_NOT_SOFT_DELETED = 40407
    COMPATIBILITY_NOT_SET = 40408
    MODE_NOT_SET = 40409
    INCOMPATIBLE = 409
    INVALID_SCHEMA = 42201
    INVALID_VERSION = 42202
    INVALID_COMPATIBILITY = 42203
    INVALID_MODE = 42204
    NOT_PERMITTED = 42205
    STILL_REFERENCED = 42206
    INVALID_SUBJECT = 42208
    LIBRARY_MISSING = 42290
    """Only Ottla has this code. It is not a 5xx status, because clients would retry that."""


class RegistryError(RefusedError):
    """The schema registry rejects a request.

    Clients match the first words of some messages, which therefore begin as Confluent's do.
    """

    name = "SCHEMA_REQUEST_REJECTED"

    def __init__(self, error_code: Code, message: str) -> None:
        super().__init__(message)
        self.error_code = error_code


class StoredReference(NamedTuple):
    """A schema that another one imports under ``name``."""

    name: str
    subject: str
    version: int


class SchemaContent(Struct, frozen=True, gc=False):
    """A schema as it is stored. Every broker has all of them in memory, so they are compressed."""

    schema_type: str
    compressed_text: bytes
    size_bytes: int
    """The uncompressed size of the text and the references."""
    fingerprint: bytes
    """A fingerprint that is equal for schemas that get the same id."""
    normal_fingerprint: bytes = b""
    """The fingerprint of the schema's normal form, if it is different."""
    references: tuple[StoredReference, ...] = ()
    imported_guid: bytes = b""

    @property
    def text(self) -> str:
        """The schema's text."""
        return zlib.decompress(self.compressed_text).decode()

    @property
    def guid(self) -> UUID:
        """The identifier that newer clients can send in a record's header instead of the id."""
        return UUID(bytes=self.guid_bytes)

    @property
    def guid_bytes(self) -> bytes:
        """The GUID as it is in a header."""
        return self.imported_guid or self.fingerprint[:GUID_BYTES]


class StoredVersion(NamedTuple):
    """One version of a subject."""

    number: int
    schema_id: int
    is_deleted: bool = False
    """Whether it is soft-deleted."""


class Subject(Struct, frozen=True, gc=False):
    """A history of schemas, and its settings. It is stored while it has either."""

    versions: tuple[StoredVersion, ...] = ()
    """The subject's versions, in ascending order."""
    compatibility: str = ""
    """The subject's compatibility level; if it is empty, that of the registry applies."""
    mode: str = ""
    """The subject's mode; if it is empty, that of the registry applies."""

    @property
    def is_live(self) -> bool:
        """Whether it has a version that is not soft-deleted."""
        return any(not version.is_deleted for version in reversed(self.versions))

    def listed(self, *, deleted: bool = False) -> list[StoredVersion]:
        """Return its versions; with ``deleted``, also the soft-deleted ones."""
        return [version for version in self.versions if deleted or not version.is_deleted]

    def find(self, number: int, *, deleted: bool = False) -> StoredVersion | None:
        """Return the version with this number, or the latest one."""
        if number == LATEST:
            return next((v for v in reversed(self.versions) if deleted or not v.is_deleted), None)
        index = bisect_left(self.versions, (number,))
        found = self.versions[index] if index < len(self.versions) else None
        if found is None or found.number != number or (found.is_deleted and not deleted):
            return None
        return found


NO_SUBJECT: Final = Subject()


class Registry(Struct, frozen=True, kw_only=True):
    """All schemas and subjects at one offset of the metadata log."""

    schemas: SharedMap[int, SchemaContent] = SharedMap()
    subjects: SharedMap[str, Subject] = SharedMap()
    compatibility: str = ""
    """The registry's compatibility level; if it is empty, ``DEFAULT_COMPATIBILITY`` applies."""
    mode: str = ""
    """The registry's mode; if it is empty, ``READWRITE`` applies."""
    next_id: int = FIRST_SCHEMA_ID
    """The next schema id, which is above every id that was ever used."""
    retired: SharedMap[int, bytes] = SharedMap()
    """The fingerprints of removed schemas. Only the same schema may be imported with such an id."""
    retired_below: int = 0
    """Unused ids below this count as retired, because their fingerprints were discarded."""

    # Derived from the above:
    ids: SharedMap[bytes, tuple[int, ...]] = SharedMap()
    """The ascending ids of each fingerprint. Only an import gives one schema several ids."""
    users: SharedMap[int, tuple[str, ...]] = SharedMap()
    """The sorted subjects of each schema, with one entry for each version that uses it."""
    guids: SharedMap[bytes, frozenset[int]] = SharedMap()
    """The ids by GUID."""
    importers: SharedMap[str, frozenset[int]] = SharedMap()
    """The schemas that reference a version of each subject."""
    size_bytes: int = 0
    version_count: int = 0

    def subject(self, name: str) -> Subject:
        """Return a subject; an empty one if it does not exist."""
        return self.subjects.get(name) or NO_SUBJECT

    def compatibility_of(self, subject: str | None) -> str:
        """Return the level in force for a subject, or the registry's."""
        own = "" if subject is None else self.subject(subject).compatibility
        return own or self.compatibility or DEFAULT_COMPATIBILITY

    def mode_of(self, subject: str | None) -> str:
        """Return the mode in force for a subject, or the registry's."""
        if subject is None or self.mode == READONLY_OVERRIDE:
            return self.mode or READWRITE
        return self.subject(subject).mode or self.mode or READWRITE

    def existing(self, name: str, *, deleted: bool = False) -> Subject:
        """Return a subject that has versions, or raise :exc:`RegistryError`."""
        subject = self.subject(name)
        if subject.is_live or (deleted and subject.versions):
            return subject
        hint = "; it is soft-deleted, and deleted=true shows it" if subject.versions else ""
        raise RegistryError(Code.SUBJECT_NOT_FOUND, f"Subject {name!r} not found{hint}")

    def version(self, name: str, number: int, *, deleted: bool = False) -> StoredVersion:
        """Return a version of a subject, or raise :exc:`RegistryError`."""
        subject = self.existing(name, deleted=deleted)
        if (found := subject.find(number, deleted=deleted)) is not None:
            return found
        latest = subject.listed(deleted=deleted)[-1].number
        raise RegistryError(
            Code.VERSION_NOT_FOUND,
            f"Version {number} not found; the latest version of subject {name!r} is {latest}",
        )

    def versions_of(self, *schema_ids: int) -> list[tuple[str, StoredVersion]]:
        """Return the versions, also soft-deleted ones, that have these schemas; by subject."""
        wanted = set(schema_ids)
        return [
            (name, version)
            for name in sorted({name for each in wanted for name in self.users.get(each) or ()})
            for version in self.subjects[name].versions
            if version.schema_id in wanted
        ]

    def referrers(self, name: str, numbers: Container[int]) -> list[tuple[str, StoredVersion]]:
        """Return the versions, also soft-deleted ones, that reference these of a subject."""
        ids = {
            schema_id
            for schema_id in self.importers.get(name, ())
            for reference in self.schemas[schema_id].references
            if reference.subject == name and reference.version in numbers
        }
        return self.versions_of(*ids)


EMPTY_REGISTRY: Final = Registry()
