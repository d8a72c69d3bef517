"""Options and help of ``ottla key``; :mod:`ottla.cli.key.run` implements it."""

import functools
import os
import sys
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

import click

from ottla.cli.arguments import headers_option
from ottla.cli.connection import Connection, connection_options
from ottla.cli.failure import CommandError
from ottla.cli.options import json_option
from ottla.cli.output import say
from ottla.cli.records.format import Template, format_option, format_writer
from ottla.cli.records.schema_choice import (
    SchemaChoice,
    key_choice,
    key_schema_option,
    schema_options,
)
from ottla.cli.schema_registry import schema_registry_option
from ottla.common.config.quantities import duration_ms_of
from ottla.model.keys import ABSENT, OFFSET_MAX
from ottla.model.limits import BATCH_BYTES_MAX

if TYPE_CHECKING:
    from ottla.cli.key.printing import Printer
    from ottla.cli.key.run import KeyCommand

Command = Callable[..., int]


def _offset_option(name: str, description: str) -> Callable[[Command], Command]:
    return click.option(name, type=int, callback=_check_offset, metavar="N", help=description)


def _check_offset(_context: click.Context, _option: click.Parameter, n: int | None) -> int | None:
    if n is not None and not 0 <= n <= OFFSET_MAX:
        raise click.BadParameter(f"{n} is not the offset of a record")
    return n


def _not_empty(_context: click.Context, _option: click.Parameter, given: str | None) -> str | None:
    """An empty condition, as from a variable that is not set, would be ignored."""
    if given == "":
        raise click.BadParameter("it is empty; specify a value, or omit it")
    return given


def _key_options(function: Command) -> Command:
    """Give a command the spellings of keys, and its function ``command``."""

    @click.option("--hex", "is_hex", is_flag=True, help="KEY is bytes in hexadecimal.")
    @click.option(
        "--fields",
        "has_fields",
        is_flag=True,
        help="KEY is the primary key of a captured table, such as id=7 or order=7,line=2.",
    )
    @functools.wraps(function)
    def with_command(
        *,
        topic: str,
        is_hex: bool,
        has_fields: bool,
        schemas: SchemaChoice,
        connection: Connection,
        **others: Any,  # noqa: ANN401 -- click's
    ) -> int:
        if is_hex + has_fields + ("key" in schemas.required) > 1:
            raise click.UsageError("--hex, --fields and --key-schema cannot be combined")
        from ottla.cli.key.run import KeyCommand  # noqa: PLC0415 -- brings gRPC along

        schemas = schemas.without_implied(["key"] if is_hex or has_fields else [])
        command = KeyCommand(connection, topic, schemas, is_hex=is_hex, has_fields=has_fields)
        return function(command, **others)

    return with_command


def _reading(default_format: str) -> Callable[[Command], Command]:
    """Give a command the options of its output, and its function ``command`` and ``printer``."""

    def decorate(function: Command) -> Command:
        inner = _key_options(function)

        @format_option(default_format)
        @click.option("--no-newline", "-n", is_flag=True, help="Do not add a final line break.")
        @click.option("--raw", is_flag=True, help="Do not decode records that have a schema.")
        @click.option("--json", "as_json", is_flag=True, help="Print each record as JSON.")
        @key_schema_option
        @schema_registry_option
        @functools.wraps(inner)
        def with_printer(
            *,
            template: Template | None,
            no_newline: bool,
            raw: bool,
            as_json: bool,
            has_key_schema: bool | None,
            schema_registry: str | None,
            **others: Any,  # noqa: ANN401 -- click's
        ) -> int:
            if as_json and template is not None:
                raise click.UsageError("--json and --format cannot be combined")
            from ottla.cli.key.printing import Printer  # noqa: PLC0415 -- brings gRPC along

            printer = Printer(
                others["connection"],
                None if as_json else template or format_writer(default_format),
                registry_url=schema_registry,
                is_raw=raw,
                ends_line=not no_newline,
            )
            schemas = key_choice(others["topic"], schema_registry, has_schema=has_key_schema)
            return inner(printer=printer, schemas=schemas, **others)

        return with_printer

    return decorate


def _writing(function: Command) -> Command:
    """Give a command the conditions, and its function ``command`` and ``if_offset``."""
    inner = schema_options(connection_options(_key_options(function)))

    @_offset_option("--if-offset", "Write only if the key's last record has this offset.")
    @click.option("--if-absent", is_flag=True, help="Write only if the key is absent.")
    @click.option(
        "--incarnation",
        metavar="ID",
        callback=_not_empty,
        help="With --if-offset: fail if the topic was recreated or restored since --json printed "
        "this id.",
    )
    @click.option(
        "--header",
        "headers",
        metavar="NAME=VALUE",
        multiple=True,
        callback=headers_option,
        help="Add this header; can be repeated.",
    )
    @json_option
    @functools.wraps(inner)
    def with_condition(*, if_offset: int | None, if_absent: bool, **others: Any) -> int:  # noqa: ANN401 -- click's
        if if_absent and if_offset is not None:
            raise click.UsageError("--if-offset and --if-absent cannot be combined")
        if others["incarnation"] is not None and if_offset is None:
            raise click.UsageError("--incarnation needs --if-offset")
        return inner(if_offset=ABSENT if if_absent else if_offset, **others)

    return with_condition


# "\b" keeps the lines below it as they are.
@click.group(
    "key",
    epilog="""\b
Exit status:
  1  failed, and nothing was written
  3  a key is absent
  4  the condition does not hold, so nothing was written
  5  the outcome of the write is unknown
  6  no change was seen within --timeout""",
)
def key_group() -> None:
    """Read, write and list the keys of a topic that has key.index=true."""


@key_group.command
@click.argument("topic")
@click.argument("keys", metavar="KEY...", nargs=-1, required=True)
@connection_options
@_reading("%V")
def get(command: KeyCommand, *, keys: Sequence[str], printer: Printer) -> int:
    """Print the current value of each KEY.

    Exits with 3 if one is absent.
    """
    return command.run(command.get(keys, printer))


@key_group.command("list")
@click.argument("topic")
@click.option("--max", "limit", type=click.IntRange(min=1), metavar="N", help="Print at most N.")
@click.option("--cursor", metavar="TEXT", help="Continue where an earlier run with --max ended.")
@click.option("--hex", "is_hex", is_flag=True, help="Print the bytes in hexadecimal.")
@click.option("--raw", is_flag=True, help="Do not decode keys that have a schema.")
@click.option("--json", "as_json", is_flag=True, help="Print each key as JSON.")
@schema_registry_option
@connection_options
def list_keys(
    *,
    topic: str,
    limit: int | None,
    cursor: str | None,
    connection: Connection,
    **form: Any,  # noqa: ANN401 -- click's
) -> int:
    """Print the keys that have a value, one per line, in no promised order.

    A key that exists while the command runs is printed once. With --max, the cursor of the
    remaining keys is printed on standard error.
    """
    if form["is_hex"] and form["as_json"]:
        raise click.UsageError("--hex and --json cannot be combined")
    from ottla.cli.key.printing import KeyPrinter  # noqa: PLC0415 -- brings gRPC along
    from ottla.cli.key.run import KeyCommand  # noqa: PLC0415

    command = KeyCommand(
        connection, topic, key_choice(topic, None, has_schema=False), is_hex=False, has_fields=False
    )
    printer = KeyPrinter(connection, **form)
    return command.run(command.list_keys(printer, cursor=cursor, limit=limit))


@key_group.command
@click.argument("topic")
@click.argument("key")
@_offset_option("--after", "Print only records after this offset.")
@_offset_option("--before", "Print only records before this offset.")
@click.option("--newest-first", is_flag=True, help="Begin with the newest record.")
@click.option("--max", "limit", type=click.IntRange(min=1), metavar="N", help="Print at most N.")
@connection_options
@_reading(r"%o\t%V")
def history(command: KeyCommand, **options: Any) -> int:  # noqa: ANN401 -- click's
    """Print the records of KEY, oldest first. A compacted topic has no history.

    Only --json distinguishes a deletion from an empty value.
    """
    return command.run(command.history(**options))


@key_group.command
@click.argument("topic")
@click.argument("key")
@_offset_option("--after", "Wait until the key is written or deleted after this offset.")
@click.option(
    "--timeout",
    "timeout_ms",
    type=duration_ms_of,
    metavar="DURATION",
    help="Exit with 6 after this time, such as 30s.  [default: wait until Ctrl-C]",
)
@connection_options
@_reading("%V")
def wait(command: KeyCommand, **options: Any) -> int:  # noqa: ANN401 -- click's
    """Wait until KEY exists or changes, and print its value.

    Exits with 3 if it was deleted, or has expired.
    """
    return command.run(command.wait(**options))


@key_group.command
@click.argument("topic")
@click.argument("key")
@click.argument("value", default="-")
@_writing
def put(command: KeyCommand, *, value: str, **options: Any) -> int:  # noqa: ANN401 -- click's
    """Write VALUE to KEY, and print its offset.

    Without VALUE, or with -, the value is all of standard input, including a final line break.
    Exits with 4 after a conflict, and with 5 if the outcome is unknown.
    """
    content = _standard_input() if value == "-" else os.fsencode(value)
    return command.run(command.write(value=content, **options))


@key_group.command
@click.argument("topic")
@click.argument("key")
@_writing
def delete(command: KeyCommand, **options: Any) -> int:  # noqa: ANN401 -- click's
    """Write a tombstone for KEY, and print its offset.

    Exits with 4 after a conflict, and with 5 if the outcome is unknown.
    """
    return command.run(command.write(value=None, **options))


def _standard_input() -> bytes:
    if sys.stdin.isatty():
        say("Type the value, and end it with Ctrl-D.")
    content = sys.stdin.buffer.read(BATCH_BYTES_MAX + 1)
    if len(content) > BATCH_BYTES_MAX:
        raise CommandError(
            f"standard input has more than {BATCH_BYTES_MAX} bytes; write a smaller value"
        )
    return content
