"""Finds the plan of a cluster on this machine, so that ``doctor`` can report missing servers."""

from __future__ import annotations

import json
import os
from contextlib import suppress

from ottla.cli.connection import INSTALLATION, Connection
from ottla.client.profile import PROFILE_VARIABLE, profile_file


def planned_servers(connection: Connection, cluster_id: str) -> tuple[str, ...]:
    """Return the servers in the plan beside the profile, or else in this server's installation."""
    profile = connection.profile or os.environ.get(PROFILE_VARIABLE)
    plans = [profile_file(profile).with_suffix("") / "plan.json"] if profile else []
    for file in (*plans, INSTALLATION):
        with suppress(OSError, ValueError, KeyError, TypeError):  # the other checks need no plan
            cluster = json.loads(file.read_bytes())["cluster"]
            if cluster["cluster_id"] == cluster_id:
                return tuple(str(each["name"]) for each in cluster["servers"])
    return ()
