"""Options and help of ``ottla connect``.

:mod:`ottla.cli.connect.up` runs a worker; :mod:`ottla.cli.connect.run` calls its REST API.
"""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import BinaryIO

import click

from ottla.cli.arguments import parse_configs
from ottla.cli.connect import loader_commands
from ottla.cli.connect.options import name_argument, worker_option
from ottla.cli.failure import require_unix
from ottla.cli.metrics_port import parse_listen_address
from ottla.cli.options import json_option, yes_option
from ottla.common.config.addresses import PORT_MAX, Address
from ottla.common.config.quantities import size_bytes_of
from ottla.model.limits import KIB, MIB
from ottla.tools.connect import mirror, postgres
from ottla.tools.connect.worker import HEAP_DEFAULT, for_all_clients
from ottla.tools.connect.worker_client import PORT_DEFAULT


def _parse_heap(context: click.Context, parameter: click.Parameter, text: str) -> str:
    del context, parameter
    if re.fullmatch(r"[0-9]+[kmgt]", text, re.IGNORECASE):
        return text  # Java's own units
    try:
        size_bytes = size_bytes_of(text)
    except ValueError as error:
        raise click.BadParameter(str(error)) from None
    if size_bytes < MIB:
        raise click.BadParameter(f"{size_bytes} bytes is too small; add a unit, as in 512MiB")
    return f"{size_bytes // KIB}k"


@click.group(commands=loader_commands.COMMANDS)
def connect() -> None:
    """Copy databases and clusters into topics, and topics into PostgreSQL. Needs Java."""


@connect.command
@click.option(
    "--kafka",
    metavar="HOST:PORT",
    help="Kafka addresses of brokers, separated by commas.  [default: $OTTLA_KAFKA_BOOTSTRAP, the "
    "profile's, or local ports 9092 to 9094]",
)
@click.option(
    "--profile",
    metavar="NAME",
    help="Connection profile with the addresses and the worker's login. A login from --certs or "
    "--config replaces the profile's.  [default: $OTTLA_PROFILE]",
)
@click.option(
    "--certs",
    metavar="DIR",
    envvar="OTTLA_CERTS",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Use mutual TLS with ca.pem, client.pem and client-key.pem from 'ottla certs create'.",
)
@click.option(
    "--host",
    metavar="ADDRESS",
    default="127.0.0.1",
    show_default=True,
    help="Address of the REST API, for 'ottla connect add' and other workers. It requires a "
    "password if the worker uses TLS or a login.",
)
@click.option(
    "--port",
    type=click.IntRange(min=1, max=PORT_MAX),
    metavar="PORT",
    default=PORT_DEFAULT,
    show_default=True,
    help="Port of the REST API.",
)
@click.option(
    "--heap",
    metavar="SIZE",
    default=HEAP_DEFAULT,
    show_default=True,
    callback=_parse_heap,
    help="Maximum Java heap size (-Xmx), e.g. 2g or 512MiB.",
)
@click.option(
    "--config",
    "config_file",
    metavar="FILE",
    type=click.File("rb"),
    help="File with worker settings, as JSON or KEY=VALUE lines. Its security.*, ssl.* and sasl.* "
    "also apply to the connectors.",
)
@click.option(
    "--set",
    "settings",
    metavar="KEY=VALUE",
    multiple=True,
    help="Kafka Connect worker setting; can be repeated.",
)
@click.option(
    "--log-level",
    type=click.Choice(["error", "warn", "info", "debug"]),
    default="warn",
    show_default=True,
    help="Log level of the worker.",
)
@click.option(
    "--metrics-listen",
    metavar="HOST:PORT",
    callback=parse_listen_address,
    help="Serve Prometheus metrics: failed connectors, snapshots, and the write-ahead log that "
    "PostgreSQL retains.",
)
@json_option
def up(
    *,
    kafka: str | None,
    profile: str | None,
    certs: Path | None,
    host: str,
    port: int,
    heap: str,
    config_file: BinaryIO | None,
    settings: Sequence[str],
    log_level: str,
    metrics_listen: Address | None,
    as_json: bool,
) -> int:
    """Run a Kafka Connect worker until Ctrl-C or SIGTERM.

    The first start downloads Kafka Connect and Debezium with Apache Maven, using
    ~/.m2/settings.xml. Failed tasks and a failed worker are restarted automatically.
    """
    require_unix("connect up")
    from ottla.cli.connect.run import read_config  # noqa: PLC0415 -- only what the command needs
    from ottla.cli.connect.up import Wanted, run  # noqa: PLC0415 -- only what the command needs

    from_file = {} if config_file is None else for_all_clients(read_config(config_file.read()))
    wanted = Wanted(
        kafka=kafka,
        profile=profile,
        certificates=certs,
        host=host,
        port=port,
        heap=heap,
        settings=from_file | parse_configs(settings),
        log_level=log_level,
        metrics_listen=metrics_listen,
    )
    return run(wanted, as_json=as_json)


@connect.command
@name_argument
@click.option(
    "--from",
    "source",
    metavar="URL",
    help="Source: postgres://USER@HOST:PORT/DATABASE, or kafka://HOST:PORT for another cluster.",
)
@click.option(
    "--to",
    "destination",
    metavar="URL",
    help="Also load the tables into this PostgreSQL database, with the loader NAME-load.",
)
@click.option(
    "--table",
    "tables",
    metavar="[SCHEMA.]TABLE",
    multiple=True,
    help="Copy only this table, or those that match a regular expression; can be repeated.",
)
@click.option(
    "--exclude-table",
    "excluded_tables",
    metavar="[SCHEMA.]TABLE",
    multiple=True,
    help="Do not copy this table, or those that match a regular expression; can be repeated.",
)
@click.option(
    "--key-index",
    is_flag=True,
    help="Create the topics of tables with key.index=true, so that rows can be read by primary "
    "key. Keys have their columns in alphabetical order. Use it only for new topics.",
)
@click.option(
    "--topic",
    "topics",
    metavar="PATTERN",
    multiple=True,
    help="Topics to copy from the other cluster; can be repeated.",
)
@click.option(
    "--group",
    "groups",
    metavar="PATTERN",
    multiple=True,
    help="Consumer groups whose offsets to copy from the other cluster; can be repeated.",
)
@click.option(
    "--since-promotion",
    is_flag=True,
    help="Return topics to the cluster that 'ottla mirror' copied them from, which must be the "
    "worker's: copy only what was written since their promotion.",
)
@click.option(
    "--append", is_flag=True, help="Copy topics even if their targets already have records."
)
@click.option(
    "--config",
    "config_file",
    metavar="FILE",
    type=click.File("rb"),
    help="File with the settings of any connector, or with further ones for --from kafka://, such "
    "as logins. It has JSON or KEY=VALUE lines; - is standard input.",
)
@click.option(
    "--set",
    "settings",
    metavar="KEY=VALUE",
    multiple=True,
    help="Connector setting that overrides all others; can be repeated.",
)
@click.option(
    "--replace",
    is_flag=True,
    help="Reconfigure an existing connector, keeping its position and its masks.",
)
@click.option(
    "--unmask",
    "unmasked",
    metavar="SCHEMA.TABLE.COLUMN",
    multiple=True,
    help="With --replace, remove the mask of this column; can be repeated.",
)
@click.option(
    "--wait", is_flag=True, help="Wait until a database's snapshot has finished, and is loaded."
)
@worker_option
def add(
    name: str,
    *,
    source: str | None,
    destination: str | None,
    tables: Sequence[str],
    excluded_tables: Sequence[str],
    key_index: bool,
    topics: Sequence[str],
    groups: Sequence[str],
    since_promotion: bool,
    append: bool,
    config_file: BinaryIO | None,
    settings: Sequence[str],
    replace: bool,
    unmasked: Sequence[str],
    wait: bool,
    worker: str,
) -> None:
    """Add a connector that copies a database or another cluster.

    It copies the existing data, then every change. Each table becomes the topic NAME.SCHEMA.TABLE.
    The database's password comes from PGPASSWORD and is kept in a file that only you can read.
    Topics and groups of a cluster keep their names.
    """
    _check_source(source, has_file=config_file is not None)
    _check_return(topics, since_promotion=since_promotion, replace=replace)
    _check_selection(source, [*tables, *topics, *groups], excluded_tables)
    from ottla.cli.connect import run as work  # noqa: PLC0415 -- only what the command needs

    config: dict[str, str] = {}
    if source is not None:
        config |= work.config_of(
            name,
            source,
            tables=tables,
            topics=topics,
            groups=groups,
            excluded_tables=excluded_tables,
        )
    config |= mirror.SINCE_PROMOTION if since_promotion else {}
    if config_file is not None:
        config |= work.read_config(config_file.read())
    if key_index:
        if not postgres.reads_postgres(config):
            raise click.UsageError("--key-index needs --from postgres://USER@HOST/DATABASE")
        config |= postgres.KEY_INDEX_SETTINGS
    config |= parse_configs(settings)
    if wait and config.get("connector.class") != postgres.CLASS:
        raise click.UsageError("--wait needs --from postgres://USER@HOST/DATABASE")
    from ottla.cli.connect import load as loading  # noqa: PLC0415 -- as above

    loader = None if destination is None else loading.beside(worker, name, config, destination)
    work.add(
        worker,
        name,
        config,
        replace=replace,
        since_promotion=since_promotion,
        append=append,
        unmasked=unmasked,
    )
    if loader is not None:
        loading.add_loader(worker, loading.name_beside(name), loader, replace=replace, wait=wait)
    elif wait:
        from ottla.cli.connect.snapshot import await_end  # noqa: PLC0415 -- as above

        await_end(worker, name)


def _check_source(source: str | None, *, has_file: bool) -> None:
    if source is None and not has_file:
        raise click.UsageError(
            "specify the source: --from postgres://USER@HOST/DATABASE, --from kafka://HOST:PORT "
            "or --config"
        )
    if source is not None and has_file and not mirror.is_kafka(source):
        raise click.UsageError("--from and --config cannot be combined for a database")


def _check_selection(source: str | None, chosen: Sequence[str], excluded: Sequence[str]) -> None:
    if chosen and source is None:
        raise click.UsageError("--table, --topic and --group need --from")
    if excluded and source is None:
        raise click.UsageError("--exclude-table needs --from")


def _check_return(topics: Sequence[str], *, since_promotion: bool, replace: bool) -> None:
    if since_promotion and not topics:
        raise click.UsageError("--since-promotion needs --from kafka://HOST:PORT and --topic")
    if since_promotion and replace:
        raise click.UsageError(
            "--since-promotion and --replace cannot be combined; add a second connector for "
            "further topics"
        )


@connect.command
@name_argument
@click.option(
    "--to",
    "destination",
    metavar="URL",
    required=True,
    help="Destination: postgres://USER@HOST:PORT/DATABASE.",
)
@click.option(
    "--connector", metavar="NAME", help="Load all tables of this connector, also future ones."
)
@click.option(
    "--topic",
    "topics",
    metavar="NAME",
    multiple=True,
    help="Load this topic, whose values have a schema or are JSON; can be repeated.",
)
@click.option(
    "--key",
    metavar="FIELD",
    multiple=True,
    help="Make this field the primary key of the topics' new tables; can be repeated.  [default: "
    "one row per record, or per key if the topic is compacted]",
)
@click.option(
    "--schema",
    metavar="NAME",
    default="",
    help="PostgreSQL schema for new tables.  [default: that of the source's table, or public]",
)
@click.option(
    "--schema-registry",
    metavar="URL",
    default="",
    help="Use this registry instead of the cluster's.",
)
@click.option(
    "--set",
    "settings",
    metavar="KEY=VALUE",
    multiple=True,
    help="Connector setting that overrides all others; can be repeated.",
)
@click.option(
    "--replace", is_flag=True, help="Reconfigure an existing loader, keeping its position."
)
@click.option("--wait", is_flag=True, help="Wait until the existing records are loaded.")
@worker_option
def load(
    name: str,
    *,
    destination: str,
    connector: str | None,
    topics: Sequence[str],
    key: Sequence[str],
    schema: str,
    schema_registry: str,
    settings: Sequence[str],
    replace: bool,
    wait: bool,
    worker: str,
) -> None:
    """Add a loader, which keeps PostgreSQL tables up to date with topics.

    It creates the tables, and alters them when the source's tables or the schemas change. The
    database's password comes from PGPASSWORD and is kept in a file that only you can read. A loader
    is a connector, so the other commands apply to it.
    """
    if (connector is None) == (not topics):
        raise click.UsageError("specify what to load: either --connector NAME or --topic NAME")
    if key and connector is not None:
        raise click.UsageError("--key needs --topic; the tables of a connector keep their keys")
    from ottla.cli.connect import load as work  # noqa: PLC0415 -- only what the command needs

    config = work.config_of(destination, schema=schema, key=key, registry=schema_registry)
    if connector is None:
        config["topics"] = ",".join(topics)
    else:
        config |= work.tables_of(worker, connector, config)
    work.add_loader(worker, name, config | parse_configs(settings), replace=replace, wait=wait)


@connect.command
@name_argument
@click.option(
    "--table",
    "tables",
    metavar="[SCHEMA.]TABLE",
    multiple=True,
    help="Copy only this table, or those that match a regular expression; can be repeated.",
)
@click.option("--no-wait", is_flag=True, help="Exit as soon as the snapshot has started.")
@worker_option
def snapshot(name: str, *, tables: Sequence[str], no_wait: bool, worker: str) -> None:
    """Copy tables again, and delete the keys of rows that are gone.

    After a migration, this is automatic. Run the command if a topic was changed or deleted.
    Changes keep arriving meanwhile. The worker takes the snapshot, so Ctrl-C does not stop it.
    """
    from ottla.cli.connect.snapshot import request  # noqa: PLC0415 -- only what the command needs

    request(worker, name, tables, wait=not no_wait)


@connect.command
@name_argument
@click.option(
    "--topic", "topics", metavar="NAME", multiple=True, help="Only this topic; can be repeated."
)
@click.option(
    "--group", "groups", metavar="NAME", multiple=True, help="Only this group; can be repeated."
)
@click.option(
    "--timeout",
    "timeout_s",
    metavar="SECONDS",
    type=click.FloatRange(min=0),
    default=120,
    show_default=True,
    help="Fail after this long.",
)
@worker_option
def wait(
    name: str, *, topics: Sequence[str], groups: Sequence[str], timeout_s: float, worker: str
) -> None:
    """Wait until another cluster's applications can move here.

    For a connector of topics, it waits until every committed record is copied; stop the producers
    first. For a connector of groups, it waits until they have stopped and their offsets are
    translated. If a cluster does not respond, it keeps trying until the timeout.
    """
    from ottla.cli.connect.wait import await_copy  # noqa: PLC0415 -- only what the command needs

    await_copy(worker, name, topics=topics, groups=groups, timeout_s=timeout_s)


@connect.command(name="list")
@json_option
@worker_option
def list_(*, as_json: bool, worker: str) -> None:
    """List connectors with their state, tasks, problems and snapshot.

    Problems include failures, and differences between a copied topic and its source.
    """
    from ottla.cli.connect import run as work  # noqa: PLC0415 -- only what the command needs

    work.list_(worker, as_json=as_json)


@connect.command
@name_argument
@json_option
@worker_option
def describe(name: str, *, as_json: bool, worker: str) -> None:
    """Show a connector's tasks, failures and settings."""
    from ottla.cli.connect import run as work  # noqa: PLC0415 -- only what the command needs

    work.describe(worker, name, as_json=as_json)


@connect.command
@name_argument
@worker_option
def pause(name: str, *, worker: str) -> None:
    """Pause a connector.

    Its database retains the changes until the connector resumes.
    """
    from ottla.cli.connect import run as work  # noqa: PLC0415 -- only what the command needs

    work.pause(worker, name)


@connect.command
@name_argument
@worker_option
def resume(name: str, *, worker: str) -> None:
    """Resume a paused connector.

    A loader's table that has stopped because most records fail continues, and sets them aside.
    """
    from ottla.cli.connect import run as work  # noqa: PLC0415 -- only what the command needs

    work.resume(worker, name)


@connect.command
@name_argument
@worker_option
def restart(name: str, *, worker: str) -> None:
    """Restart a connector and its tasks now."""
    from ottla.cli.connect import run as work  # noqa: PLC0415 -- only what the command needs

    work.restart(worker, name)


@connect.command
@name_argument
@click.option(
    "--keep-slot",
    is_flag=True,
    help="Keep the replication slot and the publication; PostgreSQL then retains its write-ahead "
    "log.",
)
@yes_option
@worker_option
def remove(name: str, *, keep_slot: bool, yes: bool, worker: str) -> None:
    """Remove a connector, but not its topics.

    Its position, replication slot, publication and secrets are removed too, after confirmation.
    """
    from ottla.cli.connect import run as work  # noqa: PLC0415 -- only what the command needs

    work.remove(worker, name, keep_slot=keep_slot, yes=yes)
