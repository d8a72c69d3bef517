"""``ottla connect``: what its subcommands take.

:mod:`ottla.cli.connect.up` runs a worker, :mod:`ottla.cli.connect.run` asks one.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TextIO

import click

from ottla.cli.arguments import parse_configs
from ottla.config.addresses import PORT_MAX
from ottla.connect.worker import HEAP_DEFAULT
from ottla.connect.worker_client import PORT_DEFAULT, URL_DEFAULT

KAFKA_DEFAULT = "127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094"
"""The Kafka ports of the brokers that ``ottla up`` starts: one that lives is enough."""

_json_option = click.option("--json", "as_json", is_flag=True, help="Print JSON.")
_worker_option = click.option(
    "--worker",
    metavar="URL",
    envvar="OTTLA_CONNECT_WORKER",
    default=URL_DEFAULT,
    help=f"REST address of a worker.  [default: $OTTLA_CONNECT_WORKER or {URL_DEFAULT}]",
)
_name_argument = click.argument("name")


@click.group
def connect() -> None:
    """Copy databases and other clusters into topics, with Kafka Connect. Needs Java."""


@connect.command
@click.option(
    "--kafka",
    metavar="HOST:PORT",
    envvar="OTTLA_KAFKA_BOOTSTRAP",
    default=KAFKA_DEFAULT,
    help="Kafka address of a broker, or of several with commas.  "
    "[default: $OTTLA_KAFKA_BOOTSTRAP or ports 9092 to 9094 of this machine]",
)
@click.option(
    "--certs",
    metavar="DIR",
    envvar="OTTLA_CERTS",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Mutual TLS with ca.pem, client.pem and client-key.pem of 'ottla certs create'.",
)
@click.option(
    "--host",
    metavar="ADDRESS",
    default="127.0.0.1",
    show_default=True,
    help="Where to listen for 'ottla connect add' and other workers. There is no password.",
)
@click.option(
    "--port",
    type=click.IntRange(min=1, max=PORT_MAX),
    default=PORT_DEFAULT,
    show_default=True,
    help="The port for that.",
)
@click.option(
    "--heap", metavar="SIZE", default=HEAP_DEFAULT, show_default=True, help="Java's -Xmx."
)
@click.option(
    "--set",
    "settings",
    metavar="KEY=VALUE",
    multiple=True,
    help="A setting of Kafka Connect's worker. May be repeated.",
)
@click.option(
    "--log-level",
    type=click.Choice(["error", "warn", "info", "debug"]),
    default="warn",
    show_default=True,
    help="Of the worker.",
)
@_json_option
def up(
    *,
    kafka: str,
    certs: Path | None,
    host: str,
    port: int,
    heap: str,
    settings: Sequence[str],
    log_level: str,
    as_json: bool,
) -> int:
    """Run a worker of Kafka Connect until stopped with Ctrl-C or SIGTERM.

    The first start fetches Kafka Connect and Debezium with Apache Maven, which goes by
    ~/.m2/settings.xml. A task that fails is restarted, and so is the worker.
    """
    from ottla.cli.connect.up import Wanted, run  # noqa: PLC0415 -- only what the command needs

    wanted = Wanted(
        kafka=kafka,
        certificates=certs,
        host=host,
        port=port,
        heap=heap,
        settings=parse_configs(settings),
        log_level=log_level,
    )
    return run(wanted, as_json=as_json)


@connect.command
@_name_argument
@click.option(
    "--from",
    "source",
    metavar="URL",
    help="postgres://USER@HOST:PORT/DATABASE, or kafka://HOST:PORT of another cluster",
)
@click.option(
    "--table",
    "tables",
    metavar="[SCHEMA.]TABLE",
    multiple=True,
    help="Only this table of the database. May be repeated.",
)
@click.option(
    "--topic",
    "topics",
    metavar="PATTERN",
    multiple=True,
    help="Topics of the cluster to copy. May be repeated.",
)
@click.option(
    "--group",
    "groups",
    metavar="PATTERN",
    multiple=True,
    help="Consumer groups of the cluster whose offsets to copy. May be repeated.",
)
@click.option(
    "--config",
    "config_file",
    metavar="FILE",
    type=click.File(),
    help="Settings of any connector, as JSON or KEY=VALUE lines; - is standard input.",
)
@click.option(
    "--set",
    "settings",
    metavar="KEY=VALUE",
    multiple=True,
    help="A setting of the connector, which outranks all others. May be repeated.",
)
@click.option("--replace", is_flag=True, help="Change a connector that exists; it goes on.")
@_worker_option
def add(
    name: str,
    *,
    source: str | None,
    tables: Sequence[str],
    topics: Sequence[str],
    groups: Sequence[str],
    config_file: TextIO | None,
    settings: Sequence[str],
    replace: bool,
    worker: str,
) -> None:
    """Copy a database or another cluster: first what is there, then every change.

    Each table becomes the topic NAME.SCHEMA.TABLE. The database's password comes from PGPASSWORD
    and is kept in a file that only you can read. Topics and groups of a cluster keep their names.
    """
    if source is None and config_file is None:
        raise click.UsageError(
            "say what to copy: --from postgres://USER@HOST/DATABASE, --from kafka://HOST:PORT or "
            "--config"
        )
    if source is not None and config_file is not None:
        raise click.UsageError("--from and --config exclude each other")
    if (tables or topics or groups) and source is None:
        raise click.UsageError("--table, --topic and --group go with --from")
    from ottla.cli.connect import run as work  # noqa: PLC0415 -- only what the command needs

    config = (
        work.read_config(config_file.read())
        if config_file is not None
        else work.config_of(name, source or "", tables=tables, topics=topics, groups=groups)
    )
    config |= parse_configs(settings)
    work.add(worker, name, config, replace=replace)


@connect.command(name="list")
@_json_option
@_worker_option
def list_(*, as_json: bool, worker: str) -> None:
    """List connectors: state, tasks, why one failed, how a copy differs from its source."""
    from ottla.cli.connect import run as work  # noqa: PLC0415 -- only what the command needs

    work.list_(worker, as_json=as_json)


@connect.command
@_name_argument
@_json_option
@_worker_option
def describe(name: str, *, as_json: bool, worker: str) -> None:
    """Show a connector: its tasks, why one failed, its settings."""
    from ottla.cli.connect import run as work  # noqa: PLC0415 -- only what the command needs

    work.describe(worker, name, as_json=as_json)


@connect.command
@_name_argument
@_worker_option
def pause(name: str, *, worker: str) -> None:
    """Pause a connector. Its database keeps what changes meanwhile."""
    from ottla.cli.connect import run as work  # noqa: PLC0415 -- only what the command needs

    work.pause(worker, name)


@connect.command
@_name_argument
@_worker_option
def resume(name: str, *, worker: str) -> None:
    """Have a paused connector go on where it was."""
    from ottla.cli.connect import run as work  # noqa: PLC0415 -- only what the command needs

    work.resume(worker, name)


@connect.command
@_name_argument
@_worker_option
def restart(name: str, *, worker: str) -> None:
    """Restart a connector and its tasks now."""
    from ottla.cli.connect import run as work  # noqa: PLC0415 -- only what the command needs

    work.restart(worker, name)


@connect.command
@_name_argument
@click.option(
    "--keep-slot",
    is_flag=True,
    help="Keep the replication slot and the publication; PostgreSQL then keeps its log.",
)
@_worker_option
def remove(name: str, *, keep_slot: bool, worker: str) -> None:
    """Remove a connector, with its replication slot, publication and secrets. Topics stay."""
    from ottla.cli.connect import run as work  # noqa: PLC0415 -- only what the command needs

    work.remove(worker, name, keep_slot=keep_slot)
