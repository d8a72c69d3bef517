"""Options and help of ``ottla backup`` and ``ottla restore``; the other modules implement them."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, TypeVar

import click

from ottla.cli.arguments import AtTime, parse_broker_ids, parse_settings, time_option
from ottla.cli.connection import Connection, connection_options
from ottla.model.errors import InvalidConfigError
from ottla.model.store_location import parse_location

R = TypeVar("R")

_DIRECTORY = click.Path(file_okay=False, path_type=Path)


def _location(context: click.Context, parameter: click.Parameter, text: str) -> str:
    try:
        location = parse_location(text)
    except InvalidConfigError as error:
        raise click.BadParameter(str(error)) from None
    if isinstance(location, Path):
        _DIRECTORY.convert(text, parameter, context)
    return text


_directory_argument = click.argument("directory", metavar="DIR", callback=_location)
_json_option = click.option("--json", "as_json", is_flag=True, help="Print JSON.")


def _number_option(text: str) -> Callable[[Callable[..., R]], Callable[..., R]]:
    return click.option("--backup", "number", type=click.IntRange(min=1), metavar="N", help=text)


def _ids_option(name: str, text: str) -> Callable[[Callable[..., R]], Callable[..., R]]:
    return click.option(
        name, metavar="IDS", callback=lambda _c, _p, ids: parse_broker_ids(ids), help=text
    )


@click.group
def backup() -> None:
    """Create, list, verify and prune backups of a cluster.

    A directory holds the numbered backups of one cluster, which share their unchanged files.
    'ottla restore' restores one.

    DIR may be in a bucket: s3://BUCKET/PATH, gs://BUCKET/PATH or az://CONTAINER/PATH. Append
    ?endpoint=https://HOST:PORT for another provider. Keys come from the cloud's own environment
    variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
    """


@backup.command
@_directory_argument
@click.option("--full", is_flag=True, help="Copy everything again, for example after damage.")
@_json_option
@connection_options
def create(directory: str, *, full: bool, as_json: bool, connection: Connection) -> None:
    """Back up a running cluster to the directory or bucket DIR.

    The backup has all records, settings, users, rules, quotas, schemas and group offsets that were
    acknowledged before it began. Only what has changed since the last backup in DIR is copied.
    """
    from ottla.cli.backup import run  # noqa: PLC0415 -- brings gRPC along

    run.create(connection, directory, full=full, as_json=as_json)


@backup.command(name="list")
@_directory_argument
@_number_option("List the topics of this backup instead.")
@_json_option
def list_(directory: str, *, number: int | None, as_json: bool) -> None:
    """List the backups in the directory or bucket DIR."""
    from ottla.cli.backup import run  # noqa: PLC0415

    run.list_(directory, number=number, as_json=as_json)


@backup.command
@_directory_argument
@_number_option("Verify only this backup.")
@_json_option
def verify(directory: str, *, number: int | None, as_json: bool) -> None:
    """Compare every file of the backups in DIR with its checksum.

    The exit status is 1 if a file is missing or damaged.
    """
    from ottla.cli.backup import run  # noqa: PLC0415

    run.verify(directory, number=number, as_json=as_json)


@backup.command
@_directory_argument
@click.option("--keep", type=click.IntRange(min=1), metavar="N", help="Keep the newest N backups.")
@click.option(
    "--keep-since",
    metavar="TIME",
    callback=time_option,
    help="Keep the backups since this time: 30d (ago), or 2026-01-31T12:00:00Z.",
)
@click.option("--dry-run", is_flag=True, help="Only show which backups would be removed.")
def prune(directory: str, *, keep: int | None, keep_since: AtTime | None, dry_run: bool) -> None:
    """Remove old backups from DIR, and the records that only they have.

    This is how records that the cluster has deleted leave the directory too. The newest backup is
    always kept, and is verified first; in a bucket, only by the sizes of its files.
    """
    from ottla.cli.backup import run  # noqa: PLC0415

    if keep is None and keep_since is None:
        raise click.UsageError("specify --keep, --keep-since or both")
    since_ms = None if keep_since is None else keep_since.timestamp_ms
    run.prune(directory, keep=keep or 1, since_ms=since_ms, dry_run=dry_run)


@click.command
@_directory_argument
@_number_option("The backup to restore.  [default: the newest, or the first that reaches --until]")
@click.option(
    "--until",
    metavar="TIME",
    callback=time_option,
    help="Restore records up to this time: 2026-01-31T12:00:00Z, or 1h30m (ago).",
)
@click.option(
    "--config",
    "configs",
    metavar="KEY=VALUE",
    multiple=True,
    callback=lambda _c, _p, texts: parse_settings(texts),
    help="Change a setting of the restored topics, e.g. retention.ms=-1; can be repeated.",
)
@click.option("--topic", metavar="NAME", help="Restore only this topic, into a running cluster.")
@click.option("--as", "new_name", metavar="NAME", help="With --topic: the name of the new topic.")
@click.option(
    "--data",
    type=_DIRECTORY,
    metavar="DATA",
    help="Restore the whole cluster into DATA/broker-0, DATA/broker-1 and so on.",
)
@click.option("--node-id", type=click.IntRange(min=0), metavar="ID", help="Write only this broker.")
@click.option(
    "--log-dir",
    type=_DIRECTORY,
    metavar="PATH",
    help="With --node-id, instead of --data: that broker's log.dir.",
)
@_ids_option("--broker-ids", "The new cluster's brokers, e.g. 0,1,2.  [default: as in the backup]")
@_ids_option("--voter-ids", "The ids in its controller.quorum.voters.  [default: as in the backup]")
@click.option(
    "--skip-damaged",
    is_flag=True,
    help="Verify the backup first, and leave out the records of missing and damaged files.",
)
@click.option("--yes", "-y", is_flag=True, help="Do not ask after a warning.")
@connection_options
def restore(
    directory: str,
    *,
    number: int | None,
    until: AtTime | None,
    configs: Mapping[str, str],
    topic: str | None,
    new_name: str | None,
    skip_damaged: bool,
    yes: bool,
    connection: Connection,
    **target: Any,  # noqa: ANN401 -- the fields of a Target
) -> None:
    """Restore a cluster or one topic from the backups in the directory or bucket DIR.

    With --data or --log-dir, this writes the data directories of a new cluster, which you then
    start. With --topic, it creates a new topic in a running cluster. Records keep their offsets.
    Existing data is never overwritten.
    """
    of_cluster = [f"--{key.replace('_', '-')}" for key in target if target[key] not in (None, ())]
    if topic is not None and of_cluster:
        raise click.UsageError(f"--topic restores into a running cluster; remove {of_cluster[0]}")
    if topic is None and new_name is not None:
        raise click.UsageError("--as needs --topic")
    if topic is None and (target["data"] is None) == (target["log_dir"] is None):
        raise click.UsageError("specify exactly one of --data, --log-dir and --topic")
    if target["log_dir"] is not None and target["node_id"] is None:
        raise click.UsageError("--log-dir needs --node-id")

    from ottla.cli.backup import restoring  # noqa: PLC0415 -- brings gRPC along

    until_ms = None if until is None else until.timestamp_ms
    selection = restoring.select(directory, number, topic, until_ms=until_ms, configs=configs)
    if skip_damaged:
        restoring.skip_damaged(selection)
    if topic is None:
        restoring.cluster(selection, restoring.Target(**target), yes=yes)
    else:
        restoring.topic(connection, selection, topic if new_name is None else new_name, yes=yes)
