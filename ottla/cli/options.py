"""Options that several commands share."""

from __future__ import annotations

import click

from ottla.cli.arguments import time_option

json_option = click.option("--json", "as_json", is_flag=True, help="Print JSON.")
yes_option = click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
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
