"""Decides on changes of the schema registry.

The controller never parses a schema: libraries differ between versions, and may take long. The
broker that receives a schema checks it, and says what it checked it against. Since an id always
means the same schema, the check still holds if the subject's level and the ids to compare are the
same now. Otherwise the result is *stale*, and that broker checks again.

A rejection is a result, not an exception. So it is given only after a barrier, like every decision
that changes nothing, and never comes from the state of a deposed controller.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from ottla.common.schemas.model import CompatibilityLevel
from ottla.controller import schema_records as records
from ottla.controller.decisions import Decision, Step, decided
from ottla.controller.requests import (
    ConfigureRegistry,
    DeleteSchemaVersions,
    RegisterSchema,
    RegistryRequest,
    RegistryResult,
    ReserveSchemaIds,
)
from ottla.controller.state import MetadataState
from ottla.model.limits import KIB, MIB
from ottla.model.registry import (
    IMPORT,
    NO_SUBJECT,
    NUMBER_MAX,
    READONLY,
    READONLY_OVERRIDE,
    Code,
    Registry,
    RegistryError,
    StoredVersion,
)

SCHEMA_STORED_BYTES_MAX: Final = 900 * KIB
"""One schema with its references, as stored. It must fit in an entry of the metadata log."""

SCHEMAS_BYTES_MAX: Final = 64 * MIB
"""All schemas, uncompressed. Every broker has them in memory, and every snapshot contains them."""

VERSIONS_MAX: Final = 100_000
"""Versions of all subjects, including soft-deleted ones; each takes about 700 bytes of memory."""

SUBJECTS_MAX: Final = 100_000
"""Subjects, including those that have only settings."""

SUBJECT_VERSIONS_MAX: Final = 20_000
"""Versions of one subject. Most requests about a subject scan them."""

SUBJECT_BYTES_MAX: Final = 512
"""The name of a subject: a topic's name and a fully qualified record name."""

RETIRED_IDS_MAX: Final = 20_000
"""Removed schemas that can still be imported again with their ids."""

_Outcome = tuple[RegistryResult, Sequence[Step]]


def change_registry(state: MetadataState, request: RegistryRequest) -> Decision[RegistryResult]:
    """Decide on any request of the registry."""
    registry = state.image.registry
    try:
        match request:
            case RegisterSchema():
                result, steps = _register(registry, request)
            case DeleteSchemaVersions():
                result, steps = _delete(registry, request)
            case ConfigureRegistry():
                result, steps = RegistryResult(), _configure(registry, request)
            case ReserveSchemaIds():
                result, steps = RegistryResult(), _reserve(registry, request)
    except RegistryError as error:
        return decided(state, RegistryResult(error_code=error.error_code, message=str(error)))
    return decided(state, result, *steps)


def check_subject_name(name: str) -> None:
    """Raise :exc:`RegistryError` if this cannot be the name of a subject."""
    if not name.isprintable() or not 0 < len(name.encode()) <= SUBJECT_BYTES_MAX:
        raise RegistryError(
            Code.INVALID_SUBJECT,
            f"{name[:100]!r} is not a valid subject; use 1 to {SUBJECT_BYTES_MAX} bytes of "
            "printable characters",
        )
    if name.startswith(":."):
        raise RegistryError(
            Code.INVALID_SUBJECT,
            f"subject {name[:100]!r} names a context, and contexts are not supported; omit the "
            "prefix ':.CONTEXT:'",
        )


def check_mode(registry: Registry, subject: str, *, is_import: bool) -> None:
    """Raise :exc:`RegistryError` unless the subject's mode allows a new version."""
    _check_writable(registry, subject)
    if is_import and registry.mode_of(subject) != IMPORT:
        raise RegistryError(
            Code.NOT_PERMITTED,
            f"Subject {subject!r} is not in import mode; omit the id, or set the mode to IMPORT",
        )
    if not is_import and registry.mode_of(subject) == IMPORT:
        raise RegistryError(
            Code.NOT_PERMITTED,
            f"Subject {subject!r} is in import mode; specify the schema's id, or set the mode to "
            "READWRITE",
        )


def _check_writable(registry: Registry, subject: str | None) -> None:
    if (mode := registry.mode_of(subject)) in (READONLY, READONLY_OVERRIDE):
        what = "The registry" if subject is None else f"Subject {subject!r}"
        raise RegistryError(
            Code.NOT_PERMITTED, f"{what} is in read-only mode ({mode}); set the mode to READWRITE"
        )


# --- Registering ---


def _register(registry: Registry, request: RegisterSchema) -> _Outcome:
    name, schema, is_import = request.subject, request.schema, request.schema_id is not None
    check_subject_name(name)
    if (known := _registered(registry, request)) is not None:
        return RegistryResult(schema_id=known.schema_id, versions=(known.number,)), ()
    check_mode(registry, name, is_import=is_import)
    if _is_stale(registry, request):
        return RegistryResult(is_stale=True), ()
    if request.schema_id is None:
        schema_id = (registry.ids.get(schema.fingerprint) or (_new_id(registry),))[0]
    else:
        schema_id = _imported_id(registry, request.schema_id, schema.fingerprint)
    number = _new_number(registry, request)
    step: Step = (records.version_changed(name, StoredVersion(number, schema_id)),)
    is_new = schema_id not in registry.schemas
    if is_new:
        step = (records.schema_added(schema_id, schema), *step)
        _check_size(step[0].ByteSize())
    _check_capacity(registry, name, schema.size_bytes if is_new else 0)
    return RegistryResult(schema_id=schema_id, versions=(number,)), (step,)


def _registered(registry: Registry, request: RegisterSchema) -> StoredVersion | None:
    """Return the version that the request asks for, if it exists already."""
    ids = registry.ids.get(request.schema.fingerprint) or ()
    # A repeated import must not restore what was deleted, nor fail because of it.
    is_exact = request.schema_id is not None and request.version is not None
    return next(
        (
            version
            for version in reversed(registry.subject(request.subject).listed(deleted=is_exact))
            if version.schema_id in ids
            and request.schema_id in (None, version.schema_id)
            and request.version in (None, version.number)
        ),
        None,
    )


def _is_stale(registry: Registry, request: RegisterSchema) -> bool:
    is_import = request.schema_id is not None
    referenced = [
        registry.subject(each.subject).find(each.version, deleted=is_import)
        for each in request.schema.references
    ]
    if tuple(each and each.schema_id for each in referenced) != request.reference_ids:
        return True
    level = CompatibilityLevel(registry.compatibility_of(request.subject))
    live = registry.subject(request.subject).listed()
    needed = {version.schema_id for version in level.versions_to_check(live)}
    if is_import or not needed:
        return False
    return level != request.compatibility or not needed.issubset(request.compared_ids)


def _new_id(registry: Registry) -> int:
    if registry.next_id > NUMBER_MAX:
        raise RegistryError(
            Code.NOT_PERMITTED,
            f"the highest schema id, {NUMBER_MAX}, is in use; import further schemas with unused "
            "ids",
        )
    return registry.next_id


def _imported_id(registry: Registry, schema_id: int, fingerprint: bytes) -> int:
    if (present := registry.schemas.get(schema_id)) is not None:
        if present.fingerprint != fingerprint:
            raise RegistryError(
                Code.NOT_PERMITTED,
                f"id {schema_id} already belongs to a different schema, and records may carry it; "
                "import into a cluster that has not used this id",
            )
    elif schema_id < registry.retired_below or registry.retired.get(schema_id) not in (
        None,
        fingerprint,
    ):
        raise RegistryError(
            Code.NOT_PERMITTED,
            f"id {schema_id} belonged to a schema that was permanently deleted, and ids are never "
            "reused; import into a cluster that has not used this id",
        )
    return schema_id


def _new_number(registry: Registry, request: RegisterSchema) -> int:
    name, wanted = request.subject, request.version
    subject = registry.subject(name)
    following = subject.versions[-1].number + 1 if subject.versions else 1
    if wanted is None:
        if following > NUMBER_MAX:
            raise RegistryError(
                Code.INVALID_VERSION, f"subject {name!r} has the highest version; use another one"
            )
        return following
    if request.schema_id is None and wanted != following:
        raise RegistryError(
            Code.INVALID_VERSION,
            f"the next version of subject {name!r} is {following}, not {wanted}; omit the version",
        )
    if (taken := subject.find(wanted, deleted=True)) is not None:
        raise RegistryError(
            Code.NOT_PERMITTED,
            f"version {wanted} of subject {name!r} already has the schema with id "
            f"{taken.schema_id}; delete that version permanently first",
        )
    return wanted


def _check_size(stored_bytes: int) -> None:
    if stored_bytes > SCHEMA_STORED_BYTES_MAX:
        raise RegistryError(
            Code.INVALID_SCHEMA,
            f"Invalid schema: it takes {stored_bytes} bytes, and the limit is "
            f"{SCHEMA_STORED_BYTES_MAX}; split it into schemas that reference each other",
        )


def _check_capacity(registry: Registry, name: str, added_bytes: int) -> None:
    _check_subject_count(registry, name)
    limits = {
        f"{SCHEMAS_BYTES_MAX} bytes of schemas": (
            registry.size_bytes + added_bytes > SCHEMAS_BYTES_MAX
        ),
        f"{VERSIONS_MAX} versions": registry.version_count >= VERSIONS_MAX,
        f"{SUBJECT_VERSIONS_MAX} versions in subject {name!r}": (
            len(registry.subject(name).versions) >= SUBJECT_VERSIONS_MAX
        ),
    }
    for limit, is_reached in limits.items():
        if is_reached:
            raise RegistryError(
                Code.NOT_PERMITTED,
                f"the limit of {limit} is reached; delete unused versions permanently",
            )


def _check_subject_count(registry: Registry, name: str) -> None:
    if len(registry.subjects) >= SUBJECTS_MAX and name not in registry.subjects:
        raise RegistryError(
            Code.NOT_PERMITTED,
            f"the limit of {SUBJECTS_MAX} subjects is reached; delete unused ones permanently",
        )


# --- Deleting ---


def _delete(registry: Registry, request: DeleteSchemaVersions) -> _Outcome:
    name, subject = request.subject, registry.subject(request.subject)
    versions = _selected(registry, request)
    _check_writable(registry, name)
    _check_unreferenced(registry, request, versions)
    # Newest first, so that no step leaves a reference within the subject without its target.
    if request.permanent:
        steps = _removals(registry, name, versions[::-1])
    else:
        steps = [
            (records.version_changed(name, version._replace(is_deleted=True)),)
            for version in reversed(versions)
        ]
    mode = "" if request.permanent else subject.mode
    if request.version is None and (subject.compatibility or subject.mode != mode):
        steps[-1] += (records.settings_changed(name, compatibility="", mode=mode),)
    return RegistryResult(versions=tuple(version.number for version in versions)), steps


def _selected(registry: Registry, request: DeleteSchemaVersions) -> list[StoredVersion]:
    name, permanent = request.subject, request.permanent
    subject = registry.existing(name, deleted=True)
    if request.version is None:
        what, is_live, versions = f"Subject {name!r}", subject.is_live, subject.versions
        too_early, repeated = Code.SUBJECT_NOT_SOFT_DELETED, Code.SUBJECT_SOFT_DELETED
    else:
        version = None if permanent else subject.find(request.version)
        version = version or registry.version(name, request.version, deleted=True)
        what = f"Version {version.number} of subject {name!r}"
        is_live, versions = not version.is_deleted, (version,)
        too_early, repeated = Code.VERSION_NOT_SOFT_DELETED, Code.VERSION_SOFT_DELETED
    if permanent and is_live:
        raise RegistryError(
            too_early, f"{what} is not soft-deleted; delete it without permanent=true first"
        )
    if not permanent and not is_live:
        raise RegistryError(
            repeated, f"{what} is already soft-deleted; specify permanent=true to remove it"
        )
    return [version for version in versions if version.is_deleted == permanent]


def _check_unreferenced(
    registry: Registry, request: DeleteSchemaVersions, versions: Sequence[StoredVersion]
) -> None:
    """A soft-deleted schema can still be read, so its references prevent permanent deletion."""
    name, going = request.subject, {version.number for version in versions}
    for user, version in registry.referrers(name, going):
        is_going = user == name and version.number in going
        if not is_going and (request.permanent or not version.is_deleted):
            raise RegistryError(
                Code.STILL_REFERENCED,
                f"the schema with id {version.schema_id} references subject {name!r}; delete its "
                f"versions{' permanently' * request.permanent} first",
            )


def _removals(registry: Registry, name: str, versions: Sequence[StoredVersion]) -> list[Step]:
    removed: Counter[int] = Counter()
    steps: list[Step] = []
    retired_count = len(registry.retired)
    for number, schema_id, _ in versions:
        step: Step = (records.version_removed(name, number),)
        removed[schema_id] += 1
        if removed[schema_id] == len(registry.users[schema_id]):
            step += (records.schema_retired(schema_id, registry.schemas[schema_id].fingerprint),)
            retired_count += 1
        if retired_count > RETIRED_IDS_MAX:
            step += (records.ids_changed(next_id=registry.next_id, retired_below=registry.next_id),)
            retired_count = 0
        steps.append(step)
    return steps


# --- Settings ---


def _configure(registry: Registry, request: ConfigureRegistry) -> list[Step]:
    name = request.subject
    if name is not None:
        check_subject_name(name)
    present = registry if name is None else registry.subject(name)
    level = present.compatibility if request.compatibility is None else request.compatibility
    mode = present.mode if request.mode is None else request.mode
    if request.compatibility is not None:
        _check_writable(registry, name)
    if (level, mode) == (present.compatibility, present.mode):
        return []
    if request.mode == IMPORT and registry.mode_of(name) != IMPORT and not request.force:
        names = registry.subjects if name is None else [name]
        if any(registry.subject(each).is_live for each in names):
            what = "the registry" if name is None else f"subject {name!r}"
            raise RegistryError(
                Code.NOT_PERMITTED,
                f"cannot import, because {what} already has schemas; specify force=true to import "
                "in addition to them",
            )
    if name is not None and present is NO_SUBJECT:
        _check_subject_count(registry, name)
    return [(records.settings_changed(name or "", compatibility=level, mode=mode),)]


def _reserve(registry: Registry, request: ReserveSchemaIds) -> list[Step]:
    if request.next_id <= registry.next_id:
        return []
    _check_writable(registry, None)
    return [(records.ids_changed(next_id=request.next_id, retired_below=registry.retired_below),)]
