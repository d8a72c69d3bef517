"""``ottla up``: runs a cluster or a single broker on this machine.

This module turns the options into settings. Several brokers run as separate processes
(:mod:`ottla.cli.server.local_cluster`); one broker runs in this process
(:mod:`ottla.cli.server.run_broker`).
"""

import os
import shutil
import signal
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click
from click.core import ParameterSource

from ottla.cli.output import say
from ottla.cli.server.archive import archive_defaults
from ottla.cli.server.broker_count import BROKERS_DEFAULT, BROKERS_MAX, brokers_for, usable_cores
from ottla.cli.server.lean_imports import lean_imports
from ottla.cli.server.local_cluster_plan import (
    UP_DEFAULTS,
    ClusterPlan,
    Wanted,
    certificate_settings,
    chosen_address,
    chosen_grpc,
    chosen_listeners,
    chosen_registry,
    common_config,
    plan_cluster,
)
from ottla.cli.server.local_voters import brokers_left_out, check_can_run_alone
from ottla.cli.server.options import Sources, data_option, load, source_options
from ottla.cli.server.startup_log import StartupLog
from ottla.common.config.addresses import PORT_MAX
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.config.brokers.listeners import write_listeners
from ottla.common.config.brokers.registry_settings import REGISTRY_LISTEN, REGISTRY_PORT_DEFAULT
from ottla.common.config.brokers.sources import Found
from ottla.model.replacing import replace
from ottla.model.wording import named, plural

if TYPE_CHECKING:
    from ottla.cli.server.secure import Administrator

GRPC_PORT_DEFAULT: Final = 7092
KAFKA_PORT_DEFAULT: Final = 9092
HTTP_PORT_DEFAULT: Final = 8092

_PORT = click.IntRange(min=0, max=PORT_MAX)


def _as_count(context: click.Context, parameter: click.Parameter, value: str) -> int | None:
    if value == "auto":
        return None
    with suppress(ValueError):
        if 1 <= int(value) <= BROKERS_MAX:
            return int(value)
    problem = f"{value} is neither a number from 1 to {BROKERS_MAX} nor 'auto'"
    raise click.BadParameter(problem, context, parameter)


@click.command
@click.option(
    "--brokers",
    callback=_as_count,
    default=str(BROKERS_DEFAULT),
    show_default=True,
    metavar="N",
    help="Number of brokers. With three, partitions have three replicas; a single broker runs in "
    "this process; 'auto' starts one per two cores, at least three.",
)
@data_option("Store data in DIR/broker-0, DIR/broker-1 and so on.")
@click.option(
    "--ephemeral",
    is_flag=True,
    help="Use temporary storage: data is deleted on exit, and a crash can lose it earlier.",
)
@click.option("--host", metavar="ADDRESS", help="Address to listen on.  [default: 127.0.0.1]")
@click.option(
    "--grpc-port",
    type=_PORT,
    metavar="PORT",
    help="gRPC port of the first broker; the others use the next ports. 0 picks free ports.  "
    f"[default: {GRPC_PORT_DEFAULT}]",
)
@click.option(
    "--kafka-port",
    type=_PORT,
    metavar="PORT",
    help=f"First port for Kafka clients, like --grpc-port.  [default: {KAFKA_PORT_DEFAULT}]",
)
@click.option(
    "--http-port",
    type=_PORT,
    metavar="PORT",
    help="First port for the console, /metrics, /healthz and /readyz, like --grpc-port.  "
    f"[default: {HTTP_PORT_DEFAULT}]",
)
@click.option(
    "--schema-registry-port",
    "registry_port",
    type=_PORT,
    metavar="PORT",
    help="First port for the schema registry, like --grpc-port.  "
    f"[default: {REGISTRY_PORT_DEFAULT} or any free port]",
)
@click.option(
    "--certs",
    "certificates",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    metavar="DIR",
    help="Require mutual TLS, with the files from 'ottla certs create'.",
)
@click.option(
    "--secure",
    is_flag=True,
    help="Require authentication: create missing certificates, enforce ACLs, and have clients "
    "log in with a password.",
)
@click.option(
    "--archive",
    metavar="DIR-OR-URL",
    help="Move old records of all topics to this directory or bucket (s3://, gs://, az://), and "
    "keep 1 GiB or one day per partition on disk. Later runs remember it.",
)
@click.option("--no-restart", is_flag=True, help="Do not restart a broker that crashes.")
@source_options
def up(
    *,
    brokers: int | None,
    data: Path | None,
    ephemeral: bool,
    host: str | None,
    grpc_port: int | None,
    kafka_port: int | None,
    http_port: int | None,
    registry_port: int | None,
    certificates: Path | None,
    secure: bool,
    archive: str | None,
    no_restart: bool,
    config_file: Path | None,
    settings: Sequence[Found],
    as_json: bool,
) -> int:
    """Run a cluster on this machine until Ctrl-C or SIGTERM.

    Prints the addresses of the brokers and the console once all are ready. Data is kept between
    runs, and a broker that crashes is restarted. Settings apply to all brokers.
    """
    if ephemeral and data is not None:
        raise click.UsageError("--ephemeral and --data cannot be combined")
    with _data_directory(data, ephemeral=ephemeral) as directory:
        sources = Sources(config_file, settings, directory)
        brokers = brokers or _by_cores(sources)
        flags = [Found("log.ephemeral", "true", "--ephemeral")] if ephemeral else []
        defaults = UP_DEFAULTS
        if secure:
            from ottla.cli.server import secure as securing  # noqa: PLC0415 -- makes certificates

            certificates = securing.certificates(certificates, sources, brokers=brokers, host=host)
            flags += securing.SETTINGS
            defaults += securing.DEFAULTS
        wanted = Wanted(
            count=brokers,
            is_count_specified=_is_specified("brokers"),
            sources=sources,
            flags=flags,
            defaults=defaults,
            certificates=None if certificates is None else certificates.absolute(),
            host=host,
            grpc_port=grpc_port,
            kafka_port=kafka_port,
            http_port=http_port,
            registry_port=registry_port,
        )
        below = _configuration(wanted) if brokers == 1 else common_config(wanted)
        wanted = replace(wanted, defaults=defaults + archive_defaults(archive, below))
        administrator = None
        if secure and wanted.certificates is not None:
            administrator = securing.Administrator.of(wanted.certificates, below.storage.log_dir)
        if brokers == 1:
            return _run_alone(_configuration(wanted), administrator, as_json=as_json)
        plan = plan_cluster(wanted)
        _warn_of_brokers_left_out(plan)
        from ottla.cli.server.local_cluster import run_cluster  # noqa: PLC0415 -- one broker has no use

        return run_cluster(
            plan, sources, restart=not no_restart, as_json=as_json, administrator=administrator
        )


def _run_alone(config: BrokerConfig, administrator: Administrator | None, *, as_json: bool) -> int:
    if config.quorum.is_alone(config.node.node_id):
        check_can_run_alone(config.storage.log_dir)
    with lean_imports():
        from ottla.cli.server.run_broker import serve  # noqa: PLC0415 -- the whole broker

    if as_json:
        return serve(config, as_json=True, administrator=administrator)
    log = StartupLog(sys.stderr)
    try:
        return serve(config, as_json=False, administrator=administrator, log=log)
    finally:
        log.release()


def _is_specified(option: str) -> bool:
    return click.get_current_context().get_parameter_source(option) is not ParameterSource.DEFAULT


def _warn_of_brokers_left_out(plan: ClusterPlan) -> None:
    if left_out := brokers_left_out(plan.brokers[0].log_dir.parent, len(plan.brokers)):
        say(
            f"warning: not starting {plural(len(left_out), 'broker')} {named(left_out)}, whose "
            f"replicas stay unavailable; specify --brokers {max(left_out) + 1}, or delete the data "
            "directories of brokers that you have removed"
        )


def _by_cores(sources: Sources) -> int:
    cores = usable_cores()
    count = brokers_for(cores, data=load(sources, defaults=UP_DEFAULTS).storage.log_dir.parent)
    say(f"{count} brokers for {cores} cores; a topic needs {count} partitions to use them all")
    return count


@contextmanager
def _data_directory(data: Path | None, *, ephemeral: bool) -> Iterator[Path | None]:
    if not ephemeral:
        yield data
        return
    # Until the broker listens for it, SIGTERM is Ctrl-C, so that nothing is left behind.
    previous = signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory = Path(tempfile.mkdtemp(prefix="ottla-"))
    owner = os.getpid()
    try:
        yield directory
    finally:
        if os.getpid() == owner:  # a forked broker ends by this way, too
            shutil.rmtree(directory, ignore_errors=True)
        signal.signal(signal.SIGTERM, previous)


def _configuration(wanted: Wanted) -> BrokerConfig:
    """Load the configuration of one broker; half an address completes that of the other sources."""
    flags = [
        *wanted.flags,
        *(Found(*pair, "--certs") for pair in certificate_settings(wanted.certificates, 0).items()),
    ]
    below = load(wanted.sources, flags=flags, defaults=wanted.defaults)
    if registry := chosen_registry(below, host=wanted.host, port=wanted.registry_port):
        flags.append(Found(REGISTRY_LISTEN, str(registry), "--host and --schema-registry-port"))
        below = load(wanted.sources, flags=flags, defaults=wanted.defaults)
    ports = (wanted.grpc_port, wanted.kafka_port, wanted.http_port)
    if wanted.host is None and ports == (None, None, None):
        return below
    grpc = chosen_grpc(below.listeners.grpc_listeners, host=wanted.host, port=wanted.grpc_port)
    kafka = chosen_listeners(below.listeners.kafka, host=wanted.host, port=wanted.kafka_port)
    http = chosen_address(below.listeners.http, host=wanted.host, port=wanted.http_port)
    return load(
        wanted.sources,
        flags=[
            *flags,
            Found("grpc.listen", str(grpc), "--host and --grpc-port"),
            Found("listeners", write_listeners(kafka), "--host and --kafka-port"),
            Found("http.listen", str(http), "--host and --http-port"),
        ],
        defaults=wanted.defaults,
    )
