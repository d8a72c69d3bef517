"""Options and help of ``ottla schema``; ``reading``, ``changing`` and ``copying`` implement it."""

import functools
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, Final

import click

from ottla.cli.connection import Connection, connection_options
from ottla.cli.options import json_option, yes_option
from ottla.cli.schema.files import SchemaFile
from ottla.cli.schema_registry import open_registry, schema_registry_option
from ottla.common.schemas.model import CompatibilityLevel, SchemaType
from ottla.model.registry import MODES, NUMBER_MAX

if TYPE_CHECKING:
    from ottla.client.schemas.registry import SchemaRegistry


LATEST: Final = "latest"


def _check_text(
    _context: click.Context, _parameter: click.Parameter, text: str | None
) -> str | None:
    if text is not None and text != text.encode(errors="replace").decode():
        raise click.BadParameter(f"{text!a} is not valid UTF-8")
    return text


def _parse_version(
    _context: click.Context, _parameter: click.Parameter, text: str | None
) -> int | str | None:
    if text is not None and _version_in(text) is None:
        raise click.BadParameter(f"{text!r} is not a version; use a number from 1, or {LATEST}")
    return None if text is None else _version_in(text)


def _version_in(text: str) -> int | str | None:
    if text.isascii() and text.isdecimal() and len(text) <= len(str(NUMBER_MAX)):
        return int(text) or None
    return LATEST if text == LATEST else None


def _parse_references(texts: Sequence[str]) -> list[tuple[str, str, int | str]]:
    references = []
    for text in texts:
        name, _, target = text.partition("=")
        subject, colon, last = target.rpartition(":")
        version = _version_in(last) if colon else None
        if version is None:
            subject, version = target, LATEST
        if not name or not subject or not text.isprintable():
            raise click.BadParameter(
                f"{text!r} is not NAME=SUBJECT or NAME=SUBJECT:VERSION, e.g. money.proto=money:2"
            )
        references.append((name, subject, version))
    return references


def _registry_options[R](function: Callable[..., R]) -> Callable[..., R]:
    """Give a command the options that select a registry, and its function a client."""

    @functools.wraps(function)
    def with_registry(*, connection: Connection, schema_registry: str | None, **others: Any) -> R:  # noqa: ANN401 -- click's
        return function(open_registry(connection, schema_registry), **others)

    return schema_registry_option(connection_options(with_registry))


_type_option = click.option(
    "--type",
    "schema_type",
    type=click.Choice([each.lower() for each in SchemaType], case_sensitive=False),
    help="Format of the file.  [default: by its name: .avsc, .proto or .json]",
)
_reference_option = click.option(
    "--reference",
    "references",
    metavar="NAME=SUBJECT[:VERSION]",
    multiple=True,
    callback=lambda _context, _parameter, texts: _parse_references(texts),
    help="A registered schema that the file uses, by the name of its Avro type, Protobuf import or "
    "$ref; can be repeated.  [default version: the latest]",
)


@click.group
def schema() -> None:
    """List, register, check, compare, delete and copy schemas.

    A subject is the history of one schema. Serializers use TOPIC-value and TOPIC-key.
    """


@schema.command(name="list")
@click.argument("subject", callback=_check_text, required=False)
@click.option(
    "--prefix",
    callback=_check_text,
    default="",
    metavar="TEXT",
    help="List only subjects with this prefix.",
)
@click.option("--deleted", is_flag=True, help="Include what is soft-deleted.")
@json_option
@_registry_options
def list_(
    registry: SchemaRegistry, *, subject: str | None, prefix: str, deleted: bool, as_json: bool
) -> None:
    """List subjects, or the versions of SUBJECT."""
    from ottla.cli.schema import reading  # noqa: PLC0415 -- brings gRPC along

    if subject is None:
        reading.list_subjects(registry, prefix=prefix, deleted=deleted, as_json=as_json)
    elif prefix:
        raise click.UsageError("specify either SUBJECT or --prefix")
    else:
        reading.list_versions(registry, subject, deleted=deleted, as_json=as_json)


@schema.command
@click.argument("subject", callback=_check_text, required=False)
@click.option(
    "--version",
    callback=_parse_version,
    metavar="N",
    help="Show this version.  [default: the latest]",
)
@click.option(
    "--id",
    "schema_id",
    type=click.IntRange(1, NUMBER_MAX),
    metavar="ID",
    help="Show the schema with this id, which records carry.",
)
@json_option
@_registry_options
def show(
    registry: SchemaRegistry,
    *,
    subject: str | None,
    version: int | str | None,
    schema_id: int | None,
    as_json: bool,
) -> None:
    """Print a schema.

    A pipe or file gets the text as it is registered. Its id, type and references go to standard
    error.
    """
    from ottla.cli.schema import reading  # noqa: PLC0415 -- brings gRPC along

    if subject is not None and schema_id is None:
        reading.show_version(registry, subject, version or LATEST, as_json=as_json)
    elif schema_id is not None and subject is None and version is None:
        reading.show_id(registry, schema_id, as_json=as_json)
    else:
        raise click.UsageError("specify either SUBJECT, optionally with --version, or --id")


@schema.command
@click.argument("subject", callback=_check_text)
@click.argument("file")
@_type_option
@_reference_option
@click.option("--normalize", is_flag=True, help="Register the schema's normal form.")
@click.option(
    "--force",
    is_flag=True,
    help="Accept an Avro logical type for existing values, which may not fit it.",
)
@json_option
@_registry_options
def register(
    registry: SchemaRegistry,
    *,
    subject: str,
    file: str,
    schema_type: str | None,
    references: Sequence[tuple[str, str, int | str]],
    normalize: bool,
    force: bool,
    as_json: bool,
) -> None:
    """Add the schema in FILE to SUBJECT, if it is new.

    FILE may be - for standard input. The exit statuses are those of check.
    """
    from ottla.cli.schema import changing  # noqa: PLC0415 -- brings gRPC along

    source = SchemaFile(file, schema_type, references)
    changing.register(registry, subject, source, normalize=normalize, force=force, as_json=as_json)


@schema.command
@click.argument("subject", callback=_check_text)
@click.argument("file")
@_type_option
@_reference_option
@click.option(
    "--version",
    callback=_parse_version,
    metavar="N",
    help="Compare only with this version.  [default: those that the subject's level requires]",
)
@json_option
@_registry_options
def check(
    registry: SchemaRegistry,
    *,
    subject: str,
    file: str,
    schema_type: str | None,
    references: Sequence[tuple[str, str, int | str]],
    version: int | str | None,
    as_json: bool,
) -> None:
    """Check that FILE is valid and compatible with SUBJECT.

    Nothing is registered. Exit statuses:

    \b
    0  compatible, or the subject has no versions yet
    1  not checked, e.g. because the registry is unavailable
    3  incompatible
    4  not a valid schema
    """  # noqa: D301 -- click needs the backspace
    from ottla.cli.schema import changing  # noqa: PLC0415 -- brings gRPC along

    source = SchemaFile(file, schema_type, references)
    changing.check(registry, subject, source, version=version, as_json=as_json)


@schema.command
@click.argument("subject", callback=_check_text)
@click.argument("old", callback=_parse_version, required=False)
@click.argument("new", callback=_parse_version, required=False)
@click.option("--file", metavar="FILE", help="Compare with this file instead of a version NEW.")
@json_option
@_registry_options
def diff(
    registry: SchemaRegistry,
    *,
    subject: str,
    old: int | str | None,
    new: int | str | None,
    file: str | None,
    as_json: bool,
) -> None:
    """Compare two versions, or a version and a file.

    By default, NEW is the latest version, and OLD the one before. With --file, OLD is the latest.
    """
    from ottla.cli.schema import reading  # noqa: PLC0415 -- brings gRPC along

    if file is None:
        reading.diff_versions(registry, subject, old, new or LATEST, as_json=as_json)
    elif new is None:
        reading.diff_file(registry, subject, old or LATEST, SchemaFile(file), as_json=as_json)
    else:
        raise click.UsageError("specify either NEW or --file")


@schema.command
@click.argument("subject", callback=_check_text)
@click.option("--version", callback=_parse_version, metavar="N", help="Delete only this version.")
@click.option(
    "--permanent",
    is_flag=True,
    help="Also remove the schemas. Records that carry their ids can then no longer be decoded.",
)
@yes_option
@json_option
@_registry_options
def delete(
    registry: SchemaRegistry,
    *,
    subject: str,
    version: int | str | None,
    permanent: bool,
    yes: bool,
    as_json: bool,
) -> None:
    """Delete a subject or one version, after confirmation.

    By default the deletion is soft: consumers can still look the schemas up by their ids.
    """
    from ottla.cli.schema import changing  # noqa: PLC0415 -- brings gRPC along

    changing.delete(registry, subject, version, permanent=permanent, yes=yes, as_json=as_json)


def _setting_command(name: str, values: Sequence[str], help_text: str) -> None:
    @schema.command(name=name, help=help_text)
    @click.argument("subject", callback=_check_text, required=False)
    @click.option(
        "--set",
        "value",
        type=click.Choice(values, case_sensitive=False),
        metavar="VALUE",
        help=f"One of {', '.join(values)}.",
    )
    @click.option("--reset", is_flag=True, help="Restore the inherited or default value.")
    @yes_option
    @json_option
    @_registry_options
    def command(
        registry: SchemaRegistry,
        *,
        subject: str | None,
        value: str | None,
        reset: bool,
        yes: bool,
        as_json: bool,
    ) -> None:
        from ottla.cli.schema import changing  # noqa: PLC0415 -- brings gRPC along

        if value and reset:
            raise click.UsageError("specify either --set or --reset")
        if name == "compatibility" and (value or reset):
            changing.confirm_compatibility(registry, subject, value, yes=yes)
        changing.setting(registry, name, subject, value=value, reset=reset, as_json=as_json)


_setting_command(
    "compatibility",
    [str(each) for each in CompatibilityLevel],
    "Show or set a compatibility level.\n\nWithout SUBJECT, it is that of the whole registry.",
)
_setting_command(
    "mode", list(MODES), "Show or set a mode.\n\nWithout SUBJECT, it is that of the whole registry."
)


@schema.command
@click.option(
    "--from",
    "source",
    required=True,
    metavar="URL",
    help="The registry to copy, with $OTTLA_SOURCE_REGISTRY_USER and _PASSWORD, or _TOKEN.",
)
@click.option(
    "--prefix",
    callback=_check_text,
    default="",
    metavar="TEXT",
    help="Copy only subjects with this prefix, and those that they refer to.",
)
@click.option(
    "--id-gap",
    type=click.IntRange(min=0),
    default=1000,
    show_default=True,
    metavar="N",
    help="Leave this many ids free for schemas that the source gets later.",
)
@click.option("--dry-run", is_flag=True, help="Show what would be copied, and any conflicts.")
@json_option
@_registry_options
def copy(
    registry: SchemaRegistry, *, source: str, prefix: str, id_gap: int, dry_run: bool, as_json: bool
) -> None:
    """Copy another registry with its ids, versions and settings.

    The source is only read. Repeat the command to continue an interrupted copy, or to copy what is
    new. If an id or a version has a different schema here, nothing is changed.
    """
    from ottla.cli.schema import copying  # noqa: PLC0415 -- brings gRPC along

    copying.copy(source, registry, prefix=prefix, id_gap=id_gap, dry_run=dry_run, as_json=as_json)
