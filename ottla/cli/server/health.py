"""``ottla health``: reports the readiness of the local broker as an exit status.

For health checks of containers and services. It finds the port in the broker's configuration: the
same environment, file and flags, or the command line of the broker's process, which has the
container settings that the environment lacks.
"""

from collections.abc import Sequence
from pathlib import Path

import click

from ottla.cli.connection import is_on_server
from ottla.cli.failure import CommandError
from ottla.cli.server.broker import broker
from ottla.cli.server.options import Sources, load, source_options
from ottla.cli.server.probes import probe
from ottla.common.config.brokers.sources import Found


@click.command
@source_options
@click.option(
    "--of-process",
    "process",
    type=click.IntRange(min=1),
    metavar="PID",
    help="Also read the settings on the command line of this 'ottla broker' process.",
)
@click.option(
    "--synced",
    is_flag=True,
    help="Also fail until the broker's replicas are in sync after its start, and while another "
    "restart could stop writes, because a broker is down, demoted or full. "
    "Wait for it before you restart the next broker.",
)
def health(
    *,
    config_file: Path | None,
    settings: Sequence[Found],
    as_json: bool,
    process: int | None,
    synced: bool,
) -> None:
    """Check whether the local broker is ready.

    Requests /readyz, and exits with status 1 and the reason if the broker is not ready. Pass the
    same settings as to the broker, so that the command finds its HTTP port. On a server that was
    installed from a join file, it checks all brokers, and needs no settings.
    """
    del as_json
    if not (config_file or settings or process) and is_on_server():
        _check_server(synced=synced)
        return
    started = Sources(None, (), None) if process is None else _sources_of(process)
    sources = Sources(
        config_file or started.config_file, [*started.settings, *settings], started.data
    )
    http_address = load(sources).listeners.http
    if not http_address.port:
        raise CommandError(
            "http.listen has port 0, so the broker's port is unknown; set a fixed port"
        )
    print(probe(http_address, synced=synced))


def _check_server(*, synced: bool) -> None:
    from ottla.cli.deployment.layout import Layout  # noqa: PLC0415 -- slow for one probe
    from ottla.cli.deployment.running import server_health  # noqa: PLC0415

    print(server_health(Layout(), synced=synced))


def _sources_of(process: int) -> Sources:
    """Return the settings in the command line of a broker's process."""
    try:
        arguments = Path(f"/proc/{process}/cmdline").read_bytes().decode().split("\0")[:-1]
    except OSError as error:
        raise CommandError(
            f"cannot read the command line of process {process}: {error.strerror}"
        ) from error
    if broker.name not in arguments:
        return Sources(None, (), None)
    given = arguments[arguments.index(broker.name) + 1 :]
    values = broker.make_context(broker.name, given, resilient_parsing=True).params
    return Sources(values["config_file"], values["settings"] or (), values["data"])
