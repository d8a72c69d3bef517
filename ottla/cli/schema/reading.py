"""Implements ``ottla schema list``, ``show`` and ``diff``."""

import sys
from collections.abc import Mapping, Sequence
from typing import Final

import click
import msgspec

from ottla.cli.client_loop import run_client
from ottla.cli.failure import CommandError
from ottla.cli.output import print_json, print_table, printable, say, write_output
from ottla.cli.schema.files import SchemaFile
from ottla.client.schemas.listing import Summary, latest_versions, summaries, version_numbers
from ottla.client.schemas.registry import RegisteredSchema, SchemaRegistry
from ottla.common.schemas.difference import differences, readable_lines
from ottla.common.schemas.model import Schema

_COLOURS: Final = {"-": "red", "+": "green", " ": None}


def list_subjects(registry: SchemaRegistry, *, prefix: str, deleted: bool, as_json: bool) -> None:
    """List subjects with their latest versions."""

    async def names(*, deleted: bool) -> set[str]:
        # Not every registry applies the prefix.
        found = await registry.subjects(prefix=prefix, deleted=deleted)
        return {name for name in found if name.startswith(prefix)}

    async def read() -> dict[Summary, bool]:
        everything = await names(deleted=True) if deleted else set()
        live = await names(deleted=False)
        latest = await latest_versions(registry, sorted(live), prefix=prefix)
        gone = await latest_versions(
            registry, sorted(everything - live), prefix=prefix, deleted=True
        )
        return dict.fromkeys(latest, False) | dict.fromkeys(gone, True)

    found = run_client(read())
    _print_summaries(found, with_state=deleted, as_json=as_json)
    if not found and not as_json:
        say(f"no subject begins with {prefix!r}" if prefix else "there are no subjects")


def list_versions(registry: SchemaRegistry, subject: str, *, deleted: bool, as_json: bool) -> None:
    """List the versions of a subject."""

    async def read() -> dict[Summary, bool]:
        if deleted:
            numbers = await version_numbers(registry, subject)
        else:
            numbers = dict.fromkeys(await registry.versions(subject), False)
        found = await summaries(registry, [(subject, each) for each in numbers], deleted=deleted)
        return {each: numbers[each.version] for each in found}

    _print_summaries(run_client(read()), with_state=deleted, as_json=as_json)


def _print_summaries(found: Mapping[Summary, bool], *, with_state: bool, as_json: bool) -> None:
    ordered = sorted(found, key=lambda each: (each.subject, each.version))
    if as_json:
        print_json([msgspec.structs.asdict(each) | {"deleted": found[each]} for each in ordered])
    elif ordered:
        columns = ("subject", "version", "id", "type", "state")[: None if with_state else -1]
        rows = [
            # As text, because an id with a thousands separator cannot be pasted.
            (printable(each.subject), str(each.version), str(each.id), each.type, state)
            for each in ordered
            for state in ["deleted" if found[each] else "active"]
        ]
        print_table(columns, [row[: len(columns)] for row in rows])


def show_version(
    registry: SchemaRegistry, subject: str, version: int | str, *, as_json: bool
) -> None:
    """Print one version of a subject."""
    found = run_client(_version(registry, subject, version))
    if as_json:
        place = {"subject": subject, "version": found.version, "id": found.id}
        print_json(place | _document(found.schema))
    else:
        _print_schema(found.schema, found.id, [(subject, found.version)])


def show_id(registry: SchemaRegistry, schema_id: int, *, as_json: bool) -> None:
    """Print the schema with an id, and the versions that have it."""

    async def read() -> tuple[Schema, list[tuple[str, int]]]:
        return await registry.schema(schema_id), await registry.uses(schema_id, deleted=True)

    schema, uses = run_client(read())
    if as_json:
        versions = [{"subject": subject, "version": version} for subject, version in uses]
        print_json({"id": schema_id, "versions": versions} | _document(schema))
    else:
        _print_schema(schema, schema_id, uses)


def _document(schema: Schema) -> dict[str, object]:
    references = msgspec.to_builtins(schema.references)
    return {"type": schema.type, "references": references, "schema": schema.text}


def _print_schema(schema: Schema, schema_id: int, uses: Sequence[tuple[str, int]]) -> None:
    places = [f"version {version} of {subject}" for subject, version in uses]
    say(printable(", ".join([f"id {schema_id}", schema.type, *places])))
    for each in schema.references:
        say(printable(f"reference {each.name}={each.subject}:{each.version}"))
    if sys.stdout.isatty():
        print("\n".join(map(_printable_line, readable_lines(schema))))
    else:
        write_output(schema.text.removesuffix("\n").encode() + b"\n")


def diff_versions(
    registry: SchemaRegistry, subject: str, old: int | str | None, new: int | str, *, as_json: bool
) -> None:
    """Compare two versions; by default, ``new`` with the one before it."""

    async def read() -> tuple[RegisteredSchema, RegisteredSchema]:
        later = await _version(registry, subject, new)
        earlier = old or max(
            (each for each in await registry.versions(subject) if each < later.version),
            default=None,
        )
        if earlier is None:
            raise CommandError(
                f"subject {subject!r} has no version before {later.version}; to compare it with a "
                "file, specify --file"
            )
        return await _version(registry, subject, earlier), later

    earlier, later = run_client(read())
    _print_differences(earlier, _label(later), later.schema, as_json=as_json)


def diff_file(
    registry: SchemaRegistry, subject: str, old: int | str, file: SchemaFile, *, as_json: bool
) -> None:
    """Compare a version with a file, which is assumed to have the same references."""
    earlier = run_client(_version(registry, subject, old))
    schema = Schema(*file.read(earlier.schema.type), earlier.schema.references)
    _print_differences(earlier, file.name, schema, as_json=as_json)


def _print_differences(old: RegisteredSchema, label: str, new: Schema, *, as_json: bool) -> None:
    hunks = differences(old.schema, new)
    if as_json:
        print_json({"old": _label(old), "new": label, "hunks": msgspec.to_builtins(hunks)})
    elif hunks:
        click.secho(f"--- {printable(_label(old))}\n+++ {printable(label)}", bold=True)
        for hunk in hunks:
            click.secho(hunk.header, fg="cyan")
            for line in hunk.lines:
                click.secho(line.sign + _printable_line(line.text), fg=_COLOURS[line.sign])
    else:
        say("there are no differences")


async def _version(registry: SchemaRegistry, subject: str, version: int | str) -> RegisteredSchema:
    """A version that is specified by its number may be soft-deleted."""
    return await registry.version(subject, version, deleted=isinstance(version, int))


def _label(version: RegisteredSchema) -> str:
    return f"{version.subject} version {version.version} (id {version.id})"


def _printable_line(line: str) -> str:
    return "\t".join(map(printable, line.split("\t")))
