"""Options and help of ``ottla erase``; ``run.py`` and ``status.py`` implement them."""

import os
import re
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, BinaryIO, Final

import click

from ottla.cli.arguments import time_option
from ottla.cli.connection import Connection, connection_options
from ottla.cli.options import json_option, yes_option
from ottla.cli.schema_registry import schema_registry_option
from ottla.common.config.quantities import duration_ms_of

if TYPE_CHECKING:
    from ottla.cli.erase.key_file import GivenKey
    from ottla.model.erasure_requests import OffsetRange


_RANGE: Final = re.compile(r"(?:(.+)-)?([0-9]{1,9}):([0-9]{1,18})(?:-([0-9]{1,18}))?")


class _CommandWithSubcommands(click.Group):
    """A command with arguments of its own, unless its first word names a subcommand."""

    allow_interspersed_args = True
    allow_extra_args = False

    def make_context(
        self,
        info_name: str | None,
        args: list[str],
        parent: click.Context | None = None,
        **extra: Any,  # noqa: ANN401 -- click's
    ) -> click.Context:
        if args and args[0] in self.commands:
            name = f"{info_name} {args[0]}"
            return self.commands[args[0]].make_context(name, args[1:], parent, **extra)
        return super().make_context(info_name, args, parent, **extra)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        return click.Command.parse_args(self, ctx, args)

    def invoke(self, ctx: click.Context) -> object:
        return click.Command.invoke(self, ctx)


def _wait_ms(_context: click.Context, _parameter: click.Parameter, text: str | None) -> int:
    try:
        return 0 if text is None else duration_ms_of(text)
    except ValueError as error:
        raise click.BadParameter(str(error)) from None


_backups_option = click.option(
    "--backups",
    metavar="DIR",
    multiple=True,
    help="Also store the erasures with the backups in this directory or bucket, which has another "
    "path here, or which the cluster does not know yet; can be repeated.",
)


@click.group(cls=_CommandWithSubcommands, subcommand_metavar="")
@click.argument("topics", metavar="[TOPIC]...", nargs=-1)
@click.option(
    "--key",
    "keys",
    metavar="KEY",
    multiple=True,
    help="Erase the records with this key, also where it is stored with a schema, as JSON or as a "
    "binary number. Fields are written as order=7,line=2. Can be repeated.",
)
@click.option(
    "--where",
    "conditions",
    metavar="[TOPIC:]FIELD=VALUE",
    multiple=True,
    help="Erase the records whose key or value has this field, such as orders:customer_id=777. "
    "With TOPIC, it is that topic's only selection. Can be repeated to erase further records.",
)
@click.option(
    "--keys-from",
    "key_files",
    metavar="FILE",
    type=click.File("rb"),
    multiple=True,
    help="Read keys from lines, a CSV file or a JSON array; - is standard input. Can be repeated.",
)
@click.option("--column", metavar="NAME", help="The column of the CSV file that has the keys.")
@click.option("--exact", "is_exact", is_flag=True, help="Compare keys only byte for byte.")
@click.option("--hex", "is_hex", is_flag=True, help="Keys are exact bytes in hexadecimal.")
@click.option(
    "--offsets",
    metavar="RANGE",
    multiple=True,
    help="Erase offsets of one partition, such as 0:100-199 or 0:100; both ends are included. Can "
    "be repeated for other partitions.",
)
@click.option(
    "--from-timestamp",
    "since",
    metavar="TIME",
    callback=time_option,
    help="Erase records with a timestamp from TIME on: 1h30m (that long ago), "
    "2026-01-31T12:00:00Z, or milliseconds since 1970.",
)
@click.option(
    "--until",
    metavar="TIME",
    callback=time_option,
    help="Erase records with a timestamp up to and including TIME.",
)
@click.option(
    "--id", "erasure_id", metavar="ID", help="Name the erasure, e.g. after a ticket. It is stored."
)
@_backups_option
@click.option("--dry-run", is_flag=True, help="Only count the matching records.")
@yes_option
@json_option
@schema_registry_option
@connection_options
def erase(
    *,
    connection: Connection,
    backups: Sequence[str],
    dry_run: bool,
    yes: bool,
    as_json: bool,
    **options: Any,  # noqa: ANN401 -- click's
) -> None:
    """Erase the records of keys, fields, offsets or times everywhere, after confirmation.

    It erases the matching records that were written until now, with all that Ottla has derived from
    them: dead letters, results of jobs, the state of stream applications, and the rows of loaders.
    All other records keep their offsets.
    """
    keys = _keys(*map(options.pop, ("keys", "key_files", "column")), is_hex=options["is_hex"])
    from ottla.cli.erase.conditions import selections_in  # noqa: PLC0415

    fields = selections_in(options.pop("conditions"), options["topics"], has_keys=bool(keys))
    topics = [name for name in options.pop("topics") if all(it.topic != name for it in fields)]
    if not topics and (keys or not fields):
        raise click.UsageError("specify a TOPIC" + " for the keys" * bool(keys))
    named = [*topics, *(each.topic for each in fields)]
    offsets = [_offset_range(text, named) for text in options.pop("offsets")]
    if topics and not keys and fields:
        raise click.UsageError(
            f"topic {topics[0]} has no selection; specify --key or --where for it"
        )
    if topics and not (keys or offsets or options["since"] or options["until"]):
        raise click.UsageError(
            "specify --key, --keys-from, --where, --offsets, --from-timestamp or --until"
        )
    from ottla.cli.erase import run  # noqa: PLC0415 -- brings gRPC along

    options["is_exact"] |= options.pop("is_hex")
    selection = run.Selection(topics=topics, fields=fields, keys=keys, offsets=offsets, **options)
    if dry_run:
        run.preview(connection, selection, as_json=as_json)
    else:
        run.erase(connection, selection, backups=backups, yes=yes, as_json=as_json)


@erase.command(short_help="Show what is erased, and what still has the records.")
@click.argument("ids", metavar="[ID]...", nargs=-1)
@click.option(
    "--wait",
    "wait_ms",
    metavar="DURATION",
    callback=_wait_ms,
    help="Wait at most this long for the erasures to be done, e.g. 15m.",
)
@_backups_option
@click.option("--all", "shows_all", is_flag=True, help="Show all erasures, not the last 20.")
@json_option
@connection_options
def status(ids: Sequence[str], *, connection: Connection, **options: Any) -> None:  # noqa: ANN401
    """Show what is erased, and what may still have the records.

    Exits with status 0 only if every broker, location of backups, loader and stream application has
    confirmed the erasure.
    """
    from ottla.cli.erase.status import show_status  # noqa: PLC0415 -- brings gRPC along

    if not show_status(connection, ids, **options):
        raise click.exceptions.Exit(1)


@erase.command(short_help="Stop waiting for backups, a loader or an application that is gone.")
@click.argument("name")
@yes_option
@connection_options
def forget(name: str, *, connection: Connection, yes: bool) -> None:
    """Let erasures stop waiting for a location of backups, a loader or an application's instance.

    Delete its data first, because Ottla can no longer check it. NAME is as `ottla erase status`
    shows it. One that still runs is waited for again.
    """
    from ottla.cli.erase import run  # noqa: PLC0415 -- brings gRPC along

    run.forget(connection, name, yes=yes)


def _keys(
    texts: Sequence[str], files: Sequence[BinaryIO], column: str | None, *, is_hex: bool
) -> list[GivenKey]:
    from ottla.cli.erase.key_file import GivenKey, read_keys  # noqa: PLC0415 -- brings msgspec

    if column is not None and not files:
        raise click.UsageError("--column needs --keys-from")
    if "" in texts:  # probably an unset variable
        raise click.UsageError("a --key is empty; specify the key")
    keys = [
        GivenKey(os.fsencode(text), f"--key number {number}" if len(texts) > 1 else "--key")
        for number, text in enumerate(texts, 1)
    ]
    for file in files:
        keys += read_keys(file, str(file.name), column=column)
    return [GivenKey(_hex_bytes(*key), key.place) for key in keys] if is_hex else keys


def _hex_bytes(text: bytes, place: str) -> bytes:
    try:
        return bytes.fromhex(text.decode().removeprefix("0x"))
    except ValueError:
        raise click.UsageError(f"{place} is not hexadecimal; specify e.g. 00ff") from None


def _offset_range(text: str, topics: Sequence[str]) -> OffsetRange:
    from ottla.model.erasure_requests import OffsetRange  # noqa: PLC0415

    found = _RANGE.fullmatch(text)
    if not found or not (offsets := range(int(found[3]), int(found[4] or found[3]) + 1)):
        raise click.UsageError(
            f"{text!r} is not a range of offsets; specify PARTITION:FIRST-LAST, such as 0:100-199"
        )
    if found[1] is not None and found[1] not in topics:
        raise click.UsageError(f"the offsets {text} are not of {topics[0]}; specify one topic")
    return OffsetRange(partition=int(found[2]), start_offset=offsets.start, end_offset=offsets.stop)
