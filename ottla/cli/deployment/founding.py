"""Decides whether a server may create its cluster. Nothing here does any I/O.

A server cannot tell a peer that is unreachable from one that is not installed yet. So only the
first server of a plan may ever create the cluster, and only if nothing suggests that it exists.
"""

from collections.abc import Sequence
from typing import Final

from ottla.cli.deployment.join_file import Cluster
from ottla.cli.deployment.layout import Installation
from ottla.cli.failure import CommandError
from ottla.common.security.expiry import DAY_MS

FOUNDER: Final = 1
"""The number of a plan's first server."""

FOUNDING_DAYS: Final = 7
"""Later, ``--new`` on an empty disk is far more likely to be an old script than a new cluster."""

_REPLACE: Final = "if this server has lost its data, use --replace instead of --new"
_NEW_PLAN: Final = "For a new cluster, make a plan with a new name"


def check_may_found(
    cluster: Cluster,
    name: str,
    installed: Installation | None,
    *,
    running: Sequence[str],
    now_ms: int,
) -> None:
    """Raise :exc:`CommandError` unless the server ``name`` may create the cluster.

    ``running`` has the servers on which a broker of the cluster responds.
    """
    if installed is not None and installed.cluster.cluster_id == cluster.cluster_id:
        raise CommandError(
            f"{name} was a server of {cluster.name} before, but its data is missing; mount its "
            f"disk or, {_REPLACE}"
        )
    if running:
        raise CommandError(
            f"{cluster.name} is already running on {running[0]}; omit --new to join it or, "
            f"{_REPLACE}"
        )
    if not is_recent(cluster, now_ms):
        raise CommandError(
            f"--new is accepted only for {FOUNDING_DAYS} days after a cluster's first plan, and "
            f"not after a recovery or a restore; {_REPLACE}. {_NEW_PLAN}"
        )
    if (founder := founder_of(cluster)) is None:
        raise CommandError(
            f"only the first server of a plan can create its cluster, and that of {cluster.name} "
            f"was removed; omit --new to join the cluster. {_NEW_PLAN}"
        )
    if founder != name:
        raise CommandError(
            f"only {founder}, the first server of the plan, can create {cluster.name}; install it "
            "first, open its ports, and repeat this command without --new"
        )


def advice_without_peers(
    cluster: Cluster, name: str, installed: Installation | None, *, now_ms: int
) -> str | None:
    """Return how the cluster is created; ``None`` if it must exist already."""
    founder = founder_of(cluster)
    was_member = installed is not None and installed.cluster.cluster_id == cluster.cluster_id
    if was_member or founder is None or not is_recent(cluster, now_ms):
        return None
    if founder == name:
        return "If the cluster has never run, add --new"
    return f"If the cluster has never run, install {founder} first"


def is_recent(cluster: Cluster, now_ms: int) -> bool:
    """Return whether the cluster may not have been created yet."""
    return now_ms - cluster.created_ms <= FOUNDING_DAYS * DAY_MS


def founder_of(cluster: Cluster) -> str | None:
    """Return the server that may create the cluster; ``None`` if it was removed."""
    return next((each.name for each in cluster.servers if each.number == FOUNDER), None)
