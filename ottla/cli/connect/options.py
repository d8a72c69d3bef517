"""The options that most ``ottla connect`` commands have."""

import click

from ottla.tools.connect.worker_client import URL_DEFAULT

worker_option = click.option(
    "--worker",
    metavar="URL",
    envvar="OTTLA_CONNECT_WORKER",
    default=URL_DEFAULT,
    help="REST address of a Kafka Connect worker.  [default: $OTTLA_CONNECT_WORKER or "
    f"{URL_DEFAULT}]",
)
name_argument = click.argument("name")
