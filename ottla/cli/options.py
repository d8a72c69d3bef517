"""Options that several commands share."""

from collections.abc import Sequence

import click

from ottla.cli.arguments import time_option
from ottla.common.config.quantities import size_bytes_of

json_option = click.option("--json", "as_json", is_flag=True, help="Print JSON.")
yes_option = click.option("--yes", "-y", is_flag=True, help="Do not ask for confirmation.")


def _size_limit(
    _context: click.Context, _parameter: click.Parameter, text: str | None
) -> dict[str, str]:
    """Return the setting that ``--max-size`` stands for."""
    if text is None:
        return {}
    try:
        return {"max.topic.bytes": str(-1 if text == "none" else size_bytes_of(text))}
    except ValueError as error:
        raise click.BadParameter(str(error)) from None


max_size_option = click.option(
    "--max-size",
    "size_limit",
    metavar="SIZE",
    callback=_size_limit,
    help="Reject producers at this size, e.g. 10GB, or none. Each partition gets an equal share, "
    "and nothing is deleted. Sets max.topic.bytes.",
)
replication_factor_option = click.option(
    "--replication-factor",
    type=click.IntRange(min=1),
    metavar="N",
    help="Number of replicas per partition.  [default: the broker's default.replication.factor]",
)
to_offset_option = click.option(
    "--to-offset", type=click.IntRange(min=0), metavar="N", help="Reset to this offset."
)
to_timestamp_option = click.option(
    "--to-timestamp",
    metavar="TIME",
    callback=time_option,
    help="Reset to the first record at or after this time: 1h30m (that long ago), "
    "2026-01-31T12:00:00Z, or milliseconds since 1970.",
)


letter_ids = click.argument("ids", metavar="[ID]...", nargs=-1)
all_letters_option = click.option(
    "--all", "wants_all", is_flag=True, help="Select all dead letters."
)


def selected_letters(ids: Sequence[str], *, wants_all: bool) -> Sequence[str] | None:
    """Return the ids of the dead letters that a command is for; ``None`` stands for all."""
    if bool(ids) == wants_all:
        raise click.UsageError("specify either the IDs of dead letters or --all")
    return ids or None
