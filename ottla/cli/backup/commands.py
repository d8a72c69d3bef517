"""Options and help of ``ottla backup`` and ``ottla restore``; the other modules implement them."""

import os
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import click

from ottla.cli.arguments import AtTime, parse_broker_ids, parse_configs, parse_settings, time_option
from ottla.cli.connection import Connection, connection_options
from ottla.cli.metrics_port import parse_listen_address
from ottla.cli.options import json_option, yes_option
from ottla.common.config.quantities import duration_ms_of
from ottla.model.errors import InvalidConfigError
from ottla.model.store_location import parse_location

INTERVAL_MIN_MS: Final = 1_000
"""Each backup makes transactions wait for a moment."""

_DIRECTORY = click.Path(file_okay=False, path_type=Path)


def _location(context: click.Context, parameter: click.Parameter, text: str) -> str:
    try:
        location = parse_location(text)
    except InvalidConfigError as error:
        if text and os.path.isdir(text):  # noqa: PTH112 -- never raises
            return str(Path(text).absolute())  # such as az:1, which only looks like a URL
        raise click.BadParameter(str(error)) from None
    if isinstance(location, Path):
        _DIRECTORY.convert(text, parameter, context)
    return text


_directory_argument = click.argument("directory", metavar="DIR", callback=_location)


def _number_option[R](text: str) -> Callable[[Callable[..., R]], Callable[..., R]]:
    return click.option("--backup", "number", type=click.IntRange(min=1), metavar="N", help=text)


def _ids_option[R](name: str, text: str) -> Callable[[Callable[..., R]], Callable[..., R]]:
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


def _interval_ms(_context: click.Context, _parameter: click.Parameter, text: str | None) -> int:
    try:
        interval_ms = 0 if text is None else duration_ms_of(text)
    except ValueError as error:
        raise click.BadParameter(str(error)) from None
    if text is not None and interval_ms < INTERVAL_MIN_MS:
        raise click.BadParameter(f"{text!r} is too short; specify at least 1s")
    return interval_ms


@backup.command
@_directory_argument
@click.option("--full", is_flag=True, help="Copy everything again, for example after damage.")
@click.option(
    "--every",
    "interval_ms",
    metavar="DURATION",
    callback=_interval_ms,
    help="Repeat at this interval, such as 1m, until Ctrl-C or SIGTERM. Failures are retried.",
)
@click.option(
    "--keep-since",
    metavar="TIME",
    callback=time_option,
    help="With --every: remove backups older than this, such as 30d. Of the others, keep all of "
    "the last hour, then one per hour, and after a day one per day.",
)
@click.option(
    "--keep",
    type=click.IntRange(min=1),
    metavar="N",
    help="With --every: keep the newest N backups, and otherwise only those of --keep-since.",
)
@click.option(
    "--metrics-listen",
    metavar="HOST:PORT",
    callback=parse_listen_address,
    help="With --every: serve Prometheus metrics, such as the time of the last backup.",
)
@click.option(
    "--shared",
    is_flag=True,
    help="With --every: take turns with the same command on other machines, so that backups "
    "continue if one of them fails.",
)
@click.option(
    "--report",
    is_flag=True,
    help="With --every: store the time of each backup in the topic _ottla_backups, so that the "
    "doctor command warns when backups stop.",
)
@json_option
@connection_options
def create(
    directory: str,
    *,
    full: bool,
    interval_ms: int,
    as_json: bool,
    connection: Connection,
    **repeated: Any,  # noqa: ANN401 -- the other fields of a Schedule
) -> None:
    """Back up a running cluster to the directory or bucket DIR.

    The backup has all records, settings, users, rules, quotas, schemas and group offsets that were
    acknowledged before it began. Only what has changed since the last backup in DIR is copied.

    If the cluster cannot serve some records, the backup has all others, and names what it lacks.
    The exit status is then 3.
    """
    if interval_ms:
        from ottla.cli.backup import repeating  # noqa: PLC0415 -- brings gRPC along

        schedule = repeating.Schedule(interval_ms=interval_ms, **repeated)
        repeating.repeat(connection, directory, schedule, full=full, as_json=as_json)
    elif given := [key for key in repeated if repeated[key]]:
        raise click.UsageError(f"--{given[0].replace('_', '-')} needs --every")
    else:
        from ottla.cli.backup import run  # noqa: PLC0415

        run.create(connection, directory, full=full, as_json=as_json)


@backup.command(name="list")
@_directory_argument
@_number_option("List the topics of this backup instead.")
@json_option
def list_(directory: str, *, number: int | None, as_json: bool) -> None:
    """List the backups in the directory or bucket DIR."""
    from ottla.cli.backup import run  # noqa: PLC0415

    run.list_(directory, number=number, as_json=as_json)


@backup.command
@_directory_argument
@_number_option("Verify only this backup.")
@json_option
def verify(directory: str, *, number: int | None, as_json: bool) -> None:
    """Compare every file of the backups in DIR with its checksum.

    The exit status is 1 if a file is missing or damaged, and otherwise 3 if the newest verified
    backup is incomplete. Damaged files are marked in DIR, so that no later backup uses them.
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
@yes_option
def prune(
    directory: str, *, keep: int | None, keep_since: AtTime | None, dry_run: bool, yes: bool
) -> None:
    """Remove old backups from DIR, and the records that only they have, after confirmation.

    This is how records that the cluster has deleted leave the directory too. The newest backup is
    always kept, and is verified first; in a bucket, only by the sizes of its files. The last
    complete backup is kept too.
    """
    from ottla.cli.backup import run  # noqa: PLC0415

    if keep is None and keep_since is None:
        raise click.UsageError("specify --keep, --keep-since or both")
    run.prune(directory, keep=keep or 1, since=keep_since, dry_run=dry_run, yes=yes)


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
    help="Change a setting of the restored topics, e.g. segment.ms=1d; can be repeated.",
)
@click.option("--topic", metavar="NAME", help="Restore only this topic, into a running cluster.")
@click.option("--as", "new_name", metavar="NAME", help="With --topic: the name of the new topic.")
@click.option(
    "--replace-recreated",
    is_flag=True,
    help="With --topic: restore beside running producers, which retry meanwhile. If they have "
    "recreated the deleted topic, replace it, and append its records to the restored ones.",
)
@click.option(
    "--with-offsets/--no-offsets",
    default=None,
    help="With --topic: whether to restore the groups' offsets. Running members then rejoin their "
    "groups.  [default: unless --as is given]",
)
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
    "--archive",
    metavar="DIR-OR-URL",
    help="The new cluster's archive, which gets the old records of archived topics.  "
    "[default: all records go to the disks]",
)
@click.option(
    "--skip-damaged",
    is_flag=True,
    help="Verify the backup first, and leave out the records of missing and damaged files. "
    "An incomplete backup needs this too.",
)
@click.option(
    "--apply-erasure",
    "applied",
    metavar="ID",
    multiple=True,
    help="If it is in doubt which records this erasure means in the backup, leave out all that it "
    "may mean; can be repeated.",
)
@click.option(
    "--skip-erasure",
    "skipped",
    metavar="ID",
    multiple=True,
    help="Restore the records for which this erasure is in doubt; can be repeated.",
)
@click.option(
    "--cluster",
    metavar="ID",
    help="From an archive: the cluster to restore, if DIR has several.",
)
@click.option(
    "--name",
    "names",
    metavar="ID=NAME[:PARTITIONS]",
    multiple=True,
    callback=lambda _c, _p, texts: parse_configs(texts),
    help="From an archive: the name of a topic that has no description; can be repeated.",
)
@yes_option
@connection_options
def restore(
    directory: str,
    *,
    number: int | None,
    until: AtTime | None,
    configs: Mapping[str, str],
    topic: str | None,
    new_name: str | None,
    replace_recreated: bool,
    with_offsets: bool | None,
    skip_damaged: bool,
    applied: Sequence[str],
    skipped: Sequence[str],
    cluster: str | None,
    names: Mapping[str, str],
    yes: bool,
    connection: Connection,
    **target: Any,  # noqa: ANN401 -- the fields of a Target
) -> None:
    """Restore a cluster or one topic from the backups in the directory or bucket DIR.

    With --data or --log-dir, this writes the data directories of a new cluster, which you then
    start. With --topic, it creates a new topic in a running cluster. Records keep their offsets.
    Existing records are never overwritten. Their retention counts from the restore.

    If there is no backup, DIR may be the archive of the lost cluster. That restores its archived
    records, their topics' settings and the schemas, and does not change the archive.
    """
    of_cluster = [f"--{key.replace('_', '-')}" for key in target if target[key] not in (None, ())]
    if topic is not None and of_cluster:
        raise click.UsageError(f"--topic restores into a running cluster; remove {of_cluster[0]}")
    of_topic = {
        "--as": new_name is not None,
        "--replace-recreated": replace_recreated,
        "--with-offsets" if with_offsets else "--no-offsets": with_offsets is not None,
    }
    if topic is None and any(of_topic.values()):
        raise click.UsageError(f"{next(key for key in of_topic if of_topic[key])} needs --topic")
    if replace_recreated and new_name is not None:
        raise click.UsageError("--replace-recreated restores under the same name; remove --as")
    if topic is None and (target["data"] is None) == (target["log_dir"] is None):
        raise click.UsageError("specify exactly one of --data, --log-dir and --topic")
    if target["log_dir"] is not None and target["node_id"] is None:
        raise click.UsageError("--log-dir needs --node-id")

    from ottla.cli.backup import restoring  # noqa: PLC0415 -- brings gRPC along

    until_ms = None if until is None else until.timestamp_ms
    selection = restoring.select(
        directory, number, topic, until_ms=until_ms, configs=configs, cluster=cluster, names=names
    )
    restoring.decide_erasures(selection, applied, skipped)
    restoring.handle_damage(selection, skip=skip_damaged)
    if topic is None:
        restoring.cluster(selection, restoring.Target(**target), yes=yes)
    else:
        name = topic if new_name is None else new_name
        restoring.topic(
            connection,
            selection,
            name,
            replaces=replace_recreated,
            with_offsets=with_offsets,
            yes=yes,
        )
