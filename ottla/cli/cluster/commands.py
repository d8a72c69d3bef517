"""Options and help of ``ottla cluster``.

:mod:`ottla.cli.cluster.status_command` implements ``status``, :mod:`ottla.cli.cluster.rebalance`
the reassignments, :mod:`ottla.cli.cluster.demotion` demotions, and :mod:`ottla.cli.cluster.admin`
the rest.
"""

from collections.abc import Sequence
from typing import Final

import click

from ottla.cli.arguments import parse_broker_ids, parse_settings
from ottla.cli.cluster.voter_commands import voters
from ottla.cli.connection import Connection, connection_options
from ottla.cli.options import json_option, yes_option
from ottla.model.moves import AT_ONCE_DEFAULT

INTERVAL_DEFAULT_S: Final = 1.0
INTERVAL_MIN_S: Final = 0.1

_broker_argument = click.argument("broker_id", metavar="BROKER", type=click.IntRange(min=0))
_dry_run_option = click.option("--dry-run", is_flag=True, help="Show the plan without running it.")
_at_once_option = click.option(
    "--at-once",
    type=click.IntRange(min=1),
    default=AT_ONCE_DEFAULT,
    show_default=True,
    metavar="N",
    help="Maximum number of partitions that one broker sends or receives at a time.",
)


def _broker_ids(
    context: click.Context, parameter: click.Parameter, text: str | None
) -> tuple[int, ...]:
    del context, parameter
    return parse_broker_ids(text)


@click.group
def cluster() -> None:
    """Show cluster status, reassign partitions and manage brokers."""


@cluster.command
@click.option("--watch", is_flag=True, help="Refresh until Ctrl-C.")
@click.option(
    "--interval",
    "interval_s",
    type=click.FloatRange(min=INTERVAL_MIN_S),
    default=INTERVAL_DEFAULT_S,
    show_default=True,
    metavar="SECONDS",
    help="Time between refreshes with --watch.",
)
@click.option("--json", "as_json", is_flag=True, help="Print JSON, one line per refresh.")
@connection_options
def status(*, watch: bool, interval_s: float, as_json: bool, connection: Connection) -> int:
    """Show the state of brokers and partitions.

    Lists the brokers, the controller, the quorum, demotions, and unhealthy partitions.

    The exit status is 1 if a partition is offline or rejects writes, there is no controller, or a
    majority of the voters is unavailable. If standard output is not a terminal, each line starts
    with its kind, and columns are separated by tabs.
    """
    from ottla.cli.cluster import status_command as cluster_work  # noqa: PLC0415 -- brings gRPC along

    if watch:
        cluster_work.watch(connection, interval_s=interval_s, as_json=as_json)
    return cluster_work.status(connection, as_json=as_json)


# --- Moves between brokers ------------------------------------------------------------


@cluster.command
@_at_once_option
@_dry_run_option
@yes_option
@json_option
@connection_options
def grow(*, at_once: int, dry_run: bool, yes: bool, as_json: bool, connection: Connection) -> None:
    """Make a cluster of one broker fault tolerant.

    Start two more brokers first. The command shows its plan and asks for confirmation. It then
    makes three brokers voters, gives every partition three replicas, and raises
    default.replication.factor to 3 and min.insync.replicas to 2. Clients keep running. After
    Ctrl-C, repeat the command to finish.
    """
    from ottla.cli.cluster import grow as cluster_growing  # noqa: PLC0415 -- brings gRPC along

    cluster_growing.grow(connection, at_once=at_once, dry_run=dry_run, yes=yes, as_json=as_json)


@cluster.command
@click.option(
    "--brokers",
    metavar="ID,...",
    callback=_broker_ids,
    help="Only move replicas from or to these brokers.",
)
@_at_once_option
@_dry_run_option
@yes_option
@click.option("--cancel", is_flag=True, help="Cancel all moves, also those of a drain or fill.")
@json_option
@connection_options
def rebalance(
    *,
    brokers: Sequence[int],
    at_once: int,
    dry_run: bool,
    yes: bool,
    cancel: bool,
    as_json: bool,
    connection: Connection,
) -> None:
    """Spread each topic's replicas and leaders, and the bytes, evenly across brokers.

    Shows the plan, asks for confirmation, and waits until all reassignments have finished.
    Partitions stay available meanwhile. Ctrl-C only stops waiting: the controller continues.
    """
    from ottla.cli.cluster import rebalance as cluster_moving  # noqa: PLC0415 -- brings gRPC along

    if cancel:
        cluster_moving.cancel(connection, as_json=as_json)
        return
    cluster_moving.rebalance(
        connection, brokers=brokers, at_once=at_once, dry_run=dry_run, yes=yes, as_json=as_json
    )


@cluster.command
@_broker_argument
@_at_once_option
@_dry_run_option
@yes_option
@json_option
@connection_options
def drain(
    broker_id: int,
    *,
    at_once: int,
    dry_run: bool,
    yes: bool,
    as_json: bool,
    connection: Connection,
) -> None:
    """Move all replicas off a broker.

    Like rebalance, it shows the plan first and can be interrupted. The broker gets no new replicas,
    even after a restart, until you run 'ottla cluster undrain'. If it has replicas and none of them
    can move, the command fails and changes nothing.
    """
    from ottla.cli.cluster import rebalance as cluster_moving  # noqa: PLC0415 -- brings gRPC along

    cluster_moving.drain(
        connection, broker_id, at_once=at_once, dry_run=dry_run, yes=yes, as_json=as_json
    )


@cluster.command
@click.option("--wait", is_flag=True, help="Show the progress until all moves have ended.")
@json_option
@connection_options
def moves(*, wait: bool, as_json: bool, connection: Connection) -> None:
    """Show the replica moves that are pending or in progress.

    Lists the controller's goals, such as draining or filling a broker, and each reassignment with
    the bytes that it has copied. A goal or move that makes no progress is shown with the reason.
    """
    from ottla.cli.cluster.moves import show_moves  # noqa: PLC0415 -- brings gRPC along

    show_moves(connection, wait=wait, as_json=as_json)


@cluster.command
@_broker_argument
@connection_options
def undrain(broker_id: int, *, connection: Connection) -> None:
    """Stop draining a broker, and allow replicas on it again."""
    from ottla.cli.cluster import rebalance as cluster_moving  # noqa: PLC0415 -- brings gRPC along

    cluster_moving.undrain(connection, broker_id)


@cluster.command
@_broker_argument
@connection_options
def remove(broker_id: int, *, connection: Connection) -> None:
    """Unregister a broker permanently.

    The broker must be drained and stopped. If it is a voter of the metadata quorum, first replace
    it with 'ottla cluster voters set'.
    """
    from ottla.cli.cluster import rebalance as cluster_moving  # noqa: PLC0415 -- brings gRPC along

    cluster_moving.remove(connection, broker_id)


# --- Leaders and voters ---------------------------------------------------------------

cluster.add_command(voters)


@cluster.command
@_broker_argument
@json_option
@connection_options
def demote(broker_id: int, *, as_json: bool, connection: Connection) -> None:
    """Take a broker out of the write path, for maintenance.

    Other brokers lead its partitions, and writes stop waiting for it. It keeps replicating, and
    still leads or is in sync where the others do not suffice; the command lists those partitions.
    The demotion survives restarts, and lasts until you run 'ottla cluster reinstate'.
    """
    from ottla.cli.cluster import demotion  # noqa: PLC0415 -- brings gRPC along

    demotion.demote(connection, broker_id, as_json=as_json)


@cluster.command
@_broker_argument
@json_option
@connection_options
def reinstate(broker_id: int, *, as_json: bool, connection: Connection) -> None:
    """End the demotion of a broker.

    Waits up to half a minute until its replicas are in sync. A broker that is still degraded is
    demoted again automatically.
    """
    from ottla.cli.cluster import demotion  # noqa: PLC0415 -- brings gRPC along

    demotion.reinstate(connection, broker_id, as_json=as_json)


@cluster.command
@click.option(
    "--topic",
    "topics",
    metavar="NAME",
    multiple=True,
    help="Elect leaders only for this topic; can be repeated.",
)
@click.option(
    "--unclean",
    is_flag=True,
    help="For partitions without a leader, elect the most complete available replica. This LOSES "
    "the records that only other replicas have.",
)
@click.option(
    "--leader",
    type=click.IntRange(min=0),
    metavar="ID",
    help="With --unclean and --topic: make this broker the leader, even if another one leads. If "
    "replicas have diverged, its records win.",
)
@yes_option
@json_option
@connection_options
def elect_leaders(
    *,
    topics: Sequence[str],
    unclean: bool,
    leader: int | None,
    yes: bool,
    as_json: bool,
    connection: Connection,
) -> None:
    """Move leadership back to the preferred replicas.

    The preferred replica is the first in a partition's list. Brokers do this periodically, unless
    auto.leader.rebalance.enable is false.
    """
    from ottla.cli.cluster import admin as cluster_admin  # noqa: PLC0415 -- brings gRPC along

    if leader is not None:
        if not unclean or not topics:
            raise click.UsageError("--leader needs --unclean and --topic")
        cluster_admin.elect_named_leader(connection, topics, leader, yes=yes, as_json=as_json)
    elif unclean:
        cluster_admin.elect_any_leaders(connection, topics, yes=yes, as_json=as_json)
    else:
        cluster_admin.elect_preferred_leaders(connection, topics, as_json=as_json)


@cluster.command
@_broker_argument
@yes_option
@connection_options
def readmit_voter(broker_id: int, *, yes: bool, connection: Connection) -> None:
    """Let a voter that has lost its data vote again.

    A voter that restarts with an empty data directory has lost its votes, so the quorum rejects it.
    Run this only if its previous directory will never be used again.
    """
    from ottla.cli.cluster import admin as cluster_admin  # noqa: PLC0415 -- brings gRPC along

    cluster_admin.readmit_voter(connection, broker_id, yes=yes)


@cluster.command
@click.option("--dry-run", is_flag=True, help="Only check whether the upgrade can be finished.")
@yes_option
@connection_options
def finish_upgrade(*, dry_run: bool, yes: bool, connection: Connection) -> None:
    """Enable a new version's features. Cannot be undone.

    This raises the metadata level. Before that, any broker can be downgraded to the previous
    version; afterwards none can. The command fails while a broker of an older version is
    registered.
    """
    from ottla.cli.cluster import admin as cluster_admin  # noqa: PLC0415 -- brings gRPC along

    cluster_admin.finish_upgrade(connection, dry_run=dry_run, yes=yes)


# --- Settings -------------------------------------------------------------------------

_of_broker_option = click.option(
    "--broker",
    "broker_id",
    type=click.IntRange(min=0),
    metavar="ID",
    help="Apply to this broker only.  [default: all brokers]",
)


@cluster.group
def config() -> None:
    """List and change the settings of running brokers.

    'ottla settings --brokers' shows which settings can be changed at runtime. Set the others in the
    broker's configuration file.
    """


@config.command(name="list")
@_of_broker_option
@click.option(
    "--all",
    "everything",
    is_flag=True,
    help="With --broker: include settings that have their default value.",
)
@json_option
@connection_options
def list_configs(
    *, broker_id: int | None, everything: bool, as_json: bool, connection: Connection
) -> None:
    """List non-default settings and where they were set.

    Without --broker, list the settings that were changed at runtime for all brokers.
    """
    from ottla.cli.cluster import admin as cluster_admin  # noqa: PLC0415 -- brings gRPC along

    cluster_admin.list_configs(connection, broker_id, everything=everything, as_json=as_json)


@config.command(name="set")
@click.argument("texts", metavar="KEY=VALUE...", nargs=-1, required=True)
@_of_broker_option
@yes_option
@connection_options
def set_configs(
    texts: Sequence[str], *, broker_id: int | None, yes: bool, connection: Connection
) -> None:
    """Change settings. If one is rejected, none is changed.

    The command asks first if a change deletes records or ends a guarantee.
    """
    from ottla.cli.cluster import admin as cluster_admin  # noqa: PLC0415 -- brings gRPC along

    cluster_admin.alter_configs(connection, broker_id, parse_settings(texts), yes=yes)


@config.command(name="unset")
@click.argument("keys", metavar="KEY...", nargs=-1, required=True)
@_of_broker_option
@yes_option
@connection_options
def unset_configs(
    keys: Sequence[str], *, broker_id: int | None, yes: bool, connection: Connection
) -> None:
    """Revert settings to the values that the brokers started with."""
    from ottla.cli.cluster import admin as cluster_admin  # noqa: PLC0415 -- brings gRPC along

    cluster_admin.alter_configs(connection, broker_id, dict.fromkeys(keys), yes=yes)
