"""Implements ``ottla schema register``, ``check``, ``delete``, ``compatibility`` and ``mode``."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress

import click

from ottla.cli.client_loop import run_client
from ottla.cli.confirmation import confirm, confirm_stakes
from ottla.cli.failure import CommandError
from ottla.cli.output import print_json, printable, say
from ottla.cli.schema.files import InvalidSchemaFileError, SchemaFile
from ottla.client.schemas.errors import (
    IncompatibleSchemaError,
    SchemaNotFoundError,
    SchemaRegistryError,
)
from ottla.client.schemas.listing import version_numbers
from ottla.client.schemas.registry import RegisteredSchema, SchemaRegistry
from ottla.common.schemas.checks import added_logical_types
from ottla.common.schemas.errors import InvalidSchemaError
from ottla.common.schemas.model import CompatibilityLevel, Reference, Schema, SchemaType, check_size
from ottla.model.registry import Code
from ottla.model.wording import counted, named


class IncompatibleSchemaFileError(CommandError):
    """The subject's compatibility level rejects a file's schema."""

    exit_code = 3


def register(
    registry: SchemaRegistry,
    subject: str,
    file: SchemaFile,
    *,
    normalize: bool,
    force: bool,
    as_json: bool,
) -> None:
    """Register a schema, and print its version and id."""
    schema_type, text = file.read()

    async def call() -> tuple[RegisteredSchema, bool]:
        with _exit_statuses(file):
            schema = await _with_references(registry, schema_type, text, file)
            with suppress(SchemaNotFoundError):
                return await registry.look_up(subject, schema, normalize=normalize), False
            if not force and (reasons := await _narrowings(registry, subject, schema, "latest")):
                problem = f"{file.name}: {'; '.join(reasons)}; if all old values fit, add --force"
                raise IncompatibleSchemaFileError(printable(problem))
            await registry.register(subject, schema, normalize=normalize)
            return await registry.look_up(subject, schema, normalize=normalize), True

    found, is_new = run_client(call())
    if as_json:
        print_json({"subject": subject, "version": found.version, "id": found.id, "new": is_new})
    else:
        outcome = "registered" if is_new else "already registered"
        print(f"{outcome} as version {found.version} of {printable(subject)}, with id {found.id}")


def check(
    registry: SchemaRegistry,
    subject: str,
    file: SchemaFile,
    *,
    version: int | str | None,
    as_json: bool,
) -> None:
    """Print whether a schema is compatible, and why not."""
    schema_type, text = file.read()

    async def call() -> tuple[list[str], bool]:
        with _exit_statuses(file):
            schema = await _with_references(registry, schema_type, text, file)
            try:
                reasons = await registry.check(subject, schema, version)
            except SchemaNotFoundError as error:
                # Some registries do not check the first schema of a subject.
                if version is not None or error.error_code != Code.SUBJECT_NOT_FOUND:
                    raise
                reasons = []
            reasons += await _narrowings(registry, subject, schema, version or "latest")
        try:
            return reasons, bool(await registry.versions(subject))
        except SchemaNotFoundError:
            return reasons, False

    reasons, exists = run_client(call())
    if as_json:
        verdict = {"compatible": not reasons, "reasons": reasons}
        print_json({"subject": subject, "subject_exists": exists} | verdict)
    elif reasons:
        print(printable(f"{file.name} is not compatible with {subject}:"))
        for reason in reasons:
            print(f"  {printable(reason)}")
    elif exists:
        print(printable(f"{file.name} is compatible with {subject}"))
    else:
        print(printable(f"{file.name} would be the first version of {subject}"))
    if reasons:
        raise click.exceptions.Exit(IncompatibleSchemaFileError.exit_code)


async def _narrowings(
    registry: SchemaRegistry, subject: str, schema: Schema, version: int | str
) -> list[str]:
    """Return the changes that a registry accepts although old records may become unreadable."""
    if schema.type is not SchemaType.AVRO:
        return []
    try:
        earlier = await registry.resolved((await registry.version(subject, version)).id)
        return added_logical_types(await registry.resolve(schema), earlier)
    except SchemaNotFoundError, InvalidSchemaError:  # which the registry reports, if it matters
        return []


async def _with_references(
    registry: SchemaRegistry, schema_type: SchemaType, text: str, file: SchemaFile
) -> Schema:
    references = []
    for name, subject, version in file.references:
        try:
            number = (await registry.version(subject, version)).version
        except SchemaNotFoundError as error:
            raise InvalidSchemaError(f"the reference {name!r} does not exist: {error}") from None
        references.append(Reference(name, subject, number))
    schema = Schema(schema_type, text, tuple(references))
    check_size(schema)
    return schema


@contextmanager
def _exit_statuses(file: SchemaFile) -> Iterator[None]:
    """Give the rejections of a schema their exit statuses."""
    try:
        yield
    except IncompatibleSchemaError as error:
        raise IncompatibleSchemaFileError(f"{file.name}: {error}") from None
    except InvalidSchemaError as error:
        raise InvalidSchemaFileError(f"{file.name}: {error}") from None
    except SchemaRegistryError as error:
        if error.error_code != Code.INVALID_SCHEMA:
            raise
        raise InvalidSchemaFileError(f"{file.name}: {error}") from None


def delete(
    registry: SchemaRegistry,
    subject: str,
    version: int | str | None,
    *,
    permanent: bool,
    yes: bool,
    as_json: bool,
) -> None:
    """Ask, and delete. ``latest`` is the version that the question names."""
    number, what, is_live = _to_delete(registry, subject, version, permanent=permanent)
    if not is_live and not permanent:
        raise CommandError(f"{what} is already soft-deleted; specify --permanent to remove it")
    question = f"Soft-delete {what}?"
    if permanent:
        question = (
            f"Permanently delete {what}? Records that were written with it may become unreadable."
        )
    confirm(question, yes=yes)

    async def remove(*, permanent: bool) -> list[int]:
        if number is None:
            return await registry.delete_subject(subject, permanent=permanent)
        return [await registry.delete_version(subject, number, permanent=permanent)]

    deleted = run_client(remove(permanent=False)) if is_live else []
    if permanent:
        try:
            deleted = run_client(remove(permanent=True))
        except CommandError:
            if is_live:
                say(f"soft-deleted {what}")
            raise
    if as_json:
        print_json({"subject": subject, "versions": deleted, "permanent": permanent})
    else:
        print(f"{'permanently deleted' if permanent else 'soft-deleted'} {what}")


def _to_delete(
    registry: SchemaRegistry, subject: str, version: int | str | None, *, permanent: bool
) -> tuple[int | None, str, bool]:
    """Return the number of the version, a description, and whether it is not yet soft-deleted."""
    numbers = run_client(version_numbers(registry, subject))
    live = [number for number, is_deleted in numbers.items() if not is_deleted]
    number = max(live or numbers, default=0) if isinstance(version, str) else version
    if number is None:
        count = len(numbers if permanent else live or numbers)
        return None, f"subject {subject!r} ({counted(count, 'version')})", bool(live)
    if number not in numbers:
        raise CommandError(f"subject {subject!r} has no version {version}")
    return number, f"version {number} of subject {subject!r}", number in live


def confirm_compatibility(
    registry: SchemaRegistry, subject: str | None, value: str | None, *, yes: bool
) -> None:
    """Ask before existing schemas lose a check of their successors. ``None`` resets the level."""

    async def stakes() -> list[str]:
        inherited, default = await registry.compatibility(None), CompatibilityLevel.BACKWARD
        before = await registry.compatibility(subject) or inherited or default
        after = CompatibilityLevel(value or (subject and inherited) or default)
        if _checks(before) <= _checks(after):
            return []
        names = [
            it for it in await registry.subjects(prefix=subject or "") if subject in (None, it)
        ]
        stake = (
            f"with {after} instead of {before}, {counted(len(names), 'subject')} ({named(names)}) "
            "may get versions that are rejected now, and readers may fail on their records"
        )
        return [printable(stake)] if names else []

    confirm_stakes(run_client(stakes()), "Change the compatibility level?", yes=yes)


def _checks(level: CompatibilityLevel) -> set[str]:
    is_transitive = level.endswith("_TRANSITIVE")
    checks = {"backward": level.is_backward, "forward": level.is_forward, "all": is_transitive}
    return {name for name, is_made in checks.items() if is_made}


def setting(
    registry: SchemaRegistry,
    name: str,
    subject: str | None,
    *,
    value: str | None,
    reset: bool,
    as_json: bool,
) -> None:
    """Change the ``compatibility`` or the ``mode`` if requested, and print the one in force."""
    read = registry.mode if name == "mode" else registry.compatibility

    async def call() -> tuple[str | None, bool]:
        if value is not None or (reset and await read(subject) is not None):
            if name == "mode":
                await registry.set_mode(value, subject)
            else:
                await registry.set_compatibility(value, subject)
        own = await read(subject)
        return own or await read(None), own is None

    in_force, is_inherited = run_client(call())
    if as_json:
        print_json({"subject": subject, name: in_force, "inherited": is_inherited})
    else:
        print(printable(str(in_force)))
        if is_inherited:
            say(f"subject {subject!r} inherits this from the registry")
