"""Finds the plan of a cluster on this machine, so that ``doctor`` can report missing servers."""

import json
import os
from contextlib import suppress
from pathlib import Path

from ottla.cli.connection import INSTALLATION, Connection
from ottla.client.admin.values import ClusterDescription
from ottla.client.profile import PROFILE_VARIABLE, profile_file


def planned_servers(connection: Connection, cluster: ClusterDescription) -> tuple[str, ...]:
    """Return the servers in the plan beside the profile, or else in this server's installation.

    That plan may be outdated, so the servers that the cluster has removed are left out.
    """
    removed = cluster.server_plan.removed_servers if cluster.server_plan else ()
    for file in filter(None, (_plan_file(connection), INSTALLATION)):
        with suppress(OSError, ValueError, KeyError, TypeError):  # the other checks need no plan
            planned = json.loads(file.read_bytes())["cluster"]
            if planned["cluster_id"] == cluster.cluster_id:
                servers = planned["servers"]
                return tuple(str(each["name"]) for each in servers if each["number"] not in removed)
    return ()


def has_plan(connection: Connection) -> bool:
    """Return whether the profile is one that ``ottla server plan`` has written here."""
    file = _plan_file(connection)
    return file is not None and os.path.exists(file)  # noqa: PTH110 -- never raises


def _plan_file(connection: Connection) -> Path | None:
    profile = connection.profile or os.environ.get(PROFILE_VARIABLE)
    return profile_file(profile).with_suffix("") / "plan.json" if profile else None
