"""Finds out what a copy of one registry into another has to change. It only reads.

The plan is the difference between the two registries, so a repeated copy continues where an
interrupted one ended. Records carry ids: if an id or a version has another schema in the target,
that is a conflict.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from graphlib import CycleError, TopologicalSorter
from typing import Final

from msgspec import Struct, field

from ottla.client.schemas.errors import SchemaNotFoundError, SchemaRegistryError, UnknownRouteError
from ottla.client.schemas.listing import CONCURRENT_REQUESTS_MAX, version_numbers
from ottla.client.schemas.registry import RegisteredSchema, SchemaRegistry
from ottla.common.runtime.bounded_map import for_each
from ottla.common.schemas.errors import SchemaLimitError
from ottla.common.schemas.model import CompatibilityLevel, Schema, SchemaType
from ottla.common.schemas.protobuf_source import outline_of
from ottla.model.registry import IMPORT, READWRITE, Code
from ottla.model.wording import named

_CONTEXT: Final = ":."
"""The prefix of a subject in one of Confluent's contexts, each of which has its own ids."""


class Subject(Struct, frozen=True):
    """A subject in one registry."""

    versions: Mapping[int, RegisteredSchema] = field(default_factory=dict)
    deleted: frozenset[int] = frozenset()
    level: CompatibilityLevel | None = None
    mode: str | None = None


class CopyPlan(Struct):
    """The changes to the target."""

    subject_count: int = 0
    version_count: int = 0
    """Both of the source."""
    highest_id: int = 0
    imports: list[RegisteredSchema] = field(default_factory=list)
    deletions: list[RegisteredSchema] = field(default_factory=list)
    levels: dict[str | None, CompatibilityLevel] = field(default_factory=dict)
    """By subject; ``None`` is the registry."""
    modes: dict[str, str | None] = field(default_factory=dict)
    """The mode that each subject must have in the end; ``None``: none of its own."""
    mode_changes: list[str] = field(default_factory=list)
    """The subjects that have another one now."""
    conflicts: list[str] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)
    """What cannot be copied, without preventing the rest."""
    warnings: list[str] = field(default_factory=list)


async def plan_copy(
    source: SchemaRegistry, target: SchemaRegistry, *, prefix: str, progress: Callable[[str], None]
) -> CopyPlan:
    """Compare the subjects that begin with ``prefix``, and all that these refer to."""
    plan = CopyPlan()
    present = set(await target.subjects(deleted=True))
    subjects = await _read_source(source, prefix, plan, progress)
    level, mode = await source.compatibility(), await _mode(source, None)
    if level == await target.compatibility():
        level = None
    elif level is not None and not prefix:
        plan.levels[None], level = level, None

    async def compare(name: str) -> None:
        progress(f"comparing {name}")
        wanted, found = subjects[name], await _read(target, name, exists=name in present)
        await _plan_versions(plan, target, wanted, found)
        # If only some subjects are copied, the registry's level becomes their own.
        if (own := wanted.level or level) and own != found.level:
            plan.levels[name] = own
        # Some registries return their mode for a subject that has none.
        own_mode = found.mode if wanted.mode in (None, mode, IMPORT) else wanted.mode
        plan.modes[name] = None if own_mode == IMPORT else own_mode
        if plan.modes[name] != found.mode:
            plan.mode_changes.append(name)

    await for_each(subjects, compare, at_once=CONCURRENT_REQUESTS_MAX)
    if present:
        progress("comparing ids")
        by_id = {each.id: each for each in plan.imports}
        await for_each(
            by_id.values(),
            lambda each: _check_id(plan, target, each),
            at_once=CONCURRENT_REQUESTS_MAX,
        )
    if mode not in (None, READWRITE):
        plan.warnings.append(f"the source is in the mode {mode}, which is not copied")
    if contracts := sorted({each.subject for each in plan.imports if each.has_contract}):
        plan.warnings.append(f"the metadata and rules of {named(contracts)} are not copied")
    plan.conflicts.sort()
    return plan


def in_reference_order(versions: Iterable[RegisteredSchema]) -> list[list[RegisteredSchema]]:
    """Group versions so that each refers only to versions in earlier groups, or in none."""
    by_key = {(each.subject, each.version): each for each in versions}
    sorter = TopologicalSorter(
        {
            key: by_key.keys() & {(one.subject, one.version) for one in each.schema.references}
            for key, each in by_key.items()
        }
    )
    try:
        sorter.prepare()
    except CycleError as error:
        subject, version = error.args[1][0]
        raise SchemaRegistryError(
            f"version {version} of {subject} refers to itself, directly or indirectly; delete it "
            "permanently in the source"
        ) from None
    groups = []
    while ready := sorter.get_ready():
        groups.append([by_key[key] for key in sorted(ready)])
        sorter.done(*ready)
    return groups


async def _read_source(
    source: SchemaRegistry, prefix: str, plan: CopyPlan, progress: Callable[[str], None]
) -> dict[str, Subject]:
    subjects: dict[str, Subject] = {}

    async def read(name: str) -> None:
        progress(f"reading {name}")
        subjects[name] = await _read(source, name)

    names = {name for name in await source.subjects(deleted=True) if name.startswith(prefix)}
    if in_contexts := sorted(name for name in names if name.startswith(_CONTEXT)):
        plan.failures.append(
            f"{named(in_contexts)}: contexts are not supported, because their ids overlap"
        )
    versions: Sequence[RegisteredSchema] = ()
    while names := {name for name in names - subjects.keys() if not name.startswith(_CONTEXT)}:
        await for_each(sorted(names), read, at_once=CONCURRENT_REQUESTS_MAX)
        versions = [each for subject in subjects.values() for each in subject.versions.values()]
        names = {reference.subject for each in versions for reference in each.schema.references}
    subjects = {name: subject for name, subject in sorted(subjects.items()) if subject.versions}
    plan.subject_count, plan.version_count = len(subjects), len(versions)
    plan.highest_id = max((each.id for each in versions), default=0)
    return subjects


async def _read(registry: SchemaRegistry, name: str, *, exists: bool = True) -> Subject:
    """A subject without versions may still have settings, such as after an interrupted copy."""
    numbers: dict[int, bool] = {}
    versions = {}
    if exists:
        with suppress(SchemaNotFoundError):
            numbers = await version_numbers(registry, name)
    for number in numbers:
        versions[number] = await registry.version(name, number, deleted=True)
        if _is_ambiguous(versions[number].schema):
            versions[number] = await registry.version(name, number, deleted=True, serialized=True)
    deleted = frozenset(number for number, is_deleted in numbers.items() if is_deleted)
    return Subject(
        versions, deleted, await registry.compatibility(name), await _mode(registry, name)
    )


def _is_ambiguous(schema: Schema) -> bool:
    """Return whether only its descriptor tells how records name its messages."""
    with suppress(SchemaLimitError):  # the target reports it
        return schema.type is SchemaType.PROTOBUF and outline_of(schema.text).is_ambiguous
    return False


async def _mode(registry: SchemaRegistry, subject: str | None) -> str | None:
    try:
        return await registry.mode(subject)
    except UnknownRouteError:  # older registries have no modes
        return None


async def _plan_versions(
    plan: CopyPlan, target: SchemaRegistry, wanted: Subject, found: Subject
) -> None:
    for number, version in wanted.versions.items():
        what, present = f"version {number} of {version.subject}", found.versions.get(number)
        if present is None:
            plan.imports.append(version)
        elif present.id != version.id:
            plan.conflicts.append(
                f"{what} has id {version.id} in the source, but id {present.id} in the target"
            )
        elif not await _is_same(target, version, present.schema):
            plan.conflicts.append(f"{what} (id {version.id}) is a different schema in the target")
        if number in wanted.deleted - found.deleted:
            plan.deletions.append(version)
        elif number in found.deleted and number not in wanted.deleted:
            plan.warnings.append(f"{what} is soft-deleted only in the target, and remains so")


async def _check_id(plan: CopyPlan, target: SchemaRegistry, version: RegisteredSchema) -> None:
    try:
        present = await target.schema(version.id)
    except SchemaNotFoundError:
        return
    if not await _is_same(target, version, present):
        plan.conflicts.append(
            f"id {version.id} (version {version.version} of {version.subject}) belongs to a "
            "different schema in the target"
        )


async def _is_same(target: SchemaRegistry, version: RegisteredSchema, present: Schema) -> bool:
    """Return whether the target's schema with this id is the same. Its spelling may differ."""
    if present == version.schema:
        return True
    for subject, _ in (await target.uses(version.id, deleted=True))[:1]:
        try:
            return (await target.look_up(subject, version.schema, deleted=True)).id == version.id
        except SchemaNotFoundError:
            return False
        except SchemaRegistryError as error:
            if error.error_code != Code.INVALID_SCHEMA:
                raise
    return False
