"""Options and help of the ``ottla connect`` commands that check and repair a loader's tables."""

from collections.abc import Sequence

import click

from ottla.cli.connect.options import name_argument, worker_option
from ottla.cli.failure import CommandError
from ottla.cli.options import (
    all_letters_option,
    json_option,
    letter_ids,
    selected_letters,
    yes_option,
)


@click.command
@name_argument
@click.option(
    "--table",
    "tables",
    metavar="[SCHEMA.]TABLE",
    multiple=True,
    help="Compare only this table of the source; can be repeated.",
)
@click.option(
    "--repair",
    is_flag=True,
    help="Delete the extra rows, and have the connector copy the tables that differ again.",
)
@json_option
@worker_option
def verify(name: str, *, tables: Sequence[str], repair: bool, as_json: bool, worker: str) -> None:
    """Compare a loader's tables with their source, and name the rows that differ.

    Both databases may be written to meanwhile. The command connects to them itself, so run it as
    the worker's user, or set PGPASSWORD. It exits with 1 unless all tables are equal.
    """
    try:
        from ottla.cli.connect import verify as work  # noqa: PLC0415 -- needs an extra
    except ImportError as error:
        raise CommandError(
            "this command needs PostgreSQL's driver; install Ottla with the extra 'loader'"
        ) from error
    work.verify(worker, name, tables, repair=repair, as_json=as_json)


@click.command
@name_argument
@letter_ids
@click.option(
    "--max",
    "limit",
    type=click.IntRange(min=1, max=10_000),
    metavar="COUNT",
    default=100,
    show_default=True,
    help="List at most this many.",
)
@json_option
@worker_option
def dead_letters(name: str, ids: Sequence[str], *, limit: int, as_json: bool, worker: str) -> None:
    """List the records that a loader has set aside, with their causes.

    An ID is from the first column, or is a range such as 3-9. Long keys and values are shortened;
    the destination's table ottla.dead_letters has them whole.
    """
    from ottla.cli.connect import letters  # noqa: PLC0415 -- only what the command needs

    letters.list_(worker, name, ids or None, limit=limit, as_json=as_json)


@click.command
@name_argument
@letter_ids
@all_letters_option
@worker_option
def resend(name: str, ids: Sequence[str], *, wants_all: bool, worker: str) -> None:
    """Have a loader try dead letters again. No other reader of their topics gets them."""
    selected = selected_letters(ids, wants_all=wants_all)
    from ottla.cli.connect import letters  # noqa: PLC0415 -- only what the command needs

    letters.resend(worker, name, selected)


@click.command
@name_argument
@letter_ids
@all_letters_option
@yes_option
@worker_option
def discard(name: str, ids: Sequence[str], *, wants_all: bool, yes: bool, worker: str) -> None:
    """Discard dead letters of a loader, after confirmation."""
    selected = selected_letters(ids, wants_all=wants_all)
    from ottla.cli.connect import letters  # noqa: PLC0415 -- only what the command needs

    letters.discard(worker, name, selected, yes=yes)


COMMANDS = (verify, dead_letters, resend, discard)
