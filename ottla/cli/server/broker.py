"""``ottla broker``: one broker in this process, configured by settings.

For servers and containers, where a service manager supervises the process. On a single machine,
``ottla up`` does that. :mod:`ottla.cli.server.run_broker` implements the command.
"""

from collections.abc import Sequence
from pathlib import Path

import click

from ottla.cli.server.lean_imports import lean_imports
from ottla.cli.server.options import Sources, data_option, load, source_options
from ottla.common.config.brokers.sources import Found


@click.command
@data_option("Store data in DIR/broker-<node.id>.")
@source_options
@click.option("--supervised", is_flag=True, hidden=True)
def broker(
    *,
    data: Path | None,
    config_file: Path | None,
    settings: Sequence[Found],
    as_json: bool,
    supervised: bool,
) -> int:
    """Run one broker until SIGTERM or Ctrl-C.

    Settings come from a file, from the environment (OTTLA_NODE_ID=1) and from --set; later sources
    override earlier ones. 'ottla settings' lists all settings. A broker in a cluster needs at least
    node.id and controller.quorum.voters.
    """
    config = load(Sources(config_file, settings, data))
    with lean_imports():
        from ottla.cli.server.run_broker import serve  # noqa: PLC0415 -- brings the broker along

    return serve(config, as_json=as_json, by_flags=False, supervised=supervised)
