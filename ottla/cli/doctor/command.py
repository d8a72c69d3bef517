"""The options of ``ottla doctor``; :mod:`ottla.cli.doctor.run` does the work."""

from pathlib import Path

import click

from ottla.cli.connection import Connection, connection_options
from ottla.cli.options import json_option


@click.command
@json_option
@click.option(
    "--bundle",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Also write the collected data and the brokers' recent logs to this new JSON file, "
    "for a bug report; no secrets.",
)
@click.option(
    "--worker",
    metavar="URL",
    envvar="OTTLA_CONNECT_WORKER",
    help="REST address of a Kafka Connect worker.  [default: $OTTLA_CONNECT_WORKER, or the "
    "brokers' http.console.connect.worker]",
)
@connection_options
def doctor(
    *, as_json: bool, bundle: Path | None, worker: str | None, connection: Connection
) -> int:
    """Diagnose a cluster and its machines, and suggest fixes.

    Looks at brokers, replicas, disks, memory, open files, clocks, certificates, settings, groups,
    transactions, connectors, and at the addresses that brokers tell clients. Changes nothing.

    The exit status is 0 if all is well or there are notes only, 1 if something is to be done, and 2
    if no broker answered or the bundle cannot be written.
    """
    from ottla.cli.doctor.run import examine_cluster  # noqa: PLC0415 -- brings gRPC along

    return examine_cluster(connection, as_json=as_json, bundle=bundle, worker=worker or "")
