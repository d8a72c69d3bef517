"""The schema registry, as the REST API and the console use it.

Every method acts for :data:`~ottla.cluster.api.access.CALLER`, and lists contain only what that
caller may read. A read sees every change that any broker has acknowledged. Without a controller, it
returns what this broker has; but instead of "not found" it then raises a retriable error.

Methods raise :exc:`~ottla.model.registry.RegistryError`, the errors of
:mod:`ottla.common.schemas.errors`, authorization errors, and retriable errors. In place of a
subject, ``None`` means the registry.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple, Protocol
from uuid import UUID

from ottla.common.schemas.model import (
    CompatibilityLevel,
    Incompatibility,
    ResolvedSchema,
    Schema,
    schema_in,
)
from ottla.model.registry import LATEST, SchemaContent


class RegisteredSchema(NamedTuple):
    """A schema with its id."""

    schema_id: int
    content: SchemaContent

    @property
    def schema(self) -> Schema:
        """Its type, text and references. The text is decompressed for each call."""
        return schema_in(self.content)


class SubjectVersion(NamedTuple):
    """One version of a subject."""

    subject: str
    version: int
    registered: RegisteredSchema
    is_deleted: bool = False
    """Whether it is soft-deleted."""


class Setting(NamedTuple):
    """A compatibility level or a mode."""

    value: str
    """The value in force."""
    is_own: bool
    """Whether it is set here, and not inherited or the default."""


class SchemaService(Protocol):
    """With ``deleted``, a method includes what is soft-deleted."""

    async def subjects(self, *, prefix: str = "", deleted: bool = False) -> dict[str, bool]:
        """Return the subjects in sorted order, each with whether it is soft-deleted."""

    async def all_versions(
        self, *, prefix: str = "", deleted: bool = False, latest_only: bool = False
    ) -> Iterator[SubjectVersion]:
        """Return the versions of all subjects at one moment, sorted by subject and version.

        With ``deleted`` the list can serve as a backup, so it is never from an older state.
        """

    async def versions(self, subject: str, *, deleted: bool = False) -> Sequence[SubjectVersion]:
        """Return a subject's versions, oldest first."""

    async def version(
        self, subject: str, version: int = LATEST, *, deleted: bool = False
    ) -> SubjectVersion:
        """Return one version of a subject."""

    async def schema(self, key: int | UUID) -> RegisteredSchema:
        """Return a schema by id or GUID, even if all its versions are soft-deleted."""

    async def readable_schemas(
        self, keys: Collection[int | UUID]
    ) -> Mapping[int | UUID, RegisteredSchema]:
        """Return those of these schemas that exist, and that the caller may read."""

    async def ids_of(self, guid: UUID) -> Sequence[int]:
        """Return the ids of the schemas with this GUID; imports may give it to several."""

    async def uses(self, schema_id: int, *, deleted: bool = False) -> Sequence[SubjectVersion]:
        """Return the versions that have a schema."""

    async def referenced_by(
        self, subject: str, version: int, *, deleted: bool = False
    ) -> Sequence[int]:
        """Return the ids of the schemas that reference a version."""

    def resolved(self, registered: RegisteredSchema) -> ResolvedSchema:
        """Return a schema with those that it references, for decoding records."""

    async def serialized(self, registered: RegisteredSchema) -> str:
        """Return Protobuf as a descriptor in base64, and Avro with the types of its references."""

    async def look_up(
        self, subject: str, schema: Schema, *, normalize: bool = False, deleted: bool = False
    ) -> SubjectVersion:
        """Return the version of a subject that has this schema."""

    async def check(
        self, subject: str, schema: Schema, version: int | None = None, *, normalize: bool = False
    ) -> Sequence[Incompatibility]:
        """Compare a schema with one version; by default, with those that registering would."""

    async def register(
        self,
        subject: str,
        schema: Schema,
        *,
        normalize: bool = False,
        schema_id: int | None = None,
        version: int | None = None,
        guid: UUID | None = None,
        force: bool = False,
    ) -> SubjectVersion:
        """Add a version, or return the one that has this schema. ``schema_id`` is for imports.

        ``force`` skips the compatibility check, and needs the right to change the subject's level.
        """

    async def delete(
        self, subject: str, version: int | None = None, *, permanent: bool = False
    ) -> Sequence[int]:
        """Delete one version, or all; return their numbers."""

    async def compatibility(self, subject: str | None) -> Setting:
        """Return the compatibility level."""

    async def set_compatibility(
        self, subject: str | None, level: CompatibilityLevel | None
    ) -> None:
        """Set the compatibility level; ``None`` removes it."""

    async def mode(self, subject: str | None) -> Setting:
        """Return the mode."""

    async def set_mode(self, subject: str | None, mode: str | None, *, force: bool = False) -> None:
        """Set one of ``MODES``; ``None`` removes it. ``force`` allows IMPORT beside schemas."""

    async def own_settings(self) -> dict[str | None, tuple[str, str]]:
        """Return the level and mode of the registry, and of subjects that set one; or ``""``."""

    def cluster_id(self) -> str:
        """Return the id of the cluster that stores the schemas."""

    async def next_id(self) -> int:
        """Return the id that the next new schema gets."""

    async def reserve_ids(self, next_id: int) -> None:
        """Give out no id below ``next_id``. Such ids can still be imported."""
