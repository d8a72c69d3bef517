"""Options and help of ``ottla server``."""

import re
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final, cast

import click

from ottla.cli.deployment import workstation
from ottla.cli.deployment.backup_plan import DURATION_MS_MAX, DURATION_MS_MIN, WantedBackups
from ottla.cli.deployment.join_file import (
    BROKERS_PER_SERVER_MAX,
    CLUSTER_ID,
    FILE_BYTES_MAX,
    PLAN_NAME,
    JoinFile,
    check_host,
    decode,
)
from ottla.cli.deployment.layout import Layout
from ottla.cli.deployment.plan import Round
from ottla.cli.failure import CommandError, require_unix
from ottla.common.config.quantities import duration_ms_of

DAYS_DEFAULT: Final = 730
DAYS_MAX: Final = 825
"""Apple's systems reject a longer validity, even from a private CA."""


def _hosts(context: click.Context, parameter: click.Parameter, names: Sequence[str]) -> list[str]:
    del context, parameter
    try:
        for name in names:
            check_host(name.lower())
    except ValueError as error:
        raise click.BadParameter(f"{error}; omit any user and port") from None
    return [name.lower() for name in names]


def _plan_name(context: click.Context, parameter: click.Parameter, name: str) -> str:
    del context, parameter
    if not re.match(PLAN_NAME, name):
        raise click.BadParameter(
            f"{name!r} is not a name for a cluster; put one such as prod before the servers"
        )
    return name


def _cluster_id(context: click.Context, parameter: click.Parameter, text: str | None) -> str | None:
    del context, parameter
    if text is not None and not re.match(CLUSTER_ID, text):
        raise click.BadParameter(f"{text!r} is not a cluster id; copy it from the restore's output")
    return text


def _duration_ms(
    context: click.Context, parameter: click.Parameter, text: str | None
) -> int | None:
    del context, parameter
    try:
        duration_ms = None if text is None else duration_ms_of(text)
    except ValueError as error:
        raise click.BadParameter(str(error)) from None
    if duration_ms is not None and not DURATION_MS_MIN <= duration_ms <= DURATION_MS_MAX:
        raise click.BadParameter(f"{text!r} is out of range; specify between 1s and 36500d")
    return duration_ms


def _standard_input(what: str) -> bytes:
    if sys.stdin.isatty():
        raise CommandError(f"standard input is a terminal; redirect it from {what}")
    return sys.stdin.buffer.read(FILE_BYTES_MAX + 1)


@click.group
def server() -> None:
    """Install and change a cluster on your own servers.

    Make a plan on your workstation, and install it on each server over SSH. Every later change
    takes the same two steps. You can interrupt and repeat each command.
    """


@server.command
@click.argument("name", callback=_plan_name)
@click.argument("hosts", metavar="[SERVER]...", nargs=-1, callback=_hosts)
@click.option(
    "--remove",
    "removed",
    metavar="SERVER",
    multiple=True,
    callback=_hosts,
    help="Move this server's replicas to the others, and remove it; can be repeated.",
)
@click.option(
    "--brokers",
    type=click.IntRange(1, BROKERS_PER_SERVER_MAX),
    metavar="N",
    help="Brokers on each named server, or else on all, and on those that you add later.  "
    "[default: three per four cores, at most one per GiB, and at most 4]",
)
@click.option(
    "--shared-name",
    "shared_names",
    metavar="HOST",
    multiple=True,
    callback=_hosts,
    help="Further name in all certificates, such as that of a load balancer; can be repeated.",
)
@click.option(
    "--days",
    type=click.IntRange(1, DAYS_MAX),
    default=DAYS_DEFAULT,
    show_default=True,
    metavar="N",
    help="Validity of the certificates in days.",
)
@click.option(
    "--backups",
    metavar="URL",
    help="Back up continuously to this bucket, such as s3://BUCKET/PATH, with the keys that are "
    "now in the environment; 'off' ends backups.",
)
@click.option(
    "--backup-every",
    "backup_interval_ms",
    metavar="DURATION",
    callback=_duration_ms,
    help="Interval between backups.  [default: unchanged, at first 1m]",
)
@click.option(
    "--backup-keep",
    "backup_keep_ms",
    metavar="DURATION",
    callback=_duration_ms,
    help="Age at which backups are removed.  [default: unchanged, at first 30d]",
)
@click.option(
    "--new-ca",
    "ca_round",
    type=click.IntRange(1, 3),
    metavar="ROUND",
    help="Replace the CA: in round 1 servers trust both CAs, in 2 they use the new one, and in 3 "
    "they reject the old one.",
)
@click.option("--new-password", is_flag=True, help="Give the administrator a new password.")
@click.option(
    "--recover",
    is_flag=True,
    help="Rebuild a lost plan from a server's /etc/ottla/server.json on standard input, with a new "
    "password and round 1 of a new CA.",
)
@click.option(
    "--restored",
    "restored_id",
    metavar="ID",
    callback=_cluster_id,
    help="The cluster's new id, after you have restored all its brokers from a backup.",
)
def plan(
    *,
    name: str,
    hosts: Sequence[str],
    removed: Sequence[str],
    brokers: int | None,
    shared_names: Sequence[str],
    days: int,
    backups: str | None,
    backup_interval_ms: int | None,
    backup_keep_ms: int | None,
    ca_round: int | None,
    new_password: bool,
    recover: bool,
    restored_id: str | None,
) -> None:
    """Create or change the plan of the cluster NAME, on your workstation.

    Adds the named servers. Writes the administrator's profile NAME, and in ~/.config/ottla/NAME the
    configuration for Prometheus and a join file with new certificates for each server. Nothing
    changes until you install the join files.
    """
    workstation.make_plan(
        workstation.Wanted(
            name=name,
            hosts=hosts,
            removed=removed,
            brokers=brokers,
            shared_names=shared_names,
            days=days,
            backups=WantedBackups(
                location=backups, interval_ms=backup_interval_ms, keep_ms=backup_keep_ms
            ),
            ca_round=cast("Round | None", ca_round),
            new_password=new_password,
            restored_id=restored_id,
            recover_from=_standard_input("a server's server.json") if recover else None,
        )
    )


@server.command
@click.option("--new", is_flag=True, help="Create the cluster; only for its first server.")
@click.option(
    "--replace",
    is_flag=True,
    help="Rejoin with empty data directories, because this server's data is permanently lost.",
)
@click.option("--print", "prints", is_flag=True, help="Only show the files and the settings.")
def install(*, new: bool, replace: bool, prints: bool) -> None:
    """Install the join file on standard input, as root on its server.

    Checks names, ports, clock and disk, and starts the service ottla-server. Running brokers take
    new certificates without a restart. Then moves replicas as the plan requires.
    """
    require_unix("server install")
    if new and replace:
        raise click.UsageError(
            "--new and --replace exclude each other; use --new only to create the cluster, and "
            "--replace only if this server has lost its data"
        )
    from ottla.cli.deployment import install as installing  # noqa: PLC0415 -- needs Unix
    from ottla.cli.deployment.machine import Machine  # noqa: PLC0415

    remedy = "pass this server's join file on standard input, and use the same version on both ends"
    content = _standard_input("this server's join file")
    join = decode(content, JoinFile, what="the join file", remedy=remedy)
    if prints:
        installing.print_files(join, Machine(Layout()))
        return
    modes = installing.Mode
    mode = modes.NEW if new else modes.REPLACE if replace else modes.JOIN
    installing.install(join, Machine(Layout()), mode)


@server.command
def restart() -> None:
    """Restart this server's brokers, as root.

    Waits until the cluster can spare this server, and afterwards until its replicas are in sync.
    """
    require_unix("server restart")
    from ottla.cli.deployment.machine import Machine  # noqa: PLC0415 -- needs Unix
    from ottla.cli.deployment.running import restart_server  # noqa: PLC0415

    restart_server(Machine(Layout()))


@server.command
@click.option("--root", type=click.Path(path_type=Path), default="/", hidden=True)
def run(*, root: Path) -> int:
    """Run this server's brokers until SIGTERM; the service does this.

    Restarts a broker that fails. /etc/ottla/server.toml can have further settings for all of them.
    """
    require_unix("server run")
    from ottla.cli.deployment.running import run_server  # noqa: PLC0415 -- needs Unix

    return run_server(Layout(root))
