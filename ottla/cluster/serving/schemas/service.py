"""The schema registry of one broker; see :class:`~ottla.cluster.api.schemas.SchemaService`.

Reads come from this broker's image. An id never changes its meaning, so a known one is served at
once. Every other read first catches up with the controller.

A new schema is parsed and compared here, and the controller only confirms that the subject has not
changed meanwhile (:mod:`ottla.controller.schemas`). If it has, the comparison is repeated.
"""

import asyncio
from collections.abc import (
    AsyncIterator,
    Awaitable,
    Callable,
    Collection,
    Iterator,
    Mapping,
    Sequence,
)
from contextlib import asynccontextmanager
from functools import partial
from typing import Final
from uuid import UUID
from weakref import WeakValueDictionary

from ottla.cluster.api.access import CALLER
from ottla.cluster.api.schemas import RegisteredSchema, Setting, SubjectVersion
from ottla.cluster.quorum.controller.catch_up import MetadataCatchUp
from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.cluster.serving.schemas.candidate import Candidate, Resolver, registered_in
from ottla.cluster.serving.schemas.rights import SubjectRights, topic_of
from ottla.common.runtime.logging import Event, emit
from ottla.common.runtime.scheduler import paced
from ottla.common.schemas import bare_bytes
from ottla.common.schemas.model import (
    CompatibilityLevel,
    Incompatibility,
    ResolvedSchema,
    Schema,
    SchemaChecker,
    SchemaType,
)
from ottla.controller.requests import (
    ConfigureRegistry,
    DeleteSchemaVersions,
    RegisterSchema,
    RegistryRequest,
    RegistryResult,
    ReserveSchemaIds,
)
from ottla.controller.schemas import check_mode, check_subject_name
from ottla.model.acls import Operation
from ottla.model.errors import RefusedError, RequestTimedOutError
from ottla.model.metadata_levels import BARE_BYTES
from ottla.model.registry import (
    IMPORT,
    LATEST,
    MODES,
    NUMBER_MAX,
    Code,
    Registry,
    RegistryError,
    SchemaContent,
    StoredVersion,
)
from ottla.model.replacing import replace

CHANGE_TIMEOUT_MS: Final = 10_000
"""How long the controller has for a change: several elections."""

CHECK_TIMEOUT_MS: Final = 25_000
"""All checks and retries of one request. Confluent's clients wait 30 s or longer."""


REASONS_MAX: Final = 10
"""Incompatibilities that a rejection names."""

CHANGED: Final = Event("schemas.changed")


class BrokerSchemaService:
    """Used on one event loop."""

    def __init__(
        self,
        controller: ControllerClient,
        catch_up: MetadataCatchUp,
        checker: SchemaChecker,
        rights: SubjectRights,
    ) -> None:
        self._controller = controller
        self._checker = checker
        self._rights = rights
        self._catch_up = catch_up
        self._turns: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        """New versions of a subject take turns, or each would invalidate the others' checks."""

    # --- Reading ---

    async def subjects(self, *, prefix: str = "", deleted: bool = False) -> dict[str, bool]:
        await self._catch_up.attempt()
        registry, found = self._registry, {}
        async for name in paced(await self._readable(registry, prefix)):
            subject = registry.subjects[name]
            if subject.is_live or (deleted and subject.versions):
                found[name] = not subject.is_live
        return found

    async def all_versions(
        self, *, prefix: str = "", deleted: bool = False, latest_only: bool = False
    ) -> Iterator[SubjectVersion]:
        await (self._catch_up.wait() if deleted else self._catch_up.attempt())
        registry = self._registry
        return (
            _described(registry, name, version)
            for name in await self._readable(registry, prefix)
            for version in registry.subjects[name].listed(deleted=deleted)[-latest_only:]
        )

    async def versions(self, subject: str, *, deleted: bool = False) -> Sequence[SubjectVersion]:
        self._rights.check_read(subject)
        registry = await self._having(lambda state: state.existing(subject, deleted=deleted))
        listed = registry.subject(subject).listed(deleted=deleted)
        return [_described(registry, subject, version) async for version in paced(listed)]

    async def version(
        self, subject: str, version: int = LATEST, *, deleted: bool = False
    ) -> SubjectVersion:
        self._rights.check_read(subject)
        registry = await self._having(
            lambda state: state.version(subject, version, deleted=deleted)
        )
        return _described(registry, subject, registry.version(subject, version, deleted=deleted))

    async def schema(self, key: int | UUID) -> RegisteredSchema:
        if (found := self._find_readable(key)) is None:
            self._rights.check_read(None)
            await self._catch_up.wait()
            found = self._find_readable(key)
        if found is not None:
            return found
        if ids := _ids_for(self._registry, [key]):
            self._rights.check_read(self._registry.users[ids[0][1]][0])
        raise RegistryError(Code.SCHEMA_NOT_FOUND, f"Schema {key} not found")

    async def readable_schemas(
        self, keys: Collection[int | UUID]
    ) -> Mapping[int | UUID, RegisteredSchema]:
        if len(found := self._find_all_readable(keys)) < len(keys):
            await self._catch_up.wait()
            found = self._find_all_readable(keys)
        return found

    async def ids_of(self, guid: UUID) -> Sequence[int]:
        await self.schema(guid)
        return [each for _, each in _ids_for(self._registry, [guid]) if self._find_readable(each)]

    async def uses(self, schema_id: int, *, deleted: bool = False) -> Sequence[SubjectVersion]:
        await self.schema(schema_id)
        await self._catch_up.attempt()
        registry, may_read = self._registry, self._rights.readable()
        return [
            _described(registry, name, version)
            async for name in paced(dict.fromkeys(registry.users.get(schema_id) or ()))
            if may_read(name)
            for version in registry.subjects[name].listed(deleted=deleted)
            if version.schema_id == schema_id
        ]

    async def referenced_by(
        self, subject: str, version: int, *, deleted: bool = False
    ) -> Sequence[int]:
        found = await self.version(subject, version, deleted=deleted or version != LATEST)
        referrers = self._registry.referrers(subject, {found.version})
        return sorted({each.schema_id for _, each in referrers if deleted or not each.is_deleted})

    def resolved(self, registered: RegisteredSchema) -> ResolvedSchema:
        resolved = Resolver(self._registry).stored(registered.schema)
        self._check_references(resolved.schema, *(each for _, each in resolved.dependencies))
        return replace(resolved, has_bare_bytes=bare_bytes.is_marked(registered.content))

    async def serialized(self, registered: RegisteredSchema) -> str:
        schema = registered.schema
        if schema.type is SchemaType.AVRO:  # It shows the referenced schemas.
            return await self._checker.serialize(self.resolved(registered))
        return await self._checker.serialize(Resolver(self._registry).stored(schema))

    async def compatibility(self, subject: str | None) -> Setting:
        self._rights.check_read(subject)
        await self._catch_up.attempt()
        registry = self._registry
        own = registry if subject is None else registry.subject(subject)
        return Setting(registry.compatibility_of(subject), is_own=bool(own.compatibility))

    async def mode(self, subject: str | None) -> Setting:
        self._rights.check_read(subject)
        await self._catch_up.attempt()
        registry = self._registry
        own = registry if subject is None else registry.subject(subject)
        return Setting(registry.mode_of(subject), is_own=bool(own.mode))

    async def own_settings(self) -> dict[str | None, tuple[str, str]]:
        self._rights.check_read(None)
        await self._catch_up.wait()
        registry = self._registry
        found: dict[str | None, tuple[str, str]] = {None: (registry.compatibility, registry.mode)}
        async for name in paced(await self._readable(registry, "")):
            subject = registry.subjects[name]
            if subject.compatibility or subject.mode:
                found[name] = subject.compatibility, subject.mode
        return found

    def cluster_id(self) -> str:
        return self._catch_up.image.cluster_id

    async def next_id(self) -> int:
        self._rights.check_read(None)
        await self._catch_up.wait()
        return self._registry.next_id

    @property
    def _registry(self) -> Registry:
        return self._catch_up.image.registry

    async def _readable(self, registry: Registry, prefix: str) -> list[str]:
        may_read = self._rights.readable()
        return sorted(
            [
                name
                async for name in paced(registry.subjects)
                if name.startswith(prefix) and may_read(name)
            ]
        )

    def _find_readable(self, key: int | UUID) -> RegisteredSchema | None:
        return self._find_all_readable([key]).get(key)

    def _find_all_readable(
        self, keys: Collection[int | UUID]
    ) -> dict[int | UUID, RegisteredSchema]:
        registry, may_read = self._registry, self._rights.readable()
        return {
            key: registered_in(registry, schema_id)
            for key, schema_id in reversed(_ids_for(registry, keys))  # The lowest id remains.
            if any(map(may_read, registry.users[schema_id]))
        }

    async def _having(self, check: Callable[[Registry], object]) -> Registry:
        """Return a state that passes ``check``."""

        async def checked(registry: Registry) -> Registry:
            check(registry)
            return registry

        return await self._read(checked)

    async def _read[T](self, read: Callable[[Registry], Awaitable[T]]) -> T:
        """Read the latest state or, without a controller, an older one; but reject by no older."""
        if not await self._catch_up.attempt():
            try:
                return await read(self._registry)
            except RefusedError:
                await self._catch_up.wait()
        return await read(self._registry)

    # --- Submitted schemas ---

    async def look_up(
        self, subject: str, schema: Schema, *, normalize: bool = False, deleted: bool = False
    ) -> SubjectVersion:
        self._rights.check_read(subject)
        self._check_references(schema)
        candidate = Candidate(subject, schema, self._checker, normalize=normalize, deleted=deleted)

        async def find(registry: Registry) -> SubjectVersion:
            registry.existing(subject, deleted=deleted)
            found = await candidate.find(registry)
            if found is None:
                raise RegistryError(
                    Code.SCHEMA_NOT_FOUND,
                    f"Schema not found in subject {subject!r}; register it first",
                )
            return _described(registry, subject, found)

        return await self._read(find)

    async def check(
        self, subject: str, schema: Schema, version: int | None = None, *, normalize: bool = False
    ) -> Sequence[Incompatibility]:
        self._rights.check_read(subject)
        self._check_references(schema)
        await self._catch_up.wait()
        registry = self._registry
        level = CompatibilityLevel(registry.compatibility_of(subject))
        earlier = registry.subject(subject).listed()
        if version == LATEST:
            earlier = earlier[-1:]  # A first schema has nothing to conflict with.
        elif version is not None and earlier:
            earlier = [registry.version(subject, version)]
        elif version is not None:
            raise RegistryError(
                Code.VERSION_NOT_FOUND,
                f"Version {version} not found; subject {subject!r} has no versions",
            )
        candidate = Candidate(subject, schema, self._checker, normalize=normalize)
        async with _time_limit(subject):
            if await candidate.find(registry) and version is None:
                return ()
            return await candidate.compare(registry, level.versions_to_check(earlier), level)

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
        check_subject_name(subject)
        _check_range("id", schema_id, Code.INVALID_SCHEMA)
        _check_range("version", version, Code.INVALID_VERSION)
        if schema_id is not None:
            self._rights.check_change(Operation.ALTER, None)
        elif topic_of(subject) is not None:
            self._rights.check_change(Operation.WRITE, subject)
        else:
            self._rights.check_read(subject)  # serializers register shared schemas that exist
        if force:
            self._rights.check_change(Operation.ALTER_CONFIGS, subject)
        self._check_references(schema)
        is_import = schema_id is not None
        candidate = Candidate(
            subject, schema, self._checker, normalize=normalize, deleted=is_import
        )
        async with _time_limit(subject):
            if not is_import and (known := await self._read(partial(_known, candidate, version))):
                return known
            if topic_of(subject) is None:
                self._rights.check_change(Operation.ALTER, None)
            async with self._turns.setdefault(subject, asyncio.Lock()):
                await self._catch_up.wait()
                add = partial(self._add, candidate, schema_id, version, guid, force=force)
                while not (added := await add()):
                    continue  # each repetition has a newer state
                return added

    async def _add(
        self,
        candidate: Candidate,
        schema_id: int | None,
        version: int | None,
        guid: UUID | None,
        *,
        force: bool,
    ) -> SubjectVersion | None:
        """Check and submit a version; return ``None`` if the subject has changed meanwhile."""
        registry, subject = self._registry, candidate.subject
        level = CompatibilityLevel(registry.compatibility_of(subject))
        content = await candidate.content(registry)
        if self._catch_up.image.metadata_level >= BARE_BYTES:
            content = _as_new(registry, content, schema_id, guid)
        compared: Sequence[StoredVersion] = ()
        if schema_id is None:
            if known := await _known(candidate, version, registry):
                return known
            check_mode(registry, subject, is_import=False)
            compared = level.versions_to_check(registry.subject(subject).listed())
            if not force and (reasons := await candidate.compare(registry, compared, level)):
                raise _incompatible(subject, level, reasons)
        elif guid is not None and guid != content.guid:
            content = replace(content, imported_guid=guid.bytes)
        result = await self._submit(
            RegisterSchema(
                subject=subject,
                schema=content,
                reference_ids=candidate.reference_ids(registry),
                compatibility=level.value,
                compared_ids=tuple(each.schema_id for each in compared),
                schema_id=schema_id,
                version=version,
            )
        )
        if result.is_stale:
            return None
        (number,) = result.versions
        unchecked = " without a compatibility check" * force
        _log(subject, f"registered version {number} with id {result.schema_id}{unchecked}")
        stored = self._registry.schemas.get(result.schema_id) or content
        return SubjectVersion(subject, number, RegisteredSchema(result.schema_id, stored))

    def _check_references(self, *schemas: Schema) -> None:
        may_read = self._rights.readable()
        for subject in {each.subject for schema in schemas for each in schema.references}:
            if not may_read(subject):
                self._rights.check_read(subject)

    # --- Other changes ---

    async def delete(
        self, subject: str, version: int | None = None, *, permanent: bool = False
    ) -> Sequence[int]:
        self._rights.check_change(Operation.DELETE, subject)
        check_subject_name(subject)
        if version != LATEST:
            _check_range("version", version, Code.INVALID_VERSION)
        request = DeleteSchemaVersions(subject=subject, version=version, permanent=permanent)
        versions = (await self._submit(request)).versions
        what = "all versions" if version is None else f"version {versions[0]}"
        _log(subject, f"{'permanently deleted' if permanent else 'soft-deleted'} {what}")
        return versions

    async def set_compatibility(
        self, subject: str | None, level: CompatibilityLevel | None
    ) -> None:
        self._rights.check_change(Operation.ALTER_CONFIGS, subject)
        await self._submit(ConfigureRegistry(subject=subject, compatibility=str(level or "")))
        _log(subject, f"set the compatibility level to {level or 'the default'}")

    async def set_mode(self, subject: str | None, mode: str | None, *, force: bool = False) -> None:
        self._rights.check_change(Operation.ALTER_CONFIGS, None if mode == IMPORT else subject)
        if mode is not None and mode not in MODES:
            raise RegistryError(
                Code.INVALID_MODE, f"Invalid mode {mode[:100]!r}; use one of {', '.join(MODES)}"
            )
        await self._submit(ConfigureRegistry(subject=subject, mode=mode or "", force=force))
        _log(subject, f"set the mode to {mode or 'the default'}")

    async def reserve_ids(self, next_id: int) -> None:
        self._rights.check_change(Operation.ALTER, None)
        _check_range("next id", next_id, Code.INVALID_SCHEMA)
        await self._submit(ReserveSchemaIds(next_id=next_id))
        _log(None, f"reserved the ids below {next_id}")

    async def _submit(self, request: RegistryRequest) -> RegistryResult:
        result = await self._controller.submit(request, timeout_ms=CHANGE_TIMEOUT_MS)
        if result.error_code:
            raise RegistryError(Code(result.error_code), result.message)
        return result


async def _known(
    candidate: Candidate, number: int | None, registry: Registry
) -> SubjectVersion | None:
    found = await candidate.find(registry)
    if found is None or number not in (None, found.number):
        return None
    return _described(registry, candidate.subject, found)


def _described(registry: Registry, subject: str, version: StoredVersion) -> SubjectVersion:
    registered = registered_in(registry, version.schema_id)
    return SubjectVersion(subject, version.number, registered, version.is_deleted)


def _ids_for(registry: Registry, keys: Collection[int | UUID]) -> list[tuple[int | UUID, int]]:
    """Return the keys with the ids of their schemas, lowest first."""
    found: list[tuple[int | UUID, int]] = [
        (key, key) for key in keys if isinstance(key, int) and registry.schemas.get(key) is not None
    ]
    for guid in {key for key in keys if isinstance(key, UUID)}:
        found += [(guid, schema_id) for schema_id in registry.guids.get(guid.bytes, ())]
    return sorted(found, key=lambda pair: pair[1])


def _check_range(name: str, number: int | None, code: Code) -> None:
    if number is not None and not 0 < number <= NUMBER_MAX:
        raise RegistryError(code, f"the {name} {number} is out of range; use 1 to {NUMBER_MAX}")


def _as_new(
    registry: Registry, content: SchemaContent, schema_id: int | None, guid: UUID | None
) -> SchemaContent:
    """Mark the schema ``"bytes"``, unless this imports it with the id of an earlier release."""
    if schema_id is not None:
        present = registry.schemas.get(schema_id)
        known = registry.retired.get(schema_id) if present is None else present.fingerprint
        if known == content.fingerprint or (known is None and guid == content.guid):
            return content
    return bare_bytes.marked(content)


def _incompatible(
    subject: str, level: CompatibilityLevel, reasons: Sequence[Incompatibility]
) -> RegistryError:
    lines = [f"{reason}." for reason in reasons[:REASONS_MAX]]
    if len(reasons) > REASONS_MAX:
        lines.append(f"There are {len(reasons) - REASONS_MAX} more.")
    return RegistryError(
        Code.INCOMPATIBLE,
        f"Schema being registered is incompatible with an earlier schema of subject {subject!r}, "
        f"whose compatibility level is {level}. {' '.join(lines)}",
    )


@asynccontextmanager
async def _time_limit(subject: str) -> AsyncIterator[None]:
    try:
        async with asyncio.timeout(CHECK_TIMEOUT_MS / 1000):
            yield
    except TimeoutError:
        raise RequestTimedOutError(
            f"the request for subject {subject!r} did not finish within {CHECK_TIMEOUT_MS} ms, and "
            "a new version may still be registered; retry, or delete old versions if the level is "
            "transitive"
        ) from None


def _log(subject: str | None, change: str) -> None:
    principal, host = CALLER.get()
    emit(CHANGED, principal=principal, client=host, subject=subject, change=change)
